/**
 * Tests that no request blocks the event loop, however large its history. The threshold is in CPU time and scales with
 * the machine: the time to write a third of the history, about ten batches. The tests also count how much is read,
 * written and sent in one step, which is independent of the machine.
 */
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it, onTestFinished, vi } from 'vitest';
import { BULK_CHANGE_BATCH_WRITE_COST_MAX } from '../../../../../node/data/bulk/plan.js';
import { AccountLogRowParser } from '../../../../../protocol/log/rows.js';
import type { MaterialisedAccountView } from '../../../../../protocol/log/view.js';
import { yieldToEventLoop } from '../../../../../protocol/runtime/clock.js';
import { openEventLoopCpuTimeProbe } from '../../../../../protocol/runtime/event-loop.js';
import { ITERATIONS_PER_EVENT_LOOP_YIELD } from '../../../../../protocol/runtime/event-loop-yielder.js';
import { BackgroundTasks } from '../../../../../protocol/runtime/lifecycle.js';
import { silentLogger } from '../../../../../protocol/runtime/logging/logger.js';
import { HISTORY } from '../../../../fixtures/protocol/log/fixture.js';
import { scratchFolder } from '../../../../support/processes.js';
import { listLargeHistoryRequests, startNodeWithLargeAccount } from './large-account.js';

const ITEMS = 2400;
/** Minimum threshold for a blocked event loop, because garbage collection pauses do not shrink with cheap entries. */
const HELD_MS_MIN = 200;
/**
 * Maximum record reads per event loop turn. A step may read a dataset and its job, and the first turn of a change runs
 * twice as many steps.
 */
const READS_MAX = 5 * ITERATIONS_PER_EVENT_LOOP_YIELD;
const WHOLE_BYTES_MAX = 512 * 1024;

const scratch = scratchFolder();
let large: Awaited<ReturnType<typeof startNodeWithLargeAccount>>;

beforeAll(async () => {
  const heldMs = (makingMs: number) => Math.max(HELD_MS_MIN, makingMs / 3);
  large = await startNodeWithLargeAccount(join(scratch.path, 'node'), { items: ITEMS, jobs: 700, heldMs });
});

afterAll(async () => {
  await large?.node.stop();
  await scratch.remove();
});

/** Tracks the highest number of records read from disk in one event loop turn. */
function countReads(): { most: number } {
  const counted = { most: 0 };
  const spy = vi.spyOn(AccountLogRowParser.prototype, 'record');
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

it('no large operation blocks the event loop, or reads or writes more than one batch at a time', async () => {
  const { node, account, holds, ask } = large;
  const view = await node.parts.log.view(account);
  const reads = countReads();
  let [most, mostRead] = [0, 0];
  node.parts.log.onApplied(({ entries }) => {
    most = Math.max(most, entries.length);
  });
  for (const operation of listLargeHistoryRequests(
    account,
    ITEMS,
    () => view.itemIds(HISTORY, 'collection')[0] ?? '',
  )) {
    const [name] = operation;
    (view as MaterialisedAccountView).forgetSaved();
    reads.most = 0;
    const { status, bytes, isWhole } = await ask(operation);
    expect.soft(reads.most, name).toBeLessThanOrEqual(READS_MAX);
    mostRead = Math.max(mostRead, reads.most);
    expect({ name, status, holds }).toEqual({ name, status: 200, holds: [] });
    expect(isWhole ? bytes : 0, name).toBeLessThan(WHOLE_BYTES_MAX);
    // The first batch of a new object has two extra entries, which create it and mark it as deleted.
    expect(most, name).toBeLessThanOrEqual(BULK_CHANGE_BATCH_WRITE_COST_MAX + 2);
  }
  expect(mostRead).toBeGreaterThanOrEqual(ITERATIONS_PER_EVENT_LOOP_YIELD);
  const datasets = [...view.list('dataset')];
  expect([datasets.length, datasets.every(({ purged }) => purged)]).toEqual([3 * ITEMS, true]);
});

it('detects work that does block the event loop', async () => {
  const loop = openEventLoopCpuTimeProbe(() => {});
  await yieldToEventLoop();
  new BackgroundTasks({ log: silentLogger }).run('computing', async () => {
    for (const until = loop.cpuMs() + 1.2 * large.heldMs; loop.cpuMs() < until;);
  });
  await yieldToEventLoop();
  loop.close();
  expect(large.holds.at(-1)).toMatchObject({ work: 'computing' });
});
