/** Tests that a job that can start immediately needs only one commit, and does not overtake earlier jobs. */
import { mkdirSync, writeFileSync } from 'node:fs';
import { dirname } from 'node:path';
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import { JobStartThrottle } from '../../../../node/jobs/dispatch/start-throttle.js';
import { yieldToEventLoop } from '../../../../protocol/runtime/clock.js';
import {
  ANNA_ACCOUNT_ID,
  buildShellSubmission,
  JobManagerFixture,
  removeJobFixtures,
} from '../../../fixtures/node/jobs/job-manager-fixture.js';

let fixture: JobManagerFixture;

beforeEach(async () => {
  fixture = await JobManagerFixture.create();
  fixture.options.queueMax = 4;
  await fixture.open();
});

afterEach(removeJobFixtures);

const attempts = async (job: string) => Object.keys((await fixture.view()).get('job', job)?.attempts ?? {});

/** Blocks the store's commits. Resolves at the first one, with a function that releases or fails them. */
function blockCommits(): Promise<(failure?: Error) => void> {
  const { store } = fixture;
  const commit = store.commit.bind(store);
  return new Promise((reached) => {
    let gate: Promise<void> | undefined;
    store.commit = (ops) => {
      gate ??= new Promise((resolve, reject) => {
        reached((failure) => {
          store.commit = commit;
          if (failure) reject(failure);
          else resolve();
        });
      });
      return gate.then(() => commit(ops));
    };
  });
}

describe('the start of a job', () => {
  it('is recorded in the submission batch, for as many jobs as there are free slots', async () => {
    const batches: string[][] = [];
    fixture.log.onApplied(({ entries }) => batches.push(entries.map(({ type }) => type)));
    await fixture.jobs.submit(ANNA_ACCOUNT_ID, [
      buildShellSubmission('1'),
      buildShellSubmission('2'),
      buildShellSubmission('3'),
    ]);
    await fixture.fake.until(2);
    expect(batches.map((types) => types.filter((type) => type === 'job.started').length)).toEqual([2]);
  });

  it('is synced before a handler gets the job', async () => {
    const held = blockCommits();
    const submitted = fixture.submit('true');
    const release = await held;
    await yieldToEventLoop();
    expect(fixture.fake.given).toEqual([]);
    release();
    await fixture.fake.until(1);
    expect(fixture.fake.given).toMatchObject([{ job: (await submitted).job, attempt: 1 }]);
  });

  it('reserves its slot immediately, so concurrent requests cannot record too many starts', async () => {
    const jobs = await Promise.all(['1', '2', '3', '4'].map((script) => fixture.submit(script)));
    expect(await Promise.all(jobs.map(({ job }) => attempts(job)))).toEqual([['1'], ['1'], [], []]);
  });

  it('is not recorded if an input is not ready or the node is locked', async () => {
    const first = await fixture.submit('true');
    expect(await attempts((await fixture.submit('true', { input: first.output })).job)).toEqual([]);
    fixture.jobs.lock(true);
    expect(await attempts((await fixture.submit('true')).job)).toEqual([]);
  });

  it('waits for an input that is lost while the job is prepared', async () => {
    const first = await fixture.submit('true');
    await fixture.fake.until(1);
    const work = fixture.fake.runs[0]?.spec.work;
    const file = (work?.kind === 'command' && work.outputs[0]?.file) || '';
    mkdirSync(dirname(file), { recursive: true });
    writeFileSync(file, 'made\n');
    const details = { peek: '', blurb: '', info: '', metadata: {} };
    fixture.fake.finish(first.job, { outputs: [{ name: 'out', state: 'ok', extension: 'txt', file, ...details }] });
    await fixture.ended(first.job);
    let isLost = false;
    vi.spyOn(fixture.toolbox, 'prepare').mockImplementationOnce(() => {
      isLost = true;
      vi.spyOn(fixture.blobs, 'has').mockReturnValue(false);
      throw new Error('The blob is not on this node.');
    });
    const { job } = await fixture.submit('cat $in', { input: first.output });
    const state = await fixture.until(async () => {
      const isWaiting = isLost && fixture.jobs.local(job)?.state === 'waiting';
      return isWaiting ? 'waiting' : (await fixture.view()).get('job', job)?.outcome?.state;
    });
    expect(state).toBe('waiting');
  });

  it('is spaced out for queued jobs while submissions are backed up, and resumes by itself', async () => {
    fixture.jobs.lock(true);
    const jobs = [await fixture.submit('1'), await fixture.submit('2')];
    for (const { job } of jobs) await fixture.untilState(job, 'queued');
    const starts = vi.spyOn(JobStartThrottle.prototype, 'noteStart');
    fixture.jobs.throttleStarts();
    fixture.jobs.lock(false);
    expect(starts).toHaveBeenCalledTimes(1);
    starts.mockRestore();
    await fixture.fake.until(2);
  });

  it('does not overtake a job whose submission is still being committed', async () => {
    fixture.fake.slotCount = 0;
    const held = blockCommits();
    const first = fixture.submit('1');
    const release = await held;
    fixture.fake.grow(1);
    const second = fixture.submit('2');
    await yieldToEventLoop();
    release();
    await Promise.all([second, fixture.fake.until(1)]);
    expect(fixture.fake.given).toMatchObject([{ job: (await first).job }]);
  });

  it('releases its slot and queue reservation exactly once if the batch fails', async () => {
    const held = blockCommits();
    const submitted = fixture.submit('true');
    const fail = await held;
    await yieldToEventLoop();
    fail(new Error('the disk is broken'));
    await expect(submitted).rejects.toThrow('the disk is broken');
    expect([fixture.fake.given, fixture.jobs.running(), fixture.jobs.counts()]).toEqual([
      [],
      [],
      { queued: 0, running: 0, slots: 2 },
    ]);
    await fixture.jobs.submit(
      ANNA_ACCOUNT_ID,
      ['1', '2', '3', '4'].map((script) => buildShellSubmission(script)),
    );
    await fixture.fake.until(2);
    await expect(fixture.submit('5')).rejects.toMatchObject({ code: 'jobs/queue-full' });
  });
});
