/**
 * `npm run test:install` tests the slow installation methods that need a registry, using the last commit. Run it as
 * root on Debian; it changes only a temporary folder and npm's cache. Arguments (`README`, `tarball`, `git`, `deb`)
 * select the checks whose name contains one. The checks use the Node.js and npm on `PATH`. With npm 10, the one over an
 * existing installation fails inside npm, before any script of the package runs (docs/start/install.md).
 */
import assert from 'node:assert/strict';
import { spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, readFileSync } from 'node:fs';
import { join, relative } from 'node:path';
import { getWebClientFolder, hasWebClient } from '../../../node/remote/assets/client-asset.js';
import { packageRoot } from '../../../protocol/runtime/package.js';
import { scratchFolder } from '../processes.js';
import { eventually } from '../stand-alone.js';
import { findLockFileDifferences, LOCKED_PACKAGES } from './lock.js';
import { findSchemaViolations, findUndeclaredContents, listDeclaredPackages, readSbom } from './sbom.js';

const STEP_MS = 20 * 60_000;
const scratch = scratchFolder('galaxy-install-');
const at = (...parts: string[]) => join(scratch.path, ...parts);
// Drop the variables that `npm run` sets, which the npm under test would read as configuration.
const env = Object.fromEntries(
  Object.entries(process.env).filter(([name]) => !/^npm_(?!config_(registry|cache)$)/.test(name)),
);

function run([program = '', ...args]: string[], cwd = scratch.path): { stdout: string; stderr: string } {
  const result = spawnSync(program, args, { cwd, env, encoding: 'utf8', timeout: STEP_MS, maxBuffer: 2 ** 26 });
  assert.equal(result.status, 0, `${program} ${args.join(' ')}\n${result.error ?? ''}${result.stdout}${result.stderr}`);
  return result;
}

let isCloneInstalled = false;
function installClone(): void {
  if (!isCloneInstalled) assert.doesNotMatch(run(['npm', 'ci'], at('clone')).stderr, /EBADENGINE|[cC]ould not/);
  isCloneInstalled = true;
}

