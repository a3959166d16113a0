/** Group (`Grouping1`): aggregates the lines of a sorted table. It holds the values of one group at a time. */
import { randomInt } from 'node:crypto';
import {
  eachLine,
  getTabularCell,
  LineReader,
  type LineWriter,
  quoteExcerptForMessage,
  stripWhitespace,
  transformByteString,
} from './lines.js';
import {
  formatIntegerOr14Digits,
  formatSignificantDigits,
  GrowableFloat64List,
  parseFloatCell,
  quantile,
  roundToEven,
  standardDeviation,
  sum,
} from './numbers.js';

interface Operation {
  type: string;
  column: number;
  rounds: boolean;
  /** The number that replaces a cell that is not numeric. */
  fallback: number | undefined;
}

interface Aggregate {
  add(cell: string): void;
  /** Returns the result and starts the next group. */
  finish(): string;
}

const CALCULATIONS: Readonly<Record<string, (values: Float64Array) => number>> = {
  sum,
  mean: (values) => sum(values) / values.length,
  std: (values) => standardDeviation(values, values.length),
  min: (values) => values.reduce((a, b) => Math.min(a, b)),
  max: (values) => values.reduce((a, b) => Math.max(a, b)),
  median: (values) => (values.includes(Number.NaN) ? Number.NaN : quantile(values.sort(), 0.5)),
};
const MISSING_VALUE = /^\W*(?:n\W?[ad]|none|null|missing|unknown|fail(?:ed)?|error)?\W*$/i;

/**
 * Groups and aggregates a sorted table. `args`: the unsorted file, the key column, 1 to ignore case, the codes of
 * ignored first characters, then the operations.
 */
export function runTableGroupByTool(sorted: string, out: LineWriter, args: readonly string[]): string {
  const [unsorted = '', keyColumn, ignoreCase, ignoredCodes = '', ...specifications] = args;
  const groupColumn = Number(keyColumn);
  const ignored = new Set(ignoredCodes.split(',').map(Number));
  const isIgnored = (line: string) => line === '' || ignored.has(line.charCodeAt(0));
  const keyOf = (line: string) => {
    const key = requiredCell(line, groupColumn);
    return ignoreCase === '1' ? transformByteString(key, (text) => text.toLowerCase()) : key;
  };
  const operations = specifications.map(parseOperation);
  const aggregates = operations.map((operation) => ({ column: operation.column, aggregate: aggregateOf(operation) }));
  const header = headerOf(unsorted, operations, isIgnored);
  const headerKey = header && keyOf(header.line);
  let current: string | undefined;
  // `sort` only ignores ASCII case, so lines whose keys differ in the case of other letters may not be adjacent.
  const nonAsciiKeys = new Set<string>();
  const finish = () => {
    if (current !== undefined)
      out.write([current, ...aggregates.map(({ aggregate }) => aggregate.finish())].join('\t'));
  };
  eachLine(sorted, (line) => {
    if (isIgnored(line) || line === header?.line) return;
    const key = keyOf(line);
    if (key !== current) {
      // If another line has the same group key as the presumed header, that header is really an invalid data line.
      if (header && key === headerKey) throw header.error;
      if (nonAsciiKeys.has(key)) {
        throw new Error(
          `The case of ${quoteExcerptForMessage(key)} cannot be ignored. Use Compute with c${groupColumn}.lower() first.`,
        );
      }
      if (ignoreCase === '1' && /[\x80-\xff]/.test(key)) nonAsciiKeys.add(key);
      finish();
      current = key;
    }
    for (const { column, aggregate } of aggregates) aggregate.add(requiredCell(line, column));
  });
  if (header && current === undefined) throw header.error;
  finish();
  const report = `Grouped by c${groupColumn}${operations.map(({ type, column }) => `, ${type} of c${column}`).join('')}.`;
  return header ? `${report}\nSkipped line ${header.number}, which is a header.` : report;
}

function parseOperation(specification: string): Operation {
  const [type = '', column, rounds, fallback = ''] = specification.split(',');
  return { type, column: Number(column), rounds: rounds === 'yes', fallback: parseFloatCell(fallback) };
}

