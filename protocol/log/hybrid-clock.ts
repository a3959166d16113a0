/**
 * A hybrid logical clock per account (Kulkarni et al. 2014). It stays close to the wall clock and above every observed
 * timestamp, so a causally later change wins regardless of clock skew.
 * Remote timestamps far in the future are adopted, because their entries are already accepted elsewhere. Rejecting one
 * would block its segment from becoming safe; ignoring it would make later edits of the same field lose. The harm is
 * limited: the clock is per account, only orders writes and is never displayed as a future time, and a node with a skew
 * above `REGISTRATION_CLOCK_SKEW_MS_MAX` cannot register. Only timestamps past `HYBRID_TIME_UNIX_MS_MAX` (the year
 * 6429) are rejected.
 */

import type { HybridTime } from '../account/entry.js';
import { WRONG_CLOCK_SKEW_THRESHOLD_MS } from '../runtime/cautious-clock.js';
import type { Clock } from '../runtime/clock.js';

const COUNTER_MAX = 0xffff;
/** The largest accepted millisecond value of a hybrid timestamp: half of the 48-bit range. */
export const HYBRID_TIME_UNIX_MS_MAX = 2 ** 47 - 1;
/**
 * Highest millisecond value to which `keepPace` advances the hybrid clock. It is below the maximum, so that counter
 * overflows can still carry into the milliseconds.
 */
const PACED_MS_MAX = HYBRID_TIME_UNIX_MS_MAX - 2 ** 32;
export const HYBRID_TIME_ZERO: HybridTime = '0000000000000000';

export function formatHybridTime(ms: number, counter: number): HybridTime {
  return ms.toString(16).padStart(12, '0') + counter.toString(16).padStart(4, '0');
}

/** Parses a hybrid timestamp. Returns undefined if it is malformed or past `HYBRID_TIME_UNIX_MS_MAX`. */
export function parseHybridTime(time: string): { ms: number; counter: number } | undefined {
  if (!/^[0-9a-f]{16}$/.test(time)) return undefined;
  const ms = Number.parseInt(time.slice(0, 12), 16);
  return ms > HYBRID_TIME_UNIX_MS_MAX ? undefined : { ms, counter: Number.parseInt(time.slice(12), 16) };
}

export class HybridClock {
  private ms = 0;
  private counter = 0;

  constructor(
    private readonly deps: { clock: Pick<Clock, 'now'> },
    last: HybridTime = HYBRID_TIME_ZERO,
    /** The wall-clock time at which the hybrid clock's latest timestamp was current. */
    private pacedAt = Number.POSITIVE_INFINITY,
  ) {
    this.advanceTo(last);
  }

  /** The highest timestamp issued or observed. */
  get last(): HybridTime {
    return formatHybridTime(this.ms, this.counter);
  }

  get lastMs(): number {
    return this.ms;
  }

  /** Returns a timestamp above all issued or observed ones, even if the wall clock went back. */
  tick(): HybridTime {
    this.keepPace();
    const now = Math.min(Math.max(0, Math.floor(this.deps.clock.now())), HYBRID_TIME_UNIX_MS_MAX);
    if (now > this.ms) {
      this.ms = now;
      this.counter = 0;
    } else if (this.counter < COUNTER_MAX) this.counter++;
    else {
      // An entry with an out-of-range timestamp would be stored, but no reader would accept it.
      if (this.ms >= HYBRID_TIME_UNIX_MS_MAX) throw new Error('the hybrid clock has reached its maximum');
      this.ms++;
      this.counter = 0;
    }
    return this.last;
  }

  /** Merges a remote timestamp. Returns its lead over the wall clock in milliseconds, or 0. */
  observe(time: HybridTime): number {
    this.keepPace();
    const ms = this.advanceTo(time);
    return Math.max(0, ms - this.deps.clock.now());
  }

  /**
   * While the hybrid clock is far ahead of the wall clock, advances it at half speed so that the wall clock catches up.
   * If it stood still, a conflict between partitioned nodes would be won by the node with more changes instead of the
   * later change.
   */
  keepPace(): void {
    const now = this.deps.clock.now();
    if (this.ms > now + WRONG_CLOCK_SKEW_THRESHOLD_MS && now > this.pacedAt) {
      const paced = this.ms + Math.floor(now / 2) - Math.floor(this.pacedAt / 2);
      if (paced <= PACED_MS_MAX) this.ms = paced;
    }
    this.pacedAt = now;
  }

  private advanceTo(time: HybridTime): number {
    const parsed = parseHybridTime(time);
    if (parsed === undefined) throw new Error(`invalid hybrid timestamp: ${time}`);
    if (parsed.ms > this.ms || (parsed.ms === this.ms && parsed.counter > this.counter)) {
      this.ms = parsed.ms;
      this.counter = parsed.counter;
    }
    return parsed.ms;
  }
}
