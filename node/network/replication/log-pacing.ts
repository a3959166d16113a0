/**
 * Decides when each log partner gets new entries. Under a steady stream of jobs, only the quickest partner of another
 * institution gets each entry immediately, which is all that a response waits for. The others get them in batches.
 * The mere start of a job waits for the next push even to the quickest, unless a response waits for it.
 */

import { PushAllowance } from '../../../protocol/log/push-allowance.js';
import type { Clock } from '../../../protocol/runtime/clock.js';
import { WakeupSignal } from '../../../protocol/runtime/waiting/wakeup.js';

/** Weight of the latest push in a partner's average duration. */
const SMOOTHING = 0.25;

export class LogPartnerPacer {
  private readonly allowance = new PushAllowance();
  private readonly wakeup: WakeupSignal;
  private isUrgent = false;
  /** Whether all commits since the last push were starts of jobs. Undefined if there were none. */
  private hasOnlyStarts: boolean | undefined;
  private averageMs: number | undefined;
  private pushingSince: number | undefined;

  constructor(
    private readonly deps: {
      clock: Clock;
      /** Returns the pacers of the partners that can currently be the second holder of a write. */
      secondHolders: () => LogPartnerPacer[];
    },
  ) {
    this.wakeup = new WakeupSignal(deps.clock);
  }

  /** Makes the next push start without delay. */
  hurry(): void {
    this.isUrgent = true;
    this.review();
  }

  /** Notes a commit of job progress, which may wait for a batch. */
  noteProgress(isStart: boolean): void {
    if (!isStart) this.releaseStarts();
    this.hasOnlyStarts ??= isStart;
  }

  releaseStarts(): void {
    if (!this.hasOnlyStarts) return;
    this.hasOnlyStarts = false;
    this.review();
  }

  /** Reconsiders the current delay, after another partner has responded or failed. */
  review(): void {
    this.wakeup.wake();
  }

  /** Waits until the partner's next push is due, or the signal aborts. */
  async untilDue(signal: AbortSignal): Promise<void> {
    while (!this.isUrgent && !signal.aborted) {
      const now = this.deps.clock.monotonic();
      const delayMs = this.allowance.delayMs(now);
      if (delayMs === 0) break;
      const [quickest = this] = this.deps.secondHolders().sort((a, b) => a.expectedMs(now) - b.expectedMs(now));
      if (quickest === this && !this.hasOnlyStarts) break;
      await this.wakeup.wait(signal, Math.ceil(delayMs));
    }
    this.isUrgent = false;
    this.hasOnlyStarts = undefined;
  }

  /** Counts and times a push. */
  async track<T>(push: Promise<T>): Promise<T> {
    const since = this.deps.clock.monotonic();
    this.allowance.spend(since);
    this.pushingSince = since;
    try {
      return await push;
    } finally {
      const tookMs = this.deps.clock.monotonic() - since;
      this.averageMs = SMOOTHING * tookMs + (1 - SMOOTHING) * (this.averageMs ?? tookMs);
      this.pushingSince = undefined;
    }
  }

  /** Returns the expected duration of a push. One in progress counts, so that a stalled partner is soon replaced. */
  private expectedMs(now: number): number {
    return Math.max(this.averageMs ?? Number.MAX_VALUE, now - (this.pushingSince ?? now));
  }
}
