/**
 * Injects faults into this node during a game day (docs/operate/dashboard.md), only if its administrator allows that
 * and only at the coordinator's request. A simulated partition closes all connections and rejects new ones until a
 * local timer expires, so no message is needed to end it.
 */

import { FAULT_INJECTION_DELAY_MS, type InjectedFault, injectFaultCall } from '../../protocol/calls/fault.js';
import type { Cancel, Clock } from '../../protocol/runtime/clock.js';
import type { LifecycleService } from '../../protocol/runtime/lifecycle.js';
import type { Logger } from '../../protocol/runtime/logging/logger.js';
import type { P2pHost, PeerConnectionGate } from '../../protocol/runtime/p2p/host.js';
import { defineRpcHandler, type RpcHandler } from '../../protocol/wire/rpc.js';

type ConnectionControl = Pick<P2pHost, 'connectedPeers' | 'disconnect' | 'onPeer'>;

export class GameDayFaultInjector implements LifecycleService {
  private isCut = false;
  /** Cancels the timer that starts the pending fault or ends the simulated partition. */
  private cancel: Cancel | undefined;

  constructor(
    /** `die` kills the process without cleanup. It is undefined on a node that does not allow game days. */
    private readonly deps: { die: (() => void) | undefined; clock: Clock; log: Logger },
    private readonly options: { coordinator: string },
  ) {}

  async stop(): Promise<void> {
    this.cancel?.();
  }

  around(gate: PeerConnectionGate): PeerConnectionGate {
    return { admits: (peer) => !this.isCut && gate.admits(peer) };
  }

  call(host: ConnectionControl): RpcHandler {
    return defineRpcHandler(injectFaultCall, async ({ fault }, { peer }) => ({
      isAgreed: this.scheduleFault(peer, fault, host),
    }));
  }

  private scheduleFault(peer: string, fault: InjectedFault, host: ConnectionControl): boolean {
    const { die, clock, log } = this.deps;
    if (die === undefined || peer !== this.options.coordinator || this.cancel !== undefined) return false;
    log.warn({ fault }, "game day: injecting a fault at the coordinator's request");
    this.cancel = clock.after(FAULT_INJECTION_DELAY_MS, () =>
      fault.kind === 'kill' ? die() : this.cut(host, fault.seconds),
    );
    return true;
  }

  private cut(host: ConnectionControl, seconds: number): void {
    const { clock, log } = this.deps;
    const disconnect = (peer: string) =>
      void host
        .disconnect(peer)
        .catch((error: unknown) => log.warn({ peer, err: error }, 'failed to disconnect from a peer'));
    this.isCut = true;
    // Also close connections that were admitted just before the simulated partition and finish opening afterwards.
    const release = host.onPeer(({ peer, connected }) => connected && disconnect(peer));
    for (const peer of host.connectedPeers()) disconnect(peer);
    const cancelEnd = clock.after(seconds * 1000, () => {
      release();
      this.isCut = false;
      this.cancel = undefined;
      log.warn({ seconds }, 'game day: simulated network partition has ended');
    });
    this.cancel = () => {
      release();
      cancelEnd();
    };
  }
}
