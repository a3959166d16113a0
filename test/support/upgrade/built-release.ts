/**
 * A built copy of a release, taken from this clone's history and kept in .cache. It runs on today's node_modules, which
 * is faithful as long as every package that it names is pinned as it was; building refuses otherwise.
 * `@fastify/formbody` is a development dependency only for this reason.
 */
import { execFileSync, spawnSync } from 'node:child_process';
import { existsSync, mkdirSync, mkdtempSync, readFileSync, renameSync, rmSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { packageRoot } from '../../../protocol/runtime/package.js';
import { PROCESS_HANG_MS } from '../deadlines.js';

const COMMITS = {
  '0.1.0': '624fac05ef3ff76952fb182c3bcb2c1de784b0b8',
  '0.2.0': '9eded0fb449c90cc2231ff4406e0052beccf261a',
};
export type Release = keyof typeof COMMITS;

const PARTS = ['bin', 'coordinator', 'node', 'protocol', 'package.json', 'tsconfig.json', 'tsconfig.build.json'];
const BUILD = { timeout: PROCESS_HANG_MS, maxBuffer: 256 * 2 ** 20 };

const root = packageRoot();
const folderOf = (release: Release) => join(root, '.cache', `release-${COMMITS[release].slice(0, 7)}`);

/** False in a shallow clone, in an unpacked archive, and without git. */
export function hasRelease(release: Release): boolean {
  if (existsSync(folderOf(release))) return true;
  return spawnSync('git', ['cat-file', '-e', `${COMMITS[release]}^{commit}`], { cwd: root, ...BUILD }).status === 0;
}

/** The folder of the release's package. */
export function builtRelease(release: Release): string {
  if (!hasRelease(release)) throw new Error(`this clone lacks commit ${COMMITS[release]}: run git fetch --unshallow`);
  const folder = folderOf(release);
  if (!existsSync(folder)) build(COMMITS[release], folder);
  const [then, now] = [
    packageOf(folder).dependencies,
    { ...packageOf(root).dependencies, ...packageOf(root).devDependencies },
  ];
  const moved = Object.keys(then).filter((name) => then[name] !== now[name]);
  if (moved.length > 0) throw new Error(`version ${release} needs its own copy of ${moved.join(', ')}`);
  return folder;
}

/** What is bundled into today's programs stands among the development packages. */
function packageOf(path: string): Record<'dependencies' | 'devDependencies', Record<string, string>> {
  return JSON.parse(readFileSync(join(path, 'package.json'), 'utf8'));
}

function build(commit: string, folder: string): void {
  mkdirSync(join(root, '.cache'), { recursive: true });
  const aside = mkdtempSync(`${folder}-`);
  try {
    const input = execFileSync('git', ['archive', commit, ...PARTS], { cwd: root, ...BUILD });
    execFileSync('tar', ['-x'], { cwd: aside, input, ...BUILD });
    symlinkSync('../../node_modules', join(aside, 'node_modules'));
    // It pins the same web client, and would fetch it again.
    mkdirSync(join(aside, '.cache'));
    symlinkSync('../../galaxy-client', join(aside, '.cache', 'galaxy-client'));
    const node = (...args: string[]) => execFileSync(process.execPath, args, { cwd: aside, ...BUILD });
    node('bin/build/protons.mjs');
    node('node_modules/typescript-native/bin/tsc', '-p', 'tsconfig.build.json', '--noCheck', '--sourceMap', 'false');
    renameSync(aside, folder);
  } finally {
    rmSync(aside, { recursive: true, force: true });
  }
}
