/** Sniffers for text alignment formats and related ones. */
import type { SniffedFileSample } from './sample.js';
import { firstWord, isDigits, isIntegerText, isStrand, splitOnWhitespace, trimEnd } from './values.js';

const isCount = (text: string | undefined) => isIntegerText(text) && Number(text) >= 0;

export function isSam(sample: SniffedFileSample): boolean {
  const reads = sample.first(5, (line) => line.trim() !== '' && !line.startsWith('@'));
  return reads.length > 0 && reads.every(isRead);
}

function isRead(line: string): boolean {
  const fields = line.trim().split('\t');
  return fields.length >= 11 && [1, 3, 4, 7, 8].every((column) => isIntegerText(fields[column]));
}

/** Whether the file is a SAM header without reads, such as a sequence dictionary. */
export function isSamHeader(sample: SniffedFileSample): boolean {
  const { wholeLines } = sample;
  return wholeLines.length > 0 && wholeLines.every((line) => /^@(?:HD|SQ|RG|PG|CO)\t/.test(line));
}

export function isPileup(sample: SniffedFileSample): boolean {
  const rows = sample.rows().filter(([first]) => !first?.startsWith('#'));
  return rows.length > 0 && rows.every((row) => row.length >= 5 && isCount(row[1]) && /^[ACGTN]$/i.test(row[2] ?? ''));
}

export function isPsl(sample: SniffedFileSample): boolean {
  const lines = sample.first(10, (line) => !/^(?:browser|track)/.test(line));
  const end = lines.findIndex((line) => line.trim() === '');
  const rows = lines.slice(0, end < 0 ? undefined : end);
  return rows.length > 0 && rows.every((line) => isPslRow(line.trim().split('\t')));
}

function isPslRow(row: readonly string[]): boolean {
  if (row.length !== 21 || !/^(?:[+-]|\+-|-\+)$/.test(row[8] ?? '')) return false;
  const counts = [0, 1, 2, 3, 4, 5, 6, 7, 10, 11, 12, 14, 15, 16, 17];
  const lists = [18, 19, 20].map((column) => trimEnd(row[column] ?? '', ',').split(','));
  return counts.every((column) => isCount(row[column])) && lists.flat().every(isCount);
}

export function isPaf(sample: SniffedFileSample): boolean {
  const rows = sample.rows();
  return (
    rows.length > 0 &&
    rows.every(
      (row) =>
        row.length >= 12 &&
        [1, 2, 3, 6, 7, 8, 9, 10, 11].every((column) => isIntegerText(row[column])) &&
        /^[+-]$/.test(row[4] ?? '') &&
        Number(row[11]) >= 0 &&
        Number(row[11]) <= 255 &&
        row.slice(12).every((tag) => tag.split(':').length === 3),
    )
  );
}

export function isMaf(sample: SniffedFileSample): boolean {
  return sample.wholeLines.length > 1 && firstWord(sample.wholeLines[0]) === '##maf';
}

export function isTaf(sample: SniffedFileSample): boolean {
  return firstWord(sample.lines[0]) === '#taf';
}

export function isLav(sample: SniffedFileSample): boolean {
  return sample.wholeLines.length > 1 && sample.startsWith('#:lav');
}

export function isAxt(sample: SniffedFileSample): boolean {
  const start = sample.wholeLines.findIndex((line) => !line.startsWith('#'));
  const lines = sample.wholeLines[start]?.startsWith('0 ') ? sample.wholeLines.slice(start, start + 4) : [];
  const [summary = [], first = [], second = [], blank = []] = lines.map(splitOnWhitespace);
  const numbers = [2, 3, 5, 6, 8].every((column) => isDigits(summary[column]));
  if (summary.length !== 9 || summary[0] !== '0' || !numbers || !isStrand(summary[7])) return false;
  return first.length === 1 && second.length === 1 && blank.length === 0;
}

export function isUcscChainFile(sample: SniffedFileSample): boolean {
  const { start } = sample;
  const head = /^\s*chain/.test(sample.lines[start] ?? '') ? splitOnWhitespace(sample.lines[start]) : [];
  if (head.length !== 12 && head.length !== 13) return false;
  if (![4, 9].every((column) => /^[+-]$/.test(head[column] ?? ''))) return false;
  if (![3, 5, 6].every((column) => isDigits(head[column]))) return false;
  let last = 0;
  for (const line of sample.lines.slice(start + 1)) {
    const row = splitOnWhitespace(line);
    if (row.length === 0) break;
    if (last === 1 || (row.length !== 1 && row.length !== 3) || !row.every(isDigits)) return false;
    last = row.length;
  }
  return last === 1;
}

export function isUcscNet(sample: SniffedFileSample): boolean {
  const { start } = sample;
  const head = /^\s*net/.test(sample.lines[start] ?? '') ? splitOnWhitespace(sample.lines[start]) : [];
  if (head.length !== 3 || !isDigits(head[2])) return false;
  const child = sample.lines[start + 1] ?? '';
  const row = splitOnWhitespace(child);
  if (!child.startsWith(' ') || row.length < 7 || row.length > 41 || !/^(?:fill|gap)$/.test(row[0] ?? '')) return false;
  return [1, 2, 5, 6].every((column) => isDigits(row[column])) && /^[+-]$/.test(row[4] ?? '');
}

/** Whether the file is 4DN pairs (chromatin contacts) without the alignment columns of pairsam. */
export function is4dnPairs(sample: SniffedFileSample): boolean {
  return sample.startsWith('## pairs format') && !hasAlignments(sample);
}

export function isPairsam(sample: SniffedFileSample): boolean {
  return sample.startsWith('## pairs format') && hasAlignments(sample);
}

function hasAlignments({ lines }: SniffedFileSample): boolean {
  return lines.some((line) => line.startsWith('#columns:') && /\bsam1\b/.test(line));
}

export function isGfa1(sample: SniffedFileSample): boolean {
  return isGraph(sample, '1.0', (row) => {
    const signs = [row[2], row[4]].every((sign) => sign === '+' || sign === '-');
    if (row[0] === 'S') return row.length >= 3;
    if (row[0] === 'L') return row.length >= 6 && signs;
    if (row[0] === 'C') return row.length >= 7 && signs && isIntegerText(row[5]);
    return row[0] === 'P' && row.length >= 4;
  });
}

const GFA2_FIELDS: Readonly<Record<string, number>> = { S: 3, F: 8, E: 9, G: 6, O: 3, U: 3 };

export function isGfa2(sample: SniffedFileSample): boolean {
  return isGraph(sample, '2.0', (row) => row.length >= (GFA2_FIELDS[row[0] ?? ''] ?? Number.POSITIVE_INFINITY));
}

function isGraph(sample: SniffedFileSample, version: string, fits: (row: readonly string[]) => boolean): boolean {
  const rows = sample.rows().filter(([first]) => !first?.startsWith('#'));
  const header = rows.findIndex(([first]) => first === 'H');
  const before = header < 0 ? rows : rows.slice(0, header);
  if (!before.every(fits)) return false;
  return header < 0 ? rows.length > 0 : rows[header]?.[1] === `VN:Z:${version}`;
}
