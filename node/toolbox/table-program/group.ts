/** Group (`Grouping1`): sorts a table, and aggregates one group at a time. */

import { randomInt } from 'node:crypto';
import { explainMisspeltNumber, isTitle } from './cells.js';
import { GroupNumbers } from './group-numbers.js';
import { GroupTextCounts, GroupTexts } from './group-texts.js';
import { normaliseKeyColumn } from './keys.js';
import { LineSorter } from './line-sorter.js';
import {
  eachLine,
  getTabularCell,
  LineReader,
  type LineSource,
  type LineWriter,
  prependNotes,
  quoteExcerptForMessage,
  readLineChunks,
  stripCell,
  transformByteString,
} from './lines.js';
import {
  formatFullPrecision,
  formatIntegerOr14Digits,
  formatSignificantDigits,
  hasLostDigits,
  parseFloatCell,
  roundToEven,
} from './numbers.js';
import { computePreciseMean, computePreciseSquares, computePreciseSum } from './precise-moments.js';
import { TableWorkspace } from './workspace.js';

interface Operation {
  type: string;
  column: number;
  rounds: boolean;
  /** The number that replaces a cell that is not numeric. */
  fallback: number | undefined;
  /** Whether to print every digit. Version 2.1.4 prints Galaxy's six. */
  isPrecise: boolean;
}

interface Aggregate {
  add(cell: string, line: string): void;
  /** Emits the result, or each of its comma-separated parts, and starts the next group. */
  finish(emit: (part: string) => void): void;
}

const CALCULATIONS: Readonly<Record<string, (values: GroupNumbers) => number>> = {
  sum: (values) => values.sum(),
  mean: (values) => values.mean(),
  std: (values) => values.standardDeviation(),
  min: (values) => values.min,
  max: (values) => values.max,
  median: (values) => values.median(),
};
const PRECISE_CALCULATIONS: typeof CALCULATIONS = {
  ...CALCULATIONS,
  sum: computePreciseSum,
  mean: computePreciseMean,
  std: (values) => Math.sqrt(computePreciseSquares(values) / values.length),
  sample_std: (values) => Math.sqrt(computePreciseSquares(values) / (values.length - 1)),
};
/** The other operations depend on the order within a group, which Galaxy sorts by the whole line. */
const ORDER_INDEPENDENT = new Set(['length', 'unique', 'cat_uniq', 'random', 'min', 'max', 'median']);
/** The memory of all operations, as a share of the sorter's. It is small because garbage multiplies it. */
const OPERATIONS_MEMORY_SHARE = 1 / 6;
const DIGITS_NOTE = 'Results were rounded to six digits. Version 2.2.0 of this tool keeps all digits.';
const DEVIATION_NOTE = 'The standard deviation divides by n. Version 2.2.0 can also divide by n-1.';
const HALVES_NOTE = 'Halves were rounded to the even number.';

/** A fault of one line. The line's number is lost in sorting, so it is looked up afterwards. */
class LineFault extends Error {
  constructor(
    readonly line: string,
    message: string,
  ) {
    super(message);
  }
}

/** `args`: the key column, 1 to ignore case, the codes of ignored first characters, then the operations. */
export function runTableGroupByTool(
  input: string,
  out: LineWriter,
  args: readonly string[],
  workspace = new TableWorkspace(),
): string {
  try {
    return groupLines(input, out, args, workspace);
  } catch (error) {
    if (!(error instanceof LineFault)) throw error;
    const reader = new LineReader(readSortableChunks(input, Number(args[0])));
    for (let line = reader.read(); line !== undefined && line !== error.line;) line = reader.read();
    throw new Error(`Line ${reader.number}: ${error.message}`, { cause: error });
  }
}

