import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { cp, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { alwaysFailingJobReportClient } from '../../../../node/jobs/handover/outbox.js';
import type { UploadJobSubmission } from '../../../../node/jobs/job.js';
import { JOB_DB_NAMESPACES } from '../../../../node/jobs/namespaces.js';
import {
  getJobRunFolderPaths,
  JOB_PROCESS_MARKER_ENV_VARIABLE,
  type JobRunSpec,
} from '../../../../node/jobs/run-spec.js';
import type { JobOutcome } from '../../../../protocol/account/entries.js';
import type { DraftLogEntry } from '../../../../protocol/account/entry.js';
import { getDatasetContent } from '../../../../protocol/account/records.js';
import { blobErrors } from '../../../../protocol/blobs/errors.js';
import { createDeferred } from '../../../../protocol/runtime/waiting/deferred.js';
import { FakeExecutor } from '../../../fixtures/node/jobs/fakes.js';
import {
  ANNA_ACCOUNT_ID,
  BERT_ACCOUNT_ID,
  buildShellSubmission,
  JOB_HISTORY_ID,
  JobManagerFixture,
  removeJobFixtures,
} from '../../../fixtures/node/jobs/job-manager-fixture.js';
import { waitForPidExit } from '../../../fixtures/node/jobs/processes.js';

let fixture: JobManagerFixture;

beforeEach(async () => {
  fixture = await (await JobManagerFixture.create()).open();
});

afterEach(removeJobFixtures);

async function listQueueRecords(): Promise<string[]> {
  const keys: string[] = [];
  for await (const [key] of fixture.store.iterate(JOB_DB_NAMESPACES.queue)) keys.push(key);
  return keys;
}

describe('starting a job', () => {
  async function submitAndSeal() {
    fixture.fake.slotCount = 0;
    const { job } = await fixture.submit('true');
    await fixture.log.seal(ANNA_ACCOUNT_ID);
    fixture.fake.grow(1);
    await fixture.until(() => (fixture.jobs.local(job)?.reason.includes('could not be recorded') ? true : undefined));
    return job;
  }

  it('waits while the account is sealed for a handover, and proceeds if the handover is aborted', async () => {
    const job = await submitAndSeal();
    expect(fixture.fake.given).toEqual([]);
    fixture.log.unseal(ANNA_ACCOUNT_ID);
    await fixture.fake.until(1);
    expect(fixture.fake.given).toMatchObject([{ job, attempt: 1 }]);
    fixture.fake.finish(job);
    expect(await fixture.ended(job)).toMatchObject({ state: 'ok', attempt: 1 });
  });

  it('is abandoned without leaving records if the account moves meanwhile', async () => {
    const job = await submitAndSeal();
    fixture.leases.set(ANNA_ACCOUNT_ID, undefined);
    await fixture.jobs.across.release(ANNA_ACCOUNT_ID);
    expect(fixture.jobs.local(job)).toBeUndefined();
    expect(await listQueueRecords()).toEqual([]);
    await fixture.close();
    await fixture.open();
    expect(fixture.fake.given).toEqual([]);
    expect((await fixture.view()).get('job', job)?.attempts).toEqual({});
  });

  it('is recorded durably before the run, so a crash in between leads to the next attempt', async () => {
    let crash = (): void => {};
    const crashed = new Promise<void>((resolve) => {
      crash = () => resolve(fixture.crash());
    });
    class CrashingExecutor extends FakeExecutor {
      override run(): boolean {
        crash();
        return true;
      }
    }
    await fixture.close();
    fixture.executor = new CrashingExecutor();
    await fixture.open();
    const { job } = await fixture.submit('true');
    await crashed;
    fixture.executor = new FakeExecutor();
    await fixture.open();
    expect((await fixture.view()).get('job', job)?.attempts).toMatchObject({ 1: { executor: 'node-a' } });
    await fixture.fake.until(1);
    expect(fixture.fake.given).toMatchObject([{ job, attempt: 2 }]);
  });

  it('does not count as a crash if no handler accepts the run', async () => {
    let rejections = 4;
    class RejectingExecutor extends FakeExecutor {
      override run(...run: Parameters<FakeExecutor['run']>): boolean {
        rejections -= 1;
        return rejections < 0 && super.run(...run);
      }
    }
    await fixture.close();
    fixture.executor = new RejectingExecutor();
    await fixture.open();
    const { job } = await fixture.submit('true');
    await fixture.fake.until(1);
    expect(fixture.fake.given).toMatchObject([{ job, attempt: 5 }]);
    await fixture.crash();
    fixture.executor = new FakeExecutor();
    await fixture.open();
    await fixture.fake.until(1);
    fixture.fake.finish(job);
    expect(await fixture.ended(job)).toMatchObject({ state: 'ok', attempt: 6 });
  });
});

describe('submitting', () => {
  it('writes the job, its outputs with increasing hids and its queue record, and starts the job', async () => {
    const [submitted] = await fixture.jobs.submit(ANNA_ACCOUNT_ID, [
      buildShellSubmission('true', { outputs: ['a', 'b'] }),
    ]);
    const view = await fixture.view();
    const job = view.get('job', submitted?.job ?? '');
    expect(job).toMatchObject({ tool: 'sh', params: { script: 'true' } });
    const [a, b] = ['a', 'b'].map((name) => view.get('dataset', submitted?.outputs[name] ?? ''));
    expect(a).toMatchObject({ name: 'sh: a', hid: 1, job: submitted?.job, output: 'a', extension: 'txt' });
    expect(b).toMatchObject({ hid: 2, output: 'b' });
    expect(await listQueueRecords()).toEqual([submitted?.job]);
    await fixture.fake.until(1);
    expect(fixture.fake.given[0]).toMatchObject({ job: submitted?.job, attempt: 1 });
  });

  it('rejects the whole request if it would overflow the queue', async () => {
    await fixture.close();
    fixture.options = { queueMax: 3 };
    await fixture.open();
    await fixture.jobs.submit(ANNA_ACCOUNT_ID, [buildShellSubmission('true'), buildShellSubmission('true')]);
    await expect(
      fixture.jobs.submit(ANNA_ACCOUNT_ID, [buildShellSubmission('true'), buildShellSubmission('true')]),
    ).rejects.toMatchObject({
      code: 'jobs/queue-full',
    });
    expect([...(await fixture.view()).list('job')]).toHaveLength(2);
    await fixture.jobs.submit(ANNA_ACCOUNT_ID, [buildShellSubmission('true')]);
  });

  it.each([
    ['do not fit into the log', 2 ** 25, 'jobs/too-large'],
    ['need several entries while the release gate is shut', 70_000, 'release/needs-gate'],
  ])("rejects the whole request if a job's parameters %s", async (_name, length, code) => {
    const huge = buildShellSubmission('x'.repeat(length));
    await expect(fixture.jobs.submit(ANNA_ACCOUNT_ID, [buildShellSubmission('true'), huge])).rejects.toMatchObject({
      code,
    });
    expect([...(await fixture.view()).list('job')]).toHaveLength(0);
    expect(fixture.jobs.counts().queued).toBe(0);
  });

  it('gives each job of a large request its own hid, in order', async () => {
    fixture.jobs.stopTaking();
    const submitted = await fixture.jobs.submit(
      ANNA_ACCOUNT_ID,
      Array.from({ length: 450 }, () => buildShellSubmission('true')),
    );
    const view = await fixture.view();
    const hids = submitted.map(({ outputs }) => view.get('dataset', outputs.out ?? '')?.hid);
    expect(hids).toEqual(Array.from({ length: 450 }, (_, index) => index + 1));
  });

  it("reports a job's queue position", async () => {
    const { job: first } = await fixture.submit('true');
    const { job: second } = await fixture.submit('true');
    await fixture.fake.until(2);
    const { job: third } = await fixture.submit('true');
    const { job: fourth } = await fixture.submit('true');
    expect(fixture.jobs.local(first)).toEqual({ state: 'running', reason: 'running' });
    expect(fixture.jobs.local(second)?.state).toBe('running');
    expect(fixture.jobs.local(third)?.reason).toBe('first in the queue; 2 jobs running, 2 slots');
    expect(fixture.jobs.local(fourth)?.reason).toBe('second in the queue; 2 jobs running, 2 slots');
    expect(fixture.jobs.counts()).toEqual({ queued: 2, running: 2, slots: 2 });
  });

  it('lets two users take turns', async () => {
    fixture.fake.slotCount = 1;
    await fixture.submit('first');
    await fixture.fake.until(1);
    for (const name of ['a1', 'a2', 'a3']) await fixture.submit(name);
    await fixture.submit('b1', { account: BERT_ACCOUNT_ID });
    const order: unknown[] = [];
    for (let count = 1; count <= 4; count++) {
      fixture.fake.finish(fixture.fake.runs[0]?.spec.job ?? '');
      await fixture.fake.until(count + 1);
      const work = fixture.fake.given.at(-1)?.work;
      order.push(work?.kind === 'command' && work.command.script);
    }
    expect(order).toEqual(['a1', 'b1', 'a2', 'a3']);
  });
});

describe('an outcome', () => {
  it('is written once, removes the queue record and emits a change event', async () => {
    const { job, output } = await fixture.submit('true');
    await fixture.fake.until(1);
    fixture.fake.finish(job);
    expect(await fixture.ended(job)).toMatchObject({
      state: 'ok',
      epoch: 1,
      attempt: 1,
      exitCode: 0,
      executor: 'node-a',
    });
    await fixture.idle();
    expect(await listQueueRecords()).toEqual([]);
    expect(output).not.toBe('');
    const states = fixture.changes.filter((change) => change.job === job).map(({ state }) => state);
    expect(states).toContain('running');
    expect(states.at(-1)).toBe('ok');
  });

  it('reports that the tool is not installed', async () => {
    const [submitted] = await fixture.jobs.submit(ANNA_ACCOUNT_ID, [{ ...buildShellSubmission('true'), tool: 'gone' }]);
    const outcome = await fixture.ended(submitted?.job ?? '');
    expect(outcome).toMatchObject({
      state: 'error',
      message: 'The tool gone (version 1) is not installed on this node.',
    });
    // This outcome ranks lowest, because another node may have the tool and may have run the job.
    expect(outcome).toMatchObject({ epoch: 0, unable: true });
    expect(outcome.outputs.out?.state).toBe('error');
  });

  it('of a superseded attempt is ignored', async () => {
    const { job } = await fixture.submit('true');
    await fixture.fake.until(1);
    const [first] = fixture.fake.runs;
    fixture.fake.lose(job);
    await fixture.fake.until(2);
    first?.events.finished({
      state: 'error',
      exitCode: 9,
      stdout: { head: '' },
      stderr: { head: '' },
      startedAt: 1,
      endedAt: 2,
      outputs: [],
    });
    fixture.fake.finish(job);
    expect(await fixture.ended(job)).toMatchObject({ state: 'ok', attempt: 2 });
  });
});

describe('on a full disk', () => {
  it('each output waits for free space, and the job does not fail', async () => {
    const { job, output } = await fixture.submit('true', { outputs: ['out', 'second'] });
    await fixture.fake.until(1);
    const [spec] = fixture.fake.given;
    if (spec?.work.kind !== 'command') throw new Error('not a command');
    mkdirSync(getJobRunFolderPaths(spec.folder).outputs, { recursive: true });
    const results = spec.work.outputs.map(({ name, file }) => {
      writeFileSync(file, `bytes of ${name}`);
      return { ...errorOutput(), name, file, state: 'ok' as const };
    });
    const adopt = fixture.blobs.adopt.bind(fixture.blobs);
    let attempts = 0;
    fixture.blobs.adopt = (file) => {
      if (file === results[1]?.file && ++attempts < 3) return Promise.reject(blobErrors('no-space', { needed: 1 }));
      return adopt(file);
    };
    fixture.fake.finish(job, { outputs: results });
    await fixture.until(() =>
      fixture.jobs.local(job)?.reason.includes('when there is free space') ? true : undefined,
    );
    expect(await fixture.ended(job)).toMatchObject({ state: 'ok', attempt: 1 });
    expect((await fixture.bytes(output)).toString()).toBe('bytes of out');
    expect(attempts).toBe(3);
  });

  it('an upload is retried whenever free space grows, and the retries do not count as crashes', async () => {
    let [free, checks] = [0, 0];
    await fixture.close();
    fixture.deps = {
      freeBytes: async () => {
        checks += 1;
        fixture.poke();
        return free;
      },
    };
    await fixture.open();
    const { job } = await fixture.jobs.submitFetch(ANNA_ACCOUNT_ID, upload('mine'));
    const full = { state: 'error' as const, noRoom: true };
    for (let attempts = 1; attempts <= 5; attempts++) {
      await fixture.fake.until(attempts);
      fixture.fake.finish(job, full);
      // The upload is not retried until there is more free space than when it failed.
      const before = checks;
      await fixture.until(() => (checks > before + 3 ? true : undefined));
      expect(fixture.jobs.local(job)?.reason).toContain('when there is free space');
      expect(fixture.fake.given).toHaveLength(attempts);
      free += 10 * 2 ** 20;
    }
    await fixture.fake.until(6);
    await fixture.crash();
    fixture.executor = new FakeExecutor();
    await fixture.open();
    await fixture.fake.until(1);
    const { work } = fixture.fake.given[0] as JobRunSpec;
    expect(readFileSync(work.kind === 'fetch' ? (work.items[0]?.source ?? '') : '', 'utf8')).toBe('mine');
    fixture.fake.finish(job);
    expect(await fixture.ended(job)).toMatchObject({ state: 'ok' });
  });
});

describe('with too little free space', () => {
  it('uploads show why they are waiting, and resume one at a time once there is enough space', async () => {
    let [free, checks] = [50e6, 0];
    await fixture.close();
    fixture.deps = {
      freeBytes: async () => {
        checks += 1;
        fixture.poke();
        return free;
      },
    };
    await fixture.open();
    const jobs: string[] = [];
    const lacking = { state: 'error' as const, noRoom: true, neededBytes: 100e6 };
    for (const name of ['first', 'second']) {
      const { job } = await fixture.jobs.submitFetch(ANNA_ACCOUNT_ID, upload(name));
      await fixture.fake.until(jobs.push(job));
      fixture.fake.finish(job, lacking);
      await fixture.until(() => (fixture.jobs.local(job)?.reason.includes('free space') ? true : undefined));
    }
    const waitForSpaceChecks = async () => {
      const before = checks;
      await fixture.until(() => (checks > before + 8 ? true : undefined));
    };
    // Free space grows, but is still less than the uploads need.
    free = 90e6;
    await waitForSpaceChecks();
    expect(fixture.fake.given).toHaveLength(2);
    const notice = 'The disk of this node is full; the job will resume when there is free space (100 MB needed).';
    expect(jobs.map((job) => fixture.jobs.local(job)?.notice)).toEqual([notice, notice]);
    free = 150e6;
    await fixture.fake.until(3);
    await waitForSpaceChecks();
    expect(fixture.fake.given).toHaveLength(3);
    fixture.fake.finish(fixture.fake.given[2]?.job ?? '');
    await fixture.fake.until(4);
    expect(new Set(fixture.fake.given.slice(2).map(({ job }) => job))).toEqual(new Set(jobs));
  });
});

describe('waiting for inputs', () => {
  it('starts a job as soon as the job that produces its input finishes', async () => {
    const { job: first, output } = await fixture.submit('true');
    await fixture.fake.until(1);
    const { job: second } = await fixture.submit('cat $in', { input: output });
    expect(fixture.jobs.local(second)).toEqual({ state: 'waiting', reason: 'waiting for dataset 1' });
    const blob = await fixture.blobs.put(streamText('hello\n'));
    await finishWithOutput(first, output, blob);
    await fixture.fake.until(2);
    expect(fixture.fake.given[1]?.job).toBe(second);
    const work = fixture.fake.given[1]?.work;
    expect(work?.kind === 'command' && work.command.script).toBe(`cat '${fixture.blobs.path(blob.blob)}'`);
  });

  it('pauses a job whose input failed, and its dependent jobs, with the reason', async () => {
    const { job: first, output } = await fixture.submit('false');
    const { job: second, output: next } = await fixture.submit('cat $in', { input: output });
    const { job: third } = await fixture.submit('cat $in', { input: next });
    await fixture.fake.until(1);
    fixture.fake.finish(first, { state: 'error', exitCode: 2, message: 'Exit code 2', outputs: [errorOutput()] });
    await fixture.untilState(third, 'paused');
    expect(fixture.jobs.local(second)).toMatchObject({
      state: 'paused',
      reason: expect.stringContaining('Dataset 1 failed'),
    });
    expect(fixture.jobs.local(third)?.reason).toBe(
      'waiting for dataset 2, whose job is paused. First cause: Dataset 1 failed; the job is paused until the failed input is produced by a successful rerun',
    );
    await fixture.jobs.cancel(ANNA_ACCOUNT_ID, second);
    await expect
      .poll(() => fixture.jobs.local(third))
      .toMatchObject({ state: 'paused', reason: expect.stringContaining('Dataset 2 was deleted') });
  });

  async function pausedByDeletion() {
    const { job: first, output } = await fixture.submit('true');
    const { job: second } = await fixture.submit('cat $in', { input: output });
    await fixture.fake.until(1);
    await fixture.log.append(ANNA_ACCOUNT_ID, () => [
      { type: 'dataset.updated', payload: { id: output, deleted: true } },
    ]);
    await finishWithOutput(first, output, await fixture.blobs.put(streamText('hello\n')));
    await fixture.untilState(second, 'paused');
    return { second, output };
  }

  it('pauses a job whose input was deleted, and resumes it when the input is undeleted', async () => {
    const { second, output } = await pausedByDeletion();
    expect(fixture.jobs.local(second)?.reason).toContain('undelete it');
    await fixture.log.append(ANNA_ACCOUNT_ID, () => [
      { type: 'dataset.updated', payload: { id: output, deleted: false } },
    ]);
    await fixture.fake.until(2);
    expect(fixture.fake.given[1]?.job).toBe(second);
  });

  it('lets a job that has arrived before the entry that created its input wait for that entry', async () => {
    const { output } = await fixture.submit('first');
    await fixture.fake.until(1);
    const view = await fixture.view();
    const { history = '', job: first = '' } = view.get('dataset', output) ?? {};
    const [input, job] = ['00000000000000a1', '00000000000000a2'];
    const { tool, toolVersion, params } = view.get('job', first) ?? {};
    const submitted = { id: job, history, tool, toolVersion, params, createdAt: 1, outputs: {} };
    const inputs = { input: [{ kind: 'dataset', id: input }] };
    const write = (type: string, payload: object) =>
      fixture.log.append(ANNA_ACCOUNT_ID, () => [{ type, payload } as DraftLogEntry]);
    await write('job.submitted', { ...submitted, inputs });
    await fixture.jobs.across.adopt(ANNA_ACCOUNT_ID);
    await fixture.until(() => fixture.jobs.local(job)?.reason?.includes('created at another node') || undefined);
    // "Keep success" would drop the element of a paused job.
    expect(fixture.jobs.local(job)?.state).toBe('waiting');
    const created = { history, hid: 2, uuid: input, createdAt: 1, name: 'late', extension: 'txt' };
    await write('dataset.created', { ...created, id: input, job: first, output: 'out' });
    await fixture.until(() => fixture.jobs.local(job)?.reason === 'waiting for dataset 2' || undefined);
  });

  it('fails a paused job when its deleted input is purged', async () => {
    const { second, output } = await pausedByDeletion();
    await fixture.log.append(ANNA_ACCOUNT_ID, () => [{ type: 'dataset.purged', payload: { id: output } }]);
    expect(await fixture.ended(second)).toMatchObject({
      state: 'error',
      message: 'Dataset 1 (sh: out) was deleted before the job started.',
    });
  });

  it('fetches input content from another node, retrying on failure', async () => {
    await fixture.close();
    let attempts = 0;
    const bytes = streamText('from afar\n');
    fixture.deps = {
      bringBlob: async () => {
        attempts += 1;
        if (attempts < 3) throw new Error('nobody is there');
        await fixture.blobs.put(bytes);
      },
    };
    await fixture.open();
    const probe = await JobManagerFixture.create('other');
    await probe.open();
    const ref = await probe.blobs.put(streamText('from afar\n'));
    const { job: first, output } = await fixture.submit('true');
    await fixture.fake.until(1);
    await finishWithOutput(first, output, ref);
    const { job: second } = await fixture.submit('cat $in', { input: output });
    await fixture.fake.until(2);
    expect(fixture.fake.given[1]?.job).toBe(second);
    expect(attempts).toBe(3);
  });

  async function finishWithOutput(job: string, output: string, ref: { blob: string; size: number }): Promise<void> {
    const outcome = buildOutcome(job, { out: { ...ref } });
    await fixture.log.append(ANNA_ACCOUNT_ID, () => [{ type: 'job.outcome', payload: outcome as never }]);
    const view = await fixture.view();
    const record = view.get('dataset', output);
    expect(record && getDatasetContent(view, record)?.size).toBe(ref.size);
  }
});

describe('cancelling', () => {
  it('removes a queued job and writes its outcome in the same step', async () => {
    fixture.fake.slotCount = 0;
    const { job, output } = await fixture.submit('true');
    await fixture.jobs.cancel(ANNA_ACCOUNT_ID, job, 'changed my mind');
    const view = await fixture.view();
    expect(view.get('job', job)).toMatchObject({
      cancelled: true,
      outcome: { state: 'deleted', message: 'changed my mind' },
    });
    expect(view.get('dataset', output)?.deleted).toBe(true);
    expect(view.get('job', job)?.outcome?.outputs.out?.state).toBe('discarded');
    expect(fixture.jobs.local(job)).toBeUndefined();
    expect(await listQueueRecords()).toEqual([]);
    fixture.fake.grow(2);
    expect(fixture.fake.given).toEqual([]);
    expect(fixture.jobs.counts()).toEqual({ queued: 0, running: 0, slots: 2 });
  });

  it('kills a running job, which then ends as deleted', async () => {
    const { job } = await fixture.submit('sleep 100');
    await fixture.fake.until(1);
    await fixture.jobs.cancel(ANNA_ACCOUNT_ID, job);
    expect(await fixture.ended(job)).toMatchObject({ state: 'deleted', attempt: 1 });
    expect([...(await fixture.view()).list('job')].filter(({ outcome }) => outcome)).toHaveLength(1);
  });

  it('does nothing to a finished job, and rejects an unknown job', async () => {
    const { job } = await fixture.submit('true');
    await fixture.fake.until(1);
    fixture.fake.finish(job);
    await fixture.ended(job);
    await fixture.jobs.cancel(ANNA_ACCOUNT_ID, job);
    expect((await fixture.view()).get('job', job)).toMatchObject({ cancelled: false, outcome: { state: 'ok' } });
    await expect(fixture.jobs.cancel(ANNA_ACCOUNT_ID, '00000000000000ff')).rejects.toMatchObject({
      code: 'jobs/not-found',
    });
  });
});

describe('crash recovery', () => {
  it('retries a lost run, and fails the job with the reason after three attempts', async () => {
    const { job } = await fixture.submit('true');
    for (let count = 1; count <= 3; count++) {
      await fixture.fake.until(count);
      fixture.fake.lose(job);
    }
    const outcome = await fixture.ended(job);
    expect(outcome).toMatchObject({ state: 'error', attempt: 3 });
    expect(outcome.message).toContain('its run was interrupted 3 times');
    expect(fixture.fake.given.map(({ attempt }) => attempt)).toEqual([1, 2, 3]);
  });

  it('restores all accepted jobs in order, and gives the interrupted job a new attempt', async () => {
    fixture.fake.slotCount = 1;
    const jobs: string[] = [];
    for (const name of ['one', 'two', 'three']) jobs.push((await fixture.submit(name)).job);
    await fixture.fake.until(1);
    await fixture.until(async () => (await fixture.view()).get('job', jobs[0] ?? '')?.attempts['1']);
    await fixture.crash();
    fixture.executor = new FakeExecutor(3);
    await fixture.open();
    await fixture.fake.until(3);
    expect(fixture.fake.given.map(({ job, attempt }) => [job, attempt])).toEqual([
      [jobs[0], 2],
      [jobs[1], 1],
      [jobs[2], 1],
    ]);
  });

  it('kills orphaned job processes and removes their folders at start-up', async () => {
    await fixture.close();
    const folder = join(fixture.folder, 'jobs', '00000000000000ee-1');
    mkdirSync(folder);
    const left = spawn('sleep', ['1000'], {
      detached: true,
      stdio: 'ignore',
      env: { [JOB_PROCESS_MARKER_ENV_VARIABLE]: folder },
    });
    await once(left, 'spawn');
    fixture.executor = new FakeExecutor();
    await fixture.open();
    await waitForPidExit(left.pid as number);
    expect(existsSync(folder)).toBe(false);
  });

  it("in a copied data folder uses the copy's upload files and leaves the originals alone", async () => {
    fixture.fake.slotCount = 0;
    const item = { name: 'a', extension: 'txt', genomeBuild: '?', tags: [] };
    const flags = { toPosixLines: false, spaceToTab: false, autoDecompress: false };
    const { job } = await fixture.jobs.submitFetch(ANNA_ACCOUNT_ID, {
      history: JOB_HISTORY_ID,
      tool: 'upload1',
      items: [{ ...item, ...flags, source: { kind: 'text', text: 'x' } }],
    });
    await fixture.crash();
    const copy = await JobManagerFixture.create(fixture.node);
    await cp(fixture.folder, copy.folder, { recursive: true });
    await copy.open();
    await copy.fake.until(1);
    const spooled = join('jobs', 'spool', `${job}-0`);
    expect(copy.fake.given[0]?.work).toMatchObject({ items: [{ source: join(copy.folder, spooled) }] });
    copy.fake.finish(job);
    await copy.idle();
    expect(await readFile(join(fixture.folder, spooled), 'utf8')).toBe('x');
    await expect(readFile(join(copy.folder, spooled))).rejects.toThrow('ENOENT');
  });

  it("stops although a run's folder is never removed, keeps the outcome and removes the upload", async () => {
    await fixture.close();
    const removal = createDeferred();
    const remove = () => {
      removal.end();
      return new Promise<boolean>(() => {});
    };
    fixture.executor = Object.assign(new FakeExecutor(), { remove });
    fixture.options.stopMs = 1;
    await fixture.open();
    const path = join(fixture.folder, 'upload');
    await writeFile(path, 'x');
    const item = { name: 'a', extension: 'txt', genomeBuild: '?', tags: [] };
    const flags = { toPosixLines: false, spaceToTab: false, autoDecompress: false };
    const { job } = await fixture.jobs.submitFetch(ANNA_ACCOUNT_ID, {
      history: JOB_HISTORY_ID,
      tool: 'upload1',
      items: [{ ...item, ...flags, source: { kind: 'file', path } }],
    });
    await fixture.fake.until(1);
    fixture.fake.finish(job);
    await removal.ended;
    await fixture.close();
    expect(existsSync(path)).toBe(false);
    await fixture.open();
    expect(await fixture.ended(job)).toMatchObject({ state: 'ok', attempt: 1 });
  });

  it('does not count a clean stop as a crash', async () => {
    const { job } = await fixture.submit('true');
    for (let count = 1; count <= 4; count++) {
      await fixture.fake.until(1);
      await fixture.until(async () => (await fixture.view()).get('job', job)?.attempts[String(count)]);
      await fixture.close();
      fixture.executor = new FakeExecutor();
      await fixture.open();
    }
    await fixture.fake.until(1);
    expect(fixture.fake.given[0]).toMatchObject({ job, attempt: 5 });
  });
});

describe('a change of home node', () => {
  it('adopts unfinished jobs, except those still running on the former home node', async () => {
    fixture.fake.slotCount = 0;
    const [first, second] = [(await fixture.submit('a')).job, (await fixture.submit('b')).job];
    await fixture.jobs.across.release(ANNA_ACCOUNT_ID);
    expect(await listQueueRecords()).toEqual([]);
    expect(fixture.jobs.counts().queued).toBe(0);
    fixture.leases.set(ANNA_ACCOUNT_ID, 2);
    await fixture.jobs.across.adopt(ANNA_ACCOUNT_ID, new Map([[first ?? '', { peer: 'node-b' }]]));
    expect(fixture.jobs.local(first)).toEqual({
      state: 'waiting',
      reason: "still running at the account's former home node",
    });
    fixture.fake.grow(2);
    await fixture.fake.until(1);
    expect(fixture.fake.given.map(({ job }) => job)).toEqual([second]);
    await fixture.jobs.across.reclaim(ANNA_ACCOUNT_ID, [first ?? ''], 'it is gone');
    await fixture.fake.until(2);
    fixture.fake.finish(first);
    expect(await fixture.ended(first)).toMatchObject({ state: 'ok', epoch: 2 });
  });

  it('remembers across a restart that a job is running on the former home node', async () => {
    fixture.fake.slotCount = 0;
    const { job } = await fixture.submit('a');
    await fixture.jobs.across.release(ANNA_ACCOUNT_ID);
    await fixture.jobs.across.adopt(ANNA_ACCOUNT_ID, new Map([[job, { peer: 'node-b', boot: 4 }]]));
    await fixture.close();
    fixture.executor = new FakeExecutor();
    await fixture.open();
    expect(fixture.jobs.local(job)?.reason).toBe("still running at the account's former home node");
    expect(fixture.jobs.across.elsewhere()).toMatchObject([{ account: ANNA_ACCOUNT_ID, job, peer: 'node-b', boot: 4 }]);
    expect(fixture.fake.given).toEqual([]);
  });

  it("finds a remote job's node in the log if an earlier release wrote the queue record", async () => {
    fixture.fake.slotCount = 0;
    const [started, never] = [(await fixture.submit('a')).job, (await fixture.submit('b')).job];
    const start = { id: started, attempt: 1, executor: 'node-b', startedAt: 1 };
    await fixture.log.append(ANNA_ACCOUNT_ID, () => [{ type: 'job.started', payload: start }]);
    const old = [started, never].map((job, order) => ({
      ns: JOB_DB_NAMESPACES.queue,
      key: job,
      value: JSON.stringify({ account: ANNA_ACCOUNT_ID, job, order, epoch: 1, forgiven: 0, elsewhere: true }),
    }));
    await fixture.store.commit(old);
    await fixture.close();
    fixture.executor = new FakeExecutor();
    await fixture.open();
    await fixture.fake.until(1);
    expect(fixture.fake.given.map(({ job }) => job)).toEqual([never]);
    expect(fixture.jobs.across.elsewhere()).toMatchObject([{ job: started, peer: 'node-b' }]);
  });

  it('starts recovered jobs only after open(), and only for accounts that have not moved', async () => {
    fixture.fake.slotCount = 0;
    const [moved, stayed] = [
      (await fixture.submit('a')).job,
      (await fixture.submit('b', { account: BERT_ACCOUNT_ID })).job,
    ];
    await fixture.close();
    fixture.executor = new FakeExecutor();
    fixture.options = { startsClosed: true };
    await fixture.open();
    // Resuming a drain at start-up and then cancelling it must not open the job manager.
    fixture.jobs.stopTaking({ keepUploads: true });
    fixture.jobs.resumeTaking();
    await fixture.untilState(moved, 'queued');
    expect(fixture.jobs.local(moved)?.reason).toContain('this node is not starting jobs at the moment');
    fixture.leases.set(ANNA_ACCOUNT_ID, undefined);
    await fixture.jobs.across.release(ANNA_ACCOUNT_ID);
    expect(fixture.fake.given).toEqual([]);
    fixture.jobs.open();
    await fixture.fake.until(1);
    expect(fixture.fake.given.map(({ job }) => job)).toEqual([stayed]);
  });

  it('starts no jobs after open() if a drain resumed at start-up', async () => {
    await fixture.close();
    fixture.options = { startsClosed: true };
    await fixture.open();
    fixture.jobs.stopTaking();
    const { job } = await fixture.submit('a');
    fixture.jobs.open();
    expect(fixture.jobs.local(job)?.state).toBe('queued');
    expect(fixture.fake.given).toEqual([]);
  });

  it('abandons the local run without reporting it when another node finishes the job', async () => {
    const { job } = await fixture.submit('a');
    await fixture.fake.until(1);
    const outcome = { ...buildOutcome(job, {}), epoch: 1 };
    await fixture.log.append(ANNA_ACCOUNT_ID, () => [{ type: 'job.outcome', payload: outcome as never }]);
    await fixture.idle();
    expect(fixture.fake.runs).toEqual([]);
    expect((await fixture.view()).get('job', job)?.outcome).toMatchObject({ executor: 'node-b', state: 'ok' });
    expect(fixture.jobs.counts()).toMatchObject({ queued: 0, running: 0 });
    expect(fixture.jobs.undelivered).toBe(0);
    await fixture.close();
    await fixture.open();
    expect(await listQueueRecords()).toEqual([]);
  });

  it('drops a local outcome that ranks below the one in the log', async () => {
    const { job } = await fixture.submit('a');
    await fixture.fake.until(1);
    fixture.log.onApplied(() => fixture.leases.set(ANNA_ACCOUNT_ID, undefined));
    await fixture.log.append(ANNA_ACCOUNT_ID, () => {
      // The local run finishes before the other outcome is applied, but is recorded after the account has moved.
      fixture.fake.finish(job);
      return [{ type: 'job.outcome', payload: { ...buildOutcome(job, {}), epoch: 1 } as never }];
    });
    await fixture.idle();
    expect(fixture.jobs.undelivered).toBe(0);
    expect((await fixture.view()).get('job', job)?.outcome).toMatchObject({ executor: 'node-b' });
  });

  it('starts no job of an account whose home is another node', async () => {
    fixture.fake.slotCount = 0;
    const { job } = await fixture.submit('a');
    fixture.leases.set(ANNA_ACCOUNT_ID, undefined);
    fixture.fake.grow(1);
    await fixture.untilState(job, 'waiting');
    expect(fixture.fake.given).toEqual([]);
    fixture.leases.set(ANNA_ACCOUNT_ID, 2);
    await fixture.jobs.across.adopt(ANNA_ACCOUNT_ID);
    await fixture.fake.until(1);
  });

  it('reports an outcome to the new home node until it is acknowledged, even across a restart', async () => {
    const { job } = await fixture.submit('a');
    await fixture.fake.until(1);
    fixture.leases.set(ANNA_ACCOUNT_ID, undefined);
    await fixture.jobs.across.release(ANNA_ACCOUNT_ID);
    fixture.fake.finish(job, { outputs: [] });
    await fixture.idle();
    expect(fixture.jobs.undelivered).toBe(1);
    expect(await listQueueRecords()).toEqual([]);
    await fixture.crash();
    const delivered: [string, JobOutcome][] = [];
    let acknowledge = () => {};
    const acknowledged = new Promise<void>((resolve) => {
      acknowledge = resolve;
    });
    fixture.deps = {
      home: {
        ...alwaysFailingJobReportClient,
        deliver: async (account, outcome) => {
          delivered.push([account, outcome]);
          if (delivered.length < 2) throw new Error('the home is away');
          acknowledge();
        },
      },
    };
    fixture.executor = new FakeExecutor();
    await fixture.open();
    await acknowledged;
    expect(delivered[1]).toMatchObject([ANNA_ACCOUNT_ID, { id: job, state: 'ok', epoch: 1, attempt: 1 }]);
    await fixture.close();
    await fixture.open();
    expect(fixture.jobs.undelivered).toBe(0);
  });

  it('accepts a remote outcome once, fetches its blobs, and ignores an older attempt', async () => {
    await fixture.close();
    const fetched: string[] = [];
    fixture.deps = { bringBlob: async (_account, blob) => void fetched.push(blob) };
    fixture.fake.slotCount = 0;
    await fixture.open();
    const { job } = await fixture.submit('a');
    const written: string[] = [];
    fixture.log.onApplied(({ entries }) => written.push(...entries.map(({ type }) => type)));
    const { signal } = new AbortController();
    await fixture.jobs.across.acceptOutcome(
      ANNA_ACCOUNT_ID,
      buildOutcome(job, { out: { blob: 'bsomewhere', size: 3 } }, 2),
      'node-b',
      signal,
    );
    await fixture.jobs.across.acceptOutcome(ANNA_ACCOUNT_ID, buildOutcome(job, {}, 2), 'node-b', signal);
    await fixture.jobs.across.acceptOutcome(
      ANNA_ACCOUNT_ID,
      { ...buildOutcome(job, {}, 1), state: 'error' },
      'node-b',
      signal,
    );
    expect((await fixture.view()).get('job', job)?.outcome).toMatchObject({ state: 'ok', attempt: 2 });
    expect(fetched).toEqual(['bsomewhere']);
    expect(written).toEqual(['job.outcome']);
    await fixture.idle();
    await expect(
      fixture.jobs.across.acceptOutcome(ANNA_ACCOUNT_ID, { id: job }, 'node-b', signal),
    ).rejects.toMatchObject({
      code: 'jobs/bad-outcome',
    });
  });

  it('rejects an outcome from a node that did not run the job, or from a later epoch', async () => {
    fixture.fake.slotCount = 0;
    const { job } = await fixture.submit('a');
    const { signal } = new AbortController();
    await expect(
      fixture.jobs.across.acceptOutcome(ANNA_ACCOUNT_ID, buildOutcome(job, {}), 'node-c', signal),
    ).rejects.toMatchObject({
      code: 'jobs/foreign-outcome',
    });
    const later = { ...buildOutcome(job, {}), epoch: 2 };
    await expect(fixture.jobs.across.acceptOutcome(ANNA_ACCOUNT_ID, later, 'node-b', signal)).rejects.toMatchObject({
      code: 'jobs/later-epoch',
    });
    expect((await fixture.view()).get('job', job)?.outcome).toBeUndefined();
  });
});

describe('a drain', () => {
  it('stops starting jobs, waits for running jobs, and reports any still running at the deadline', async () => {
    const { job } = await fixture.submit('a');
    await fixture.fake.until(1);
    fixture.jobs.stopTaking();
    const { job: later } = await fixture.submit('b');
    expect(fixture.jobs.running()).toMatchObject([{ account: ANNA_ACCOUNT_ID, job, attempt: 1 }]);
    await expect(fixture.jobs.idle(AbortSignal.abort())).rejects.toMatchObject({ code: 'jobs/still-running' });
    const idle = fixture.jobs.idle(new AbortController().signal);
    fixture.fake.finish(job);
    await idle;
    expect(fixture.fake.given.map((spec) => spec.job)).toEqual([job]);
    fixture.jobs.resumeTaking();
    await fixture.fake.until(2);
    expect(fixture.fake.given[1]?.job).toBe(later);
  });

  it('still starts uploads on request, because only this node has their files', async () => {
    const { job } = await fixture.submit('a');
    await fixture.fake.until(1);
    fixture.jobs.stopTaking({ keepUploads: true });
    await fixture.submit('b');
    const { job: uploading } = await fixture.jobs.submitFetch(ANNA_ACCOUNT_ID, upload('mine'));
    await fixture.fake.until(2);
    expect(fixture.fake.given.map((spec) => spec.job)).toEqual([job, uploading]);
    expect(fixture.jobs.uploadsLeft).toBe(1);
    expect(fixture.jobs.running().map(({ isUpload }) => isUpload)).toEqual([false, true]);
  });

  it('writes no outcome for an abandoned run', async () => {
    const { job } = await fixture.submit('a');
    await fixture.fake.until(1);
    await fixture.jobs.abandon(job);
    await fixture.idle();
    expect((await fixture.view()).get('job', job)?.outcome).toBeUndefined();
    expect(await listQueueRecords()).toEqual([]);
  });
});

function upload(text: string): UploadJobSubmission {
  const options = { genomeBuild: '?', toPosixLines: false, spaceToTab: false, autoDecompress: false, tags: [] };
  const item = { source: { kind: 'text' as const, text }, name: text, extension: 'txt', ...options };
  return { history: JOB_HISTORY_ID, tool: '__DATA_FETCH__', items: [item] };
}

async function* streamText(text: string): AsyncGenerator<Uint8Array> {
  yield Buffer.from(text);
}

function errorOutput() {
  const details = { peek: '', blurb: '', info: '', metadata: {} };
  return { name: 'out', state: 'error' as const, extension: 'txt', ...details };
}

function buildOutcome(job: string, outputs: Record<string, { blob: string; size: number }>, attempt = 1): JobOutcome {
  const content = ({ blob, size }: { blob: string; size: number }) => ({
    state: 'ok' as const,
    extension: 'txt',
    files: [{ role: 'primary' as const, path: '', blob, size }],
    size,
    peek: '',
    blurb: '',
    info: '',
    metadata: {},
  });
  return {
    id: job,
    epoch: 1,
    attempt,
    state: 'ok',
    executor: 'node-b',
    exitCode: 0,
    commandLine: '',
    stdout: '',
    stderr: '',
    startedAt: 1,
    endedAt: 2,
    outputs: Object.fromEntries(Object.entries(outputs).map(([name, ref]) => [name, content(ref)])),
  };
}
