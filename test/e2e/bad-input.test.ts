/** Invalid input changes nothing and gets a one-line error with exit code 1, or a response in Galaxy's error format. */

import { cpSync, readdirSync, readFileSync, rmSync, statSync, truncateSync, writeFileSync } from 'node:fs';
import { createServer, type Server } from 'node:net';
import { join } from 'node:path';
import { afterAll, afterEach, beforeAll, describe, expect, it } from 'vitest';
import { getLoopbackAddress } from '../../bin/demo/loopback.js';
import { SimulatedUser } from '../../bin/demo/simulated-user.js';
import { hashFilesInFolder } from '../support/folder-hash.js';
import { killAllPrograms, runProgramToExit, scratchFolder } from '../support/processes.js';
import {
  buildNodeStartArguments,
  getTestPassword,
  signUpTestUser,
  startStandaloneTestNode,
} from '../support/stand-alone.js';

const ADDRESS = getLoopbackAddress(3, 3);

const scratch = scratchFolder();
/** Data folder of a cleanly stopped node with one user and some datasets. Tests damage copies of this folder. */
const good = join(scratch.path, 'good');
let dataset: string;
let copies = 0;

beforeAll(async () => {
  const { program, url } = await startStandaloneTestNode({ folder: good, listen: ADDRESS });
  const { visitor, history } = await signUpTestUser(url, 'ada');
  for (let index = 0; index < 5; index++) {
    dataset = (await visitor.paste(history, `dataset ${index}\n`)).id;
    await visitor.waitForDataset(dataset);
  }
  await program.stop();
});

afterEach(() => killAllPrograms());
afterAll(() => scratch.remove());

const node = (args: string[], environment: Record<string, string> = {}) =>
  runProgramToExit('galaxy-node', args, { environment, cwd: scratch.path });
const coordinator = (args: string[]) => runProgramToExit('galaxy-coordinator', args, { cwd: scratch.path });
type ExitResult = Awaited<ReturnType<typeof node>>;

function copyOfGood(): string {
  const copy = join(scratch.path, `copy-${++copies}`);
  cpSync(good, copy, { recursive: true });
  return copy;
}

/** Expects exit code 1 and a one-line error message without a stack trace. */
function expectRejection({ code, stdout, stderr }: ExitResult, line: RegExp): void {
  expect(stderr).toMatch(line);
  expect(stderr.split('\n')).toHaveLength(1);
  expect(stderr).not.toMatch(/\bat .*:\d+:\d+|\bError:|node:internal/);
  expect(stdout).toBe('');
  expect(code).toBe(1);
}

async function expectStartFailure(folder: string, line: RegExp): Promise<void> {
  const before = hashFilesInFolder(folder);
  expectRejection(await node(plainStart(folder)), line);
  expect(hashFilesInFolder(folder)).toEqual(before);
}

/** Returns the `start` arguments without `--json` and `--init`, as an operator would type them. */
function plainStart(folder: string): string[] {
  return buildNodeStartArguments({ folder, listen: ADDRESS }).filter(
    (argument) => argument !== '--json' && argument !== '--init',
  );
}

async function expectGoodStart(folder: string): Promise<void> {
  const { url } = await startStandaloneTestNode({ folder, listen: ADDRESS });
  const visitor = new SimulatedUser(url);
  await visitor.signIn('ada', getTestPassword('ada'));
  expect((await visitor.dataset(dataset)).state).toBe('ok');
}

