/**
 * Test stage that checks the build on other major versions of Node and npm, fetched with npx. It runs the tests that
 * depend on native modules, npm or Node itself, and real nodes that join, serve and restart.
 *
 * node dist/test/support/stages/majors.js 22 --count=FILE
 */
import { spawnSync } from 'node:child_process';
import { existsSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { packageRoot } from '../../../protocol/runtime/package.js';
import { NPM_MAJOR_BY_NODE } from './node-majors.js';
import { readVitestCounts, type TestStageCounts } from './stage-count.js';

const FETCH_MS = 300_000;
const RUN_MS = 600_000;

/** Test paths that exercise level, argon2, BLAKE3, libp2p over TCP, streams, child processes and Node's Web APIs. */
const IN_PROCESS = [
  'protocol/runtime/',
  'protocol/log/',
  'protocol/blobs/',
  'node/accounts/',
  'node/commands/user-commands.test.ts',
  'node/formats/archives/',
  'node/jobs/local.test.ts',
  'node/network/homes/',
  'node/remote/client-asset.test.ts',
];
const E2E = ['test/e2e/members.test.ts', 'test/e2e/process.test.ts'];
/** Title filter for the end-to-end tests: joining, the heap, and data and credentials across a restart and a crash. */
const E2E_NAMES = 'admits node number|invitation that was used|keeps sessions, API keys|the heap of a node';

function main(): number {
  // vitest ignores a filter that matches nothing, so a moved file would silently drop out.
  const exists = (path: string) =>
    ['.', 'test/unit', 'test/integration'].some((tier) => existsSync(join(packageRoot(), tier, path)));
  const moved = [...IN_PROCESS, ...E2E].filter((path) => !exists(path));
  if (moved.length > 0) throw new Error(`no tests at ${moved.join(', ')}`);
  const major = Number(process.argv[2]);
  const countFile = process.argv.find((argument) => argument.startsWith('--count='))?.slice('--count='.length);
  const total: TestStageCounts = { passed: 0, failed: 0, skipped: [] };
  const scratch = mkdtempSync(join(tmpdir(), 'galaxy-majors-'));
  try {
    const program = fetchNode(major);
    const npm = fetchNpm(NPM_MAJOR_BY_NODE[major]);
    if (program === undefined || npm === undefined) total.failed += 1;
    else
      for (const [project, args] of [
        ['unit', IN_PROCESS],
        ['integration', IN_PROCESS],
        ['e2e', [...E2E, '-t', E2E_NAMES]],
      ] as const) {
        const report = join(scratch, `${project}.json`);
        const result = spawnSync(
          program,
          [
            ...['node_modules/vitest/vitest.mjs', 'run', '--project', project, ...args],
            ...['--reporter=dot', '--reporter=json', `--outputFile.json=${report}`],
          ],
          {
            cwd: packageRoot(),
            stdio: 'inherit',
            env: { ...process.env, npm_execpath: npm },
            timeout: RUN_MS,
            killSignal: 'SIGTERM',
          },
        );
        const count = readVitestCounts(report, result.status ?? 1);
        total.passed += count.passed;
        total.failed += count.failed;
        // Skipped tests are not counted, because the title filter excludes them deliberately.
        process.stdout.write(`Node ${major}, ${project}: ${count.passed} passed, ${count.failed} failed\n`);
      }
  } finally {
    rmSync(scratch, { recursive: true, force: true });
  }
  if (countFile !== undefined) writeFileSync(countFile, JSON.stringify(total));
  return total.failed === 0 && total.passed > 0 ? 0 : 1;
}

/** Returns the path of the Node executable for a major version, downloading it if necessary. */
function fetchNode(major: number): string | undefined {
  const result = spawnSync(
    'npx',
    ['-y', '-p', `node@${major}`, 'node', '-p', 'process.version + " " + process.execPath'],
    {
      encoding: 'utf8',
      timeout: FETCH_MS,
    },
  );
  const [version = '', path = ''] = (result.stdout ?? '').trim().split('\n').at(-1)?.split(' ') ?? [];
  if (version.startsWith(`v${major}.`) && existsSync(path)) {
    process.stdout.write(`Node ${version}\n`);
    return path;
  }
  process.stdout.write(
    `Node ${major} could not be fetched from npm: ${(result.stderr ?? '').trim().split('\n').at(-1) ?? ''}\n`,
  );
  return undefined;
}

/** Returns the path of npm's main script for a major version, downloading it if necessary. */
function fetchNpm(major: number | undefined): string | undefined {
  const args = ['-y', '-p', `npm@${major}`, '-c', 'realpath "$(command -v npm)"'];
  const { status, stdout, stderr } = spawnSync('npx', args, { encoding: 'utf8', timeout: FETCH_MS });
  process.stdout.write(status === 0 ? `npm ${major}\n` : `npm ${major} could not be fetched: ${stderr}\n`);
  return status === 0 ? stdout.trim() : undefined;
}

process.exitCode = main();
