/** Tests the download of a pinned npm package, with a visualisation as the example. */
import { createHash } from 'node:crypto';
import { once } from 'node:events';
import { chmod, mkdtemp, readdir, readFile, rm, truncate, writeFile } from 'node:fs/promises';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { gunzipSync, gzipSync } from 'node:zlib';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { readTar } from '../../../../node/remote/assets/tar.js';
import {
  type FetchVisualizationsOptions,
  fetchVisualizations,
  isVisualizationDownloaded,
  type PinnedVisualizationPackage,
} from '../../../../node/remote/assets/visualization-assets.js';
import { buildTarArchive, type TarEntry } from '../../../support/tar.js';

let parent: string;
let folder: string;
beforeEach(async () => {
  parent = await mkdtemp(join(tmpdir(), 'galaxy-asset-'));
  folder = join(parent, 'plot-1.2.3');
});
afterEach(() => rm(parent, { recursive: true, force: true }));

const COMPLETE_PACKAGE: TarEntry[] = [
  { path: 'package/package.json', text: '{}' },
  { path: 'package/static/libs.js', text: `/* ${'libs '.repeat(500)} */` },
  { path: 'package/static/index.js', text: 'analysis' },
  { path: 'package/static/plot.xml', text: 'base' },
  { path: 'maps/x.map', prefix: 'package/static', text: 'map' },
];

function pinned(entries: TarEntry[]) {
  const bytes = gzipSync(buildTarArchive(entries));
  const integrity = `sha512-${createHash('sha512').update(bytes).digest('base64')}`;
  const pin: PinnedVisualizationPackage = { id: 'plot', name: 'plot', version: '1.2.3', integrity };
  let packed = 0;
  const pack = async (_pins: unknown, work: string) => {
    packed += 1;
    await writeFile(join(work, 'plot.tgz'), bytes);
    return [join(work, 'plot.tgz')];
  };
  return { pin, pack, times: () => packed };
}

const fetchPackage = ({ pin, ...options }: { pin: PinnedVisualizationPackage } & Partial<FetchVisualizationsOptions>) =>
  fetchVisualizations({ folder: parent, pins: [pin], ...options });

