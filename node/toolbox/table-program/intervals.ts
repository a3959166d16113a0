/** Converts intervals to BED, and BED to GFF. */
import { detectIntervalColumns } from '../../formats/datatypes/interval-columns.js';
import { eachInterval, type IntervalLine, type PositionColumns, parseBlocks } from './interval-lines.js';
import { type LineWriter, readLineChunks } from './lines.js';
import { parseFloatCell, parseIntegerCell } from './numbers.js';

/** The strand and name columns are 0 if the dataset has none assigned. */
type IntervalColumns = PositionColumns & { strand: number; name: number };

const BED6_COLUMNS = 6;
const BED12_COLUMNS = 12;
const WIDTHS: Record<string, number> = { bed6: BED6_COLUMNS, bed12: BED12_COLUMNS };
/** Ensembl's BioMart writes the strand as 1 or -1. */
const ENSEMBL_STRAND = /^(-?)1$/;

const isInteger = (cell: string) => parseIntegerCell(cell) !== undefined;
const isIntegerList = (cell: string) => cell === ',' || cell.replace(/,$/, '').split(',').every(isInteger);
const isFilled = (cell: string) => cell !== '';
const isStrand = (cell = '') => /^[-+.]$/.test(cell);

/** The checks of a strict BED file, one for each of its twelve columns. */
const STRICT_COLUMNS: readonly ((cell: string) => boolean)[] = [
  isFilled,
  isFilled,
  isFilled,
  isFilled,
  (score) => parseFloatCell(score) !== undefined,
  isStrand,
  isInteger,
  isInteger,
  (colour) => colour === '0' || (colour.split(',').length === 3 && colour.split(',').every(isInteger)),
  isInteger,
  isIntegerList,
  isIntegerList,
];

export function describeConvertedLines(count: number): string {
  return `${count} ${count === 1 ? 'line' : 'lines'} converted.`;
}

/**
 * Converts intervals to `bed`, which keeps every column, or to `bedstrict`, `bed6` or `bed12`. `assigned` holds the
 * 1-based chromosome, start, end, strand and name columns; 0 or NaN if unset.
 */
export function intervalToBed(input: string, out: LineWriter, from: string, to: string, assigned: number[]): string {
  const columns = resolveColumns(input, from, assigned);
  const eachRow = (visit: (row: string[], index: number) => void) => {
    let index = 0;
    return eachInterval(input, ({ cells }) => visit(toBedOrder(cells, columns, from, index), index++), columns);
  };
  if (to === 'bed') {
    // bedtools needs rows of one width, so empty last cells stay if other rows fill them.
    let widest: number | undefined;
    let index = 0;
    const write = ({ cells, text }: IntervalLine) => {
      if (text.endsWith('\t')) {
        widest ??= countWidestInterval(input, columns);
        for (const width = Math.min(widest, text.split('\t').length); cells.length < width;) cells.push('');
      }
      out.write(toBedOrder(cells, columns, from, index++).join('\t'));
    };
    return describeConvertedLines(eachInterval(input, write, columns));
  }
  let standardWidth = 0;
  let hasOtherData = false;
  eachRow((row) => {
    standardWidth = Math.max(standardWidth, Math.min(row.length, BED12_COLUMNS));
    hasOtherData ||= !hasStandardTail(row);
  });
  if (hasOtherData) standardWidth = BED6_COLUMNS;
  const width = WIDTHS[to] ?? standardWidth;
  return describeConvertedLines(
    eachRow((row, index) => out.write(toStrictRow(row.slice(0, standardWidth), width, index))),
  );
}

function countWidestInterval(input: string, columns: IntervalColumns): number {
  let widest = 0;
  eachInterval(
    input,
    ({ cells }) => {
      widest = Math.max(widest, cells.length);
    },
    columns,
  );
  return widest;
}