describe('invalid command-line input', () => {
  it.each([
    [['strat'], /unknown command 'strat'.*Did you mean start\?/],
    [['start', '--lisen', 'x'], /unknown option '--lisen'.*Did you mean --listen\?/],
    [['user', 'creat'], /unknown command 'creat'/],
    [['join'], /missing required argument 'line'/],
    [['user', 'create'], /required option '--email <email>' not specified/],
    [['start', '--log-level', 'loud'], /'loud' is invalid. Allowed choices are silent, error, warn, info, debug/],
    [['config', 'show', '--set', 'jobs.slots'], /--set expects option=value, but got "jobs\.slots"/],
    [
      ['config', 'show', '--set', 'jobs.slot=3'],
      /Unknown option "jobs\.slot" in the command line\. Did you mean "jobs\.slots"\?/,
    ],
    [['config', 'show', '--set', 'jobs.slots=many'], /Option "jobs\.slots" in the command line: .*number/],
    [['config', 'show', '--set', 'listen=8080'], /Option "listen" in the command line: must be HOST:PORT/],
    [['config', 'show', '--config', 'nowhere.yml'], /The configuration file nowhere\.yml cannot be read/],
    [['drain', '--accept-copies', 'few'], /'few' is invalid. It must be a whole number above 0/],
    [
      ['start', '--data', 'nothing-here'],
      /There is no node in .*nothing-here yet\. Run `.*galaxy-node\.js init --data \S+nothing-here` first/,
    ],
    [['stop', '--data', 'nothing-here'], /No process is running on .*nothing-here/],
    [['init', '--data', 'good'], /good already contains a node/],
  ])('galaxy-node %j', async (args, line) => {
    const before = readdirSync(scratch.path);
    expectRejection(await node(args), line);
    expect(readdirSync(scratch.path)).toEqual(before);
  });

  it.each([
    [['peer'], /unknown command 'peer'.*Did you mean peers\?/],
    [['invite', '--name', 'X', '--for', 'ever'], /unknown option '--for'/],
    [['invite'], /required option '--name <name>' not specified/],
    [['config', 'show', '--set', 'copie=2'], /Unknown option "copie" in the command line\. Did you mean "copies"\?/],
    [['config', 'show', '--set', 'networkName=No Spaces'], /Option "networkName" .*lower-case letters/],
    [['receipt', 'verify', 'nowhere.receipt'], /nowhere\.receipt cannot be read/],
    [['start', '--data', 'good'], /good belongs to a node, not to a coordinator/],
    [['invite', '--name', 'X', '--data', 'nothing-here'], /No process is running on .*nothing-here/],
  ])('galaxy-coordinator %j', async (args, line) => {
    const before = hashFilesInFolder(good);
    expectRejection(await coordinator(args), line);
    expect(hashFilesInFolder(good)).toEqual(before);
  });

  it('names an unknown or invalid option and the file or environment variable that sets it', async () => {
    const folder = copyOfGood();
    const file = join(folder, 'galaxy-node.yml');
    const expectConfigError = async (text: string, line: RegExp) => {
      writeFileSync(file, text);
      await expectStartFailure(folder, line);
    };
    await expectConfigError(
      'jobs:\n  slotz: 3\n',
      /Unknown option "jobs\.slotz" in .*galaxy-node\.yml\. Did you mean "jobs\.slots"\?/,
    );
    await expectConfigError('sessionHours: 13\n', /Option "sessionHours" in .*galaxy-node\.yml: /);
    await expectConfigError('name: [unclosed\n', /galaxy-node\.yml is not valid YAML: /);
    await expectConfigError(
      'just words\n',
      /galaxy-node\.yml is not valid YAML: it must consist of `option: value` lines/,
    );
    rmSync(file);
    expectRejection(
      await node(['config', 'show', '--data', folder], { GALAXY_NODE_SLOTS: '3' }),
      /Unknown option "GALAXY_NODE_SLOTS" in the environment/,
    );
    expectRejection(
      await node(['config', 'show', '--data', folder], { GALAXY_NODE_JOBS_SLOTS: 'none' }),
      /Option "jobs\.slots" in the environment variable GALAXY_NODE_JOBS_SLOTS: /,
    );
    await expectGoodStart(folder);
  });

  it('is reported as JSON with an error code under --json', async () => {
    const { code, stdout, stderr } = await node(['start', '--json', '--data', 'nothing-here']);
    expect(code).toBe(1);
    expect(JSON.parse(stdout)).toMatchObject({ error: { code: 'folder/not-initialised' } });
    expect(stderr.split('\n')).toHaveLength(1);
  });
});

