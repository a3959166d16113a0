/**
 * Tests and ends the connections of nodes that are no longer heard. When a registration stream ends, the coordinator
 * redials once. If that fails, the node gets no more users within a second. If it succeeds, only the stream broke, and
 * the node registers again by itself.
 */
import type { Clock } from '../../protocol/runtime/clock.js';
import type { BackgroundTasks } from '../../protocol/runtime/lifecycle.js';
import type { Logger } from '../../protocol/runtime/logging/logger.js';
import type { P2pHost } from '../../protocol/runtime/p2p/host.js';
import { runWithTimeout } from '../../protocol/runtime/waiting/deadline.js';
import { getLagMs, getPatienceMs } from '../../protocol/runtime/waiting/loop-lag.js';
import type { CoordinatorPeerView } from '../members/peer.js';
import type { MemberNodeRegistry } from '../members/registry.js';

const REFUSED_PAUSE_MS = 1000;

export interface NodeRediallerDeps {
  host: Pick<P2pHost, 'connect' | 'disconnect'>;
  registry: Pick<MemberNodeRegistry, 'get' | 'redialed'>;
  background: BackgroundTasks;
  clock: Clock;
  log: Logger;
}

export class NodeRedialler {
  private readonly disconnected = new Set<string>();
  private readonly noRedialUntil = new Map<string, number>();

  constructor(
    private readonly deps: NodeRediallerDeps,
    private readonly options: { redialMs: number },
  ) {}

  redial(peer: string): void {
    const { host, registry, background, clock, log } = this.deps;
    background.run('redialling', async (signal) => {
      const addresses = registry.get(peer)?.record.addresses ?? [];
      const limitMs = this.options.redialMs + getPatienceMs(registry.get(peer)?.load?.lagMs, getLagMs(clock));
      try {
        await runWithTimeout(clock, limitMs, signal, (limit) => host.connect(peer, addresses, limit));
        registry.redialed(peer, 'answered');
      } catch (error) {
        if (signal.aborted) return;
        log.debug({ peer, err: error }, 'redial failed');
        this.noRedialUntil.set(peer, clock.monotonic() + REFUSED_PAUSE_MS);
        registry.redialed(peer, 'refused');
      }
    });
  }

  /** Redials a member that has no registration stream, and whose connection has closed. */
  redialUnregistered(peer: string): void {
    const { registry, clock } = this.deps;
    // A member connected to another coordinator closes each connection immediately, so avoid a redial loop.
    const wasRefused = clock.monotonic() < (this.noRedialUntil.get(peer) ?? 0);
    if (!wasRefused && registry.get(peer)) this.redial(peer);
  }

  /**
   * Disconnects a dead node. A cut connection looks open for minutes; closing it makes pending requests fail over
   * immediately.
   */
  disconnectIfDead({ record: { peerId }, presence }: CoordinatorPeerView): void {
    if (presence !== 'dead') return void this.disconnected.delete(peerId);
    if (this.disconnected.has(peerId)) return;
    this.disconnected.add(peerId);
    const { host, background, clock } = this.deps;
    background.retry('disconnect a dead node', {
      clock,
      details: { peer: peerId },
      attempt: async () => this.disconnected.has(peerId) && host.disconnect(peerId),
    });
  }
}
