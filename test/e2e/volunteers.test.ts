/** Tests `galaxy-node volunteer` against a standalone sponsor, with real processes and the real sandbox. */

import { existsSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { getPriority } from 'node:os';
import { dirname, join } from 'node:path';
import { afterAll, beforeAll, expect } from 'vitest';
import { getLoopbackAddress } from '../../bin/demo/loopback.js';
import type { SimulatedUser } from '../../bin/demo/simulated-user.js';
import type { PoolStatus } from '../../node/commands/pool.js';
import { findJobProcessesUnderFolder } from '../../node/jobs/run-folder/process-sweep.js';
import { PROBE_TEXT } from '../../node/jobs/volunteers/probe-job.js';
import { readProcessFile } from '../../node/volunteer/process-usage.js';
import type { VolunteerStatus } from '../../node/volunteer/status.js';
import { sendControlCommand } from '../../protocol/runtime/control.js';
import {
  killAllPrograms,
  runProgramToExit,
  type SpawnedProgram,
  scratchFolder,
  spawnProgram,
} from '../support/processes.js';
import { itWithPrograms } from '../support/programs.js';
import {
  eventually,
  type StandaloneTestNode,
  signUpTestUser,
  startStandaloneTestNode,
} from '../support/stand-alone.js';

const HOST = getLoopbackAddress(1, 163);
const OWNER_SECRET = 'diary-of-the-owner';
const INPUT = 'rows-of-the-user';
const OTHER_INPUT = 'rows-of-another-user';
/** The wrapper's PATH has another `bwrap` first, which the volunteer must not start. */
const WRAPPER = `<tool id="script" name="script" version="1" profile="23.0">
  <requirements><requirement type="package">greet</requirement></requirements>
  <version_command>echo "user $(id -un)"</version_command>
  <command><![CDATA[out='$out' input='$input'; . '$file']]></command>
  <environment_variables>
    <environment_variable name="PATH">$__tool_directory__/bin:/usr/bin:/bin</environment_variable>
  </environment_variables>
  <configfiles><configfile name="file">$text</configfile></configfiles>
  <inputs>
    <param name="text" type="text" area="true"><sanitizer sanitize="false"/></param>
    <param name="input" type="data" format="data"/>
  </inputs>
  <outputs><data name="out" format="txt"/></outputs>
</tool>`;
/** Runs until it is killed on a volunteer, whose sandbox calls its user `galaxy`, and ends at once on a node. */
const ENDLESS_ON_VOLUNTEER = '[ "$(id -un)" != galaxy ] || { echo begun; sleep 600; }; echo done >"$out"';

const scratch = scratchFolder();
const at = (path: string) => join(scratch.path, path);
const FOLDER = at('home/.local/share/galaxy-volunteer');
const environment = { HOME: at('home'), PATH: `${at('home/bin')}:${process.env.PATH}` };
const test = itWithPrograms('bwrap', 'perl');
let node: StandaloneTestNode;
let user: SimulatedUser;
let history: string;
let input: string;
let invitation: string;
let volunteer: SpawnedProgram;
let blocker: string;

function put(path: string, text: string): void {
  mkdirSync(dirname(at(path)), { recursive: true });
  writeFileSync(at(path), text, { mode: 0o700 });
}

const run = (args: string[], text?: string) =>
  runProgramToExit('galaxy-node', args, { environment, ...(text !== undefined && { input: text }) });
const pool = async (...args: string[]) =>
  JSON.parse((await run(['pool', ...args, '--json', '--data', at('node')])).stdout);
const control = async (...args: string[]): Promise<VolunteerStatus> =>
  JSON.parse((await run(['volunteer', ...args, '--json'])).stdout);

/** These two save the start of a program. */
const status = async () => (await sendControlCommand(FOLDER, 'status', {})) as VolunteerStatus;
const listVolunteers = async () => ((await sendControlCommand(at('node'), 'pool-status', {})) as PoolStatus).volunteers;

async function startVolunteer(flags: string[] = [], text?: string) {
  const options = { environment, ...(text !== undefined && { input: text }) };
  volunteer = spawnProgram('galaxy-node', ['volunteer', '--json', ...flags], options);
  return volunteer.ready;
}

const countNotices = (start: string) => volunteer.errors.filter((line) => line.startsWith(start)).length;
const listJobProcesses = () => findJobProcessesUnderFolder(join(FOLDER, 'jobs'));

async function submit(text: string): Promise<string> {
  return (await user.runTool(history, 'script', { text, input: { src: 'hda', id: input } })).jobs[0]?.id ?? '';
}

function waitForJob(id: string, state = 'ok') {
  type Job = { state: string; command_version: string; outputs: Record<string, { id: string }> };
  return eventually(`the job is ${state}`, async () => {
    const job = await user.api<Job>(`/api/jobs/${id}?full=true`);
    if (job.state !== state) throw new Error(`${job.state}: ${volunteer?.errors.join('\n')}`);
    return job;
  });
}

async function readOutput(job: string): Promise<string> {
  const [output] = Object.values((await waitForJob(job)).outputs);
  return (await user.fetch(`/api/datasets/${output?.id}/display`)).body.toString();
}

/** Occupies the node's only slot, so that further jobs go to the volunteer. */
async function blockNode(): Promise<void> {
  blocker = await submit('sleep 600');
  await waitForJob(blocker, 'running');
}

const cancel = (job: string) => user.api(`/api/jobs/${job}`, { method: 'DELETE', headers: { origin: node.url } });
const freeNode = () => cancel(blocker);

async function startEndlessJob(): Promise<string> {
  const job = await submit(ENDLESS_ON_VOLUNTEER);
  const path = `/api/jobs/${job}/console_output?stdout_position=0&stdout_length=100&stderr_position=0&stderr_length=0`;
  await eventually('its console shows', async () => (await user.api<{ stdout: string }>(path)).stdout === 'begun\n');
  return job;
}

/** Returns those of the texts that a file in the volunteer's folder contains. */
function findInFolder(texts: string[]): string[] {
  const files = readdirSync(FOLDER, { recursive: true, withFileTypes: true }).filter((entry) => entry.isFile());
  const contents = files.map((file) => readFileSync(join(file.parentPath, file.name)));
  return texts.filter((text) => contents.some((bytes) => bytes.includes(text)));
}

beforeAll(async () => {
  put('home/diary', OWNER_SECRET);
  put('home/bin/backup', OWNER_SECRET);
  put('home/bin/greet', '#!/bin/sh\necho hello\n');
  put('tools/script.xml', WRAPPER);
  put('tools/bin/bwrap', '#!/bin/sh\nexit 99\n');
  const options = [`tools.folders=["${at('tools')}"]`, 'jobs.slots=1', 'volunteers.checkEvery=1000'];
  const more = options.flatMap((option) => ['--set', option]);
  node = await startStandaloneTestNode({ folder: at('node'), listen: HOST, more, environment });
  const other = await signUpTestUser(node.url, 'bertha');
  await other.visitor.paste(other.history, `${OTHER_INPUT}\n`);
  ({ visitor: user, history } = await signUpTestUser(node.url, 'amelia'));
  input = (await user.paste(history, `${INPUT}\t2\n${INPUT}\t1\n`, { ext: 'tabular' })).id;
  ({ invitation } = await pool('invite', '--url', node.url));
  await blockNode();
});

afterAll(async () => {
  await freeNode().catch(() => {});
  await volunteer?.stop('SIGTERM');
  await killAllPrograms();
  scratch.remove();
});

test('a volunteer needs an invitation that is not an argument, consent and a working sandbox', async () => {
  expect((await run(['volunteer', '--yes', invitation])).stderr).toContain('given on the command line');
  const unconfirmed = await run(['volunteer'], invitation);
  expect(unconfirmed.stderr).toMatch(/run jobs here.*install tools.*add --yes/s);
  expect([unconfirmed.code, existsSync(FOLDER)]).toEqual([1, false]);
  put('broken/bwrap', '#!/bin/sh\necho "no namespaces" >&2; exit 1\n');
  const broken = { environment: { ...environment, PATH: `${at('broken')}:${environment.PATH}` }, input: invitation };
  const { stderr } = await runProgramToExit('galaxy-node', ['volunteer', '--yes'], broken);
  expect(stderr).toMatch(/does not work on this machine \(no namespaces\)\. Allow user namespaces/);
  expect(await listVolunteers()).toEqual([]);
});

test('--invitation-file is read instead of standard input, and a missing file is named', async () => {
  put('invitation', `${invitation}\n`);
  const good = await run(['volunteer', '--invitation-file', at('invitation')], 'something else\n');
  expect(good.stderr).toContain(`(${node.url}) invites this machine`);
  const { code, stderr } = await run(['volunteer', '--invitation-file', at('missing')], invitation);
  expect([code, stderr]).toEqual([1, expect.stringContaining(`cannot be read from ${at('missing')}: ENOENT`)]);
});

test("a node and a volunteer refuse each other's folders", async () => {
  expect((await run(['start', '--data', FOLDER])).stderr).toContain('belongs to a volunteer');
  expect((await run(['volunteer', '--data', at('node')])).stderr).toContain('belongs to a node');
});

test("it runs a wrapper and a bundled tool, with results that pass the node's checks", async () => {
  const flags = ['--yes', '--name', 'desk', '--cores', '2', '--memory', '4G', '--disk', '10M', '--no-only-on-mains'];
  await startVolunteer([...flags, '--set', `tools.folders=["${at('tools')}"]`], `${invitation}\n`);
  const checkEvery = (value: number) =>
    sendControlCommand(at('node'), 'option', { name: 'volunteers.checkEvery', value, how: 'take' });
  await checkEvery(1);
  const copy = await submit('cat "$input" >"$out"');
  const { jobs } = await user.runTool(history, 'Filter1', { input: { src: 'hda', id: input }, cond: 'c2==1' });
  await eventually('both have run', () => countNotices('A job of') === 2);
  await control('pause');
  await freeNode();
  expect([await readOutput(copy), await readOutput(jobs[0]?.id ?? '')]).toEqual([
    `${INPUT}\t2\n${INPUT}\t1\n`,
    `${INPUT}\t1\n`,
  ]);
  expect(await listVolunteers()).toMatchObject([{ name: 'desk', standing: 'active', jobs: 2, checks: 2 }]);
  await checkEvery(1_000_000);
  await blockNode();
  expect(await control('resume')).toMatchObject({
    state: 'waiting',
    fetchedBytes: PROBE_TEXT.length + 2 * (INPUT.length + 3),
  });
});

test('a used invitation admits no other machine', async () => {
  const { code, stderr } = await run(['volunteer', '--yes', '--data', at('second')], invitation);
  expect([code, stderr]).toEqual([1, expect.stringContaining('does not admit this machine')]);
});

test("a job there sees its programs, but not its owner's files or a network", async () => {
  const { hostname, port } = new URL(node.url);
  const job = await submit(`exec >"$out" 2>/dev/null
    echo "$GALAXY_SLOTS"; ${at('home/bin/greet')}
    ls -A ${at('home')} ${at('home/bin')} ${FOLDER} | grep -v ^/ | sort | xargs
    cat ${at('home/diary')} ${at('home/bin/backup')} ${FOLDER}/node.key ${at('node/node.key')} || echo unreadable
    perl -MSocket -e 'socket(S, AF_INET, SOCK_STREAM, 0);
      print connect(S, sockaddr_in(${port}, inet_aton("${hostname}"))) ? "online" : "offline"'`);
  expect(await readOutput(job)).toBe('1\nhello\n.local bin blobs greet jobs\nunreadable\noffline');
  expect((await waitForJob(job)).command_version).toBe('user galaxy');
});

test('its folder holds the data of its jobs only, and no address, key or invitation', async () => {
  const { secret } = JSON.parse(Buffer.from(invitation.split(/[:.]/)[2] ?? '', 'base64url').toString());
  const key = readFileSync(at('node/node.key')).subarray(-32).toString('latin1');
  const texts = [INPUT, OTHER_INPUT, 'amelia', 'bertha', secret, invitation, key];
  // A scan throws if the last job's folder is removed meanwhile. The first complete scan counts.
  expect(await eventually('a scan is complete', () => findInFolder(texts))).toEqual([INPUT]);
});

test('a pause returns its jobs, which it takes again after `resume`', async () => {
  const job = await startEndlessJob();
  await control('pause', '--now');
  await waitForJob(job, 'queued');
  await eventually('the job is killed', () => listJobProcesses().length === 0);
  expect(await listVolunteers()).toMatchObject([{ reason: 'its owner has paused it', running: 0 }]);
  await control('resume');
  await waitForJob(job, 'running');
  await cancel(job);
  await eventually('the cancelled job is gone', async () => (await status()).runs.length === 0);
});

test("a job that exceeds the owner's disk limit is returned", async () => {
  const job = await submit('head -c 20000000 /dev/urandom >large; sleep 600');
  await eventually('it is returned', () => countNotices('Returned a job of script: the job needs more disk') > 0);
  await cancel(job);
  await eventually('it is gone', async () => (await control('status')).runs.length === 0);
});

test("`stop` finishes the running job, and leaves none of the users' files", async () => {
  const job = await submit('until [ -e go ]; do sleep 0.1; done; cat "$input" >"$out"');
  const working = join(FOLDER, 'jobs', `${job}-1`, 'working');
  await eventually('the job has begun', () => existsSync(working));
  const stopped = control('stop');
  await eventually('it is stopping', () => countNotices('Stopping') > 0);
  writeFileSync(join(working, 'go'), '');
  await stopped;
  expect((await volunteer.exited).code).toBe(0);
  expect(await readOutput(job)).toContain(INPUT);
  expect(findInFolder([INPUT, job])).toEqual([]);
});

test('it starts again with the same limits, and a second Ctrl+C returns its jobs', async () => {
  expect(await startVolunteer()).toMatchObject({ name: 'desk', limits: { cores: 2, onlyOnMains: false } });
  const job = await startEndlessJob();
  const pressControlC = () => process.kill(-(volunteer.child.pid as number), 'SIGINT');
  pressControlC();
  await eventually('it is stopping', () => countNotices('Stopping') > 0);
  expect(listJobProcesses()).not.toEqual([]);
  pressControlC();
  expect([(await volunteer.exited).code, listJobProcesses()]).toEqual([0, []]);
  await waitForJob(job, 'queued');
  await cancel(job);
});

test('with --pause-for, a pause stops the processes of a job, which then finishes its first attempt', async () => {
  await startVolunteer(['--pause-for', '1h']);
  const job = await submit(': >begun; until [ -e go ]; do sleep 0.1; done; nice >"$out"');
  const working = join(FOLDER, 'jobs', `${job}-1`, 'working');
  await eventually('the job has begun', () => existsSync(join(working, 'begun')));
  expect((await control('pause')).runs).toMatchObject([{ state: 'paused' }]);
  await eventually('it is stopped', () => listJobProcesses().some((pid) => /\) T /.test(readProcessFile(pid, 'stat'))));
  writeFileSync(join(working, 'go'), '');
  await control('resume');
  expect(Number(await readOutput(job))).toBe(Math.min(19, getPriority() + 10));
  await volunteer.stop('SIGTERM');
});

