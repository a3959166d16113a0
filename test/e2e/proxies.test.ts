/**
 * Checks the Caddy site from `service install` and the nginx examples against the requirements in
 * docs/operate/proxy.md. A plain HTTP server replaces the program, so that the test can verify that each chunk arrives
 * unbuffered.
 */
import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { closeSync, openSync, readFileSync, writeFileSync } from 'node:fs';
import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http';
import { request } from 'node:https';
import type { AddressInfo, Socket } from 'node:net';
import { connect } from 'node:tls';
import { expect, onTestFinished } from 'vitest';
import { addCaddyAdminSocket, CADDY_ADMIN_SOCKET_OPTION, discardCaddyProxyLog } from '../../bin/install/caddy.js';
import { renderCaddySite } from '../../bin/install/https-settings.js';
import type { DataFolderKind } from '../../protocol/runtime/data-folder.js';
import { PROXY_SECRET_HEADER } from '../../protocol/runtime/http/proxy-secret.js';
import { packageRoot } from '../../protocol/runtime/package.js';
import { formatReportFolder } from '../../protocol/wire/viewer-links.js';
import { PROCESS_HANG_MS } from '../support/deadlines.js';
import { takeOwnPort } from '../support/own-port.js';
import { scratchFolder } from '../support/processes.js';
import { itWithPrograms } from '../support/programs.js';
import { eventually } from '../support/stand-alone.js';

const NAME = 'galaxy.test';
const SECRET = '5e'.repeat(32);
const CERTIFICATE = `req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=${NAME} -addext subjectAltName=DNS:${NAME} -keyout galaxy.key -out galaxy.pem`;

const next = (from: NodeJS.EventEmitter, event: string) =>
  once(from, event, { signal: AbortSignal.timeout(PROCESS_HANG_MS) });

async function listen(server: Server): Promise<number> {
  await next(server.listen(0, '127.0.0.1'), 'listening');
  return (server.address() as AddressInfo).port;
}

