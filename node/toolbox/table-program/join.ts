/**
 * Join (`join1`), in the order of the first table and then the second. The second table is loaded one block at a time,
 * and the first is read once for each block. The matches of all blocks but the last wait in files.
 */
import { join as joinPath } from 'node:path';
import { HashJoinBlock } from './join-block.js';
import { eachLine, encodeTextAsByteString, getTabularCell, LineReader, LineWriter } from './lines.js';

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
  { folder = '.', blockLinesMax }: { folder?: string; blockLinesMax?: number } = {},
): string {
  const [column] = parameters.field1;
  const isHeader = (number: number) => number === 1 && Boolean(parameters.header);
  const reader = new LineReader(second);
  const secondHeader = (reader.peek() ?? '').replace(/^#/, '');
  const block = new HashJoinBlock(parameters.field2[0], blockLinesMax);
  const saved: SavedMatches[] = [];
  for (block.load(reader); reader.peek() !== undefined; block.load(reader)) {
    const path = joinPath(folder, `matches-${saved.length}`);
    const matches = new LineWriter(path);
    eachLine(first, (line, number) => {
      const key = getTabularCell(line, column);
      if (key && !isHeader(number)) block.eachMatch(key, (match) => matches.write(`${number}\n${match}`));
    });
    matches.close();
    saved.push(new SavedMatches(path));
  }

  const [fill1, fill2] = fillValues(parameters, widths);
  const fillsAll = parameters.fill_empty_columns.fill_columns_by === 'fill_all';
  const absentMatch = fill2.map((value) => `\t${value}`).join('');
  eachLine(first, (line, number) => {
    if (isHeader(number)) return out.write(`${line}\t${secondHeader}`);
    const key = getTabularCell(line, column);
    let isJoined = false;
    const write = (match: string) => {
      out.write(fillsAll ? `${filled(line, fill1)}\t${filled(match, fill2)}` : `${line}\t${match}`);
      isJoined = true;
    };
    for (const matches of saved) matches.eachMatch(number, write);
    if (key) block.eachMatch(key, write);
    if (!isJoined && (key ? parameters.unmatched : parameters.partial)) out.write(filled(line, fill1) + absentMatch);
  });
  return '';
}

/** Reads a file in which each line number of the first table is followed by one line that matches it. */
class SavedMatches {
  private readonly reader: LineReader;
  private nextNumber: number;

  constructor(path: string) {
    this.reader = new LineReader(path);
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
