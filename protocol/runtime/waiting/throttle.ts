import { type Clock, sleep } from '../clock.js';

/** Limits the combined rate of all callers to an amount per second, in arrival order. */
export class ThroughputLimiter {
  private freeAt = 0;

  constructor(
    private readonly clock: Clock,
    private readonly perSecond: number,
  ) {}

  /** Waits until the rate limit allows the given amount. Rejects with the signal's reason on abort. */
  async take(amount: number, signal?: AbortSignal): Promise<void> {
    signal?.throwIfAborted();
    const now = this.clock.monotonic();
    const waitMs = Math.max(0, this.freeAt - now);
    this.freeAt = now + waitMs + (amount * 1000) / this.perSecond;
    if (waitMs > 0) await sleep(this.clock, waitMs, signal);
  }
}
