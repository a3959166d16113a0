import { describe, expect, it, vi } from 'vitest';
import { HeartbeatExchange } from '../../../../node/peers/heartbeats.js';
import { type OwnAnnouncedNodeStatus, OwnAnnouncementSigner } from '../../../../node/peers/own-announcement.js';
import { type MemberNodeAnnouncement, verifyMemberAnnouncement } from '../../../../protocol/membership/announcement.js';
import { type HeartbeatRenewal, toHeartbeatRenewal } from '../../../../protocol/membership/heartbeat-renewal.js';
import { fetchHeartbeatsCall, getHeartbeatIntervalMs } from '../../../../protocol/membership/heartbeats.js';
import { silentLogger as log } from '../../../../protocol/runtime/logging/logger.js';
import { issueMemberCredential } from '../../../../protocol/trust/credential.js';
import { NodeKey } from '../../../../protocol/trust/identity.js';
import { NodeMembershipList } from '../../../../protocol/trust/members.js';
import { defineRpcHandler, serveCalls } from '../../../../protocol/wire/rpc.js';
import { SimRandom } from '../../../sim/random.js';
import { ManualClock } from '../../../support/manual-clock.js';
import { MemoryStore } from '../../../support/memory-store.js';
import { MemoryNetwork } from '../../../support/memory-streams.js';

const network = 'test';
const STATUS: OwnAnnouncedNodeStatus = {
  ...{ boot: 1, state: 'serving', publicUrl: null, addresses: [] },
  ...{ capacityBytes: 1e9, freeBytes: 1e9, version: '0.7.0' },
  load: { slots: 2, freeSlots: 2, running: 0, queued: 0, atRiskBytes: 0 },
};
const CLAIM = { refutation: 0 };
const { signal } = new AbortController();

async function createMembers(count: number) {
  const [clock, random, streams] = [new ManualClock(), new SimRandom('heartbeats'), new MemoryNetwork()];
  const createKey = () => NodeKey.fromSeed(random.bytes(32));
  const coordinator = await createKey();
  const keys = await Promise.all(Array.from({ length: count }, createKey));
  const members = new NodeMembershipList(
    { store: new MemoryStore(), log },
    { network, coordinator: coordinator.peerId, namespace: 'members' },
  );
  await members.merge(
    keys.map(({ peerId }, nodeNumber) => {
      const fields = { network, peerId, name: `Institution ${nodeNumber}`, nodeNumber, location: null };
      return issueMemberCredential(coordinator, fields, clock.now()).token;
    }),
  );
  /** The changes that gossip has spread. */
  const changes = new Map<string, MemberNodeAnnouncement>();
  const createNode = async (key: NodeKey) => {
    const host = { ...streams.host(key.peerId), clock };
    const signer = new OwnAnnouncementSigner({ signer: key, clock }, { network });
    const exchange = new HeartbeatExchange({
      ...{ host, members, clock, random, log },
      listSources: () => keys.map(({ peerId }) => peerId).filter((peer) => peer !== key.peerId),
      getLatestChange: (peer) => changes.get(peer),
      verify: (token) => verifyMemberAnnouncement(token, network),
      learn: () => {},
      listAccusations: () => [],
    });
    const handler = exchange.call();
    const responses = vi.spyOn(handler, 'handle').mock.settledResults;
    await serveCalls({ host, clock, log }, 'members', [handler]);
    const change = (status: OwnAnnouncedNodeStatus) => {
      const signed = signer.signChange(status, CLAIM);
      changes.set(key.peerId, signed.announcement);
      exchange.keep(signed, clock.monotonic());
    };
    const beat = (status = STATUS) => {
      const signed = signer.signHeartbeat(status, CLAIM);
      exchange.keep(signed, clock.monotonic());
      return signed.token;
    };
    return { peer: key.peerId, key, host, signer, exchange, beat, change, responses };
  };
  return { clock, createKey, nodes: await Promise.all(keys.map(createNode)) };
}

