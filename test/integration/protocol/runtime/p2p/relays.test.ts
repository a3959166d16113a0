/** Real hosts that connect through a relay. */
import { randomBytes } from 'node:crypto';
import { afterEach, expect, it, vi } from 'vitest';
import { FastTransferChannel } from '../../../../../protocol/blobs/fast-channel.js';
import { type Clock, systemClock } from '../../../../../protocol/runtime/clock.js';
import { silentLogger } from '../../../../../protocol/runtime/logging/logger.js';
import { CIRCUIT_HOP } from '../../../../../protocol/runtime/p2p/circuit-messages.js';
import type { CircuitRelayPolicy, P2pHost } from '../../../../../protocol/runtime/p2p/host.js';
import { ANY_RELAY_ADDRESS, getRouteTo } from '../../../../../protocol/runtime/p2p/routes.js';
import { systemRandom } from '../../../../../protocol/runtime/random.js';
import {
  AllowListGate,
  connect,
  echo,
  GossipCollector,
  hangTimeoutSignal,
  publishUntilDone,
  serveEcho,
  TestHostPool,
  waitForDisconnect,
} from '../../../../fixtures/protocol/runtime/p2p/fixture.js';
import { HANG_MS } from '../../../../support/deadlines.js';

type HostOptions = Parameters<TestHostPool['start']>[0];

const OPEN_RELAY: CircuitRelayPolicy = { admits: () => true, bytesPerSecond: () => null };
const hosts = new TestHostPool();
afterEach(() => hosts.stop());

/** Starts a relay, and two hosts that are connected only to it. */
async function startTriangle(relayOptions: HostOptions = {}, endOptions: HostOptions = {}) {
  const relay = await hosts.start({ relay: OPEN_RELAY, ...relayOptions });
  const startEnd = async (options = endOptions) => {
    const end = await hosts.start({ listen: [], lastResort: relay.peerId, ...options });
    await serveEcho(end);
    await connect(end, relay);
    return end;
  };
  return { relay, a: await startEnd(), b: await startEnd(), startEnd };
}

const dialRelayed = (from: P2pHost, to: P2pHost) => from.connect(to.peerId, [ANY_RELAY_ADDRESS], hangTimeoutSignal());
const circuitsOf = (relay: P2pHost) => relay.figures?.()?.relay?.circuits;
const eventually = <T>(read: () => T) => expect.poll(read, { timeout: HANG_MS });

it('carries streams of any size both ways, without a fast channel', async () => {
  const { relay, a, b } = await startTriangle({}, { fastLane: true });
  await dialRelayed(a, b);
  const data = randomBytes(8 << 20);
  const echoes = await Promise.all([echo(a, b.peerId, data), echo(b, a.peerId, data)]);
  expect(echoes.map((back) => back.equals(data))).toEqual([true, true]);
  expect([getRouteTo(a, b.peerId), getRouteTo(b, a.peerId)]).toEqual(['relay', 'relay']);
  expect(relay.figures?.()?.relay?.bytes).toBeGreaterThan(4 * data.length);
  expect([a.carriesCircuits?.(relay.peerId), relay.carriesCircuits?.(b.peerId)]).toEqual([true, true]);
  const channel = new FastTransferChannel({ host: a, clock: systemClock, random: systemRandom, log: silentLogger });
  expect([channel.mayOpen(relay.peerId), channel.mayOpen(b.peerId)]).toEqual([true, false]);
  await a.disconnect(b.peerId);
  await waitForDisconnect(b, a.peerId);
  await eventually(() => circuitsOf(relay)).toBe(0);
});

it('forwards only ciphertext', async () => {
  const { relay, a, b } = await startTriangle();
  // The relay's stream to the target carries both directions, after the relay has decrypted its own connections.
  const seen = { sent: [] as Buffer[], returned: [] as Buffer[] };
  const open = relay.openStream.bind(relay);
  vi.spyOn(relay, 'openStream').mockImplementation(async (...args) => {
    const stream = await open(...args);
    const [write, source] = [stream.write.bind(stream), stream.source.bind(stream)];
    stream.write = (bytes) => {
      seen.sent.push(Buffer.from(bytes));
      return write(bytes);
    };
    stream.source = async function* (...given) {
      for await (const bytes of source(...given)) {
        seen.returned.push(Buffer.from(bytes));
        yield bytes;
      }
    };
    return stream;
  });
  await dialRelayed(a, b);
  const secret = 'reads of patient 17\n';
  const data = Buffer.from(secret.repeat(5000));
  expect((await echo(a, b.peerId, data)).equals(data)).toBe(true);
  for (const bytes of Object.values(seen).map((parts) => Buffer.concat(parts))) {
    expect(bytes.length).toBeGreaterThan(data.length);
    // Only the negotiation of the encryption is readable.
    expect([bytes.includes('/noise'), bytes.includes(secret)]).toEqual([true, false]);
  }
});

