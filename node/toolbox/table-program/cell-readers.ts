/** Decides how a row expression reads each cell: by its role in the expression first, and by its column's type last. */
import { PyFloat, type PyValue } from '../cheetah/values.js';
import { isMissingValue, isMostlyText } from './cells.js';
import { decodeByteString, getTabularCell, isBlankOrComment, LineReader } from './lines.js';
import { parseFloatCell, parseIntegerCell } from './numbers.js';
import type { OperandRole } from './operand-types.js';

const SAMPLE_LINES = 100_000;

/** Returns a cell's value, or undefined if it should be a number and is not. */
export type CellReader = (cell: string) => PyValue | undefined;

export interface ExpressionColumn {
  /** The guessed type, if there is one: `int`, `float`, `str` or `list`. */
  type: string | undefined;
  /** Whether a `list` is split at its commas, as in Compute. */
  isSplit?: boolean;
  /** Whether most cells are text. It may read the file, so it is called only where the expression leaves doubt. */
  holdsText(): boolean;
}

/** Describes a column of a table, whose data follows `headerLines` lines. */
export function describeTableColumn(
  path: string,
  column: number,
  type: string | undefined,
  headerLines: number,
): ExpressionColumn {
  let holdsText = isNumericType(type) ? false : undefined;
  return { type, holdsText: () => (holdsText ??= isMostlyText(readSample(path, column, headerLines))) };
}

function* readSample(path: string, column: number, headerLines: number): Generator<string | undefined> {
  const reader = new LineReader(path);
  try {
    for (let line = reader.read(); line !== undefined && reader.number <= SAMPLE_LINES; line = reader.read()) {
      if (reader.number > headerLines && !isBlankOrComment(line)) yield getTabularCell(line, column);
    }
  } finally {
    reader.close();
  }
}

/** Chooses the reader of one reference to a column. `isAmongText` tells whether a column of its operation holds text. */
export function chooseCellReader(
  role: OperandRole | undefined,
  column: ExpressionColumn,
  isAmongText: () => boolean,
): CellReader {
  const { type } = column;
  const readNumber = type === 'float' ? parseFloatValue : parseNumberValue;
  // Python reads `1_2` as twelve, but in a table it is a name.
  const readAny: CellReader = (cell) => (cell.includes('_') ? undefined : readNumber(cell)) ?? decodeByteString(cell);
  const readEither: CellReader = (cell) => {
    const value = readAny(cell);
    // As in Galaxy, a missing value of a numeric column is neither equal nor unequal to a number.
    return typeof value === 'string' && isNumericType(type) && isMissingValue(cell) ? undefined : value;
  };
  const readSequence = type === 'list' && column.isSplit ? parseListValue : decodeByteString;
  const readAsDeclared = type === 'str' || type === 'list' ? readSequence : readAny;
  switch (role?.kind) {
    case 'text':
      return decodeByteString;
    case 'sequence':
      return readSequence;
    case 'number':
      return readNumber;
    case 'listed':
      return (cell) => role.quoted.find((text) => text === decodeByteString(cell)) ?? readEither(cell);
    case 'arithmetic':
      return !isNumericType(type) && isAmongText() ? readAsDeclared : readNumber;
    case 'order':
      return isAmongText() ? readEither : readNumber;
    case 'equality':
      return isAmongText() ? decodeByteString : readEither;
    default:
      return readAsDeclared;
  }
}

export function isNumericType(type: string | undefined): boolean {
  return type === 'int' || type === 'float';
}

/** An `int` column may contain fractions, since types are sampled. */
function parseNumberValue(cell: string): PyValue | undefined {
  return parseIntegerCell(cell) ?? parseFloatValue(cell);
}

function parseFloatValue(cell: string): PyValue | undefined {
  const number = parseFloatCell(cell);
  return number === undefined ? undefined : new PyFloat(number);
}

function parseListValue(cell: string): PyValue {
  return cell.split(',').map((item) => decodeByteString(item).replace(/^ +| +$/g, ''));
}