/** Detects a header: a first line with a title in every column where a calculation requires a number. */
function headerOf(path: string, operations: readonly Operation[], isIgnored: (line: string) => boolean) {
  const strict = operations.filter(({ type, fallback }) => type in CALCULATIONS && fallback === undefined);
  const reader = new LineReader(path);
  let line = reader.read();
  while (line !== undefined && isIgnored(line)) line = reader.read();
  if (line === undefined || strict[0] === undefined) return undefined;
  const cells = strict.map(({ column }) => requiredCell(line, column));
  if (!cells.every(isTitle)) return undefined;
  return { line, number: reader.number, error: notNumeric(cells[0] ?? '', strict[0].column) };
}

/**
 * Whether a cell is a column title. One that starts like a number, such as `1,5E-03` or `<5 ng`, is malformed data
 * instead.
 */
function isTitle(cell: string): boolean {
  return parseFloatCell(cell) === undefined && !MISSING_VALUE.test(cell) && /^\D*?[a-z]/i.test(cell);
}

function requiredCell(line: string, column: number): string {
  const cell = getTabularCell(line, column);
  if (cell !== undefined) return cell;
  throw new Error(
    `The line ${quoteExcerptForMessage(line)} has no column ${column}. Remove it, or ignore it by its first character.`,
  );
}

/** Creates the error for a non-numeric cell. Galaxy's test of this tool checks the wording, including its typo. */
function notNumeric(cell: string, column: number): Error {
  return new Error(
    `Cannot calculate: non float value '${quoteExcerptForMessage(cell).slice(1, -1)}' found in colum ${column}. Remove the line, or set "Replace non numeric data".`,
  );
}

function aggregateOf(operation: Operation): Aggregate {
  const calculate = CALCULATIONS[operation.type];
  if (calculate) return calculating(operation, calculate);
  switch (operation.type) {
    case 'length':
      return folding(
        () => 0,
        (count) => count + 1,
        String,
      );
    case 'cat':
      return folding(
        () => '',
        (all, cell) => `${all},${transformByteString(cell, stripWhitespace)}`,
        (all) => all.slice(1),
      );
    case 'random':
      return folding(
        () => ({ seen: 0, chosen: '' }),
        ({ seen, chosen }, cell) => ({ seen: seen + 1, chosen: randomInt(seen + 1) === 0 ? cell : chosen }),
        ({ chosen }) => transformByteString(chosen, stripWhitespace),
      );
    case 'unique':
      return counting((counts) => String(counts.size));
    case 'cat_uniq':
      return counting((counts) => [...counts.keys()].sort().join(','));
    case 'mode':
      return counting((counts) => {
        const highest = [...counts.values()].reduce((a, b) => Math.max(a, b));
        return [...counts.keys()].filter((cell) => counts.get(cell) === highest).join(',');
      });
    default:
      throw new Error(`There is no operation "${operation.type}".`);
  }
}

function calculating(
  { type, column, rounds, fallback }: Operation,
  calculate: (values: Float64Array) => number,
): Aggregate {
  const values = new GrowableFloat64List();
  return {
    add(cell) {
      const value = parseFloatCell(cell) ?? parseFloatCell(transformByteString(cell, stripWhitespace)) ?? fallback;
      if (value === undefined) throw notNumeric(cell, column);
      values.add(value);
    },
    finish() {
      const result = calculate(values.take());
      if (rounds && Number.isFinite(result)) return String(BigInt(roundToEven(result)));
      // Print sums and order statistics in full: Galaxy's six digits would change a count or a coordinate.
      return type === 'mean' || type === 'std' ? formatSignificantDigits(result) : formatIntegerOr14Digits(result);
    },
  };
}

function counting(print: (counts: Map<string, number>) => string): Aggregate {
  const add = (counts: Map<string, number>, cell: string) => {
    const value = transformByteString(cell, stripWhitespace);
    return counts.set(value, (counts.get(value) ?? 0) + 1);
  };
  return folding(() => new Map(), add, print);
}

function folding<T>(start: () => T, add: (state: T, cell: string) => T, print: (state: T) => string): Aggregate {
  let state = start();
  return {
    add(cell) {
      state = add(state, cell);
    },
    finish() {
      const result = print(state);
      state = start();
      return result;
    },
  };
}
