/** By how much this process's own timers are late: what is heard late then is not the fault of who said it. */
import type { Clock } from '../../protocol/runtime/clock.js';

/** Two digests should come within this. */
const HOLD_MS = 2000;

export class LoopLateness {
  private lastMs = 0;
  private heldMs = 0;
  private heldUntilMs = 0;

  /** `everyMs`: how often `tick` is to be called. */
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
    // Remembered for a while: what piled up while the loop was late must be handled before anybody is accused.
    if (lateMs >= this.heldMs || now > this.heldUntilMs) {
      this.heldMs = lateMs;
      this.heldUntilMs = now + HOLD_MS;
    }
  }

  /** Now, a tick that is due and has not come included. */
  get ms(): number {
    return Math.max(this.heldMs, this.clock.monotonic() - this.lastMs - this.everyMs, 0);
  }
}