it('serves only admitted peers, and ends the circuits of a peer that it disconnects', async () => {
  const members = new AllowListGate();
  const { relay, a, b, startEnd } = await startTriangle({
    relay: { ...OPEN_RELAY, admits: (peer) => members.admits(peer) },
  });
  const other = await startEnd();
  members.admit(a.peerId, b.peerId);
  await expect(dialRelayed(other, a)).rejects.toThrow('does not admit');
  await expect(dialRelayed(a, other)).rejects.toThrow('does not admit');
  await dialRelayed(a, b);
  await relay.disconnect(b.peerId);
  await Promise.all([waitForDisconnect(a, b.peerId), waitForDisconnect(b, a.peerId)]);
  await expect(dialRelayed(a, b)).rejects.toThrow('not connected to the relay');
});

it("applies the target's gate, and reports a target or a relay of an older release", async () => {
  const { relay, a, startEnd } = await startTriangle();
  const gate = new AllowListGate();
  gate.admit(relay.peerId);
  await expect(dialRelayed(a, await startEnd({ gate }))).rejects.toThrow('did not accept');
  const older = await hosts.start();
  await connect(older, relay);
  await expect(dialRelayed(a, older)).rejects.toThrow('did not accept');
  const lonely = await hosts.start({ lastResort: older.peerId });
  await connect(lonely, older);
  await expect(dialRelayed(lonely, relay)).rejects.toThrow('no relay is available');
});

it("answers a reservation and an oversized message in the specification's format", async () => {
  const { relay, a } = await startTriangle();
  const send = async (...bytes: number[]) => {
    const stream = await a.openStream(relay.peerId, CIRCUIT_HOP.protocol, hangTimeoutSignal());
    await stream.write(Uint8Array.from(bytes));
    const received: number[] = [];
    for await (const part of stream.source()) received.push(...part);
    return received;
  };
  // Type RESERVE gets type STATUS with status 401, UNEXPECTED_MESSAGE.
  expect(await send(2, 0x08, 0)).toEqual([5, 0x08, 2, 0x28, 0x91, 0x03]);
  await expect(send(0xff, 0xff, 0x7f)).rejects.toMatchObject({ code: 'stream/closed' });
});

it('holds data back until the bandwidth limit allows it', async () => {
  // The relay's time passes only when it waits, and then at once.
  let now = 0;
  const after: Clock['after'] = (ms, run) => {
    if (ms >= 1000) return systemClock.after(ms, run);
    const due = now + ms;
    return systemClock.after(0, () => {
      now = Math.max(now, due);
      run();
    });
  };
  const { a, b } = await startTriangle({
    clock: { now: systemClock.now, every: systemClock.every, after, monotonic: () => now },
    relay: { ...OPEN_RELAY, bytesPerSecond: () => 2_000_000 },
  });
  await dialRelayed(a, b);
  await echo(a, b.peerId, randomBytes(2_000_000));
  expect(Math.round(now / 200) * 200).toBe(2000);
});

it('prefers a member that relays to the last resort', async () => {
  const { relay, a, b } = await startTriangle();
  const member = await hosts.start({ relay: OPEN_RELAY });
  await Promise.all([connect(a, member), connect(b, member)]);
  await eventually(async () => {
    await a.disconnect(b.peerId);
    await dialRelayed(a, b);
    return a.remoteAddress(b.peerId);
  }).toContain(member.peerId);
  await relay.stop();
  expect(String(await echo(a, b.peerId, Buffer.from('still here')))).toBe('still here');
});

it('moves to a direct connection, closes the idle circuit, and keeps gossiping', async () => {
  // Shortens the wait before a replaced connection is closed.
  const after: Clock['after'] = (ms, run) => systemClock.after(ms === 10_000 ? 1000 : ms, run);
  const clock = { now: systemClock.now, monotonic: systemClock.monotonic, every: systemClock.every, after };
  const { relay, a, b } = await startTriangle({}, { gossip: true, listen: ['/ip4/127.0.0.1/tcp/0'], clock });
  const [atA, atB] = [new GossipCollector(a, 'news'), new GossipCollector(b, 'news')];
  const gossip = (word: string) => {
    const heard = (at: GossipCollector) => at.until((all) => all.some(({ text }) => text.startsWith(word)));
    return Promise.all([publishUntilDone(a, 'news', word, heard(atB)), publishUntilDone(b, 'news', word, heard(atA))]);
  };
  await dialRelayed(a, b);
  await gossip('relayed');
  const events: boolean[] = [];
  a.onPeer(({ connected }) => events.push(connected));
  await b.improveRoute?.(a.peerId, [...a.addresses(), ANY_RELAY_ADDRESS], hangTimeoutSignal());
  expect(getRouteTo(b, a.peerId)).toBe('tcp');
  await eventually(() => circuitsOf(relay)).toBe(0);
  await gossip('direct');
  expect(events).toEqual([]);
});
