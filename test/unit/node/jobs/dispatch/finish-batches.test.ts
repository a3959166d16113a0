import { setImmediate } from 'node:timers/promises';
import { expect, it } from 'vitest';
import {
  FINISH_BATCH_BACKLOG_MIN,
  FINISH_BATCH_JOBS_MAX,
  FINISH_BATCH_MS,
  FinishBatches,
} from '../../../../../node/jobs/dispatch/finish-batches.js';
import { ManualClock } from '../../../../support/manual-clock.js';

async function startStream() {
  const clock = new ManualClock();
  const load = { queued: FINISH_BATCH_BACKLOG_MIN, free: 0 };
  const batches = new FinishBatches({ clock, countQueued: () => load.queued, countFreeSlots: () => load.free });
  let waiting = 0;
  /** Returns the number of jobs that wait afterwards. */
  const finish = async (...accounts: string[]) => {
    for (const account of accounts) {
      waiting += 1;
      void batches.join(account).then(() => waiting--);
    }
    await setImmediate();
    return waiting;
  };
  expect(await finish('alice')).toBe(0);
  expect(await finish('alice', 'alice')).toBe(2);
  return { clock, load, finish };
}

it('saves a stream of jobs when the batch is due or full', async () => {
  const { clock, finish } = await startStream();
  clock.advance(FINISH_BATCH_MS - 1);
  expect(await finish('alice')).toBe(3);
  clock.advance(1);
  expect(await finish()).toBe(0);
  expect(await finish(...Array(FINISH_BATCH_JOBS_MAX - 1).fill('alice'))).toBe(FINISH_BATCH_JOBS_MAX - 1);
  expect(await finish('alice')).toBe(0);
  expect(clock.timersLeft).toBe(0);
});

it("delays neither another user's job nor one that ends long after the last", async () => {
  const { clock, finish } = await startStream();
  expect(await finish('bob')).toBe(2);
  clock.advance(FINISH_BATCH_MS);
  expect(await finish('alice')).toBe(0);
});

it.each([
  ['a limit leaves a slot unused', { free: 1 }],
  ['the queue runs out', { queued: FINISH_BATCH_BACKLOG_MIN - 1 }],
])('ends the batch when %s', async (_, change) => {
  const { load, finish } = await startStream();
  Object.assign(load, change);
  expect(await finish('alice')).toBe(0);
});
