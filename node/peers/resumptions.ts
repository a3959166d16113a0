/**
 * Stores the proof that a drained node has started again: its signed announcement of a later boot. The node may stop
 * before it reaches the coordinator, so heartbeats carry the proof until the coordinator has voided the departure.
 */
import { HEARTBEAT_RESUMPTIONS_MAX } from '../../protocol/calls/register.js';
import { verifyMemberAnnouncement } from '../../protocol/membership/announcement.js';
import type { Cancel, Clock } from '../../protocol/runtime/clock.js';
import { BackgroundTasks, type LifecycleService } from '../../protocol/runtime/lifecycle.js';
import type { Logger } from '../../protocol/runtime/logging/logger.js';
import type { KeyValueStore } from '../../protocol/runtime/store/store.js';
import { WakeupSignal } from '../../protocol/runtime/waiting/wakeup.js';
import { getValidDeparture } from '../../protocol/trust/credential.js';
import type { NodeMembershipList } from '../../protocol/trust/members.js';
import { NODE_DATABASE_NAMESPACES } from '../namespaces.js';
import type { FailureDetectionService } from './detection.js';

export interface ResumptionStoreDeps {
  store: Pick<KeyValueStore, 'iterate' | 'commit'>;
  members: Pick<NodeMembershipList, 'get' | 'onChange' | 'network'>;
  detection: Pick<FailureDetectionService, 'getSignedAnnouncement' | 'onChange'>;
  clock: Clock;
  log: Logger;
}

export class ResumptionStore implements LifecycleService {
  /** One for each node that has ever resumed, because a restored coordinator can bring a voided departure back. */
  private readonly resumptions = new Map<string, { boot: number; token: string; isSaved: boolean }>();
  private readonly background: BackgroundTasks;
  private readonly wakeup: WakeupSignal;
  private readonly releases: Cancel[] = [];

  constructor(private readonly deps: ResumptionStoreDeps) {
    this.background = new BackgroundTasks(deps);
    this.wakeup = new WakeupSignal(deps.clock);
  }

  /** Must run before the first announcement can arrive. */
  async start(): Promise<void> {
    const { store, members, detection, clock, log } = this.deps;
    for await (const [key, value] of store.iterate(NODE_DATABASE_NAMESPACES.resumptions)) {
      const token = Buffer.from(value).toString('utf8');
      try {
        const { peer, boot } = verifyMemberAnnouncement(token, members.network);
        this.resumptions.set(peer, { boot, token, isSaved: true });
      } catch (error) {
        log.warn({ peer: key, err: error }, 'ignoring an invalid stored resumption');
      }
    }
    this.releases.push(
      detection.onChange((peer) => this.review([peer])),
      members.onChange(({ peers }) => this.review(peers)),
    );
    this.background.repeat('save resumptions', { clock, wakeup: this.wakeup, pass: () => this.save() });
  }

  async stop(): Promise<void> {
    for (const release of this.releases.splice(0)) release();
    await this.background.stop();
  }

  /** Returns the announcements for the next heartbeat, or undefined if none contradicts the member list. */
  listUnreported(): string[] | undefined {
    const tokens = [...this.resumptions].flatMap(([peer, { boot, token }]) => {
      const departure = getValidDeparture(this.deps.members.get(peer)?.credential);
      return departure !== undefined && boot > departure.boot ? [token] : [];
    });
    return tokens.length === 0 ? undefined : tokens.slice(0, HEARTBEAT_RESUMPTIONS_MAX);
  }

  private review(peers: readonly string[]): void {
    for (const peer of peers) {
      const departure = this.deps.members.get(peer)?.credential.departure;
      const signed = this.deps.detection.getSignedAnnouncement(peer);
      if (departure === undefined || signed === undefined) continue;
      const { boot } = signed.announcement;
      if (boot <= Math.max(departure.boot, this.resumptions.get(peer)?.boot ?? 0)) continue;
      this.resumptions.set(peer, { boot, token: signed.token, isSaved: false });
      this.wakeup.wake();
    }
  }

  private async save(): Promise<'idle'> {
    for (const [peer, resumption] of this.resumptions) {
      if (resumption.isSaved) continue;
      await this.deps.store.commit([{ ns: NODE_DATABASE_NAMESPACES.resumptions, key: peer, value: resumption.token }]);
      resumption.isSaved = true;
    }
    return 'idle';
  }
}
