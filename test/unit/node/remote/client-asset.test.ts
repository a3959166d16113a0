import { createHash } from 'node:crypto';
import { once } from 'node:events';
import { chmod, mkdir, mkdtemp, readdir, readFile, rm, truncate, writeFile } from 'node:fs/promises';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { gunzipSync, gzipSync } from 'node:zlib';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import {
  fetchWebClient,
  hasWebClient,
  type WebClientPackagePin,
  webClientInstallErrors,
} from '../../../../node/remote/assets/client-asset.js';
import { readTar } from '../../../../node/remote/assets/tar.js';
import { WebClientInstaller } from '../../../../node/web/client-installer.js';
import { silentLogger } from '../../../../protocol/runtime/logging/logger.js';
import { createFakeWebClient } from '../../../fixtures/node/web/client-folder.js';
import { ManualClock } from '../../../support/manual-clock.js';
import { buildTarArchive, type TarEntry } from '../../../support/tar.js';

let parent: string;
let folder: string;
beforeEach(async () => {
  parent = await mkdtemp(join(tmpdir(), 'galaxy-asset-'));
  folder = join(parent, '25.1.2');
});
afterEach(() => rm(parent, { recursive: true, force: true }));

const COMPLETE_PACKAGE: TarEntry[] = [
  { path: 'package/package.json', text: '{}' },
  { path: 'package/dist/libs.bundled.js', text: `/* ${'libs '.repeat(500)} */` },
  { path: 'package/dist/analysis.bundled.js', text: 'analysis' },
  { path: 'package/dist/base.css', text: 'base' },
  { path: 'maps/x.map', prefix: 'package/dist', text: 'map' },
];

function pinned(entries: TarEntry[]) {
  const bytes = gzipSync(buildTarArchive(entries));
  const integrity = `sha512-${createHash('sha512').update(bytes).digest('base64')}`;
  const pin: WebClientPackagePin = { name: 'client', version: '25.1.2', integrity };
  let packed = 0;
  const pack = async (_pin: WebClientPackagePin, work: string) => {
    packed += 1;
    await writeFile(join(work, 'client.tgz'), bytes);
    return join(work, 'client.tgz');
  };
  return { pin, pack, times: () => packed };
}

