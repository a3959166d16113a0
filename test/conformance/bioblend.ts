/**
 * `npm run conformance:bioblend [-- --update] [-- --only=TestGalaxyJobs]` runs BioBlend's test suite, split over
 * several new nodes because BioBlend spends most of its time sleeping between polls. Fails if a test that bioblend.json
 * lists as passing no longer passes.
 * `--update` rewrites that file, and determines which tests also pass against a stub server. `--count=FILE` writes the
 * counts to a file for test/run.ts.
 */
import { spawn } from 'node:child_process';
import { mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { sendControlCommand } from '../../protocol/runtime/control.js';
import { packageRoot } from '../../protocol/runtime/package.js';
import { killAllPrograms, scratchFolder, spawnProgram } from '../support/processes.js';
import {
  type ConformanceBaseline,
  compareWithBaseline,
  countByModule,
  type PytestResults,
  parsePytestReport,
  serializeBaseline,
} from './baseline.js';

const PYTHON = '/usr/bin/python3';
const KNOWN_FILE = join(packageRoot(), 'test/conformance/bioblend.json');
/** BioBlend tests that are excluded because they make the node download from external servers. */
const EXTERNAL_NETWORK_TESTS = ['test_upload_file_from_url', 'test_dataset_from_url'];
const TEST_SECONDS_MAX = 120;
const JOB_SECONDS_MAX = 40;
const STUB_TEST_SECONDS_MAX = 5;
const NODES = 2;
const PACKAGES = 'python3-bioblend python3-pytest python3-pytest-timeout';

interface Flags {
  update: boolean;
  only: string | undefined;
  count: string | undefined;
}

interface BioBlend {
  version: string;
  tests: string;
}

process.exitCode = await main(readFlags(process.argv.slice(2)));

async function main(flags: Flags): Promise<number> {
  const bioblend = await findBioBlend();
  if (bioblend === undefined) {
    print(
      `BioBlend's tests were not run: Debian's packages ${PACKAGES} are not installed (apt-get install ${PACKAGES}).`,
    );
    writeCount(flags, 0, 0, [`BioBlend conformance (needs ${PACKAGES})`]);
    return flags.count === undefined ? 1 : 0;
  }
  const known = readKnown();
  if (known.bioblend !== '' && known.bioblend !== bioblend.version && !flags.update) {
    print(`Note: ${KNOWN_FILE} is about BioBlend ${known.bioblend}; this is ${bioblend.version}.`);
  }
  const scratch = scratchFolder('galaxy-bioblend-');
  try {
    const runPart = async (modules: readonly string[], index: number) => {
      const folder = join(scratch.path, `part-${index}`);
      return runTests(bioblend, await startNode(folder), folder, { modules, secondsMax: TEST_SECONDS_MAX });
    };
    const parts = await Promise.all(splitModules(listModules(bioblend, flags.only)).map(runPart));
    const results: PytestResults = Object.assign({}, ...parts);
    if (Object.keys(results).length === 0) {
      print('pytest reported no test at all.');
      writeCount(flags, 0, 1, []);
      return 1;
    }
    const vacuous = flags.update ? await vacuousTests(bioblend, scratch.path, flags.only) : known.vacuous;
    report(results, vacuous);
    if (flags.update) {
      const steady = Object.fromEntries(Object.entries(results).filter(([id]) => known.unsteady[id] === undefined));
      const kept = Object.entries(known.tests).filter(([id]) => flags.only !== undefined || known.unsteady[id]);
      const tests = { ...Object.fromEntries(kept), ...steady };
      const all = flags.only === undefined ? vacuous : [...new Set([...known.vacuous, ...vacuous])];
      writeFileSync(KNOWN_FILE, serializeBaseline({ ...known, bioblend: bioblend.version, tests, vacuous: all }));
      print(`${KNOWN_FILE} was written.`);
      return 0;
    }
    return checkForRegressions(flags, known, results, vacuous);
  } finally {
    await killAllPrograms();
    scratch.remove();
  }
}

function checkForRegressions(
  flags: Flags,
  known: ConformanceBaseline,
  results: PytestResults,
  vacuous: readonly string[],
): number {
  const expected =
    flags.only === undefined
      ? known.tests
      : Object.fromEntries(Object.entries(known.tests).filter(([id]) => id.startsWith(flags.only ?? '')));
  const { lost, gained, kept } = compareWithBaseline(expected, results, Object.keys(known.unsteady));
  for (const id of gained) print(`new: ${id} passes now (run with --update to record it)`);
  for (const id of lost) print(`REGRESSION: ${id} passed before; now: ${results[id] ?? 'missing'}`);
  writeCount(flags, kept.length, lost.length, []);
  const real = kept.filter((id) => !vacuous.includes(id)).length;
  print(`BioBlend: ${kept.length} passed as before (${real} of them non-vacuous), ${lost.length} regressed`);
  return lost.length === 0 ? 0 : 1;
}

function readFlags(args: readonly string[]): Flags {
  const value = (name: string) => args.find((arg) => arg.startsWith(`--${name}=`))?.slice(name.length + 3);
  return { update: args.includes('--update'), only: value('only'), count: value('count') };
}

async function findBioBlend(): Promise<BioBlend | undefined> {
  const script =
    'import bioblend, pytest, pytest_timeout, os; print(bioblend.get_version()); ' +
    'print(os.path.join(os.path.dirname(bioblend.__file__), "_tests"))';
  const found = await run(PYTHON, ['-c', script], { environment: {} });
  const [version, tests] = found.stdout.trim().split('\n');
  return found.code === 0 && version && tests ? { version, tests } : undefined;
}

interface Target {
  url: string;
  key: string;
}

/** Starts a node with an administrator, whose key the tests use, and a second user with a published workflow. */
async function startNode(scratch: string): Promise<Target> {
  const folder = join(scratch, 'node');
  const masterKey = 'conformance-master-key';
  const node = spawnProgram(
    'galaxy-node',
    ['start', '--init', '--json', '--data', folder, '--listen', '127.0.0.1:0', '--log-level', 'error'],
    {
      environment: {
        GALAXY_NODE_MASTER_API_KEY: masterKey,
        GALAXY_NODE_PASSWORD_HASHING: '{memoryKiB: 8, iterations: 1, parallelism: 1}',
        GALAXY_NODE_UPLOADS_FILE_SOURCES: JSON.stringify([
          { id: 'tests', label: 'Tests', folder: createFilesFolder(scratch) },
        ]),
      },
    },
  );
  const { url } = await node.ready;
  const keyOf = async (username: string, admin: boolean): Promise<string> => {
    const user = { email: `${username}@example.org`, username, admin, password: 'conformance' };
    const { id } = (await sendControlCommand(folder, 'user-create', user)) as { id: string };
    const response = await fetch(`${url}/api/users/${id}/api_key`, {
      method: 'POST',
      headers: { 'x-api-key': masterKey },
    });
    const key: unknown = await response.json();
    if (typeof key !== 'string') throw new Error(`the node returned no API key: ${JSON.stringify(key)}`);
    return key;
  };
  const published = await fetch(`${url}/api/workflows`, {
    method: 'POST',
    headers: { 'x-api-key': await keyOf('author', false), 'content-type': 'application/json' },
    body: JSON.stringify({ workflow: { name: 'Published', steps: [{ type: 'data_input' }] }, publish: true }),
  });
  if (!published.ok) throw new Error(`the node rejected the workflow: ${await published.text()}`);
  return { url, key: await keyOf('admin', true) };
}

/** Creates the folder in which tests write files for the node to read from its local disk. */
function createFilesFolder(scratch: string): string {
  const folder = join(scratch, 'files');
  mkdirSync(folder, { recursive: true });
  return folder;
}

function listModules({ tests }: BioBlend, only: string | undefined): string[] {
  if (only !== undefined) return [`${only}.py`];
  return readdirSync(tests)
    .filter((file) => /^Test.*\.py$/.test(file))
    .sort();
}

/**
 * Splits the test modules over the nodes. Keeps their order, because tests that count existing objects must run before
 * others.
 */
function splitModules(modules: readonly string[]): string[][] {
  const size = Math.ceil(modules.length / NODES);
  const parts = Array.from({ length: NODES }, (_, index) => modules.slice(index * size, (index + 1) * size));
  return parts.filter((part) => part.length > 0);
}

async function runTests(
  bioblend: BioBlend,
  target: Target,
  scratch: string,
  options: { secondsMax: number; modules: readonly string[] },
): Promise<PytestResults> {
  const report = join(scratch, 'report.xml');
  const args = ['-m', 'pytest', '-q', '-p', 'no:cacheprovider', '-o', 'python_files=Test*.py', '-o', 'addopts='];
  args.push(`--timeout=${options.secondsMax}`, '--tb=no', '--no-header', `--junitxml=${report}`);
  args.push('-p', 'completed_invocations');
  args.push('-k', EXTERNAL_NETWORK_TESTS.map((name) => `not ${name}`).join(' and '));
  args.push(...options.modules.map((module) => join(bioblend.tests, module)));
  const { stderr } = await run(PYTHON, args, {
    cwd: scratch,
    environment: {
      BIOBLEND_GALAXY_URL: target.url,
      BIOBLEND_GALAXY_API_KEY: target.key,
      BIOBLEND_TEST_JOB_TIMEOUT: String(JOB_SECONDS_MAX),
      PYTHONDONTWRITEBYTECODE: '1',
      PYTHONPATH: join(packageRoot(), 'test/conformance'),
      TMPDIR: createFilesFolder(scratch),
    },
  });
  let xml: string;
  try {
    xml = readFileSync(report, 'utf8');
  } catch {
    throw new Error(`pytest wrote no report:\n${stderr.slice(-2000)}`);
  }
  return parsePytestReport(xml);
}

/** Returns the tests that pass even against a stub server that responds with `{}` to every request. */
async function vacuousTests(bioblend: BioBlend, scratch: string, only: string | undefined): Promise<string[]> {
  const server = createServer((request, response) => {
    request.resume();
    response.writeHead(200, { 'content-type': 'application/json' });
    response.end(request.url?.startsWith('/api/version') ? '{"version_major": "25.1"}' : '{}');
  });
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  try {
    const { port } = server.address() as AddressInfo;
    const target = { url: `http://127.0.0.1:${port}`, key: 'nothing' };
    const results = await runTests(bioblend, target, scratch, {
      secondsMax: STUB_TEST_SECONDS_MAX,
      modules: listModules(bioblend, only),
    });
    return Object.keys(results).filter((id) => results[id] === 'passed');
  } finally {
    server.closeAllConnections();
    await new Promise((resolve) => server.close(resolve));
  }
}

function report(results: PytestResults, vacuous: readonly string[]): void {
  const rows = countByModule(results, vacuous);
  const cell = (value: string | number) => String(value).padStart(8);
  print(`\n${'module'.padEnd(32)}${['passed', 'vacuous', 'failed', 'skipped'].map(cell).join('')}`);
  for (const row of rows) {
    print(row.module.padEnd(32) + [row.passed, row.vacuous, row.failed, row.skipped].map(cell).join(''));
  }
  const sum = (pick: 'passed' | 'vacuous' | 'failed' | 'skipped') => rows.reduce((total, row) => total + row[pick], 0);
  print('all'.padEnd(32) + [sum('passed'), sum('vacuous'), sum('failed'), sum('skipped')].map(cell).join(''));
}

function readKnown(): ConformanceBaseline {
  return JSON.parse(readFileSync(KNOWN_FILE, 'utf8')) as ConformanceBaseline;
}

function writeCount(flags: Flags, passed: number, failed: number, skipped: string[]): void {
  if (flags.count !== undefined) writeFileSync(flags.count, JSON.stringify({ passed, failed, skipped }));
}

function print(line: string): void {
  process.stdout.write(`${line}\n`);
}

function run(
  program: string,
  args: readonly string[],
  options: { cwd?: string; environment: Record<string, string> },
): Promise<{ code: number | null; stdout: string; stderr: string }> {
  return new Promise((resolve) => {
    const child = spawn(program, args, {
      ...(options.cwd ? { cwd: options.cwd } : {}),
      env: { PATH: process.env.PATH ?? '/usr/bin:/bin', HOME: process.env.HOME ?? '/', ...options.environment },
      stdio: ['ignore', 'pipe', 'pipe'],
    });
    let stdout = '';
    let stderr = '';
    child.stdout.on('data', (chunk: Buffer) => {
      stdout += chunk;
    });
    child.stderr.on('data', (chunk: Buffer) => {
      stderr += chunk;
    });
    child.once('error', () => resolve({ code: 1, stdout, stderr }));
    child.once('close', (code) => resolve({ code, stdout, stderr }));
  });
}
