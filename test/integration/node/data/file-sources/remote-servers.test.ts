/** File sources that rclone reaches, against real WebDAV, SSH and FTP servers. */
import { execFileSync, spawn } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import {
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  rmSync,
  symlinkSync,
  utimesSync,
  writeFileSync,
} from 'node:fs';
import { join } from 'node:path';
import { describe, expect, onTestFinished, vi } from 'vitest';
import { eraseHostKeys } from '../../../../../node/data/file-sources/host-keys.js';
import { RcloneRequestError, RcloneSession } from '../../../../../node/data/file-sources/rclone/rclone-session.js';
import { buildRemoteSettings } from '../../../../../node/data/file-sources/rclone/rclone-settings.js';
import { RcloneSetup } from '../../../../../node/data/file-sources/rclone/rclone-setup.js';
import { systemClock } from '../../../../../protocol/runtime/clock.js';
import { packageRoot } from '../../../../../protocol/runtime/package.js';
import {
  createTestFolder,
  expectFailure,
  SourceClient,
  stopAfterTest,
  streamOf,
} from '../../../../fixtures/node/data/source-client.js';
import { createTestAuthority, startTinyproxy } from '../../../../fixtures/node/remote/campus.js';
import { FULL_FAULT, STUCK_FAULT, startFaultyFront } from '../../../../support/file-servers/faulty-front.js';
import {
  buildRemoteSource,
  FILE_SERVER_LOGIN,
  type FileServer,
  startFtpServer,
  startOpenSshServer,
  startPasswordSftpServer,
  startWebDavServer,
} from '../../../../support/file-servers/file-servers.js';
import { itWithPrograms, programPath } from '../../../../support/programs.js';
import { eventually } from '../../../../support/stand-alone.js';

const it = itWithPrograms('rclone', 'ssh-keygen');
const OWN = { hasUserHost: true };
const LOOPBACK = { privateHosts: ['127.0.0.1'] };
const ODD_NAME = `-n a:b,c='d' [1]*{2}%20#?é.txt`;
const SERVERS: Record<string, () => Promise<FileServer>> = {
  WebDAV: () => startWebDavServer(createTestFolder()),
  OpenSSH: () => startOpenSshServer(createTestFolder(), createTestFolder()),
  FTP: () => startFtpServer(createTestFolder()),
};

async function startFrontedWebDav() {
  const server = await stopAfterTest(startWebDavServer(createTestFolder()));
  const front = await stopAfterTest(startFaultyFront(server.connection.url));
  return { server, front, connection: { ...server.connection, url: front.url } };
}

/** Returns a PATH whose rclone appends its process id and arguments to `log`, and first runs `command`. */
function recordRcloneCalls(command = ''): { PATH: string; log: string } {
  const PATH = createTestFolder();
  const log = join(PATH, 'calls');
  const script = `#!/bin/sh\necho "$$ $*" >>'${log}'\n${command}\nexec '${programPath('rclone')}' "$@"\n`;
  writeFileSync(join(PATH, 'rclone'), script, { mode: 0o755 });
  return { PATH, log };
}

