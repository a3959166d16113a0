/** Whatever dies at whichever step, a job ends once; and its tool runs once unless the tool's own processes died. */
import { existsSync, readdirSync, readFileSync, renameSync, writeFileSync } from 'node:fs';
import { cp } from 'node:fs/promises';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { findRunProcesses } from '../../../../node/jobs/handler/process-sweep.js';
import { readRunMarkers, runStateFile } from '../../../../node/jobs/handler/run-state.js';
import type { DiscoverRule } from '../../../../node/toolbox/tool.js';
import { compileEntry } from '../../../fixtures/compile.js';
import { FakeExecutor } from '../../../fixtures/node/jobs/fakes.js';
import { gone, isGone } from '../../../fixtures/node/jobs/processes.js';
import { ANNA, World } from '../../../fixtures/node/jobs/world.js';
import { looked, Running } from './running.js';

const FOUND: DiscoverRule = {
  ...{ pattern: '(?P<designation>.+)\\.found', directory: '', format: 'txt', sortBy: 'filename', visible: true },
  ...{ recurse: false, matchRelativePath: false, assignPrimary: false, sortReverse: false, sortNumeric: false },
  fromProvidedMetadata: false,
};

let node: Running;
let world: World;

beforeEach(async () => {
  node = await Running.create(compileEntry('test/integration/node/jobs/handler-entry.ts'));
  world = node.world;
  world.options = { killGraceMs: 200 };
});

afterEach(() => node.remove());

/** A job that says something, waits to be let go, and makes its output. */
async function begun(made = 'echo made > $out_out') {
  const submitted = await world.submit(`echo before; ${node.held}; echo after; ${made}`);
  return { ...submitted, pid: await node.started() };
}

async function endsOnce({ job, output }: { job: string; output: string }, attempt = 1): Promise<void> {
  expect(await world.ended(job)).toMatchObject({ state: 'ok', attempt, stdout: 'before\nafter\n' });
  expect(await node.text(output)).toBe('made\n');
  await world.idle();
  expect(readdirSync(node.file('jobs'))).toEqual(['spool']);
}

const supervisor = (job: string) => Number(readFileSync(runStateFile(node.folderOf(job), 'id'), 'utf8').split(':')[0]);
const done = (job: string) => looked(() => readRunMarkers(node.folderOf(job)).isDone);

describe('a handler that is killed', () => {
  it('before the start costs an attempt, and the tool runs once', async () => {
    await node.start();
    await looked(() => node.pool.isReady());
    node.killHandler('SIGSTOP');
    const submitted = await world.submit(`echo before; ${node.held}; echo after; echo made > $out_out`);
    await looked(() => node.pool.free() === 1);
    node.killHandler();
    node.letGo();
    await endsOnce(submitted, 2);
    expect(node.starts()).toHaveLength(1);
  });

  it('in the run, however often, leaves it to the next one', async () => {
    await node.start();
    const job = await begun();
    for (let kills = 0; kills < 4; kills++) {
      const [handler] = node.pool.pids();
      node.killHandler();
      await looked(() => node.pool.isReady() && node.pool.pids()[0] !== handler);
    }
    expect([isGone(job.pid), node.pool.free()]).toEqual([false, 1]);
    node.letGo();
    await endsOnce(job);
  });

  it('for its silence leaves it to the next one', async () => {
    await node.start({ heartbeatMs: 50, leaseMs: 1000 });
    const job = await begun();
    node.killHandler('SIGSTOP');
    node.letGo();
    await endsOnce(job);
  });

  it('after it has moved the outputs has them put back, and the next one finds them', async () => {
    await node.start();
    const out = { name: 'out', label: 'out', extension: 'txt', hidden: false, fromWorkDir: 'result' };
    world.toolbox.outputPlan = () => ({ outputs: [{ ...out, discover: [FOUND] }], collections: [] });
    const job = await begun('echo made > result; echo too > beside.found; touch ../outputs/stall');
    const folder = node.folderOf(job.job);
    node.letGo();
    await looked(() => existsSync(`${folder}/outputs/stands`));
    expect(readdirSync(`${folder}/working`)).toEqual([]);
    node.killHandler();
    await endsOnce(job);
    const { found } = await world.ended(job.job);
    expect(readFileSync(world.blobs.path(found?.blob ?? ''), 'utf8')).toContain('out/beside');
  });
});

