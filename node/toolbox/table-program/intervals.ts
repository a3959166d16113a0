/** Converts between the text formats of genomic intervals: interval, BED and GFF. */
import { detectIntervalColumns } from '../../formats/datatypes/interval-columns.js';
import { eachLine, isBlankOrComment, type LineWriter, readLineChunks, TableToolFailedLineCounter } from './lines.js';
import { parseFloatCell, parseIntegerCell } from './numbers.js';

type Row = (string | number)[];

const isInteger = (cell: string) => parseIntegerCell(cell) !== undefined;
const isIntegerList = (cell: string) => cell === ',' || cell.replace(/,$/, '').split(',').every(isInteger);
export const isDataLine = (line: string) => !isBlankOrComment(line) && !/^(?:track|browser) /.test(line);
const isAnything = () => true;
/** Parses a coordinate. Returns NaN if the cell is missing or not an integer. */
export const parsePosition = (cell = '') => Number(parseIntegerCell(cell));
const strandOf = (cell: string | undefined) => (cell === '-' ? '-' : '+');

/** The checks of a strict BED file, one for each of its twelve columns. */
const STRICT_COLUMNS: readonly ((cell: string) => boolean)[] = [
  isAnything,
  isAnything,
  isAnything,
  isAnything,
  (score) => parseFloatCell(score) !== undefined,
  (strand) => strand === '+' || strand === '-',
  isInteger,
  isInteger,
  (colour) => colour === '0' || (colour.split(',').length === 3 && colour.split(',').every(isInteger)),
  isInteger,
  isIntegerList,
  isIntegerList,
];

/** Converts and writes each data line, and returns the report. `convert` returns undefined for an invalid line. */
function convertLines(
  input: string,
  out: LineWriter,
  convert: (cells: string[], lineNumber: number, converted: number) => Row[] | undefined,
): string {
  const invalid = new TableToolFailedLineCounter();
  let converted = 0;
  eachLine(input, (line, number) => {
    if (!isDataLine(line)) return;
    const rows = convert(line.split('\t'), number, converted);
    if (rows === undefined) invalid.add(number, line, 'it is not an interval');
    else converted += 1;
    for (const row of rows ?? []) out.write(row.join('\t'));
  });
  if (converted === 0 && invalid.count > 0) {
    throw new Error(`No line is a complete interval. Check the datatype and its column settings.${invalid.report()}`);
  }
  return `${converted} ${converted === 1 ? 'line' : 'lines'} converted.${invalid.report()}`;
}

/**
 * Converts intervals to BED. `columns` holds the 1-based chromosome, start, end, strand and name columns; 0 or NaN if
 * unset.
 */
export function intervalToBed(input: string, out: LineWriter, from: string, to: string, columns: number[]): string {
  // Release 0.2.0 stored interval datasets without column metadata, so detect the columns from the content.
  const detected =
    from === 'interval' && !columns[0] ? detectIntervalColumns(readLineChunks(input).next().value ?? '') : {};
  const usual = [
    detected.chromCol ?? 1,
    detected.startCol ?? 2,
    detected.endCol ?? 3,
    detected.strandCol,
    detected.nameCol,
  ];
  const [chrom = 0, start = 0, end = 0, strand = 0, name = 0] = usual.map(
    (column, at) => columns[at] || Number(column ?? 0),
  );
  const width = { bed6: 6, bed12: 12 }[to];
  const hasBedOrder = chrom === 1 && start === 2 && end === 3 && [0, 6].includes(strand) && [0, 4].includes(name);
  if (to !== 'bed' && /^bed(?:strict|6|12)?$/.test(from) && hasBedOrder && isStrictBed(input)) {
    return convertLines(input, out, (cells, lineNumber) => [resized(cells, width, lineNumber - 1)]);
  }
  return convertLines(input, out, (cells, _, index) => {
    const sequence = cells[chrom - 1]?.replace(/^ +| +$/g, '');
    const [first, last] = [parsePosition(cells[start - 1]), parsePosition(cells[end - 1])];
    if (sequence === undefined || !(first <= last)) return undefined;
    const row = [sequence, first, last, cells[name - 1] ?? `region_${index}`, 0, strandOf(cells[strand - 1])];
    return [resized(row, width, index)];
  });
}

function isStrictBed(input: string): boolean {
  let isStrict = true;
  eachLine(input, (line) => {
    if (!isStrict || !isDataLine(line)) return;
    const cells = line.split('\t');
    isStrict = cells.length >= 3 && cells.every((cell, at) => STRICT_COLUMNS[at]?.(cell));
  });
  return isStrict;
}

function resized(row: Row, width: number | undefined, index: number): Row {
  const [chrom = '', start = 0, end = 0] = row;
  const defaults = [chrom, start, end, `region_${index}`, 0, '+', start, end, 0, 0, ',', ','];
  return defaults.slice(0, width ?? row.length).map((value, at) => row[at] ?? value);
}

