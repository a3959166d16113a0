/**
 * A node as an operating system process: stopping, killing and restarting it, and running CLI commands on its data
 * folder.
 */

import { createHash, randomBytes } from 'node:crypto';
import { existsSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import { afterAll, afterEach, describe, expect, it } from 'vitest';
import { getLoopbackAddress } from '../../bin/demo/loopback.js';
import { SimulatedUser } from '../../bin/demo/simulated-user.js';
import { findJobProcessesUnderFolder } from '../../node/jobs/run-folder/process-sweep.js';
import { buildPretendedMachine } from '../support/pretended-machine.js';
import {
  killAllPrograms,
  runProgramToExit,
  type SpawnedProgram,
  scratchFolder,
  spawnProgram,
} from '../support/processes.js';
import {
  buildNodeStartArguments,
  CHEAP_HASHING_SETTING,
  eventually,
  getTestPassword,
  isAlive,
  signUpTestUser,
  startStandaloneTestNode,
} from '../support/stand-alone.js';
import { createDatasetFromUpload, tusCreate, tusOffset, tusSend } from '../support/tus.js';

const ADDRESS = getLoopbackAddress(3, 2);
const MiB = 2 ** 20;

const scratch = scratchFolder();
let folders = 0;
const newFolder = () => join(scratch.path, `node-${++folders}`);

afterEach(() => killAllPrograms());
afterAll(() => scratch.remove());

const command = (folder: string, args: string[], input?: string) =>
  runProgramToExit('galaxy-node', [...args, '--data', folder], { ...(input === undefined ? {} : { input }) });

/** Starts a node on `folder`. Pass the previous `url` to restart on the same port. */
function start(folder: string, more: string[] = [], url?: string) {
  return startStandaloneTestNode({ folder, listen: url === undefined ? ADDRESS : new URL(url).host, more });
}

const KILLS: [string, (program: SpawnedProgram) => Promise<unknown>][] = [
  ['alone', (program) => program.killAlone()],
  ['with its process group', (program) => program.killGroup()],
];

describe('a node that is killed', () => {
  it.each(KILLS)('%s in the middle of an upload keeps every byte that it acknowledged', async (_how, kill) => {
    const folder = newFolder();
    const first = await start(folder);
    const { visitor, history } = await signUpTestUser(first.url, 'ada');
    const pasted = await visitor.paste(history, 'kept\n');
    expect((await visitor.waitForDataset(pasted.id)).state).toBe('ok');
    const bytes = randomBytes(3 * MiB);
    const upload = await tusCreate(visitor, bytes.length);
    expect(await tusSend(visitor, upload, 0, bytes.subarray(0, MiB))).toMatchObject({ status: 204 });

    const hanging = tusSend(visitor, upload, MiB, hangingAfter(bytes.subarray(MiB, MiB + 300_000)), 2 * MiB);
    const broken = expect(hanging).rejects.toThrow();
    const incoming = join(folder, 'uploads', 'incoming', upload.slice(-32));
    await eventually('some of the second part is on the disk', () => readFileSync(incoming).length > MiB);
    await kill(first.program);
    await broken;

    const second = await start(folder, [], first.url);
    expect((await visitor.whoAmI()).username).toBe('ada');
    expect((await visitor.contents(history)).map(({ name, state }) => [name, state])).toEqual([['Pasted Entry', 'ok']]);
    const offset = await tusOffset(visitor, upload);
    expect(offset).toBeGreaterThanOrEqual(MiB);
    expect(await tusSend(visitor, upload, offset, bytes.subarray(offset))).toMatchObject({ status: 204 });
    const id = await createDatasetFromUpload(visitor, history, upload);
    expect((await visitor.waitForDataset(id)).state).toBe('ok');
    expect((await visitor.download(id)).sha256).toBe(sha256(bytes));
    expect((await second.program.stop()).code).toBe(0);
  });

  it.each(KILLS)('%s during a job leaves the job running, and the job completes exactly once', async (_how, kill) => {
    const folder = newFolder();
    const witness = join(scratch.path, `witness-${folders}`);
    const gate = join(scratch.path, `gate-${folders}`);
    const tools = witnessTool(witness, gate);
    const options = ['--set', `tools.folders=["${tools}"]`, '--set', `jobs.writable=["${scratch.path}"]`];
    const first = await start(folder, options);
    const { visitor, history } = await signUpTestUser(first.url, 'ada');
    const input = await visitor.paste(history, 'through the tool\n');
    await visitor.waitForDataset(input.id);
    const run = await visitor.runTool(history, 'witness', { input1: { src: 'hda', id: input.id } });
    await eventually('the tool runs', () => existsSync(witness));
    const [job, output] = [run.jobs[0]?.id as string, run.outputs[0]?.id as string];
    await eventually(
      'the job is shown as running',
      async () => (await visitor.api(`/api/jobs/${job}`)).state === 'running',
    );
    const handlers = descendantsOf(first.program.child.pid as number).filter(isHandler);
    expect(handlers).toHaveLength(1);
    await kill(first.program);

    const second = await start(folder, options, first.url);
    await eventually('the handler of the killed node is gone', () => handlers.every((pid) => !isAlive(pid)));
    expect(findJobProcessesUnderFolder(folder)).not.toEqual([]);
    expect((await visitor.api(`/api/jobs/${job}`)).state).toBe('running');
    writeFileSync(gate, '');
    expect((await visitor.waitForDataset(output)).state).toBe('ok');
    expect((await visitor.download(output)).sha256).toBe(sha256('through the tool\n'));
    const jobs = await visitor.api<{ id: string; tool_id: string; state: string }[]>('/api/jobs?tool_id=witness');
    expect(jobs.map(({ id, state }) => [id, state])).toEqual([[job, 'ok']]);
    expect((await visitor.contents(history)).map(({ hid, state }) => [hid, state])).toEqual([
      [1, 'ok'],
      [2, 'ok'],
    ]);
    expect((await second.program.stop()).code).toBe(0);
    expect(lines(witness)).toBe(1);
    await eventually('nothing of the jobs is left', () => findJobProcessesUnderFolder(folder).length === 0);
  });

  it('keeps sessions, API keys and histories across a clean restart and a crash', async () => {
    const folder = newFolder();
    const first = await start(folder);
    const { visitor, history } = await signUpTestUser(first.url, 'ada');
    const me = await visitor.whoAmI();
    const key = await visitor.api<string>(`/api/users/${me.id}/api_key`, { method: 'POST' });
    const dataset = await visitor.paste(history, 'over restarts\n', { name: 'kept' });
    await visitor.waitForDataset(dataset.id);
    const before = await visitor.contents(history);
    expect((await first.program.stop('SIGINT')).code).toBe(0);

    const second = await start(folder, [], first.url);
    expect(await visitor.whoAmI()).toMatchObject({ id: me.id, email: 'ada@example.org' });
    expect(await visitor.contents(history)).toEqual(before);
    await second.program.killGroup();

    await start(folder, [], first.url);
    expect(await visitor.contents(history)).toEqual(before);
    const script = new SimulatedUser(first.url);
    script.apiKey = key;
    expect((await script.whoAmI()).username).toBe('ada');
    expect((await script.download(dataset.id)).sha256).toBe(sha256('over restarts\n'));
  });
});

describe('a node that is being stopped', () => {
  it('exits with 0 on SIGINT and on `stop`, stops its handlers and unlocks the data folder', async () => {
    const folder = newFolder();
    const first = await start(folder);
    const children = await eventually('its handler runs', () => {
      const found = descendantsOf(first.program.child.pid as number);
      return found.some(isHandler) && found;
    });
    const handlers = children.filter(isHandler);
    expect(await first.program.stop('SIGINT')).toEqual({ code: 0, signal: null });
    expect(handlers.filter(isAlive)).toEqual([]);
    // Poll, because an idle job shell exits only after its handler and is reaped asynchronously.
    await eventually('nothing of it is left', () => !children.some(isAlive));
    expect(existsSync(join(folder, 'process.lock'))).toBe(false);

    const second = await start(folder);
    const stopped = await command(folder, ['stop']);
    expect([stopped.code, stopped.stderr]).toEqual([0, '']);
    expect((await second.program.exited).code).toBe(0);
    const again = await command(folder, ['stop']);
    expect(again.code).toBe(1);
    expect(again.stderr).toMatch(/^No process is running on .*\.$/m);
    expect(again.stderr.split('\n')).toHaveLength(1);
  });

  it('stops immediately on a second SIGINT while it still waits for an open request', async () => {
    const folder = newFolder();
    const { program, url } = await start(folder);
    const { visitor } = await signUpTestUser(url, 'ada');
    const upload = await tusCreate(visitor, MiB);
    const hanging = tusSend(visitor, upload, 0, hangingAfter(randomBytes(1000)), MiB);
    const broken = expect(hanging).rejects.toThrow();
    const incoming = join(folder, 'uploads', 'incoming', upload.slice(-32));
    await eventually('the request is in progress', () => readFileSync(incoming).length > 0);
    program.child.kill('SIGINT');
    await eventually('it has begun to stop', () => !existsSync(join(folder, 'control.sock')));
    program.child.kill('SIGINT');
    expect((await program.exited).code).toBe(130);
    expect(program.errors.at(-1)).toBe('Received SIGINT a second time: stopping immediately.');
    await broken;
    const next = await start(folder, [], url);
    expect((await visitor.whoAmI()).username).toBe('ada');
    await next.program.stop();
  });
});

describe('CLI commands', () => {
  it('create users on a stopped and on a running node, with the password from standard input', async () => {
    const folder = newFolder();
    await command(folder, ['init', '--set', CHEAP_HASHING_SETTING]);
    const create = (name: string, ...more: string[]) =>
      command(
        folder,
        ['user', 'create', '--email', `${name}@example.org`, '--password-stdin', ...more],
        `${getTestPassword(name)}\n`,
      );
    expect(await create('grace', '--admin')).toEqual({
      code: 0,
      stdout: 'Created grace (grace@example.org).\nThe user is an administrator of this node.',
      stderr: '',
    });
    const { url } = await start(folder);
    expect(await create('ada')).toMatchObject({ code: 0, stdout: 'Created ada (ada@example.org).' });
    expect(await command(folder, ['user', 'promote', 'ada@example.org'])).toMatchObject({
      code: 0,
      stdout: 'ada (ada@example.org) is now an administrator of this node.',
    });
    expect(await create('linus')).toMatchObject({ code: 0 });
    for (const [name, admin] of [
      ['grace', true],
      ['ada', true],
      ['linus', false],
    ] as const) {
      const visitor = new SimulatedUser(url);
      await visitor.signIn(name, getTestPassword(name));
      expect(await visitor.whoAmI()).toMatchObject({ username: name, is_admin: admin });
    }
    const passwd = await command(folder, ['user', 'passwd', 'linus', '--password-stdin'], 'another one\n');
    expect(passwd.code).toBe(0);
    await expect(new SimulatedUser(url).signIn('linus', getTestPassword('linus'))).rejects.toThrow();
    await new SimulatedUser(url).signIn('linus', 'another one');
  });

  it('report a missing terminal, an invalid email address and an unknown user in one line', async () => {
    const folder = newFolder();
    await command(folder, ['init', '--set', CHEAP_HASHING_SETTING]);
    const noTerminal = await command(folder, ['user', 'create', '--email', 'ada@example.org']);
    expect([noTerminal.code, noTerminal.stderr]).toEqual([
      1,
      'Cannot prompt for the password without a terminal. Use --password-stdin and pipe the password to the command.',
    ]);
    const args = ['user', 'create', '--email', 'not an address', '--password-stdin'];
    const noAddress = await command(folder, args, 'some password\n');
    expect(noAddress.code).toBe(1);
    expect(noAddress.stderr.split('\n')).toHaveLength(1);
    const noUser = await command(folder, ['user', 'passwd', 'nobody', '--password-stdin'], 'some password\n');
    expect([noUser.code, noUser.stderr]).toEqual([
      1,
      expect.stringMatching(
        /^There is no user "nobody" on this node\. Check the e-mail address or name with `.+ user list --data \S+`\.$/,
      ),
    ]);
  });

  it('print the effective configuration as a loadable file, without secrets', async () => {
    const folder = newFolder();
    const secret = 'a-master-key-of-enough-length';
    await command(folder, ['init', '--name', 'Uppsala: "the" University']);
    const yaml = join(folder, 'galaxy-node.yml');
    writeFileSync(yaml, `${readFileSync(yaml, 'utf8')}\nmasterApiKey: ${secret}\n`);
    const shown = await command(folder, ['config', 'show', '--set', 'jobs.slots=3']);
    expect(shown.code).toBe(0);
    expect(shown.stdout).toContain('jobs.slots: 3');
    expect(shown.stdout).not.toContain(secret);
    expect(shown.stdout).toContain('masterApiKey: (set, not shown)');
    const file = join(scratch.path, 'shown.yml');
    writeFileSync(file, shown.stdout);
    const again = await command(folder, ['config', 'show', '--config', file]);
    expect(again.code).toBe(0);
    expect(withoutKey(again.stdout)).toBe(withoutKey(shown.stdout));
    const json = await command(folder, ['config', 'show', '--json']);
    expect(JSON.parse(json.stdout)).toMatchObject({ name: 'Uppsala: "the" University', 'jobs.slots': 2 });
    expect(json.stdout).not.toContain(secret);
  });

  it('reject secrets on the command line, where other users of the machine could read them', async () => {
    const folder = newFolder();
    const secret = 'a-master-key-of-enough-length';
    const refused = /^The secret masterApiKey was given on the command line.* GALAXY_NODE_MASTER_API_KEY\.$/;
    const init = await command(folder, ['init', '--set', `masterApiKey=${secret}`]);
    expect([init.code, init.stdout]).toEqual([1, '']);
    expect(init.stderr).toMatch(refused);
    expect(existsSync(folder)).toBe(false);
    await command(folder, ['init']);
    const set = await command(folder, ['config', 'set', 'masterApiKey', secret]);
    expect(set.code).toBe(1);
    expect(set.stderr).toMatch(refused);
    expect(readFileSync(join(folder, 'galaxy-node.yml'), 'utf8')).not.toContain(secret);
  });

  it('reject a duplicate user, and report the change when an existing user becomes an admin', async () => {
    const folder = newFolder();
    await command(folder, ['init']);
    const create = ['user', 'create', '--email', 'ada@example.org', '--password-stdin'];
    expect((await command(folder, create, 'some password\n')).code).toBe(0);
    const again = await command(folder, create, 'another password\n');
    expect([again.code, again.stdout]).toEqual([1, '']);
    expect(again.stderr).toMatch(/^The user "ada@example.org" already exists; nothing was changed\. .*user passwd/);
    const admin = await command(folder, [...create, '--admin'], 'another password\n');
    expect(admin).toMatchObject({ code: 1, stderr: expect.stringContaining('user promote ada@example.org') });
  });

  it("report the node's status as text and as JSON", async () => {
    const folder = newFolder();
    const { url, ready, program } = await start(folder, ['--name', 'Uppsala University']);
    const { visitor, history } = await signUpTestUser(url, 'ada');
    await visitor.waitForDataset((await visitor.paste(history, 'one\n')).id);
    const json = await command(folder, ['status', '--json']);
    expect(json.code).toBe(0);
    const status = JSON.parse(json.stdout);
    expect(JSON.stringify(status)).toContain(ready.peerId);
    expect(JSON.stringify(status)).toContain('Uppsala University');
    const text = await command(folder, ['status']);
    expect(text.code).toBe(0);
    expect(text.stdout.trim()).not.toBe('');
    await program.stop();
    expect(await command(folder, ['status'])).toMatchObject({ code: 1, stdout: '' });
    const failed = await command(folder, ['status', '--json']);
    expect(failed.code).toBe(1);
    expect(JSON.parse(failed.stdout).error.code).toBe('control/not-running');
  });
});

function withoutKey(yaml: string): string {
  return yaml.replace(/^.*masterApiKey.*$/m, '');
}

/**
 * Writes a tool that logs each start to the file `witness` and waits until the file `gate` exists. Returns its folder.
 */
function witnessTool(witness: string, gate: string): string {
  const folder = join(scratch.path, `tools-${folders}`);
  mkdirSync(folder);
  writeFileSync(
    join(folder, 'witness.xml'),
    `<tool id="witness" name="Witness" version="1.0">
  <command><![CDATA[echo started >> '${witness}' && while [ ! -e '${gate}' ]; do sleep 0.1; done && cat '$input1' > '$out1']]></command>
  <inputs><param name="input1" type="data" format="data" label="Input"/></inputs>
  <outputs><data name="out1" format="txt"/></outputs>
</tool>`,
  );
  return folder;
}

/** Returns a stream that emits `bytes` and then stalls, like a dead connection. */
function hangingAfter(bytes: Buffer): Readable {
  let sent = false;
  return new Readable({
    read() {
      if (!sent) this.push(bytes);
      sent = true;
    },
  });
}

function sha256(bytes: Buffer | string): string {
  return createHash('sha256').update(bytes).digest('hex');
}

function lines(file: string): number {
  return readFileSync(file, 'utf8').trim().split('\n').length;
}

/** Returns the pids of all descendants of a process. */
function descendantsOf(pid: number): number[] {
  const parents = new Map<number, number>();
  for (const name of readdirSync('/proc').filter((entry) => /^\d+$/.test(entry))) {
    try {
      const stat = readFileSync(`/proc/${name}/stat`, 'utf8');
      parents.set(Number(name), Number(stat.slice(stat.lastIndexOf(')') + 2).split(' ')[1]));
    } catch {
      // The process exited while /proc was being read.
    }
  }
  const found = [pid];
  for (const parent of found) for (const [child, of] of parents) if (of === parent) found.push(child);
  return found.slice(1);
}

function isHandler(pid: number): boolean {
  try {
    return readFileSync(`/proc/${pid}/cmdline`, 'utf8').includes('handler-main');
  } catch {
    return false;
  }
}

it('`pool on` and `pool off` work on a stopped and on a running node', async () => {
  const folder = newFolder();
  const pool = async (verb: string) => JSON.parse((await command(folder, ['pool', verb, '--json'])).stdout);
  expect(await pool('on')).toMatchObject({ error: { code: 'control/not-running' } });
  expect((await command(folder, ['init'])).code).toBe(0);
  expect(await pool('on')).toMatchObject({ offload: true, lend: true, taken: false });
  const { program } = await start(folder);
  expect(await pool('status')).toMatchObject({ offload: true, lend: true });
  expect(await pool('off')).toMatchObject({ offload: false, lend: false });
  expect(await pool('on')).toMatchObject({ offload: true, lend: true });
  await program.stop();
  await pool('off');
  const { stdout } = await command(folder, ['config', 'show', '--json']);
  expect(JSON.parse(stdout)).toMatchObject({ 'jobs.offload': false, 'jobs.lend': false });
});

describe('the heap of a node', () => {
  /** Pretends that the machine has 64 GiB. On SIGUSR2, it reports the limits of the process and of a limited thread. */
  const PROBE = `
    const { Worker, isMainThread } = require('node:worker_threads');
    ${buildPretendedMachine(2, 64)}
    const readGib = 'Math.floor(require("node:v8").getHeapStatistics().heap_size_limit / 2 ** 30)';
    if (isMainThread) process.on('SIGUSR2', () => {
      const options = { eval: true, resourceLimits: { maxOldGenerationSizeMb: 64 } };
      new Worker('require("node:worker_threads").parentPort.postMessage(' + readGib + ')', options).on('message', (thread) =>
        require('node:fs').writeFileSync(__filename + '.report', JSON.stringify({ main: eval(readGib), thread })));
    });`;

  it.each([
    ['the machine’s memory, where Node.js allows it', '', 'execve' in process ? 16 : expect.any(Number)],
    ['the operator’s flag', '--max-old-space-size=3072', 3],
  ])('is sized by %s, and threads keep their own limits', async (_name, flag, main) => {
    const folder = newFolder();
    const probe = `${folder}.cjs`;
    writeFileSync(probe, PROBE);
    const environment = { NODE_OPTIONS: `--require ${probe} ${flag}` };
    const program = spawnProgram('galaxy-node', buildNodeStartArguments({ folder, listen: ADDRESS }), { environment });
    const { pid } = await program.ready;
    expect(pid).toBe(program.child.pid);
    process.kill(pid, 'SIGUSR2');
    const report = `${probe}.report`;
    await eventually('the limits are reported', () => existsSync(report) && readFileSync(report).length > 0);
    expect(JSON.parse(readFileSync(report, 'utf8'))).toEqual({ main, thread: 0 });
    expect(await program.stop()).toMatchObject({ code: 0 });
  });
});