describe('fetching the client', () => {
  it('unpacks only dist, adds compressed copies of large files, and runs once', async () => {
    const { pin, pack, times } = pinned(COMPLETE_PACKAGE);
    const steps: string[] = [];
    const onProgress = ({ step }: { step: string }) => steps.push(step);
    expect(await fetchWebClient({ folder, pin, pack, onProgress })).toEqual({ version: '25.1.2', fetched: true });
    expect(await hasWebClient(folder)).toBe(true);
    expect([...new Set(steps)]).toEqual(['fetch', 'check', 'unpack']);
    expect((await readdir(folder)).sort()).toEqual(['asset.json', 'dist']);
    expect((await readdir(join(folder, 'dist'))).sort()).toEqual([
      'analysis.bundled.js',
      'base.css',
      'libs.bundled.js',
      'libs.bundled.js.gz',
      'maps',
    ]);
    const zipped = await readFile(join(folder, 'dist', 'libs.bundled.js.gz'));
    expect(gunzipSync(zipped).toString()).toBe(COMPLETE_PACKAGE[1]?.text);
    expect(await fetchWebClient({ folder, pin, pack })).toEqual({ version: '25.1.2', fetched: false });
    expect(times()).toBe(1);
    expect(await readdir(parent)).toEqual(['25.1.2']);
  });

  it('leaves one complete copy after concurrent fetches', async () => {
    const { pin, pack } = pinned(COMPLETE_PACKAGE);
    for (const damaged of [false, true, true]) {
      if (damaged) await truncate(join(folder, 'dist', 'maps', 'x.map'), 0);
      await Promise.all([1, 2, 3, 4].map(() => fetchWebClient({ folder, pin, pack })));
      expect(await hasWebClient(folder)).toBe(true);
    }
    expect(await readdir(parent)).toEqual(['25.1.2']);
  });

  it('replaces a copy with a truncated file', async () => {
    const { pin, pack, times } = pinned(COMPLETE_PACKAGE);
    await fetchWebClient({ folder, pin, pack });
    await truncate(join(folder, 'dist', 'maps', 'x.map'), 0);
    expect(await hasWebClient(folder)).toBe(false);
    expect((await fetchWebClient({ folder, pin, pack })).fetched).toBe(true);
    expect(times()).toBe(2);
    expect(await hasWebClient(folder)).toBe(true);
  });

  it('rejects a package that does not match the pinned hash, and stores nothing', async () => {
    const { pack, pin } = pinned(COMPLETE_PACKAGE);
    const other = { ...pin, integrity: 'sha512-AAAA' };
    await expect(fetchWebClient({ folder, pin: other, pack })).rejects.toMatchObject({ code: 'client/wrong-hash' });
    expect(await readdir(parent)).toEqual([]);
  });

  it.each<[string, TarEntry]>([
    ['a name that climbs out', { path: 'package/dist/../../../evil', text: 'x' }],
    ['an absolute name', { path: '/etc/evil', text: 'x' }],
    ['a name with a backslash', { path: 'package/dist/..\\evil', text: 'x' }],
    ['a symbolic link', { path: 'package/dist/link', type: '2' }],
    ['a hard link', { path: 'package/dist/link', type: '1' }],
    ['a renaming header', { path: 'package/x', type: 'x', text: '20 path=../../evil\n' }],
    ['an entry larger than allowed', { path: 'package/dist/huge', size: 2 ** 31 }],
  ])('rejects an archive with %s, and stores nothing', async (_, entry) => {
    const { pin, pack } = pinned([...COMPLETE_PACKAGE, entry]);
    await expect(fetchWebClient({ folder, pin, pack })).rejects.toMatchObject({ code: 'tar/unsafe' });
    expect(await readdir(parent)).toEqual([]);
  });

  it('rejects an archive that lacks a required file', async () => {
    const { pin, pack } = pinned(COMPLETE_PACKAGE.slice(0, 3));
    await expect(fetchWebClient({ folder, pin, pack })).rejects.toMatchObject({ code: 'client/incomplete' });
    expect(await readdir(parent)).toEqual([]);
  });

  it('fails at its deadline', async () => {
    const { pin } = pinned(COMPLETE_PACKAGE);
    const pack = (_pin: WebClientPackagePin, _work: string, signal: AbortSignal) =>
      new Promise<string>((_, reject) => signal.addEventListener('abort', () => reject(signal.reason), { once: true }));
    await expect(fetchWebClient({ folder, pin, pack, deadlineMs: 20 })).rejects.toMatchObject({
      code: 'client/too-slow',
    });
  });

  it('reports a folder that cannot be written', async () => {
    const { pin, pack } = pinned(COMPLETE_PACKAGE);
    await writeFile(join(parent, 'file'), '');
    const below = join(parent, 'file', '25.1.2');
    await expect(fetchWebClient({ folder: below, pin, pack })).rejects.toMatchObject({ code: 'client/unwritable' });
  });
});

