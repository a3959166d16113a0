/** Counts the reads and commits of a long segment's transfer. */
import { afterAll, beforeAll, expect, it } from 'vitest';
import type { AccountLogSegmentKey } from '../../../../protocol/account/entry.js';
import type { LogSegmentEntryBatch } from '../../../../protocol/log/segment.js';
import { SegmentPuller } from '../../../../protocol/log/segment-pull.js';
import { collectShortBatches } from '../../../../protocol/log/short-runs.js';
import { yieldToEventLoop } from '../../../../protocol/runtime/clock.js';
import { createDeferred } from '../../../../protocol/runtime/waiting/deferred.js';
import { advanceUntilSettled } from '../../../fixtures/node/network/drain/fixture.js';
import {
  ACCOUNT,
  historyCreated,
  historyRenamed,
  openTestLog,
  removeTestLogs,
  type TestLog,
} from '../../../fixtures/protocol/log/fixture.js';
import { ManualClock } from '../../../support/manual-clock.js';
import { MemoryStore } from '../../../support/memory-store.js';

const ENTRIES = 1200;
const { signal } = new AbortController();
let writer: TestLog;
let key: AccountLogSegmentKey;

beforeAll(async () => {
  // A store on disk could outlast the turns for which `advanceUntilSettled` waits.
  writer = await openTestLog({ node: 'writer', wrap: () => new MemoryStore() });
  key = { account: ACCOUNT, epoch: 1, writer: writer.log.writer };
  const names = Array.from({ length: ENTRIES - 1 }, (_, index) => historyRenamed(`name ${index}`));
  await writer.log.append(ACCOUNT, () => [historyCreated(), ...names]);
});
afterAll(removeTestLogs);

const readFromWriter = (from: number) => collectShortBatches(writer.log, key, from, 50_000);

async function openReader() {
  const store = new MemoryStore();
  const { log } = await openTestLog({ node: 'reader', wrap: () => store });
  const clock = new ManualClock();
  const puller = new SegmentPuller({ log, clock });
  const pull = (read = readFromWriter) => puller.pull({ key, have: 0, wanted: ENTRIES, read }, signal);
  return { store, log, clock, pull };
}

it('downloads a long segment once although three holders have it', async () => {
  const { log, pull } = await openReader();
  let downloaded = 0;
  const read = async (from: number) => {
    const runs = await readFromWriter(from);
    for (const run of runs) downloaded += run.entries.length;
    return runs;
  };
  expect(await Promise.all([pull(read), pull(read), pull(read)])).toEqual([ENTRIES, ENTRIES, ENTRIES]);
  expect(downloaded).toBe(ENTRIES);
  expect(await log.vector(ACCOUNT)).toEqual(await writer.log.vector(ACCOUNT));
});

it.each(['hangs', 'fails'])('continues at another holder when the first one %s', async (how) => {
  const { clock, pull } = await openReader();
  const broken = () => (how === 'hangs' ? new Promise<never>(() => {}) : Promise.reject(new Error('closed')));
  pull((from) => (from === 1 ? readFromWriter(from) : broken())).catch(() => {});
  expect(await advanceUntilSettled(clock, pull())).toBe(ENTRIES);
});

it('reads each row once when it serves the segment of another node', async () => {
  const { store, log, pull } = await openReader();
  await pull();
  const iterate = store.iterate.bind(store);
  let rows = 0;
  store.iterate = async function* (...range) {
    for await (const row of iterate(...range)) {
      rows += 1;
      yield row;
    }
  };
  const runs = await collectShortBatches(log, key, 1, 2 ** 20);
  expect(runs.flatMap(({ entries }) => entries)).toHaveLength(ENTRIES);
  // Each batch has one signed head, and the read that finds the segment's end repeats the last one.
  expect(rows).toBe(ENTRIES + runs.length + 1);
});

it('applies the next batch during an fsync, but acknowledges only what is on disk', async () => {
  const { store, log } = await openReader();
  const [first, second] = (await readFromWriter(1)) as [LogSegmentEntryBatch, LogSegmentEntryBatch];
  await log.view(ACCOUNT);
  const commit = store.commit.bind(store);
  const fsyncs = [createDeferred(), createDeferred()];
  const bothStaged = createDeferred();
  let commits = 0;
  store.commit = async (ops) => {
    const fsync = fsyncs[commits++];
    if (commits === 2) bothStaged.end();
    await fsync?.ended;
    return commit(ops);
  };
  const acknowledged: number[] = [];
  const receipts = [first, second, second].map(async (run) => acknowledged.push((await log.receive(run)).seq));
  await bothStaged.ended;
  fsyncs[0]?.end();
  await receipts[0];
  await yieldToEventLoop();
  expect(acknowledged).toEqual([128]);
  fsyncs[1]?.end();
  await Promise.all(receipts);
  expect(acknowledged).toEqual([128, 256, 256]);
});
