/** Global set-up of the tiers that run `dist/`, so that `npx vitest run FILE` never tests old code. */
import { execFileSync } from 'node:child_process';
import { packageRoot } from '../../protocol/runtime/package.js';

const BUILD_MS = 600_000;

export function setup(): void {
  // Below test/run.ts the build is done, and other stages may be running from dist/.
  if (process.env.GALAXY_TEST_RUN !== undefined) return;
  const options = { cwd: packageRoot(), stdio: 'inherit', timeout: BUILD_MS } as const;
  execFileSync(process.execPath, ['bin/build/build.mjs', '--if-stale'], options);
}
