/**
 * Bundles an earlier release as its own build does. Tests run releases unbundled, which is slower
 * (docs/design/decisions/055-garbage-of-a-request.md) and would flatter this build in a comparison.
 */
import { execFileSync } from 'node:child_process';
import { cpSync, existsSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { packageRoot } from '../../protocol/runtime/package.js';
import { PROCESS_HANG_MS } from '../support/deadlines.js';
import { type EarlierReleaseVersion, ensureReleaseBuilt } from '../support/upgrade/built-release.js';

/** Returns the package folder of the bundled release. If necessary, builds it first. */
export function ensureReleaseBundled(release: EarlierReleaseVersion): string {
  // The folder is inside this package, because the release's build script needs this package's bundler.
  const folder = join(packageRoot(), '.cache', 'bundled-releases', release);
  const stamp = join(folder, 'bundled');
  if (existsSync(stamp)) return folder;
  const built = ensureReleaseBuilt(release);
  const modules = join(built, 'node_modules');
  rmSync(folder, { recursive: true, force: true });
  cpSync(built, folder, { recursive: true, filter: (path) => path !== modules });
  symlinkSync(modules, join(folder, 'node_modules'));
  for (const script of ['bin/build/bundle.mjs', 'dist/bundled/program/read-tools.js'])
    execFileSync(process.execPath, [script], { cwd: folder, timeout: PROCESS_HANG_MS });
  writeFileSync(stamp, '');
  return folder;
}
