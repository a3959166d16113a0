/**
 * Spaces out the starts of tools while submissions are backed up (docs/design/decisions/094-busy-networks.md). Short
 * jobs would otherwise take all the CPU time that the submissions leave for other requests.
 */
import type { Cancel, Clock } from '../../../protocol/runtime/clock.js';

/** Longer than the gaps between the responses of a saturated node, in which the throttle would otherwise lapse. */
export const THROTTLED_START_INTERVAL_MS = 3000;

export class JobStartThrottle {
  private engagedUntil = Number.NEGATIVE_INFINITY;
  private cancelPause: Cancel | undefined;

  constructor(private readonly deps: { clock: Clock; onResume: () => void }) {}

  get isPausing(): boolean {
    return this.cancelPause !== undefined;
  }

  /** Throttles starts for one interval. The throttle lapses unless this is called again. */
  engage(): void {
    this.engagedUntil = this.deps.clock.monotonic() + THROTTLED_START_INTERVAL_MS;
  }

  noteStart(): void {
    const { clock, onResume } = this.deps;
    if (clock.monotonic() >= this.engagedUntil) return;
    this.cancelPause ??= clock.after(THROTTLED_START_INTERVAL_MS, () => {
      this.cancelPause = undefined;
      onResume();
    });
  }

  stop(): void {
    this.cancelPause?.();
  }
}
