/** Sniffers for genomic coordinate formats: BED, intervals, GFF, tracks and assemblies. */
import { parseSavedPosition, splitIntervalLine } from '../interval-cells.js';
import type { SniffedFileSample } from './sample.js';
import {
  areStringListsEqual,
  isDigits,
  isIntegerText,
  isNumber,
  isStrand,
  splitOnWhitespace,
  trimEnd,
} from './values.js';

const isBlank = (row: readonly string[]) => row.every((cell) => cell === '');

export function isVcf(sample: SniffedFileSample): boolean {
  return sample.startsWith('##fileformat=VCF');
}

/** The empty BGZF block that ends every bgzip file. https://samtools.github.io/hts-specs/SAMv1.pdf, section 4.1.2 */
const BGZF_EOF = Buffer.from('1f8b08040000000000ff0600424302001b0003000000000000000000', 'hex');

export function isBgzipVcf(sample: SniffedFileSample): boolean {
  return isVcf(sample) && sample.tail.subarray(-BGZF_EOF.length).equals(BGZF_EOF);
}

export function isBed(sample: SniffedFileSample): boolean {
  return areBedRows(sample.rows({ comment: '#' }));
}

/** Whether the file is BED apart from the way in which it was saved. */
export function isUntidyBed(sample: SniffedFileSample): boolean {
  return areBedRows(tidyRows(sample));
}

export function isUntidyInterval(sample: SniffedFileSample): boolean {
  return areIntervalRows(tidyRows(sample));
}

/**
 * Returns the rows without a genome browser's lines, blank rows, quotes and R's exponents, or no rows if the file has none
 * of these.
 */
function tidyRows(sample: SniffedFileSample): string[][] {
  const lines = sample.rows({ comment: '#' }).map((row) => row.join('\t'));
  const records = lines.filter((line) => !/^(?:\s*$|(?:track|browser)\b)/.test(line));
  if (!records.every((line) => line.includes('\t'))) return [];
  const rows = records.map((line) =>
    splitIntervalLine(line).map((cell) => (cell.includes('e+') ? String(parseSavedPosition(cell) || cell) : cell)),
  );
  return rows.length === lines.length && rows.every((row, at) => row.join('\t') === lines[at]) ? [] : rows;
}

function areBedRows(rows: readonly string[][]): boolean {
  const data = rows.filter((row) => !isBlank(row));
  return data.length > 0 && data.every(isBedRow);
}

function isBedRow(row: readonly string[]): boolean {
  if (row.length < 3 || row.length > 12 || !isIntegerText(row[1]) || !isIntegerText(row[2])) return false;
  const score = row[4];
  if (score !== undefined && !(isIntegerText(score) && Number(score) >= 0 && Number(score) <= 1000)) return false;
  if (row.length > 5 && !isStrand(row[5])) return false;
  if (![6, 7, 9].every((column) => row.length <= column || isIntegerText(row[column]))) return false;
  if (row.length < 12) return true;
  return [10, 11].every((column) => listLength(row[column]) === Number(row[9]));
}

function listLength(list: string | undefined): number {
  return trimEnd(list ?? '', ',').split(',').length;
}

export function isInterval(sample: SniffedFileSample): boolean {
  return areIntervalRows(sample.rows({ comment: '#' }));
}

function areIntervalRows(rows: readonly string[][]): boolean {
  return rows.length > 0 && rows.every((row) => row.length >= 3 && isIntegerText(row[1]) && isIntegerText(row[2]));
}

interface Features {
  version: string | undefined;
  rows: string[][];
}

/** Returns the version from the first `##gff-version` line and the feature rows before it. */
function features(sample: SniffedFileSample): Features | undefined {
  const all = sample.rows();
  if (all.length < 2) return undefined;
  const rows: string[][] = [];
  for (const row of all) {
    const [pragma, version = ''] = splitOnWhitespace(row[0]);
    if (pragma === '##gff-version') return { version, rows };
    if (!isBlank(row) && !row[0]?.startsWith('#')) rows.push(row);
  }
  return { version: undefined, rows };
}

function isFeature(row: readonly string[]): boolean {
  const [, , , start, end, score, strand, frame = ''] = row;
  if (row.length !== 9 || !isIntegerText(start) || !isIntegerText(end)) return false;
  return (score === '.' || isNumber(score)) && isStrand(strand) && /^[.012]$/.test(frame);
}

export function isGff(sample: SniffedFileSample): boolean {
  const found = features(sample);
  if (!found?.rows.every(isFeature)) return false;
  return found.version === undefined ? found.rows.length > 0 : found.version.startsWith('2');
}

export function isGff3(sample: SniffedFileSample): boolean {
  const found = features(sample);
  if (!found?.rows.every(isFeature3)) return false;
  return found.version === undefined ? found.rows.length > 0 : found.version.startsWith('3');
}

