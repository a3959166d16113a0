/**
 * Tests the proxy in isolation, with a real client socket, a real HTTP server as the node, and in-memory streams
 * between them.
 */
import { createHash, randomBytes } from 'node:crypto';
import { once } from 'node:events';
import http, { type IncomingMessage, type ServerResponse } from 'node:http';
import { type AddressInfo, connect } from 'node:net';
import { afterEach, describe, expect, it } from 'vitest';
import { GATEWAY_WAIT_FOR_HOME_NODE_MS, GatewayRequestForwarder } from '../../../coordinator/http/delivery.js';
import type { CoordinatorPeerView } from '../../../coordinator/members/peer.js';
import { systemClock } from '../../../protocol/runtime/clock.js';
import { discardBodyAfterResponse } from '../../../protocol/runtime/http/rest-of-body.js';
import { silentLogger } from '../../../protocol/runtime/logging/logger.js';
import {
  type HttpProxyOutcome,
  type HttpProxyRequestOptions,
  proxyRequestToNode,
} from '../../../protocol/wire/http-proxy.js';
import { KeyedSemaphore, serveHttpTunnelStream, TunnelAgent } from '../../../protocol/wire/http-tunnel.js';
import { LIBP2P_PROTOCOL_LIMITS, LIBP2P_PROTOCOLS } from '../../../protocol/wire/limits.js';
import { admitUploadChunk, deferUploadChunks } from '../../../protocol/wire/upload-chunks.js';
import { HANG_MS } from '../../support/deadlines.js';
import { MemoryNetwork } from '../../support/memory-streams.js';

const MIB = 2 ** 20;
type Handler = (request: IncomingMessage, response: ServerResponse) => void;

const closers: (() => void)[] = [];
afterEach(() => {
  for (const close of closers.splice(0)) close();
});

async function open(node: Handler, options: { proxy?: HttpProxyRequestOptions; placesMax?: number } = {}) {
  const network = new MemoryNetwork();
  const clock = systemClock;
  const nodeServer = http.createServer(node);
  deferUploadChunks(nodeServer);
  await network
    .host('node')
    .handle(LIBP2P_PROTOCOLS.http, LIBP2P_PROTOCOL_LIMITS.http, (stream) =>
      serveHttpTunnelStream(nodeServer, stream, { clock }),
    );
  const agent = new TunnelAgent({ host: network.host('coordinator'), clock }, { streamsPerPeerMax: 64 });
  const places = new KeyedSemaphore({ placesMax: options.placesMax ?? 8, waitingMax: 1 });
  const outcomes: HttpProxyOutcome[] = [];
  let settled = () => {};
  const front = http.createServer((request, response) => {
    discardBodyAfterResponse(request, response, clock);
    const forwarded = { client: '192.0.2.1', proto: 'https', host: 'net.example' };
    const target = { peerId: 'node', name: 'Uppsala Ü' };
    void proxyRequestToNode({ agent, places, clock }, request, response, target, forwarded, options.proxy).then(
      (outcome) => {
        outcomes.push(outcome);
        if (outcome.kind !== 'answered') response.writeHead(599).end(outcome.kind);
        settled();
      },
    );
  });
  front.listen(0, '127.0.0.1');
  await once(front, 'listening');
  const { port } = front.address() as AddressInfo;
  closers.push(() => {
    front.closeAllConnections();
    front.close();
    nodeServer.closeAllConnections();
    agent.destroy();
  });
  return {
    network,
    front,
    agent,
    places,
    outcomes,
    port,
    /** Resolves when the next proxied request has finished. */
    over: () => new Promise<void>((resolve) => (settled = resolve)),
    ask: (request: http.RequestOptions = {}, body?: Buffer) => sendRequest(port, request, body),
  };
}

interface HttpResponse {
  status: number;
  headers: http.IncomingHttpHeaders;
  body: Buffer;
}

function sendRequest(port: number, options: http.RequestOptions, body?: Buffer): Promise<HttpResponse> {
  return new Promise((resolve, reject) => {
    const request = http.request({ port, host: '127.0.0.1', agent: false, ...options });
    request.once('error', reject);
    request.once('response', (response) => {
      const chunks: Buffer[] = [];
      response.on('data', (chunk: Buffer) => chunks.push(chunk));
      response.once('error', reject);
      response.once('end', () => {
        resolve({ status: response.statusCode ?? 0, headers: response.headers, body: Buffer.concat(chunks) });
      });
    });
    request.end(body);
  });
}

const sha = (bytes: Uint8Array) => createHash('sha256').update(bytes).digest('hex');

