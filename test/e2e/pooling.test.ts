/**
 * From `join` to a job in a lent slot, by following what the commands say, on a coordinator and three nodes. Each test
 * builds on the previous ones.
 */
import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest';
import { DEMO_INSTITUTIONS, DemoNetwork } from '../../bin/demo/network.js';
import type { SimulatedUser } from '../../bin/demo/simulated-user.js';
import type { JobExplanation } from '../../node/commands/jobs.js';
import type { IdleMember } from '../../node/jobs/lending/idle-members.js';
import { quoteShellArguments } from '../../node/jobs/runners/supervisor.js';
import { addDataTableRow } from '../../node/toolbox/data-tables/data-table-row.js';
import { sendControlCommand } from '../../protocol/runtime/control.js';
import { packageRoot } from '../../protocol/runtime/package.js';
import { PROCESS_HANG_MS } from '../support/deadlines.js';
import { killAllPrograms, runProgramToExit, scratchFolder } from '../support/processes.js';
import { itWithPrograms } from '../support/programs.js';
import { CHEAP_HASHING_SETTING, eventually, signUpTestUser } from '../support/stand-alone.js';

type Id = keyof typeof DEMO_INSTITUTIONS;

const scratch = scratchFolder('galaxy-pooling-');
const at = (...parts: string[]) => join(scratch.path, ...parts);
const nodeArguments = ['--set', CHEAP_HASHING_SETTING];
const network = new DemoNetwork({ folder: scratch.path, logLevel: 'warn', port: 0, nodeArguments });
const { uppsala, freiburg, melbourne } = DEMO_INSTITUTIONS;
const PROGRAM = [process.execPath, join(packageRoot(), 'dist/bin/galaxy-node.js')];
const QUESTION = 'Pool job slots with the other members? [y/N]';
const OUTPUTS = '<outputs><data name="out" format="txt"/></outputs>';
const HOLD = `<tool id="hold" name="Hold" version="1" profile="22.05">
  <command>for n in \\$(seq 3000); do test -e '$__tool_directory__/go' &amp;&amp; break; sleep 0.1; done</command>
  <inputs/>${OUTPUTS}</tool>`;
const MAPPER = `<tool id="mapper" name="Mapper" version="1" profile="22.05">
  <command>cat '$ref.fields.path' > '$out'</command>
  <inputs><param name="ref" type="select"><options from_data_table="all_fasta"/></param></inputs>${OUTPUTS}</tool>`;
const invitations: Partial<Record<Id, string>> = {};
let ada: { visitor: SimulatedUser; history: string };
let job: string;

function write(path: string, content: string): string {
  mkdirSync(dirname(at(path)), { recursive: true });
  writeFileSync(at(path), content);
  return at(path);
}

const command = (id: Id, ...words: string[]) => runProgramToExit('galaxy-node', [...words, '--data', at(id)]);
const readPooling = (id: Id) => sendControlCommand(at(id), 'pool-status', {});

/** A member may repeat `join` only with its first invitation. */
async function invite(id: Id): Promise<string> {
  invitations[id] ??= await network.invite(DEMO_INSTITUTIONS[id].name, DEMO_INSTITUTIONS[id].at);
  return invitations[id];
}

/** Runs `join` in a pseudo-terminal, and types the answer if it asks. */
async function joinInTerminal(id: Id, answer: string, ...flags: string[]): Promise<string> {
  const line = quoteShellArguments([...PROGRAM, 'join', await invite(id), '--data', at(id), ...flags]);
  const terminal = spawn('script', ['-qefc', `exec ${line}`, '/dev/null']);
  onTestFinished(() => void terminal.kill('SIGKILL'));
  let screen = '';
  terminal.stdout.on('data', (text) => {
    const wasAsked = screen.includes(QUESTION);
    screen += text;
    if (!wasAsked && screen.includes(QUESTION)) terminal.stdin.write(`${answer}\n`);
  });
  expect((await once(terminal, 'close'))[0], screen).toBe(0);
  return screen;
}

/** Waits until the job's obstacles at a member have these causes, and returns them. */
async function awaitCauses(id: Id, ...causes: string[]): Promise<IdleMember['obstacles']> {
  let obstacles: IdleMember['obstacles'] | undefined;
  const readCauses = async () => {
    const { idleMembers } = (await sendControlCommand(at('uppsala'), 'job-explain', { job })) as JobExplanation;
    obstacles = idleMembers?.members.find(({ name }) => name === DEMO_INSTITUTIONS[id].name)?.obstacles;
    return obstacles?.map(({ cause }) => cause);
  };
  await expect.poll(readCauses, { timeout: PROCESS_HANG_MS / 4, interval: 200 }).toEqual(causes);
  return obstacles ?? [];
}

/** Runs the commands of a remedy in a shell, as they are printed. */
function applyRemedy(member: Id, obstacle: IdleMember['obstacles'][number] | undefined): void {
  for (const remedy of obstacle?.remedies ?? expect.fail('there is no such obstacle')) {
    const folder = at(remedy.at === 'member' ? member : 'uppsala');
    const line = remedy.command?.replace('galaxy-node', quoteShellArguments(PROGRAM));
    if (line) execFileSync('sh', ['-c', `${line} --data '${folder}'`], { timeout: PROCESS_HANG_MS, stdio: 'pipe' });
  }
}

beforeAll(async () => {
  await Promise.all([
    network.startCoordinator(),
    network.startNode('uppsala', uppsala, ['--set', 'jobs.slots=1']),
    network.startNode('freiburg', freiburg),
    network.startNode('melbourne', melbourne),
  ]);
});

