/** Tests jobs in a real HTCondor pool. */
import { existsSync, mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest';
import { JobIsolation, type JobIsolationOptions } from '../../../../node/jobs/isolation/job-isolation.js';
import { JobSlotLender } from '../../../../node/jobs/lending/lender.js';
import { loadRouting } from '../../../../node/jobs/routing/load.js';
import { getSharedJobsFolder } from '../../../../node/jobs/run-folder/shared-run.js';
import { HtcondorBatchSystem } from '../../../../node/jobs/runners/htcondor.js';
import { createCommandExecutor } from '../../../../node/jobs/runners/local.js';
import type { Tool } from '../../../../node/toolbox/tool.js';
import type { JobOutcome } from '../../../../protocol/account/entries.js';
import { lentJobAccountDataSchema } from '../../../../protocol/calls/lending.js';
import { systemClock } from '../../../../protocol/runtime/clock.js';
import { silentLogger } from '../../../../protocol/runtime/logging/logger.js';
import { compileEntry } from '../../../fixtures/compile.js';
import {
  ANNA_ACCOUNT_ID,
  JOB_HISTORY_ID,
  type JobManagerFixture,
  nextId,
} from '../../../fixtures/node/jobs/job-manager-fixture.js';
import { waitForPidExit } from '../../../fixtures/node/jobs/processes.js';
import { canRunHtcondor, OneMachineHtcondor } from '../../../support/htcondor.js';
import { HandlerPoolFixture, pollForValue } from './handler-pool-fixture.js';

describe.skipIf(process.env.CI !== 'true' && !canRunHtcondor())('a job in HTCondor', () => {
  let pool: OneMachineHtcondor;
  let node: HandlerPoolFixture;
  let fixture: JobManagerFixture;
  let site: string;
  const at = (name: string) => join(site, name);
  const ofJob = (job: string) => ['-constraint', `regexp("${job}", GalaxyRun)`];
  const untilReason = (job: string, reason: RegExp) =>
    pollForValue(() => reason.test(fixture.jobs.local(job)?.reason ?? ''));
  const untilLogged = (job: string, event: string) => {
    const log = `${node.folderOf(job)}.run/events`;
    return pollForValue(() => existsSync(log) && readFileSync(log, 'utf8').includes(event));
  };
  const untilQueueIsEmpty = () =>
    expect.poll(() => pool.ask('condor_q', '-af', 'ClusterId'), { interval: 300, timeout: 60_000 }).toBe('');

  beforeAll(async () => {
    site = mkdtempSync(join(tmpdir(), 'galaxy-site-'));
    for (const name of ['node-only', 'everywhere', 'share', 'scratch', 'bin']) mkdirSync(at(name));
    pool = new OneMachineHtcondor(at('node-only'));
    await pool.start();
    vi.stubEnv('CONDOR_CONFIG', pool.conf);
    vi.stubEnv('PATH', `${at('bin')}:${pool.commands}:${process.env.PATH}`);
  });

  afterAll(async () => {
    vi.unstubAllEnvs();
    await pool.stop();
    rmSync(site, { recursive: true });
  });

  async function createNode(parent: string): Promise<void> {
    node = await HandlerPoolFixture.create(compileEntry('test/integration/node/jobs/handler-entry.ts'), at(parent));
    fixture = node.fixture;
  }

  beforeEach(() => createNode('everywhere'));

  afterEach(() => node.remove());

  /** Gives the node a data folder that the pool cannot see, a shared folder, and isolation. */
  async function isolate(mode: JobIsolationOptions['mode']): Promise<void> {
    await createNode('node-only');
    fixture.blobFolder = mkdtempSync(at('share/node-'));
    fixture.options.sharedJobsFolder = getSharedJobsFolder(at('share'), 'node-a');
    const none = { read: [], write: [], hidden: [] };
    fixture.toolbox.tool = (id) => ({ id, version: '1', file: '' }) as Tool;
    fixture.deps.isolation = new JobIsolation(
      {
        executor: {},
        reachability: { isReachable: false },
        coordinator: () => undefined,
        storageFolders: () => [],
        foreignFolders: () => [],
        secretFiles: () => [],
        clock: systemClock,
        log: silentLogger,
      },
      {
        ...{
          mode,
          dataFolder: fixture.folder,
          managedFolder: node.file('managed'),
          fileSources: [],
          searchFolders: [],
          homes: [],
          ownFolders: [],
          packageParts: [],
        },
        defaults: { ...none, read: [pool.folder, pool.programs], hidden: [at('share')] },
        added: { ...none, write: [at('scratch')] },
      },
    );
  }

  async function start(cluster: object = {}, others: object = {}): Promise<void> {
    const jobConf = node.file('job_conf.yml');
    const runners = { pool: { load: 'galaxy.jobs.runners.condor:CondorJobRunner' } };
    const environments = { cluster: { runner: 'pool', env: [{ name: 'SITE', value: 'here' }], ...cluster }, ...others };
    writeFileSync(jobConf, JSON.stringify({ runners, execution: { default: 'cluster', environments } }));
    fixture.deps.routing = await loadRouting({ jobConf, tpv: [] }, { cores: 1, memoryMb: null, walltimeMs: null });
    await node.start({ slots: 1 });
  }

  async function restartSchedd(...settings: string[]): Promise<void> {
    await pool.end('schedd');
    pool.configure(...settings);
    pool.begin('schedd');
  }

  it('gets its settings, and is found by a node that was down until it had left the queue', async () => {
    await start({
      ...{
        request_cpus: 2,
        request_memory: '0.3GB',
        request_gpus: 1,
        requirements: 'Site ==\n "here"',
        rank: 'Memory',
      },
      ...{ accounting_group: 'physics', accounting_group_user: 'ada', '+Group': '"a, b"', universe: 'vanilla' },
    });
    const said = 'echo $SITE $GALAXY_SLOTS $GALAXY_MEMORY_MB $CUDA_VISIBLE_DEVICES';
    const { job, output } = await fixture.submit(`${node.held}; ${said} > $out_out`);
    await node.started();
    await fixture.untilState(job, 'running');
    expect(node.pool.free()).toBe(1);
    const [id, ad] = pool
      .ask('condor_q', '-af:t', 'ClusterId', 'strcat(AccountingGroup, "/", Group, "/", RequestMemory)')
      .split('\t');
    expect(ad).toBe('physics.ada/a, b/308');
    await node.stop('crash');
    // As if the node had died before it saved the id.
    rmSync(`${node.folderOf(job)}.run/id`);
    node.release();
    await untilQueueIsEmpty();
    await node.start({ slots: 1 });
    const { state, attempt, metrics } = await fixture.ended(job);
    expect([state, attempt, node.starts().length]).toEqual(['ok', 1, 1]);
    expect(metrics).toMatchObject({ runner: 'condor', environment: 'cluster', external_id: id });
    expect(metrics).toMatchObject({ cpu_seconds: expect.any(Number), memory_peak_bytes: expect.any(Number) });
    // HTCondor rounds memory up to a multiple of 128 MB.
    expect(await node.text(output)).toBe('here 2 384 1\n');
  });

  it('can be cancelled while running or idle, and ends with the reason if it is held too long or removed', async () => {
    await start({ request_cpus: 4, '+GalaxyHoldSeconds': 1 });
    const running = [await fixture.submit(node.held), await fixture.submit(node.held)].map(({ job }) => job);
    const pids = [await node.started(1), await node.started(2)];
    const idle = [await fixture.submit('true'), await fixture.submit('true')].map(({ job }) => job);
    for (const job of idle) await untilReason(job, /^waiting in HTCondor as job \d+/);
    const [removed = '', cancelled = '', held = '', withdrawn = ''] = [...running, ...idle];
    pool.ask('condor_hold', '-reason', 'memory upgrade', ...ofJob(held));
    for (const job of [withdrawn, cancelled]) {
      await fixture.jobs.cancel(ANNA_ACCOUNT_ID, job);
      expect(await fixture.ended(job)).toMatchObject({ state: 'deleted' });
    }
    pool.ask('condor_rm', ...ofJob(removed));
    expect([await fixture.ended(held), await fixture.ended(removed)]).toMatchObject([
      { state: 'error', attempt: 1, message: expect.stringContaining('HTCondor held the job (memory upgrade') },
      { state: 'error', attempt: 1, message: expect.stringContaining('removed from HTCondor (via condor_rm') },
    ]);
    for (const pid of pids) await waitForPidExit(pid);
    await untilQueueIsEmpty();
  });

  it('waits for its release if it is held before its start', async () => {
    await start({ request_cpus: 8 });
    const first = await fixture.submit(node.held);
    await node.started(1);
    const { job } = await fixture.submit('echo done > $out_out');
    await untilReason(job, /^waiting in HTCondor as job \d+/);
    pool.ask('condor_hold', '-reason', 'maintenance', ...ofJob(job));
    await untilReason(job, /held: maintenance/);
    await fixture.jobs.cancel(ANNA_ACCOUNT_ID, first.job);
    pool.ask('condor_release', ...ofJob(job));
    expect(await fixture.ended(job)).toMatchObject({ state: 'ok', attempt: 1 });
  });

  it('finishes during a drain, and leaves the queue if it is abandoned or its account is erased', async () => {
    await start({ request_cpus: 2 });
    const kept = await fixture.submit(`${node.held}; echo whole > $out_out`);
    await node.started();
    const endless = node.held.replace(node.file('go'), node.file('never'));
    const abandoned = await fixture.submit(endless);
    const abandonedPid = await node.started(2);
    await fixture.submit(endless);
    const erasedPid = await node.started(3);
    fixture.jobs.stopTaking();
    node.release();
    expect(await fixture.ended(kept.job)).toMatchObject({ state: 'ok', attempt: 1 });
    expect(await node.text(kept.output)).toBe('whole\n');
    await fixture.jobs.abandon(abandoned.job);
    await waitForPidExit(abandonedPid);
    await fixture.jobs.erase(ANNA_ACCOUNT_ID, async () => {}, AbortSignal.timeout(60_000));
    await waitForPidExit(erasedPid);
    await untilQueueIsEmpty();
    await expect.poll(() => readdirSync(node.file('jobs')).filter((name) => /-1(\.run)?$/.test(name))).toEqual([]);
    expect(node.starts()).toHaveLength(3);
  });

  it('that is held for its memory is resubmitted by the rules, and then fails at its time limit', async () => {
    const resubmit = [{ condition: 'memory_limit_reached', environment: 'large' }];
    await start(
      { request_memory: 100, resubmit },
      { large: { runner: 'pool', request_memory: '1G', request_walltime: 2 } },
    );
    const { job } = await fixture.submit(
      'echo $GALAXY_MEMORY_MB; { head -c 200000000 /dev/zero; sleep 60; } | tail > /dev/null',
    );
    expect(await fixture.ended(job)).toMatchObject({
      ...{ state: 'error', attempt: 2, stdout: '1024\n' },
      message: expect.stringContaining('ran longer than its time limit'),
    });
    await untilQueueIsEmpty();
  });

  it('that is evicted runs again in a new folder, even if HTCondor has restarted it meanwhile', async () => {
    await start();
    // The tool reports success when it is interrupted.
    const { job, output } = await fixture.submit(
      `trap 'exit 0' TERM; echo first >> $out_out; ${node.held}; echo last >> $out_out`,
    );
    await node.started();
    await node.stop('crash');
    pool.ask('condor_vacate_job', ...ofJob(job));
    await untilLogged(job, 'Job was evicted');
    node.release();
    await untilLogged(job, 'Job terminated.');
    expect(node.starts()).toHaveLength(1);
    await node.start({ slots: 1 });
    expect(await fixture.ended(job)).toMatchObject({ state: 'ok', attempt: 2 });
    expect(await node.text(output)).toBe('first\nlast\n');
  });

  it('survives a restart of the schedd, and runs again after an eviction', async () => {
    await start();
    const { job, output } = await fixture.submit(`echo first >> $out_out; ${node.held}; echo last >> $out_out`);
    await node.started();
    await fixture.untilState(job, 'running');
    await restartSchedd();
    await untilLogged(job, 'Job reconnected');
    expect(node.starts()).toHaveLength(1);
    pool.ask('condor_vacate_job', '-fast', ...ofJob(job));
    await node.started(2);
    node.release();
    expect(await fixture.ended(job)).toMatchObject({ state: 'ok', attempt: 2 });
    expect(await node.text(output)).toBe('first\nlast\n');
    await untilQueueIsEmpty();
  });

  it('runs once if the response to its submission is lost until it has finished', async () => {
    const script = `#!/bin/sh
rm "$0"; ${pool.commands}/condor_submit "$@" >/dev/null
while [ -n "$(condor_q -af ClusterId)" ]; do sleep 0.3; done; kill -KILL $$`;
    writeFileSync(at('bin/condor_submit'), script, { mode: 0o755 });
    await start();
    node.release();
    const { job } = await fixture.submit(node.held);
    expect(await fixture.ended(job)).toMatchObject({ state: 'ok', attempt: 1 });
    expect([node.starts().length, pool.ask('condor_history', '-af', 'ExitCode', ...ofJob(job))]).toEqual([1, '0']);
  });

  it('waits with the cause while the schedd is down, refuses the node or is full', async () => {
    onTestFinished(() => pool.configure());
    await start();
    await pool.end('schedd');
    const { job } = await fixture.submit('echo ran');
    await untilReason(job, /^HTCondor is not accepting jobs at the moment \(.*(address|connect)/);
    await restartSchedd('SCHEDD.SEC_DEFAULT_AUTHENTICATION_METHODS=KERBEROS');
    await untilReason(job, /^HTCondor is not accepting jobs at the moment \(.*AUTHENTICATE/);
    await restartSchedd('MAX_JOBS_SUBMITTED=0');
    await untilReason(job, /^HTCondor is not accepting jobs at the moment \(.*MAX_JOBS_SUBMITTED/);
    await restartSchedd();
    expect(await fixture.ended(job)).toMatchObject({ state: 'ok', attempt: 1, stdout: 'ran\n' });
  });

  it('is neither rejected nor missing while the schedd is too slow', async () => {
    await start();
    const environment = { PATH: pool.commands, CONDOR_CONFIG: pool.conf };
    const system = new HtcondorBatchSystem(createCommandExecutor(environment, { timeout: 500 }));
    const job = { name: 'slow', script: '/bin/true', messages: node.file('messages'), arguments: [] };
    pool.signal('schedd', 'SIGSTOP');
    onTestFinished(() => pool.signal('schedd', 'SIGCONT'));
    await expect(system.submit({ ...job, cores: 1, memoryMb: 1, gpus: 0, walltimeMs: null })).rejects.toThrow(
      'did not respond',
    );
    await expect(system.list()).rejects.toThrow('did not respond');
  });

  it("that condor_submit rejects fails with HTCondor's message", async () => {
    await start({ requirements: 'Site == (' });
    const { message } = await fixture.ended((await fixture.submit('true')).job);
    expect(message).toMatch(/HTCondor rejected the job: ERROR: Parse error in expression/);
  });

  it('fails with the remedy if its machine does not share its folder', async () => {
    await createNode('node-only');
    await start();
    expect(await fixture.ended((await fixture.submit('true')).job)).toMatchObject({
      ...{ state: 'error', attempt: 1 },
      message: expect.stringMatching(/nobody on \S+ cannot write to the job's folder\. The administrator must share/),
    });
  });

  it("that is isolated sees its input, but neither other jobs' scripts nor the schedd", async () => {
    await isolate('required');
    await start({ request_memory: 256 });
    const input = await fixture.submit('echo given > $out_out');
    const submit = `CONDOR_CONFIG=${pool.conf} ${pool.programs}/bin/condor_submit executable=/bin/true -queue 1 -file /dev/null`;
    const { job, output } = await fixture.submit(
      `{ cat $in; echo $SITE $GALAXY_MEMORY_MB; ls ${pool.folder}/execute; ${submit} 2>&1 | grep -o -m 1 AUTHENTICATE; } > $out_out`,
      { input: input.output },
    );
    expect(await fixture.ended(job)).toMatchObject({ state: 'ok', stderr: '' });
    expect(await node.text(output)).toBe('given\nhere 256\nAUTHENTICATE\n');
  });

  it("that is borrowed runs isolated, with the home's resources and behind other jobs", async () => {
    await isolate('off');
    const report = new Promise<JobOutcome | string>((resolve) => {
      fixture.deps.home = {
        deliver: async (_account, outcome) => resolve(outcome),
        gaveUp: async (_account, _job, reason) => resolve(reason),
      };
    });
    fixture.leases.set(ANNA_ACCOUNT_ID, undefined);
    await start({ priority: 5 });
    const lender = new JobSlotLender(
      { side: fixture.jobs.jobSide, renew: async () => false, nameOf: () => 'Uppsala', epochOf: () => 1 },
      { slots: 1, mayHoldFrom: null, cluster: { cores: 4, budgets: [], waitMs: 600_000 } },
    );
    writeFileSync(at('share/private'), '');
    const script = `echo $SITE $GALAXY_SLOTS $GALAXY_MEMORY_MB; ls ${at('share/private')} 2>/dev/null; echo x > $out_out`;
    const [id, out] = [nextId(), nextId()];
    const about = { history: JOB_HISTORY_ID, createdAt: 1 };
    const records = lentJobAccountDataSchema.parse({
      job: { ...about, id, tool: 'sh', toolVersion: '1', params: { script }, inputs: {}, outputs: { out } },
      datasets: [{ ...about, id: out, hid: 1, uuid: out, name: 'out', extension: 'txt', metadata: {} }],
      collections: [],
    });
    const resources = { cores: 3, memoryMb: 256, gpus: 0, walltimeMs: null, outputBytesMax: null };
    await pollForValue(() => node.pool.isReady());
    expect(
      await lender.offer('node-b', { account: ANNA_ACCOUNT_ID, lease: '', attempt: 1, records, resources }),
    ).toBeUndefined();
    expect(await report).toMatchObject({ state: 'ok', stdout: 'here 3 256\n', metrics: { runner: 'condor' } });
    await untilQueueIsEmpty();
    expect(pool.ask('condor_history', '-af', 'JobPrio', 'AcctGroup', ...ofJob(id))).toBe('-1000000000 nice-user');
  });
});