describe('npm', () => {
  const before = { ...process.env };
  afterEach(() => {
    const settings = ['cache', 'registry', 'pack_destination', 'dry_run'].map((name) => `npm_config_${name}`);
    for (const name of ['HOME', 'PATH', 'npm_execpath', ...settings]) {
      if (before[name] === undefined) delete process.env[name];
      else process.env[name] = before[name];
    }
  });

  it('fetches the client without a writable home folder, and despite the flags of an outer npm', async () => {
    const bytes = gzipSync(buildTarArchive(COMPLETE_PACKAGE));
    const integrity = `sha512-${createHash('sha512').update(bytes).digest('base64')}`;
    const registry = createServer((request, response) => {
      if (request.url?.endsWith('.tgz')) return void response.end(bytes);
      const tarball = `http://${request.headers.host}/client-of-a-test.tgz`;
      const about = { name: 'client-of-a-test', version: '25.1.2', dist: { tarball, integrity } };
      response.setHeader('content-type', 'application/json');
      response.end(JSON.stringify({ name: about.name, 'dist-tags': {}, versions: { [about.version]: about } }));
    });
    registry.listen(0, '127.0.0.1');
    await once(registry, 'listening');
    // Use a file as the home folder, because not even root can write below a file.
    await writeFile(join(parent, 'home'), '');
    delete process.env.npm_config_cache;
    Object.assign(process.env, { npm_config_pack_destination: '..', npm_config_dry_run: 'true' });
    process.env.HOME = join(parent, 'home');
    process.env.npm_config_registry = `http://127.0.0.1:${(registry.address() as AddressInfo).port}/`;
    try {
      await fetchWebClient({ folder, pin: { name: 'client-of-a-test', version: '25.1.2', integrity } });
      expect(await hasWebClient(folder)).toBe(true);
      expect((await readdir(parent)).sort()).toEqual(['25.1.2', 'home']);
    } finally {
      registry.closeAllConnections();
      registry.close();
    }
  });

  async function useFakeNpm(script: string): Promise<void> {
    await writeFile(join(parent, 'npm'), `#!/bin/sh\n${script}\n`);
    await chmod(join(parent, 'npm'), 0o755);
    delete process.env.npm_execpath;
    process.env.PATH = `${parent}:${before.PATH}`;
  }

  it.each([
    ['10 and 11', [{ name: '@scope/client', filename: 'scope-client-25.1.2.tgz' }]],
    ['12', { '@scope/client': { name: '@scope/client', filename: 'scope-client-25.1.2.tgz' } }],
  ])('fetches the client with the report of npm %s', async (_, report) => {
    const bytes = gzipSync(buildTarArchive(COMPLETE_PACKAGE));
    const integrity = `sha512-${createHash('sha512').update(bytes).digest('base64')}`;
    await writeFile(join(parent, 'archive'), bytes);
    await useFakeNpm(`cp '${parent}/archive' scope-client-25.1.2.tgz; echo '${JSON.stringify(report)}'`);
    await fetchWebClient({ folder, pin: { name: '@scope/client', version: '25.1.2', integrity } });
    expect(await hasWebClient(folder)).toBe(true);
  });

  it.each([
    ['EROFS', 'client/unwritable', 'read-only file system', 'permissions'],
    ['ENOTFOUND', 'client/not-fetched', 'getaddrinfo', 'can reach the npm registry'],
    ['SELF_SIGNED_CERT_IN_CHAIN', 'client/not-fetched', 'self-signed certificate', 'NODE_EXTRA_CA_CERTS'],
    ['EACCES', 'client/not-fetched', 'failed, reason: connect EACCES', 'can reach the npm registry'],
    ['E401', 'client/not-fetched', 'Unable to authenticate', 'credentials'],
    ['ETARGET', 'client/not-fetched', 'No matching version', 'does not offer this version'],
    ['E503', 'client/not-fetched', 'Service Unavailable', 'Try again later'],
    ['EUSAGE', 'client/not-fetched', 'Unknown flag', 'run `npm pack '],
  ])('failures with %s name their cause and its remedy', async (code, expected, summary, remedy) => {
    await useFakeNpm(`echo '${JSON.stringify({ error: { code, summary, detail: '' } })}'; exit 1`);
    await expect(fetchWebClient({ folder, pin: pinned(COMPLETE_PACKAGE).pin })).rejects.toMatchObject({
      code: expected,
      message: expect.stringContaining(summary),
      mend: expect.stringContaining(remedy),
    });
  });

  it.each([
    ['echo {}', 'npm reported success, but did not write'],
    ['echo "TypeError: x is not a function" >&2; exit 7', 'status 7: TypeError: x is not a function'],
    ['kill -9 $$', 'npm was killed by SIGKILL'],
  ])('does not blame the network when npm itself fails (%s)', async (script, reason) => {
    await useFakeNpm(script);
    await expect(fetchWebClient({ folder, pin: pinned(COMPLETE_PACKAGE).pin })).rejects.toMatchObject({
      message: expect.stringContaining(reason),
      mend: expect.not.stringContaining('registry'),
    });
  });
});

