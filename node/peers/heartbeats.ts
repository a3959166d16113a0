/**
 * Sends and receives the periodic gossip heartbeats that older versions use instead of announcements (detection.ts).
 * With `onlyForOlder`, this node sends its own only while an older peer is serving.
 */
import {
  decodeHeartbeat,
  encodeHeartbeat,
  type GossipHeartbeat,
  gossipIntervalMs,
  heartbeatTopic,
  validateHeartbeat,
} from '../../protocol/membership/heartbeat.js';
import { PeerLivenessTable } from '../../protocol/membership/peer-table.js';
import type { Cancel, Clock } from '../../protocol/runtime/clock.js';
import { sleep } from '../../protocol/runtime/clock.js';
import { BackgroundTasks, type LifecycleService } from '../../protocol/runtime/lifecycle.js';
import type { Logger } from '../../protocol/runtime/logging/logger.js';
import type { P2pHost } from '../../protocol/runtime/p2p/host.js';
import type { NodeMembershipList } from '../../protocol/trust/members.js';

export interface LegacyGossipHeartbeatsDeps {
  host: Pick<P2pHost, 'subscribe' | 'publish' | 'peerId'>;
  members: Pick<NodeMembershipList, 'admits' | 'list' | 'onChange' | 'get'>;
  clock: Clock;
  log: Logger;
  /** Returns this node's current status for a heartbeat. */
  digest: () => Omit<GossipHeartbeat, 'peerId' | 'sequence' | 'sentAt'>;
  /** Called for each heartbeat from a peer of an older version, which sends no announcements. */
  onOlder?: (digest: GossipHeartbeat) => void;
}

const TICK_MS = 1000;

export class LegacyGossipHeartbeats implements LifecycleService {
  readonly table: PeerLivenessTable;
  private readonly background: BackgroundTasks;
  private readonly cancels: Cancel[] = [];
  private sequence = 0;
  private publishedAt = Number.NEGATIVE_INFINITY;

  constructor(
    private readonly deps: LegacyGossipHeartbeatsDeps,
    private readonly options: { network: string; onlyForOlder?: boolean },
  ) {
    this.background = new BackgroundTasks({ log: deps.log });
    this.table = new PeerLivenessTable({ log: deps.log }, { tickMs: TICK_MS }, deps.clock.monotonic());
  }

  async start(): Promise<void> {
    const { host, members, clock } = this.deps;
    host.subscribe(
      heartbeatTopic(this.options.network),
      (from, bytes) => {
        const now = clock.now();
        const admits = (peer: string) => members.admits(peer, now);
        return validateHeartbeat(from, bytes, { admits, last: (peer) => this.table.last(peer), now }).verdict;
      },
      (from, bytes) => {
        if (from === host.peerId) return;
        const digest = decodeHeartbeat(bytes);
        this.table.hear(digest, clock.monotonic());
        if (!digest.announces) this.deps.onOlder?.(digest);
      },
    );
    this.cancels.push(
      members.onChange(({ peers }) => {
        for (const peer of peers) if (members.get(peer) === undefined) this.table.forget(peer, 'no longer a member');
      }),
    );
    this.background.repeat('publish heartbeats for older peers', {
      clock,
      pass: async (signal) => {
        await sleep(clock, TICK_MS, signal);
        this.tick();
        return 'again' as const;
      },
    });
  }

  async stop(): Promise<void> {
    for (const cancel of this.cancels.splice(0)) cancel();
    await this.background.stop();
  }

  /** Publishes a heartbeat immediately, for example when this node starts to leave. */
  publish(): void {
    const { host, clock } = this.deps;
    this.publishedAt = clock.monotonic();
    this.sequence += 1;
    const digest: GossipHeartbeat = {
      ...this.deps.digest(),
      peerId: host.peerId,
      sequence: this.sequence,
      sentAt: clock.now(),
    };
    this.background.run('heartbeat', async () => {
      try {
        await host.publish(heartbeatTopic(this.options.network), encodeHeartbeat(digest));
      } catch (error) {
        // No retry is needed, because the next heartbeat supersedes this one.
        this.deps.log.debug({ err: error }, 'failed to publish a heartbeat');
      }
    });
  }

  private tick(): void {
    const now = this.deps.clock.monotonic();
    this.table.tick(now);
    if (this.options.onlyForOlder && !this.table.serving().some(({ announces }) => !announces)) return;
    if (now - this.publishedAt >= gossipIntervalMs(this.deps.members.list().length) - TICK_MS / 2) this.publish();
  }
}