describe('bodies', () => {
  it('are transferred unchanged in both directions, with and without Content-Length', async () => {
    const down = randomBytes(5 * MIB);
    const { ask: send } = await open((request, response) => {
      const hash = createHash('sha256');
      request.on('data', (chunk: Buffer) => hash.update(chunk));
      request.on('end', () => {
        response.setHeader('x-sha', hash.digest('hex'));
        if (request.url === '/length') response.setHeader('content-length', down.length);
        response.write(down.subarray(0, 1000));
        response.end(down.subarray(1000));
      });
    });
    const up = randomBytes(5 * MIB);
    for (const [path, headers] of [
      ['/length', { 'content-length': up.length }],
      ['/chunked', { 'transfer-encoding': 'chunked' }],
    ] as const) {
      const result = await send({ method: 'POST', path, headers }, up);
      expect([result.headers['x-sha'], sha(result.body)]).toEqual([sha(up), sha(down)]);
      expect(result.headers['content-length']).toBe(path === '/length' ? String(down.length) : undefined);
    }
  });

  it('are streamed: the first part of a response arrives before the node has written the next', async () => {
    let resume = () => {};
    const { port } = await open((_request, response) => {
      response.write('first');
      resume = () => response.end('second');
    });
    const request = http.request({ port, host: '127.0.0.1', agent: false }).end();
    const [response] = (await once(request, 'response')) as [IncomingMessage];
    expect(String((await once(response, 'data'))[0])).toBe('first');
    resume();
    expect(String((await once(response, 'data'))[0])).toBe('second');
  });

  it('of a request are held back while the node does not read', async () => {
    let reached: IncomingMessage | undefined;
    const arrived = new Promise<void>((resolve) => {
      void open((request) => {
        reached = request;
        request.pause();
        resolve();
      }).then(({ port }) => {
        const request = http.request({ port, host: '127.0.0.1', method: 'POST', agent: false });
        request.on('error', () => {});
        closers.push(() => request.destroy());
        request.write(Buffer.alloc(64 * MIB));
      });
    });
    await arrived;
    await new Promise((resolve) => setImmediate(resolve));
    expect(reached?.readableLength).toBeLessThan(MIB);
  });
});

describe('a large chunk of an upload', () => {
  const chunk = { method: 'PATCH', path: `/api/upload/resumable_upload/${'a'.repeat(32)}` };

  it('stays unread, and so can go to the new home, if the node does not admit it', async () => {
    const { front, ask, outcomes } = await open(
      (_request, response) => response.writeHead(410, { 'x-galaxy-moved': 'x', 'x-galaxy-effect': 'none' }).end(),
      { proxy: { holdMoved: true, body: { sendTo: () => sends++, stop: () => {}, release: () => {} } } },
    );
    let sends = 0;
    front.on('request', (request: IncomingMessage) => request.resume());
    await ask(chunk, Buffer.alloc(2 * MIB));
    expect([outcomes, sends]).toEqual([[{ kind: 'moved' }], 0]);
  });

  it('that the node has cut short is answered only when the client has sent all of it', async () => {
    const cut = Promise.withResolvers<void>();
    const { port, front } = await open((request, response) => {
      admitUploadChunk(response);
      request.socket.once('close', () => cut.resolve());
      request.once('data', () => response.writeHead(204, { 'upload-offset': '5' }).end());
    });
    const proxied = once(front, 'request');
    const sending = http.request({ ...chunk, port, host: '127.0.0.1', headers: { 'content-length': 2 * MIB } });
    sending.write('first');
    await cut.promise;
    expect(((await proxied)[1] as ServerResponse).headersSent).toBe(false);
    const [response] = await once(sending.end(Buffer.alloc(2 * MIB - 5)), 'response');
    expect(response).toMatchObject({ statusCode: 204, headers: { 'upload-offset': '5' } });
  });
});

