/** Large HTTP bodies through a real proxy, real libp2p hosts and real TLS channels. */

import { createCipheriv } from 'node:crypto';
import { once } from 'node:events';
import http from 'node:http';
import type { AddressInfo } from 'node:net';
import { Readable } from 'node:stream';
import { afterEach, describe, expect, it, vi } from 'vitest';
import { createFastTunnels, FastTransferChannel } from '../../../../protocol/blobs/fast-channel.js';
import { silentLogger as log } from '../../../../protocol/runtime/logging/logger.js';
import { TlsChannelStream } from '../../../../protocol/runtime/p2p/channel-stream.js';
import { systemRandom as random } from '../../../../protocol/runtime/random.js';
import { proxyRequestToNode, UNPARSED_BODY_BYTES_MIN } from '../../../../protocol/wire/http-proxy.js';
import {
  KeyedSemaphore,
  serveHttpTunnelStream,
  TUNNEL_ID_HEADER,
  TunnelAgent,
} from '../../../../protocol/wire/http-tunnel.js';
import { LIBP2P_PROTOCOL_LIMITS, LIBP2P_PROTOCOLS } from '../../../../protocol/wire/limits.js';
import { HANG_MS } from '../../../support/deadlines.js';
import { FastChannelFixture } from './channel-fixture.js';

const MiB = 2 ** 20;
/** Fixed bytes that never repeat, so that a reordered or reused buffer changes the result. */
const BODY = createCipheriv('aes-128-ctr', Buffer.alloc(16), Buffer.alloc(16)).update(
  Buffer.alloc(UNPARSED_BODY_BYTES_MIN + 777),
);
/** The size of the part that is sent before the channel is open. The rest must use the channel. */
const FIRST_PART = 9 * MiB;
const LENGTH = { 'content-length': BODY.length };
const NEVER = new AbortController().signal;
const WAIT = { timeout: HANG_MS, interval: 5 };
const cleanups: (() => unknown)[] = [];

afterEach(async () => {
  for (const cleanup of cleanups.splice(0).reverse()) await cleanup();
  vi.restoreAllMocks();
});

async function setUp({ hasLane = true } = {}) {
  const fixture = new FastChannelFixture();
  cleanups.push(() => fixture.remove());
  const { clock } = fixture;
  const [proxy, node] = [await fixture.node(), await fixture.node({ hasLane })];
  await node.host.connect(proxy.peer, proxy.host.addresses(), NEVER);
  const server = http.createServer();
  const served = createFastTunnels({ host: node.host, clock, random, log });
  await served.serve();
  await node.host.handle(LIBP2P_PROTOCOLS.http, LIBP2P_PROTOCOL_LIMITS.http, (stream) =>
    serveHttpTunnelStream(server, served.inbound(stream), { clock }),
  );
  const fastTunnels = createFastTunnels({ host: proxy.host, clock, random, log });
  const agent = new TunnelAgent({ host: proxy.host, clock, fastTunnels }, { streamsPerPeerMax: 4 });
  const deps = { agent, clock, places: new KeyedSemaphore({ placesMax: 4, waitingMax: 0 }) };
  const origin = { client: '127.0.0.1', proto: 'http', host: 'localhost' };
  const front = http.createServer((request, response) =>
    proxyRequestToNode(deps, request, response, { peerId: node.peer, name: 'node' }, origin),
  );
  await once(front.listen(0, '127.0.0.1'), 'listening');
  cleanups.push(
    () => agent.destroy(),
    () => front.close().closeAllConnections(),
  );

  /** Starts a request, and returns both of its ends once the node has received it. */
  async function exchange(options: http.RequestOptions = {}, body: Readable = Readable.from([])) {
    const client = http.request({ host: '127.0.0.1', port: (front.address() as AddressInfo).port, ...options });
    const reply = once(body.pipe(client), 'response').then(([message]) => message as http.IncomingMessage);
    const [request, response] = (await once(server, 'request')) as [http.IncomingMessage, http.ServerResponse];
    return { request, response, reply };
  }
  const untilOpen = (count: number) =>
    vi.waitFor(() => expect([proxy.lanes()?.open, node.lanes()?.open]).toEqual([count, count]), WAIT);
  async function* parts() {
    for (let start = 0; start < BODY.length; start += MiB / 4) {
      if (start === FIRST_PART) await untilOpen(1);
      yield BODY.subarray(start, start + MiB / 4);
    }
  }
  return { fixture, proxy, node, exchange, untilOpen, body: () => Readable.from(parts()) };
}

