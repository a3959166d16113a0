/** Detects the chromosome, start, end, strand and name columns (1-based) of an interval file by Galaxy's rules. */
import type { JsonObject } from '../../../protocol/account/entry.js';

const DEFAULT_COLUMNS = { chromCol: 1, startCol: 2, endCol: 3 };

/**
 * Header names that identify each column of an interval file, including UCSC's and BioMart's. Names earlier in a list
 * take precedence.
 */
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

/** Detects the column assignments of an interval file from the first comment or data row in `text`. */
export function detectIntervalColumns(text: string): JsonObject {
  const first = text.split(/[\r\n]+/, 100).find((line) => line.startsWith('#') || line.split('\t').length > 2) ?? '';
  const cells = first.replace(/^#+/, '').split('\t');
  if (!first.startsWith('#'))
    return /^[-+.]$/.test(cells[5] ?? '') ? { ...DEFAULT_COLUMNS, strandCol: 6 } : DEFAULT_COLUMNS;
  const columns: JsonObject = { ...DEFAULT_COLUMNS };
  for (const [name, titles] of Object.entries(TITLES)) {
    const title = titles.find((one) => cells.includes(one));
    if (title !== undefined) columns[name] = cells.indexOf(title) + 1;
  }
  return columns;
}
