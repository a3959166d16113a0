/** Tests that a view that loads records lazily from the record index equals a fully loaded view. */
import fc from 'fast-check';
import { afterEach, describe, expect, it, onTestFinished, vi } from 'vitest';
import type { DraftLogEntry } from '../../../../protocol/account/entry.js';
import type { StampedAccountRecord } from '../../../../protocol/account/patch.js';
import type { AccountView } from '../../../../protocol/account/records.js';
import { ACCOUNT_LOG_DB_NAMESPACES, toSortableKey } from '../../../../protocol/log/namespaces.js';
import { readRecordIndex } from '../../../../protocol/log/record-index-rows.js';
import { AccountLogRowParser } from '../../../../protocol/log/rows.js';
import type { LogSegmentEntryBatch } from '../../../../protocol/log/segment.js';
import { MaterialisedAccountView, viewToCanonicalJson } from '../../../../protocol/log/view.js';
import { yieldToEventLoop } from '../../../../protocol/runtime/clock.js';
import { type Logger, silentLogger } from '../../../../protocol/runtime/logging/logger.js';
import {
  ACCOUNT,
  collect,
  datasetCreated,
  HISTORY,
  historyCreated,
  jobEnded,
  jobSubmitted,
  openTestLog,
  removeTestLogs,
  singleFileContent,
  type TestLog,
  toHexEntityId,
} from '../../../fixtures/protocol/log/fixture.js';

afterEach(removeTestLogs);

const BLOBS = ['a', 'b', 'c'].map((letter) => `bafkr4i${letter.repeat(52)}`);
const id = fc.nat(4).map((number) => toHexEntityId(0xc0 + number));
const history = fc.constantFrom(HISTORY, toHexEntityId(0xb2));
const hid = fc.integer({ min: 1, max: 5 });
const content = fc
  .tuple(fc.constantFrom(...BLOBS), fc.constantFrom(5, 9))
  .map(([blob, size]) => singleFileContent(blob, size));
const job = fc.constantFrom(toHexEntityId(0xe1), toHexEntityId(0xe2));

const draft: fc.Arbitrary<DraftLogEntry> = fc.oneof(
  history.map((one) => historyCreated(one)),
  fc
    .tuple(id, hid, history, content)
    .map(([one, at, into, held]) => datasetCreated(one, at, { history: into, content: held })),
  fc.tuple(id, hid, job).map(([one, at, by]) => datasetCreated(one, at, { job: by, output: 'out' })),
  fc.tuple(job, id).map(([one, output]) => jobSubmitted(one, output)),
  fc.tuple(job, content).map(([one, held]) => jobEnded(one, { outputs: { out: held } })),
  fc.tuple(id, hid).map(([one, at]) => ({ type: 'item.hid', payload: { kind: 'dataset', id: one, hid: at } })),
  fc.tuple(id, fc.constantFrom<string[]>(['x'], ['x', 'y'], [])).map(([one, tags]) => ({
    type: 'dataset.updated',
    payload: { id: one, tags },
  })),
  id.map((one) => ({ type: 'dataset.purged', payload: { id: one } })),
  fc.array(id, { maxLength: 3 }).map((ids) => ({
    type: 'collection.created',
    payload: {
      ...{ id: toHexEntityId(0xcc), history: HISTORY, hid: 1, name: 'list', collectionType: 'list', createdAt: 1 },
      elements: ids.map((one, index) => ({ identifier: `${index}`, kind: 'dataset', id: one })),
    },
  })),
);

/** Returns the results of all queries that a view serves from its record index, plus the records themselves. */
function queryView(view: AccountView) {
  const items = [HISTORY, toHexEntityId(0xb2)].map((one) => {
    const { datasets, collections } = view.items(one);
    const ids = [...datasets, ...collections].map((item) => item.id).sort();
    return [ids, view.nextHid(one)];
  });
  const jobs = view.openJobs().map((one) => one.id);
  const made = [toHexEntityId(0xe1), toHexEntityId(0xe2)].map((one) => view.madeBy(one).sort());
  const colliding = [...view.historiesWithCollisions()].sort();
  return { items, jobs, made, colliding, usage: view.usage(), records: viewToCanonicalJson(view) };
}

