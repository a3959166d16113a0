/**
 * Writes bigBed, which has bigWig's layout with other records. Its zoom levels summarise how many intervals cover each
 * base. The wrapper sorts the checked intervals between the two steps.
 */
import { summarize, writeBigFile } from './bigwig.js';
import { type BigWigItem, BigWigLevel, type BigWigSettings, BigWigStatistics } from './bigwig-levels.js';
import { encodeUintsLE, type GenomicRegion } from './bigwig-trees.js';
import { createLineError, eachInterval } from './interval-lines.js';
import { eachLine, LineReader, type LineWriter } from './lines.js';

const MAGIC = 0x8789f2eb;
const SCORE_MAX = 1000;

/** BED's columns in the AutoSql language, from which readers take their types and names. */
const STANDARD_FIELDS = [
  'string chrom',
  'uint chromStart',
  'uint chromEnd',
  'string name',
  'uint score',
  'char[1] strand',
  'uint thickStart',
  'uint thickEnd',
  'uint reserved',
  'int blockCount',
  'int[blockCount] blockSizes',
  'int[blockCount] chromStarts',
];

type BigBedItem = GenomicRegion & { rest: string };

class BigBedDataLevel extends BigWigLevel<BigBedItem> {
  protected encode(items: BigBedItem[]): Buffer {
    return Buffer.concat(
      items.flatMap(({ chrom, start, end, rest }) => [
        encodeUintsLE(4, chrom, start, end),
        Buffer.from(`${rest}\0`, 'latin1'),
      ]),
    );
  }
}

const parseUnsigned = (cell = '') => (/^\d+$/.test(cell) ? Number(cell) : Number.NaN);

/** Copies the intervals of a BED file, and rejects any that bigBed cannot hold. */
export function checkBigBedLines(input: string, out: LineWriter, lengths: ReadonlyMap<string, number>): string {
  let width: number | undefined;
  eachInterval(input, (line) => {
    const fail = (reason: string) => createLineError(line, reason);
    const { cells, start, end } = line;
    const length = lengths.get(cells[0] ?? '');
    width ??= cells.length;
    if (start < 0 || line.text.includes('\0')) throw fail('This is not an interval. Remove it.');
    if (cells.length !== width) throw fail(`All lines need the same number of columns, and the first has ${width}.`);
    if (length === undefined) throw fail('The genome build has no such chromosome. Check the build of the dataset.');
    if (end > length) throw fail(`The chromosome ends at ${length}. Check the build of the dataset.`);
    out.write(cells.join('\t'));
  });
  return '';
}

/** `sorted` has the intervals in the order of their starts, and `ends` their chromosomes and ends in sorted order. */
export function writeBigBed(
  { sorted, ends }: { sorted: string; ends: string },
  out: LineWriter,
  lengths: ReadonlyMap<string, number>,
  settings: BigWigSettings,
): string {
  const items = new BigBedDataLevel(`${sorted}.items`, settings);
  const names: string[] = [];
  let width = 3;
  let standardWidth = STANDARD_FIELDS.length;
  eachLine(sorted, (line) => {
    const cells = line.split('\t');
    const [name = '', start, end, ...rest] = cells;
    if (name !== names.at(-1)) names.push(name);
    width = cells.length;
    standardWidth = Math.min(standardWidth, countStandardColumns(cells));
    items.push({ chrom: names.length - 1, start: Number(start), end: Number(end), rest: rest.join('\t') });
  });
  items.close();
  standardWidth = Math.min(standardWidth, width);

  const eachDepth = (visit: (item: BigWigItem) => void) => eachCoveredRange(sorted, ends, visit);
  const total = new BigWigStatistics();
  eachDepth(({ start, end, value }) => total.add(value, end - start));
  const zooms = summarize(sorted, eachDepth, items.recordCount, total.bases, settings);
  const fields = { count: width, standardCount: standardWidth, autoSql: describeFields(width, standardWidth) };
  writeBigFile(out, { magic: MAGIC, names, items, count: items.recordCount, zooms, total, fields }, lengths, settings);
  return standardWidth === width
    ? ''
    : `Only the first ${standardWidth} columns follow BED's rules on every line. The others are stored as extra fields.`;
}

/** Returns how many of a line's first columns have the values that genome browsers expect in BED. */
function countStandardColumns(cells: string[]): number {
  const [, start = 0, end = 0, , score = 0, , thickStart = 0, thickEnd = 0, , count] = cells.map(parseUnsigned);
  if (!(score <= SCORE_MAX)) return 4;
  if (!/^[-+.]$/.test(cells[5] ?? '')) return 5;
  const isWithin = (position: number) => position === 0 || (start <= position && position <= end);
  if (cells.length < 8 || !(thickStart <= thickEnd && isWithin(thickStart) && isWithin(thickEnd))) return 6;
  if (!/^\d+(?:,\d+,\d+)?$/.test(cells[8] ?? '')) return 8;
  const [sizes = [], offsets = []] = cells
    .slice(10, 12)
    .map((list) => list.replace(/,$/, '').split(',').map(parseUnsigned));
  const blockEnds = offsets.map((offset, at) => offset + (sizes[at] ?? Number.NaN));
  const areInOrder = offsets.every((offset, at) => offset >= (blockEnds[at - 1] ?? 0));
  const spanInterval = offsets[0] === 0 && blockEnds.at(-1) === end - start;
  return sizes.length === count && offsets.length === count && areInOrder && spanInterval ? 12 : 9;
}

function describeFields(width: number, standardWidth: number): string {
  const fields = Array.from({ length: width }, (_, at) => {
    return `${at < standardWidth ? STANDARD_FIELDS[at] : `lstring field${at + 1}`}; "Column ${at + 1}"\n`;
  });
  return `table bed\n"Genomic intervals"\n(\n${fields.join('')})\n`;
}

/** Visits each range that a constant number of intervals covers, by merging the sorted starts with the sorted ends. */
function eachCoveredRange(sorted: string, ends: string, visit: (item: BigWigItem) => void): void {
  const starts = new LineReader(sorted);
  const readStart = () => starts.read()?.split('\t', 2);
  let next = readStart();
  let previousName: string | undefined;
  let [chrom, position, depth] = [-1, 0, 0];
  const advance = (to: number, change: number) => {
    if (depth > 0 && to > position) visit({ chrom, start: position, end: to, value: depth });
    position = to;
    depth += change;
  };
  eachLine(ends, (line) => {
    const [name, end] = line.split('\t');
    if (name !== previousName) chrom += 1;
    previousName = name;
    for (; next && next[0] === name && Number(next[1]) <= Number(end); next = readStart()) advance(Number(next[1]), 1);
    advance(Number(end), -1);
  });
}