describe('starting a node', () => {
  let portBlocker: Server | undefined;
  afterEach(() => portBlocker?.close());

  it('fails on a port in use, names the port and unlocks the data folder', async () => {
    const folder = copyOfGood();
    const server = createServer();
    portBlocker = server;
    await new Promise<void>((resolve) => server.listen(0, ADDRESS, resolve));
    const { port } = server.address() as { port: number };
    const args = buildNodeStartArguments({ folder, listen: `${ADDRESS}:${port}` }).filter(
      (argument) => argument !== '--json',
    );
    expectRejection(await node(args), new RegExp(`${ADDRESS}:${port} is already in use by another program`));
    expect(readdirSync(folder)).not.toContain('process.lock');
    await expectGoodStart(folder);
  });

  it('fails on a data folder in use and names the other process, which keeps running', async () => {
    const folder = copyOfGood();
    const { ready, url } = await startStandaloneTestNode({ folder, listen: ADDRESS });
    expectRejection(
      await node(plainStart(folder)),
      new RegExp(`in use by process ${ready.pid}\\b.*galaxy-node.js stop --data`),
    );
    expect((await fetch(`${url}/api/version`)).status).toBe(200);
    // The store has its own lock, in case the lock file is deleted by mistake.
    rmSync(join(folder, 'process.lock'));
    expectRejection(await node(plainStart(folder)), /is open in another process/);
    expect((await new SimulatedUser(url).signIn('ada', getTestPassword('ada'))).status).toBe(200);
  });

  it('fails if the key belongs to another node, is missing, or is readable by other users', async () => {
    const folder = copyOfGood();
    const other = join(scratch.path, 'other');
    await node(['init', '--data', other]);
    const key = join(folder, 'node.key');
    const own = readFileSync(key);
    writeFileSync(key, readFileSync(join(other, 'node.key')));
    await expectStartFailure(folder, /belongs to peer 12D3KooW\w+, but its key file belongs to peer 12D3KooW\w+/);
    truncateSync(key, 20);
    await expectStartFailure(folder, /The key file .*node\.key is not an Ed25519 key/);
    rmSync(key);
    await expectStartFailure(folder, /The key file .*node\.key does not exist/);
    writeFileSync(key, own, { mode: 0o644 });
    await expectStartFailure(folder, /node\.key can be read by other users of this machine \(mode 644\)/);
    rmSync(key);
    writeFileSync(key, own, { mode: 0o600 });
    await expectGoodStart(folder);
  });

  it('fails on a data folder from a newer version, or with a damaged folder.json', async () => {
    const folder = copyOfGood();
    const file = join(folder, 'folder.json');
    const text = readFileSync(file, 'utf8');
    writeFileSync(file, JSON.stringify({ ...JSON.parse(text), format: 99, unheardOf: true }));
    await expectStartFailure(folder, /was written by a newer version \(format 99; this program reads up to 4\)/);
    writeFileSync(file, text.slice(0, 40));
    await expectStartFailure(folder, /folder\.json is damaged: it is not JSON/);
    writeFileSync(file, text);
    await expectGoodStart(folder);
  });

  it('fails on a data folder that is not writable', async () => {
    const file = join(scratch.path, 'a-file');
    writeFileSync(file, 'not a folder');
    for (const folder of [join(file, 'below'), '/proc/galaxy-data']) {
      for (const args of [['init', '--data', folder], [...buildNodeStartArguments({ folder, listen: ADDRESS })]]) {
        expectRejection(
          await node(args.filter((argument) => argument !== '--json')),
          new RegExp(`Cannot write to ${folder}\\S*: |${folder}\\S* is damaged`),
        );
      }
    }
    expect(readFileSync(file, 'utf8')).toBe('not a folder');
  });
});