function groupLines(input: string, out: LineWriter, args: readonly string[], workspace: TableWorkspace): string {
  const [keyColumn, ignoreCase, ignoredCodes = '', ...specifications] = args;
  const groupColumn = Number(keyColumn);
  if (!Number.isInteger(groupColumn) || groupColumn < 1) {
    throw new Error(`Cannot group by column "${keyColumn}". Columns are numbered from 1.`);
  }
  const ignored = new Set(ignoredCodes.split(',').map(Number));
  const isIgnored = (line: string) => isBlank(line) || ignored.has(line.charCodeAt(0));
  const keyOf = (line: string) => {
    const key = requiredCell(line, groupColumn);
    return ignoreCase === '1' ? transformByteString(key, (text) => text.toLowerCase()) : key;
  };
  const operations = specifications.map(parseOperation);
  const sorter = new LineSorter(workspace);
  const bytesMax = (workspace.blockBytesMax * OPERATIONS_MEMORY_SHARE) / Math.max(1, operations.length);
  const notes = new Set<string>();
  const aggregates = operations.map((operation) => ({
    column: operation.column,
    aggregate: aggregateOf(operation, workspace.createPath(), bytesMax, sorter, notes),
  }));
  const header = headerOf(readSortableChunks(input, groupColumn), operations, isIgnored);
  const headerKey = header && keyOf(header.line);
  let current: string | undefined;
  // Sorting only ignores ASCII case, so lines whose keys differ in the case of other letters may not be adjacent.
  const nonAsciiKeys = new GroupTextCounts(workspace.createPath(), bytesMax, sorter);
  let separator = '';
  const emit = (part: string) => {
    out.write(separator, part);
    separator = ',';
  };
  const finish = () => {
    if (current === undefined) return;
    out.write(current, '');
    for (const { aggregate } of aggregates) {
      separator = '\t';
      aggregate.finish(emit);
    }
    out.write('');
  };
  const sorted = sorter.sort(readSortableChunks(input, groupColumn), {
    keys: [{ column: groupColumn, type: ignoreCase === '1' ? 'caseless' : 'text', isDescending: false }],
    isStable: ignoreCase !== '1' && operations.every(({ type }) => ORDER_INDEPENDENT.has(type)),
  });
  eachLine(sorted, (line) => {
    if (isIgnored(line) || line === header?.line) return;
    const key = keyOf(line);
    if (key !== current) {
      // If another line has the same group key as the presumed header, that header is really an invalid data line.
      if (header && key === headerKey) throw header.error;
      if (ignoreCase === '1' && /[\x80-\xff]/.test(key)) nonAsciiKeys.add(key);
      finish();
      current = key;
    }
    for (const { column, aggregate } of aggregates) aggregate.add(requiredCell(line, column), line);
  });
  if (header && current === undefined) throw header.error;
  finish();
  nonAsciiKeys.drainSorted((key, groups) => {
    if (groups === 1) return;
    throw new Error(
      `The case of ${quoteExcerptForMessage(key)} cannot be ignored. Use Compute with c${groupColumn}.lower() first.`,
    );
  });
  const report = `Grouped by c${groupColumn}${operations.map(({ type, column }) => `, ${type} of c${column}`).join('')}.`;
  return prependNotes(notes, header ? `${report}\nSkipped line ${header.number}, which is a header.` : report);
}

/** Gives each key one spelling, and turns each lone CR into LF, at which the sorter would not end a line. */
function* readSortableChunks(path: string, column: number): Generator<string, void> {
  for (const chunk of readLineChunks(path))
    yield normaliseKeyColumn(chunk.includes('\r') ? chunk.replace(/\r(?!\n)/g, '\n') : chunk, column);
}

function parseOperation(specification: string): Operation {
  const [type = '', column, rounds, fallback = '', precision] = specification.split(',');
  return {
    type,
    column: Number(column),
    rounds: rounds === 'yes',
    fallback: parseFloatCell(fallback),
    isPrecise: precision === 'full',
  };
}

/** Detects a header: a first line with a title in every column where a calculation requires a number. */
function headerOf(source: LineSource, operations: readonly Operation[], isIgnored: (line: string) => boolean) {
  const strict = operations.filter(({ type, fallback }) => type in PRECISE_CALCULATIONS && fallback === undefined);
  const reader = new LineReader(source);
  let line = reader.read();
  while (line !== undefined && isIgnored(line)) line = reader.read();
  if (line === undefined || strict[0] === undefined) return undefined;
  const cells = strict.map(({ column }) => requiredCell(line, column));
  if (!cells.every(isTitle)) return undefined;
  return { line, number: reader.number, error: notNumeric(line, cells[0] ?? '', strict[0].column) };
}

