/** A job that can start at once waits for one commit, and passes nobody by that. */
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { yieldToEventLoop } from '../../../../protocol/runtime/clock.js';
import { ANNA, removeWorlds, submission, World } from '../../../fixtures/node/jobs/world.js';

let world: World;

beforeEach(async () => {
  world = await World.create();
  world.options.queueMax = 4;
  await world.open();
});

afterEach(removeWorlds);

const attempts = async (job: string) => Object.keys((await world.view()).get('job', job)?.attempts ?? {});

/** The next commit, and those behind it, wait until they are let through, or failed. */
function heldCommit(): Promise<(failure?: Error) => void> {
  const { store } = world;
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
  it('is in the batch that accepts it, for as many jobs as there are free slots', async () => {
    const batches: string[][] = [];
    world.log.onApplied(({ entries }) => batches.push(entries.map(({ type }) => type)));
    await world.jobs.submit(ANNA, [submission('1'), submission('2'), submission('3')]);
    await world.fake.until(2);
    expect(batches.map((types) => types.filter((type) => type === 'job.started').length)).toEqual([2]);
  });

  it('is synced before a handler gets the job', async () => {
    const held = heldCommit();
    const submitted = world.submit('true');
    const letThrough = await held;
    await yieldToEventLoop();
    expect(world.fake.given).toEqual([]);
    letThrough();
    await world.fake.until(1);
    expect(world.fake.given).toMatchObject([{ job: (await submitted).job, attempt: 1 }]);
  });

  it('takes its slot at once, so requests at the same moment record no start that cannot happen', async () => {
    const jobs = await Promise.all(['1', '2', '3', '4'].map((script) => world.submit(script)));
    expect(await Promise.all(jobs.map(({ job }) => attempts(job)))).toEqual([['1'], ['1'], [], []]);
  });

  it('is not recorded for a job whose input is not there yet, nor on a locked node', async () => {
    const first = await world.submit('true');
    expect(await attempts((await world.submit('true', { input: first.output })).job)).toEqual([]);
    world.jobs.lock(true);
    expect(await attempts((await world.submit('true')).job)).toEqual([]);
  });

  it('passes no job that is still being accepted', async () => {
    world.fake.slotCount = 0;
    const held = heldCommit();
    const first = world.submit('1');
    const letThrough = await held;
    world.fake.grow(1);
    const second = world.submit('2');
    await yieldToEventLoop();
    letThrough();
    await Promise.all([second, world.fake.until(1)]);
    expect(world.fake.given).toMatchObject([{ job: (await first).job }]);
  });

  it('leaves nothing behind when the batch fails: its slot and its place in the queue are free, once', async () => {
    const held = heldCommit();
    const submitted = world.submit('true');
    const fail = await held;
    await yieldToEventLoop();
    fail(new Error('the disk is broken'));
    await expect(submitted).rejects.toThrow('the disk is broken');
    expect([world.fake.given, world.jobs.running(), world.jobs.counts()]).toEqual([
      [],
      [],
      { queued: 0, running: 0, slots: 2 },
    ]);
    await world.jobs.submit(
      ANNA,
      ['1', '2', '3', '4'].map((script) => submission(script)),
    );
    await world.fake.until(2);
    await expect(world.submit('5')).rejects.toMatchObject({ code: 'jobs/queue-full' });
  });
});
