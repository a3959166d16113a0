/**
 * No request holds the others up, however large its history. The watch of the event loop judges by CPU time, and its bound here
 * follows the speed of the machine: it is the time for writing a third of the history, which is some ten slices. What is read,
 * written and sent at once is also counted, which no machine changes.
 */
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it, onTestFinished, vi } from 'vitest';
import { BULK_SLICE_WEIGHT_MAX } from '../../../../../node/data/bulk/plan.js';
import { LogRowReader } from '../../../../../protocol/log/rows.js';
import type { MaterialisedAccountView } from '../../../../../protocol/log/view.js';
import { yieldToEventLoop } from '../../../../../protocol/runtime/clock.js';
import { openEventLoop } from '../../../../../protocol/runtime/event-loop.js';
import { STEPS_PER_YIELD } from '../../../../../protocol/runtime/event-loop-yielder.js';
import { BackgroundTasks } from '../../../../../protocol/runtime/lifecycle.js';
import { silentLogger } from '../../../../../protocol/runtime/logging/logger.js';
import { HISTORY } from '../../../../fixtures/protocol/log/fixture.js';
import { scratchFolder } from '../../../../support/processes.js';
import { largeAccount, largeOperations } from './large-account.js';

const ITEMS = 2400;
/** A collection of garbage takes its time however cheap entries are. */
const HELD_MS_MIN = 200;
/** A step may read a dataset and its job, and the first turn of a change takes twice as many steps. */
const READS_MAX = 5 * STEPS_PER_YIELD;
const WHOLE_BYTES_MAX = 512 * 1024;

const scratch = scratchFolder();
let large: Awaited<ReturnType<typeof largeAccount>>;

beforeAll(async () => {
  const heldMs = (makingMs: number) => Math.max(HELD_MS_MIN, makingMs / 3);
  large = await largeAccount(join(scratch.path, 'node'), { items: ITEMS, jobs: 700, heldMs });
});

afterAll(async () => {
  await large?.node.stop();
  await scratch.remove();
});

/** The most records that one turn of the loop has read from the disk. */
function countReads(): { most: number } {
  const counted = { most: 0 };
  const spy = vi.spyOn(LogRowReader.prototype, 'record');
  const turn = () => {
    counted.most = Math.max(counted.most, spy.mock.calls.length);
    spy.mockClear();
    next = setImmediate(turn).unref();
  };
  let next = setImmediate(turn).unref();
  onTestFinished(() => {
    clearImmediate(next);
    spy.mockRestore();
  });
  return counted;
}

it('no large operation holds the event loop, or reads or writes more than a slice at once', async () => {
  const { node, account, holds, ask } = large;
  const view = await node.parts.log.view(account);
  const reads = countReads();
  let [most, mostRead] = [0, 0];
  node.parts.log.onApplied(({ entries }) => {
    most = Math.max(most, entries.length);
  });
  for (const operation of largeOperations(account, ITEMS, () => view.itemIds(HISTORY, 'collection')[0] ?? '')) {
    const [name] = operation;
    (view as MaterialisedAccountView).forgetSaved();
    reads.most = 0;
    const { status, bytes, isWhole } = await ask(operation);
    expect.soft(reads.most, name).toBeLessThanOrEqual(READS_MAX);
    mostRead = Math.max(mostRead, reads.most);
    expect({ name, status, holds }).toEqual({ name, status: 200, holds: [] });
    expect(isWhole ? bytes : 0, name).toBeLessThan(WHOLE_BYTES_MAX);
    // The first slice of something new also has its creation, and marks it as deleted.
    expect(most, name).toBeLessThanOrEqual(BULK_SLICE_WEIGHT_MAX + 2);
  }
  expect(mostRead).toBeGreaterThanOrEqual(STEPS_PER_YIELD);
  const datasets = [...view.list('dataset')];
  expect([datasets.length, datasets.every(({ purged }) => purged)]).toEqual([3 * ITEMS, true]);
});

it('would have been told of one that does', async () => {
  const loop = openEventLoop(() => {});
  await yieldToEventLoop();
  new BackgroundTasks({ log: silentLogger }).run('computing', async () => {
    for (const until = loop.cpuMs() + 1.2 * large.heldMs; loop.cpuMs() < until; );
  });
  await yieldToEventLoop();
  loop.close();
  expect(large.holds.at(-1)).toMatchObject({ work: 'computing' });
});
