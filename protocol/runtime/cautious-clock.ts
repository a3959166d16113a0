/**
 * The time for decisions that cannot be undone, such as deleting what has expired. A wall clock that steps forward is
 * believed only after it has kept the new time for an hour. Until then the time goes on from before the step.
 */
import type { Cancel, Clock } from './clock.js';

/** Clocks of members differ by less than this, so a time that is further ahead comes from a wrong clock. */
export const WRONG_CLOCK_MS = 120_000;
const PROBATION_MS = 3_600_000;
const FUTURE_TIMES_MAX = 100_000;

export class CautiousClock implements Clock {
  /** The wall clock minus the monotonic clock, as far as it is believed. */
  private offset: number;
  private step: { offset: number; sinceMs: number } | undefined;
  /** When each stored time of the future was first seen, by the monotonic clock. */
  private readonly futureTimes = new Map<number, number>();

  constructor(private readonly clock: Clock) {
    this.offset = clock.now() - clock.monotonic();
  }

  now(): number {
    const [wall, elapsed] = [this.clock.now(), this.clock.monotonic()];
    const offset = wall - elapsed;
    if (!isNear(offset, this.offset)) {
      if (this.step === undefined || !isNear(offset, this.step.offset)) this.step = { offset, sinceMs: elapsed };
      if (elapsed - this.step.sinceMs < PROBATION_MS) return Math.min(wall, Math.floor(elapsed + this.offset));
    }
    this.offset = offset;
    this.step = undefined;
    return wall;
  }

  /** The latest that a past event can have happened. If a wrong clock dated it in the future, that is when it was first seen. */
  past(time: number): number {
    const [now, elapsed] = [this.now(), this.clock.monotonic()];
    if (time <= now + WRONG_CLOCK_MS) return time;
    if (!this.futureTimes.has(time) && this.futureTimes.size < FUTURE_TIMES_MAX) this.futureTimes.set(time, elapsed);
    return Math.ceil(now - elapsed + (this.futureTimes.get(time) ?? elapsed));
  }

  monotonic(): number {
    return this.clock.monotonic();
  }

  after(delayMs: number, run: () => void): Cancel {
    return this.clock.after(delayMs, run);
  }

  every(intervalMs: number, run: () => void): Cancel {
    return this.clock.every(intervalMs, run);
  }
}

function isNear(a: number, b: number): boolean {
  return Math.abs(a - b) <= WRONG_CLOCK_MS;
}
