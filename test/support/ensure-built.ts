/** Global set-up of every tier, so that `npx vitest run FILE` does not test old code. */
import { execFileSync } from 'node:child_process';
import type { TestProject } from 'vitest/node';
import { packageRoot } from '../../protocol/runtime/package.js';

export const BUILD_MS = 600_000;

export function setup(project: TestProject): void {
  // Unit tests import the sources, of which only the protobuf codecs are generated.
  const update = project.name === 'unit' ? () => runBuildStep('bin/build/protons.mjs') : ensureBuilt;
  update();
  project.onTestsRerun(update);
}

export function ensureBuilt(): void {
  runBuildStep('bin/build/build.mjs', '--if-stale');
}

function runBuildStep(...args: string[]): void {
  // When run by test/run.ts, the build is already done, and other stages may be running from dist/.
  if (process.env.GALAXY_TEST_RUN !== undefined) return;
  execFileSync(process.execPath, args, { cwd: packageRoot(), stdio: 'inherit', timeout: BUILD_MS });
}
