/** Jobs in a real Slurm, and what is done when a batch system answers badly. */
import { writeFileSync } from 'node:fs';
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, it, vi } from 'vitest';
import { loadRouting } from '../../../../node/jobs/routing/load.js';
import { SlurmBatchSystem, sbatchArguments } from '../../../../node/jobs/runners/slurm.js';
import { compileEntry } from '../../../fixtures/compile.js';
import { gone } from '../../../fixtures/node/jobs/processes.js';
import { ANNA, type World } from '../../../fixtures/node/jobs/world.js';
import { canRunSlurm, OneMachineSlurm } from '../../../support/slurm.js';
import { looked, Running } from './running.js';

describe.skipIf(process.env.CI !== 'true' && !canRunSlurm())('a job in Slurm', () => {
  let slurm: OneMachineSlurm;
  let node: Running;
  let world: World;

  beforeAll(async () => {
    slurm = new OneMachineSlurm();
    await slurm.start();
    vi.stubEnv('SLURM_CONF', slurm.conf);
  });

  afterAll(async () => {
    vi.unstubAllEnvs();
    await slurm.stop();
  });

  beforeEach(async () => {
    node = await Running.create(compileEntry('test/integration/node/jobs/handler-entry.ts'));
    world = node.world;
  });

  afterEach(() => node.remove());

  async function start(specification: string): Promise<void> {
    const jobConf = node.file('job_conf.yml');
    const cluster = { runner: 'slurm', native_specification: specification, env: [{ name: 'SITE', value: 'here' }] };
    const runners = { slurm: { load: 'galaxy.jobs.runners.slurm:SlurmJobRunner' } };
    writeFileSync(jobConf, JSON.stringify({ runners, execution: { default: 'cluster', environments: { cluster } } }));
    world.deps.routing = await loadRouting({ jobConf, tpv: [] }, { cores: 1, memoryMb: null, walltimeMs: null });
    await node.start({ slots: 1 });
  }

  it('runs once while the node, slurmctld and slurmd are restarted, and takes no slot here', async () => {
    await start('--cpus-per-task=2 --mem=300 --partition=main');
    const said = 'echo $SITE $GALAXY_SLOTS $SLURM_CPUS_PER_TASK $SLURM_MEM_PER_NODE $SLURM_JOB_ID';
    const { job, output } = await world.submit(`${node.held}; ${said} > $out_out`);
    await node.started();
    await world.untilState(job, 'running');
    expect(node.pool.free()).toBe(1);
    await node.stop('crash');
    await Promise.all([slurm.end('slurmctld'), slurm.end('slurmd')]);
    await node.start({ slots: 1 });
    // One that is submitted meanwhile waits for the controller, and says so.
    const { job: later } = await world.submit('true');
    await looked(() => world.jobs.local(later)?.reason.includes('Slurm does not take jobs at the moment'));
    slurm.begin('slurmctld');
    slurm.begin('slurmd');
    expect(await world.ended(later)).toMatchObject({ state: 'ok', attempt: 1 });
    node.letGo();
    const { state, attempt, metrics } = await world.ended(job);
    expect([state, attempt, node.starts().length]).toEqual(['ok', 1, 1]);
    expect(metrics).toMatchObject({ runner: 'slurm', environment: 'cluster' });
    expect(await node.text(output)).toBe(`here 2 2 300 ${metrics?.external_id}\n`);
  });

  it('is cancelled there, running or waiting', async () => {
    await start('--cpus-per-task=8');
    const { job: runs } = await world.submit(node.held);
    const pid = await node.started();
    const { job: waits } = await world.submit('true');
    await looked(() => world.jobs.local(waits)?.reason.startsWith('waits in Slurm as job'));
    expect(world.jobs.local(waits)?.state).toBe('queued');
    for (const job of [waits, runs]) {
      await world.jobs.cancel(ANNA, job);
      expect(await world.ended(job)).toMatchObject({ state: 'deleted' });
    }
    await gone(pid);
    await looked(() => slurm.ask('squeue', '-h') === '');
  });

  it('that is killed there for its memory is told so', async () => {
    await start('--mem=50');
    const { job } = await world.submit('echo begun; { head -c 150000000 /dev/zero; sleep 60; } | tail > /dev/null');
    expect(await world.ended(job)).toMatchObject({
      state: 'error',
      attempt: 1,
      stdout: 'begun\n',
      message: expect.stringContaining('ran out of memory'),
    });
  });

  it('that is refused ends with the words of Slurm', async () => {
    await start('--partition=none');
    const { message } = await world.ended((await world.submit('true')).job);
    expect(message).toMatch(/Slurm refused it: .*partition/i);
  });
});

describe('the words of Slurm', () => {
  const answering = (exitCode: number | null, stdout: string, said = '') =>
    new SlurmBatchSystem(async () => ({ exitCode, stdout, said }));
  const job = { name: 'n', script: '/s', messages: '/100%/m', cores: 2, memoryMb: 10, gpus: 1, walltimeMs: 61_000 };

  it("are what a job needs, the administrator's, and last what the node depends on", () => {
    expect(sbatchArguments({ ...job, arguments: ['--qos=long'] }).join(' ')).toBe(
      '--ntasks=1 --cpus-per-task=2 --mem=10M --gpus=1 --time=2 --qos=long ' +
        '--parsable --no-requeue --job-name=n --chdir=/ --output=/100%%/m --error=/100%%/m /s',
    );
  });

  it('name a job or refuse it, and a full queue is no refusal', async () => {
    const one = { ...job, arguments: [] };
    const policy = "Job violates accounting/QOS policy (job submit limit, user's size and/or time limits)";
    expect(await answering(1, '', `QOSMaxWallDurationPerJobLimit; ${policy}`).submit(one)).toHaveProperty('refused');
    expect(await answering(0, '1\n').submit({ ...job, arguments: ['-Mwest'] })).toHaveProperty('refused');
    expect(await answering(0, '17;west\n').submit(one)).toEqual({ id: '17' });
    await expect(answering(1, '', `QOSMaxSubmitJobPerUserLimit; ${policy}`).submit(one)).rejects.toThrow();
  });

  it.each([
    ['TIMEOUT\n', 'walltime_reached'],
    ['OUT_OF_MEMORY\n', 'memory_limit_reached'],
    ['CANCELLED by 0\n', 'unknown_error'],
    ['NODE_FAIL\n', undefined],
  ])('of sacct on a job that the controller has forgotten: %j', async (state, failure) => {
    expect((await answering(0, state).explain('1', undefined, '')).failure).toBe(failure);
  });
});
