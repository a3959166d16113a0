import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import {
  type DialableMemberNode,
  type LostPeerConnection,
  PeerConnectionManager,
} from '../../../../node/peers/contacts.js';
import { dialOnDemand } from '../../../../node/peers/dial-on-demand.js';
import { yieldToEventLoop } from '../../../../protocol/runtime/clock.js';
import { silentLogger } from '../../../../protocol/runtime/logging/logger.js';
import type { P2pByteStream, P2pHost } from '../../../../protocol/runtime/p2p/host.js';
import { raceWithAbortSignal } from '../../../../protocol/runtime/waiting/deadline.js';
import { createDeferred } from '../../../../protocol/runtime/waiting/deferred.js';
import { advanceClockUntil, constantRandom } from '../../../fixtures/node/network/drain/fixture.js';
import { ManualClock } from '../../../support/manual-clock.js';

const peers = Array.from({ length: 300 }, (_, index) => `peer${Math.imul(index + 1, 0x9e3779b1) >>> 0}`);

class FakeHost implements Pick<P2pHost, 'connect' | 'disconnect' | 'isConnected' | 'onPeer' | 'peerId' | 'openStream'> {
  readonly peerId = 'self';
  readonly connected = new Set<string>();
  readonly dialled: string[] = [];
  readonly down = new Set<string>();
  /** Peers whose machines are off, so that a dial only ends by timeout. */
  readonly silent = new Set<string>();
  private listener: (event: { peer: string; connected: boolean }) => void = () => {};

  async connect(peer: string, _: readonly string[], signal: AbortSignal): Promise<void> {
    this.dialled.push(peer);
    if (this.silent.has(peer)) await raceWithAbortSignal(new Promise(() => {}), signal);
    if (this.down.has(peer)) throw new Error('no way', { cause: Object.assign(new Error(), { code: 'ECONNREFUSED' }) });
    this.turn(peer, true);
  }

  async disconnect(peer: string): Promise<void> {
    this.turn(peer, false);
  }

  async openStream(peer: string): Promise<P2pByteStream> {
    if (!this.connected.has(peer)) throw new Error('not connected');
    return { closed: false } as P2pByteStream;
  }

  isConnected(peer: string): boolean {
    return this.connected.has(peer);
  }

  onPeer(listener: (event: { peer: string; connected: boolean }) => void): () => void {
    this.listener = listener;
    return () => {};
  }

  turn(peer: string, connected: boolean): void {
    if (connected) this.connected.add(peer);
    else this.connected.delete(peer);
    this.listener({ peer, connected });
  }
}

describe('a node among three hundred', () => {
  let host: FakeHost;
  let clock: ManualClock;
  let contacts: PeerConnectionManager;
  let changes = 0;
  const signal = new AbortController().signal;
  const members = (): DialableMemberNode[] =>
    peers.map((peer) => ({ peer, domain: peer, isWell: true, addresses: ['/ip4/127.0.0.1/tcp/1'] }));
  const nonContact = () => peers.find((peer) => !contacts.contacts.has(peer)) as string;
  const anyContact = () => [...contacts.contacts][0] as string;

  beforeEach(async () => {
    host = new FakeHost();
    clock = new ManualClock();
    contacts = new PeerConnectionManager({
      ...{
        host,
        clock,
        members,
        random: constantRandom,
        log: silentLogger,
        domain: () => 'own',
        onChange: () => changes++,
      },
    });
    await contacts.start();
    await advanceClockUntil(clock, () => host.connected.size === 50);
  });
  afterEach(() => contacts.stop());

  it('maintains fifty connections, dials other members on demand, and closes those connections when idle', async () => {
    const other = nonContact();
    expect(contacts.canReach(other)).toBe(true);
    const reaching = dialOnDemand(host as unknown as P2pHost, () => contacts);
    const stream = await reaching.openStream(other, '/galaxy/blob/1', signal);
    expect(host.connected.has(other)).toBe(true);
    clock.advance(600_000);
    expect(host.connected.has(other), 'a transfer may take long').toBe(true);
    Object.assign(stream, { closed: true });
    while (host.connected.has(other)) clock.advance(10_000);
    expect(host.connected.size).toBe(50);
    // A connection opened by the other side is that peer's contact connection, so it stays open.
    host.turn(other, true);
    clock.advance(3_600_000);
    expect(host.connected.has(other)).toBe(true);
  });

  it('treats a member as unreachable for a while after a failed dial', async () => {
    const other = nonContact();
    host.down.add(other);
    await expect(contacts.reach(other, signal)).rejects.toThrow('no way');
    expect(contacts.canReach(other)).toBe(false);
    clock.advance(10_000);
    expect(contacts.canReach(other)).toBe(true);
  });

  it('reports a lost contact once, and whether the connection was refused', async () => {
    const lost: LostPeerConnection[] = [];
    contacts.onLost((one) => lost.push(one));
    const contact = anyContact();
    host.turn(contact, false);
    await advanceClockUntil(clock, () => host.connected.has(contact));
    expect(lost).toEqual([]);
    host.down.add(contact);
    host.turn(contact, false);
    const before = host.dialled.length;
    await advanceClockUntil(clock, () => host.dialled.length > before + 3);
    expect(lost).toEqual([{ peer: contact, isRefused: true }]);
    expect(contacts.canReach(contact)).toBe(false);
    // Another member is added as a replacement contact.
    expect(contacts.contacts.size).toBe(51);
  });

  it('treats a member as reachable after an idle disconnect, and also closes the next on-demand connection', async () => {
    const other = nonContact();
    for (let round = 0; round < 2; round++) {
      await contacts.reach(other, signal);
      for (let second = 0; second < 400 && host.connected.has(other); second++) clock.advance(1000);
      expect(host.connected.has(other)).toBe(false);
    }
    host.turn(other, true);
    host.turn(other, false);
    expect(contacts.canReach(other)).toBe(true);
  });

  it('counts one failure for a dial shared by many callers, and notifies when a retry is allowed', async () => {
    const other = nonContact();
    host.down.add(other);
    await Promise.allSettled(Array.from({ length: 10 }, () => contacts.reach(other, signal)));
    const before = changes;
    clock.advance(2000);
    expect(contacts.canReach(other)).toBe(true);
    expect(changes).toBe(before + 1);
  });

  it('detects an offline machine even if the caller aborted the dial', async () => {
    const other = nonContact();
    host.silent.add(other);
    await expect(contacts.reach(other, AbortSignal.abort(new Error('impatient')))).rejects.toThrow('impatient');
    await advanceClockUntil(clock, () => !contacts.canReach(other));
  });

  it('detects a dead contact immediately while dials to thirty offline machines are pending', async () => {
    const lost: LostPeerConnection[] = [];
    contacts.onLost((one) => lost.push(one));
    const all = [...contacts.contacts];
    const dead = all.at(-1) as string;
    host.down.add(dead);
    for (const peer of all.slice(0, 30)) host.silent.add(peer);
    for (const peer of [...host.silent, dead]) host.turn(peer, false);
    await advanceClockUntil(clock, () => lost.length > 0);
    expect(lost).toEqual([{ peer: dead, isRefused: true }]);
  });
});

