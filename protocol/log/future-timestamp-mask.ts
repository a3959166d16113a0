/**
 * Hides the future change timestamps that a fast clock left in an account, displaying the time of detection instead.
 * They are not rewritten on disk, because the current clock may be the wrong one.
 */
import { WRONG_CLOCK_SKEW_THRESHOLD_MS } from '../runtime/cautious-clock.js';

export class FutureUpdateTimeMask {
  /** The latest change timestamp of the account that is still plausible. Later ones came from a fast clock. */
  private ceiling = Number.POSITIVE_INFINITY;
  private highestHidden: number | undefined;
  /** The time displayed instead of future timestamps. It is saved in the account's row, so it survives a restart. */
  substitute: number | undefined;

  /**
   * Makes `now` the latest plausible change timestamp, so that later ones are hidden. `latest` is the time of the
   * account's last change.
   */
  reset(now: number, latest = this.ceiling): void {
    if (latest > now) this.substitute = now;
    this.ceiling = now;
    this.highestHidden = undefined;
  }

  /** Whether to call `reset`, because the clock went back or has passed all the future timestamps that were hidden. */
  isOutdated(now: number): boolean {
    return this.ceiling > now || (this.highestHidden !== undefined && this.highestHidden <= now);
  }

  applied(time: number): void {
    this.ceiling = Math.max(this.ceiling, time);
  }

  /**
   * Returns the time to display for a change: `applied`, or the monotonic `writtenAt` if a slow clock made `applied`
   * too early.
   */
  notBefore(applied: number, writtenAt: number): number {
    const isReached = Number.isFinite(this.ceiling) && writtenAt <= this.ceiling;
    return isReached && writtenAt > applied + WRONG_CLOCK_SKEW_THRESHOLD_MS ? writtenAt : applied;
  }

  of(time: number): number {
    if (time <= this.ceiling) return time;
    this.highestHidden = Math.max(this.highestHidden ?? 0, time);
    this.substitute = Math.min(this.substitute ?? this.ceiling, this.ceiling);
    return this.substitute;
  }
}
