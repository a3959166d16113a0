import { afterEach, describe, expect, it } from 'vitest';
import { sleep, systemClock } from '../../../../../protocol/runtime/clock.js';
import { NodeKey } from '../../../../../protocol/trust/identity.js';
import {
  AllowListGate,
  connect,
  GossipCollector,
  HOST_IMPLEMENTATIONS,
  hangTimeoutSignal,
  publishUntilDone,
  TestHostPool,
  waitForDisconnect,
} from '../../../../fixtures/protocol/runtime/p2p/fixture.js';

const TOPIC = '/galaxy/test/changes/1';
const hosts = new TestHostPool();

afterEach(() => hosts.stop());

/** Publishes from every peer until each one has received a message from all the others. */
async function expectGossipDelivered(
  peers: readonly { host: Awaited<ReturnType<TestHostPool['start']>>; ear: GossipCollector }[],
  prefix: string,
) {
  const allReceived = Promise.all(
    peers.map(({ host, ear }) =>
      ear.until((received) =>
        peers.every(
          (other) =>
            other.host === host ||
            received.some((message) => message.from === other.host.peerId && message.text.startsWith(prefix)),
        ),
      ),
    ),
  ).then(() => {});
  await Promise.all(peers.map(({ host }) => publishUntilDone(host, TOPIC, prefix, allReceived)));
}

describe.each(HOST_IMPLEMENTATIONS)('connection gating with %s', (_name, createHost) => {
  const hosts = new TestHostPool(createHost);
  afterEach(() => hosts.stop());

  it('an unknown peer that dials a member gets a refusal error', async () => {
    const gate = new AllowListGate();
    const member = await hosts.start({ gate, gossip: true });
    const stranger = await hosts.start({ gossip: true });
    await expect(connect(stranger, member)).rejects.toMatchObject({ code: 'host/refused' });
    expect(member.isConnected(stranger.peerId)).toBe(false);
  });

  it('an unknown peer is not dialled', async () => {
    const member = await hosts.start({ gate: new AllowListGate() });
    const stranger = await hosts.start();
    await expect(connect(member, stranger)).rejects.toMatchObject({ code: 'host/not-admitted' });
    expect(stranger.connectedPeers()).toEqual([]);
  });

  it('a peer whose key differs from the dialled peer id is rejected', async () => {
    const [a, b] = await hosts.members(2);
    const other = await NodeKey.generate();
    const gateOpen = await hosts.start();
    const addresses = (b?.addresses() ?? []).map((address) => address.split('/p2p/')[0] as string);
    await expect(gateOpen.connect(other.peerId, addresses, hangTimeoutSignal())).rejects.toMatchObject({
      code: 'host/unreachable',
    });
    expect(a?.connectedPeers()).toEqual([]);
  });

  it('an address with no listener is reported as unreachable', async () => {
    const [a, b] = await hosts.members(2);
    const addresses = b?.addresses() ?? [];
    await b?.stop();
    await expect(a?.connect(b?.peerId ?? '', addresses, hangTimeoutSignal())).rejects.toMatchObject({
      code: 'host/unreachable',
    });
  });

  it('an invalid address, or one of another peer, is rejected before dialling', async () => {
    const [a, b] = await hosts.members(2);
    for (const address of ['not an address', `/ip4/127.0.0.1/tcp/1/p2p/${a?.peerId}`]) {
      await expect(a?.connect(b?.peerId ?? '', [address], hangTimeoutSignal())).rejects.toMatchObject({
        code: 'host/bad-address',
      });
    }
  });

  it('members connect, concurrent callers share one dial, and each side identifies the other by key', async () => {
    const [a, b] = await hosts.members(2);
    if (a === undefined || b === undefined) throw new Error('two hosts');
    await Promise.all(Array.from({ length: 8 }, () => connect(a, b)));
    expect([a.connectedPeers(), b.connectedPeers()]).toEqual([[b.peerId], [a.peerId]]);
    expect(b.remoteAddress(a.peerId)).toMatch(/^\/ip4\/127\.0\.0\.1\/tcp\/\d+/);
  });

  it('a caller with another address is not failed by the dial in progress', async () => {
    const [a, b] = await hosts.members(2);
    if (a === undefined || b === undefined) throw new Error('two hosts');
    const stale = a.connect(b.peerId, ['/ip4/127.0.0.1/tcp/1'], AbortSignal.timeout(60_000));
    await Promise.all([connect(a, b), expect(stale).rejects.toMatchObject({ code: 'host/unreachable' })]);
  });

  it('two hosts that dial each other simultaneously both succeed', async () => {
    const [a, b] = await hosts.members(2);
    if (a === undefined || b === undefined) throw new Error('two hosts');
    await Promise.all([connect(a, b), connect(b, a)]);
    expect([a.isConnected(b.peerId), b.isConnected(a.peerId)]).toEqual([true, true]);
  });
});

