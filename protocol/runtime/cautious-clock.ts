/**
 * A clock for irreversible decisions, such as deleting expired data. A forward jump of the wall clock is accepted only
 * after it has persisted for an hour. Until then, time continues from before the jump.
 */
import type { Cancel, Clock } from './clock.js';

/** Maximum clock difference between members. A timestamp further in the future comes from a wrong clock. */
export const WRONG_CLOCK_SKEW_THRESHOLD_MS = 120_000;
const PROBATION_MS = 3_600_000;
const FUTURE_TIMES_MAX = 100_000;

export class JumpResistantClock implements Clock {
  /** The accepted difference between the wall clock and the monotonic clock. */
  private offset: number;
  private step: { offset: number; sinceMs: number } | undefined;
  /** For each stored future timestamp, the monotonic time at which it was first seen. */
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

  /** Corrects the timestamp of a past event. If it is in the future, returns the time at which it was first seen. */
  past(time: number): number {
    const [now, elapsed] = [this.now(), this.clock.monotonic()];
    if (time <= now + WRONG_CLOCK_SKEW_THRESHOLD_MS) return time;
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
  return Math.abs(a - b) <= WRONG_CLOCK_SKEW_THRESHOLD_MS;
}
