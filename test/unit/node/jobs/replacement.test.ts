import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import type { JobSubmission } from '../../../../node/jobs/job.js';
import { getJobRemapOption } from '../../../../node/jobs/submit/replacement.js';
import {
  ANNA_ACCOUNT_ID,
  buildShellSubmission,
  JobManagerFixture,
  removeJobFixtures,
} from '../../../fixtures/node/jobs/job-manager-fixture.js';

let fixture: JobManagerFixture;

beforeEach(async () => {
  fixture = await (await JobManagerFixture.create()).open();
});

afterEach(removeJobFixtures);

const details = { peek: '', blurb: '', info: '', metadata: {} };
const failing = {
  state: 'error' as const,
  exitCode: 1,
  message: 'It failed.',
  outputs: [{ name: 'out', state: 'error' as const, extension: 'txt', ...details }],
};

async function finishJob(job: string, result: Parameters<JobManagerFixture['fake']['finish']>[1] = {}) {
  await fixture.untilState(job, 'running');
  fixture.fake.finish(job, result);
  await fixture.ended(job);
}

async function submitReplacement(one: JobSubmission, replaces: string) {
  const [created] = await fixture.jobs.submit(ANNA_ACCOUNT_ID, [one], [], { replaces });
  return { job: created?.job ?? '', output: created?.outputs.out ?? '' };
}

async function failedJob(...options: Parameters<JobManagerFixture['submit']>) {
  const created = await fixture.submit(...options);
  await finishJob(created.job, failing);
  return created;
}

describe('a run that replaces a failed one', () => {
  it('reuses its datasets and resumes the jobs that were paused on them', async () => {
    const failed = await failedJob('false');
    const next = await fixture.submit('cat $in', { input: failed.output });
    const last = await fixture.submit('cat $in', { input: next.output });
    await fixture.untilState(next.job, 'paused');
    await fixture.untilState(last.job, 'paused');
    const before = await fixture.view();
    expect(getJobRemapOption(before, before.get('job', failed.job) as never)).toBe(true);
    const [hid, name] = [before.get('dataset', failed.output)?.hid, 'mine'];
    await fixture.log.append(ANNA_ACCOUNT_ID, () => [
      { type: 'dataset.updated', payload: { id: failed.output, name } },
    ]);

    const again = await submitReplacement(buildShellSubmission('true'), failed.job);
    expect(again.output).toBe(failed.output);
    await fixture.untilState(next.job, 'waiting');
    expect((await fixture.view()).get('dataset', failed.output)).toMatchObject({ hid, name, job: again.job });
    expect((await fixture.view()).nextHid(before.get('job', failed.job)?.history ?? '')).toBe(4);
    await fixture.untilState(again.job, 'running');
    const file = join(fixture.folder, 'made');
    writeFileSync(file, 'made\n');
    fixture.fake.finish(again.job, { outputs: [{ name: 'out', state: 'ok', extension: 'txt', file, ...details }] });
    await fixture.untilState(next.job, 'running');
    await fixture.untilState(last.job, 'waiting');
  });

  it("takes the failed run's position in its collection", async () => {
    const identifiers = [['a'], ['b']];
    const implicit = { output: 'out', label: 'all', collectionType: 'list', hidden: false, identifiers };
    const created = await fixture.jobs.submit(
      ANNA_ACCOUNT_ID,
      [buildShellSubmission('false'), buildShellSubmission('true')],
      [implicit],
    );
    const [first] = created;
    await finishJob(first?.job ?? '', failing);
    const view = await fixture.view();
    const failed = view.get('job', first?.job ?? '');
    expect(failed && getJobRemapOption(view, failed)).toBe('job_produced_collection_elements');
    const again = await submitReplacement(buildShellSubmission('true'), first?.job ?? '');
    const after = await fixture.view();
    const list = after.get('collection', first?.implicit?.out ?? '');
    expect(list?.elements[0]).toMatchObject({ identifier: 'a', id: again.output });
    expect(after.get('dataset', again.output)).toMatchObject({ job: again.job, visible: false });
  });

  it('is rejected for a job that did not fail, a different tool, or several jobs', async () => {
    const running = await fixture.submit('true');
    const expectRejected = (one: JobSubmission, job: string) => expect(submitReplacement(one, job)).rejects;
    await expectRejected(buildShellSubmission('true'), running.job).toThrow('it has not finished');
    await finishJob(running.job);
    await expectRejected(buildShellSubmission('true'), running.job).toThrow('it succeeded');
    await expectRejected(buildShellSubmission('true'), 'f'.repeat(16)).toThrow('there is no such job');
    const failed = await failedJob('false');
    await expectRejected({ ...buildShellSubmission('true'), tool: 'other' }, failed.job).toThrow(
      'it ran the tool sh, not other',
    );
    const many = [buildShellSubmission('true'), buildShellSubmission('true')];
    await expect(fixture.jobs.submit(ANNA_ACCOUNT_ID, many, [], { replaces: failed.job })).rejects.toThrow(
      'would create 2 jobs',
    );
    await fixture.idle();
    expect(fixture.jobs.counts()).toMatchObject({ queued: 0, running: 0 });
  });

  it('creates a new dataset if the old one was purged', async () => {
    const failed = await failedJob('false');
    await fixture.log.append(ANNA_ACCOUNT_ID, () => [{ type: 'dataset.purged', payload: { id: failed.output } }]);
    const again = await submitReplacement(buildShellSubmission('true'), failed.job);
    expect(again.output).not.toBe(failed.output);
    expect((await fixture.view()).get('dataset', again.output)).toMatchObject({ hid: 2 });
  });
});
