/** The titles of the columns of formats whose specification fixes them. */
import { getDatatypeLineage, stripCompressionSuffix } from './metadata-names.js';

const TITLES: ReadonlyMap<string, string> = new Map([
  ['gff', 'Seqname Source Feature Start End Score Strand Frame Group'],
  ['gff3', 'Seqid Source Type Start End Score Strand Phase Attributes'],
  ['gtf', 'Seqname Source Feature Start End Score Strand Frame Attributes'],
  ['vcf', 'Chrom Pos ID Ref Alt Qual Filter Info Format data'],
  ['sam', 'QNAME FLAG RNAME POS MAPQ CIGAR MRNM MPOS ISIZE SEQ QUAL OPT'],
  ['encodepeak', 'Chrom Start End Name Score Strand SignalValue pValue qValue Peak'],
  [
    'psl',
    'matches misMatches repMatches nCount qNumInsert qBaseInsert tNumInsert tBaseInsert strand qName qSize qStart qEnd tName tSize tStart tEnd blockCount blockSizes qStarts tStarts',
  ],
]);

/** Returns the titles of the datatype or its nearest ancestor that has any. */
export function getColumnTitles(extension: string): string[] {
  const [titles] = getDatatypeLineage(stripCompressionSuffix(extension)).flatMap((type) => TITLES.get(type) ?? []);
  return titles?.split(' ') ?? [];
}