afterAll(async () => {
  write('uppsala/tools/hold/go', '');
  await killAllPrograms();
  scratch.remove();
});

it('a script is not asked about pooling, and gets a hint', async () => {
  const { stdout, stderr } = await command('uppsala', 'join', await invite('uppsala'));
  expect(stdout).toMatch(/\nThe node is serving\.$/);
  expect(stderr).toContain('add --pool');
  expect(stderr).not.toContain(QUESTION);
  expect(await readPooling('uppsala')).toMatchObject({ offload: false, lend: false });
});

it('--pool and --no-pool answer for a script', async () => {
  for (const [flag, isOn] of [
    ['--pool', true],
    ['--no-pool', false],
  ] as const) {
    const pooling = { offload: isOn, lend: isOn };
    expect(await network.node('freiburg').command('join', await invite('freiburg'), flag)).toMatchObject({ pooling });
    expect(await readPooling('freiburg')).toMatchObject(pooling);
  }
  await network.node('melbourne').command('join', await invite('melbourne'));
});

itWithPrograms('script')('a terminal says what a lender sees and asks, and the default is no', async () => {
  expect(await joinInTerminal('melbourne', 'y', '--json')).not.toContain(QUESTION);
  expect(await joinInTerminal('melbourne', '')).toMatch(/sees its inputs.*name and email address[\s\S]*\[y\/N\]/);
  expect(await readPooling('melbourne')).toMatchObject({ offload: false, lend: false });
});

itWithPrograms('script')('yes in a terminal turns pooling on for a stopped node', async () => {
  await network.stopNode('freiburg');
  expect(await joinInTerminal('freiburg', 'y')).toContain('takes effect at the next start');
  await network.startNode('freiburg', freiburg);
  expect(await readPooling('freiburg')).toMatchObject({ offload: true, lend: true });
  await command('freiburg', 'pool', 'off');
});

it('with pooling off, both commands name the idle members and all that keeps a job from them', async () => {
  write('uppsala/tools/hold/hold.xml', HOLD);
  write('uppsala/tools/mapper/mapper.xml', MAPPER);
  write('melbourne/tools/mapper/mapper.xml', MAPPER.replace('cat', 'tac'));
  await addDataTableRow(at('uppsala/tool-data'), 'all_fasta', { value: 'phiX', path: write('phiX.fa', '>x\nACGT\n') });
  for (const id of ['uppsala', 'melbourne']) await sendControlCommand(at(id), 'reload-tools', {});
  ada = await signUpTestUser(network.node('uppsala').ready.url, 'ada');
  await ada.visitor.runTool(ada.history, 'hold', {});
  job = (await ada.visitor.runTool(ada.history, 'mapper', { ref: 'phiX' })).jobs[0]?.id ?? '';

  await awaitCauses('freiburg', 'offload-off', 'lend-off', 'tool', 'reference-data');
  await eventually('the other copy is advertised', async () => {
    const [, , tool] = await awaitCauses('melbourne', 'offload-off', 'lend-off', 'tool', 'reference-data');
    return tool?.reason === "its files of mapper 1 differ from the job's";
  });
  for (const words of [
    ['pool', 'status'],
    ['job', 'explain', job],
  ]) {
    const { stdout } = await command('uppsala', ...words);
    expect(stdout).toMatch(/Members with free slots: University of Freiburg \(\d+\), University of Melbourne/);
    expect(stdout).toContain('It does not lend slots (jobs.lend).\n      There: galaxy-node pool on');
  }
  expect(JSON.stringify(await ada.visitor.api(`/api/jobs/${job}?full=true`))).not.toMatch(/Freiburg|Melbourne/);
});

it('placement rules and a local-only account are named', async () => {
  await command('uppsala', 'config', 'set', 'replication.maySendTo', JSON.stringify([freiburg.name]));
  applyRemedy('melbourne', (await awaitCauses('melbourne', 'offload-off', 'placement', 'lend-off'))[1]);
  await awaitCauses('melbourne', 'offload-off', 'lend-off', 'tool', 'reference-data');

  await command('melbourne', 'config', 'set', 'replication.mayHoldFrom', '[]');
  const [, , rejection] = await awaitCauses('melbourne', 'offload-off', 'lend-off', 'placement');
  expect(rejection?.reason).toBe(`it does not accept data from ${uppsala.name} (replication.mayHoldFrom)`);

  await command('uppsala', 'user', 'local-only', 'ada', 'on');
  applyRemedy('freiburg', (await awaitCauses('freiburg', 'offload-off', 'lend-off', 'local-only'))[2]);
});

it('a member that has died is unreachable', async () => {
  await network.node('melbourne').program.killGroup();
  await awaitCauses('melbourne', 'offload-off', 'unreachable', 'placement');
});

it('the printed remedies bring the job to the idle member', async () => {
  const all = ['offload-off', 'lend-off', 'tool', 'reference-data'];
  const [offload, lend, tool, data] = await awaitCauses('freiburg', ...all);
  for (const obstacle of [lend, tool, data]) applyRemedy('freiburg', obstacle);
  await awaitCauses('freiburg', 'offload-off');
  applyRemedy('freiburg', offload);
  const ran = `The job ran at ${freiburg.name}, which lent a job slot.`;
  await eventually('the job has run', async () => (await ada.visitor.api(`/api/jobs/${job}`)).place === ran);
  expect(await network.node('uppsala').command('job', 'explain', job)).toMatchObject({ idleMembers: null });
});
