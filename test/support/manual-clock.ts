/** A clock that only tests advance. */
import type { Cancel, Clock } from '../../protocol/runtime/clock.js';

interface Timer {
  at: number;
  run: () => void;
  everyMs: number | undefined;
}

export class ManualClock implements Clock {
  private readonly timers = new Set<Timer>();

  private setByMs = 0;

  constructor(private time = 1_750_000_000_000) {}

  /** Number of pending timers. */
  get timersLeft(): number {
    return this.timers.size;
  }

  now(): number {
    return this.time + this.setByMs;
  }

  monotonic(): number {
    return this.time;
  }

  after(delayMs: number, run: () => void): Cancel {
    return this.add({ at: this.time + delayMs, run, everyMs: undefined });
  }

  every(intervalMs: number, run: () => void): Cancel {
    return this.add({ at: this.time + intervalMs, run, everyMs: intervalMs });
  }

  /** Shifts the wall clock by `ms` without advancing monotonic time. */
  setBy(ms: number): void {
    this.setByMs += ms;
  }

  /** Advances time by `ms`, running due timers in order. */
  advance(ms: number): void {
    const end = this.time + ms;
    while (true) {
      const [next] = [...this.timers].filter(({ at }) => at <= end).sort((a, b) => a.at - b.at);
      if (next === undefined) break;
      this.time = next.at;
      if (next.everyMs === undefined) this.timers.delete(next);
      else next.at += next.everyMs;
      next.run();
    }
    this.time = end;
  }

  /** Advances time by `ms` as for a process that did not run meanwhile: due timers run once, and late. */
  stall(ms: number): void {
    this.time += ms;
    for (const timer of this.timers) timer.at = Math.max(timer.at, this.time);
    this.advance(0);
  }

  private add(timer: Timer): Cancel {
    this.timers.add(timer);
    return () => this.timers.delete(timer);
  }
}
