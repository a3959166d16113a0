import { once } from 'node:events';
import { createServer, type Server } from 'node:http';
import { type AddressInfo, connect, type Socket } from 'node:net';
import { afterEach, describe, expect, it } from 'vitest';
import {
  applyGatewayConnectionLimits,
  GATEWAY_HTTP_CONNECTION_LIMITS,
  type GatewayHttpConnectionLimits,
  getGatewayServerOptions,
} from '../../../coordinator/http/connections.js';
import type { CoordinatorHttpGateway } from '../../../coordinator/http/gateway.js';
import { CoordinatorHttpServer } from '../../../coordinator/http/server.js';
import { type Cidr, getClientIpOrSubnet, parseCidr } from '../../../protocol/runtime/addresses.js';
import { systemClock } from '../../../protocol/runtime/clock.js';
import { systemRandom } from '../../../protocol/runtime/random.js';
import { openProxyPolicy } from '../../fixtures/coordinator/proxies.js';

describe('connections to the network address', () => {
  const sockets: Socket[] = [];
  const cleanups: (() => unknown)[] = [];

  afterEach(async () => {
    for (const socket of sockets.splice(0)) socket.destroy();
    for (const cleanup of cleanups.splice(0)) await cleanup();
  });

  async function startServer(change: Partial<GatewayHttpConnectionLimits>, trusted: Cidr[] = []): Promise<Server> {
    const limits = { ...GATEWAY_HTTP_CONNECTION_LIMITS, ...change };
    const server = createServer(getGatewayServerOptions(limits), (request, response) => {
      if (request.url !== '/hold') response.end('served');
    });
    applyGatewayConnectionLimits(server, limits, trusted, systemClock);
    server.listen(0, '127.0.0.1');
    await once(server, 'listening');
    cleanups.push(() => {
      server.closeAllConnections();
      server.close();
    });
    return server;
  }

  /** Opens a connection. Resolves when the client is connected; the server may still drop the connection. */
  async function open(server: Server, localAddress = '127.0.0.1'): Promise<Socket> {
    const socket = connect({ port: (server.address() as AddressInfo).port, host: '127.0.0.1', localAddress });
    socket.on('error', () => {});
    sockets.push(socket);
    await once(socket, 'connect');
    return socket;
  }

  async function sendRequest(socket: Socket): Promise<string> {
    socket.write('GET / HTTP/1.1\r\nHost: x\r\n\r\n');
    let text = '';
    for await (const chunk of socket) {
      text += chunk;
      if (text.includes('served')) break;
    }
    return text;
  }

  /** Opens a connection with a request that the server leaves pending. */
  async function openBusy(server: Server, localAddress?: string): Promise<Socket> {
    const socket = await open(server, localAddress);
    socket.write('GET /hold HTTP/1.1\r\nHost: x\r\n\r\n');
    await once(server, 'request');
    return socket;
  }

  it('are limited per client when capacity is low, and a closed connection frees its slot', async () => {
    const server = await startServer({ connectionsMax: 4, perClientMax: 1 });
    const accepted: Socket[] = [];
    server.on('connection', (socket: Socket) => accepted.push(socket));
    const kept = [await openBusy(server), await openBusy(server), await openBusy(server)];
    let requests = 0;
    server.on('request', () => requests++);
    expect(await sendRequest(await open(server))).toMatch(
      /^HTTP\/1\.1 503 .*Retry-After: 5.*cannot accept another connection.*"err_code":503001}$/s,
    );
    expect(requests).toBe(0);
    const freed = once(accepted[0] as Socket, 'close');
    kept[0]?.destroy();
    await freed;
    await openBusy(server);
    expect(await sendRequest(await open(server, '127.0.0.2'))).toContain('served');
  });

  it('are not limited per client for a trusted proxy', async () => {
    const server = await startServer({ connectionsMax: 4, perClientMax: 1 }, [parseCidr('127.0.0.0/8')]);
    for (let n = 0; n < 3; n++) await openBusy(server);
    expect(await sendRequest(await open(server))).toContain('served');
  });

  it('are limited in total: idle connections are evicted, and active ones never', async () => {
    const server = await startServer({ connectionsMax: 3 });
    const working = await openBusy(server);
    const [kept, unfinished] = [await open(server), await open(server)];
    unfinished.resume().write('GET / HT');
    kept.write('GET / HTTP/1.1\r\nHost: x\r\n\r\n');
    await once(kept, 'data');
    for (const leaving of [unfinished, kept]) {
      await Promise.all([new Promise((closed) => leaving.once('close', closed)), openBusy(server, '127.0.0.2')]);
    }
    expect(await sendRequest(await open(server, '127.0.0.3'))).toMatch(/^HTTP\/1\.1 503 /);
    expect(working.readyState).toBe('open');
  });

  it('are not idle while a request body is arriving, even after the response', async () => {
    const server = await startServer({ connectionsMax: 1 });
    const sending = await open(server);
    sending.write('POST / HTTP/1.1\r\nHost: x\r\nContent-Length: 2\r\n\r\na');
    const [[request]] = await Promise.all([once(server, 'request'), once(sending, 'data')]);
    expect(await sendRequest(await open(server))).toMatch(/^HTTP\/1\.1 503 /);
    sending.write('b');
    await once(request, 'end');
    expect(await sendRequest(await open(server))).toContain('served');
  });

  it('are not idle while they carry a WebSocket, but become idle if the upgrade is declined', async () => {
    const server = createServer((_request, response) => response.end('served')).on('upgrade', () => {});
    applyGatewayConnectionLimits(server, { ...GATEWAY_HTTP_CONNECTION_LIMITS, connectionsMax: 1 }, [], systemClock);
    await once(server.listen(0, '127.0.0.1'), 'listening');
    cleanups.push(() => server.close());
    (await open(server)).write('GET / HTTP/1.1\r\nHost: x\r\nConnection: upgrade\r\nUpgrade: websocket\r\n\r\n');
    const [, upgraded] = await once(server, 'upgrade');
    expect(await sendRequest(await open(server))).toMatch(/^HTTP\/1\.1 503 /);
    server.emit('connection', upgraded);
    expect(await sendRequest(await open(server))).toContain('served');
  });

  it('close all their responses when they close, including pipelined ones', async () => {
    const server = await startServer({});
    const accepted = once(server, 'connection');
    const client = await open(server);
    const [socket] = await accepted;
    const closed: unknown[] = [];
    const paths = ['/', '/hold', '/hold', '/'];
    let received = 0;
    const allReceived = new Promise<void>((resolve) => {
      server.on('request', (_request, response) => {
        const index = received++;
        response.on('close', () => closed.push([index, response.destroyed]));
        if (received === paths.length) resolve();
      });
    });
    client.write(paths.map((path) => `GET ${path} HTTP/1.1\r\nHost: x\r\n\r\n`).join(''));
    await Promise.all([allReceived, once(client, 'data')]);
    client.destroy();
    await new Promise((resolve) => socket.once('close', resolve));
    await new Promise(setImmediate);
    expect(closed.sort()).toEqual(paths.map((_, index) => [index, true]));
  });

  it('are grouped by /64 for IPv6, and treat IPv4-mapped addresses as IPv4', () => {
    expect(getClientIpOrSubnet('2001:db8:1:2:3:4:5:6')).toBe(getClientIpOrSubnet('2001:db8:1:2::1'));
    expect(getClientIpOrSubnet('2001:db8:1:2::1')).not.toBe(getClientIpOrSubnet('2001:db8:1:3::1'));
    expect(getClientIpOrSubnet('::ffff:192.0.2.1')).toBe(getClientIpOrSubnet('192.0.2.1'));
  });

  async function createHttpServer(
    listen: string,
    limits: Partial<GatewayHttpConnectionLimits> = {},
  ): Promise<CoordinatorHttpServer> {
    const gateway = { refuse: () => {} } as unknown as CoordinatorHttpGateway;
    const deps = {
      gateway,
      sessions: {} as never,
      registry: { list: () => [] } as never,
      random: systemRandom,
      clock: systemClock,
      status: () => ({ network: 'testnet' }),
      attestReceipt: () => ({}),
      pages: () => {},
      screenRequests: () => {},
      proxies: await openProxyPolicy(),
    };
    const httpServer = new CoordinatorHttpServer(deps, {
      listen,
      trustedProxies: [],
      limits: { ...GATEWAY_HTTP_CONNECTION_LIMITS, ...limits },
    });
    cleanups.push(() => httpServer.stop());
    return httpServer;
  }

  it('that send nothing or incomplete headers are closed after a short timeout', async () => {
    const httpServer = await createHttpServer('127.0.0.1:0', { headersTimeoutMs: 200 });
    await httpServer.start();
    const port = Number(new URL(httpServer.address ?? '').port);
    const [silent, slow] = [connect(port, '127.0.0.1'), connect(port, '127.0.0.1')];
    sockets.push(silent, slow);
    slow.write('GET /api/network/status HTTP/1.1\r\nHost: x\r\n');
    const ended = [silent, slow].map(async (socket) => {
      let text = '';
      for await (const chunk of socket) text += chunk;
      return text;
    });
    for (const text of await Promise.all(ended)) expect(text).toMatch(/^(HTTP\/1\.1 408 |$)/);
    expect((await fetch(`${httpServer.address}/api/network/status`)).status).toBe(200);
  });

  it('with a header of 1 MB get an explanatory error', async () => {
    const httpServer = await createHttpServer('127.0.0.1:0');
    await httpServer.start();
    const response = await fetch(`${httpServer.address}/api/network/status`, {
      headers: { 'x-long': 'x'.repeat(1e6) },
    });
    expect(response.status).toBe(431);
    expect(await response.json()).toEqual({ err_msg: expect.stringContaining('larger than 16 KiB'), err_code: 400008 });
  });

  it('have a longer keep-alive timeout than a reverse proxy', async () => {
    const httpServer = await createHttpServer('127.0.0.1:0');
    await httpServer.start();
    const response = await fetch(`${httpServer.address}/api/network/status`);
    const kept = /timeout=(\d+)/.exec(response.headers.get('keep-alive') ?? '')?.[1];
    expect(Number(kept)).toBeGreaterThan(120);
  });

  it('fail to listen on a port in use, with an error that names the address and has a hint', async () => {
    const server = await startServer({});
    const taken = `127.0.0.1:${(server.address() as AddressInfo).port}`;
    const httpServer = await createHttpServer(taken);
    await expect(httpServer.start()).rejects.toMatchObject({
      code: 'http/port-taken',
      message: `${taken} is already in use by another program.`,
      mend: expect.stringContaining('listen option'),
    });
  });
});
