/**
 * Hides the apply times that a fast clock left in one account. They are shown as the moment when that was noticed, and are
 * not rewritten on disk: the present clock may be the wrong one, and then the stored times count again once it is corrected.
 */
import { WRONG_CLOCK_MS } from '../runtime/cautious-clock.js';

export class ShownTimes {
  /** No true apply time of the account is above this. */
  private ceiling = Number.POSITIVE_INFINITY;
  private highestHidden: number | undefined;
  /** The time that is shown in place of hidden times. The account's row keeps it, so that it stays the same after a restart. */
  substitute: number | undefined;

  /** `now` is above every true apply time. `latest` is the time of the account's last change. */
  reset(now: number, latest = this.ceiling): void {
    if (latest > now) this.substitute = now;
    this.ceiling = now;
    this.highestHidden = undefined;
  }

  /** Whether the process's apply times have gone back, or have reached everything that is hidden. */
  isOutdated(now: number): boolean {
    return this.ceiling > now || (this.highestHidden !== undefined && this.highestHidden <= now);
  }

  applied(time: number): void {
    this.ceiling = Math.max(this.ceiling, time);
  }

  /** A slow clock dates a change before the ones that it followed. The entry's own time never goes back, so it is shown then. */
  notBefore(applied: number, writtenAt: number): number {
    const isReached = Number.isFinite(this.ceiling) && writtenAt <= this.ceiling;
    return isReached && writtenAt > applied + WRONG_CLOCK_MS ? writtenAt : applied;
  }

  of(time: number): number {
    if (time <= this.ceiling) return time;
    this.highestHidden = Math.max(this.highestHidden ?? 0, time);
    this.substitute = Math.min(this.substitute ?? this.ceiling, this.ceiling);
    return this.substitute;
  }
}
