import { once } from 'node:events';
import { type AddressInfo, connect, createServer, type Server, type Socket } from 'node:net';
import { connect as connectTls } from 'node:tls';
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import { yieldToEventLoop } from '../../../../../protocol/runtime/clock.js';
import { selectFastChannelAddress } from '../../../../../protocol/runtime/p2p/channel-address.js';
import {
  FAST_CHANNEL_AUTH_TIMEOUT_MS,
  FAST_CHANNEL_PRE_AUTH_SOCKETS_MAX,
  TlsFastChannelTransport,
} from '../../../../../protocol/runtime/p2p/channel-sockets.js';
import { createLibp2pNode } from '../../../../../protocol/runtime/p2p/libp2p-node.js';
import { allowAllPeersGate } from '../../../../../protocol/trust/gater.js';
import { NodeKey } from '../../../../../protocol/trust/identity.js';
import { FrameReader } from '../../../../../protocol/wire/bulk.js';
import { generateTestBytes, MiB } from '../../../../fixtures/protocol/blobs/fixture.js';
import { hangTimeoutSignal } from '../../../../fixtures/protocol/runtime/p2p/fixture.js';
import { HANG_MS } from '../../../../support/deadlines.js';
import { ManualClock } from '../../../../support/manual-clock.js';

const PASS = { name: 'a name', key: generateTestBytes(32) };

let clock: ManualClock;
let server: Server;
let port: number;
let listener: TlsFastChannelTransport;
let dialler: TlsFastChannelTransport;

beforeEach(async () => {
  clock = new ManualClock();
  const connectionsTo = () => [{ address: `/ip4/127.0.0.1/tcp/${port}`, isOutbound: true }];
  [listener, dialler] = [
    new TlsFastChannelTransport({ clock, connectionsTo }),
    new TlsFastChannelTransport({ clock, connectionsTo }),
  ];
  server = createServer((socket) => listener.sort(socket, (other) => other.pipe(other)));
  await once(server.listen(0, '127.0.0.1'), 'listening');
  ({ port } = server.address() as AddressInfo);
});

afterEach(() => {
  listener.stop();
  dialler.stop();
  server.close();
});

const dial = (pass = PASS) => dialler.dial('here', 'test', { ...pass, addresses: [] }, hangTimeoutSignal());
const closed = (socket: Socket) => new Promise((resolve) => socket.on('error', () => {}).on('close', resolve));

describe('the port of a host', () => {
  it('accepts a pre-shared key exactly once, even after failed attempts', async () => {
    const { arrived } = listener.expect('there', 'test', PASS);
    await expect(dial({ ...PASS, key: generateTestBytes(32, 2) })).rejects.toThrow();
    await expect(dial({ ...PASS, name: 'another' })).rejects.toThrow();
    await closed(connectTls({ port, host: '127.0.0.1', rejectUnauthorized: false }));
    expect(listener.counts.opened.accepted).toBe(0);
    await dial();
    expect((await arrived).remotePeer).toBe('there');
    listener.expect('somebody else', 'test', { name: 'another', key: generateTestBytes(32, 3) });
    await expect(dial()).rejects.toThrow();
    expect(listener.counts).toMatchObject({ opened: { accepted: 1 }, refused: 4 });
  });

  it('rejects a withdrawn key', async () => {
    listener.expect('there', 'test', PASS).withdraw();
    await expect(dial()).rejects.toThrow();
  });

  it('passes non-TLS connections on unchanged', async () => {
    const socket = connect(port, '127.0.0.1');
    socket.write('\u0013/multistream');
    expect(String(await once(socket, 'data'))).toBe('\u0013/multistream');
    socket.destroy();
  });

  it('drops a connection whose first byte arrives after libp2p has stopped listening', async () => {
    const waiting: { socket: Socket; handOn: (socket: Socket) => void }[] = [];
    const node = await createLibp2pNode(
      { key: await NodeKey.generate(), gate: allowAllPeersGate },
      { listen: ['/ip4/127.0.0.1/tcp/0'], announce: [], keptPorts: undefined, gossip: false, dht: false },
      (socket, handOn) => waiting.push({ socket, handOn }),
    );
    await node.start();
    const ended = closed(connect(Number(String(node.getMultiaddrs()[0]).split('/')[4]), '127.0.0.1'));
    await vi.waitFor(() => expect(waiting).toHaveLength(1), HANG_MS);
    for (const { socket } of waiting) socket.destroy();
    await Promise.all([ended, node.stop()]);
    for (const { socket, handOn } of waiting) expect(() => handOn(socket)).not.toThrow();
  });

  it('limits the number and lifetime of unauthenticated sockets, without affecting open channels', async () => {
    const silent: Promise<unknown>[] = [];
    for (let count = 0; count < FAST_CHANNEL_PRE_AUTH_SOCKETS_MAX; count++) {
      silent.push(closed(connect(port, '127.0.0.1')));
      await once(server, 'connection');
    }
    const { arrived } = listener.expect('there', 'test', PASS);
    const channel = await dial();
    await silent[0];
    const reader = new FrameReader(await arrived);
    clock.advance(FAST_CHANNEL_AUTH_TIMEOUT_MS);
    await Promise.all(silent);
    await channel.write(Uint8Array.of(7));
    expect([...(await reader.readExactly(1))]).toEqual([7]);
  });
});

