/** How often, for whom and with which secrets a node logs in to the servers of file sources. */
import { spawn } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { mkdirSync, readdirSync, readFileSync, renameSync, symlinkSync, utimesSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { describe, expect, onTestFinished, vi } from 'vitest';
import { RcloneSession } from '../../../../../node/data/file-sources/rclone/rclone-session.js';
import { forgetSourceLogins, REJECTION_KEPT_MS } from '../../../../../node/data/file-sources/source-logins.js';
import { systemClock } from '../../../../../protocol/runtime/clock.js';
import { packageRoot } from '../../../../../protocol/runtime/package.js';
import {
  createTestFolder,
  expectFailure,
  SourceClient,
  stopAfterTest,
} from '../../../../fixtures/node/data/source-client.js';
import { startFaultyFront } from '../../../../support/file-servers/faulty-front.js';
import {
  buildRemoteSource,
  startOpenSshServer,
  startWebDavServer,
} from '../../../../support/file-servers/file-servers.js';
import { itWithPrograms } from '../../../../support/programs.js';
import { eventually } from '../../../../support/stand-alone.js';

const it = itWithPrograms('rclone', 'ssh-keygen');

async function startSftp() {
  const keys = createTestFolder();
  const server = await stopAfterTest(startOpenSshServer(createTestFolder(), keys));
  const client = new SourceClient(buildRemoteSource(server, { account: 'ada' }));
  const untilLogouts = (count: number) =>
    eventually('the connections have ended', () => server.output().match(/Close session/g)?.length === count);
  const restart = () => stopAfterTest(startOpenSshServer(server.folder, keys, { port: server.port }));
  return { server, client, untilLogouts, restart };
}

function writeOldFile(file: string, content: string | Buffer): void {
  writeFileSync(file, content);
  utimesSync(file, 1000, 1000);
}

function readStoredText({ deps: { stateFolder = '' } }: SourceClient): string {
  const files = readdirSync(stateFolder, { recursive: true, withFileTypes: true }).filter((one) => one.isFile());
  return files.map(({ parentPath, name }) => name + readFileSync(join(parentPath, name))).join();
}

describe('a connection', () => {
  it('serves many files with one login and one listing, but no other user or secret', async () => {
    const { server, client, untilLogouts } = await startSftp();
    const calls = vi.spyOn(RcloneSession.prototype, 'call');
    onTestFinished(() => calls.mockRestore());
    for (const name of 'abc') writeOldFile(join(server.folder, name), name);
    for (const name of 'abc') expect(String(await client.read(name))).toBe(name);
    expect(calls.mock.calls.filter(([operation]) => operation === 'list')).toHaveLength(1);
    for (const name of 'abc') await client.write(`out/${name}`, name);
    expect(server.countLogins()).toBe(1);
    const other = new SourceClient({ ...client.source, account: 'ben' }, client.deps);
    await other.list();
    const connection = { ...server.connection, password: 'changed' };
    await new SourceClient(buildRemoteSource({ connection }, { account: 'ada' }), client.deps).list();
    expect(server.countLogins()).toBe(3);
    await forgetSourceLogins(client.deps, 'ada');
    await untilLogouts(2);
    await other.list();
    expect(server.countLogins()).toBe(3);
  });

  it('ends when its node is killed', async () => {
    const { client, untilLogouts } = await startSftp();
    const script = `
      const { listFileSource } = await import('./node/data/file-sources/sources.js');
      const { systemClock: clock } = await import('./protocol/runtime/clock.js');
      const { deps, source } = JSON.parse(process.env.CLIENT);
      await listFileSource({ ...deps, clock }, { source, path: '' }, { offset: 0, limit: 1 });
      process.kill(process.pid, 'SIGKILL');`;
    const options = { cwd: join(packageRoot(), 'dist'), env: { CLIENT: JSON.stringify(client) } };
    spawn(process.execPath, ['--input-type=module', '-e', script], { ...options, stdio: 'inherit' });
    await untilLogouts(1);
  });

  it('takes no request from another program on the machine', async () => {
    const { client } = await startSftp();
    const calls = vi.spyOn(RcloneSession.prototype, 'call');
    onTestFinished(() => calls.mockRestore());
    await client.list();
    const url = `http://127.0.0.1:${await Reflect.get(calls.mock.contexts[0] as object, 'port')}`;
    const responses = [await fetch(`${url}/[root:]/`), await fetch(`${url}/core/pid`, { method: 'POST' })];
    responses.push(await fetch(`${url}/[root:]/`, { headers: { authorization: `Basic ${btoa('galaxy:')}` } }));
    expect(responses.map(({ status }) => status)).toEqual([401, 401, 401]);
  });

  it('notices a folder that has become a link since its listing', async () => {
    const { server, client } = await startSftp();
    const [inside, outside] = [join(server.folder, 'in'), createTestFolder()];
    mkdirSync(inside);
    writeOldFile(join(inside, 'a'), 'open');
    writeOldFile(join(outside, 'a'), 'secret');
    await client.read('in/a');
    await client.write('in/b', 'x');
    renameSync(inside, `${inside}.old`);
    symlinkSync(outside, inside);
    await expectFailure(client.write('in/c', 'x'), 'bad-path', 'symbolic link');
    await expectFailure(client.read('in/a'), 'bad-path', 'symbolic link');
  });

  it('is replaced after a restart of the server, and a download continues where it broke off', async () => {
    const { server, client, restart } = await startSftp();
    const content = randomBytes(48 * 2 ** 20);
    writeOldFile(join(server.folder, 'a'), content);
    await client.list();
    await server.stop();
    const second = await restart();
    await client.list();
    const onProgress = vi.fn().mockImplementationOnce(() => second.stop());
    const awaitRetry = vi
      .fn()
      .mockImplementationOnce(restart)
      .mockResolvedValueOnce(undefined)
      .mockRejectedValue('again');
    expect((await client.read('a', { onProgress, awaitRetry })).equals(content)).toBe(true);
    expect(awaitRetry).toHaveBeenCalled();
  });
});

describe('a rejected password', () => {
  it('is not sent again until it changes, time passes or the configuration is reloaded', async () => {
    const server = await stopAfterTest(startWebDavServer(createTestFolder()));
    const front = await stopAfterTest(startFaultyFront(server.connection.url));
    const connection = { ...server.connection, url: front.url };
    let now = 1e12;
    const clock = { ...systemClock, now: () => now };
    const client = new SourceClient(buildRemoteSource({ connection: { ...connection, password: 'outdated' } }), {
      clock,
    });
    const isSent = async () => {
      front.requests.length = 0;
      await expectFailure(client.read('a'), 'credentials-rejected');
      return front.requests.length > 0;
    };
    expect([await isSent(), await isSent()]).toEqual([true, false]);
    expect(readStoredText(client)).not.toContain('outdated');
    await new SourceClient(buildRemoteSource({ connection }), client.deps).list();
    now += REJECTION_KEPT_MS;
    expect([await isSent(), await isSent()]).toEqual([true, false]);
    await forgetSourceLogins(client.deps);
    expect(await isSent()).toBe(true);
  });

  it('does not close a source if only one folder rejects it', async () => {
    const server = await stopAfterTest(startWebDavServer(createTestFolder()));
    const front = await stopAfterTest(startFaultyFront(server.connection.url));
    front.fault = ({ url = '' }, response) => url.startsWith('/closed') && Boolean(response.writeHead(401).end());
    const client = new SourceClient(buildRemoteSource({ connection: { ...server.connection, url: front.url } }));
    await expectFailure(client.list('closed'), 'credentials-rejected');
    expect(await client.list()).toEqual([]);
  });
});

it('renews a single-use token once for all users, and stores the new one encrypted', async () => {
  const service = await stopAfterTest(startFaultyFront(''));
  const presented: (string | null)[] = [];
  let [valid, seconds] = [0, 1];
  // RFC 6749, section 6. Other requests get an empty folder in the form of rclone's backend for HiDrive.
  const answer = (url = '', body = ''): [number, object] => {
    if (url !== '/token') return [200, { id: 'b1', type: 'dir', name: 'root', path: '/', nmembers: 0, members: [] }];
    presented.push(new URLSearchParams(body).get('refresh_token'));
    if (presented.at(-1) !== `refresh-${valid}`) return [400, { error: 'invalid_grant' }];
    return [200, { access_token: `access-${++valid}`, refresh_token: `refresh-${valid}`, expires_in: seconds }];
  };
  service.fault = (request, response) => {
    void text(request).then((body) => {
      const [status, value] = answer(request.url, body);
      response.writeHead(status, { 'content-type': 'application/json' }).end(JSON.stringify(value));
    });
    return true;
  };
  const stateFolder = createTestFolder();
  const open = (account: string, refresh = 'refresh-0') => {
    const token = JSON.stringify({ access_token: 'old', refresh_token: refresh, expiry: '2020-01-01T00:00:00Z' });
    const addresses = { endpoint: `${service.url}/api`, token_url: `${service.url}/token` };
    const options = { type: 'hidrive', client_id: 'a', client_secret: 'b', ...addresses, token };
    return new SourceClient(buildRemoteSource({ connection: { type: 'rclone', options } }, { account }), {
      stateFolder,
    });
  };
  await open('ada').list();
  seconds = 3600;
  const before = presented.length;
  await Promise.all(['ada', 'ben', 'cleo'].map((account) => open(account).list()));
  expect(presented.slice(before)).toEqual([`refresh-${before}`]);
  expect(readStoredText(open('ada'))).not.toMatch(/refresh-|access-/);
  valid = 100;
  await open('ada', 'refresh-100').list();
  expect(presented.at(-1)).toBe('refresh-100');
});
