/** Schedules the heartbeats that tell the coordinator of new writes ahead of the regular interval. */
import { PushAllowance } from '../../protocol/log/push-allowance.js';
import type { Cancel, Clock } from '../../protocol/runtime/clock.js';

/** Writes within this time share a heartbeat. Short, so that a crash leaves few unreported. */
const EARLY_HEARTBEAT_MS = 100;

export class EarlyHeartbeats {
  private readonly allowance = new PushAllowance();
  private next: { at: number; cancel: Cancel } | undefined;

  constructor(
    private readonly clock: Clock,
    private readonly send: () => void,
  ) {}

  /** With `canWait`, a steady stream of writes is reported only as often as further holders get it. */
  schedule(canWait: boolean): void {
    const { clock, allowance } = this;
    const now = clock.monotonic();
    const delayMs = Math.max(EARLY_HEARTBEAT_MS, canWait ? Math.ceil(allowance.delayMs(now)) : 0);
    if (this.next !== undefined && (canWait || this.next.at <= now + delayMs)) return;
    this.cancel();
    const cancel = clock.after(delayMs, () => {
      this.next = undefined;
      allowance.spend(clock.monotonic());
      this.send();
    });
    this.next = { at: now + delayMs, cancel };
  }

  sendNow(): void {
    this.cancel();
    this.send();
  }

  cancel(): void {
    this.next?.cancel();
    this.next = undefined;
  }
}