it('both sides know the round-trip time, also the one that opens no stream', async () => {
  const [a, b] = await hosts.members(2);
  if (a === undefined || b === undefined) throw new Error('two hosts');
  expect(a.roundTripMs?.(b.peerId)).toBeUndefined();
  await b.handle('/test/1', { inboundStreamsMax: 8, outboundStreamsMax: 8 }, async () => {});
  await connect(a, b);
  // The first stream may end before the answer to the first ping has arrived.
  for (let count = 0; count < 2; count++) {
    const stream = await a.openStream(b.peerId, '/test/1', hangTimeoutSignal());
    await stream.closeWrite();
    for await (const _ of stream.source());
  }
  expect(a.roundTripMs?.(b.peerId)).toBeGreaterThanOrEqual(0);
  expect(b.roundTripMs?.(a.peerId)).toBeGreaterThanOrEqual(0);
});

describe('listen errors', () => {
  it('name a port that is already in use', async () => {
    const first = await hosts.start();
    const taken = (first.addresses()[0] as string).split('/p2p/')[0] as string;
    await expect(hosts.start({ listen: [taken] })).rejects.toMatchObject({
      code: 'host/port-taken',
      message: `The network address ${taken} is already in use.`,
      mend: expect.stringContaining('network.listen'),
    });
  });

  it("name a non-local address without quoting the library's message", async () => {
    await expect(hosts.start({ listen: ['/ip4/192.0.2.1/tcp/0'] })).rejects.toMatchObject({
      code: 'host/cannot-listen',
      message: 'Cannot listen on the network addresses /ip4/192.0.2.1/tcp/0: that is not an address of this machine.',
    });
  });
});

