/**
 * `npm run test:install` tests the slow installation methods that need a registry, using the last commit. Run it as
 * root on Debian; it changes only a temporary folder and npm's cache. An argument (`git`, `deb`) selects the checks
 * whose name contains it.
 */
import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { mkdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { packageRoot } from '../../../protocol/runtime/package.js';
import { scratchFolder } from '../processes.js';
import { findLockFileDifferences, LOCKED_PACKAGES } from './lock.js';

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

function installFromGit(...flags: string[]): void {
  const { stderr } = run(['npm', 'install', '-g', '--prefix', at('prefix'), ...flags, `git+file://${at('clone')}`]);
  assert.doesNotMatch(stderr, /EBADENGINE/);
  const installed = at('prefix/lib/node_modules/distributed-galaxy');
  assert.deepEqual(findLockFileDifferences(installed), []);
  const builtIn = readFileSync(join(installed, 'dist/bundled/program/LICENSES.txt'), 'utf8');
  for (const name of ['libp2p', 'fastify', 'p-retry']) {
    const [, locked] = Object.entries(LOCKED_PACKAGES).find(([path]) => path.endsWith(`node_modules/${name}`)) ?? [];
    assert.ok(builtIn.includes(`\n${name} ${locked?.version} (`), `${name} is bundled at its locked version`);
  }
  run([at('prefix/bin/galaxy-coordinator'), '--version']);
  run([process.execPath, join(installed, 'dist/node/node.js')]);
  assert.match(run([at('prefix/bin/galaxy-node'), 'tool', 'list']).stdout, /\bjoin1\b/);
}

function debianPackage(): void {
  assert.doesNotMatch(run(['npm', 'ci'], at('clone')).stderr, /EBADENGINE/);
  const build = (...flags: string[]) => {
    const { stdout } = run(['npm', 'run', '--silent', 'package:deb', '--', '--fast', '--json', ...flags], at('clone'));
    return (JSON.parse(stdout) as { file: string }).file;
  };
  const [first, newer] = [build(), build('--revision', '2', '--system-node')];
  assert.match(run(['dpkg-deb', '--field', newer, 'Depends']).stdout, /^nodejs \(>= 20\.19\)/);
  const listed = run(['dpkg-deb', '--contents', first]).stdout.trim().split('\n');
  const odd = listed.filter(
    (line) => !/^([d-]rwxr-xr-x|-rw-r--r--|lrwxrwxrwx) root\/root|^-rw------- .*\.env$/.test(line),
  );
  assert.deepEqual(odd, []);
  mkdirSync(at('overlay'));
  const script = join(packageRoot(), 'test/support/install/deb-in-overlay.sh');
  run(['unshare', '--mount', '--net', '--pid', '--fork', '--kill-child', 'sh', script, at('overlay'), first, newer]);
}

const CHECKS: Record<string, () => void> = {
  'from a git URL into an empty prefix, with --omit=dev': () => installFromGit('--omit=dev'),
  'from a git URL over an existing installation': () => installFromGit(),
  'a clone builds the deb, which is installed, run, upgraded and purged': debianPackage,
};

try {
  run(['git', 'clone', '--quiet', packageRoot(), at('clone')]);
  for (const [name, check] of Object.entries(CHECKS)) {
    if (!name.includes(process.argv[2] ?? '')) continue;
    process.stdout.write(`${name} … `);
    check();
    process.stdout.write('passed\n');
  }
} finally {
  scratch.remove();
}
