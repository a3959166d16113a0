/**
 * Reads the records of BED, interval and GFF files as people save them, and rejects a line that is no record. The token
 * `@BED_RECORDS@` applies the rules for BED in awk, for programs that may run in a container without Node.js.
 */
import { parseSavedPosition, splitIntervalLine } from '../../formats/datatypes/interval-cells.js';
import { eachLine, LineReader, quoteExcerptForMessage } from './lines.js';

const BYTE_ORDER_MARK = '\xef\xbb\xbf';
/** Blank rows, comments, and the lines for a genome browser. */
const NO_RECORD = /^(?:[ \t]*$|#|(?:track|browser)(?: |$|\t\D))/;
const COLUMN_TITLE = /^(?!NA$)[A-Za-z]/;
/** Only the ninth column, which has the attributes, is optional. */
const GFF_COLUMNS_MIN = 8;

export interface RecordLine {
  text: string;
  /** The line's number in the file, from 1. */
  number: number;
  cells: string[];
}

export interface IntervalLine extends RecordLine {
  /** Counted from 0, as in BED. */
  start: number;
  end: number;
}

/** The columns of an interval's position, counted from 1. */
export interface PositionColumns {
  chrom: number;
  start: number;
  end: number;
}

const BED_COLUMNS: PositionColumns = { chrom: 1, start: 2, end: 3 };

export function createLineError({ number, text }: Pick<RecordLine, 'number' | 'text'>, problem: string): Error {
  return new Error(`Line ${number}, ${quoteExcerptForMessage(text)}: ${problem}`);
}

/** Visits each interval and returns their number. In `cells`, the start and end are spelt as plain integers. */
export function eachInterval(input: string, visit: (line: IntervalLine) => void, columns = BED_COLUMNS): number {
  let count = 0;
  let isFirstRow = true;
  eachLine(input, (read, number) => {
    const text = stripMark(read);
    if (NO_RECORD.test(text)) return;
    const cells = splitIntervalLine(text);
    const positions = [cells[columns.start - 1] ?? '', cells[columns.end - 1] ?? ''];
    const isTitleRow = isFirstRow && positions.every((cell) => COLUMN_TITLE.test(cell));
    isFirstRow = false;
    if (isTitleRow) return;
    const [start = Number.NaN, end = Number.NaN] = positions.map(parseSavedPosition);
    const chrom = cells[columns.chrom - 1]?.replace(/^ +| +$/g, '');
    if (!chrom || Number.isNaN(start + end)) {
      throw createLineError(
        { number, text },
        `An interval needs a chromosome in column ${columns.chrom}, and whole numbers in columns ${columns.start} and ${columns.end}. Correct or remove the line, or check the dataset's datatype and columns.`,
      );
    }
    if (start > end) throw createLineError({ number, text }, 'The start is after the end. Correct or remove the line.');
    cells[columns.chrom - 1] = chrom;
    cells[columns.start - 1] = String(start);
    cells[columns.end - 1] = String(end);
    visit({ text, number, cells, start, end });
    count += 1;
  });
  return count;
}

/** Visits each feature of a GFF, GFF3 or GTF file, up to its sequences, and returns their number. */
export function eachFeature(
  input: string,
  visit: (line: RecordLine) => void,
  onComment?: (text: string) => void,
): number {
  const reader = new LineReader(input);
  let count = 0;
  for (let read = reader.read(); read !== undefined; read = reader.read()) {
    const text = stripMark(read);
    if (text.startsWith('##FASTA') || text.startsWith('>')) break;
    if (text.startsWith('#')) onComment?.(text);
    if (NO_RECORD.test(text)) continue;
    const line = { text, number: reader.number, cells: text.split('\t') };
    if (line.cells.length < GFF_COLUMNS_MIN) {
      throw createLineError(
        line,
        'A feature needs nine columns that are separated by tabs. Correct or remove the line.',
      );
    }
    visit(line);
    count += 1;
  }
  return count;
}

function stripMark(line: string): string {
  return line.startsWith(BYTE_ORDER_MARK) ? line.slice(BYTE_ORDER_MARK.length) : line;
}

export type Span = [start: number, end: number];

/**
 * Returns the blocks of a BED12 line as positions on the chromosome, or undefined if its columns 10 to 12 hold other data.
 * @throws If the line has lists of blocks that contradict each other
 */
export function parseBlocks(line: IntervalLine): Span[] | undefined {
  const [count = '', ...lists] = line.cells.slice(9, 12);
  if (lists.length < 2 || !/^\d+$/.test(count) || !lists.every((list) => /^[\d, ]+$/.test(list))) return undefined;
  const [sizes = [], offsets = []] = lists.map((list) => (list.match(/\d+/g) ?? []).map(Number));
  if (sizes.length === Number(count) && offsets.length === sizes.length)
    return offsets.map((offset, at) => [line.start + offset, line.start + offset + (sizes[at] as number)]);
  // Three single numbers that do not describe a block are ordinary extra columns.
  if (!lists.some((list) => list.includes(','))) return undefined;
  throw createLineError(line, `Columns 11 and 12 must each list the ${count} blocks that column 10 announces.`);
}

/** Copies a string that is kept, because a slice would keep its whole chunk of the file in memory. */
export function detach(text: string): string {
  return Buffer.from(text, 'latin1').toString('latin1');
}
