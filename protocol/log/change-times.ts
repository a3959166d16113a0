/**
 * When a change was applied here: whole milliseconds that never go back, shown as `update_time`. A page polls with the last time
 * that it was told, so every later change needs a higher one. But a millisecond for each change would run ahead of the clock
 * in a burst. So each change gets its own only until the times lead by OWN_LEAD_MS. From there on the changes within one
 * millisecond of the clock share a time, unless a poll is told it in between (docs/decisions/053-limits-at-the-doors.md).
 *
 * A time from a faster clock is followed, or a page that knows it would see no change until this clock has caught up. The
 * lead then counts from that time.
 *
 * The times go back in one case: when they are more than REWIND_AFTER_MS ahead of the clock, which was then corrected.
 */

import type { Clock } from '../runtime/clock.js';
import { CLOCK_SKEW_MAX_MS } from '../wire/limits.js';

const OWN_LEAD_MS = 300;
/** Less than half a second: a new home begins above the lead of the former one, and adds its own. */
export const LEAD_MAX_MS = 480;
/** A smaller lead soon runs out by itself. Keeping it spares scripts that filter by the last time they saw. */
const REWIND_AFTER_MS = 90 * 60_000;

export class ChangeTimes {
  private last = 0;
  /** The highest time that was followed or found stored. */
  private followed = 0;
  /** What the clock said when `last` rose. */
  private roseAt = 0;
  /** Somebody may know `last`, so no further change may get it. */
  private isTold = false;

  constructor(private readonly deps: { clock: Pick<Clock, 'now'>; onRewind?: ((now: number) => void) | undefined }) {}

  /** No valid apply time is above this one. */
  get ceiling(): number {
    return Math.max(this.now(), this.last);
  }

  /** The time of a change that is applied at once. `seen` is a writer's time, which is followed as far as it is plausible. */
  next(seen = 0): number {
    const now = this.now();
    if (seen <= now + CLOCK_SKEW_MAX_MS) this.followed = Math.max(this.followed, seen);
    const near = Math.max(now, this.followed);
    if (this.isTold || now !== this.roseAt || this.last < near + OWN_LEAD_MS) {
      this.last = Math.max(near, this.last + 1);
      this.roseAt = now;
      this.isTold = false;
    }
    return this.last;
  }

  /** A time from the disk. An earlier process may have told it. */
  found(time: number): void {
    if (time > this.now() + REWIND_AFTER_MS || time <= this.last) return;
    this.last = time;
    this.followed = time;
    this.isTold = true;
  }

  /**
   * What a poll may be told of a change at this time: every later change gets a higher time than the result. That is the time
   * itself, or one millisecond less while it is still being shared, so that the next poll finds a change again.
   */
  tell(time: number): number {
    if (time < this.last || this.isTold) return time;
    const now = this.now();
    if (now === this.roseAt && this.last >= Math.max(now, this.followed) + LEAD_MAX_MS) return time - 1;
    this.isTold = true;
    return time;
  }

  private now(): number {
    const now = Math.floor(this.deps.clock.now());
    if (this.last > now + REWIND_AFTER_MS) {
      // Changes from just before the clock went wrong may have led it.
      this.last = now + LEAD_MAX_MS;
      this.followed = this.last;
      this.isTold = true;
      this.deps.onRewind?.(now);
    }
    return now;
  }
}
