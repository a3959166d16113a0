/** Real hosts that connect over WebSockets at a web server, directly and through a proxy. */
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { createServer } from 'node:http';
import { type AddressInfo, connect, createServer as createTcpServer, type Server } from 'node:net';
import { pipeline } from 'node:stream';
import { fastify } from 'fastify';
import { afterEach, expect, it, onTestFinished, vi } from 'vitest';
import { addWebSocketRoute } from '../../../../../protocol/runtime/http/web-sockets.js';
import type { P2pHost } from '../../../../../protocol/runtime/p2p/host.js';
import { parseWebSocketAddress, toWebSocketAddress } from '../../../../../protocol/runtime/p2p/web-socket-address.js';
import { createTestAuthority, startServerBehindProxy } from '../../../../fixtures/node/remote/campus.js';
import {
  AllowListGate,
  echo,
  hangTimeoutSignal,
  serveEcho,
  TestHostPool,
  waitForDisconnect,
} from '../../../../fixtures/protocol/runtime/p2p/fixture.js';
import { itWithPrograms } from '../../../../support/programs.js';

const hosts = new TestHostPool();
afterEach(async () => {
  vi.unstubAllEnvs();
  await hosts.stop();
});

async function startSite(host: P2pHost) {
  const app = fastify();
  addWebSocketRoute(app, {
    matches: (path) => path === '/a/peer',
    handle: (...upgrade) => host.acceptWebSocket?.(...upgrade),
  });
  onTestFinished(() => app.close());
  await serveEcho(host);
  return { app, url: await app.listen({ host: '127.0.0.1', port: 0 }) };
}

async function listen(server: Server): Promise<number> {
  onTestFinished(() => void server.close());
  await once(server.listen(0, '127.0.0.1'), 'listening');
  return (server.address() as AddressInfo).port;
}

const dial = (from: P2pHost, to: P2pHost, url: string) =>
  from.connect(to.peerId, [toWebSocketAddress(url)], hangTimeoutSignal());

it.each([
  ['https://galaxy.example.org/api/x', '/dns/galaxy.example.org/tcp/443/tls/ws/http-path/api%2Fx'],
  ['http://192.0.2.1:8080/', '/ip4/192.0.2.1/tcp/8080/ws'],
  ['http://[2001:db8::1]/a%20b', '/ip6/2001:db8::1/tcp/80/ws/http-path/a%2520b'],
])('converts %s to a multiaddr and back', (url, address) => {
  expect(toWebSocketAddress(url)).toBe(address);
  expect(parseWebSocketAddress(address)?.href).toBe(url);
});

it('carries streams both ways between hosts that do not listen, until the web server stops', async () => {
  const [client, server] = [await hosts.start({ listen: [] }), await hosts.start({ listen: [] })];
  const { app, url } = await startSite(server);
  await serveEcho(client);
  await dial(client, server, `${url}/a/peer`);
  const data = randomBytes(8 << 20);
  expect((await echo(client, server.peerId, data)).equals(data)).toBe(true);
  expect(String(await echo(server, client.peerId, Buffer.from('back')))).toBe('back');
  await app.close();
  await waitForDisconnect(client, server.peerId);
});

it('applies the gate, checks the key, and names an HTTP status', async () => {
  const [client, other] = [await hosts.start(), await hosts.start()];
  const server = await hosts.start({ gate: new AllowListGate() });
  const { url } = await startSite(server);
  await expect(dial(client, server, `${url}/a/peer`)).rejects.toThrow(/rejected the connection|cannot be reached/);
  await expect(dial(client, other, `${url}/a/peer`)).rejects.toMatchObject({ code: 'host/unreachable' });
  expect(server.connectedPeers()).toEqual([]);
  await expect(dial(client, server, `${url}/elsewhere`)).rejects.toThrow('HTTP status 404');
  await server.stop();
  await expect(dial(client, server, `${url}/a/peer`)).rejects.toThrow('HTTP status 503');
});

it('prefers TCP, and uses the WebSocket when the TCP address stays silent', async () => {
  const [client, server] = [await hosts.start(), await hosts.start()];
  const webSocket = toWebSocketAddress(`${(await startSite(server)).url}/a/peer`);
  await client.connect(server.peerId, [webSocket, ...server.addresses()], hangTimeoutSignal());
  expect(client.remoteAddress(server.peerId)).not.toContain('/ws');
  const silent = `/ip4/127.0.0.1/tcp/${await listen(createTcpServer((socket) => socket.on('error', () => {})))}`;
  const second = await hosts.start();
  await second.connect(server.peerId, [silent, webSocket], hangTimeoutSignal());
  expect(second.remoteAddress(server.peerId)).toContain('/ws');
});

it('lets the proxy resolve the name, and reports its rejection', async () => {
  const [client, server] = [await hosts.start(), await hosts.start()];
  const { port } = new URL((await startSite(server)).url);
  const proxy = createServer().on('connect', ({ url }, socket) => {
    if (url !== 'sponsor.test:80') return void socket.end('HTTP/1.1 403 Forbidden\r\n\r\n');
    socket.write('HTTP/1.1 200 OK\r\n\r\n');
    pipeline(socket, connect(Number(port), '127.0.0.1'), socket, () => {});
  });
  vi.stubEnv('http_proxy', `http://127.0.0.1:${await listen(proxy)}`);
  vi.stubEnv('no_proxy', '');
  await expect(dial(client, server, 'http://other.test/a/peer')).rejects.toThrow('the proxy does not allow');
  await dial(client, server, 'http://sponsor.test/a/peer');
  expect(String(await echo(client, server.peerId, Buffer.from('through')))).toBe('through');
});

itWithPrograms('openssl')('rejects a certificate of an unknown authority', async () => {
  const site = await startServerBehindProxy(createTestAuthority(), () => {});
  await expect(dial(await hosts.start(), await hosts.start(), site)).rejects.toThrow('certificate is not trusted');
});
