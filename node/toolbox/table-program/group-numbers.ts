/** The numbers of one group. A large group goes to a file, and its results are the same to the last bit. */
import { appendFileSync, closeSync, openSync, readSync, rmSync } from 'node:fs';
import { endianness } from 'node:os';
import { getPairwiseSplit, PAIRWISE_BLOCK_LENGTH, quantile, sum } from './numbers.js';

/** The positions of a number's four 16-bit digits in memory, the most significant first. */
const DIGIT_POSITIONS = endianness() === 'LE' ? [3, 2, 1, 0] : [0, 1, 2, 3];

export class GroupNumbers {
  min = Number.POSITIVE_INFINITY;
  max = Number.NEGATIVE_INFINITY;
  private readonly values: Float64Array;
  private count = 0;
  private buffered = 0;
  private file: number | undefined;

  constructor(
    private readonly path: string,
    bytesMax: number,
  ) {
    this.values = new Float64Array(Math.max(PAIRWISE_BLOCK_LENGTH, Math.floor(bytesMax / 8)));
  }

  add(value: number): void {
    if (this.buffered === this.values.length) this.spill();
    this.values[this.buffered++] = value;
    this.count += 1;
    this.min = Math.min(this.min, value);
    this.max = Math.max(this.max, value);
  }

  /** Starts the next group. Call it after each result, because a calculation may overwrite the numbers. */
  clear(): void {
    if (this.file !== undefined) {
      closeSync(this.file);
      rmSync(this.path);
    }
    this.file = undefined;
    this.count = 0;
    this.buffered = 0;
    this.min = Number.POSITIVE_INFINITY;
    this.max = Number.NEGATIVE_INFINITY;
  }

  sum(): number {
    return this.sumRange(0, this.count);
  }

  mean(): number {
    return this.sum() / this.count;
  }

  standardDeviation(): number {
    return Math.sqrt(this.sumRange(0, this.count, this.mean()) / this.count);
  }

  get length(): number {
    return this.count;
  }

  forEach(visit: (value: number) => void): void {
    for (let start = 0; start < this.count; start += this.values.length) {
      const length = Math.min(this.values.length, this.count - start);
      this.load(start, length);
      for (let at = 0; at < length; at++) visit(this.values[at] as number);
    }
  }

  median(): number {
    if (this.count === 1 || Number.isNaN(this.min)) return this.min;
    if (this.file === undefined) return quantile(this.values.subarray(0, this.count).sort(), 0.5);
    const middle = (this.count - 1) / 2;
    const ranks = new Set([Math.floor(middle), Math.ceil(middle)]);
    return quantile(
      Float64Array.from(ranks, (rank) => this.select(rank)),
      0.5,
    );
  }

  /** Sums a range of the numbers or, with `mean`, their squared deviations. */
  private sumRange(start: number, length: number, mean?: number): number {
    const { values } = this;
    if (length > values.length) {
      const half = getPairwiseSplit(length);
      return this.sumRange(start, half, mean) + this.sumRange(start + half, length - half, mean);
    }
    this.load(start, length);
    for (let at = 0; mean !== undefined && at < length; at++) {
      const deviation = (values[at] as number) - mean;
      values[at] = deviation * deviation;
    }
    return sum(values, 0, length);
  }

  /** Finds the number with a rank by radix selection: each pass over the file determines 16 of its bits. */
  private select(rank: number): number {
    const result = new Float64Array(1);
    const found = new Uint16Array(result.buffer);
    let remaining = rank;
    let isNegative = false;
    for (const [known, position] of DIGIT_POSITIONS.entries()) {
      const counts = this.countDigits(found, known);
      for (let step = 0; step <= 0xffff; step++) {
        // Negative numbers come first, and among them larger digits mean smaller numbers.
        if (known === 0) isNegative = step < 0x8000;
        const digit = isNegative ? 0xffff - step : step - (known === 0 ? 0x8000 : 0);
        found[position] = digit;
        if (remaining < (counts[digit] as number)) break;
        remaining -= counts[digit] as number;
      }
    }
    return result[0] as number;
  }

  /** Counts the values of the next digit among the numbers that start with the `known` digits of `found`. */
  private countDigits(found: Uint16Array, known: number): Float64Array {
    const counts = new Float64Array(0x10000);
    const digits = new Uint16Array(this.values.buffer);
    for (let start = 0; start < this.count; start += this.values.length) {
      const length = Math.min(this.values.length, this.count - start);
      this.load(start, length);
      for (let at = 0; at < 4 * length; at += 4) {
        for (let index = 0; index <= known; index++) {
          const position = DIGIT_POSITIONS[index] as number;
          const digit = digits[at + position] as number;
          if (index === known) (counts[digit] as number)++;
          else if (digit !== found[position]) break;
        }
      }
    }
    return counts;
  }

  private spill(): void {
    this.file ??= openSync(this.path, 'w+');
    appendFileSync(this.file, new Uint8Array(this.values.buffer, 0, 8 * this.buffered));
    this.buffered = 0;
  }

  /** Puts a range of the numbers at the start of `values`. Those of a small group are there already. */
  private load(start: number, length: number): void {
    if (this.file === undefined) return;
    if (this.buffered > 0) this.spill();
    if (readSync(this.file, this.values, 0, 8 * length, 8 * start) < 8 * length) {
      throw new Error('A temporary file of the job is incomplete. Run the job again.');
    }
  }
}