/** Runs a command that starts a node, until the node serves Galaxy's page and its main script. */
async function expectWebClient([program = '', ...args]: string[], cwd: string): Promise<void> {
  const child = spawn(program, args, { cwd, env: { ...env, GALAXY_NODE_LISTEN: '127.0.0.1:0' }, detached: true });
  const closed = once(child, 'close');
  let output = '';
  for (const stream of [child.stdout, child.stderr]) stream.on('data', (text) => (output += text));
  try {
    await eventually("the node serves Galaxy's page", async () => {
      const [, url] = /Galaxy is at (\S+)/.exec(output) ?? assert.fail(output);
      const page = await (await fetch(`${url}/login/start`)).text();
      const [script] = /\/static\/dist\/[^"']+\.js/.exec(page) ?? assert.fail(output);
      return (await fetch(url + script)).ok;
    });
  } finally {
    if (child.pid !== undefined && child.exitCode === null) process.kill(-child.pid, 'SIGTERM');
    await closed;
  }
}

async function expectPackagedClient(folder: string): Promise<void> {
  assert.ok(await hasWebClient(join(folder, relative(packageRoot(), getWebClientFolder()))), 'it has the web client');
}

function expectCompleteSbom(folder: string): void {
  assert.deepEqual(findSchemaViolations(readSbom(folder)), []);
  assert.deepEqual(findUndeclaredContents(folder), []);
}

async function installPackage(prefix: string, ...what: string[]): Promise<void> {
  const { stderr } = run(['npm', 'install', '-g', '--prefix', at(prefix), ...what]);
  assert.doesNotMatch(stderr, /EBADENGINE/);
  const installed = at(prefix, 'lib/node_modules/distributed-galaxy');
  assert.deepEqual(findLockFileDifferences(installed), []);
  expectCompleteSbom(installed);
  await expectPackagedClient(installed);
  const builtIn = readFileSync(join(installed, 'dist/bundled/program/LICENSES.txt'), 'utf8');
  for (const name of ['libp2p', 'fastify', 'p-retry']) {
    const [, locked] = Object.entries(LOCKED_PACKAGES).find(([path]) => path.endsWith(`node_modules/${name}`)) ?? [];
    assert.ok(builtIn.includes(`\n${name} ${locked?.version} (`), `${name} is bundled at its locked version`);
  }
  run([at(prefix, 'bin/galaxy-coordinator'), '--version']);
  run([process.execPath, join(installed, 'dist/node/node.js')]);
  assert.match(run([at(prefix, 'bin/galaxy-node'), 'tool', 'list']).stdout, /\bjoin1\b/);
  await expectWebClient([at(prefix, 'bin/galaxy-node'), 'start', '--init'], at(prefix));
}

// npm 12 installs from git only with this flag, which earlier versions accept.
const installFromGit = (...flags: string[]) =>
  installPackage('from-git', '--allow-git=all', ...flags, `git+file://${at('clone')}`);

function installTarball(): Promise<void> {
  installClone();
  const name = run(['npm', 'pack', '--silent'], at('clone')).stdout.trim().split('\n').at(-1) ?? '';
  return installPackage('from-tarball', at('clone', name));
}

async function debianPackage(): Promise<void> {
  installClone();
  const build = (...flags: string[]) => {
    const { stdout } = run(['npm', 'run', '--silent', 'package:deb', '--', '--fast', '--json', ...flags], at('clone'));
    return (JSON.parse(stdout) as { file: string }).file;
  };
  const [first, newer] = [build(), build('--revision', '2', '--system-node')];
  assert.match(run(['dpkg-deb', '--field', newer, 'Depends']).stdout, /^nodejs \(>= 26\)/);
  assert.match(run(['dpkg-deb', '--field', first, 'Depends']).stdout, /\blibatomic1\b/);
  const listed = run(['dpkg-deb', '--contents', first]).stdout.trim().split('\n');
  const odd = listed.filter(
    (line) => !/^([d-]rwxr-xr-x|-rw-r--r--|lrwxrwxrwx) root\/root|^-rw------- .*\.env$/.test(line),
  );
  assert.deepEqual(odd, []);
  run(['dpkg-deb', '--extract', first, at('unpacked')]);
  const unpacked = at('unpacked/usr/lib/distributed-galaxy');
  expectCompleteSbom(unpacked);
  await expectPackagedClient(unpacked);
  assert.ok(listDeclaredPackages(readSbom(unpacked)).includes(`node ${process.versions.node} in runtime/node`));
  mkdirSync(at('overlay'));
  const script = join(packageRoot(), 'test/support/install/deb-in-overlay.sh');
  run(['unshare', '--mount', '--net', '--pid', '--fork', '--kill-child', 'sh', script, at('overlay'), first, newer]);
}

const CHECKS: Record<string, () => unknown> = {
  "README's commands": () => {
    installClone();
    return expectWebClient(['npm', 'start'], at('clone'));
  },
  'from the tarball': installTarball,
  'from a git URL into an empty prefix, with --omit=dev': () => installFromGit('--omit=dev'),
  'from a git URL over an existing installation': () => installFromGit(),
  'a clone builds the deb, which is installed, run, upgraded and purged': debianPackage,
};

const words = process.argv.slice(2);
try {
  process.stdout.write(`Node.js ${process.version}, npm ${run(['npm', '--version']).stdout}`);
  run(['git', 'clone', '--quiet', packageRoot(), at('clone')]);
  for (const [name, check] of Object.entries(CHECKS)) {
    if (words.length > 0 && !words.some((word) => name.includes(word))) continue;
    process.stdout.write(`${name} … `);
    await check();
    process.stdout.write('passed\n');
  }
} finally {
  scratch.remove();
}