describe('fetching a package', () => {
  it('unpacks only its folder, adds compressed copies of large files, and runs once', async () => {
    const { pin, pack, times } = pinned(COMPLETE_PACKAGE);
    expect(await fetchPackage({ pin, pack })).toEqual({ fetched: 1 });
    expect(await isVisualizationDownloaded(parent, pin)).toBe(true);
    expect((await readdir(folder)).sort()).toEqual(['asset.json', 'static']);
    expect((await readdir(join(folder, 'static'))).sort()).toEqual([
      'index.js',
      'libs.js',
      'libs.js.gz',
      'maps',
      'plot.xml',
    ]);
    const zipped = await readFile(join(folder, 'static', 'libs.js.gz'));
    expect(gunzipSync(zipped).toString()).toBe(COMPLETE_PACKAGE[1]?.text);
    expect(await fetchPackage({ pin, pack })).toEqual({ fetched: 0 });
    expect(times()).toBe(1);
    expect(await readdir(parent)).toEqual(['plot-1.2.3']);
  });

  it('leaves one complete copy after concurrent fetches', async () => {
    const { pin, pack } = pinned(COMPLETE_PACKAGE);
    for (const damaged of [false, true, true]) {
      if (damaged) await truncate(join(folder, 'static', 'maps', 'x.map'), 0);
      await Promise.all([1, 2, 3, 4].map(() => fetchPackage({ pin, pack })));
      expect(await isVisualizationDownloaded(parent, pin)).toBe(true);
    }
    expect(await readdir(parent)).toEqual(['plot-1.2.3']);
  });

  it('replaces a copy with a truncated file', async () => {
    const { pin, pack, times } = pinned(COMPLETE_PACKAGE);
    await fetchPackage({ pin, pack });
    await truncate(join(folder, 'static', 'maps', 'x.map'), 0);
    expect(await isVisualizationDownloaded(parent, pin)).toBe(false);
    expect((await fetchPackage({ pin, pack })).fetched).toBe(1);
    expect(times()).toBe(2);
    expect(await isVisualizationDownloaded(parent, pin)).toBe(true);
  });

  it('rejects a package that does not match the pinned hash, and stores nothing', async () => {
    const { pack, pin } = pinned(COMPLETE_PACKAGE);
    const other = { ...pin, integrity: 'sha512-AAAA' };
    await expect(fetchPackage({ pin: other, pack })).rejects.toMatchObject({ code: 'visualizations/wrong-hash' });
    expect(await readdir(parent)).toEqual([]);
  });

  it.each<[string, TarEntry]>([
    ['a name that climbs out', { path: 'package/static/../../../evil', text: 'x' }],
    ['an absolute name', { path: '/etc/evil', text: 'x' }],
    ['a name with a backslash', { path: 'package/static/..\\evil', text: 'x' }],
    ['a symbolic link', { path: 'package/static/link', type: '2' }],
    ['a hard link', { path: 'package/static/link', type: '1' }],
    ['a renaming header', { path: 'package/x', type: 'x', text: '20 path=../../evil\n' }],
    ['an entry larger than allowed', { path: 'package/static/huge', size: 2 ** 31 }],
  ])('rejects an archive with %s, and stores nothing', async (_, entry) => {
    const { pin, pack } = pinned([...COMPLETE_PACKAGE, entry]);
    await expect(fetchPackage({ pin, pack })).rejects.toMatchObject({ code: 'tar/unsafe' });
    expect(await readdir(parent)).toEqual([]);
  });

  it('rejects an archive that lacks a required file', async () => {
    const { pin, pack } = pinned(COMPLETE_PACKAGE.slice(0, 3));
    await expect(fetchPackage({ pin, pack })).rejects.toMatchObject({ code: 'visualizations/incomplete' });
    expect(await readdir(parent)).toEqual([]);
  });

  it('fails at its deadline', async () => {
    const { pin } = pinned(COMPLETE_PACKAGE);
    const pack = (_pins: unknown, _work: string, signal: AbortSignal) =>
      new Promise<string[]>((_, reject) =>
        signal.addEventListener('abort', () => reject(signal.reason), { once: true }),
      );
    await expect(fetchPackage({ pin, pack, deadlineMs: 20 })).rejects.toMatchObject({
      code: 'visualizations/too-slow',
    });
  });

  it('reports a folder that cannot be written', async () => {
    const { pin, pack } = pinned(COMPLETE_PACKAGE);
    await writeFile(join(parent, 'file'), '');
    const below = join(parent, 'file', '1.2.3');
    await expect(fetchPackage({ folder: below, pin, pack })).rejects.toMatchObject({
      code: 'visualizations/unwritable',
    });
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

  it('fetches a package without a writable home folder, and despite the flags of an outer npm', async () => {
    const bytes = gzipSync(buildTarArchive(COMPLETE_PACKAGE));
    const integrity = `sha512-${createHash('sha512').update(bytes).digest('base64')}`;
    const registry = createServer((request, response) => {
      if (request.url?.endsWith('.tgz')) return void response.end(bytes);
      const tarball = `http://${request.headers.host}/plot-of-a-test.tgz`;
      const about = { name: 'plot-of-a-test', version: '1.2.3', dist: { tarball, integrity } };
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
      const pin = { id: 'plot', name: 'plot-of-a-test', version: '1.2.3', integrity };
      await fetchPackage({ pin });
      expect(await isVisualizationDownloaded(parent, pin)).toBe(true);
      expect((await readdir(parent)).sort()).toEqual(['home', 'plot-1.2.3']);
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
    ['10 and 11', [{ name: '@scope/plot', filename: 'scope-plot-1.2.3.tgz' }]],
    ['12', { '@scope/plot': { name: '@scope/plot', filename: 'scope-plot-1.2.3.tgz' } }],
  ])('fetches a package with the report of npm %s', async (_, report) => {
    const bytes = gzipSync(buildTarArchive(COMPLETE_PACKAGE));
    const integrity = `sha512-${createHash('sha512').update(bytes).digest('base64')}`;
    await writeFile(join(parent, 'archive'), bytes);
    await useFakeNpm(`cp '${parent}/archive' scope-plot-1.2.3.tgz; echo '${JSON.stringify(report)}'`);
    const pin = { id: 'plot', name: '@scope/plot', version: '1.2.3', integrity };
    await fetchPackage({ pin });
    expect(await isVisualizationDownloaded(parent, pin)).toBe(true);
  });

  it.each([
    ['EROFS', 'visualizations/unwritable', 'read-only file system', 'permissions'],
    ['ENOTFOUND', 'visualizations/not-fetched', 'getaddrinfo', 'can reach the npm registry'],
    ['SELF_SIGNED_CERT_IN_CHAIN', 'visualizations/not-fetched', 'self-signed certificate', 'NODE_EXTRA_CA_CERTS'],
    ['EACCES', 'visualizations/not-fetched', 'failed, reason: connect EACCES', 'can reach the npm registry'],
    ['E401', 'visualizations/not-fetched', 'Unable to authenticate', 'credentials'],
    ['ETARGET', 'visualizations/not-fetched', 'No matching version', 'does not offer this version'],
    ['E503', 'visualizations/not-fetched', 'Service Unavailable', 'Try again later'],
    ['EUSAGE', 'visualizations/not-fetched', 'Unknown flag', 'run `npm pack '],
  ])('failures with %s name their cause and its remedy', async (code, expected, summary, remedy) => {
    await useFakeNpm(`echo '${JSON.stringify({ error: { code, summary, detail: '' } })}'; exit 1`);
    await expect(fetchPackage({ pin: pinned(COMPLETE_PACKAGE).pin })).rejects.toMatchObject({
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
    await expect(fetchPackage({ pin: pinned(COMPLETE_PACKAGE).pin })).rejects.toMatchObject({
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