describe.each(Object.entries(SERVERS))('%s', (_, start) => {
  it("writes, lists and reads under the source's root, and keeps existing files", async () => {
    const server = await stopAfterTest(start());
    const client = new SourceClient(buildRemoteSource(server, { root: 'lab' }));
    const content = randomBytes(3_000_000);
    await client.write(`run/${ODD_NAME}`, { ...streamOf(content), size: content.length });
    await expectFailure(client.write(`run/${ODD_NAME}`, 'other'), 'exists');
    await client.createFolder('new');
    expect(await client.list('', true)).toEqual(['new/', 'run/', `run/${ODD_NAME}`]);
    expect(readdirSync(join(server.folder, 'lab/run'))).toEqual([ODD_NAME]);
    expect((await client.read(`run/${ODD_NAME}`)).equals(content)).toBe(true);
    await expectFailure(client.read('run'), 'not-there');
    await expectFailure(client.list('none'), 'not-there');
  });

  it("writes a stream of unknown size to a user's server, but never one that fails", async () => {
    const server = await stopAfterTest(start());
    // Nothing may be assembled on the node's disk.
    const client = new SourceClient(buildRemoteSource(server, OWN), { ...LOOPBACK, minFreeBytes: 2 ** 60 });
    const half = randomBytes(3_000_000);
    await expect(
      client.write(
        'a',
        streamOf(half, () => Promise.reject(new Error('lost'))),
      ),
    ).rejects.toThrow('lost');
    expect(readdirSync(server.folder)).toEqual([]);
    expect(await client.write('a', streamOf(half, half))).toEqual({ size: 6_000_000 });
    expect(readFileSync(join(server.folder, 'a')).equals(Buffer.concat([half, half]))).toBe(true);
  });

  it('names a private address, rejected credentials and a server that is down', async () => {
    const server = await stopAfterTest(start());
    await expectFailure(new SourceClient(buildRemoteSource(server, OWN)).check(), 'host-rejected', 'private network');
    const connection = { ...server.connection, user: 'nobody' };
    await expectFailure(new SourceClient(buildRemoteSource({ connection })).write('a', 'x'), 'credentials-rejected');
    await server.stop();
    await expectFailure(new SourceClient(buildRemoteSource(server)).write('a', 'x'), 'down', 'refused the connection');
  });
});