describe('the pace of dials among twenty contacts', () => {
  let contacts: PeerConnectionManager;
  afterEach(() => contacts.stop());

  async function start({ lagMs = 0, count = 20, registration = Promise.resolve() }) {
    const host = new FakeHost();
    const state = { lagMs, count };
    const clock = Object.assign(new ManualClock(), { lagMs: () => state.lagMs });
    const members = () =>
      peers
        .slice(0, state.count)
        .map((peer) => ({ peer, domain: peer, isWell: true, addresses: ['/ip4/127.0.0.1/tcp/1'] }));
    const rest = { random: constantRandom, log: silentLogger, domain: () => 'own', onChange: () => {} };
    contacts = new PeerConnectionManager({ host, clock, members, ...rest });
    contacts.holdDialsUntil(registration);
    await contacts.start();
    const pass = async (ms: number) => {
      for (let passed = 0; passed <= ms; passed += 100) {
        await yieldToEventLoop();
        clock.advance(100);
      }
    };
    return { host, state, pass };
  }

  it.each([
    [20, 0],
    [4, 4],
  ])('with %i contacts, a starting node dials %i before it has registered', async (count, dialled) => {
    const { ended, end } = createDeferred();
    const { host, pass } = await start({ count, registration: ended });
    await pass(3000);
    expect(host.dialled).toHaveLength(dialled);
    end();
    await pass(1000);
    expect(host.connected.size).toBe(count);
  });

  it('a lagging node dials a few at once, others when it needs them, and all once it has recovered', async () => {
    const { host, state, pass } = await start({ lagMs: 5000 });
    await pass(5000);
    expect(host.connected.size).toBe(4);
    expect(contacts.isConnecting).toBe(true);
    const needed = peers[19] as string;
    expect(contacts.canReach(needed)).toBe(true);
    await contacts.reach(needed, new AbortController().signal);
    expect(host.connected.has(needed)).toBe(true);
    state.lagMs = 0;
    await pass(3000);
    expect(host.connected.size).toBe(20);
    expect(contacts.isConnecting).toBe(false);
  });

  it('a lagging node that needs all its contacts dials four at a time, and none for a caller that gave up', async () => {
    const { host, pass } = await start({ lagMs: 5000, registration: createDeferred().ended });
    await pass(100);
    const caller = new AbortController();
    const reached = Promise.allSettled(peers.slice(0, 20).map((peer) => contacts.reach(peer, caller.signal)));
    caller.abort();
    await reached;
    await pass(100);
    expect(host.dialled).toHaveLength(4);
    await Promise.all(peers.slice(0, 20).map((peer) => contacts.reach(peer, new AbortController().signal)));
    expect(host.connected.size).toBe(20);
  });

  it('a postponed contact is unreachable during the backoff after a failed dial', async () => {
    const { host, pass } = await start({ lagMs: 5000 });
    await pass(1000);
    const down = peers[19] as string;
    host.down.add(down);
    await expect(contacts.reach(down, new AbortController().signal)).rejects.toThrow('no way');
    expect(contacts.canReach(down)).toBe(false);
    await pass(3000);
    expect(contacts.canReach(down)).toBe(true);
  });

  it('a member that arrives gets time to dial first, and is dialled if it does not', async () => {
    const { host, state, pass } = await start({});
    await pass(1000);
    state.count += 1;
    contacts.choose();
    await pass(1500);
    expect(host.connected.size).toBe(20);
    await pass(10_000);
    expect(host.connected.size).toBe(21);
  });
});