describe('a node', () => {
  it.each(['close', 'crash'] as const)('that ends by a %s in the run finds it again, with its slot', async (how) => {
    await node.start();
    const job = await begun();
    await node.stop(how);
    await node.start();
    expect([isGone(job.pid), world.jobs.local(job.job)?.state]).toEqual([false, 'running']);
    expect(await world.jobs.across.wordsOn(ANNA, [job.job])).toEqual(new Map([[job.job, 'running']]));
    await looked(() => node.pool.free() === 1);
    node.letGo();
    await endsOnce(job);
  });

  it('that is off when the run ends collects it later, though the tool is not installed any more', async () => {
    await node.start();
    const job = await begun();
    await node.stop('crash');
    node.letGo();
    await done(job.job);
    world.toolbox.tool = () => undefined;
    await node.start();
    await endsOnce(job);
  });

  it('that dies with the outputs taken in and the outcome not written writes it at its next start', async () => {
    world.options.stopMs = 1;
    await node.start();
    const job = await begun();
    let isReached = false;
    world.log.append = () => {
      isReached = true;
      return Promise.reject(new Error('the process is dying'));
    };
    node.letGo();
    await looked(() => isReached);
    expect(readdirSync(`${node.folderOf(job.job)}/outputs`)).toEqual([]);
    await node.stop('crash');
    await node.start();
    await endsOnce(job);
  });

  it('that is stopped again and again while it collects keeps the outputs', async () => {
    await node.start();
    const job = await begun('echo made > $out_out; touch ../outputs/stall');
    const outputs = `${node.folderOf(job.job)}/outputs`;
    node.letGo();
    for (let stops = 1; stops <= 3; stops++) {
      await looked(() => existsSync(`${outputs}/stands`));
      await node.stop();
      if (stops < 3) renameSync(`${outputs}/stands`, `${outputs}/stall`);
      await node.start();
    }
    await endsOnce(job);
  });

  it('with fewer slots than a lost run had starts it again with those that it has', async () => {
    Object.assign(world.options, { coresPerJob: 4, coresMax: 4 });
    await node.start({ slots: 4 });
    const job = await begun();
    await node.stop();
    process.kill(supervisor(job.job), 'SIGKILL');
    await node.start({ slots: 2 });
    await node.started(2);
    node.letGo();
    await endsOnce(job, 2);
  });

  it('ends the run of a job that was cancelled while it was off', async () => {
    await node.start();
    const { job, pid } = await begun();
    await world.jobs.stop();
    await world.log.append(ANNA, () => [{ type: 'job.cancelled', payload: { id: job } }]);
    await node.stop();
    await node.start();
    expect(await world.ended(job)).toMatchObject({ state: 'deleted', stdout: 'before\n' });
    await gone(pid);
  });

  it('whose machine lost its power trusts no output that was not synced, and runs the job again', async () => {
    await node.start();
    const job = await begun();
    node.killHandler('SIGSTOP');
    node.letGo();
    await done(job.job);
    await looked(() => findRunProcesses(node.folderOf(job.job)).length === 0);
    const file = runStateFile(node.folderOf(job.job), 'run.json');
    writeFileSync(file, JSON.stringify({ ...JSON.parse(readFileSync(file, 'utf8')), machineBoot: 'an earlier one' }));
    // The supervisor dies first: if it outlived its handler, it would sync the outputs.
    const pid = supervisor(job.job);
    if (!isGone(pid)) process.kill(pid, 'SIGKILL');
    await gone(pid);
    node.killHandler();
    await endsOnce(job, 2);
  });

  it('whose folder is copied leaves the run to the original', async () => {
    await node.start();
    const job = await begun();
    await node.stop();
    const copy = await World.create(world.node);
    await cp(world.folder, copy.folder, { recursive: true, filter: (path) => !/\.run\/std/.test(path) });
    copy.executor = Object.assign(new FakeExecutor(), { follow: () => expect.unreachable() });
    await copy.open();
    await copy.fake.until(1);
    await node.start();
    node.letGo();
    await endsOnce(job);
  });
});