describe('a WebDAV server', () => {
  it('that is full, stuck or forbids writing gets no file', async () => {
    const { server, front, connection } = await startFrontedWebDav();
    const client = new SourceClient(buildRemoteSource({ connection }));
    front.fault = FULL_FAULT;
    await expectFailure(client.write('a', 'x'), 'full');
    front.fault = ({ method }, response) => method === 'PUT' && Boolean(response.writeHead(403).end());
    await expectFailure(client.write('a', 'x'), 'access-denied');
    front.fault = STUCK_FAULT;
    await expectFailure(new SourceClient(client.source, { idleMs: 1500 }).write('a', 'x'), 'slow');
    expect(readdirSync(server.folder)).toEqual([]);
  });

  it('that forbids a download is not taken for one that is down', async () => {
    const { server, front, connection } = await startFrontedWebDav();
    writeFileSync(join(server.folder, 'a'), 'x');
    front.fault = ({ method }, response) => method === 'GET' && Boolean(response.writeHead(403).end());
    await expectFailure(new SourceClient(buildRemoteSource({ connection })).read('a'), 'access-denied');
  });

  it('that stores or sends too few bytes is noticed', async () => {
    const { server, front, connection } = await startFrontedWebDav();
    const client = new SourceClient(buildRemoteSource({ connection }));
    front.fault = (request, response) => {
      if (request.method === 'PUT') writeFileSync(join(server.folder, request.url ?? ''), '12');
      if (request.method !== 'PUT' && request.method !== 'GET') return false;
      request.resume().on('end', () => response.end('12'));
      return true;
    };
    await expect(client.write('a', streamOf('12345'))).rejects.toMatchObject({ code: 'file-sources/failed' });
    expect(readdirSync(server.folder)).toEqual([]);
    writeFileSync(join(server.folder, 'b'), '12345');
    await expectFailure(client.read('b'), 'down');
  });

  it.each([411, 201])(
    'that answers %i to an upload of unknown size, and drops it, gets it with a size',
    async (status) => {
      const { server, front, connection } = await startFrontedWebDav();
      front.fault = (request, response) => {
        if (request.method !== 'PUT' || request.headers['content-length'] !== undefined) return false;
        if (status === 201) writeFileSync(join(server.folder, request.url ?? ''), '');
        request.resume().on('end', () => response.writeHead(status).end());
        return true;
      };
      const [source, content] = [buildRemoteSource({ connection }), randomBytes(300_000)];
      await new SourceClient(source).write('a', streamOf(content));
      expect(readFileSync(join(server.folder, 'a')).equals(content)).toBe(true);
      if (status === 411) return;
      const options = { type: 'webdav', url: front.url, user: connection.user ?? '' };
      const pass = buildRemoteSettings(connection).pass ?? '';
      const native = buildRemoteSource({ connection: { type: 'rclone', options: { ...options, pass } } });
      for (const one of [source, native])
        await expectFailure(
          new SourceClient(one, { minFreeBytes: 2 ** 60 }).write('b', streamOf(content)),
          'full',
          "node's disk",
        );
      expect(readdirSync(server.folder)).toEqual(['a']);
    },
  );

  it('fails the download of a file that changes meanwhile, and does not list its folder for it', async () => {
    const { server, front, connection } = await startFrontedWebDav();
    const file = join(server.folder, 'a');
    writeFileSync(file, 'old');
    front.fault = ({ method }) => {
      if (method === 'GET') utimesSync(file, 1000, 1000);
      return false;
    };
    await expectFailure(new SourceClient(buildRemoteSource({ connection })).read('a'), 'unreadable', 'changed');
    expect(front.requests).not.toContain('PROPFIND /');
  });

  it('gets no file from a stream that fails after its announced size', async () => {
    const server = await stopAfterTest(startWebDavServer(createTestFolder()));
    const client = new SourceClient(buildRemoteSource(server));
    const failLate = async () => {
      await client.list();
      throw new Error('wrong checksum');
    };
    for (const text of ['12', ''])
      await expect(client.write('a', { ...streamOf(text, failLate), size: text.length })).rejects.toThrow('checksum');
    expect(readdirSync(server.folder)).toEqual([]);
  });

  it('keeps a file that appears during the transfer', async () => {
    const server = await stopAfterTest(startWebDavServer(createTestFolder()));
    const client = new SourceClient(buildRemoteSource(server));
    const rival = streamOf('mine', () => writeFileSync(join(server.folder, 'a.txt'), 'hers'));
    await expectFailure(client.write('a.txt', rival), 'exists');
    const texts = readdirSync(server.folder).map((name) => readFileSync(join(server.folder, name), 'utf8'));
    expect(texts).toEqual(['hers']);
  });

  it("of a user cannot redirect to a private address, and its name is resolved only by the node's check", async () => {
    const { server, front, connection } = await startFrontedWebDav();
    const target = await stopAfterTest(startFaultyFront(server.connection.url));
    const named = { ...connection, url: front.url.replace('127.0.0.1', 'dav.test') };
    const deps = { privateHosts: ['dav.test'], resolve: async () => ['127.0.0.1'] };
    const client = new SourceClient(buildRemoteSource({ connection: named }, OWN), deps);
    writeFileSync(join(server.folder, 'a'), 'x');
    expect(await client.list()).toEqual(['a']);
    front.fault = ({ method }, response) =>
      method === 'GET' && Boolean(response.writeHead(302, { location: `${target.url}/a` }).end());
    await expectFailure(client.read('a'), 'host-rejected', '127.0.0.1 is in a private network');
    expect(target.requests).toEqual([]);
  });

  it('gets no further bytes from a node that was killed, and the repeat replaces the leftover', async () => {
    const server = await stopAfterTest(startWebDavServer(createTestFolder(), { flags: ['--bwlimit=100k'] }));
    // The failed trial makes rclone read an assembled file, which unlike a pipe does not end with the node.
    const { PATH, log } = recordRcloneCalls('case "$*" in *--size-only*) /bin/cat >/dev/null; exit 1;; esac');
    const client = new SourceClient(buildRemoteSource(server), { environment: { PATH } });
    const file = join(PATH, 'large');
    writeFileSync(file, Buffer.alloc(50_000_000));
    const script = `
      const { writeToFileSource } = await import('./node/data/file-sources/sources.js');
      const { systemClock: clock } = await import('./protocol/runtime/clock.js');
      const { createReadStream } = await import('node:fs');
      const { deps, source, file } = JSON.parse(process.argv[1]);
      const options = { transferId: 'same', signal: new AbortController().signal };
      await writeToFileSource({ ...deps, clock }, { source, path: 'a' }, { open: () => createReadStream(file) }, options);`;
    const args = ['--input-type=module', '-e', script, JSON.stringify({ ...client, file })];
    const node = spawn(process.execPath, args, { cwd: join(packageRoot(), 'dist'), stdio: 'inherit' });
    onTestFinished(() => void node.kill());
    await eventually('the upload has begun', () => readdirSync(server.folder).length > 0);
    node.kill('SIGKILL');
    const status = `/proc/${/^(\d+) rcat --size=/m.exec(readFileSync(log, 'utf8'))?.[1]}/status`;
    await eventually('rclone has ended', () => !existsSync(status) || /zombie/.test(readFileSync(status, 'utf8')));
    await server.stop();
    await stopAfterTest(startWebDavServer(server.folder, { port: server.port }));
    await client.write('a', 'whole', { transferId: 'same' });
    expect(readdirSync(server.folder)).toEqual(['a']);
    expect(readFileSync(log, 'utf8')).not.toContain(FILE_SERVER_LOGIN.password);
  });
});