describe('reading an archive', () => {
  const limits = { filesMax: 3, fileBytesMax: 1000, totalBytesMax: 1500 };
  async function* inPieces(bytes: Buffer, size: number) {
    for (let at = 0; at < bytes.length; at += size) yield bytes.subarray(at, at + size);
  }
  const all = async (bytes: Buffer, size = 100) => {
    const found: [string, string][] = [];
    for await (const file of readTar(inPieces(bytes, size), limits)) found.push([file.path, file.bytes.toString()]);
    return found;
  };

  it.each([1, 7, 512, 4096])('gives the same result in chunks of %i bytes', async (size) => {
    const bytes = buildTarArchive([
      { path: 'a', text: 'one' },
      { path: 'b/', type: '5' },
      { path: 'b/c', text: 'x'.repeat(600) },
    ]);
    expect(await all(bytes, size)).toEqual([
      ['a', 'one'],
      ['b/c', 'x'.repeat(600)],
    ]);
  });

  it.each([
    ['too many entries', buildTarArchive([1, 2, 3, 4].map((n) => ({ path: `f${n}` })))],
    [
      'too many bytes',
      buildTarArchive([
        { path: 'a', text: 'x'.repeat(900) },
        { path: 'b', text: 'x'.repeat(900) },
      ]),
    ],
    ['truncated data', buildTarArchive([{ path: 'a', text: 'x'.repeat(600) }]).subarray(0, 700)],
    ['no end marker', buildTarArchive([{ path: 'a', text: 'x' }], Buffer.alloc(0))],
    ['a wrong checksum', Buffer.concat([Buffer.from('x'), buildTarArchive([{ path: 'a' }]).subarray(1)])],
  ])('rejects an archive with %s', async (_, bytes) => {
    await expect(all(bytes)).rejects.toMatchObject({ code: 'tar/unsafe' });
  });
});

describe('the web client installer', () => {
  it('retries with backoff until the client is installed, and reports its state', async () => {
    const clock = new ManualClock();
    let attempts = 0;
    let onAttempt: () => void = () => {};
    const nextAttempt = () =>
      new Promise<void>((resolve) => {
        onAttempt = resolve;
      });
    const fetch = async ({ folder: place }: { folder: string }) => {
      attempts += 1;
      onAttempt();
      if (attempts < 3) throw webClientInstallErrors('not-fetched', { reason: 'the network is away' });
      await createFakeWebClient(place);
      return { version: '25.1.2', fetched: true };
    };
    const installer = new WebClientInstaller({ clock, log: silentLogger, fetch }, { folder: null, own: [folder] });
    let seen = nextAttempt();
    await installer.start();
    await seen;
    await settled();
    expect(installer.state).toMatchObject({ is: 'waiting', nextTryMs: 15_000 });
    expect(installer.state).toHaveProperty('problem', expect.stringContaining('the network is away'));
    seen = nextAttempt();
    clock.advance(15_000);
    await seen;
    await settled();
    expect(installer.state).toMatchObject({ is: 'waiting', nextTryMs: 30_000 });
    seen = nextAttempt();
    clock.advance(30_000);
    await seen;
    await installer.stop();
    expect(installer.state).toEqual({ is: 'ready', folder });
  });

  it('uses the next folder when the first cannot be written', async () => {
    const fetch = async ({ folder: place }: { folder: string }) => {
      if (place !== folder) throw webClientInstallErrors('unwritable', { folder: place, reason: 'read-only' });
      return { version: '25.1.2', fetched: true };
    };
    const own = [join(parent, 'read-only'), folder];
    const installer = new WebClientInstaller(
      { clock: new ManualClock(), log: silentLogger, fetch },
      { folder: null, own },
    );
    await installer.start();
    await settled();
    expect(installer.state).toEqual({ is: 'ready', folder });
    await installer.stop();
  });

  it('uses a folder that the operator configured, and rejects one without a client', async () => {
    const own = { folder, own: [] };
    await mkdir(folder);
    const deps = { clock: new ManualClock(), log: silentLogger };
    await expect(new WebClientInstaller(deps, own).start()).rejects.toMatchObject({ code: 'client/incomplete' });
    await createFakeWebClient(folder);
    const installer = new WebClientInstaller(deps, own);
    await installer.start();
    expect(installer.state).toEqual({ is: 'ready', folder });
  });
});

/** Waits for pending promise callbacks to run. */
async function settled(): Promise<void> {
  for (let turn = 0; turn < 20; turn++) await Promise.resolve();
}