const PROXIES = {
  caddy: {
    secret: `header_up ${PROXY_SECRET_HEADER} ${SECRET}\n`,
    args: 'run --adapter caddyfile --config proxy.conf',
    config(kind: DataFolderKind, port: number, upstream: string): string {
      const domain = `${NAME}:${port}`;
      const site = renderCaddySite(kind, { domain }, upstream, {
        cert: 'galaxy.pem',
        key: 'galaxy.key',
        domains: [domain],
      });
      const own = `{\nhttp_port ${takeOwnPort()}\nlocal_certs\nskip_install_trust\nauto_https disable_redirects\ndefault_bind 127.0.0.1\n}\n${site}`;
      return discardCaddyProxyLog(addCaddyAdminSocket(own)).replace(CADDY_ADMIN_SOCKET_OPTION, 'admin off');
    },
  },
  nginx: {
    secret: `proxy_set_header ${PROXY_SECRET_HEADER} ${SECRET};\n`,
    args: '-p . -c proxy.conf -e stderr',
    config(kind: DataFolderKind, port: number, upstream: string): string {
      const site = readFileSync(`${packageRoot()}/docs/nginx/${kind}.conf`, 'utf8')
        .replace(/127\.0\.0\.1:\d+/, upstream)
        .replace('listen 443', `listen 127.0.0.1:${port}`)
        .replaceAll(/\/etc\/(?:ssl|nginx)\//g, '');
      const paths = ['client_body', 'proxy', 'fastcgi', 'uwsgi', 'scgi'].map((name) => `${name}_temp_path ${name};`);
      return `daemon off; master_process off; pid pid; events {} http { access_log proxy.log; ${paths.join(' ')}\n${site}}`;
    },
  },
};

/** Starts a reverse proxy in front of `upstream` and returns the options for connecting to it. */
async function startProxy(proxy: keyof typeof PROXIES, kind: DataFolderKind, upstream: string) {
  const { path: cwd, remove } = scratchFolder('galaxy-proxy-');
  execFileSync('openssl', CERTIFICATE.split(' '), { cwd, stdio: 'ignore' });
  const probe = createServer();
  const port = await listen(probe);
  await next(probe.close(), 'close');
  writeFileSync(`${cwd}/galaxy-${kind}.secret`, PROXIES[proxy].secret);
  writeFileSync(`${cwd}/proxy.conf`, PROXIES[proxy].config(kind, port, upstream));
  const log = openSync(`${cwd}/proxy.log`, 'a');
  const child = spawn(proxy, PROXIES[proxy].args.split(' '), {
    cwd,
    env: { PATH: process.env.PATH, HOME: cwd },
    stdio: ['ignore', log, log],
  });
  closeSync(log);
  onTestFinished(() => {
    child.kill('SIGKILL');
    remove();
  });
  const address = { host: '127.0.0.1', port, servername: NAME, ca: readFileSync(`${cwd}/galaxy.pem`) };
  await eventually('the proxy listens', async () => {
    const socket = connect(address);
    return next(socket, 'secureConnect').finally(() => socket.destroy());
  });
  return { ...address, agent: false, localAddress: '127.0.0.99', logFile: `${cwd}/proxy.log` };
}

const itWithEachProxy = itWithPrograms('caddy', 'nginx', 'openssl').each([
  ['caddy', 'node'],
  ['caddy', 'coordinator'],
  ['nginx', 'node'],
  ['nginx', 'coordinator'],
] as const);

itWithEachProxy('%s in front of a %s forwards headers and streams', async (proxy, kind) => {
  const backend = createServer();
  onTestFinished(() => backend.close().closeAllConnections());
  const front = await startProxy(proxy, kind, `127.0.0.1:${await listen(backend)}`);
  const domain = `${NAME}:${front.port}`;
  const outgoing = request({
    ...front,
    method: 'PATCH',
    headers: { host: domain, 'x-forwarded-host': 'other.example', 'accept-encoding': 'gzip' },
  });
  outgoing.write('first');
  const [received, reply] = (await next(backend, 'request')) as [IncomingMessage, ServerResponse];
  expect(received.headers).toMatchObject({
    host: domain,
    'x-forwarded-host': domain,
    'x-forwarded-for': '127.0.0.99',
    'x-forwarded-proto': 'https',
    [PROXY_SECRET_HEADER.toLowerCase()]: SECRET,
    ...(proxy === 'nginx' && { 'x-request-id': expect.stringMatching(/^\w{32}$/) }),
  });
  expect(received.headers.connection).toBeUndefined();
  expect(received.socket.remoteAddress).toBe('127.0.0.1');
  expect(String(await next(received, 'data'))).toBe('first');
  outgoing.end();
  await next(received, 'end');
  reply.setHeader('content-type', 'text/event-stream').write('early');
  const [response] = (await next(outgoing, 'response')) as [IncomingMessage];
  expect(String(await next(response, 'data'))).toBe('early');
  reply.end();
  await next(response, 'end');

  const headers = { host: domain, connection: 'Upgrade', upgrade: 'websocket' };
  const path = kind === 'node' ? '/interactivetool/x' : '/api/network/coordinator';
  const opening = request({ ...front, path, headers }).end();
  const [, inner] = (await next(backend, 'upgrade')) as [IncomingMessage, Socket];
  inner.write('HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n');
  const [, outer] = (await next(opening, 'upgrade')) as [IncomingMessage, Socket];
  outer.write('ping');
  expect(String(await next(inner, 'data'))).toBe('ping');
  inner.write('pong');
  expect(String(await next(outer, 'data'))).toBe('pong');
  for (const socket of [outer, inner]) socket.destroy();
});

itWithEachProxy("%s in front of a %s logs no report's address, even if the request fails", async (proxy, kind) => {
  const backend = createServer(({ url = '', socket }, reply) => {
    if (url.endsWith('whole')) reply.end();
    else if (url.endsWith('cut')) reply.writeHead(200, { 'content-length': 9 }).write('a', () => socket.destroy());
    else socket.destroy();
  });
  onTestFinished(() => backend.close().closeAllConnections());
  const front = await startProxy(proxy, kind, `127.0.0.1:${await listen(backend)}`);
  const paths = ['whole', 'cut', 'failed'].map((file) => `${formatReportFolder('reader', 'dataset')}hidden/${file}`);
  for (const path of [...paths, '/ordinary/whole']) {
    const outgoing = request({ ...front, path, headers: { host: `${NAME}:${front.port}` } });
    await new Promise((resolve) =>
      outgoing
        .on('response', (response) => response.on('error', resolve).resume())
        .on('error', resolve)
        .on('close', resolve)
        .end(),
    );
  }
  // Caddy has no access log, and writes an error before it closes the connection.
  const last = proxy === 'nginx' ? '/ordinary/' : 'serving initial configuration';
  await eventually('the proxy has written its log', () => readFileSync(front.logFile, 'utf8').includes(last));
  expect(readFileSync(front.logFile, 'utf8')).not.toContain('hidden');
});
