import { once } from 'node:events';
import { createServer, type Server } from 'node:http';
import { type AddressInfo, connect, type Socket } from 'node:net';
import { afterEach, describe, expect, it } from 'vitest';
import {
  applyGatewayConnectionLimits,
  CONNECTION_LIMITS,
  type ConnectionLimits,
  getGatewayServerOptions,
} from '../../../coordinator/http/connections.js';
import type { Gateway } from '../../../coordinator/http/gateway.js';
import { CoordinatorHttpServer } from '../../../coordinator/http/server.js';
import { type Cidr, getClientNetworkKey, parseCidr } from '../../../protocol/runtime/addresses.js';
import { systemClock } from '../../../protocol/runtime/clock.js';
import { systemRandom } from '../../../protocol/runtime/random.js';

describe('connections to the network address', () => {
  const sockets: Socket[] = [];
  const ends: (() => unknown)[] = [];

  afterEach(async () => {
    for (const socket of sockets.splice(0)) socket.destroy();
    for (const end of ends.splice(0)) await end();
  });

  async function listening(change: Partial<ConnectionLimits>, trusted: Cidr[] = []): Promise<Server> {
    const limits = { ...CONNECTION_LIMITS, ...change };
    const server = createServer(getGatewayServerOptions(limits), (request, response) => {
      if (request.url !== '/hold') response.end('served');
    });
    applyGatewayConnectionLimits(server, limits, trusted, systemClock);
    server.listen(0, '127.0.0.1');
    await once(server, 'listening');
    ends.push(() => {
      server.closeAllConnections();
      server.close();
    });
    return server;
  }

  /** Connected, as the client sees it: whether it is kept is another question. */
  async function open(server: Server, localAddress = '127.0.0.1'): Promise<Socket> {
    const socket = connect({ port: (server.address() as AddressInfo).port, host: '127.0.0.1', localAddress });
    socket.on('error', () => {});
    sockets.push(socket);
    await once(socket, 'connect');
    return socket;
  }

  async function asked(socket: Socket): Promise<string> {
    socket.write('GET / HTTP/1.1\r\nHost: x\r\n\r\n');
    let text = '';
    for await (const chunk of socket) {
      text += chunk;
      if (text.includes('served')) break;
    }
    return text;
  }

  /** With a request that is not answered. */
  async function busy(server: Server, localAddress?: string): Promise<Socket> {
    const socket = await open(server, localAddress);
    socket.write('GET /hold HTTP/1.1\r\nHost: x\r\n\r\n');
    await once(server, 'request');
    return socket;
  }

  it('are bounded for one client when room is scarce, not for the next, and free again when one is closed', async () => {
    const server = await listening({ connectionsMax: 4, perClientMax: 1 });
    const accepted: Socket[] = [];
    server.on('connection', (socket: Socket) => accepted.push(socket));
    const kept = [await busy(server), await busy(server), await busy(server)];
    let requests = 0;
    server.on('request', () => requests++);
    expect(await asked(await open(server))).toMatch(/^HTTP\/1\.1 503 .*Retry-After: 5.*no room.*"err_code":503001}$/s);
    expect(requests).toBe(0);
    const freed = once(accepted[0] as Socket, 'close');
    kept[0]?.destroy();
    await freed;
    await busy(server);
    expect(await asked(await open(server, '127.0.0.2'))).toContain('served');
  });

  it('are not bounded for a trusted proxy, behind which there are many', async () => {
    const server = await listening({ connectionsMax: 4, perClientMax: 1 }, [parseCidr('127.0.0.0/8')]);
    for (let n = 0; n < 3; n++) await busy(server);
    expect(await asked(await open(server))).toContain('served');
  });

  it('are bounded in all: idle ones make room, and those with a request never', async () => {
    const server = await listening({ connectionsMax: 3 });
    const working = await busy(server);
    const [kept, unfinished] = [await open(server), await open(server)];
    unfinished.resume().write('GET / HT');
    kept.write('GET / HTTP/1.1\r\nHost: x\r\n\r\n');
    await once(kept, 'data');
    for (const leaving of [unfinished, kept]) {
      await Promise.all([new Promise((closed) => leaving.once('close', closed)), busy(server, '127.0.0.2')]);
    }
    expect(await asked(await open(server, '127.0.0.3'))).toMatch(/^HTTP\/1\.1 503 /);
    expect(working.readyState).toBe('open');
  });

  it('are not idle while a body still comes, also when it was answered', async () => {
    const server = await listening({ connectionsMax: 1 });
    const sending = await open(server);
    sending.write('POST / HTTP/1.1\r\nHost: x\r\nContent-Length: 2\r\n\r\na');
    const [[request]] = await Promise.all([once(server, 'request'), once(sending, 'data')]);
    expect(await asked(await open(server))).toMatch(/^HTTP\/1\.1 503 /);
    sending.write('b');
    await once(request, 'end');
    expect(await asked(await open(server))).toContain('served');
  });

  it('are not idle while they carry a WebSocket, and are again when their upgrade was declined', async () => {
    const server = createServer((_request, response) => response.end('served')).on('upgrade', () => {});
    applyGatewayConnectionLimits(server, { ...CONNECTION_LIMITS, connectionsMax: 1 }, [], systemClock);
    await once(server.listen(0, '127.0.0.1'), 'listening');
    ends.push(() => server.close());
    (await open(server)).write('GET / HTTP/1.1\r\nHost: x\r\nConnection: upgrade\r\nUpgrade: websocket\r\n\r\n');
    const [, upgraded] = await once(server, 'upgrade');
    expect(await asked(await open(server))).toMatch(/^HTTP\/1\.1 503 /);
    server.emit('connection', upgraded);
    expect(await asked(await open(server))).toContain('served');
  });

  it('end every answer when they close, also those that wait behind another', async () => {
    const server = await listening({});
    const accepted = once(server, 'connection');
    const client = await open(server);
    const [socket] = await accepted;
    const closed: unknown[] = [];
    const paths = ['/', '/hold', '/hold', '/'];
    let came = 0;
    const allCame = new Promise<void>((resolve) => {
      server.on('request', (_request, response) => {
        const index = came++;
        response.on('close', () => closed.push([index, response.destroyed]));
        if (came === paths.length) resolve();
      });
    });
    client.write(paths.map((path) => `GET ${path} HTTP/1.1\r\nHost: x\r\n\r\n`).join(''));
    await Promise.all([allCame, once(client, 'data')]);
    client.destroy();
    await new Promise((resolve) => socket.once('close', resolve));
    expect(closed.sort()).toEqual(paths.map((_, index) => [index, true]));
  });

  it('count a machine of IPv6 by its /64, and IPv4 the same in both ways of writing it', () => {
    expect(getClientNetworkKey('2001:db8:1:2:3:4:5:6')).toBe(getClientNetworkKey('2001:db8:1:2::1'));
    expect(getClientNetworkKey('2001:db8:1:2::1')).not.toBe(getClientNetworkKey('2001:db8:1:3::1'));
    expect(getClientNetworkKey('::ffff:192.0.2.1')).toBe(getClientNetworkKey('192.0.2.1'));
  });

  async function door(listen: string, limits: Partial<ConnectionLimits> = {}): Promise<CoordinatorHttpServer> {
    const gateway = { refuse: () => {} } as unknown as Gateway;
    const deps = {
      gateway,
      sessions: {} as never,
      registry: { list: () => [] } as never,
      random: systemRandom,
      clock: systemClock,
      status: () => ({ network: 'testnet' }),
      pages: () => {},
    };
    const made = new CoordinatorHttpServer(deps, {
      listen,
      trustedProxies: [],
      limits: { ...CONNECTION_LIMITS, ...limits },
    });
    ends.push(() => made.stop());
    return made;
  }

  it('that say nothing, or do not end their headers, are closed by the door after a short time', async () => {
    const made = await door('127.0.0.1:0', { headersTimeoutMs: 200 });
    await made.start();
    const port = Number(new URL(made.address ?? '').port);
    const [silent, slow] = [connect(port, '127.0.0.1'), connect(port, '127.0.0.1')];
    sockets.push(silent, slow);
    slow.write('GET /api/network/status HTTP/1.1\r\nHost: x\r\n');
    const ended = [silent, slow].map(async (socket) => {
      let text = '';
      for await (const chunk of socket) text += chunk;
      return text;
    });
    for (const text of await Promise.all(ended)) expect(text).toMatch(/^(HTTP\/1\.1 408 |$)/);
    expect((await fetch(`${made.address}/api/network/status`)).status).toBe(200);
  });

  it('with a header of 1 MB are told what is wrong', async () => {
    const made = await door('127.0.0.1:0');
    await made.start();
    const answer = await fetch(`${made.address}/api/network/status`, { headers: { 'x-long': 'x'.repeat(1e6) } });
    expect(answer.status).toBe(431);
    expect(await answer.json()).toEqual({ err_msg: expect.stringContaining('larger than 16 KiB'), err_code: 400008 });
  });

  it('are kept between two requests for longer than a proxy in front keeps them', async () => {
    const made = await door('127.0.0.1:0');
    await made.start();
    const answer = await fetch(`${made.address}/api/network/status`);
    const kept = /timeout=(\d+)/.exec(answer.headers.get('keep-alive') ?? '')?.[1];
    expect(Number(kept)).toBeGreaterThan(120);
  });

  it('cannot be taken on a port that another program has: it is named, with what to do', async () => {
    const server = await listening({});
    const taken = `127.0.0.1:${(server.address() as AddressInfo).port}`;
    const made = await door(taken);
    await expect(made.start()).rejects.toMatchObject({
      code: 'http/port-taken',
      message: `${taken} is used by another program.`,
      mend: expect.stringContaining('option listen'),
    });
  });
});
