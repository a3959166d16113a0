/**
 * Kills each process at each stage of a job. The job must finish exactly once, and its tool must run only once unless
 * the tool's own processes were killed.
 */
import { existsSync, readdirSync, readFileSync, renameSync, writeFileSync } from 'node:fs';
import { cp } from 'node:fs/promises';
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import { findJobProcessesUnderFolder } from '../../../../node/jobs/run-folder/process-sweep.js';
import { getJobRunStateFilePath, readJobRunMarkerFiles } from '../../../../node/jobs/run-folder/run-state.js';
import type { DatasetDiscoveryRule } from '../../../../node/toolbox/tool.js';
import { compileEntry } from '../../../fixtures/compile.js';
import { FakeExecutor } from '../../../fixtures/node/jobs/fakes.js';
import { ANNA_ACCOUNT_ID, JobManagerFixture } from '../../../fixtures/node/jobs/job-manager-fixture.js';
import { hasPidExited, waitForPidExit } from '../../../fixtures/node/jobs/processes.js';
import { HandlerPoolFixture, pollForValue } from './handler-pool-fixture.js';

const DISCOVER_RULE: DatasetDiscoveryRule = {
  ...{ pattern: '(?P<designation>.+)\\.found', directory: '', format: 'txt', sortBy: 'filename', visible: true },
  ...{ recurse: false, matchRelativePath: false, assignPrimary: false, sortReverse: false, sortNumeric: false },
  fromProvidedMetadata: false,
};

let node: HandlerPoolFixture;
let fixture: JobManagerFixture;

beforeEach(async () => {
  node = await HandlerPoolFixture.create(compileEntry('test/integration/node/jobs/handler-entry.ts'));
  fixture = node.fixture;
  fixture.options = { killGraceMs: 200 };
});

afterEach(() => node.remove());

/** Starts a job that prints a line, blocks until `release` is called, and then writes its output. */
async function startBlockedJob(writeOutput = 'echo made > $out_out') {
  const submitted = await fixture.submit(`echo before; ${node.held}; echo after; ${writeOutput}`);
  return { ...submitted, pid: await node.started() };
}

async function expectFinishesOnce({ job, output }: { job: string; output: string }, attempt = 1): Promise<void> {
  expect(await fixture.ended(job)).toMatchObject({ state: 'ok', attempt, stdout: 'before\nafter\n' });
  expect(await node.text(output)).toBe('made\n');
  await fixture.idle();
  expect(readdirSync(node.file('jobs'))).toEqual(['spool']);
}

const readSupervisorPid = (job: string) =>
  Number(readFileSync(getJobRunStateFilePath(node.folderOf(job), 'id'), 'utf8').split(':')[0]);
const waitForDoneMarker = (job: string) => pollForValue(() => readJobRunMarkerFiles(node.folderOf(job)).isDone);