describe.each(['dialled', 'accepted'])('a fast transfer channel that was %s', (side) => {
  async function ends() {
    const { arrived } = listener.expect('there', 'test', PASS);
    const [dialled, accepted] = [await dial(), await arrived];
    return side === 'dialled'
      ? { reading: dialled, writing: accepted, counts: dialler.counts }
      : { reading: accepted, writing: dialled, counts: listener.counts };
  }

  it('buffers little for a paused reader, and reuses only buffers that were released', async () => {
    const { reading, writing, counts } = await ends();
    const bytes = generateTestBytes(12 * MiB);
    const written = writing.write(bytes).then(() => writing.closeWrite());
    await vi.waitFor(() => expect(counts.bytes.received).toBeGreaterThanOrEqual(2 * MiB), HANG_MS);
    for (let turn = 0; turn < 100; turn++) await yieldToEventLoop();
    expect(counts.bytes.received).toBeLessThan(3 * MiB);
    const reader = new FrameReader(reading);
    const kept = await reader.readExactly(100);
    const memory = new Set<ArrayBufferLike>();
    let at = kept.length;
    for await (const part of reader.rest()) {
      expect(Buffer.compare(part, bytes.subarray(at, at + part.length))).toBe(0);
      at += part.length;
      memory.add(part.buffer);
      reader.giveBack([part]);
    }
    await written;
    expect([at, Buffer.compare(kept, bytes.subarray(0, 100))]).toEqual([bytes.length, 0]);
    expect(memory.size).toBeLessThan(8);
    // The other direction is still open.
    await reading.write(Uint8Array.of(7));
    await reading.closeWrite();
    expect([...(await new FrameReader(writing).readExactly(1))]).toEqual([7]);
    expect(await Promise.all([reading.ended, writing.ended])).toEqual([undefined, undefined]);
  });
});

describe('the address for a fast transfer channel', () => {
  const inbound = [{ address: '/ip4/192.0.2.1/tcp/50000/p2p/Peer', isOutbound: false }];

  it('is the previously dialled address, regardless of what the peer announces', () => {
    const connections = [...inbound, { address: '/dns4/a.example/tcp/4070/p2p/Peer', isOutbound: true }];
    expect(selectFastChannelAddress(connections, ['/ip4/192.0.2.1/tcp/22'])).toEqual({ host: 'a.example', port: 4070 });
  });

  it('is the source host of an inbound connection, at the port announced for that host', () => {
    const announced = ['/ip4/192.0.2.2/tcp/1', '/ip4/192.0.2.1/tcp/4072/p2p/Peer'];
    expect(selectFastChannelAddress(inbound, announced)).toEqual({ host: '192.0.2.1', port: 4072 });
  });

  it('is never any other address', () => {
    const announced = ['/ip4/192.0.2.2/tcp/1', '/dns4/a.example/tcp/1', '/ip4/192.0.2.1/tcp/65536', '/unix/a', ''];
    expect(selectFastChannelAddress(inbound, announced)).toBeUndefined();
    expect(selectFastChannelAddress([], ['/ip4/192.0.2.1/tcp/4072'])).toBeUndefined();
  });
});