async function createTrio() {
  const { nodes, ...rest } = await createMembers(3);
  type Member = (typeof nodes)[number];
  const [origin, relay, reader] = nodes as [Member, Member, Member];
  // Calls share a stream, which keeps its first handler.
  let content: string | HeartbeatRenewal = '';
  /** Lets the reader fetch from a relay that responds with this token, as if it were new. */
  const receive = async (token: typeof content) => {
    content = token;
    const respond = async () => ({
      heartbeats: [[0, 0, content] as [number, number, typeof content]],
      accusations: [],
    });
    await serveCalls({ host: relay.host, clock: rest.clock, log }, 'members', [
      defineRpcHandler(fetchHeartbeatsCall, respond),
    ]);
    await reader.exchange.fetchFrom(relay.peer, signal);
  };
  return { ...rest, origin, relay, reader, receive };
}

describe("a node's own announcement", () => {
  it('is a change when its status differs, and otherwise a heartbeat once in an interval', async () => {
    const { clock, origin } = await createTrio();
    const findDue = (change: Partial<OwnAnnouncedNodeStatus>) =>
      origin.signer.findDue({ ...STATUS, ...change }, 10_000);
    expect(findDue({})).toBe('change');
    origin.signer.signChange(STATUS, CLAIM);
    const busy = { load: { ...STATUS.load, freeSlots: 0 }, freeBytes: 1 };
    expect([findDue({}), findDue(busy), findDue({ state: 'draining' })]).toEqual([undefined, undefined, 'change']);
    clock.advance(10_000);
    expect([findDue({}), findDue(busy)]).toEqual(['heartbeat', 'heartbeat']);
    clock.advance(50_000);
    expect([findDue({}), findDue(busy)]).toEqual(['heartbeat', 'change']);
  });

  it('keeps its sequence in a heartbeat, so that no member gossips that as a change', async () => {
    const { signer } = (await createTrio()).origin;
    const signed = [signer.signChange(STATUS, CLAIM), signer.signHeartbeat(STATUS, CLAIM)];
    expect(signed.map(({ token }) => verifyMemberAnnouncement(token, network))).toMatchObject([
      { sequence: 1, heartbeat: { beat: 1 } },
      { sequence: 1, heartbeat: { beat: 2 } },
    ]);
  });
});

describe('a fetched heartbeat', () => {
  it('includes its time at a relay in its age, whatever the wall clock does', async () => {
    const { clock, origin, relay, reader } = await createTrio();
    origin.beat();
    clock.advance(2000);
    await relay.exchange.fetchFrom(origin.peer, signal);
    clock.setBy(-86_400_000);
    clock.advance(3000);
    await reader.exchange.fetchFrom(relay.peer, signal);
    expect(reader.exchange.get(origin.peer)).toMatchObject({ ...STATUS.load, ageMs: 5000 });
  });

  it('does not become younger when it or an earlier one is replayed', async () => {
    const { clock, origin, reader, receive } = await createTrio();
    const [earlier, last] = [origin.beat(), origin.beat()];
    await receive(last);
    clock.advance(60_000);
    for (const token of [last, earlier]) await receive(token);
    expect(reader.exchange.get(origin.peer)?.ageMs).toBe(60_000);
  });

  it('is dropped if it was altered, or signed for another network or by a non-member', async () => {
    const { clock, createKey, origin, reader, receive } = await createTrio();
    const sign = (signer: NodeKey, name: string) =>
      new OwnAnnouncementSigner({ signer, clock }, { network: name }).signHeartbeat(STATUS, CLAIM).token;
    const [head, , signature] = origin.beat().split('.');
    const [, body] = origin.beat().split('.');
    const stranger = await createKey();
    for (const token of [`${head}.${body}.${signature}`, sign(origin.key, 'other'), sign(stranger, network)])
      await receive(token);
    expect([origin.peer, stranger.peerId].map((peer) => reader.exchange.get(peer))).toEqual([undefined, undefined]);
    await receive(origin.beat());
    expect(reader.exchange.get(origin.peer)).toBeDefined();
  });
});

