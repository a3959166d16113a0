/** Tests jobs in a real Slurm cluster, and the handling of batch system errors. */
import { writeFileSync } from 'node:fs';
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, it, vi } from 'vitest';
import { loadRouting } from '../../../../node/jobs/routing/load.js';
import { buildSbatchArguments, SlurmBatchSystem } from '../../../../node/jobs/runners/slurm.js';
import { compileEntry } from '../../../fixtures/compile.js';
import { ANNA_ACCOUNT_ID, type JobManagerFixture } from '../../../fixtures/node/jobs/job-manager-fixture.js';
import { waitForPidExit } from '../../../fixtures/node/jobs/processes.js';
import { canRunSlurm, OneMachineSlurm } from '../../../support/slurm.js';
import { HandlerPoolFixture, pollForValue } from './handler-pool-fixture.js';

describe.skipIf(process.env.CI !== 'true' && !canRunSlurm())('a job in Slurm', () => {
  let slurm: OneMachineSlurm;
  let node: HandlerPoolFixture;
  let fixture: JobManagerFixture;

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
    node = await HandlerPoolFixture.create(compileEntry('test/integration/node/jobs/handler-entry.ts'));
    fixture = node.fixture;
  });

  afterEach(() => node.remove());

  async function start(specification: string): Promise<void> {
    const jobConf = node.file('job_conf.yml');
    const cluster = { runner: 'slurm', native_specification: specification, env: [{ name: 'SITE', value: 'here' }] };
    const runners = { slurm: { load: 'galaxy.jobs.runners.slurm:SlurmJobRunner' } };
    writeFileSync(jobConf, JSON.stringify({ runners, execution: { default: 'cluster', environments: { cluster } } }));
    fixture.deps.routing = await loadRouting({ jobConf, tpv: [] }, { cores: 1, memoryMb: null, walltimeMs: null });
    await node.start({ slots: 1 });
  }

  it('runs once across restarts of the node, slurmctld and slurmd, and uses no local slot', async () => {
    await start('--cpus-per-task=2 --mem=300 --partition=main');
    const said = 'echo $SITE $GALAXY_SLOTS $SLURM_CPUS_PER_TASK $SLURM_MEM_PER_NODE $SLURM_JOB_ID';
    const { job, output } = await fixture.submit(`${node.held}; ${said} > $out_out`);
    await node.started();
    await fixture.untilState(job, 'running');
    expect(node.pool.free()).toBe(1);
    await node.stop('crash');
    await Promise.all([slurm.end('slurmctld'), slurm.end('slurmd')]);
    await node.start({ slots: 1 });
    // A job submitted during the outage waits for the controller and reports why.
    const { job: later } = await fixture.submit('true');
    await pollForValue(() => fixture.jobs.local(later)?.reason.includes('Slurm is not accepting jobs at the moment'));
    slurm.begin('slurmctld');
    slurm.begin('slurmd');
    expect(await fixture.ended(later)).toMatchObject({ state: 'ok', attempt: 1 });
    node.release();
    const { state, attempt, metrics } = await fixture.ended(job);
    expect([state, attempt, node.starts().length]).toEqual(['ok', 1, 1]);
    expect(metrics).toMatchObject({ runner: 'slurm', environment: 'cluster' });
    expect(await node.text(output)).toBe(`here 2 2 300 ${metrics?.external_id}\n`);
  });

  it.each([
    ['--ntasks=4 --time=24:00 --gres=gres:gpu:1', '4 800 200 0 1-00:00:00'],
    ['--exclusive --mem=0', '8 4000 500 UNLIMITED'],
  ])('is told the cores, memory and GPUs that Slurm allocated for %s', async (specification, expected) => {
    await start(specification);
    const gpus = specification.includes('gpu') ? '$CUDA_VISIBLE_DEVICES' : '';
    const { job, output } = await fixture.submit(
      `echo $GALAXY_SLOTS $GALAXY_MEMORY_MB $GALAXY_MEMORY_MB_PER_SLOT ${gpus} $(squeue -h -j $SLURM_JOB_ID -o %l) > $out_out`,
    );
    expect(await fixture.ended(job)).toMatchObject({ state: 'ok', stderr: '' });
    expect(await node.text(output)).toBe(`${expected}\n`);
  });

  it('can be cancelled while running or pending', async () => {
    await start('--cpus-per-task=8');
    const { job: runs } = await fixture.submit(node.held);
    const pid = await node.started();
    const { job: pending } = await fixture.submit('true');
    await pollForValue(() => fixture.jobs.local(pending)?.reason.startsWith('waiting in Slurm as job'));
    expect(fixture.jobs.local(pending)?.state).toBe('queued');
    for (const job of [pending, runs]) {
      await fixture.jobs.cancel(ANNA_ACCOUNT_ID, job);
      expect(await fixture.ended(job)).toMatchObject({ state: 'deleted' });
    }
    await waitForPidExit(pid);
    await pollForValue(() => slurm.ask('squeue', '-h') === '');
  });

  it('that exceeds its memory limit fails as out of memory', async () => {
    await start('--mem=50');
    const { job } = await fixture.submit('echo begun; { head -c 150000000 /dev/zero; sleep 60; } | tail > /dev/null');
    expect(await fixture.ended(job)).toMatchObject({
      state: 'error',
      attempt: 1,
      stdout: 'begun\n',
      message: expect.stringContaining('ran out of memory'),
    });
  });

  it("that sbatch rejects fails with Slurm's error message", async () => {
    await start('--partition=none');
    const { message } = await fixture.ended((await fixture.submit('true')).job);
    expect(message).toMatch(/Slurm rejected the job: .*partition/i);
  });
});

