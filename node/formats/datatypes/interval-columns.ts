/** Which column of an interval file holds what, counted from 1, by Galaxy's rules. Tools and converters read by these. */
import type { JsonObject } from '../../../protocol/account/entry.js';

const USUAL = { chromCol: 1, startCol: 2, endCol: 3 };

/** Column titles, among them those of UCSC's tables and of BioMart. An earlier title wins. */
const TITLES = {
  chromCol: ['chrom', 'CHROMOSOME', 'CHROM', 'Chromosome Name'],
  startCol: ['start', 'START', 'chromStart', 'txStart', 'Start Position (bp)'],
  endCol: ['end', 'END', 'STOP', 'chromEnd', 'txEnd', 'End Position (bp)'],
  strandCol: ['strand', 'STRAND', 'Strand'],
  nameCol: [
    'name',
    'NAME',
    'Name',
    'name2',
    'NAME2',
    'Name2',
    'Ensembl Gene ID',
    'Ensembl Transcript ID',
    'Ensembl Peptide ID',
  ],
};

/** `text` is the beginning of the file. Its first comment or row decides. */
export function intervalColumns(text: string): JsonObject {
  const first = text.split(/[\r\n]+/, 100).find((line) => line.startsWith('#') || line.split('\t').length > 2) ?? '';
  const cells = first.replace(/^#+/, '').split('\t');
  if (!first.startsWith('#')) return /^[-+.]$/.test(cells[5] ?? '') ? { ...USUAL, strandCol: 6 } : USUAL;
  const columns: JsonObject = { ...USUAL };
  for (const [name, titles] of Object.entries(TITLES)) {
    const title = titles.find((one) => cells.includes(one));
    if (title !== undefined) columns[name] = cells.indexOf(title) + 1;
  }
  return columns;
}
