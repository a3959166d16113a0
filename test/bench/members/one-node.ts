/**
 * One node's membership services (member list, peer book, contacts, failure detection) on a manual clock. The other
 * members are only keys that sign announcements. The fake host connects immediately and opens no streams.
 */

import { createServingFailureDomainLookup } from '../../../node/network/replication/holders.js';
import { rankLikelyHolders } from '../../../node/network/replication/placement.js';
import { FailureDetectionService } from '../../../node/peers/detection.js';
import { KnownMemberNodes } from '../../../node/peers/peer-book.js';
import { encodeMembershipGossip, issueMembershipAnnouncement } from '../../../protocol/membership/announcement.js';
import { yieldToEventLoop } from '../../../protocol/runtime/clock.js';
import { silentLogger as log } from '../../../protocol/runtime/logging/logger.js';
import type { P2pHost } from '../../../protocol/runtime/p2p/host.js';
import { Listeners } from '../../../protocol/runtime/waiting/listeners.js';
import { issueMemberCredential } from '../../../protocol/trust/credential.js';
import { NodeKey } from '../../../protocol/trust/identity.js';
import { NodeMembershipList } from '../../../protocol/trust/members.js';
import { SimRandom } from '../../sim/random.js';
import { ManualClock } from '../../support/manual-clock.js';
import { MemoryStore } from '../../support/memory-store.js';

const network = 'bench';
const ANNOUNCEMENT_FIELDS = {
  ...{ boot: 1, state: 'serving' as const, publicUrl: null, addresses: ['/ip4/127.0.0.1/tcp/1'] },
  ...{ capacityBytes: 2 ** 40, freeBytes: 2 ** 39, version: '1.0.0' },
};

const LOAD = { slots: 4, freeSlots: 4, running: 0, queued: 0, atRiskBytes: 0 };

export interface ReceivedGossipMessage {
  from: string;
  bytes: Uint8Array;
}

export class MembershipBenchNode {
  readonly book: KnownMemberNodes;
  private readonly detection: FailureDetectionService;
  private sequence = 0;
  hear: (message: ReceivedGossipMessage) => void = () => {};

  /** Starts the services for a network of `count` members. `file` is the path of the peer book. */
  static async start(count: number, file: string): Promise<MembershipBenchNode> {
    const clock = new ManualClock();
    const random = new SimRandom('members');
    const key = () => NodeKey.fromSeed(random.bytes(32));
    const [coordinator, self] = [await key(), await key()];
    const others = await Promise.all(Array.from({ length: count - 1 }, key));
    const members = new NodeMembershipList(
      { store: new MemoryStore(), log },
      { network, coordinator: coordinator.peerId, namespace: 'members' },
    );
    const credential = ({ peerId }: NodeKey, nodeNumber: number) =>
      issueMemberCredential(
        coordinator,
        { network, peerId, name: `Institution ${nodeNumber}`, nodeNumber, location: null },
        clock.now(),
      );
    await members.merge([self, ...others].map((one, number) => credential(one, number).token));
    const node = new MembershipBenchNode(clock, others, { self, members, random, file });
    await node.detection.start();
    await node.book.start();
    return node;
  }

  private constructor(
    private readonly clock: ManualClock,
    private readonly others: readonly NodeKey[],
    { self, members, random, file }: { self: NodeKey; members: NodeMembershipList; random: SimRandom; file: string },
  ) {
    const connected = new Set<string>();
    const events = new Listeners<{ peer: string; connected: boolean }>();
    const host = {
      peerId: self.peerId,
      clock,
      connect: async (peer) => {
        connected.add(peer);
        events.tell({ peer, connected: true });
      },
      isConnected: (peer) => connected.has(peer),
      connectedPeers: (): string[] => [],
      onPeer: (listener) => events.add(listener),
      openStream: () => Promise.reject(new Error('the fake host does not support streams')),
      publish: async () => {},
      subscribe: (_topic, validate, deliver) => {
        this.hear = ({ from, bytes }) => {
          if (validate(from, bytes) === 'accept') deliver(from, bytes);
        };
      },
    } satisfies Partial<P2pHost>;
    this.book = new KnownMemberNodes({
      ...{ host, members, file, clock, random, log },
      word: () => ({
        get: (peer) => this.detection.get(peer),
        onChange: (listener) => this.detection.onChange(listener),
        counts: () => true,
      }),
    });
    const { contacts } = this.book;
    this.detection = new FailureDetectionService(
      {
        host,
        signer: self,
        members,
        contacts,
        clock,
        random,
        log,
        saying: () => ({ ...ANNOUNCEMENT_FIELDS, load: LOAD }),
      },
      { network },
    );
    // Mimic replication's use of the peer book: rank log partners on each change, and look up their failure domains
    // every second.
    let partners: string[] = [];
    this.book.onChange(() => {
      partners = rankLikelyHolders(self.peerId, this.book.list(), 2).map(({ peer }) => peer);
    });
    clock.every(1000, () => partners.map(createServingFailureDomainLookup(this.book)));
  }

  /** Creates `count` signed announcements, cycling through the other members. */
  announcements(count: number): ReceivedGossipMessage[] {
    return Array.from({ length: count }, () => {
      const sequence = ++this.sequence;
      const key = this.others[sequence % this.others.length] as NodeKey;
      const announcement = issueMembershipAnnouncement(key, {
        network,
        ...ANNOUNCEMENT_FIELDS,
        refutation: 0,
        sequence,
        heartbeat: { beat: sequence, ...LOAD },
      });
      return { from: key.peerId, bytes: encodeMembershipGossip({ announcement }) };
    });
  }

  async pass(ms: number): Promise<void> {
    this.clock.advance(ms);
    await yieldToEventLoop();
  }

  async stop(): Promise<void> {
    await this.book.stop();
    await this.detection.stop();
  }
}
