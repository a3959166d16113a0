/**
 * `node dist/test/support/upgrade/build-releases.js [VERSION…]`: builds the earlier releases that are not yet cached,
 * by default all. Each is installed from its own lock file, so updating a dependency of this version changes none of
 * them. Type checks, bundling and the dashboard's pages are left out, to save time.
 */
import { execFile } from 'node:child_process';
import {
  existsSync,
  mkdirSync,
  readFileSync,
  realpathSync,
  renameSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { promisify } from 'node:util';
import { packageRoot } from '../../../protocol/runtime/package.js';
import { PROCESS_HANG_MS } from '../deadlines.js';
import { type EarlierReleaseVersion, getReleaseFolder, hasRelease, RELEASE_COMMITS } from './built-release.js';

/** The development dependencies that only a release's checks and the omitted build steps use. */
const UNUSED_PACKAGES = new Set([
  ...['@biomejs/biome', '@galaxyproject/galaxy-api-client', 'axe-core', 'fast-check', 'oidc-provider'],
  ...['playwright-core', 'typescript', 'vitest', 'vue-tsc'],
  ...['@vitejs/plugin-vue', 'd3-geo', 'rolldown', 'topojson-client', 'vite', 'vue', 'world-atlas'],
]);
const COMPILER = 'node_modules/typescript-native/bin/tsc';
/** Writes the re-exports of moved modules, in the releases that have any. */
const FORWARD_SCRIPT = 'bin/build/forward.mjs';
const FETCH_SCRIPT = 'dist/bin/build/fetch-client.js';
/** Downloads in .cache. Their subfolders are named by version, so releases that pin the same version share one copy. */
const SHARED_DOWNLOADS = ['galaxy-client', 'geo', 'visualizations'];

const root = packageRoot();
const { withLock } = (await import(pathToFileURL(join(root, 'bin/build/lock.mjs')).href)) as {
  withLock(file: string, work: () => Promise<void>): Promise<void>;
};

async function run(cwd: string, program: string, ...args: string[]): Promise<void> {
  try {
    await promisify(execFile)(program, args, { cwd, timeout: PROCESS_HANG_MS, maxBuffer: 2 ** 26 });
  } catch (cause) {
    // The compiler reports errors on standard output, which the error's message omits.
    throw new Error(`${program} failed in ${cwd}: ${(cause as { stdout?: string }).stdout}`, { cause });
  }
}

/** Installs the versions in the release's lock file, except for `UNUSED_PACKAGES`. */
async function installPackages(folder: string): Promise<void> {
  const file = join(folder, 'package.json');
  const original = readFileSync(file, 'utf8');
  const manifest = JSON.parse(original) as { devDependencies: Record<string, string> };
  const needed = Object.entries(manifest.devDependencies).filter(([name]) => !UNUSED_PACKAGES.has(name));
  writeFileSync(file, JSON.stringify({ ...manifest, devDependencies: Object.fromEntries(needed) }));
  await run(folder, 'npm', 'ci', '--prefix', folder, '--include=dev', '--ignore-scripts', '--prefer-offline');
  writeFileSync(file, original);
}

async function compileSources(folder: string): Promise<void> {
  const node = (...args: string[]) => run(folder, process.execPath, ...args);
  await node('bin/build/protons.mjs');
  // Version 0.1.0 borrows the native compiler of 0.2.0, because its own is many times slower.
  const compiler = join(existsSync(join(folder, COMPILER)) ? folder : await buildOnce('0.2.0'), COMPILER);
  await node(compiler, '-p', 'tsconfig.build.json', '--noCheck', '--sourceMap', 'false');
  if (existsSync(join(folder, FORWARD_SCRIPT))) await node(FORWARD_SCRIPT);
}

async function buildRelease(release: EarlierReleaseVersion): Promise<void> {
  const folder = getReleaseFolder(release);
  if (existsSync(folder)) return;
  const commit = RELEASE_COMMITS[release];
  if (!hasRelease(release)) throw new Error(`this clone lacks commit ${commit}: run git fetch --unshallow`);
  const started = performance.now();
  // Build beside the final folder, so that an interrupted build is never taken for a complete one.
  const partial = `${folder}.partial`;
  rmSync(partial, { recursive: true, force: true });
  mkdirSync(join(partial, '.cache'), { recursive: true });
  const archive = join(partial, 'sources.tar');
  await run(root, 'git', 'archive', '--output', archive, commit, '.', ':!test');
  await run(partial, 'tar', '-xf', archive);
  rmSync(archive);
  for (const name of SHARED_DOWNLOADS) symlinkSync(`../../../${name}`, join(partial, '.cache', name));
  // `npm ci` rejects the lock file if its prefix passes through a symbolic link, as with a shared cache.
  await installPackages(realpathSync(partial));
  await compileSources(partial);
  renameSync(partial, folder);
  process.stdout.write(`Built version ${release} in ${Math.round((performance.now() - started) / 1000)} s.\n`);
}

/**
 * Downloads what a release pins and this one does not, such as its web client, so that its nodes serve their page as
 * soon as they start. Releases take turns, because most need the same files.
 */
async function fetchDownloads(folder: string): Promise<void> {
  const cache = join(realpathSync(folder), '../..');
  for (const name of SHARED_DOWNLOADS) mkdirSync(join(cache, name), { recursive: true });
  await withLock(join(folder, '../downloads.lock'), () => run(folder, process.execPath, FETCH_SCRIPT));
}

const builds = new Map<EarlierReleaseVersion, Promise<void>>();

/** Builds a release, or waits for the process that is building it. Returns its folder. */
async function buildOnce(release: EarlierReleaseVersion): Promise<string> {
  const folder = getReleaseFolder(release);
  if (!builds.has(release))
    builds.set(
      release,
      withLock(`${folder}.lock`, () => buildRelease(release)),
    );
  await builds.get(release);
  return folder;
}

function parseRelease(name: string): EarlierReleaseVersion {
  if (!Object.hasOwn(RELEASE_COMMITS, name)) throw new Error(`unknown release: ${name}`);
  return name as EarlierReleaseVersion;
}

const requested = process.argv.slice(2);
const releases = (requested.length > 0 ? requested : Object.keys(RELEASE_COMMITS)).map(parseRelease);
// Let every build end before reporting a failure, so that none continues without its lock.
const results = await Promise.allSettled(releases.map(buildOnce));
for (const result of results) if (result.status === 'rejected') throw result.reason;
for (const release of releases) await fetchDownloads(getReleaseFolder(release));