describe('gossip among members', () => {
  it('can be published by a host without peers', async () => {
    const [only] = await hosts.members(1, { gossip: true });
    if (only === undefined) throw new Error('one host');
    const ear = new GossipCollector(only, TOPIC);
    await only.publish(TOPIC, Buffer.from('anyone?'));
    expect(ear.texts).toEqual([]);
  });

  it.each([2, 3])('flows among %i hosts, and again after one reconnects', async (count) => {
    const members = await hosts.members(count, { gossip: true });
    const peers = members.map((host) => ({ host, ear: new GossipCollector(host, TOPIC) }));
    const [first, ...others] = members;
    if (first === undefined) throw new Error('a host');
    for (const other of others) await connect(other, first);
    await expectGossipDelivered(peers, 'before');

    await first.disconnect(others[0]?.peerId ?? '');
    await waitForDisconnect(others[0] as (typeof members)[0], first.peerId);
    await connect(others[0] as (typeof members)[0], first);
    await expectGossipDelivered(peers, 'after');
  });

  it.each([2, 3])('reaches a new member of %i that was not admitted at first', async (count) => {
    const gates = Array.from({ length: count }, () => new AllowListGate());
    const members = await Promise.all(gates.map((gate) => hosts.start({ gate, gossip: true })));
    const newcomer = members[count - 1] as (typeof members)[0];
    const first = members[0] as (typeof members)[0];
    // The new member admits all others, but none of them admits it yet.
    for (const [i, gate] of gates.entries()) {
      for (const member of members) if (i === count - 1 || member !== newcomer) gate.admit(member.peerId);
    }
    const peers = members.map((host) => ({ host, ear: new GossipCollector(host, TOPIC) }));
    for (const other of members.slice(1, -1)) await connect(other, first);
    await expect(connect(newcomer, first)).rejects.toMatchObject({ code: 'host/refused' });

    for (const gate of gates) gate.admit(newcomer.peerId);
    await connect(newcomer, first);
    await expectGossipDelivered(peers, 'joined');
  });

  it('flows again after a member restarted at another port', async () => {
    const gate = new AllowListGate();
    const key = await NodeKey.generate();
    const [a, b] = [await hosts.start({ gate, gossip: true }), await hosts.start({ gate, gossip: true, key })];
    gate.admit(a.peerId, b.peerId);
    const earA = new GossipCollector(a, TOPIC);
    await connect(b, a);
    await expectGossipDelivered(
      [
        { host: a, ear: earA },
        { host: b, ear: new GossipCollector(b, TOPIC) },
      ],
      'before',
    );
    await b.stop();
    await waitForDisconnect(a, b.peerId);
    const again = await hosts.start({ gate, gossip: true, key });
    await connect(again, a);
    await expectGossipDelivered(
      [
        { host: a, ear: earA },
        { host: again, ear: new GossipCollector(again, TOPIC) },
      ],
      'after',
    );
  });

  it('drops messages that the validator does not accept, and delivers the rest', async () => {
    const [a, b] = await hosts.members(2, { gossip: true });
    if (a === undefined || b === undefined) throw new Error('two hosts');
    new GossipCollector(a, TOPIC);
    const ear = new GossipCollector(b, TOPIC, (text) =>
      text.startsWith('evil') ? 'reject' : text.startsWith('old') ? 'ignore' : 'accept',
    );
    await connect(a, b);
    await publishUntilDone(
      a,
      TOPIC,
      'good',
      ear.until((received) => received.length > 0),
    );
    await a.publish(TOPIC, Buffer.from('evil'));
    await a.publish(TOPIC, Buffer.from('old'));
    await a.publish(TOPIC, Buffer.from('last'));
    await ear.until((received) => received.some((message) => message.text === 'last'));
    expect(ear.texts.filter((text) => !text.startsWith('good'))).toEqual(['last']);
  });

  it('ignores a peer that floods it with rejected messages', async () => {
    const [a, b] = await hosts.members(2, { gossip: true });
    if (a === undefined || b === undefined) throw new Error('two hosts');
    new GossipCollector(a, TOPIC);
    let rejected = 0;
    const ear = new GossipCollector(b, TOPIC, (text) => {
      if (!text.startsWith('evil')) return 'accept';
      rejected++;
      return 'reject';
    });
    await connect(a, b);
    await publishUntilDone(
      a,
      TOPIC,
      'good',
      ear.until((received) => received.length > 0),
    );
    await b.handle('/galaxy/test/1', { inboundStreamsMax: 1, outboundStreamsMax: 1 }, async () => {});
    let count = 0;
    const round = async () => {
      const before = rejected;
      for (let i = 0; i < 20; i++) await a.publish(TOPIC, Buffer.from(`evil ${count++}`));
      // Use a stream as a barrier: it arrives after the gossip sent earlier on the same connection.
      const stream = await a.openStream(b.peerId, '/galaxy/test/1', hangTimeoutSignal());
      for await (const _ of stream.source()) throw new Error('nothing was to come');
      await stream.closeWrite();
      return rejected - before;
    };
    // Peer scores are evaluated once per second.
    for (let quiet = 0; quiet < 3 && count < 4000;) {
      quiet = (await round()) === 0 ? quiet + 1 : 0;
      await sleep(systemClock, 100);
    }
    expect(rejected).toBeGreaterThan(0);
    expect(count).toBeLessThan(4000);
  });

  it('does not send a message over the size limit', async () => {
    const [a] = await hosts.members(1, { gossip: true });
    await expect(a?.publish(TOPIC, Buffer.alloc(17 * 1024))).rejects.toThrow(/must not exceed/);
  });
});