export function bedToGff(input: string, out: LineWriter, hasHeader: boolean): string {
  // The output of Galaxy's implicit converter has these three lines, and workflows count on them when they remove it.
  if (hasHeader) out.write('##gff-version 2\n##bed_to_gff_converter.py\n');
  const incomplete = new TableToolFailedLineCounter();
  const report = convertLines(input, out, (cells, lineNumber) => {
    const [chrom = '', , , name, score = 0, strand = '+'] = cells;
    const [start, end] = [parsePosition(cells[1]), parsePosition(cells[2])];
    if (Number.isNaN(start + end)) return undefined;
    const feature = (type: string, from: number, to: number, group: string): Row => {
      return [chrom, 'bed2gff', type, from + 1, to, score, strand, '.', `${group};`];
    };
    if (cells.length !== 12) return [feature(name ?? `feature${lineNumber}`, start, end, name ?? `group${lineNumber}`)];
    const exons = blocksOf(cells).map(([from, to]) => feature('exon', start + from, start + to, `exon ${name}`));
    if (exons.length !== parsePosition(cells[9])) incomplete.add(lineNumber, cells.join('\t'), 'a block is unreadable');
    return [feature('mRNA', start, end, `mRNA ${name}`), ...exons];
  });
  // As in Galaxy, bed2gff1 reports skipped comment lines and the implicit converter does not. Both report omitted exons.
  return report + (hasHeader ? '' : describeOtherLines(input)) + incomplete.report('Omitted exons of');
}

function describeOtherLines(input: string): string {
  let others = 0;
  eachLine(input, (line) => {
    if (!isDataLine(line)) others += 1;
  });
  return others > 0 ? `\nSkipped ${others} comment, track or blank line(s).` : '';
}

/** The blocks of a BED12 line, relative to its start, up to the first one that cannot be read. */
function blocksOf(cells: string[]): [from: number, to: number][] {
  const [sizes = [], offsets = []] = cells.slice(10).map((list) => list.split(','));
  const blocks: [number, number][] = [];
  while (blocks.length < parsePosition(cells[9])) {
    const from = parsePosition(offsets[blocks.length]);
    const to = from + parsePosition(sizes[blocks.length]);
    if (Number.isNaN(to)) break;
    blocks.push([from, to]);
  }
  return blocks;
}

interface Feature {
  chrom: string;
  name: string;
  strand: string;
  blocks: [start: number, end: number][];
}

/** Converts GFF to BED. Adjacent lines with the same `transcript_id` become the blocks of one BED line. */
export function gffToBed(input: string, out: LineWriter): string {
  let transcript: Feature | undefined;
  // Buffer features without a transcript id, because the current transcript may continue after them.
  const waiting: Row[] = [];
  const close = () => [...(transcript ? [bedRow(transcript)] : []), ...waiting.splice(0)];
  const report = convertLines(input, out, (cells) => {
    const [chrom = '', , type = '', start, end, , strand, , attributes] = cells;
    const block: [number, number] = [parsePosition(start) - 1, parsePosition(end)];
    if (attributes === undefined || block.some(Number.isNaN)) return undefined;
    const id = transcriptId(attributes);
    if (transcript?.name === id && transcript.chrom === chrom) {
      transcript.blocks.push(block);
      return [];
    }
    const feature = { chrom, name: id || type.replaceAll(' ', '_'), strand: strandOf(strand), blocks: [block] };
    if (id === '') {
      waiting.push(bedRow(feature));
      return transcript ? [] : close();
    }
    const previous = close();
    transcript = feature;
    return previous;
  });
  for (const row of close()) out.write(row.join('\t'));
  return report;
}

/** Extracts `transcript_id` from GFF3 (`name=value`) or GTF (`name "value"`) attributes. */
function transcriptId(attributes: string): string {
  const pairs = attributes.split(';').map((pair) => pair.split(pair.includes('=') ? '=' : '"'));
  const found = pairs.findLast(([name, value]) => value !== undefined && name?.trim() === 'transcript_id');
  return found?.[1]?.replace(/^[ "]+|[ "]+$/g, '') ?? '';
}

function bedRow({ chrom, name, strand, blocks }: Feature): Row {
  const [start, end] = blocks.reduce((a, b) => [Math.min(a[0], b[0]), Math.max(a[1], b[1])]);
  const row = [chrom, start, end, name, 0, strand];
  if (blocks.length === 1) return row;
  const sizes = blocks.map(([from, to]) => to - from);
  const offsets = blocks.map(([from]) => from - start);
  return [...row, start, end, 0, blocks.length, sizes.join(), offsets.join()];
}
