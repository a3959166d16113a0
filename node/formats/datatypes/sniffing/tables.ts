/** Sniffers for tables with a recognisable header, and for generic tables. */
import { looksLikeCsvWithHeader, readCsvRows } from './csv.js';
import type { SniffedFileSample } from './sample.js';
import { firstWord, isIntegerText, isNumber, splitOnWhitespace } from './values.js';

export function isCsv(sample: SniffedFileSample): boolean {
  return looksLikeCsvWithHeader(sample, ',');
}

export function isTsv(sample: SniffedFileSample): boolean {
  return looksLikeCsvWithHeader(sample, '\t');
}

/** Whether the file is CSV with rows of equal width and a named, mostly numeric column. */
export function isCsvOfNumbers(sample: SniffedFileSample): boolean {
  if (sample.lines[0]?.includes('\t')) return false;
  const rows: string[][] = [];
  for (const row of readCsvRows(sample.text, { delimiter: ',', quote: '"' })) {
    if (row.length > 0) rows.push(row);
    if (rows.length === NUMBERED_ROWS_MAX) break;
  }
  // The last row may be truncated.
  if (sample.truncated) rows.pop();
  const [names = [], ...body] = rows;
  if (names.length < 2 || body.some((row) => row.length !== names.length)) return false;
  return names.some((name, column) => {
    const fields = body.map((row) => row[column] ?? '').filter((field) => field !== '');
    const numbers = fields.filter((field) => isNumber(field)).length;
    return !isNumber(name) && numbers >= 2 && numbers >= fields.length * 0.6;
  });
}

const NUMBERED_ROWS_MAX = 1000;

/** Whether the file has one number per line, with an optional heading. */
export function isNumberList(sample: SniffedFileSample): boolean {
  const lines = sample.wholeLines.map((line) => line.trim()).filter((line) => line !== '');
  const [first = '', ...rest] = lines;
  const isList = rest.length > 0 && /^[^\t>@]{1,80}$/.test(first) && rest.every((line) => isNumber(line));
  return isList && !arePartners(lines);
}

/** Whether the lines form an RNA structure map: each holds the number of its paired line, or 0. */
function arePartners(lines: readonly string[]): boolean {
  const partners = lines.map(Number);
  const fits = (partner: number, index: number) => partner === 0 || partners[partner - 1] === index + 1;
  return partners.some((partner) => partner > 0) && partners.every(fits);
}

/** Whether all lines have the same number of tabs, ignoring the first, which may be a title. */
export function isTabular(sample: SniffedFileSample): boolean {
  const widths = sample
    .rows({ comment: '#' })
    .slice(1)
    .filter((row) => row.length > 1 || row[0] !== '')
    .map((row) => row.length);
  const [first = 0] = widths;
  return first >= 2 && widths.every((width) => width === first);
}

export function isMatrixMarket(sample: SniffedFileSample): boolean {
  return sample.startsWith('%%MatrixMarket matrix coordinate');
}

/** Whether the file is a CMAP optical genome map. */
export function isCmap(sample: SniffedFileSample): boolean {
  if (!sample.mentions('# CMAP File Version:')) return false;
  const version = sample.lines.findIndex((line) => line.startsWith('# CMAP File Version:'));
  return version >= 0 && sample.lines.slice(0, version).every((line) => line.startsWith('#'));
}

/** Whether the file is a connectivity table, which lists RNA bases and their pairing partners. */
export function isConnectivityTable(sample: SniffedFileSample): boolean {
  const [head = ''] = sample.filledLines(1);
  if (!/^\d+[\t ]/.test(head) || !/(?:ENERGY|energy|dG)[ \t][^=]*=/.test(head.slice(0, 1000))) return false;
  const length = Number(firstWord(head));
  const bases = sample.filledLines(length + 1).slice(1);
  if (length === 0 || bases.length < length) return false;
  return bases.every((line, index) => {
    const [number, base = '', ...more] = splitOnWhitespace(line);
    return Number(number) === index + 1 && /^[ACGTURYKMSWBDHVN]+$/i.test(base) && more.length >= 4;
  });
}

/** Whether the file lists the significant components of a synonymous substitution (Ks) distribution. */
export function isKsComponentsTableFile(sample: SniffedFileSample): boolean {
  return sample.lines[0] === 'species\tn\tnumber_comp\tlnL\tAIC\tBIC\tmean\tvariance\tporportion';
}