describe('a damaged store', () => {
  const store = (folder: string, file: RegExp) => {
    const name = readdirSync(join(folder, 'store')).find((one) => file.test(one));
    return join(folder, 'store', name as string);
  };
  const flip = (path: string) => {
    const bytes = readFileSync(path);
    const middle = bytes.length >> 1;
    bytes[middle] = (bytes[middle] as number) ^ 0x10;
    writeFileSync(path, bytes);
  };
  const LOG = /\.log$/;
  const MANIFEST = /^MANIFEST-/;

  it.each<[string, (folder: string) => void, RegExp]>([
    ['a changed byte in its log', (folder) => flip(store(folder, LOG)), /the file \d+\.log has changed/],
    [
      'a shorter log',
      (folder) => truncateSync(store(folder, LOG), statSync(store(folder, LOG)).size - 10),
      /the file \d+\.log has \d+ bytes, and had \d+/,
    ],
    ['no log', (folder) => rmSync(store(folder, LOG)), /its log file is missing/],
    ['a changed byte in its manifest', (folder) => flip(store(folder, MANIFEST)), /the file MANIFEST-\d+ has changed/],
    ['an empty manifest', (folder) => truncateSync(store(folder, MANIFEST), 0), /the file MANIFEST-\d+ has 0 bytes/],
    ['no manifest', (folder) => rmSync(store(folder, MANIFEST)), /the file MANIFEST-\d+ is missing/],
    ['no CURRENT', (folder) => rmSync(join(folder, 'store', 'CURRENT')), /the file CURRENT is missing/],
    [
      'a wrong CURRENT',
      (folder) => writeFileSync(join(folder, 'store', 'CURRENT'), 'x'),
      /the file CURRENT is damaged/,
    ],
    ['no store at all', (folder) => rmSync(join(folder, 'store'), { recursive: true }), /its files are missing/],
    [
      'a truncated sealing key',
      (folder) => truncateSync(join(folder, 'sealing.key'), 9),
      /sealing\.key cannot be used/,
    ],
  ])('with %s is rejected with the cause and left unchanged', async (_what, damage, line) => {
    const folder = copyOfGood();
    damage(folder);
    await expectStartFailure(folder, line);
  });

  it('is also rejected by commands that work on a stopped node', async () => {
    const folder = copyOfGood();
    flip(store(folder, LOG));
    const before = hashFilesInFolder(folder);
    const args = ['user', 'passwd', 'ada', '--password-stdin', '--data', folder];
    expectRejection(
      await runProgramToExit('galaxy-node', args, { input: 'a new password\n' }),
      /the file \d+\.log has changed/,
    );
    expect(hashFilesInFolder(folder)).toEqual(before);
  });

  it('is rejected after a crash if its log is corrupt in the middle, but accepted if only the last write is torn', async () => {
    const folder = copyOfGood();
    const { program } = await startStandaloneTestNode({ folder, listen: ADDRESS });
    const url = (await program.ready).url;
    await signUpTestUser(url, 'grace');
    await signUpTestUser(url, 'linus');
    await program.killGroup();
    for (const left of ['process.lock', 'control.sock']) rmSync(join(folder, left), { force: true });
    const torn = join(scratch.path, 'torn');
    cpSync(folder, torn, { recursive: true });
    flip(store(folder, LOG));
    await expectStartFailure(
      folder,
      /the file \d+\.log is corrupt at byte \d+, and has further changes after that point/,
    );
    truncateSync(store(torn, LOG), statSync(store(torn, LOG)).size - 3);
    await expectGoodStart(torn);
  });
});

describe('a malformed invitation', () => {
  const lines: [string, string, RegExp][] = [
    ['other words', 'please let me in', /This is not an invitation: it does not begin with "galaxy-invite:"/],
    ['nothing', '', /This is not an invitation: it is empty/],
    ['only the beginning', 'galaxy-invite:', /This is not an invitation: a part of it is missing or changed/],
    ['noise', `galaxy-invite:${'A'.repeat(500)}`, /This is not an invitation: a part of it is missing or changed/],
    ['far too much', `galaxy-invite:${'A'.repeat(20_000)}`, /This is not an invitation: it is too long/],
  ];

  it('is rejected on a stopped node', async () => {
    const folder = copyOfGood();
    for (const [, line, message] of lines.slice(0, 2)) {
      expectRejection(await node(['join', line, '--data', folder]), message);
    }
    await expectGoodStart(folder);
  });

  it('is rejected on a running node, which keeps running standalone', async () => {
    const folder = copyOfGood();
    const { url } = await startStandaloneTestNode({ folder, listen: ADDRESS });
    for (const [, line, message] of lines) expectRejection(await node(['join', line, '--data', folder]), message);
    const { stdout } = await node(['status', '--json', '--data', folder]);
    expect(JSON.parse(stdout).network).toBeNull();
    expect((await fetch(`${url}/api/version`)).status).toBe(200);
  });
});