describe('headers', () => {
  it('that are hop-by-hop or listed in Connection are removed in both directions', async () => {
    let seen: http.IncomingHttpHeaders = {};
    const { ask: send } = await open((request, response) => {
      seen = request.headers;
      response.writeHead(200, {
        connection: 'keep-alive, X-Hop',
        'keep-alive': 'timeout=5',
        'proxy-authenticate': 'Basic',
        'x-hop': '1',
        'service-worker-allowed': '/',
        'x-kept': '1',
        'set-cookie': ['a=1', 'b=2'],
      });
      response.end();
    });
    const result = await send({
      headers: {
        connection: 'close, X-Mine',
        'keep-alive': '1',
        te: 'trailers',
        upgrade: 'h2c',
        'proxy-authorization': 'Basic x',
        'x-mine': '1',
        'GX-Secret': 'of a sign-in proxy',
        GX_SECRET: 'of a sign-in proxy',
        'x-kept': '1',
        'x-forwarded-for': '203.0.113.9',
        'x-forwarded-host': 'evil.example',
        forwarded: 'for=203.0.113.9',
        'x-real-ip': '203.0.113.9',
        cookie: 'mine=1; galaxy_network=secret; galaxy_network_node=x; galaxy_network_state=y',
        host: 'net.example',
      },
    });
    for (const name of ['keep-alive', 'te', 'upgrade', 'proxy-authorization', 'x-mine', 'forwarded', 'x-real-ip']) {
      expect([name, seen[name]]).toEqual([name, undefined]);
    }
    expect(Object.values(seen)).not.toContain('of a sign-in proxy');
    expect(seen).toMatchObject({
      'x-kept': '1',
      'x-forwarded-for': '192.0.2.1',
      'x-forwarded-proto': 'https',
      'x-forwarded-host': 'net.example',
      cookie: 'mine=1',
      host: 'net.example',
    });
    expect(result.headers).toMatchObject({ 'x-kept': '1', 'set-cookie': ['a=1', 'b=2'] });
    expect(result.headers).not.toHaveProperty('x-hop');
    expect(result.headers).not.toHaveProperty('service-worker-allowed');
    expect(result.headers).not.toHaveProperty('proxy-authenticate');
    expect(result.headers['x-galaxy-node']).toBe('Uppsala%20%C3%9C');
  });

  it("can be added to the response without replacing the node's cookies", async () => {
    const { ask: send } = await open((_request, response) => response.setHeader('set-cookie', 'a=1').end(), {
      proxy: { extra: { 'set-cookie': 'b=2' } },
    });
    expect((await send()).headers['set-cookie']).toEqual(['a=1', 'b=2']);
  });
});

describe('the proxy outcome', () => {
  it('is "unreached" if the node is unreachable', async () => {
    const { ask: send, outcomes, network, places } = await open(() => {});
    network.cutOff('node');
    expect((await send({ method: 'POST' }, Buffer.from('x'))).body.toString()).toBe('unreached');
    expect(outcomes).toMatchObject([{ kind: 'unreached' }]);
    expect(places.taken('node')).toBe(0);
  });

  it('is "unreached" if the queue is full', async () => {
    const { ask: send, places } = await open(() => {}, { placesMax: 1 });
    const release = await places.take('node', AbortSignal.timeout(HANG_MS));
    const waiting = places.take('node', AbortSignal.timeout(HANG_MS));
    expect((await send()).body.toString()).toBe('unreached');
    release();
    (await waiting)();
  });

  it('is "broken" if the node disconnects before responding', async () => {
    const { ask: send, outcomes } = await open((request) => {
      request.socket.destroy();
    });
    expect((await send({ method: 'POST' }, Buffer.from('x'))).body.toString()).toBe('broken');
    expect(outcomes).toMatchObject([{ kind: 'broken' }]);
  });

  it.each([
    ['with its length', { 'content-length': '1000' }],
    ['without', {}],
  ])('is "answered" for a truncated response (%s), which the client also sees as truncated', async (_what, headers) => {
    let breakOff = () => {};
    const { port, outcomes, places, over } = await open((_request, response) => {
      response.writeHead(200, headers).write('half');
      breakOff = () => response.destroy();
    });
    const request = http.request({ port, host: '127.0.0.1', agent: false }).end();
    const [response] = (await once(request, 'response')) as [IncomingMessage];
    expect(String((await once(response, 'data'))[0])).toBe('half');
    const ended = over();
    const broken = once(response, 'error');
    breakOff();
    await Promise.all([broken, ended]);
    expect(response.complete).toBe(false);
    expect(outcomes).toEqual([{ kind: 'answered' }]);
    expect(places.taken('node')).toBe(0);
  });

  it('is "moved" if the node reports that the account has moved and holdMoved is set', async () => {
    const moved: Handler = (_request, response) =>
      void response.writeHead(410, { 'x-galaxy-moved': 'https://net.example/network/go' }).end('moved');
    const held = await open(moved, { proxy: { holdMoved: true } });
    expect((await held.ask()).body.toString()).toBe('moved');
    expect(held.outcomes).toEqual([{ kind: 'moved' }]);
    const passed = await open(moved);
    expect((await passed.ask()).status).toBe(410);
    // A 410 without the `x-galaxy-moved` header is an ordinary Galaxy response.
    const gone = await open((_request, response) => void response.writeHead(410).end(), { proxy: { holdMoved: true } });
    expect((await gone.ask()).status).toBe(410);
  });
});

