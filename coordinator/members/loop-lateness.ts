/** Measures this process's event loop lag, so that peers are not blamed for heartbeats that it processed late. */
import type { Clock } from '../../protocol/runtime/clock.js';

/** How long a lag peak is remembered: enough time for two heartbeats to arrive. */
const HOLD_MS = 2000;

export class EventLoopLagTracker {
  private lastMs = 0;
  private heldMs = 0;
  private heldUntilMs = 0;

  /** `everyMs` is the expected interval between calls to `tick`. */
  constructor(
    private readonly clock: Pick<Clock, 'monotonic'>,
    private readonly everyMs: number,
  ) {}

  begin(): void {
    this.lastMs = this.clock.monotonic();
  }

  tick(): void {
    const now = this.clock.monotonic();
    const lateMs = Math.max(0, now - this.lastMs - this.everyMs);
    this.lastMs = now;
    // Remember the peak event loop lag for a while, so that queued heartbeats are processed before any peer is declared
    // unreachable.
    if (lateMs >= this.heldMs || now > this.heldUntilMs) {
      this.heldMs = lateMs;
      this.heldUntilMs = now + HOLD_MS;
    }
  }

  /** The current lag in milliseconds, including any overdue tick. */
  get ms(): number {
    return Math.max(this.heldMs, this.clock.monotonic() - this.lastMs - this.everyMs, 0);
  }
}