describe('an invalid HTTP request', () => {
  it('gets a response in Galaxy’s error format and changes nothing', async () => {
    const { url } = await startStandaloneTestNode({ folder: copyOfGood(), listen: ADDRESS });
    const { visitor, history } = await signUpTestUser(url, 'grace');
    const before = await visitor.contents(history);
    const none = '0123456789abcdef';
    const typed = { 'content-type': 'application/json', origin: url };
    const post = (json: unknown, headers = {}) => ({ method: 'POST', headers: { ...typed, ...headers }, json });
    const upload = (bytes: number | string) => ({
      method: 'POST',
      headers: { ...typed, 'tus-resumable': '1.0.0', 'upload-length': String(bytes) },
    });
    const text = (body: string) => ({ method: 'POST', headers: typed, body: Buffer.from(body) });
    const cases: [string, string, Parameters<SimulatedUser['fetch']>[1], number, number][] = [
      ['truncated JSON', '/api/histories', text('{"name": "x"'), 400, 400008],
      ['a body that is not an object', '/api/histories', text('[1, 2]'), 400, 400008],
      ['a wrong type', '/api/histories', post({ name: 7 }), 400, 400008],
      ['a name that is too long', '/api/histories', post({ name: 'x'.repeat(300) }), 400, 400008],
      ['a malformed id', '/api/histories/nonsense', {}, 400, 400009],
      ['an id in capitals', `/api/histories/${none.toUpperCase()}`, {}, 400, 400009],
      ['an id with a path in it', '/api/datasets/..%2f..%2fetc%2fpasswd', {}, 400, 400009],
      ['a malformed id in a body', '/api/tools/fetch', post({ history_id: 'x', targets: [] }), 400, 400009],
      ['an id that does not exist', `/api/histories/${none}`, {}, 404, 404001],
      ['a dataset that does not exist', `/api/datasets/${none}`, {}, 404, 404001],
      ['another user’s dataset', `/api/datasets/${dataset}`, { method: 'DELETE', headers: typed }, 404, 404001],
      ['an unknown tool', '/api/tools', post({ history_id: history, tool_id: 'none', inputs: {} }), 404, 404001],
      ['an unknown resource', '/api/nonsense', {}, 404, 404001],
      ['a query value that is not a number', '/api/histories?limit=many', {}, 400, 400008],
      ['too much in one request', '/api/histories', post({ name: 'x'.repeat(17 * 2 ** 20) }), 413, 413001],
      ['an upload that is too large', '/api/upload/resumable_upload', upload(2 ** 50), 413, 413001],
      ['an upload without its length', '/api/upload/resumable_upload', upload(''), 400, 400008],
      ['another site’s request', '/api/histories', post({ name: 'x' }, { origin: 'http://a.example' }), 403, 403002],
    ];
    const failures: string[] = [];
    for (const [what, path, options, status, code] of cases) {
      const response = await visitor.fetch(path, options);
      const body = response.body.toString('utf8');
      const shape = /^\{"err_msg":"[^"]/.test(body)
        ? (JSON.parse(body) as { err_code: number }).err_code
        : body.slice(0, 200);
      if (response.status !== status || shape !== code)
        failures.push(`${what}: ${response.status} ${shape}: ${body.slice(0, 120)}`);
      if (/node_modules|\.ts:|\.js:\d/.test(body)) failures.push(`${what}: shows a stack`);
    }
    expect(failures).toEqual([]);
    expect(await visitor.contents(history)).toEqual(before);
  });
});
