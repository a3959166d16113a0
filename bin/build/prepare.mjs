// npm's `prepare` script, run by `npm ci` and `npm pack`: generates codecs, compiles, and downloads the Galaxy web
// client. If the build tools are missing but dist/ exists (`npm ci --omit=dev`), it prints a note and exits with 0.
import { spawnSync } from 'node:child_process';
import { existsSync } from 'node:fs';
import { completeGlobalInstall, isNpmClone } from './git-install.mjs';

const FETCH_SCRIPT = 'dist/bin/build/fetch-client.js';
const root = new URL('../../', import.meta.url).pathname;
const isPacking = ['pack', 'publish'].includes(process.env.npm_command);

function run(...args) {
  const result = spawnSync(process.execPath, args, { cwd: root, stdio: 'inherit' });
  if (result.status !== 0) process.exit(result.status ?? 1);
}

/** Ends the script without a build. A package must have the web client even so. */
function useExistingBuild() {
  if (isPacking) download();
  process.exit(0);
}

if (isNpmClone(root)) {
  // npm runs this script twice in its temporary clone, so skip the build if it is already done.
  if (existsSync(`${root}dist/bundled`)) useExistingBuild();
  completeGlobalInstall(root, process.env);
}
const tools = ['node_modules/typescript-native/bin/tsc', 'node_modules/protons/dist/bin/protons.js'].map(
  (path) => root + path,
);
if (!tools.every((tool) => existsSync(tool))) {
  if (existsSync(`${root}dist/bin/galaxy-node.js`)) {
    process.stderr.write('prepare: the build tools are not installed; using the compiled files in dist/.\n');
    useExistingBuild();
  }
  process.stderr.write(
    'prepare: the build tools are not installed and dist/ is missing. Run `npm ci` without --omit=dev.\n',
  );
  process.exit(1);
}
run('bin/build/build.mjs');
download();
// The `postpack` script removes the bundled libraries afterwards.
if (isNpmClone(root) || isPacking) run('bin/build/libraries.mjs');

function download() {
  if (isPacking) return run(FETCH_SCRIPT, '--client-only', '--required');
  // A volunteer uses none of the downloads.
  if (process.env.GALAXY_SKIP_DOWNLOADS) return;
  // npm packs its clone and deletes it, and only the web client goes into the package.
  const flags = isNpmClone(root) ? ['--client-only'] : [];
  // A failed download must not fail the installation: `start` retries, and the API works without the web client.
  spawnSync(process.execPath, [FETCH_SCRIPT, ...flags], { cwd: root, stdio: 'inherit' });
}
