/** A job that reads and writes as many elements as a collection can hold, on a lender, a volunteer and a cluster. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, afterEach, expect, it } from 'vitest';
import { getLoopbackAddress } from '../../bin/demo/loopback.js';
import { DEMO_INSTITUTIONS, DemoNetwork } from '../../bin/demo/network.js';
import { type FinishedJob, hdca, LongListUser, SAMPLES, toLines, writeLongListTools } from '../support/long-lists.js';
import { killAllPrograms, runProgramToExit, scratchFolder, spawnProgram } from '../support/processes.js';
import { itWithPrograms } from '../support/programs.js';
import { canRunSlurm, OneMachineSlurm } from '../support/slurm.js';
import { CHEAP_HASHING_SETTING, eventually, startStandaloneTestNode } from '../support/stand-alone.js';

const scratch = scratchFolder('galaxy-long-lists-');
const at = (name: string) => join(scratch.path, name);
const set = (...options: string[]) => options.flatMap((option) => ['--set', option]);
const TOOLS = `tools.folders=["${writeLongListTools(at('tools'))}"]`;
const MARKED = toLines(SAMPLES.map((name) => `${name}!`));
const HOST = getLoopbackAddress(1, 192);

afterEach(killAllPrograms);
afterAll(() => scratch.remove());

/** Returns the option for rules that send the tools `each` and `merge` to an environment. */
function route(name: string, environment: object, runners: object = {}): string {
  const rules = {
    runners: { local: { load: 'galaxy.jobs.runners.local:LocalJobRunner' }, ...runners },
    execution: { default: 'local', environments: { local: { runner: 'local' }, [name]: environment } },
    tools: ['each', 'merge'].map((id) => ({ id, environment: name })),
  };
  writeFileSync(at(`${name}.yml`), JSON.stringify(rules));
  return `jobs.conf=${at(`${name}.yml`)}`;
}

/** Marks each sample in one job, and merges the results in another. Returns both jobs. */
async function markAndMerge(user: LongListUser, list: string): Promise<FinishedJob[]> {
  const each = await user.run('each', { many: hdca(list) });
  const merge = await user.run('merge', { many: hdca(user.collectionOf(each)) });
  expect(await user.read(merge.outputs.out?.id)).toBe(MARKED);
  return [each, merge];
}

const split = async (user: LongListUser) => user.collectionOf(await user.run('split', {}));

it('runs on a lender', async () => {
  const { uppsala, freiburg } = DEMO_INSTITUTIONS;
  const network = new DemoNetwork({
    folder: at('network'),
    logLevel: 'warn',
    port: 0,
    nodeArguments: set(CHEAP_HASHING_SETTING, TOOLS),
  });
  const [home] = await Promise.all([
    network.startNode(
      'uppsala',
      uppsala,
      set('jobs.offload=true', route('lender', { remote_institution: freiburg.name })),
    ),
    network.startNode('freiburg', freiburg, set('jobs.lend=true')),
    network.startCoordinator(),
  ]);
  await Promise.all([network.join('uppsala'), network.join('freiburg')]);
  const user = await LongListUser.signUp(home.ready.url, 'ada');
  for (const { place } of await markAndMerge(user, await split(user))) expect(place).toContain(freiburg.name);
});

itWithPrograms('bwrap')("runs on a volunteer, with a result that passes the node's check", async () => {
  const more = set(TOOLS, 'jobs.slots=1', 'volunteers.checkEvery=1');
  const { url } = await startStandaloneTestNode({ folder: at('sponsor'), listen: HOST, more });
  const user = await LongListUser.signUp(url, 'ada');
  const list = await split(user);
  const invited = await runProgramToExit('galaxy-node', [
    'pool',
    'invite',
    '--url',
    url,
    '--json',
    '--data',
    at('sponsor'),
  ]);
  const flags = [
    '--yes',
    '--json',
    '--name',
    'desk',
    '--cores',
    '1',
    '--no-only-on-mains',
    '--data',
    at('desk'),
    ...set(TOOLS),
  ];
  const blocker = await user.submit('wait', {});
  let job: string;
  try {
    await eventually('the only slot is taken', async () => (await user.stateOf(blocker)) === 'running');
    const volunteer = spawnProgram('galaxy-node', ['volunteer', ...flags], {
      input: `${JSON.parse(invited.stdout).invitation}\n`,
    });
    await volunteer.ready;
    job = await user.submit('each', { many: hdca(list) });
    const end = await eventually('the volunteer is done', () =>
      volunteer.errors.find((line) => /^(A job of each|Returned a job)/.test(line)),
    );
    expect(end).toContain('A job of each finished');
  } finally {
    // The check needs the slot.
    await user.send(`/api/jobs/${blocker}`, {}, 'DELETE');
  }
  const each = await user.finish(job);
  expect(each.place).toMatch(/ran on the volunteer desk.*got the same result/);
  expect(await user.runAndRead('merge', { many: hdca(user.collectionOf(each)) })).toBe(MARKED);
});

it.skipIf(process.env.CI !== 'true' && !canRunSlurm())('runs in Slurm', async () => {
  const slurm = new OneMachineSlurm();
  await slurm.start();
  try {
    const runners = { slurm: { load: 'galaxy.jobs.runners.slurm:SlurmJobRunner' } };
    const more = set(TOOLS, route('cluster', { runner: 'slurm', native_specification: '--mem=1000' }, runners));
    const environment = { SLURM_CONF: slurm.conf };
    const { url } = await startStandaloneTestNode({ folder: at('submitter'), listen: HOST, more, environment });
    const user = await LongListUser.signUp(url, 'ada');
    await markAndMerge(user, await split(user));
    expect(slurm.ask('squeue', '-h', '-t', 'all', '-o', '%T')).toContain('COMPLET');
  } finally {
    await slurm.stop();
  }
});
