/**
 * Throttles work that scans all members whenever one changes. Both its cost and its frequency grow with the network, so
 * above fifty members it pauses 1 ms per member between runs and coalesces requests. Its CPU share is then constant,
 * and the first request after an idle period runs immediately. A lagging node with many members pauses longer.
 */
import { GOSSIP_CONTACT_COUNT } from '../../protocol/membership/contacts.js';
import type { Cancel, Clock } from '../../protocol/runtime/clock.js';
import { getOwnLagMs } from '../../protocol/runtime/waiting/loop-lag.js';

const PAUSE_PER_MEMBER_MS = 1;
const LAG_PAUSE = { membersMin: 12, mostMs: 5000 };

export class NodeListScanThrottle {
  private cancelPause: Cancel | undefined;
  private isDue = false;

  constructor(
    private readonly deps: { clock: Pick<Clock, 'after' | 'lagMs'>; members: () => number; work: () => void },
  ) {}

  request(): void {
    this.isDue = this.cancelPause !== undefined;
    if (this.isDue) return;
    const members = this.deps.members();
    const pauseMs = Math.max(
      members > GOSSIP_CONTACT_COUNT ? members * PAUSE_PER_MEMBER_MS : 0,
      members > LAG_PAUSE.membersMin ? Math.min(LAG_PAUSE.mostMs, getOwnLagMs(this.deps.clock)) : 0,
    );
    if (pauseMs > 0) {
      this.cancelPause = this.deps.clock.after(pauseMs, () => {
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