async function recordsOf({ store }: TestLog): Promise<StampedAccountRecord[]> {
  const rows = await collect(store.iterate(ACCOUNT_LOG_DB_NAMESPACES.record));
  return rows.map(([, row]) => JSON.parse(Buffer.from(row).toString()) as StampedAccountRecord);
}

describe('a view opened from the record index', () => {
  it('equals the result of applying all entries, however many were stored before and in any order of arrival', async () => {
    await fc.assert(
      fc.asyncProperty(
        fc.array(fc.array(draft, { minLength: 1, maxLength: 8 }), { minLength: 1, maxLength: 4 }),
        fc.nat(100),
        fc.infiniteStream(fc.nat(100)),
        async (lists, share, chance) => {
          const target = await openTestLog({ node: 'holder' });
          const runs: (LogSegmentEntryBatch | undefined)[][] = [];
          for (const [index, drafts] of lists.entries()) {
            const source = await openTestLog({ node: `node-${index}` });
            for (const one of drafts) await source.log.append(ACCOUNT, () => [one]);
            // Use one entry per batch, each with its own signed head.
            const own: (LogSegmentEntryBatch | undefined)[] = [];
            for (const [text, { seq }] of Object.entries(await source.log.vector(ACCOUNT))) {
              const [, epoch, writer] = text.split('/') as [string, string, string];
              for (let from = 1; from <= seq; from++) {
                own.push(await source.log.read({ account: ACCOUNT, epoch: Number(epoch), writer }, from, 1, from));
              }
            }
            runs.push(own);
          }
          const left = () => runs.filter((own) => own.length > 0);
          const all = runs.flat().length;
          const receiveUntil = async (log: TestLog, until: number) => {
            while (left().flat().length > until) {
              const own = left()[chance.next().value % left().length];
              const run = own?.shift();
              if (run) await log.log.receive(run);
            }
          };
          await receiveUntil(target, Math.floor((all * share) / 100));
          await target.close();
          const again = await openTestLog({ node: 'holder', folder: target.folder });
          await receiveUntil(again, 0);
          const whole = new MaterialisedAccountView(ACCOUNT, await recordsOf(again));
          expect(queryView(await again.log.view(ACCOUNT))).toEqual(queryView(whole));
          await again.close();
          const reopened = await openTestLog({ node: 'holder', folder: target.folder });
          expect(queryView(await reopened.log.view(ACCOUNT))).toEqual(queryView(whole));
          await removeTestLogs();
        },
      ),
      { numRuns: 12, seed: 7 },
    );
  });

  it('rebuilds the index from the records when an earlier version stored none', async () => {
    const first = await openTestLog();
    await first.log.append(ACCOUNT, () => [
      historyCreated(),
      datasetCreated(toHexEntityId(1), 3),
      jobSubmitted(toHexEntityId(2), toHexEntityId(1)),
    ]);
    const before = queryView(await first.log.view(ACCOUNT));
    const row = JSON.parse(
      Buffer.from((await first.store.get(ACCOUNT_LOG_DB_NAMESPACES.account, ACCOUNT)) ?? []).toString(),
    );
    const outlines = await collect(first.store.iterate(ACCOUNT_LOG_DB_NAMESPACES.outline));
    await first.store.commit([
      { ns: ACCOUNT_LOG_DB_NAMESPACES.account, key: ACCOUNT, value: JSON.stringify({ ...row, outlines: undefined }) },
      ...outlines.map(([key]) => ({ ns: ACCOUNT_LOG_DB_NAMESPACES.outline, key, delete: true as const })),
    ]);
    await first.close();
    const second = await openTestLog({ folder: first.folder });
    expect(queryView(await second.log.view(ACCOUNT))).toEqual(before);
    await second.close();
    const third = await openTestLog({ folder: first.folder });
    expect(queryView(await third.log.view(ACCOUNT))).toEqual(before);
  });

  it('compacts many index rows on opening without losing data', async () => {
    const first = await openTestLog();
    await first.log.append(ACCOUNT, () => [historyCreated()]);
    for (let number = 1; number <= 100; number++) {
      await first.log.append(ACCOUNT, () => [datasetCreated(toHexEntityId(number), number)]);
    }
    const before = queryView(await first.log.view(ACCOUNT));
    await first.close();
    for (const rows of [1, 2]) {
      const again = await openTestLog({ folder: first.folder });
      expect(queryView(await again.log.view(ACCOUNT))).toEqual(before);
      await again.log.append(ACCOUNT, () => [jobSubmitted(toHexEntityId(0xe0 + rows), toHexEntityId(1))]);
      before.jobs.push(toHexEntityId(0xe0 + rows));
      before.records = viewToCanonicalJson(await again.log.view(ACCOUNT));
      expect(await collect(again.store.iterate(ACCOUNT_LOG_DB_NAMESPACES.outline))).toHaveLength(rows + 1);
      await again.close();
    }
  });

  it('writes one compacted row per event loop turn, so that opening a long history does not block', async () => {
    const ids = Array.from({ length: 28_000 }, (_, number) => toHexEntityId(number + 1));
    async function* iterate(ns: string): AsyncIterable<[string, Uint8Array]> {
      for (let row = 0; ns === ACCOUNT_LOG_DB_NAMESPACES.outline && row < 70; row++) {
        // Every row also mentions the first dataset; the last row must win.
        const dataset = [ids[0], ...ids.slice(400 * row, 400 * (row + 1))].map((id) => ({ id, hid: row }));
        yield [`${ACCOUNT}/${toSortableKey(row + 1)}`, Buffer.from(`{"dataset":${JSON.stringify(dataset)}}`)];
      }
    }
    const written = vi.spyOn(JSON, 'stringify');
    onTestFinished(() => written.mockRestore());
    let isRead = false;
    const reading = readRecordIndex(
      { store: { iterate }, rows: new AccountLogRowParser({ folder: 'nowhere' }) },
      ACCOUNT,
    );
    void reading.finally(() => (isRead = true));
    const rowsOfTurns: number[] = [];
    while (!isRead) {
      await yieldToEventLoop();
      rowsOfTurns.push(written.mock.calls.filter(([value]) => value?.dataset !== undefined).length);
      written.mockClear();
    }
    expect(rowsOfTurns.filter((rows) => rows > 0)).toEqual([1, 1, 1]);
    expect(rowsOfTurns.indexOf(1), 'turns in which the rows were gathered').toBeGreaterThanOrEqual(4);
    const { joining, last } = await reading;
    const joined = joining.flatMap((op) => ('value' in op ? JSON.parse(String(op.value)).dataset : []));
    expect(joined.map(({ id }) => id)).toEqual(ids);
    expect(joined[0].hid).toBe(69);
    expect([joining.filter((op) => 'delete' in op).length, last]).toEqual([70, 73]);
  });
});