describe('an SFTP server', () => {
  it('must keep the key of the first use until the administrator forgets it', async () => {
    const [folder, keys, data] = [createTestFolder(), createTestFolder(), createTestFolder()];
    const first = await stopAfterTest(startOpenSshServer(folder, keys));
    const client = new SourceClient(buildRemoteSource(first), { stateFolder: join(data, 'file-sources') });
    expect(first.hostKeys).toContain((await client.check()).hostKey);
    await first.stop();
    for (const type of ['ecdsa', 'ed25519']) rmSync(join(keys, `host-${type}`));
    const second = await stopAfterTest(startOpenSshServer(folder, keys, { port: first.port }));
    await expectFailure(client.write('a', 'x'), 'host-key-changed');
    expect(second.output()).not.toContain('Accepted');
    const command = ['file-source', 'forget-key', 'lab', '--data', data];
    const program = spawn(process.execPath, [join(packageRoot(), 'dist/bin/galaxy-node.js'), ...command]);
    expect(await once(program, 'exit')).toEqual([0, null]);
    await client.write('a', 'x');
    expect(second.output()).not.toMatch(/session: (command|shell)/);
  });

  it('is forgotten with the user who added it', async () => {
    const server = await stopAfterTest(startOpenSshServer(createTestFolder(), createTestFolder()));
    const stateFolder = createTestFolder();
    await new SourceClient({ ...buildRemoteSource(server), owner: 'ada' }, { stateFolder }).check();
    const countAfterErasing = async (owner: string) => {
      await eraseHostKeys({ clock: systemClock, stateFolder }, owner);
      return readdirSync(join(stateFolder, 'host-keys')).length;
    };
    expect([await countAfterErasing('ben'), await countAfterErasing('ada')]).toEqual([1, 0]);
  });

  it('must have the configured key or fingerprint', async () => {
    const keys = createTestFolder();
    const server = await stopAfterTest(startOpenSshServer(createTestFolder(), keys));
    const check = (hostKey = '') =>
      new SourceClient(buildRemoteSource({ connection: { ...server.connection, hostKey } })).check();
    const fingerprintOf = (name: string) => String(execFileSync('ssh-keygen', ['-lf', join(keys, name)]));
    await check(server.hostKeys[0]);
    await check(fingerprintOf('host-ecdsa'));
    const [wrong = ''] = /SHA256:\S+/.exec(fingerprintOf('user')) ?? [];
    await expectFailure(check(readFileSync(join(keys, 'user.pub'), 'utf8')), 'host-key-changed', wrong);
    await expectFailure(check(wrong), 'host-key-changed');
    await expectFailure(check('nonsense'), 'failed', 'host key');
  });

  it('accepts a password, and a key with a passphrase', async () => {
    const keys = createTestFolder();
    await new SourceClient(buildRemoteSource(await stopAfterTest(startPasswordSftpServer(keys, keys)))).check();
    const server = await stopAfterTest(startOpenSshServer(createTestFolder(), keys));
    execFileSync('ssh-keygen', ['-p', '-a', '1', '-N', 'phrase', '-f', join(keys, 'user')]);
    const connection = {
      ...server.connection,
      privateKey: readFileSync(join(keys, 'user'), 'utf8'),
      password: 'phrase',
    };
    await new SourceClient(buildRemoteSource({ connection })).check();
  });

  it("cannot lead out of the administrator's root by a symbolic link", async () => {
    const server = await stopAfterTest(startOpenSshServer(createTestFolder(), createTestFolder()));
    const [root, outside] = [createTestFolder(), createTestFolder()];
    writeFileSync(join(outside, 'secret'), 'x');
    mkdirSync(join(root, 'in'));
    symlinkSync(outside, join(root, 'in/out'));
    symlinkSync(join(outside, 'secret'), join(root, 'link'));
    const client = new SourceClient(buildRemoteSource(server, { root }));
    expect(await client.list('', true)).toEqual(['in/']);
    await expectFailure(client.read('link'), 'bad-path', 'symbolic link');
    await expectFailure(client.list('in/out'), 'bad-path');
    await expectFailure(client.write('in/out/new/a', 'x'), 'bad-path');
    expect(readdirSync(outside)).toEqual(['secret']);
  });

  it('does not take a folder that another export has just created for a link', async () => {
    const server = await stopAfterTest(startOpenSshServer(createTestFolder(), createTestFolder()));
    const { call } = RcloneSession.prototype;
    const spy = vi.spyOn(RcloneSession.prototype, 'call').mockImplementation(function (
      this: RcloneSession,
      ...request
    ) {
      if (request[0] === 'stat') mkdirSync(join(server.folder, 'run'), { recursive: true });
      return call.apply(this, request);
    });
    onTestFinished(() => spy.mockRestore());
    await new SourceClient(buildRemoteSource(server)).write('run/a', 'x');
  });
});

