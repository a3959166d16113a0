/** Tests downloads and `outgoingFetch` through tinyproxy. */
import { spawn } from 'node:child_process';
import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import { once } from 'node:events';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { getCACertificates, setDefaultCACertificates } from 'node:tls';
import { afterEach, expect, onTestFinished, vi } from 'vitest';
import { outgoingFetch } from '../../../../protocol/runtime/outgoing/client.js';
import {
  createTestAuthority,
  createTestFolder,
  PROXY_ADDRESS,
  startServerBehindProxy,
  startTinyproxy,
} from '../../../fixtures/node/remote/campus.js';
import {
  createFileListener,
  downloadToBuffer,
  startTestFtpServer,
  startTestWebServer,
} from '../../../fixtures/node/remote/servers.js';
import { itWithPrograms } from '../../../support/programs.js';

const it = itWithPrograms('tinyproxy', 'openssl');
const DATA = Buffer.from(Array.from({ length: 500_000 }, (_, index) => index % 251));
const resolve = async () => ['127.0.0.1'];
const through = (proxy: string, url: string) =>
  downloadToBuffer(url, {}, { environment: { HTTP_PROXY: proxy, HTTPS_PROXY: proxy }, resolve });

afterEach(() => vi.unstubAllEnvs());

it('sends the proxy and the server each their own password, and tunnels to the checked address of a name', async () => {
  const proxy = await startTinyproxy();
  const site = await startTestWebServer(createFileListener(DATA));
  for (const host of [`127.0.0.1:${site.port}`, `files.test:${site.port}`]) {
    expect((await through(proxy.url, `http://ada:p%40ss@${host}/a?b`)).equals(DATA)).toBe(true);
    const { url, headers } = site.requests.at(-1) ?? {};
    expect([url, headers]).toMatchObject(['/a?b', { host, authorization: `Basic ${btoa('ada:p@ss')}` }]);
    expect(headers).not.toHaveProperty('proxy-authorization');
  }
  await expect.poll(proxy.log).toMatch(/GET http:\/\/127.0.0.1.*CONNECT 127.0.0.1/s);
});

it('applies the address rules to the target of a redirect', async () => {
  const proxy = await startTinyproxy();
  const internal = await startTestWebServer(createFileListener(DATA), '127.0.0.2');
  const site = await startTestWebServer((_, response) => response.writeHead(302, { location: internal.url }).end());
  await expect(through(proxy.url, site.url)).rejects.toThrow('127.0.0.2 is in a private network');
  expect(internal.requests).toEqual([]);
});

it('explains a missing or wrong password, a forbidden tunnel and an unknown authority', async () => {
  const [proxy, strict] = [await startTinyproxy(), await startTinyproxy('ConnectPort 443')];
  const site = await startTestWebServer(createFileListener(DATA));
  const secure = await startServerBehindProxy(createTestAuthority(), createFileListener(DATA));
  const needsPassword =
    /fetched: the proxy requires a valid user name and password in the proxy variables \(status 40\d\).$/;
  await expect(through(proxy.host, site.url)).rejects.toThrow(needsPassword);
  await expect(through(`node:wrong@${proxy.host}`, secure)).rejects.toThrow(needsPassword);
  await expect(through(strict.url, `http://files.test:${site.port}`)).rejects.toThrow(/does not allow.*use an https/);
  await expect(through(proxy.url, secure)).rejects.toThrow('NODE_EXTRA_CA_CERTS');
  await expect(through(strict.url, `ftp://127.0.0.1:${site.port}/a`)).rejects.toThrow('try https://');
  expect(site.requests).toEqual([]);
});

it('tunnels both connections of FTP, and resumes a transfer', async () => {
  const [proxy, folder] = [await startTinyproxy(), createTestFolder()];
  writeFileSync(join(folder, 'data'), DATA);
  const { url } = await startTestFtpServer(folder, { cutAfter: 300_000 });
  expect((await through(proxy.url, `${url}/data`)).equals(DATA)).toBe(true);
  await expect.poll(() => proxy.log().match(/: CONNECT 127/g)).toHaveLength(4);
});

it('outgoingFetch passes bodies and headers through the proxy, and can be aborted', async () => {
  vi.stubEnv('http_proxy', (await startTinyproxy()).url).stubEnv('no_proxy', '');
  const site = await startTestWebServer((request, response) => {
    response.writeHead(request.method === 'DELETE' ? 204 : 200, { from: request.socket.remoteAddress });
    if (request.url === '/endless') response.write('a');
    else request.pipe(response);
  });
  const echo = await outgoingFetch(site.url, { method: 'PUT', body: 'a part' });
  expect([echo.headers.get('from'), await echo.text()]).toEqual([PROXY_ADDRESS, 'a part']);
  expect((await outgoingFetch(site.url, { method: 'DELETE' })).status).toBe(204);
  await (await outgoingFetch(site.url, { method: 'PUT', body: 'unread' })).body?.cancel();
  const stop = new AbortController();
  const endless = await outgoingFetch(`${site.url}/endless`, { signal: stop.signal });
  stop.abort();
  await expect(endless.text()).rejects.toThrow();
});

it('outgoingFetch reaches a server that responds to the TLS handshake while this process is busy', async () => {
  vi.stubEnv('https_proxy', (await startTinyproxy()).url).stubEnv('no_proxy', '');
  const authority = createTestAuthority();
  // The server has its own process, so that it can respond while this one is blocked.
  const server = spawn('openssl', ['s_server', '-www', '-no_dhe', '-accept', '127.0.0.1:0', '-cert', authority]);
  const trusted = getCACertificates();
  const block = () => void Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 300);
  onTestFinished(() => {
    server.kill('SIGKILL');
    setDefaultCACertificates(trusted);
    unsubscribe('http.client.request.created', block);
  });
  const [, address] = /ACCEPT (\S+)/.exec(String(await once(server.stdout, 'data'))) ?? [];
  setDefaultCACertificates([readFileSync(authority, 'utf8')]);
  subscribe('http.client.request.created', block);
  expect(await (await outgoingFetch(`https://${address}/`)).text()).toContain('s_server -www');
});
