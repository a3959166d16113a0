// Hashes of file names, sizes and modification times, by which build.mjs decides whether dist/ is up to date.
import { createHash } from 'node:crypto';
import { readdirSync, readFileSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { ROOT_PAGES } from './manual/sources.mjs';

const SETTINGS = ['package.json', 'package-lock.json', 'tsconfig.json', 'tsconfig.build.json'];
/** Files left out of the fingerprint: generated codecs and editor swap files. */
const IGNORED = /\.pb\.ts$|^\.|~$/;

export function fingerprintSources(root) {
  const { include } = JSON.parse(readFileSync(join(root, 'tsconfig.build.json'), 'utf8'));
  return fingerprint(root, [...SETTINGS, ...include]);
}

export function fingerprintManual(root) {
  return fingerprint(root, ['docs', ...ROOT_PAGES]);
}

export function fingerprintOutputs(root) {
  return fingerprint(root, ['dist']);
}

function fingerprint(root, paths) {
  const hash = createHash('sha256');
  const add = (path) => {
    const stats = statSync(join(root, path), { throwIfNoEntry: false });
    if (stats?.isFile()) hash.update(`${path} ${stats.size} ${stats.mtimeMs}\n`);
    if (!stats?.isDirectory()) return;
    for (const name of readdirSync(join(root, path)).sort()) if (!IGNORED.test(name)) add(join(path, name));
  };
  paths.forEach(add);
  return hash.digest('hex');
}
