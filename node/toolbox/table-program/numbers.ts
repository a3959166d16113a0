/** Reads, adds and prints the numbers of a table. */
import { formatFloatGeneral, formatPythonFloat } from '../cheetah/decimal.js';
import { parseFloatText, parseInteger } from '../cheetah/numbers.js';

/** NumPy splits a longer list in two before it adds the numbers. */
export const PAIRWISE_BLOCK_LENGTH = 128;
/** A float represents every integer with this many digits, and these powers of ten, exactly. */
const EXACT_DIGITS = 15;
const POWERS_OF_TEN = Float64Array.from({ length: 23 }, (_, power) => Number(`1e${power}`));
const MAY_BE_NUMBER = /\d|inf|nan/i;
const PLAIN_FLOAT = /^-?\d+(?:\.\d+)?(?:e[-+]?\d+)?$/;

/** Python's `int()`, with a fast path for the usual spelling. Adding 0 turns -0 into 0. */
export function parseIntegerCell(cell: string): number | bigint | undefined {
  const short = parseShortDecimal(cell, false);
  if (short !== undefined) return short + 0;
  return !cell.includes('.') && MAY_BE_NUMBER.test(cell) ? parseInteger(cell, 10) : undefined;
}

/** Python's `float()`, with a fast path for the usual spelling. */
export function parseFloatCell(cell: string): number | undefined {
  const short = parseShortDecimal(cell, true);
  if (short !== undefined || !MAY_BE_NUMBER.test(cell)) return short;
  return PLAIN_FLOAT.test(cell) ? Number(cell) : parseFloatText(cell)?.value;
}

/** Parses a short number such as `-12.5`. One division of two exact numbers gives the correctly rounded result. */
function parseShortDecimal(cell: string, allowsPoint: boolean): number | undefined {
  const { length } = cell;
  if (length === 0 || length > EXACT_DIGITS) return undefined;
  const first = cell[0] === '-' && length > 1 ? 1 : 0;
  let value = 0;
  let point = -1;
  for (let at = first; at < length; at++) {
    const digit = cell.charCodeAt(at) - 48;
    if (digit >= 0 && digit <= 9) value = value * 10 + digit;
    else if (allowsPoint && cell[at] === '.' && point < 0 && at > first) point = at;
    else return undefined;
  }
  if (point >= 0) value /= POWERS_OF_TEN[length - 1 - point] as number;
  return first === 1 ? -value : value;
}

/** Formats a number like C's `%g`. */
export function formatSignificantDigits(value: number, digits = 6): string {
  if (!Number.isFinite(value)) return formatPythonFloat(value);
  const sign = value < 0 || Object.is(value, -0) ? '-' : '';
  const size = Math.abs(value);
  return sign + (roundWithoutExponent(size, digits) ?? formatFloatGeneral(size, digits));
}

/** Rounds to significant digits. Returns undefined if `%g` may print an exponent, or if floats cannot decide a tie. */
function roundWithoutExponent(size: number, digits: number): number | undefined {
  const limit = POWERS_OF_TEN[digits] as number;
  if (Number.isSafeInteger(size) && size < limit) return size;
  if (digits >= EXACT_DIGITS || size < 1e-4 || size > limit - 1) return undefined;
  let scale = 1;
  while (size * scale < limit / 10) scale *= 10;
  const rounded = Math.round(size * scale);
  return rounded - size * scale === 0.5 ? undefined : rounded / scale;
}

/** Formats a number with all digits of an integer, or 14 significant digits otherwise, which hides rounding errors. */
export function formatIntegerOr14Digits(value: number): string {
  return formatSignificantDigits(value, Number.isSafeInteger(value) ? 16 : 14);
}

/** Formats a number with the fewest digits that read back as the same number. */
export function formatFullPrecision(value: number): string {
  return formatPythonFloat(value).replace(/\.0$/, '');
}

/** Whether `text` lacks digits of `value`, other than those that rounding errors may have caused. */
export function hasLostDigits(text: string, value: number): boolean {
  return Number.isFinite(value) && Number(text) !== Number(value.toPrecision(12));
}

export function roundToEven(value: number): number {
  const rounded = Math.round(value);
  return rounded - value === 0.5 && rounded % 2 !== 0 ? rounded - 1 : rounded;
}

/** Pairwise summation with NumPy's block sizes, because the order of additions decides how a tie is rounded. */
export function sum(values: Float64Array, start = 0, length = values.length): number {
  if (length > PAIRWISE_BLOCK_LENGTH) {
    const half = getPairwiseSplit(length);
    return sum(values, start, half) + sum(values, start + half, length - half);
  }
  const lanesEnd = start + length - (length % 8);
  let total = lanesEnd > start ? sumOfLanes(values, start, lanesEnd, 8) : 0;
  for (let at = lanesEnd; at < start + length; at++) total += values[at] as number;
  return total;
}

/** Returns the length of the first of the two parts that `sum` adds separately. */
export function getPairwiseSplit(length: number): number {
  return Math.floor(length / 16) * 8;
}

/** Sums `count` lanes pairwise. A lane is every eighth value, as in NumPy's unrolled loop. */
function sumOfLanes(values: Float64Array, first: number, end: number, count: number): number {
  const half = count >> 1;
  if (half > 0) return sumOfLanes(values, first, end, half) + sumOfLanes(values, first + half, end, half);
  let total = 0;
  for (let at = first; at < end; at += 8) total += values[at] as number;
  return total;
}

/** Overwrites `values`, to avoid copying a long column. */
export function sumSquaredDeviations(values: Float64Array, mean: number): number {
  values.forEach((value, at) => {
    values[at] = (value - mean) * (value - mean);
  });
  return sum(values);
}

/** Computes a quantile by linear interpolation, the default method of R and NumPy. */
export function quantile(sorted: Float64Array, fraction: number): number {
  const position = (sorted.length - 1) * fraction;
  const low = sorted[Math.floor(position)] as number;
  const high = sorted[Math.ceil(position)] as number;
  const weight = position % 1;
  return low === high ? low : (1 - weight) * low + weight * high;
}

/** A growing list that takes eight bytes for each number. */
export class GrowableFloat64List {
  private values = new Float64Array(1024);
  private length = 0;

  add(value: number): void {
    if (this.length === this.values.length) {
      // Grow fourfold to avoid copies; memory pages that are never written cost nothing.
      const larger = new Float64Array(this.length * 4);
      larger.set(this.values);
      this.values = larger;
    }
    this.values[this.length++] = value;
  }

  /** Returns the numbers and empties the list. The result is only valid until the next `add`. */
  take(): Float64Array {
    const taken = this.values.subarray(0, this.length);
    this.length = 0;
    return taken;
  }
}