it('the gateway resends a submission whose account moved while it was queued for a long time', async () => {
  let queuedMs = 0;
  const { front, agent, places, ask } = await open((_request, response) => {
    if (queuedMs > 0) return void response.end('accepted');
    queuedMs = 2 * GATEWAY_WAIT_FOR_HOME_NODE_MS;
    response.writeHead(410, { 'x-galaxy-moved': '1', 'x-galaxy-effect': 'none' }).end();
  });
  const clock = { ...systemClock, monotonic: () => systemClock.monotonic() + queuedMs };
  const forwarder = new GatewayRequestForwarder({ agent, places, clock, log: silentLogger });
  const node = { record: { peerId: 'node', name: 'Uppsala' } } as CoordinatorPeerView;
  front.removeAllListeners('request').on('request', (request, response) =>
    forwarder
      .deliver(request, response, {
        nodes: [node],
        homeAnew: async () => node,
        takesWord: false,
        forwarded: { client: '192.0.2.1', proto: 'https', host: 'net.example' },
        headersFrom: () => ({}),
        signal: new AbortController().signal,
      })
      .catch((error: Error) => response.end(error.message)),
  );
  expect((await ask({ method: 'POST', path: '/api/tools' }, Buffer.from('{}'))).body.toString()).toBe('accepted');
});

it('a second burst of requests reuses the streams of the first', async () => {
  const burst = 40;
  const held: ServerResponse[] = [];
  const respondTogether: Handler = (_request, response) => {
    if (held.push(response) === burst) for (const one of held.splice(0)) one.end('done');
  };
  const { ask: send, network } = await open(respondTogether, { placesMax: burst });
  for (let round = 0; round < 2; round++) await Promise.all(Array.from({ length: burst }, () => send()));
  expect(network.streams).toHaveLength(burst);
});

describe('a client that disconnects', () => {
  it('while it waits for a slot does not keep that slot', async () => {
    const { front, port, over, places, outcomes } = await open(() => {}, { placesMax: 1 });
    const release = await places.take('node');
    const request = http.request({ port, host: '127.0.0.1', agent: false, method: 'POST', path: '/api/tools' });
    request.on('error', () => {}).end('{}');
    const [, response] = (await once(front, 'request')) as [IncomingMessage, ServerResponse];
    request.destroy();
    await once(response, 'close');
    const ended = over();
    release();
    await ended;
    expect([outcomes[0]?.kind, places.taken('node')]).toEqual(['unreached', 0]);
  });

  it('during the response closes the response on the node, and releases its slot', async () => {
    let closed = Promise.resolve<unknown>(undefined);
    const { port, over, places } = await open((_request, response) => {
      closed = once(response, 'close');
      response.write('first');
    });
    const request = http.request({ port, host: '127.0.0.1', agent: false }).end();
    const [response] = (await once(request, 'response')) as [IncomingMessage];
    response.on('error', () => {});
    await once(response, 'data');
    const ended = over();
    request.destroy();
    await Promise.all([closed, ended]);
    expect(places.taken('node')).toBe(0);
  });

  it('during its request body aborts the request on the node, so that it never appears complete', async () => {
    const seen: string[] = [];
    let arrived = () => {};
    let aborted = () => {};
    const isArrived = new Promise<void>((resolve) => (arrived = resolve));
    const isAborted = new Promise<void>((resolve) => (aborted = resolve));
    const { port, over } = await open((request) => {
      request.on('data', () => arrived());
      request.on('end', () => seen.push('end'));
      request.on('error', () => aborted());
    });
    const socket = connect(port, '127.0.0.1');
    socket.write('POST / HTTP/1.1\r\nHost: x\r\nContent-Length: 1000\r\n\r\nhalf');
    await isArrived;
    const ended = over();
    socket.destroy();
    await Promise.all([isAborted, ended]);
    expect(seen).toEqual([]);
  });
});

it('an early rejection of a large body reaches a client that only reads after sending everything', async () => {
  const { port, outcomes, places } = await open((_request, response) => {
    response.writeHead(413, { 'content-type': 'application/json' });
    response.end('{"err_code":413001}');
  });
  const socket = connect(port, '127.0.0.1');
  closers.push(() => socket.destroy());
  const body = Buffer.alloc(17 * MIB, 65);
  socket.write(`POST / HTTP/1.1\r\nHost: x\r\nContent-Length: ${body.length}\r\n\r\n`);
  await new Promise<void>((resolve, reject) => socket.write(body, (error) => (error ? reject(error) : resolve())));
  const got: string[] = [];
  for await (const chunk of socket) {
    got.push(String(chunk));
    if (got.join('').includes('413001')) break;
  }
  expect(got.join('')).toMatch(/^HTTP\/1\.1 413 /);
  expect(outcomes).toEqual([{ kind: 'answered' }]);
  expect(places.taken('node')).toBe(0);
});
