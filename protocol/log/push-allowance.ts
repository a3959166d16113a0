/**
 * Spaces out the pushes to a holder that receives a further copy of a steady stream of small changes
 * (docs/design/decisions/094-busy-networks.md). A push costs both sides several fsyncs, however little it carries.
 * It also spaces out the reports and saved positions that accompany such a stream.
 */

/** The longest time for which changes are collected into one push. */
export const PUSH_INTERVAL_MS = 1000;
/** Number of pushes that are sent without delay after a quiet period. */
export const PUSH_BURST = 20;

/** A token bucket that gains one push per `PUSH_INTERVAL_MS`. */
export class PushAllowance {
  private fullAt = Number.NEGATIVE_INFINITY;

  /** Returns how long a push that is not urgent should wait. */
  delayMs(now: number): number {
    return Math.max(0, this.fullAt - now - (PUSH_BURST - 1) * PUSH_INTERVAL_MS);
  }

  /** Counts a push. Urgent pushes empty the bucket too, but leave no debt. */
  spend(now: number): void {
    this.fullAt = Math.min(Math.max(this.fullAt, now) + PUSH_INTERVAL_MS, now + PUSH_BURST * PUSH_INTERVAL_MS);
  }
}