describe('killing a job handler', () => {
  it('before the tool starts uses up an attempt, and the tool runs once', async () => {
    await node.start();
    await pollForValue(() => node.pool.isReady());
    node.killHandler('SIGSTOP');
    const submitted = await fixture.submit(`echo before; ${node.held}; echo after; echo made > $out_out`);
    await pollForValue(() => node.pool.free() === 1);
    node.killHandler();
    node.release();
    await expectFinishesOnce(submitted, 2);
    expect(node.starts()).toHaveLength(1);
  });

  it('repeatedly during a run passes the run to the next handler', async () => {
    await node.start();
    const job = await startBlockedJob();
    for (let kills = 0; kills < 4; kills++) {
      const [handler] = node.pool.pids();
      node.killHandler();
      await pollForValue(() => node.pool.isReady() && node.pool.pids()[0] !== handler);
    }
    expect([hasPidExited(job.pid), node.pool.free()]).toEqual([false, 1]);
    node.release();
    await expectFinishesOnce(job);
  });

  it('for missed heartbeats passes the run to the next handler', async () => {
    await node.start({ heartbeatMs: 50, leaseMs: 1000 });
    const job = await startBlockedJob();
    node.killHandler('SIGSTOP');
    node.release();
    await expectFinishesOnce(job);
  });

  it('after it has moved the outputs restores them for the next handler', async () => {
    await node.start();
    const out = { name: 'out', label: 'out', extension: 'txt', hidden: false, fromWorkDir: 'result' };
    fixture.toolbox.outputPlan = () => ({ outputs: [{ ...out, discover: [DISCOVER_RULE] }], collections: [] });
    const job = await startBlockedJob('echo made > result; echo too > beside.found; touch ../outputs/stall');
    const folder = node.folderOf(job.job);
    node.release();
    await pollForValue(() => existsSync(`${folder}/outputs/stands`));
    expect(readdirSync(`${folder}/working`)).toEqual([]);
    node.killHandler();
    await expectFinishesOnce(job);
    const { found } = await fixture.ended(job.job);
    expect(readFileSync(fixture.blobs.path(found?.blob ?? ''), 'utf8')).toContain('out/beside');
  });
});

describe('a node', () => {
  it.each(['close', 'crash'] as const)('recovers a running job and its slot after a %s', async (how) => {
    await node.start();
    const job = await startBlockedJob();
    await node.stop(how);
    await node.start();
    expect([hasPidExited(job.pid), fixture.jobs.local(job.job)?.state]).toEqual([false, 'running']);
    expect(await fixture.jobs.across.wordsOn(ANNA_ACCOUNT_ID, [job.job])).toEqual(new Map([[job.job, 'running']]));
    await pollForValue(() => node.pool.free() === 1);
    node.release();
    await expectFinishesOnce(job);
  });

  it('collects a run that finished while it was stopped, even if the tool has been uninstalled', async () => {
    await node.start();
    const job = await startBlockedJob();
    await node.stop('crash');
    node.release();
    await waitForDoneMarker(job.job);
    fixture.toolbox.tool = () => undefined;
    await node.start();
    await expectFinishesOnce(job);
  });

  it('writes the outcome on restart if it crashed just after storing the outputs', async () => {
    fixture.options.stopMs = 1;
    await node.start();
    const job = await startBlockedJob();
    let isReached = false;
    fixture.log.append = () => {
      isReached = true;
      return Promise.reject(new Error('the process is dying'));
    };
    node.release();
    await pollForValue(() => isReached);
    expect(readdirSync(`${node.folderOf(job.job)}/outputs`)).toEqual([]);
    await node.stop('crash');
    await node.start();
    await expectFinishesOnce(job);
  });

  it('preserves the outputs when it is stopped repeatedly while collecting them', async () => {
    await node.start();
    const job = await startBlockedJob('echo made > $out_out; touch ../outputs/stall');
    const outputs = `${node.folderOf(job.job)}/outputs`;
    node.release();
    for (let stops = 1; stops <= 3; stops++) {
      await pollForValue(() => existsSync(`${outputs}/stands`));
      await node.stop();
      if (stops < 3) renameSync(`${outputs}/stands`, `${outputs}/stall`);
      await node.start();
    }
    await expectFinishesOnce(job);
  });

  it('retries a lost run even if it now has fewer slots than the run used', async () => {
    Object.assign(fixture.options, { coresPerJob: 4, coresMax: 4 });
    await node.start({ slots: 4 });
    const job = await startBlockedJob();
    await node.stop();
    process.kill(readSupervisorPid(job.job), 'SIGKILL');
    await node.start({ slots: 2 });
    await node.started(2);
    node.release();
    await expectFinishesOnce(job, 2);
  });

  it('kills the run of a job that was cancelled while it was stopped', async () => {
    await node.start();
    const { job, pid } = await startBlockedJob();
    await fixture.jobs.stop();
    await fixture.log.append(ANNA_ACCOUNT_ID, () => [{ type: 'job.cancelled', payload: { id: job } }]);
    await node.stop();
    await node.start();
    expect(await fixture.ended(job)).toMatchObject({ state: 'deleted', stdout: 'before\n' });
    await waitForPidExit(pid);
  });

  it('discards unsynced outputs after a power failure and reruns the job', async () => {
    await node.start();
    const job = await startBlockedJob();
    node.killHandler('SIGSTOP');
    node.release();
    await waitForDoneMarker(job.job);
    await pollForValue(() => findJobProcessesUnderFolder(node.folderOf(job.job)).length === 0);
    const file = getJobRunStateFilePath(node.folderOf(job.job), 'run.json');
    writeFileSync(file, JSON.stringify({ ...JSON.parse(readFileSync(file, 'utf8')), machineBoot: 'an earlier one' }));
    // Kill the supervisor first: if it outlived its handler, it would sync the outputs.
    const pid = readSupervisorPid(job.job);
    if (!hasPidExited(pid)) process.kill(pid, 'SIGKILL');
    await waitForPidExit(pid);
    node.killHandler();
    await expectFinishesOnce(job, 2);
  });

  it('started from a copied data folder leaves the run of the original node alone', async () => {
    await node.start();
    const job = await startBlockedJob();
    await node.stop();
    const copy = await JobManagerFixture.create(fixture.node);
    await cp(fixture.folder, copy.folder, { recursive: true, filter: (path) => !/\.run\/std/.test(path) });
    copy.executor = Object.assign(new FakeExecutor(), { follow: () => expect.unreachable() });
    await copy.open();
    await copy.fake.until(1);
    await node.start();
    node.release();
    await expectFinishesOnce(job);
  });
});

