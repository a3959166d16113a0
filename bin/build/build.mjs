// This folder holds the build and packaging scripts. This script builds dist/ from the sources. Every build starts from
// an empty dist/, so that the output of a moved or deleted file does not stay behind.
// --if-stale: does nothing if dist/ is up to date, and leaves type checking to the tests. If only documents have
//   changed, it renders only the manual.
// --watch: rebuilds after each change, while the compiler reports type errors
import { spawn, spawnSync } from 'node:child_process';
import { existsSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { setTimeout } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { parseArgs } from 'node:util';
import { fingerprintManual, fingerprintOutputs, fingerprintSources } from './fingerprint.mjs';
import { withLock } from './lock.mjs';

const COMPILER = 'node_modules/typescript-native/bin/tsc';
const POLL_MS = 1000;

const root = fileURLToPath(new URL('../../', import.meta.url));
const stampFile = join(root, '.cache/build-stamp');
const lockFile = join(root, '.cache/build-lock');
const inRoot = { cwd: root, stdio: 'inherit' };
const { values: flags } = parseArgs({ options: { 'if-stale': { type: 'boolean' }, watch: { type: 'boolean' } } });

const run = (...args) => spawnSync(process.execPath, args, inRoot).status === 0;

function writeStamp(sources, manual) {
  mkdirSync(dirname(stampFile), { recursive: true });
  writeFileSync(stampFile, `${sources} ${fingerprintOutputs(root)} ${manual}`);
}

function build(...compilerFlags) {
  // Fingerprint the sources before building, so that a file saved during the build makes the result stale.
  const sources = fingerprintSources(root);
  const manual = fingerprintManual(root);
  rmSync(join(root, 'dist'), { recursive: true, force: true });
  const isBuilt =
    run('bin/build/protons.mjs') &&
    run(COMPILER, '-p', 'tsconfig.build.json', ...compilerFlags) &&
    run('bin/build/bundle.mjs') &&
    run('bin/build/unbundled.mjs') &&
    run('bin/build/dashboard.mjs') &&
    run('bin/build/manual.mjs') &&
    run('bin/build/vega.mjs') &&
    run('bin/build/plotly.mjs');
  if (!isBuilt) return false;
  // The cache of the bundled wrappers only saves time, so its failure does not fail the build.
  run('dist/bundled/program/read-tools.js');
  writeStamp(sources, manual);
  return true;
}

function buildIfStale() {
  const [sources, outputs, builtManual] = existsSync(stampFile) ? readFileSync(stampFile, 'utf8').split(' ') : [];
  if (sources !== fingerprintSources(root) || outputs !== fingerprintOutputs(root)) {
    process.stderr.write('dist/ is out of date; building.\n');
    return build('--noCheck');
  }
  const manual = fingerprintManual(root);
  if (manual === builtManual) return true;
  if (!run('bin/build/manual.mjs')) return false;
  writeStamp(sources, manual);
  return true;
}

/**
 * Rebuilds whenever a source changes. Uses polling, which also notices files that an editor saves by renaming.
 */
async function watch() {
  const args = [COMPILER, '-p', 'tsconfig.json', '--noEmit', '--watch', '--preserveWatchOutput'];
  const checker = spawn(process.execPath, args, inRoot);
  process.once('SIGTERM', () => checker.kill());
  for (let built; checker.exitCode === null && checker.signalCode === null; await setTimeout(POLL_MS)) {
    const sources = fingerprintSources(root) + fingerprintManual(root);
    if (sources === built) continue;
    built = sources;
    const isBuilt = await withLock(lockFile, buildIfStale);
    process.stderr.write(`${isBuilt ? 'dist/ is up to date' : 'The build failed'}; waiting for changes.\n`);
  }
}

if (flags.watch) await watch();
else if (!(await withLock(lockFile, flags['if-stale'] ? buildIfStale : build))) process.exitCode = 1;