function resolveColumns(input: string, from: string, assigned: number[]): IntervalColumns {
  // Release 0.2.0 stored interval datasets without column metadata, so detect the columns from the content.
  const detected =
    from === 'interval' && !assigned[0] ? detectIntervalColumns(readLineChunks(input).next().value ?? '') : {};
  return {
    chrom: assigned[0] || Number(detected.chromCol ?? 1),
    start: assigned[1] || Number(detected.startCol ?? 2),
    end: assigned[2] || Number(detected.endCol ?? 3),
    strand: assigned[3] || Number(detected.strandCol ?? 0),
    name: assigned[4] || Number(detected.nameCol ?? 0),
  };
}

/** Leaves a row that is in BED's order as it is. Any other gets BED's six columns, followed by its remaining ones. */
function toBedOrder(cells: string[], columns: IntervalColumns, from: string, index: number): string[] {
  const { chrom, start, end, strand, name } = columns;
  const hasBedOrder = chrom === 1 && start === 2 && end === 3 && [0, 6].includes(strand) && [0, 4].includes(name);
  // Galaxy gives an interval of three columns a name, a score and a strand, and workflows count on them.
  if (hasBedOrder && (cells.length > 3 || from.startsWith('bed'))) return cells;
  const position = [chrom, start, end].map((column) => cells[column - 1] as string);
  const orientation = (cells[strand - 1] ?? '+').replace(ENSEMBL_STRAND, (_, minus) => minus || '+');
  const others = cells.filter((_, at) => ![chrom, start, end, strand, name].includes(at + 1));
  return [...position, cells[name - 1] ?? `region_${index}`, '0', isStrand(orientation) ? orientation : '.', ...others];
}

/** Whether the columns after the strand are BED's own, and not other data such as a peak's signal and p-value. */
function hasStandardTail(row: readonly string[]): boolean {
  const areValidFrom = (first: number) =>
    row.slice(first, BED12_COLUMNS).every((cell, at) => STRICT_COLUMNS[first + at]?.(cell));
  return areValidFrom(BED6_COLUMNS) || (row.length >= BED12_COLUMNS && areValidFrom(9));
}

function toStrictRow(row: readonly string[], width: number, index: number): string {
  const [chrom, start, end] = row;
  const defaults = [chrom, start, end, `region_${index}`, 0, row.length > 5 ? '.' : '+', start, end, 0, 0, ',', ','];
  const isValid = (at: number) => at < row.length && STRICT_COLUMNS[at]?.(row[at] as string);
  return defaults
    .slice(0, width)
    .map((value, at) => (isValid(at) ? row[at] : value))
    .join('\t');
}

export function bedToGff(input: string, out: LineWriter, hasHeader: boolean): string {
  // The output of Galaxy's implicit converter has these three lines, and workflows count on them when they remove it.
  if (hasHeader) out.write('##gff-version 2\n##bed_to_gff_converter.py\n');
  return describeConvertedLines(eachInterval(input, (line) => writeFeatures(line, out)));
}

function writeFeatures(line: IntervalLine, out: LineWriter): void {
  const { cells, start, end, number } = line;
  const [chrom, , , name, score = '0', strand = '+'] = cells;
  const blocks = parseBlocks(line);
  const isScore = score === '.' || parseFloatCell(score) !== undefined;
  const standardWidth = hasStandardTail(cells) ? BED12_COLUMNS : BED6_COLUMNS;
  const isOtherData = (at: number) => at >= standardWidth || (at === 4 && !isScore) || (at === 5 && !isStrand(strand));
  // Data for which GFF has no column, such as a peak's p-value, becomes attributes.
  const others = cells
    .map((cell, at) => (cell !== '' && isOtherData(at) ? ` column_${at + 1} "${cell}";` : ''))
    .join('');
  const values = `${isScore ? score : '.'}\t${isStrand(strand) ? strand : '.'}`;
  const write = (type: string, from: number, to: number, attributes: string) =>
    out.write([chrom, 'bed2gff', type, from + 1, to, values, '.', attributes].join('\t'));
  if (blocks === undefined) write(name ?? `feature${number}`, start, end, `${name ?? `group${number}`};${others}`);
  else write('mRNA', start, end, `mRNA ${name};${others}`);
  for (const [from, to] of blocks ?? []) write('exon', from, to, `exon ${name};`);
}