describe('a run whose supervisor', () => {
  it.each(['SIGKILL', 'SIGTERM'] as const)('receives %s is killed completely and retried', async (signal) => {
    await node.start();
    const job = await startBlockedJob();
    await pollForValue(() => readJobRunMarkerFiles(node.folderOf(job.job)).group);
    process.kill(readSupervisorPid(job.job), signal);
    await node.started(2);
    await waitForPidExit(job.pid);
    node.release();
    await expectFinishesOnce(job, 2);
  });

  it('is killed by the tool three times fails the job', async () => {
    await node.start();
    const { job } = await fixture.submit(
      'echo said; until grep -qs said ../stdout; do sleep 0.02; done; kill -9 $PPID; sleep 1000',
    );
    expect(await fixture.ended(job)).toMatchObject({
      stdout: 'said\n',
      state: 'error',
      message: expect.stringContaining('its run was interrupted 3 times'),
    });
  });
});

describe('the jobs folder', () => {
  it('loses a run that a handler removes, or that the node removes if the handler dies first', async () => {
    await node.start();
    const remove = vi.spyOn(node.pool, 'remove');
    await fixture.ended((await fixture.submit('true')).job);
    expect(await pollForValue(() => remove.mock.settledResults[0]?.value)).toBe(true);
    expect(readdirSync(node.file('jobs'))).toEqual(['spool']);
    remove.mockImplementationOnce((folder) => {
      node.killHandler();
      return node.pool.remove(folder);
    });
    const { job } = await fixture.submit('true');
    expect(await fixture.ended(job)).toMatchObject({ state: 'ok', attempt: 1 });
    await pollForValue(() => !existsSync(node.folderOf(job)));
  });

  it('keeps the authorities of a running tool through a restart', async () => {
    await node.start();
    const folder = node.file('jobs/authorities');
    const { job } = await fixture.submit(`mkdir ${folder}; ${node.held}; rmdir ${folder} && echo kept`);
    await node.started();
    await node.stop();
    await node.start();
    node.release();
    expect(await fixture.ended(job)).toMatchObject({ stdout: 'kept\n', attempt: 1 });
  });
});