const read = async (message: Readable | Promise<Readable>) => Buffer.concat(await (await message).toArray());

describe('a large proxied body', () => {
  it.each([
    ['of known length', LENGTH],
    ['of unknown length', {}],
    ['after which the node closes', { ...LENGTH, connection: 'close' }],
  ])('moves to a fast channel in a download %s', async (_, headers) => {
    const { proxy, exchange, body } = await setUp();
    const { response, reply } = await exchange();
    body().pipe(response.writeHead(200, headers));
    expect((await read(reply)).equals(BODY)).toBe(true);
    expect(proxy.lanes()?.bytes.received).toBeGreaterThan(MiB);
    const next = await exchange();
    next.response.end('next');
    expect(String(await read(next.reply))).toBe('next');
    expect(proxy.lanes()?.missed).toBe(0);
  });

  it('moves to a fast channel in an upload', async () => {
    const { node, exchange, body } = await setUp();
    const { request, response, reply } = await exchange({ method: 'PATCH', headers: LENGTH }, body());
    response.end(String((await read(request)).equals(BODY)));
    expect(String(await read(reply))).toBe('true');
    expect(node.lanes()?.bytes.received).toBeGreaterThan(MiB);
  });

  it('is not copied at the proxy when the node is behind NAT', async () => {
    const copied = vi.spyOn(TlsChannelStream.prototype, 'take');
    const reused = vi.spyOn(TlsChannelStream.prototype, 'giveBack');
    const { proxy, node, exchange, body, untilOpen } = await setUp();
    node.firewall.tls = 'is refused';
    const { response, reply } = await exchange();
    body().pipe(response.writeHead(200, LENGTH));
    expect((await read(reply)).equals(BODY)).toBe(true);
    expect(proxy.lanes()?.opened).toEqual({ dialled: 0, accepted: 1 });
    expect([copied.mock.calls.length, reused.mock.calls.length > 0]).toEqual([0, true]);
    await untilOpen(0);
  });

  it.each([
    ['the node has no fast channels', false],
    ['firewalls block TLS', true],
  ])('stays on libp2p if %s', async (_, hasLane) => {
    const { proxy, node, exchange } = await setUp({ hasLane });
    for (const { firewall } of [proxy, node]) firewall.tls = 'is refused';
    const { response, reply } = await exchange();
    response.end(BODY);
    expect((await read(reply)).equals(BODY)).toBe(true);
    expect(proxy.lanes()?.bytes.received).toBe(0);
  });

  it('never looks complete if the channel breaks', async () => {
    const { node, exchange, body, untilOpen } = await setUp();
    const { response, reply } = await exchange();
    node.firewall.onTls = (_, passed) => passed < MiB;
    body()
      .on('error', () => {})
      .pipe(response.writeHead(200, LENGTH));
    await expect(read(reply)).rejects.toThrow('aborted');
    await untilOpen(0);
  });

  it('releases the response and the channel when the client leaves', async () => {
    const { exchange, untilOpen } = await setUp();
    const { response, reply } = await exchange();
    response.writeHead(200, LENGTH).write('start');
    await untilOpen(1);
    (await reply).destroy();
    await once(response, 'close');
    await untilOpen(0);
  });

  it('is not awaited after a HEAD request', async () => {
    const { exchange } = await setUp();
    const { response, reply } = await exchange({ method: 'HEAD' });
    response.writeHead(200, LENGTH).end();
    expect(await read(reply)).toHaveLength(0);
  });

  it('cannot be redirected by a client or by another peer', async () => {
    const { fixture, node, exchange } = await setUp();
    const { request, response, reply } = await exchange({ headers: { [TUNNEL_ID_HEADER]: 'chosen' } });
    const id = String(request.headers[TUNNEL_ID_HEADER]);
    expect(id).toMatch(/^[0-9a-f]{32}$/);
    const { host } = await fixture.node();
    await host.connect(node.peer, node.host.addresses(), NEVER);
    const channels = new FastTransferChannel({ host, clock: fixture.clock, random, log }, 'http');
    expect(await channels.open(node.peer, 'receiver', NEVER, id)).toBeUndefined();
    response.end('private');
    expect(String(await read(reply))).toBe('private');
  });
});
