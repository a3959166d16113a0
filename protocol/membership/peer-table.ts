/**
 * Each peer's last heartbeat and the liveness derived from it. When the table is full, the least recently seen peer is
 * evicted.
 */
import type { Logger } from '../runtime/logging/logger.js';
import { Listeners } from '../runtime/waiting/listeners.js';
import { TRACKED_PEERS_MAX } from '../wire/limits.js';
import { type GossipHeartbeat, isNewerHeartbeat } from './heartbeat.js';
import {
  assessLiveness,
  createEventLoopLagScore,
  type EventLoopLagScore,
  getLivenessTimeouts,
  type Liveness,
  type PeerLivenessAssessment,
  type PeerLivenessTimeouts,
  updateEventLoopLagScore,
} from './liveness.js';

export interface PeerHeartbeatRecord {
  digest: GossipHeartbeat;
  /** When the last heartbeat arrived, on the local monotonic clock. */
  heardAt: number;
  liveness: Liveness;
  reason: string;
}

export interface PeerLivenessSnapshot extends PeerHeartbeatRecord {
  peer: string;
  silentMs: number;
}

export interface PeerLivenessChange {
  peer: string;
  /** The previous liveness. Undefined if the peer was not in the table. */
  from: Liveness | undefined;
  /** The new liveness. Undefined if the peer was removed from the table. */
  to: Liveness | undefined;
  reason: string;
  digest: GossipHeartbeat;
}

export interface PeerLivenessTableOptions {
  /** How often `tick` is called, ms. */
  tickMs: number;
  peersMax?: number;
  /** Returns the timeouts for a given network size. Defaults to `getLivenessTimeouts`. */
  parameters?: (members: number) => PeerLivenessTimeouts;
}

export type HeartbeatUpdateResult = 'new' | 'newer' | 'restarted' | 'stale';

export class PeerLivenessTable {
  private readonly peers = new Map<string, PeerHeartbeatRecord>();
  private readonly listeners = new Listeners<PeerLivenessChange>();
  private observer: EventLoopLagScore;
  private readonly max: number;

  constructor(
    private readonly deps: { log: Logger },
    private readonly options: PeerLivenessTableOptions,
    nowMs: number,
  ) {
    this.observer = createEventLoopLagScore(nowMs);
    this.max = options.peersMax ?? TRACKED_PEERS_MAX;
  }

  /** Records a validated heartbeat. One that is not newer than the last is ignored. */
  hear(digest: GossipHeartbeat, nowMs: number): HeartbeatUpdateResult {
    const peer = digest.peerId;
    const before = this.peers.get(peer);
    if (before !== undefined && !isNewerHeartbeat(digest, before.digest)) return 'stale';
    // Delete and reinsert, so that the map stays in least-recently-seen order.
    this.peers.delete(peer);
    this.peers.set(peer, { digest, heardAt: nowMs, liveness: 'alive', reason: 'heard' });
    if (before === undefined) this.evictIfFull();
    if (before?.liveness !== 'alive')
      this.notify({ peer, from: before?.liveness, to: 'alive', reason: 'heard', digest });
    if (before === undefined) return 'new';
    return digest.boot > before.digest.boot ? 'restarted' : 'newer';
  }

  /** Re-evaluates the liveness of all peers. Call it every `tickMs`. */
  tick(nowMs: number): void {
    this.observer = updateEventLoopLagScore(this.observer, nowMs, this.options.tickMs);
    for (const [peer, record] of this.peers) {
      const assessment = this.judge(record, nowMs);
      const from = record.liveness;
      record.liveness = assessment.liveness;
      record.reason = assessment.reason;
      if (from !== assessment.liveness) {
        this.notify({ peer, from, to: assessment.liveness, reason: assessment.reason, digest: record.digest });
      }
    }
  }

  get(peer: string): PeerHeartbeatRecord | undefined {
    return this.peers.get(peer);
  }

  /** Returns the boot and sequence numbers of a peer's last heartbeat, for the gossip validator. */
  last(peer: string): Pick<GossipHeartbeat, 'boot' | 'sequence'> | undefined {
    return this.peers.get(peer)?.digest;
  }

  isAlive(peer: string): boolean {
    return this.peers.get(peer)?.liveness === 'alive';
  }

  /** Returns the heartbeats of the peers that are alive and serving. */
  serving(): GossipHeartbeat[] {
    return [...this.peers.values()]
      .filter((record) => record.liveness === 'alive' && record.digest.state === 'serving')
      .map((record) => record.digest);
  }

  /** Removes a peer, for example after it was revoked or left permanently. */
  forget(peer: string, reason: string): void {
    const record = this.peers.get(peer);
    if (record === undefined) return;
    this.peers.delete(peer);
    this.notify({ peer, from: record.liveness, to: undefined, reason, digest: record.digest });
  }

  get size(): number {
    return this.peers.size;
  }

  get health(): EventLoopLagScore {
    return this.observer;
  }

  counts(): { known: number; silent: number } {
    let silent = 0;
    for (const record of this.peers.values()) {
      if (record.liveness !== 'alive' && record.digest.state !== 'drained') silent++;
    }
    return { known: this.peers.size, silent };
  }

  /** Returns all peers for display, ordered by PeerId. */
  snapshot(nowMs: number): PeerLivenessSnapshot[] {
    return [...this.peers]
      .map(([peer, record]) => ({ peer, ...record, silentMs: Math.max(0, nowMs - record.heardAt) }))
      .sort((a, b) => (a.peer < b.peer ? -1 : 1));
  }

  onChange(listener: (change: PeerLivenessChange) => void): () => void {
    return this.listeners.add(listener);
  }

  private judge(record: PeerHeartbeatRecord, nowMs: number): PeerLivenessAssessment {
    const parameters = (this.options.parameters ?? getLivenessTimeouts)(this.peers.size + 1);
    const assessment = assessLiveness(record.heardAt, nowMs, parameters, this.observer);
    if (record.digest.state !== 'drained' || assessment.liveness === 'alive') return assessment;
    return { ...assessment, liveness: 'left', reason: 'it was drained and has left' };
  }

  private evictIfFull(): void {
    if (this.peers.size <= this.max) return;
    const oldest = this.peers.keys().next().value;
    if (oldest !== undefined) this.forget(oldest, 'the table is full');
  }

  private notify(change: PeerLivenessChange): void {
    const { peer, from, to, reason } = change;
    this.deps.log.info({ peer, from, to, reason }, 'peer liveness changed');
    this.listeners.tell(change);
  }
}