describe('a tool', () => {
  const runToCompletion = async (script: string) => fixture.ended((await fixture.submit(script)).job);

  it('leaves no child process behind, even one that left the process group and cleared its environment', async () => {
    await node.start({ bounds: 'cgroup v2' });
    const hidden = node.pool.bounds().startsWith('cgroup') ? 'env -i' : '';
    const { stdout } = await runToCompletion(`sleep 1000 & echo $!; ${hidden} setsid sleep 1000 & echo $!`);
    for (const pid of stdout.trim().split('\n')) await waitForPidExit(Number(pid));
  });

  it('loses no output by signalling its process group or writing to /dev/stderr', async () => {
    await node.start();
    const outcome = await runToCompletion('echo one >&2; echo two > /dev/stderr; trap "" TERM; kill 0; echo three >&2');
    expect(outcome).toMatchObject({ state: 'ok', stderr: 'one\ntwo\nthree\n' });
  });

  it('starts with no ignored signals', async () => {
    await node.start();
    expect((await runToCompletion('grep SigIgn /proc/self/status')).stdout).toMatch(/^SigIgn:\s0+\n$/);
  });

  it('fails if killed by a signal, while the equivalent exit code is subject to its failure rules', async () => {
    await node.start();
    fixture.toolbox.failureRules = [];
    const message = 'The tool was ended by signal SIGSEGV.';
    expect(await runToCompletion('sleep 0.1; kill -SEGV $$')).toMatchObject({
      state: 'error',
      exitCode: null,
      message,
    });
    expect(await runToCompletion('exit 139')).toMatchObject({ state: 'ok', exitCode: 139 });
  });

  it('that ignores SIGTERM is killed at its walltime even while the node is stopped', async () => {
    fixture.options.walltimeMs = 1500;
    await node.start();
    const { job } = await fixture.submit(`trap "" TERM; echo $$ >> ${node.file('starts')}; sleep 1000`);
    const pid = await node.started();
    await node.stop();
    await waitForPidExit(pid);
    await node.start();
    const message = 'The job ran longer than its time limit of 1.5 seconds and was stopped.';
    expect(await fixture.ended(job)).toMatchObject({ state: 'error', attempt: 1, message });
  });

  it('that floods stdout is stopped, and the log is saved up to the limit', async () => {
    fixture.options.logBytesMax = 10_000;
    await node.start();
    const outcome = await runToCompletion('trap "" PIPE; yes 2>/dev/null; sleep 1000');
    expect(outcome.message).toBe('The tool wrote more than 10000 bytes to its standard output and was stopped.');
    expect(fixture.blobs.size(outcome.stdoutBlob ?? '')).toBe(10_000);
  });

  it.each(['cgroup v2', 'prlimit'] as const)(
    'that exceeds its memory limit fails as out of memory, under %s or its fallback',
    async (bounds) => {
      fixture.options.memoryMbMax = 64;
      await node.start({ bounds });
      const outcome = await runToCompletion('head -c 400000000 /dev/zero | tail > /dev/null');
      expect(outcome).toMatchObject({ state: 'error', message: expect.stringContaining('ran out of memory') });
      expect(await runToCompletion('head -c 4000000 /dev/zero | tail > /dev/null')).toMatchObject({ state: 'ok' });
    },
  );

  it('whose outputs cannot be collected keeps its logs', async () => {
    await node.start();
    const outcome = await runToCompletion('echo said; ln -s /etc/hostname $out_out');
    expect(outcome).toMatchObject({
      state: 'error',
      stdout: 'said\n',
      message: expect.stringContaining('a symbolic link'),
    });
    fixture.blobs.adopt = () => Promise.reject(new Error('the disk is broken'));
    expect(await runToCompletion('echo said; echo why >&2')).toMatchObject({
      state: 'error',
      exitCode: 0,
      stdout: 'said\n',
      stderr: 'why\n',
      message: 'The outputs could not be saved: the disk is broken',
    });
  });
});