it('says that an FTP server which cannot store a file may be full', async () => {
  const server = await stopAfterTest(startFtpServer(createTestFolder(), { fileBytesMax: 100_000 }));
  const write = new SourceClient(buildRemoteSource(server)).write('a', streamOf(Buffer.alloc(20_000_000)));
  await expectFailure(write, 'down', 'may be full');
  expect(readdirSync(server.folder)).toEqual([]);
});

it('repeats an upload without TLS 1.3 if an FTP server breaks it off, as vsftpd does, and remembers that', async () => {
  const server = await stopAfterTest(startFtpServer(createTestFolder()));
  const { prepare } = RcloneSetup.prototype;
  onTestFinished(() => void vi.restoreAllMocks());
  // The test's server has no TLS.
  const starts = vi.spyOn(RcloneSetup.prototype, 'prepare').mockImplementation(function (
    this: RcloneSetup,
    more,
    ...rest
  ) {
    return prepare.call(this, { ...more, explicit_tls: 'false' }, ...rest);
  });
  const broken = new RcloneRequestError({ code: 1, messages: ['update stor: 426 Failure reading network stream.'] });
  const uploads = vi.spyOn(RcloneSession.prototype, 'upload').mockRejectedValueOnce(broken);
  const client = new SourceClient(buildRemoteSource({ connection: { ...server.connection, tls: true } }));
  for (const name of 'ab') await client.write(name, 'x');
  expect(starts.mock.calls[1]?.[0]).toEqual({ disable_tls13: 'true' });
  expect(uploads.mock.contexts[2] === uploads.mock.contexts[1]).toBe(true);
});

describe('a site with a forward proxy and a private authority', () => {
  itWithPrograms(
    'rclone',
    'tinyproxy',
    'openssl',
  )('sends WebDAV and FTP through the proxy', async () => {
    const [proxy, authority] = [await startTinyproxy(), createTestAuthority()];
    const flags = [`--cert=${authority}`, `--key=${authority}`];
    const plain = await stopAfterTest(startWebDavServer(createTestFolder(), { flags }));
    const secure = { connection: { ...plain.connection, url: `https://127.0.0.1:${plain.port}` } };
    await expectFailure(new SourceClient(buildRemoteSource(secure)).check(), 'failed', 'certificate');
    const environment = { PATH: process.env.PATH, https_proxy: proxy.url, NODE_EXTRA_CA_CERTS: authority };
    await new SourceClient(buildRemoteSource(secure, OWN), { environment, ...LOOPBACK }).check();
    // The server names an address for data connections where nothing listens.
    const ftp = await stopAfterTest(startFtpServer(createTestFolder(), { passiveHost: '127.0.0.2' }));
    await new SourceClient(buildRemoteSource(ftp), { environment }).check();
    for (const { port } of [plain, ftp])
      await eventually('the proxy has logged', () => proxy.log().includes(`:${port}`));
  });
});