function isFeature3(row: readonly string[]): boolean {
  const [, , , start, end, score, strand = '', phase = '', attributes = ''] = row;
  const isPlace = (place: string | undefined) => place === '.' || isIntegerText(place);
  if (row.length !== 9 || !isPlace(start) || !isPlace(end) || !(score === '.' || isNumber(score))) return false;
  if (!/^[+\-.?]$/.test(strand) || !/^[.012]$/.test(phase)) return false;
  return attributes.split(';').every((one) => one.trim() === '' || one.split('=').length === 2);
}

export function isGtf(sample: SniffedFileSample): boolean {
  const all = sample.rows();
  if (all.length < 2) return false;
  const versions = all.map(([first]) => splitOnWhitespace(first)).filter(([pragma]) => pragma === '##gff-version');
  if (!versions.every(([, version]) => version?.startsWith('2'))) return false;
  const rows = all.filter((row) => !isBlank(row) && !row[0]?.startsWith('#'));
  return rows.length > 0 && rows.every((row) => isFeature(row) && /(?:^|;)\s*gene_id[\s=]/.test(row[8] ?? ''));
}

export function isWiggle(sample: SniffedFileSample): boolean {
  return sample.rows().some(([line = '', ...more]) => {
    const [first, second = ''] = splitOnWhitespace([line, ...more].join('\t'));
    return first === 'track' && second.startsWith('type=wiggle');
  });
}

/** Whether the file is wiggle without a track line, as many programs write it. */
export function isWiggleWithoutTrackLine(sample: SniffedFileSample): boolean {
  const [first, second] = sample.first(2, (line) => !line.startsWith('#') && line.trim() !== '');
  return /^(?:fixedStep|variableStep)\s+chrom=\S/.test(first ?? '') && splitOnWhitespace(second).length > 0;
}

const areIntervals = (lines: readonly string[], pattern: RegExp) =>
  lines.length > 0 &&
  lines.every((line) => {
    const [, start, end] = pattern.exec(line) ?? [];
    return start !== undefined && Number(start) <= Number(end);
  });

/** Whether the file looks like BED but is separated by spaces. */
export function isSpaceSeparatedIntervals(sample: SniffedFileSample): boolean {
  const lines = sample.filledLines(60).filter((line) => !/^(?:#|track\b|browser\b)/.test(line));
  return areIntervals(lines, /^\S+ +(\d+) +(\d+)(?: |$)/);
}

export function isIntervalsWithTitleLine(sample: SniffedFileSample): boolean {
  const [title = '\t', ...lines] = sample.filledLines(60);
  return !title.includes('\t') && areIntervals(lines, /^[^\t]+\t(\d+)\t(\d+)(?:\t|$)/);
}

export function isCustomTrack(sample: SniffedFileSample): boolean {
  const [first = [], ...rows] = sample.wholeLines.slice(0, 60).map(splitOnWhitespace);
  if (!first[0]?.startsWith('track')) return false;
  if (!['color', 'visibility'].every((setting) => first.some((word) => word.startsWith(setting)))) return false;
  const data = rows.filter(([word]) => word === undefined || !word.startsWith('#'));
  return data.length > 0 && data.every((row) => row.length >= 3 && isIntegerText(row[1]) && isIntegerText(row[2]));
}

/** Whether the file is ScIdx: read counts by strand, in 1-based coordinates. */
export function isScidx(sample: SniffedFileSample): boolean {
  const [first, names, data] = sample.rows({ most: 3 });
  if (!first?.[0]?.startsWith('#') || !names) return false;
  if (!areStringListsEqual(names, ['chrom', 'index', 'forward', 'reverse', 'value'])) return false;
  if (data === undefined) return true;
  return data.length === 5 && isDigits(data[1]) && Number(data[2]) + Number(data[3]) === Number(data[4]);
}

const GAPS = /^(?:scaffold|contig|centromere|short_arm|heterochromatin|telomere|repeat)$/;
const EVIDENCE =
  /^(?:na|paired-ends|align_genus|align_xgenus|align_trnscript|within_clone|clone_contig|map|strobe|unspecified)$/;

/** Whether the file is an AGP (golden path) description of an assembly. */
export function isAgpAssembly(sample: SniffedFileSample): boolean {
  const rows = sample.rows({ comment: '#' });
  return rows.length > 0 && rows.every(isAssemblyRow);
}

function isAssemblyRow(row: readonly string[]): boolean {
  const [, from, to, , kind = '', fifth, sixth = '', seventh = '', last = ''] = row;
  const positive = (values: (string | undefined)[]) => values.every((value) => isDigits(value) && Number(value) > 0);
  if (row.length !== 9) return false;
  if (kind === 'N' || kind === 'U') {
    if (!GAPS.test(sixth) || !/^(?:yes|no)$/.test(seventh) || !EVIDENCE.test(last)) return false;
    return positive([from, to, fifth]) && (kind === 'N' || fifth === '100');
  }
  return /^[ADFGOPW]$/.test(kind) && positive([from, to, sixth, seventh]) && /^(?:[+\-?0]|na)$/.test(last);
}
