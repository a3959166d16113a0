/**
 * A node's part in a game day (docs/DASHBOARD.md). It fails only when its own administrator has allowed that, and only for the
 * coordinator. A cut ends every connection to members and admits nobody until a timer here ends it, so no message is needed to
 * undo it.
 */

import { FAULT_DELAY_MS, type Fault, faultCall } from '../../protocol/calls/fault.js';
import type { Cancel, Clock } from '../../protocol/runtime/clock.js';
import type { Part } from '../../protocol/runtime/lifecycle.js';
import type { Logger } from '../../protocol/runtime/logging/logger.js';
import type { Gate, Host } from '../../protocol/runtime/p2p/host.js';
import { type AnsweredCall, answer } from '../../protocol/wire/rpc.js';

type Lines = Pick<Host, 'connectedPeers' | 'disconnect' | 'onPeer'>;

export class Faults implements Part {
  private isCut = false;
  /** The timer of the fault that is coming, or of the end of the cut. */
  private cancel: Cancel | undefined;

  constructor(
    /** `die` ends the process without any cleaning up. It is missing on a node that takes no part. */
    private readonly deps: { die: (() => void) | undefined; clock: Clock; log: Logger },
    private readonly options: { coordinator: string },
  ) {}

  async stop(): Promise<void> {
    this.cancel?.();
  }

  around(gate: Gate): Gate {
    return { admits: (peer) => !this.isCut && gate.admits(peer) };
  }

  call(host: Lines): AnsweredCall {
    return answer(faultCall, async ({ fault }, { peer }) => ({ isAgreed: this.agree(peer, fault, host) }));
  }

  private agree(peer: string, fault: Fault, host: Lines): boolean {
    const { die, clock, log } = this.deps;
    if (die === undefined || peer !== this.options.coordinator || this.cancel !== undefined) return false;
    log.warn({ fault }, 'game day: this node fails on purpose, as the coordinator asks');
    this.cancel = clock.after(FAULT_DELAY_MS, () => (fault.kind === 'kill' ? die() : this.cut(host, fault.seconds)));
    return true;
  }

  private cut(host: Lines, seconds: number): void {
    const { clock, log } = this.deps;
    const hangUp = (peer: string) =>
      void host.disconnect(peer).catch((error: unknown) => log.warn({ peer, err: error }, 'disconnecting failed'));
    this.isCut = true;
    // A connection that has just passed the gate stands a moment later.
    const release = host.onPeer(({ peer, connected }) => connected && hangUp(peer));
    for (const peer of host.connectedPeers()) hangUp(peer);
    const cancelEnd = clock.after(seconds * 1000, () => {
      release();
      this.isCut = false;
      this.cancel = undefined;
      log.warn({ seconds }, 'game day: the cut is over');
    });
    this.cancel = () => {
      release();
      cancelEnd();
    };
  }
}
