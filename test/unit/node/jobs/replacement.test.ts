import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import type { JobSubmission } from '../../../../node/jobs/job.js';
import { getJobRemapOption } from '../../../../node/jobs/submit/replacement.js';
import { ANNA, removeWorlds, submission, World } from '../../../fixtures/node/jobs/world.js';

let world: World;

beforeEach(async () => {
  world = await (await World.create()).open();
});

afterEach(removeWorlds);

const words = { peek: '', blurb: '', info: '', metadata: {} };
const failing = {
  state: 'error' as const,
  exitCode: 1,
  message: 'It failed.',
  outputs: [{ name: 'out', state: 'error' as const, extension: 'txt', ...words }],
};

async function end(job: string, result: Parameters<World['fake']['finish']>[1] = {}) {
  await world.untilState(job, 'running');
  world.fake.finish(job, result);
  await world.ended(job);
}

async function submitted(one: JobSubmission, replaces: string) {
  const [made] = await world.jobs.submit(ANNA, [one], [], { replaces });
  return { job: made?.job ?? '', output: made?.outputs.out ?? '' };
}

async function failedJob(...options: Parameters<World['submit']>) {
  const made = await world.submit(...options);
  await end(made.job, failing);
  return made;
}

describe('a run that replaces a failed one', () => {
  it('makes the same datasets, and jobs that were paused for them go on', async () => {
    const failed = await failedJob('false');
    const next = await world.submit('cat $in', { input: failed.output });
    const last = await world.submit('cat $in', { input: next.output });
    await world.untilState(next.job, 'paused');
    await world.untilState(last.job, 'paused');
    const before = await world.view();
    expect(getJobRemapOption(before, before.get('job', failed.job) as never)).toBe(true);
    const [hid, name] = [before.get('dataset', failed.output)?.hid, 'mine'];
    await world.log.append(ANNA, () => [{ type: 'dataset.updated', payload: { id: failed.output, name } }]);

    const again = await submitted(submission('true'), failed.job);
    expect(again.output).toBe(failed.output);
    await world.untilState(next.job, 'waiting');
    expect((await world.view()).get('dataset', failed.output)).toMatchObject({ hid, name, job: again.job });
    expect((await world.view()).nextHid(before.get('job', failed.job)?.history ?? '')).toBe(4);
    await world.untilState(again.job, 'running');
    const file = join(world.folder, 'made');
    writeFileSync(file, 'made\n');
    world.fake.finish(again.job, { outputs: [{ name: 'out', state: 'ok', extension: 'txt', file, ...words }] });
    await world.untilState(next.job, 'running');
    await world.untilState(last.job, 'waiting');
  });

  it('stands in the collection where the failed one stood', async () => {
    const identifiers = [['a'], ['b']];
    const implicit = { output: 'out', label: 'all', collectionType: 'list', hidden: false, identifiers };
    const made = await world.jobs.submit(ANNA, [submission('false'), submission('true')], [implicit]);
    const [first] = made;
    await end(first?.job ?? '', failing);
    const view = await world.view();
    const failed = view.get('job', first?.job ?? '');
    expect(failed && getJobRemapOption(view, failed)).toBe('job_produced_collection_elements');
    const again = await submitted(submission('true'), first?.job ?? '');
    const after = await world.view();
    const list = after.get('collection', first?.implicit?.out ?? '');
    expect(list?.elements[0]).toMatchObject({ identifier: 'a', id: again.output });
    expect(after.get('dataset', again.output)).toMatchObject({ job: again.job, visible: false });
  });

  it('is refused for what did not fail, for another tool, and for many jobs at once', async () => {
    const running = await world.submit('true');
    const refused = (one: JobSubmission, job: string) => expect(submitted(one, job)).rejects;
    await refused(submission('true'), running.job).toThrow('it has not ended');
    await end(running.job);
    await refused(submission('true'), running.job).toThrow('it succeeded');
    await refused(submission('true'), 'f'.repeat(16)).toThrow('there is no such job');
    const failed = await failedJob('false');
    await refused({ ...submission('true'), tool: 'other' }, failed.job).toThrow('it was a run of sh');
    const many = [submission('true'), submission('true')];
    await expect(world.jobs.submit(ANNA, many, [], { replaces: failed.job })).rejects.toThrow('makes 2 jobs');
    await world.idle();
    expect(world.jobs.counts()).toMatchObject({ queued: 0, running: 0 });
  });

  it('makes a new dataset where the old one was purged', async () => {
    const failed = await failedJob('false');
    await world.log.append(ANNA, () => [{ type: 'dataset.purged', payload: { id: failed.output } }]);
    const again = await submitted(submission('true'), failed.job);
    expect(again.output).not.toBe(failed.output);
    expect((await world.view()).get('dataset', again.output)).toMatchObject({ hid: 2 });
  });
});