describe('a long log', () => {
  it('is served immediately and verified in the background, and is no longer served once a gap is found', async () => {
    const first = await openTestLog();
    await first.log.append(ACCOUNT, () => [historyCreated()]);
    const many = Array.from({ length: 10_100 }, (_, index) => ({
      type: 'history.updated',
      payload: { id: HISTORY, name: `n${index}` },
    }));
    await first.log.append(ACCOUNT, () => many);
    const [[key] = ['']] = await collect(
      first.store.iterate(ACCOUNT_LOG_DB_NAMESPACES.entry, { reverse: true, limit: 1 }),
    );
    await first.store.commit([{ ns: ACCOUNT_LOG_DB_NAMESPACES.entry, key, delete: true }]);
    await first.close();
    let onError: () => void = () => {};
    const errorLogged = new Promise<void>((resolve) => {
      onError = resolve;
    });
    const logger: Logger = Object.assign(Object.create(silentLogger), { error: () => onError() });
    const second = await openTestLog({ folder: first.folder, logger });
    expect((await second.log.view(ACCOUNT)).get('history', HISTORY)?.name).toBe('n10099');
    await errorLogged;
    await expect(second.log.view(ACCOUNT)).rejects.toMatchObject({
      code: 'log/corrupt',
      data: { reason: 'it is missing' },
    });
  });
});
