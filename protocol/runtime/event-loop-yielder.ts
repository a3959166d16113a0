/**
 * Splits long computations into batches that yield to the event loop (docs/design/decisions/051-slices.md). Batches are
 * counted in steps and not timed, so they are the same on every machine and in the simulator.
 */
import { yieldToEventLoop } from './clock.js';
import { markTaskForEventLoopMonitor } from './work-marks.js';

/** Number of steps between yields. If each step reads a record from disk, a batch takes about 8 ms. */
export const ITERATIONS_PER_EVENT_LOOP_YIELD = 100;
/** Number of sort comparisons between yields. A comparison costs about a twentieth of a step. */
const COMPARISONS_PER_TURN = 20 * ITERATIONS_PER_EVENT_LOOP_YIELD;

/** Runs a generator like `EventLoopYielder.run`, but without yielding. */
export function runAtOnce<T>(work: Generator<void, T>): T {
  for (let next = work.next(); ; next = work.next()) if (next.done) return next.value;
}

export class EventLoopYielder {
  private steps = 0;

  /** `name` is a constant label, which is logged if a batch blocks the event loop for too long. */
  constructor(private readonly name: string) {}

  /** Counts steps and returns whether the caller should now await `pause`. */
  isDue(steps = 1): boolean {
    this.steps += steps;
    return this.steps >= ITERATIONS_PER_EVENT_LOOP_YIELD;
  }

  async pause(): Promise<void> {
    this.steps = 0;
    await yieldToEventLoop();
    markTaskForEventLoopMonitor(this.name, 'runs');
  }

  /** Visits each item, yielding regularly. The work of a lazy iterable is spread out too. */
  async each<T>(items: Iterable<T>, visit: (item: T) => void): Promise<void> {
    for (const item of items) {
      visit(item);
      if (this.isDue()) await this.pause();
    }
  }

  /** Runs a generator that yields after each piece of work, which counts as `steps`, and returns its result. */
  async run<T>(work: Generator<void, T>, steps = 1): Promise<T> {
    for (let next = work.next(); ; next = work.next()) {
      if (next.done) return next.value;
      if (this.isDue(steps)) await this.pause();
    }
  }

  /** A stable merge sort that yields regularly. The order equals that of `Array.prototype.sort`. */
  async sorted<T>(items: readonly T[], compare: (a: T, b: T) => number): Promise<T[]> {
    let runs: T[][] = [];
    for (let first = 0; first < items.length; first += ITERATIONS_PER_EVENT_LOOP_YIELD) {
      if (first > 0) await this.pause();
      runs.push(items.slice(first, first + ITERATIONS_PER_EVENT_LOOP_YIELD).sort(compare));
    }
    while (runs.length > 1) {
      const longer: T[][] = [];
      for (let at = 0; at < runs.length; at += 2) {
        longer.push(await this.merged(runs[at] ?? [], runs[at + 1] ?? [], compare));
      }
      runs = longer;
    }
    return runs[0] ?? [];
  }

  private async merged<T>(left: T[], right: T[], compare: (a: T, b: T) => number): Promise<T[]> {
    // Most lists are in order already.
    if (right.length === 0 || compare(left.at(-1) as T, right[0] as T) <= 0) return left.concat(right);
    const all: T[] = [];
    let [l, r] = [0, 0];
    while (l < left.length && r < right.length) {
      all.push((compare(left[l] as T, right[r] as T) <= 0 ? left[l++] : right[r++]) as T);
      if (this.isDue(ITERATIONS_PER_EVENT_LOOP_YIELD / COMPARISONS_PER_TURN)) await this.pause();
    }
    return all.concat(left.slice(l), right.slice(r));
  }
}