describe('a later heartbeat', () => {
  const BUSY = { ...STATUS, freeBytes: 9e8, load: { slots: 7, freeSlots: 1, running: 6, queued: 4, atRiskBytes: 123 } };

  it('passes a relay without the unchanged status, also after a missed one', async () => {
    const { clock, origin, relay, reader } = await createTrio();
    for (const status of [STATUS, STATUS, BUSY]) {
      clock.advance(10_000);
      origin.beat(status);
      await relay.exchange.fetchFrom(origin.peer, signal);
      if (status === BUSY || relay.responses.length === 0) await reader.exchange.fetchFrom(relay.peer, signal);
    }
    expect(reader.exchange.get(origin.peer)).toEqual({ state: 'serving', ...BUSY.load, freeBytes: 9e8, ageMs: 0 });
    expect(JSON.stringify(relay.responses.at(-1)?.value).length).toBeLessThan(200);
  });

  it('arrives whole if the caller missed a change', async () => {
    const { clock, origin, reader } = await createTrio();
    origin.beat();
    await reader.exchange.fetchFrom(origin.peer, signal);
    origin.change({ ...STATUS, state: 'draining' });
    clock.advance(10_000);
    origin.beat({ ...BUSY, state: 'draining' });
    await reader.exchange.fetchFrom(origin.peer, signal);
    expect(reader.exchange.get(origin.peer)).toMatchObject({ state: 'draining', queued: 4, ageMs: 0 });
  });

  it('is dropped if a relay altered the load', async () => {
    const { clock, origin, reader, receive } = await createTrio();
    await receive(origin.beat());
    clock.advance(10_000);
    const renewal = toHeartbeatRenewal(origin.signer.signHeartbeat(BUSY, CLAIM)) as HeartbeatRenewal;
    await receive(renewal.with(2, 0) as HeartbeatRenewal);
    expect(reader.exchange.get(origin.peer)).toMatchObject({ ...STATUS.load, ageMs: 10_000 });
    await receive(renewal);
    expect(reader.exchange.get(origin.peer)).toMatchObject(BUSY.load);
  });

  it('is asked for only after an interval or a change', async () => {
    const { clock, origin, relay, reader } = await createTrio();
    for (const source of [origin, relay]) {
      source.beat();
      await reader.exchange.fetchFrom(source.peer, signal);
    }
    clock.advance(9000);
    expect(reader.exchange.takeDueSource()).toBeUndefined();
    origin.change({ ...STATUS, state: 'draining' });
    expect(reader.exchange.takeDueSource()).toBeDefined();
    await reader.exchange.fetchFrom(origin.peer, signal);
    expect(reader.exchange.get(origin.peer)?.state).toBe('draining');
  });
});

it.each([2, 5, 30])('among %i members, no heartbeat gets three intervals old', async (count) => {
  const { clock, nodes } = await createMembers(count);
  const intervalMs = getHeartbeatIntervalMs(count);
  const intervalSeconds = intervalMs / 1000;
  let oldestMs = 0;
  for (let second = 0; second < 5 * intervalSeconds; second++) {
    for (const [index, { beat }] of nodes.entries()) if (second % intervalSeconds === index) beat();
    await Promise.all(
      nodes.map(async ({ exchange }) => {
        const source = exchange.takeDueSource();
        if (source !== undefined) await exchange.fetchFrom(source, signal);
      }),
    );
    clock.advance(1000);
    if (second < 3 * intervalSeconds) continue;
    const ages = nodes.flatMap(({ exchange }) => nodes.map(({ peer }) => exchange.get(peer)?.ageMs ?? Infinity));
    oldestMs = Math.max(oldestMs, ...ages);
  }
  expect(oldestMs).toBeLessThan(3 * intervalMs);
});
