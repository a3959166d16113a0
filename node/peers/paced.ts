/**
 * Throttles work that scans all members whenever one changes. Both its cost and its frequency grow with the network, so
 * above fifty members it pauses 1 ms per member between runs and coalesces requests. Its CPU share is then constant,
 * and the first request after an idle period runs immediately.
 */
import { GOSSIP_CONTACT_COUNT } from '../../protocol/membership/contacts.js';
import type { Cancel, Clock } from '../../protocol/runtime/clock.js';

const PAUSE_PER_MEMBER_MS = 1;

export class NodeListScanThrottle {
  private cancelPause: Cancel | undefined;
  private isDue = false;

  constructor(private readonly deps: { clock: Pick<Clock, 'after'>; members: () => number; work: () => void }) {}

  request(): void {
    this.isDue = this.cancelPause !== undefined;
    if (this.isDue) return;
    const members = this.deps.members();
    if (members > GOSSIP_CONTACT_COUNT) {
      this.cancelPause = this.deps.clock.after(members * PAUSE_PER_MEMBER_MS, () => {
        this.cancelPause = undefined;
        if (this.isDue) this.request();
      });
    }
    this.deps.work();
  }

  /** Cancels the pause timer, and with it any pending call of the throttled work. */
  stop(): void {
    this.cancelPause?.();
    this.cancelPause = undefined;
  }
}
