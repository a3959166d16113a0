/** Builds local conda channels for tests. */
import { execFileSync } from 'node:child_process';
import {
  copyFileSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { dirname, join } from 'node:path';

function addToIndex(channel: string, file: string, record: { subdir: string }): void {
  for (const subdir of ['noarch', record.subdir]) {
    const path = join(channel, subdir, 'repodata.json');
    const index = existsSync(path) ? JSON.parse(readFileSync(path, 'utf8')) : {};
    const kind = file.endsWith('.conda') ? 'packages.conda' : 'packages';
    if (subdir === record.subdir) index[kind] = { ...index[kind], [file]: record };
    mkdirSync(dirname(path), { recursive: true });
    writeFileSync(path, JSON.stringify(index));
  }
}

/** Adds the packages in micromamba's package cache, using the index record stored with each unpacked package. */
export function addCachedCondaPackages(channel: string, cache: string): void {
  for (const path of readdirSync(cache, { recursive: true, encoding: 'utf8' })) {
    if (!path.endsWith('/info/repodata_record.json')) continue;
    const { url: _, channel: __, ...record } = JSON.parse(readFileSync(join(cache, path), 'utf8'));
    addToIndex(channel, record.fn, record);
    copyFileSync(join(cache, path, '../../..', record.fn), join(channel, record.subdir, record.fn));
  }
}

/** Adds a package without dependencies. `files` maps paths in the environment to executable content. */
export function addCondaPackage(
  channel: string,
  name: string,
  version: string,
  files: Record<string, string | Buffer>,
): void {
  const record = { name, version, build: '0', build_number: 0, depends: [], subdir: 'noarch' };
  const file = `${name}-${version}-0.tar.bz2`;
  addToIndex(channel, file, record);
  const folder = mkdtempSync(join(channel, 'package-'));
  const info = { 'info/index.json': JSON.stringify(record), 'info/files': `${Object.keys(files).join('\n')}\n` };
  for (const [path, content] of Object.entries({ ...files, ...info })) {
    mkdirSync(dirname(join(folder, path)), { recursive: true });
    writeFileSync(join(folder, path), content, { mode: 0o755 });
  }
  // Micromamba detects the compression, so the archive needs none.
  execFileSync('tar', ['-cf', join(channel, 'noarch', file), '-C', folder, ...readdirSync(folder)]);
  rmSync(folder, { recursive: true });
}