describe('a run whose supervisor', () => {
  it.each(['SIGKILL', 'SIGTERM'] as const)('gets %s loses all its processes and is started again', async (signal) => {
    await node.start();
    const job = await begun();
    await looked(() => readRunMarkers(node.folderOf(job.job)).group);
    process.kill(supervisor(job.job), signal);
    await node.started(2);
    await gone(job.pid);
    node.letGo();
    await endsOnce(job, 2);
  });

  it('is killed by the tool three times is given up', async () => {
    await node.start();
    const { job } = await world.submit('echo said; sleep 0.2; kill -9 $PPID; sleep 1000');
    expect(await world.ended(job)).toMatchObject({
      stdout: 'said\n',
      state: 'error',
      message: expect.stringContaining('started 3 times and each time its run was lost'),
    });
  });
});

describe('a tool', () => {
  const ended = async (script: string) => world.ended((await world.submit(script)).job);

  it('that forks, leaves its group and hides its mark ends with all of them', async () => {
    await node.start({ bounds: 'cgroup v2' });
    const hidden = node.pool.bounds().startsWith('cgroup') ? 'env -i' : '';
    const { stdout } = await ended(`sleep 1000 & echo $!; ${hidden} setsid sleep 1000 & echo $!`);
    for (const pid of stdout.trim().split('\n')) await gone(Number(pid));
  });

  it('that signals its own group, or writes to /dev/stderr, loses nothing by that', async () => {
    await node.start();
    const outcome = await ended('echo one >&2; echo two > /dev/stderr; trap "" TERM; kill 0; echo three >&2');
    expect(outcome).toMatchObject({ state: 'ok', stderr: 'one\ntwo\nthree\n' });
  });

  it('ignores no signal from the start', async () => {
    await node.start();
    expect((await ended('grep SigIgn /proc/self/status')).stdout).toMatch(/^SigIgn:\s0+\n$/);
  });

  it('that dies of a signal has failed, and one that only exits with such a code is judged by its rules', async () => {
    await node.start();
    world.toolbox.failureRules = [];
    const message = 'The tool was ended by signal SIGSEGV.';
    expect(await ended('sleep 0.1; kill -SEGV $$')).toMatchObject({ state: 'error', exitCode: null, message });
    expect(await ended('exit 139')).toMatchObject({ state: 'ok', exitCode: 139 });
  });

  it('that ignores SIGTERM is killed at its walltime while no node is there', async () => {
    world.options.walltimeMs = 1500;
    await node.start();
    const { job } = await world.submit(`trap "" TERM; echo $$ >> ${node.file('starts')}; sleep 1000`);
    const pid = await node.started();
    await node.stop();
    await gone(pid);
    await node.start();
    const message = 'The job ran longer than the 1.5 seconds it may take.';
    expect(await world.ended(job)).toMatchObject({ state: 'error', attempt: 1, message });
  });

  it('that floods its output is stopped, and as much is kept as is allowed', async () => {
    world.options.logBytesMax = 10_000;
    await node.start();
    const outcome = await ended('trap "" PIPE; yes 2>/dev/null; sleep 1000');
    expect(outcome.message).toBe('The tool wrote more than 10000 bytes to its standard output and was stopped.');
    expect(world.blobs.size(outcome.stdoutBlob ?? '')).toBe(10_000);
  });

  it.each(['cgroup v2', 'prlimit'] as const)(
    'that eats memory is told so, under %s or the next best',
    async (bounds) => {
      world.options.memoryMbMax = 64;
      await node.start({ bounds });
      const outcome = await ended('head -c 400000000 /dev/zero | tail > /dev/null');
      expect(outcome).toMatchObject({ state: 'error', message: expect.stringContaining('ran out of memory') });
      expect(await ended('head -c 4000000 /dev/zero | tail > /dev/null')).toMatchObject({ state: 'ok' });
    },
  );

  it('whose outputs cannot be collected keeps its logs', async () => {
    await node.start();
    const outcome = await ended('echo said; ln -s /etc/hostname $out_out');
    expect(outcome).toMatchObject({ state: 'error', stdout: 'said\n', message: expect.stringContaining('a link') });
    world.blobs.adopt = () => Promise.reject(new Error('the disk is broken'));
    expect(await ended('echo said; echo why >&2')).toMatchObject({
      state: 'error',
      exitCode: 0,
      stdout: 'said\n',
      stderr: 'why\n',
      message: 'The outputs could not be saved: the disk is broken',
    });
  });
});
