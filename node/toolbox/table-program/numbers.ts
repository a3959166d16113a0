/** Reads, adds and prints the numbers of a table. */
import { formatFloatGeneral, formatPythonFloat } from '../cheetah/decimal.js';
import { parseFloatText, parseInteger } from '../cheetah/numbers.js';

const SHORT_INTEGER = /^-?\d{1,15}$/;
const PLAIN_FLOAT = /^-?\d+(?:\.\d+)?(?:e[-+]?\d+)?$/;

/** Python's `int()`, with a fast path for the usual spelling. Adding 0 turns -0 into 0. */
export function parseIntegerCell(cell: string): number | bigint | undefined {
  return SHORT_INTEGER.test(cell) ? Number(cell) + 0 : parseInteger(cell, 10);
}

/** Python's `float()`, with a fast path for the usual spelling. */
export function parseFloatCell(cell: string): number | undefined {
  return PLAIN_FLOAT.test(cell) ? Number(cell) : parseFloatText(cell)?.value;
}

/** Formats a number like C's `%g`. */
export function formatSignificantDigits(value: number, digits = 6): string {
  if (!Number.isFinite(value)) return formatPythonFloat(value);
  const sign = value < 0 || Object.is(value, -0) ? '-' : '';
  const size = Math.abs(value);
  const shortest = String(size);
  const needsNoRounding = shortest.length <= digits && size >= 1e-4 && !shortest.includes('e');
  return sign + (needsNoRounding ? shortest : formatFloatGeneral(size, digits));
}

/** Formats a number with all digits of an integer, or 14 significant digits otherwise, which hides rounding errors. */
export function formatIntegerOr14Digits(value: number): string {
  return formatSignificantDigits(value, Number.isSafeInteger(value) ? 16 : 14);
}

export function roundToEven(value: number): number {
  const rounded = Math.round(value);
  return rounded - value === 0.5 && rounded % 2 !== 0 ? rounded - 1 : rounded;
}

/** Pairwise summation with NumPy's block sizes, because the order of additions decides how a tie is rounded. */
export function sum(values: Float64Array): number {
  const { length } = values;
  if (length > 128) {
    const half = Math.floor(length / 16) * 8;
    return sum(values.subarray(0, half)) + sum(values.subarray(half));
  }
  const whole = length - (length % 8);
  let total = whole > 0 ? sumOfLanes(values.subarray(0, whole), 0, 8) : 0;
  for (let at = whole; at < length; at++) total += values[at] as number;
  return total;
}

/** Sums `count` lanes pairwise. A lane is every eighth value, as in NumPy's unrolled loop. */
function sumOfLanes(values: Float64Array, first: number, count: number): number {
  if (count > 1) return sumOfLanes(values, first, count / 2) + sumOfLanes(values, first + count / 2, count / 2);
  let total = 0;
  for (let at = first; at < values.length; at += 8) total += values[at] as number;
  return total;
}

/** Computes the standard deviation. Overwrites `values`, to avoid copying a long column. */
export function standardDeviation(values: Float64Array, divisor: number): number {
  const mean = sum(values) / values.length;
  values.forEach((value, at) => {
    values[at] = (value - mean) * (value - mean);
  });
  return Math.sqrt(sum(values) / divisor);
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
