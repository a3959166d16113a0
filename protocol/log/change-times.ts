/**
 * Issues the monotonic millisecond timestamps that are shown as `update_time`. A client polls with the last timestamp
 * it saw, so each later change needs a higher one. Changes get distinct timestamps until these lead the clock by
 * `OWN_LEAD_MS`. After that, changes in the same millisecond share one, unless a poll has seen it
 * (docs/design/decisions/053-connection-limits.md).
 * A timestamp from a faster clock is adopted, or a client that saw it would miss changes until this clock caught up.
 * The lead is then measured from that timestamp.
 * Timestamps go back only if they lead by more than `REWIND_AFTER_MS`, which means that the clock was corrected.
 */

import type { Clock } from '../runtime/clock.js';
import { REGISTRATION_CLOCK_SKEW_MS_MAX } from '../wire/limits.js';

const OWN_LEAD_MS = 300;
/**
 * How far `update_time` timestamps may run ahead of the wall clock. Under half a second, because a new home node adds
 * its lead to that of the former one.
 */
export const UPDATE_TIME_CLOCK_LEAD_MS_MAX = 480;
/**
 * `update_time` timestamps are reset if they are ahead of the wall clock by more than this. With a smaller lead the
 * clock is left to catch up, so as not to disturb scripts that filter by time.
 */
const REWIND_AFTER_MS = 90 * 60_000;

export class MonotonicUpdateTimeClock {
  private last = 0;
  /** The highest timestamp adopted from another writer or from the store. */
  private followed = 0;
  /** The wall-clock time at which the latest issued timestamp (`last`) was last increased. */
  private increasedAt = 0;
  /** Whether a client may have seen `last`, in which case the next change needs a higher timestamp. */
  private isReported = false;

  constructor(private readonly deps: { clock: Pick<Clock, 'now'>; onRewind?: ((now: number) => void) | undefined }) {}

  /** The upper bound of all valid change timestamps. */
  get ceiling(): number {
    return Math.max(this.now(), this.last);
  }

  /**
   * Returns the `update_time` timestamp for a change applied now. `seen` is the timestamp from the change's writer,
   * which is adopted unless it exceeds the allowed clock skew.
   */
  next(seen = 0): number {
    const now = this.now();
    if (seen <= now + REGISTRATION_CLOCK_SKEW_MS_MAX) this.followed = Math.max(this.followed, seen);
    const near = Math.max(now, this.followed);
    if (this.isReported || now !== this.increasedAt || this.last < near + OWN_LEAD_MS) {
      this.last = Math.max(near, this.last + 1);
      this.increasedAt = now;
      this.isReported = false;
    }
    return this.last;
  }

  /** Advances to a timestamp read from disk, which an earlier process may have reported to clients. */
  found(time: number): void {
    if (time > this.now() + REWIND_AFTER_MS || time <= this.last) return;
    this.last = time;
    this.followed = time;
    this.isReported = true;
  }

  /**
   * Returns the timestamp to report to a polling client, such that all later changes are newer. That is `time`, or 1 ms
   * less while further changes may still share it.
   */
  tell(time: number): number {
    if (time < this.last || this.isReported) return time;
    const now = this.now();
    if (now === this.increasedAt && this.last >= Math.max(now, this.followed) + UPDATE_TIME_CLOCK_LEAD_MS_MAX)
      return time - 1;
    this.isReported = true;
    return time;
  }

  private now(): number {
    const now = Math.floor(this.deps.clock.now());
    if (this.last > now + REWIND_AFTER_MS) {
      // Restart slightly ahead of the corrected clock, because timestamps issued before the clock went wrong may have
      // led it by that much.
      this.last = now + UPDATE_TIME_CLOCK_LEAD_MS_MAX;
      this.followed = this.last;
      this.isReported = true;
      this.deps.onRewind?.(now);
    }
    return now;
  }
}