describe('SlurmBatchSystem', () => {
  const createSlurmStub = (exitCode: number | null, stdout: string, said = '') =>
    new SlurmBatchSystem(async () => ({ exitCode, stdout, said }));
  const job = { name: 'n', script: '/s', messages: '/100%/m', cores: 2, memoryMb: 10, gpus: 1, walltimeMs: 61_000 };

  it("orders sbatch arguments: the job's resources, the administrator's options, then the node's required options", () => {
    expect(buildSbatchArguments({ ...job, arguments: ['--qos=long'] }).join(' ')).toBe(
      '--ntasks=1 --cpus-per-task=2 --mem=10M --gpus=1 --time=2 --qos=long ' +
        '--parsable --no-requeue --job-name=n --chdir=/ --output=/100%%/m --error=/100%%/m /s',
    );
  });

  it('returns a job id or a rejection, and throws on a full queue so that submission is retried', async () => {
    const one = { ...job, arguments: [] };
    const policy = "Job violates accounting/QOS policy (job submit limit, user's size and/or time limits)";
    expect(await createSlurmStub(1, '', `QOSMaxWallDurationPerJobLimit; ${policy}`).submit(one)).toHaveProperty(
      'refused',
    );
    expect(await createSlurmStub(0, '1\n').submit({ ...job, arguments: ['-Mwest'] })).toHaveProperty('refused');
    expect(await createSlurmStub(0, '17;west\n').submit(one)).toEqual({ id: '17' });
    await expect(createSlurmStub(1, '', `QOSMaxSubmitJobPerUserLimit; ${policy}`).submit(one)).rejects.toThrow();
  });

  it.each([
    ['TIMEOUT\n', 'walltime_reached'],
    ['OUT_OF_MEMORY\n', 'memory_limit_reached'],
    ['CANCELLED by 0\n', 'unknown_error'],
    ['NODE_FAIL\n', undefined],
  ])('derives the failure reason from the sacct state %j', async (state, failure) => {
    expect((await createSlurmStub(0, state).explain('1', undefined, '')).failure).toBe(failure);
  });
});
