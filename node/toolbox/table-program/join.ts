/**
 * Join (`join1`), in the order of the first table and then the second. A second table that does not fit into memory is
 * partitioned by the hash of its keys. The matches of each partition then wait in files, in the first table's order.
 */
import { rmSync, statSync } from 'node:fs';
import { getJoinPartition, HashJoinBlock } from './join-block.js';
import { getMatchingKey } from './keys.js';
import { eachLine, encodeTextAsByteString, joinByteStrings, LineReader, LineWriter, readLineChunks } from './lines.js';
import { TableWorkspace } from './workspace.js';

/** Each partition needs an open file and a buffer. */
const PARTITIONS_MAX = 128;
/** The planned size of a partition as a share of a block, which leaves space for unevenly distributed keys. */
const PARTITION_FILL = 0.7;
/** All files of matches are read side by side. Small chunks are used up before V8 moves them to its old generation. */
const MATCHES_CHUNK_BYTES = 8192;

interface KeyedTable {
  path: string;
  column: number;
}

/** Visits the lines of the second table that match a line of the first. Call it for each line with a key, in order. */
type MatchFinder = (key: string, number: number, visit: (match: string) => void) => void;

export interface JoinToolParameters {
  field1: [number];
  field2: [number];
  unmatched: string | null;
  partial: string | null;
  header: string | null;
  fill_empty_columns: {
    fill_columns_by?: 'fill_unjoined_only' | 'fill_all';
    do_fill_empty_columns?: {
      fill_value?: string | null;
      column_fill1?: { column_number1: [number]; fill_value1: string | null }[];
      column_fill2?: { column_number2: [number]; fill_value2: string | null }[];
    };
  };
}

/** Joins two tables on a key column. `widths` holds their column counts from the dataset metadata. */
export function runJoinTool(
  [first, second]: [string, string],
  out: LineWriter,
  parameters: JoinToolParameters,
  widths: readonly number[],
  workspace = new TableWorkspace(),
): string {
  const [column] = parameters.field1;
  const isHeader = (number: number) => number === 1 && Boolean(parameters.header);
  const secondHeader = (new LineReader(second).peek() ?? '').replace(/^#/, '');
  const eachMatch = createMatchFinder(
    { path: first, column },
    { path: second, column: parameters.field2[0] },
    isHeader,
    workspace,
  );

  const [fill1, fill2] = fillValues(parameters, widths);
  const fillsAll = parameters.fill_empty_columns.fill_columns_by === 'fill_all';
  const absentMatch = fill2.map((value) => `\t${value}`).join('');
  eachLine(first, (line, number) => {
    if (isHeader(number)) return out.write(joinByteStrings(line, secondHeader));
    const key = getMatchingKey(line, column);
    let isJoined = false;
    const write = (match: string) => {
      out.write(fillsAll ? joinByteStrings(filled(line, fill1), filled(match, fill2)) : joinByteStrings(line, match));
      isJoined = true;
    };
    if (key) eachMatch(key, number, write);
    if (!isJoined && (key ? parameters.unmatched : parameters.partial)) out.write(filled(line, fill1) + absentMatch);
  });
  return '';
}

function createMatchFinder(
  first: KeyedTable,
  second: KeyedTable,
  isHeader: (number: number) => boolean,
  workspace: TableWorkspace,
): MatchFinder {
  const block = new HashJoinBlock(second.column, workspace.blockBytesMax);
  const blocks = statSync(second.path).size / workspace.blockBytesMax;
  if (blocks <= 1) {
    const reader = new LineReader(second.path);
    block.load(reader);
    if (reader.peek() === undefined) return (key, _number, visit) => block.eachMatch(key, visit);
  }

  const count = Math.min(PARTITIONS_MAX, Math.ceil(blocks / PARTITION_FILL));
  const partition = (table: KeyedTable, write: (to: LineWriter, line: string, key: string, number: number) => void) => {
    const paths = Array.from({ length: count }, () => workspace.createPath());
    const writers = paths.map((path) => new LineWriter(path));
    eachLine(table.path, (line, number) => {
      const key = getMatchingKey(line, table.column);
      if (key) write(writers[getJoinPartition(key, count)] as LineWriter, line, key, number);
    });
    for (const writer of writers) writer.close();
    return paths;
  };
  const keyFiles = partition(first, (to, _line, key, number) => isHeader(number) || to.write(`${number}\t${key}`));
  const lineFiles = partition(second, (to, line) => to.write(line));
  const saved = lineFiles.map((lines, index) => matchPartition(keyFiles[index] as string, lines, block, workspace));
  return (key, number, visit) => {
    for (const matches of saved[getJoinPartition(key, count)] ?? []) matches.eachMatch(number, visit);
  };
}

/** Replaces a partition's two files with one file of matches for each block. A frequent key can fill several blocks. */
function matchPartition(
  keyFile: string,
  lineFile: string,
  block: HashJoinBlock,
  workspace: TableWorkspace,
): SavedMatches[] {
  const saved: SavedMatches[] = [];
  for (const reader = new LineReader(lineFile); reader.peek() !== undefined;) {
    block.load(reader);
    const path = workspace.createPath();
    const matches = new LineWriter(path);
    eachLine(keyFile, (line) => {
      const tab = line.indexOf('\t');
      block.eachMatch(line.slice(tab + 1), (match) => matches.write(`${line.slice(0, tab)}\n${match}`));
    });
    matches.close();
    saved.push(new SavedMatches(path));
  }
  rmSync(keyFile);
  rmSync(lineFile);
  return saved;
}

/** Reads a file in which each line number of the first table is followed by one line that matches it. */
class SavedMatches {
  private readonly reader: LineReader;
  private nextNumber: number;

  constructor(path: string) {
    this.reader = new LineReader(readLineChunks(path, MATCHES_CHUNK_BYTES));
    this.nextNumber = Number(this.reader.read());
  }

  eachMatch(number: number, visit: (line: string) => void): void {
    while (this.nextNumber === number) {
      visit(this.reader.read() ?? '');
      this.nextNumber = Number(this.reader.read());
    }
  }
}

/** The fill value of each column of the two tables. */
function fillValues(parameters: JoinToolParameters, [width1, width2]: readonly number[]): [string[], string[]] {
  const fill = parameters.fill_empty_columns.do_fill_empty_columns;
  if (fill === undefined) return [[], []];
  const first = new Array<string | null | undefined>(width1 || 0).fill(fill.fill_value);
  const second = new Array<string | null | undefined>(width2 || 0).fill(fill.fill_value);
  for (const one of fill.column_fill1 ?? []) first[one.column_number1[0] - 1] = one.fill_value1;
  for (const one of fill.column_fill2 ?? []) second[one.column_number2[0] - 1] = one.fill_value2;
  const encoded = (values: typeof first) => Array.from(values, (value) => encodeTextAsByteString(value ?? ''));
  return [encoded(first), encoded(second)];
}

function filled(line: string, values: readonly string[]): string {
  if (values.length === 0) return line;
  const cells = line.split('\t');
  for (const [index, value] of values.entries()) cells[index] ||= value;
  return cells.join('\t');
}