for (const bounds of ['prlimit', 'cgroup v2'])
  test(`a lone job may use all of the owner's memory, and is returned beyond it (${bounds})`, async () => {
    await startVolunteer(['--memory', '200M', '--set', `jobs.bounds=${bounds}`]);
    const hold = (seconds: number) => `perl -e '$x = "x"; $x x= 130e6; sleep ${seconds}'`;
    expect(await readOutput(await submit(`${hold(2)} && id -un >"$out"`))).toBe('galaxy\n');
    const job = await submit(`${hold(600)} | ${hold(600)}`);
    await eventually('it is returned', () => countNotices('Returned a job of script: the job needs more memory') > 0);
    await cancel(job);
    await volunteer.stop('SIGTERM');
  });

test("a killed volunteer's job finishes elsewhere, and its next start kills what was left", async () => {
  await startVolunteer();
  const job = await startEndlessJob();
  await volunteer.killGroup();
  await eventually('its job has died with it', () => listJobProcesses().length === 0);
  await freeNode();
  expect(await readOutput(job)).toBe('done\n');
  await blockNode();
  await startVolunteer();
  expect(listJobProcesses()).toEqual([]);
});

test("a revoked volunteer kills its jobs, deletes the users' files and ends", async () => {
  const job = await startEndlessJob();
  await pool('revoke', 'desk');
  expect((await volunteer.exited).code).toBe(1);
  expect(volunteer.errors.at(-1)).toContain('has revoked this volunteer');
  expect([listJobProcesses(), findInFolder([INPUT, job])]).toEqual([[], []]);
  expect((await run(['volunteer'])).stderr).toContain('has revoked this volunteer');
  await freeNode();
  expect(await readOutput(job)).toBe('done\n');
});
