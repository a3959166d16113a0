import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { LegacyGossipHeartbeats } from '../../../../node/peers/heartbeats.js';
import { decodeHeartbeat, encodeHeartbeat, heartbeatTopic } from '../../../../protocol/membership/heartbeat.js';
import { silentLogger } from '../../../../protocol/runtime/logging/logger.js';
import type { P2pHost } from '../../../../protocol/runtime/p2p/host.js';
import { NodeKey } from '../../../../protocol/trust/identity.js';
import type { NodeMembershipList } from '../../../../protocol/trust/members.js';
import { TEST_NETWORK_NAME, TestCredentialIssuer } from '../../../fixtures/node/peers/fixture.js';
import { ManualClock } from '../../../support/manual-clock.js';

type Subscribed = Parameters<P2pHost['subscribe']>;

/** A fake gossip host that records published messages, and lets the test deliver messages from other peers. */
class FakeGossip implements Pick<P2pHost, 'subscribe' | 'publish' | 'peerId'> {
  subscribed: Subscribed | undefined;
  readonly published: Uint8Array[] = [];
  failing = false;

  constructor(readonly peerId: string) {}

  subscribe(...subscribed: Subscribed): void {
    this.subscribed = subscribed;
  }

  async publish(topic: string, bytes: Uint8Array): Promise<void> {
    if (this.failing) throw new Error('nobody listens');
    expect(topic).toBe(this.subscribed?.[0]);
    this.published.push(bytes);
  }

  /** Delivers a message from a peer if the validator accepts it, as gossipsub does. Returns the validation result. */
  from(peer: string, bytes: Uint8Array): string {
    const [, validate, deliver] = this.subscribed as Subscribed;
    const result = validate(peer, bytes);
    if (result === 'accept') deliver(peer, bytes);
    return result;
  }
}

describe('heartbeats', () => {
  let clock: ManualClock;
  let gossip: FakeGossip;
  let members: NodeMembershipList;
  let issuer: TestCredentialIssuer;
  let own: NodeKey;
  let other: NodeKey;
  let heartbeats: LegacyGossipHeartbeats;

  const state = () => ({
    boot: 3,
    state: 'serving' as const,
    publicUrl: null,
    location: null,
    slots: 2,
    queued: 0,
    running: 0,
    freeBytes: 1,
    replicationLag: { bytes: 0, ageMs: 0 },
    version: '1.0.0',
    hearsCoordinator: true,
  });
  const digest = (sequence: number, peerId = other.peerId) =>
    encodeHeartbeat({ ...state(), peerId, sequence, sentAt: clock.now() });
  const turn = () => new Promise((resolve) => setImmediate(resolve));
  const pass = async (ms: number) => {
    for (let left = ms; left > 0; left -= 1000) {
      clock.advance(1000);
      await turn();
    }
  };

  beforeEach(async () => {
    clock = new ManualClock();
    issuer = await TestCredentialIssuer.create();
    [own, other] = [await NodeKey.generate(), await NodeKey.generate()];
    members = await issuer.list(...[own, other].map((key, n) => issuer.credential(key, `node ${n}`, clock.now())));
    gossip = new FakeGossip(own.peerId);
    heartbeats = new LegacyGossipHeartbeats(
      { host: gossip, members, clock, log: silentLogger, digest: state },
      { network: TEST_NETWORK_NAME },
    );
    await heartbeats.start();
  });
  afterEach(() => heartbeats.stop());

  it("publish the node's status every two seconds with increasing sequence numbers, until stopped", async () => {
    expect(gossip.subscribed?.[0]).toBe(heartbeatTopic(TEST_NETWORK_NAME));
    await pass(10_000);
    const published = gossip.published.map(decodeHeartbeat);
    expect(published.map(({ sequence }) => sequence)).toEqual([1, 2, 3, 4, 5]);
    expect(published[0]).toMatchObject({ peerId: own.peerId, boot: 3, state: 'serving', hearsCoordinator: true });
    expect(published.map(({ sentAt }) => sentAt - (published[0]?.sentAt ?? 0))).toEqual([0, 2000, 4000, 6000, 8000]);
    heartbeats.publish();
    await turn();
    expect(gossip.published).toHaveLength(6);
    await heartbeats.stop();
    await pass(10_000);
    expect(gossip.published).toHaveLength(6);
  });

  it('are published only while an older node needs them, whose heartbeats are passed to `onOlder`', async () => {
    await heartbeats.stop();
    gossip = new FakeGossip(own.peerId);
    const older: number[] = [];
    heartbeats = new LegacyGossipHeartbeats(
      {
        ...{ host: gossip, members, clock, log: silentLogger },
        digest: () => ({ ...state(), announces: true }),
        onOlder: ({ sequence }) => older.push(sequence),
      },
      { network: TEST_NETWORK_NAME, onlyForOlder: true },
    );
    await heartbeats.start();
    const newer = { ...state(), announces: true, peerId: other.peerId, sequence: 1, sentAt: clock.now() };
    gossip.from(other.peerId, encodeHeartbeat(newer));
    await pass(10_000);
    expect(gossip.published).toEqual([]);
    gossip.from(other.peerId, digest(2));
    await pass(4000);
    expect(older).toEqual([2]);
    expect(gossip.published.map(decodeHeartbeat).map(({ announces }) => announces)).toEqual([true, true]);
    await pass(60_000);
    const { length } = gossip.published;
    await pass(60_000);
    expect(gossip.published).toHaveLength(length);
  });

  it('continue after a failed publish', async () => {
    gossip.failing = true;
    await pass(4000);
    gossip.failing = false;
    await pass(2000);
    expect(gossip.published.map((bytes) => decodeHeartbeat(bytes).sequence)).toEqual([3]);
  });

  it('are accepted only from members, about the sender itself, and with a newer sequence number', async () => {
    const nonMember = await NodeKey.generate();
    expect(gossip.from(other.peerId, digest(1))).toBe('accept');
    expect(gossip.from(other.peerId, digest(1))).toBe('ignore');
    expect(gossip.from(nonMember.peerId, digest(1, nonMember.peerId))).toBe('ignore');
    expect(gossip.from(other.peerId, digest(2, own.peerId))).toBe('reject');
    expect(gossip.from(other.peerId, Buffer.from('rubbish'))).toBe('reject');
    expect(heartbeats.table.snapshot(clock.monotonic()).map(({ peer }) => peer)).toEqual([other.peerId]);
    // The node's own heartbeats can return from the mesh.
    gossip.subscribed?.[2](own.peerId, digest(1, own.peerId));
    expect(heartbeats.table.get(own.peerId)).toBeUndefined();
  });

  it('mark a silent peer suspect and then dead, and drop a revoked peer', async () => {
    gossip.from(other.peerId, digest(1));
    const seen = new Set<string | undefined>();
    for (let second = 0; second < 30; second++) {
      await pass(1000);
      seen.add(heartbeats.table.get(other.peerId)?.liveness);
    }
    expect([...seen]).toEqual(['alive', 'suspect', 'dead']);
    await members.merge([issuer.revocation(other, clock.now())]);
    expect(heartbeats.table.get(other.peerId)).toBeUndefined();
    expect(gossip.from(other.peerId, digest(2))).toBe('ignore');
  });
});
