/** Tests downloads from a real FTP server. */
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeEach, expect, vi } from 'vitest';
import { UnresumableDownloadError } from '../../../../node/remote/download.js';
import {
  downloadToBuffer,
  itWithFtp,
  startTestFtpServer,
  startTestWebServer,
} from '../../../fixtures/node/remote/servers.js';
import { scratchFolder } from '../../../support/processes.js';

const it = itWithFtp();
const scratch = scratchFolder();
const DATA = Buffer.from(Array.from({ length: 500_000 }, (_, index) => index % 251));
const serve = (settings = {}) => startTestFtpServer(scratch.path, settings);
const expectData = async (url: string) => expect((await downloadToBuffer(url)).equals(DATA), url).toBe(true);

beforeEach(() => {
  mkdirSync(join(scratch.path, 'März 1'), { recursive: true });
  for (const name of ['data', 'März 1/a#1 100%']) writeFileSync(join(scratch.path, name), DATA);
  writeFileSync(join(scratch.path, 'empty'), '');
});
afterAll(() => scratch.remove());

it('fetches binary and empty files, with and without a login, from a server that is busy at first', async () => {
  const { url } = await serve({ isBusyOnce: true });
  for (const path of ['data', 'data;type=i', '%2Fdata', 'März 1/a%231 100%']) await expectData(`${url}/${path}`);
  await expectData(`${url.replace('//', '//ada:p%40ss%20word@')}/data`);
  expect(await downloadToBuffer(`${url}/empty`)).toHaveLength(0);
});

it('reports the reason for a failure without revealing the password', async () => {
  const { url } = await serve();
  await expect(downloadToBuffer(`${url}/none`)).rejects.toThrow('550 No such file');
  await expect(downloadToBuffer(`${url}/März 1/`)).rejects.toThrow('points to a folder');
  await expect(downloadToBuffer(`${url}/data%0D%0ANOOP`)).rejects.toThrow('control character');
  await expect(downloadToBuffer(`${url}/data`, { bytesMax: 10 })).rejects.toThrow("exceeds this node's size limit");
  await expect(downloadToBuffer(`${url.replace('//', '//ada:wrong@')}/data`)).rejects.toThrow(
    /^127.0.0.1:\d+\/data could not be fetched: its server answered 530 Authentication failed.$/,
  );
});

it('resumes a truncated transfer that the server reports as complete', async () => {
  const { url, commands } = await serve({ cutAfter: 200_000 });
  await expectData(`${url}/data`);
  expect(commands).toContain('REST 200000');
});

it('does not join the parts of a file that has changed', async () => {
  const { url } = await serve({ cutAfter: 200_000, changesFile: true });
  await expect(downloadToBuffer(`${url}/data`)).rejects.toThrow('changed during the download');
});

it('fails a truncated transfer that cannot be resumed', async () => {
  const withoutRestart = await serve({ cutAfter: 200_000, lacks: ['REST'] });
  await expect(downloadToBuffer(`${withoutRestart.url}/data`)).rejects.toThrow(UnresumableDownloadError);
  const withoutSize = await serve({ cutAfter: 200_000, reportsCut: true, lacks: ['SIZE'] });
  await expect(downloadToBuffer(`${withoutSize.url}/data`)).rejects.toThrow('426');
});

it('works without extensions, and ignores the host in a PASV reply', async () => {
  const other = await startTestWebServer(() => {}, '127.0.0.2');
  const connected = vi.fn();
  other.server.on('connection', connected);
  const { url } = await serve({
    lacks: ['EPSV', 'SIZE', 'MDTM', 'REST', 'OPTS'],
    passiveHost: '127.0.0.2',
    passivePorts: [other.port],
  });
  await expectData(`${url}/data`);
  expect(connected).not.toHaveBeenCalled();
  await expect(downloadToBuffer(`${url}/data`, { bytesMax: 10 })).rejects.toThrow("exceeds this node's size limit");
});

it('applies the address rules to a link and to a redirect', async () => {
  const { url, commands } = await serve();
  const web = await startTestWebServer(
    (_, response) => response.writeHead(302, { location: `${url}/data` }).end(),
    '127.0.0.2',
  );
  for (const link of [`${url}/data`, web.url]) {
    await expect(downloadToBuffer(link, { privateHosts: ['127.0.0.2'] })).rejects.toThrow(
      '127.0.0.1 is in a private network',
    );
  }
  expect(commands).toEqual([]);
  expect(await downloadToBuffer(web.url, { privateHosts: ['127.0.0.0/8'] })).toHaveLength(DATA.length);
});

it.each(['PASS', 'EPSV', 'RETR'])('can be cancelled while the server hangs at %s', async (hangsAt) => {
  const { url, lines } = await serve({ hangsAt });
  const controller = new AbortController();
  lines.on('line', (line) => line.startsWith(hangsAt) && controller.abort(new Error('cancelled')));
  await expect(downloadToBuffer(`${url}/data`, { signal: controller.signal })).rejects.toThrow('cancelled');
});
