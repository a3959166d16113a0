/** Finds the earlier releases that tests run, which build-releases.ts builds from git history and caches in .cache. */
import { execFileSync, spawnSync } from 'node:child_process';
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { packageRoot } from '../../../protocol/runtime/package.js';
import { PROCESS_HANG_MS } from '../deadlines.js';

export const RELEASE_COMMITS = {
  '0.1.0': '624fac05ef3ff76952fb182c3bcb2c1de784b0b8',
  '0.2.0': '9eded0fb449c90cc2231ff4406e0052beccf261a',
  '0.3.0': '8a296cc946c19154dcab71e29e8470fe4f36eeb0',
  '0.4.0': '80f3c12a38ae6e59b80c7a58b2fbfe599614e33b',
  '0.5.0': 'a45cb4a126f58fde524e1fc05cc42130952a97b8',
  '0.6.0': 'ef8c35fdeb945861fdd781c492a8d08037742df7',
};
export type EarlierReleaseVersion = keyof typeof RELEASE_COMMITS;

const root = packageRoot();

/** Returns the release's package folder, which exists only once the build is complete. */
export function getReleaseFolder(release: EarlierReleaseVersion): string {
  return join(root, '.cache', 'releases', release);
}

/** Whether the release is cached or can be built. It cannot be built in a shallow clone or without git. */
export function hasRelease(release: EarlierReleaseVersion): boolean {
  if (existsSync(getReleaseFolder(release))) return true;
  const args = ['cat-file', '-e', `${RELEASE_COMMITS[release]}^{commit}`];
  return spawnSync('git', args, { cwd: root, timeout: PROCESS_HANG_MS }).status === 0;
}

/** Returns the release's package folder. If necessary, builds it first, which needs the package registry. */
export function ensureReleaseBuilt(release: EarlierReleaseVersion): string {
  const folder = getReleaseFolder(release);
  if (!existsSync(folder)) {
    const builder = join(root, 'dist/test/support/upgrade/build-releases.js');
    execFileSync(process.execPath, [builder, release], { timeout: 2 * PROCESS_HANG_MS });
  }
  return folder;
}
