/**
 * Builds an earlier release from git history and caches it in .cache. It uses the current node_modules, so it is
 * rejected if any of its dependencies is now pinned differently. `@fastify/formbody` is a development dependency only
 * for this reason.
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
export type EarlierReleaseVersion = keyof typeof COMMITS;

const PARTS = ['bin', 'coordinator', 'node', 'protocol', 'package.json', 'tsconfig.json', 'tsconfig.build.json'];
const BUILD = { timeout: PROCESS_HANG_MS, maxBuffer: 256 * 2 ** 20 };

const root = packageRoot();
const folderOf = (release: EarlierReleaseVersion) => join(root, '.cache', `release-${COMMITS[release].slice(0, 7)}`);

/** Whether the release is cached or can be built. It cannot be built in a shallow clone or without git. */
export function hasRelease(release: EarlierReleaseVersion): boolean {
  if (existsSync(folderOf(release))) return true;
  return spawnSync('git', ['cat-file', '-e', `${COMMITS[release]}^{commit}`], { cwd: root, ...BUILD }).status === 0;
}

/** Returns the release's package folder, building it if necessary. */
export function ensureReleaseBuilt(release: EarlierReleaseVersion): string {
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

/** Reads a package.json. Packages that the current build bundles are listed under `devDependencies`. */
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
    // Share the cached web client: the release pins the same version and would download it again.
    mkdirSync(join(aside, '.cache'));
    symlinkSync('../../galaxy-client', join(aside, '.cache', 'galaxy-client'));
    const node = (...args: string[]) => execFileSync(process.execPath, args, { cwd: aside, ...BUILD });
    node('bin/build/protons.mjs');
    node('node_modules/typescript-native/bin/tsc', '-p', 'tsconfig.build.json', '--noCheck', '--sourceMap', 'false');
    renameSync(aside, folder);
  } catch (error) {
    // Another test file may have built the release at the same time.
    if (!existsSync(folder)) throw error;
  } finally {
    rmSync(aside, { recursive: true, force: true });
  }
}