/** Whether the file contains codon preference matrices for ESTScan. */
export function isCodonMatrices(sample: SniffedFileSample): boolean {
  if (!sample.startsWith('FORMAT')) return false;
  const lines = sample.lines.slice(0, 10_000);
  const isRow = (line: string) =>
    !line.includes('\t') && splitOnWhitespace(line).length === 4 && splitOnWhitespace(line).every(isIntegerText);
  return lines.length > 2 && lines.every((line) => line.startsWith('FORMAT') || isRow(line));
}

export function isCytoSummary(sample: SniffedFileSample): boolean {
  return sample.startsWith('study_id\tantibodies\tfilenames');
}

export function isCytoStatistics(sample: SniffedFileSample): boolean {
  const [head = ''] = sample.lines;
  return head.startsWith('fcs_files\tcluster_id\tlabel\tfcs_names') && head.trim().split('\t').at(-1) === 'fraction';
}

export function isQiime2Metadata(sample: SniffedFileSample): boolean {
  return sample.wholeLines.slice(0, 2).some((line) => line.startsWith('#q2:types'));
}

/** Whether the file is in Genome Graphs format: a header, then genomic markers with numeric values. */
export function isGenomeGraph(sample: SniffedFileSample): boolean {
  const rows = sample.lines.slice(1, 4).map(splitOnWhitespace);
  const isMarker = (name = '') => /^(?:chr|RH|rs|SNP_|CN|A_)/.test(name);
  return (
    rows.length > 0 && rows.every(([name, ...values]) => values.length > 0 && isMarker(name) && values.every(isNumber))
  );
}

export function isGenotypeMatrix(sample: SniffedFileSample): boolean {
  if (!sample.startsWith('Name\t')) return false;
  const [head = '', ...rows] = sample.lines.slice(0, 12);
  const [, ...ids] = head.split('\t');
  if (!ids.every((id) => isIntegerText(id) && Number(id) > 0)) return false;
  const width = rows[0]?.split('\t').length;
  const isGenotype = (text: string) => /^(?:\d{2}|[A-Z]{2}|\?\?)$/.test(text);
  return rows.every((row) => {
    const [name = '', ...genotypes] = splitOnWhitespace(row);
    if (row.split('\t').length !== width || genotypes.length === 0) return false;
    return /^[a-zA-Z0-9]+$/.test(name) && genotypes.every(isGenotype);
  });
}

export function isMarkerMap(sample: SniffedFileSample): boolean {
  if (firstWord(sample.lines[0]) !== '#Chr') return false;
  const [head, ...rows] = sample.lines.slice(0, 12).map(splitOnWhitespace);
  if (head?.length !== 5) return false;
  return rows.every(
    ([chromosome = '', distance, , place, row, ...more]) =>
      row !== undefined &&
      more.length === 0 &&
      isNumber(distance) &&
      isIntegerText(place) &&
      (isIntegerText(chromosome) || /^[xym]/i.test(chromosome)),
  );
}

/** Whether the file contains marker distances for linkage analysis programs. */
export function isLinkageData(sample: SniffedFileSample): boolean {
  if (!isIntegerText(firstWord(sample.lines[0]))) return false;
  const rows = sample.lines.slice(0, 11).map(splitOnWhitespace);
  const [first = [], second, third] = rows;
  if (second && second.length !== 4) return false;
  if (
    third &&
    !(isIntegerText(third.at(-1)) && Number(third.at(-1)) === third.length && third.length === Number(first[0]))
  ) {
    return false;
  }
  const markers = rows.slice(3);
  return (
    markers.every((row) => row.length > (row[0] === '3' ? 1 : 0)) && markers.some(([a, b]) => a === '3' && b === '2')
  );
}

export function isAllegroScores(sample: SniffedFileSample): boolean {
  if (firstWord(sample.lines[0]) !== 'family') return false;
  const [head, ...rows] = sample.lines.slice(0, 12).map(splitOnWhitespace);
  if (head?.join(' ') !== 'family location LOD marker') return false;
  return rows.every(([family, location, score]) => isIntegerText(family) && isNumber(location) && isNumber(score));
}

/** Creates a sniffer for GenePix microarray layouts or results. */
export const createGenePixFileSniffer =
  (type: 'GenePix ArrayList' | 'GenePix Results') =>
  ({ lines }: SniffedFileSample): boolean =>
    (lines[0]?.split('\t')[0]?.includes('ATF') ?? false) && (lines[2]?.split('\t')[0]?.includes(type) ?? false);