/** Whether a line is empty, or is one of the rows of empty cells that spreadsheets leave. */
function isBlank(line: string): boolean {
  return line === '' || (line[0] === '\t' && /^\t+$/.test(line));
}

function requiredCell(line: string, column: number): string {
  const cell = getTabularCell(line, column);
  if (cell !== undefined) return cell;
  throw new LineFault(
    line,
    `${quoteExcerptForMessage(line)} has no column ${column}. Remove the line, or ignore it by its first character.`,
  );
}

/** Creates the error for a non-numeric cell. Galaxy's test of this tool checks the wording, including its typo. */
function notNumeric(line: string, cell: string, column: number): Error {
  return new LineFault(
    line,
    `Cannot calculate: non float value '${quoteExcerptForMessage(cell).slice(1, -1)}' found in colum ${column}. Remove the line, or set "Replace non numeric data".`,
  );
}

function aggregateOf(
  operation: Operation,
  path: string,
  bytesMax: number,
  sorter: LineSorter,
  notes: Set<string>,
): Aggregate {
  const calculate = (operation.isPrecise ? PRECISE_CALCULATIONS : CALCULATIONS)[operation.type];
  if (calculate) return calculating(operation, new GroupNumbers(path, bytesMax), calculate, notes);
  const counts = new GroupTextCounts(path, bytesMax, sorter);
  const count = (cell: string) => counts.add(stripCell(cell));
  switch (operation.type) {
    case 'length':
      return folding<number>(0, (length) => length + 1, String);
    case 'cat': {
      const texts = new GroupTexts(path, bytesMax);
      return { add: (cell) => texts.add(stripCell(cell)), finish: (emit) => texts.drain(emit) };
    }
    case 'random':
      return folding(
        { seen: 0, chosen: '' },
        ({ seen, chosen }, cell) => ({
          seen: seen + 1,
          chosen: randomInt(seen + 1) === 0 ? cell : chosen,
        }),
        ({ chosen }) => stripCell(chosen),
      );
    case 'unique':
      return { add: count, finish: (emit) => emit(String(counts.drainSize())) };
    case 'cat_uniq':
      return { add: count, finish: (emit) => counts.drainSorted(emit) };
    case 'mode':
      return { add: count, finish: (emit) => counts.drainModes(emit) };
    default:
      throw new Error(`There is no operation "${operation.type}".`);
  }
}

function calculating(
  { type, column, rounds, fallback, isPrecise }: Operation,
  values: GroupNumbers,
  calculate: (values: GroupNumbers) => number,
  notes: Set<string>,
): Aggregate {
  if (type === 'std' && !isPrecise) notes.add(DEVIATION_NOTE);
  // Print sums and order statistics in full: Galaxy's six digits would change a count or a coordinate.
  const format = (result: number) => {
    if (isPrecise) return formatFullPrecision(result);
    if (type !== 'mean' && type !== 'std') return formatIntegerOr14Digits(result);
    const text = formatSignificantDigits(result);
    if (!notes.has(DIGITS_NOTE) && hasLostDigits(text, result)) notes.add(DIGITS_NOTE);
    return text;
  };
  return {
    add(cell, line) {
      let value = parseFloatCell(cell) ?? parseFloatCell(stripCell(cell));
      const misspelling = value === undefined && explainMisspeltNumber(cell, column);
      if (misspelling) throw new LineFault(line, misspelling);
      value ??= fallback;
      if (value === undefined) throw notNumeric(line, cell, column);
      values.add(value);
    },
    finish(emit) {
      const result = calculate(values);
      values.clear();
      if (rounds && Math.abs(result) % 2 === 0.5) notes.add(HALVES_NOTE);
      emit(rounds && Number.isFinite(result) ? String(BigInt(roundToEven(result))) : format(result));
    },
  };
}

function folding<T>(start: T, add: (state: T, cell: string) => T, print: (state: T) => string): Aggregate {
  let state = start;
  return {
    add(cell) {
      state = add(state, cell);
    },
    finish(emit) {
      emit(print(state));
      state = start;
    },
  };
}
