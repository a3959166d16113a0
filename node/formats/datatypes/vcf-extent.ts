/** The bases of the reference that a VCF record covers, which an index must list it under (VCF 4.5, section 3). */
import { readGzipPrefix } from './prefix.js';

/** The symbolic alleles whose SVLEN is a length on the reference. That of an insertion is not. */
const SPANNING_ALLELE = /<(?:DEL|DUP|INV|CNV)[>:]/;
const REFERENCE_BLOCK_ALLELE = /<(?:\*|NON_REF)>/;
const FORMAT_COLUMN = 8;
/** The start that is searched grows until it holds the header. */
const START_BYTES = [2 ** 18, 2 ** 22, 2 ** 26];

/**
 * Returns the furthest end that REF, END, SVLEN or a sample's LEN gives. An end that is too far only costs a reader time.
 * @param start The record's zero-based position
 * @param cells The record's columns up to FORMAT
 * @param line The whole record, unless it is too long. The result is undefined if its samples were needed then
 */
export function getVcfRecordEnd(start: number, cells: readonly string[], line: string | undefined): number | undefined {
  const [, , , reference = 'N', alleles = '', , , info = '', format = ''] = cells;
  let end = Math.max(start + reference.length, toLength(/(?:^|;)END=(\+?\d+)/.exec(info)?.[1]));
  if (!alleles.includes('<')) return end;
  if (SPANNING_ALLELE.test(alleles)) {
    // The variant begins after the base at POS.
    for (const length of /(?:^|;)SVLEN=([^;]*)/.exec(info)?.[1]?.split(',') ?? [])
      end = Math.max(end, start + 1 + toLength(length));
  }
  const lengthAt = REFERENCE_BLOCK_ALLELE.test(alleles) ? format.split(':').indexOf('LEN') : -1;
  if (lengthAt < 0) return end;
  return line
    ?.split('\t')
    .slice(FORMAT_COLUMN + 1)
    .reduce((most, sample) => Math.max(most, start + toLength(sample.split(':')[lengthAt])), end);
}

function toLength(text = ''): number {
  return Math.abs(Number.parseInt(text, 10)) || 0;
}

/** Whether the header or the first records of a compressed VCF file have a field that implies the end of a record. */
export async function mayHaveImpliedEnds(file: string): Promise<boolean> {
  for (const bytesMax of START_BYTES) {
    const start = await readGzipPrefix(file, bytesMax);
    const text = start?.bytes.toString('latin1') ?? '';
    if (/[\t;:=](?:SV)?LEN[=,:\t]/.test(text)) return true;
    if (!start?.truncated || text.includes('\n#CHROM')) return false;
  }
  return true;
}
