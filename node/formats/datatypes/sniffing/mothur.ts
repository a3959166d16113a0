/** Sniffers for the table formats of mothur, which analyses microbial communities. */
import type { SniffedFileSample } from './sample.js';
import { isIntegerText, isNumber } from './values.js';

function rowsOf(sample: SniffedFileSample, most?: number): string[][] {
  return sample.rows(most === undefined ? {} : { most }).filter(([first]) => !first?.startsWith('@'));
}

/** Whether the field at `column` equals the number of fields after it. */
const isCounted = (row: readonly string[], column: number) =>
  isIntegerText(row[column]) && Number(row[column]) === row.length - column - 1;

export function isMothurSabund(sample: SniffedFileSample): boolean {
  const rows = rowsOf(sample);
  return rows.length > 0 && rows.every((row) => isCounted(row, 1) && row.slice(2).every(isIntegerText));
}

export function isMothurOtuTable(sample: SniffedFileSample): boolean {
  const [first = [], ...rows] = rowsOf(sample);
  return first.length >= 2 && rows.length >= 2 && rows.every((row) => isCounted(row, 1));
}

export function isMothurShared(sample: SniffedFileSample): boolean {
  const rows = rowsOf(sample);
  const data = rows[0]?.[0] === 'label' && rows[0].length >= 3 ? rows.slice(1) : rows;
  return rows.length > 1 && data.every((row) => isCounted(row, 2) && row.slice(3).every(isNumber));
}

/** Whether the file is a secondary structure map, in which each line holds the number of its paired line. */
export function isSecondaryStructureMap(sample: SniffedFileSample): boolean {
  const rows = sample.rows();
  if (rows.length < 3 || !rows.every((row) => row.length === 1 && isIntegerText(row[0]))) return false;
  const partners = new Map<number, number>();
  return rows.every((row, index) => {
    const [line, pointer] = [index + 1, Number(row[0])];
    if (pointer > line) partners.set(pointer, line);
    else if (pointer > 0 || partners.has(line)) return partners.get(line) === pointer;
    return true;
  });
}

function isMatrix(sample: SniffedFileSample, widthOf: (line: number, sequences: number) => number): boolean {
  const [head = [], ...rows] = rowsOf(sample, 300);
  const sequences = Number(head.join(''));
  if (head.length > 2 || !isIntegerText(head.join('')) || sequences <= 0) return false;
  const fits = rows.every((row, index) => row.length === widthOf(index + 1, sequences) && row.slice(2).every(isNumber));
  return fits && rows.length === sequences;
}

export const isLowerTriangleMatrix = (sample: SniffedFileSample): boolean => isMatrix(sample, (line) => line);
export const isSquareDistanceMatrix = (sample: SniffedFileSample): boolean =>
  isMatrix(sample, (_, sequences) => sequences + 1);

export function isPairwiseDistanceMatrix(sample: SniffedFileSample): boolean {
  const rows = rowsOf(sample);
  if (rows.length < 3 || !rows.every((row) => row.length === 3 && isNumber(row[2]))) return false;
  const hasNames = [0, 1].every((column) => rows.some((row) => !isNumber(row[column])));
  return hasNames && rows.some((row) => !isIntegerText(row[2]));
}

export function isMothurOligos(sample: SniffedFileSample): boolean {
  const rows = rowsOf(sample).filter(([first]) => !first?.startsWith('#'));
  const isPrimer = (row: readonly string[]) => row.length === 2 && /^(?:forward|reverse)$/.test(row[0] ?? '');
  return rows.length > 0 && rows.every((row) => isPrimer(row) || (row.length === 3 && row[0] === 'barcode'));
}

export function isMothurQuantiles(sample: SniffedFileSample): boolean {
  const rows = rowsOf(sample).filter(([first]) => !first?.startsWith('#'));
  return rows.length > 0 && rows.every((row) => row.length === 7 && isIntegerText(row[0]) && row.every(isNumber));
}

export function isMothurFrequency(sample: SniffedFileSample): boolean {
  const [version = [], ...rows] = rowsOf(sample);
  if (version.length !== 1 || !version[0]?.startsWith('#') || rows.length === 0) return false;
  return rows.every((row) => row.length === 2 && isIntegerText(row[0]) && isNumber(row[1]) && row[1].includes('.'));
}

/** Whether the file is a lane mask: one long line of zeros and ones. */
export function isMothurLaneMask(sample: SniffedFileSample): boolean {
  const [mask = ''] = sample.wholeLines;
  return sample.wholeLines.length === 1 && mask.length >= 1000 && /^[01]+$/.test(mask);
}

export function isMothurTaxonomy(sample: SniffedFileSample): boolean {
  const rows = rowsOf(sample, 300).filter(([first]) => !first?.startsWith('#'));
  const fits = rows.every(
    (row) => (row.length === 2 || (row.length === 3 && isIntegerText(row[2]))) && areTaxa(row[1] ?? ''),
  );
  return fits && rows.some((row) => row[1]?.includes(';'));
}

function areTaxa(text: string): boolean {
  const taxa = text.endsWith(';') ? text.slice(0, -1).split(';') : text.split(';');
  return taxa.every((taxon) => taxon !== '' && !/[ \t\f\v]/.test(taxon));
}

export function isMothurAxes(sample: SniffedFileSample): boolean {
  const [, first, ...rows] = sample.rows();
  if (!first || first.length < 2) return false;
  const isPart = (field: string) => isNumber(field) && Math.abs(Number(field)) <= 1;
  const fits = rows.every((row) => row.length === first.length && row.slice(1).every(isPart));
  return fits && rows.some((row) => row.slice(1).some((field) => !isIntegerText(field)));
}
