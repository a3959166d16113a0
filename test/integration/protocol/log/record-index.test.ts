/** Tests that a view that loads records lazily from the record index equals a fully loaded view. */
import * as fc from 'fast-check';
import { afterEach, describe, expect, it } from 'vitest';
import type { DraftLogEntry } from '../../../../protocol/account/entry.js';
import type { StampedAccountRecord } from '../../../../protocol/account/patch.js';
import { type AccountView, listUnpurged } from '../../../../protocol/account/records.js';
import { ACCOUNT_LOG_DB_NAMESPACES, toSortableKey } from '../../../../protocol/log/namespaces.js';
import { AccountRecordIndex } from '../../../../protocol/log/record-index.js';
import {
  createIndexUpdateOps,
  RECORD_INDEX_CHANGE_ENTRIES_MAX,
  RECORD_INDEX_CHANGE_ROWS_MAX,
  readRecordIndex,
} from '../../../../protocol/log/record-index-rows.js';
import { AccountLogRowParser } from '../../../../protocol/log/rows.js';
import type { LogSegmentEntryBatch } from '../../../../protocol/log/segment.js';
import { MaterialisedAccountView, viewToCanonicalJson } from '../../../../protocol/log/view.js';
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
  for (const kind of ['dataset', 'history'] as const)
    expect([...listUnpurged(view, kind)]).toEqual([...view.list(kind)].filter(({ purged }) => !purged));
  return { items, jobs, made, colliding, usage: view.usage(), records: viewToCanonicalJson(view) };
}

async function recordsOf({ store }: TestLog): Promise<StampedAccountRecord[]> {
  const rows = await collect(store.iterate(ACCOUNT_LOG_DB_NAMESPACES.record));
  return rows.map(([, row]) => JSON.parse(Buffer.from(row).toString()) as StampedAccountRecord);
}

it('the total size is right at any stage of counting the blobs in the background', async () => {
  const blob = fc.option(fc.constantFrom('a', 'b', 'c'), { nil: undefined });
  const step = fc.record({ id: fc.nat(5).map(String), blob, batches: fc.nat(3), isRead: fc.boolean() });
  const sizeOf = (letter: string) => 10 ** 'abc'.indexOf(letter);
  const filesOf = (letter?: string) => (letter ? { files: [[letter.repeat(12), sizeOf(letter)] as const] } : {});
  await fc.assert(
    fc.property(fc.array(step), (steps) => {
      const held = new Map<string, string | undefined>(Object.entries({ 0: 'a', 1: 'a', 2: 'b', 3: undefined }));
      const index = new AccountRecordIndex();
      for (const [id, letter] of held) index.load('dataset', [{ id, ...filesOf(letter) }]);
      index.storedBytes = 11;
      for (const { id, blob, batches, isRead } of steps) {
        for (let batch = 0; batch < batches; batch++) index.indexSome(2);
        held.set(id, blob);
        index.set('dataset', { id, ...filesOf(blob) });
        const total = [...new Set(held.values())].reduce((sum, letter) => sum + (letter ? sizeOf(letter) : 0), 0);
        if (isRead) expect(index.usedBytes()).toBe(total);
      }
    }),
    { seed: 7 },
  );
});

describe('a view opened from the record index', () => {
  it('equals the result of applying all entries, however many were stored before and in any order of arrival', async () => {
    await fc.assert(
      fc.property(
        fc.array(fc.array(draft, { minLength: 1, maxLength: 8 }), { minLength: 1, maxLength: 4 }),
        fc.nat(100),
        fc.iterator(fc.nat(100), { minLength: Infinity }),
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
              const own = left()[(chance.next().value ?? 0) % left().length];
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
          const collections = [...(await again.log.view(ACCOUNT)).list('collection')];
          await again.close();
          const reopened = await openTestLog({ node: 'holder', folder: target.folder });
          expect(queryView(await reopened.log.view(ACCOUNT))).toEqual(queryView(whole));
          expect([...(await reopened.log.view(ACCOUNT)).list('collection')]).toEqual(collections);
          await removeTestLogs();
        },
      ),
      { numRuns: 12, seed: 7 },
    );
  });

  it('learns of a purge that an earlier version did not index, and then skips the record', async () => {
    const first = await openTestLog();
    await first.log.append(ACCOUNT, () => [historyCreated(), { type: 'history.purged', payload: { id: HISTORY } }]);
    const value = JSON.stringify({ history: [{ id: HISTORY }] });
    await first.store.commit([{ ns: ACCOUNT_LOG_DB_NAMESPACES.outline, key: `${ACCOUNT}/${toSortableKey(1)}`, value }]);
    await first.close();
    const second = await openTestLog({ folder: first.folder });
    expect([...listUnpurged(await second.log.view(ACCOUNT), 'history')]).toEqual([]);
    await second.log.append(ACCOUNT, () => [historyCreated(toHexEntityId(0xb2))]);
    const { outlines } = await readRecordIndex({ ...second, rows: new AccountLogRowParser(second) }, ACCOUNT);
    expect(outlines.unpurged.history.list()).toEqual([toHexEntityId(0xb2)]);
  });

  it('rebuilds the index when an earlier version stored none', async () => {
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

  it.each([10, 12])('rebuilds the index that reducer version %i stored', async (reducer) => {
    const first = await openTestLog();
    const id = toHexEntityId(1);
    await first.log.append(ACCOUNT, () => [
      historyCreated(),
      datasetCreated(id, 3, { content: singleFileContent('a') }),
    ]);
    const row = { reducer, outlines: 1, clock: toHexEntityId(0), applied: 1 };
    const old = { history: [{ id: HISTORY }], dataset: [{ id, history: HISTORY, hid: 3 }] };
    await first.store.commit([
      { ns: ACCOUNT_LOG_DB_NAMESPACES.account, key: ACCOUNT, value: JSON.stringify(row) },
      { ns: ACCOUNT_LOG_DB_NAMESPACES.outline, key: `${ACCOUNT}/${toSortableKey(9)}`, value: JSON.stringify(old) },
    ]);
    await first.close();
    for (const opening of ['rebuilding', 'rebuilt']) {
      const again = await openTestLog({ folder: first.folder });
      expect((await again.log.view(ACCOUNT)).summaryOf?.('dataset', id)?.traits.content?.state, opening).toBe('ok');
      await again.close();
    }
  });

  it('keeps few index rows however many appends there were, without losing data', async () => {
    const first = await openTestLog();
    await first.log.append(ACCOUNT, () => [historyCreated()]);
    const numbers = Array.from({ length: 3 * RECORD_INDEX_CHANGE_ROWS_MAX }, (_, index) => index + 1);
    await Promise.all(
      numbers.map((number) => first.log.append(ACCOUNT, () => [datasetCreated(toHexEntityId(number), number)])),
    );
    const before = queryView(await first.log.view(ACCOUNT));
    await first.close();
    for (const job of [0xe1, 0xe2].map(toHexEntityId)) {
      const again = await openTestLog({ folder: first.folder });
      expect(queryView(await again.log.view(ACCOUNT))).toEqual(before);
      await again.log.append(ACCOUNT, () => [jobSubmitted(job, toHexEntityId(1))]);
      before.jobs.push(job);
      before.records = viewToCanonicalJson(await again.log.view(ACCOUNT));
      expect(await collect(again.store.iterate(ACCOUNT_LOG_DB_NAMESPACES.outline))).toHaveLength(
        RECORD_INDEX_CHANGE_ROWS_MAX + 2,
      );
      await again.close();
    }
  });
});

describe('the stored record index', () => {
  /** An index over a map as its store. `write` returns the number of pages that it wrote. */
  function createStoredIndex() {
    const disk = new Map<string, Buffer>();
    let stored = { outlines: new AccountRecordIndex(), last: 0 };
    let hid = 0;
    async function* iterate(ns: string): AsyncIterable<[string, Uint8Array]> {
      if (ns === ACCOUNT_LOG_DB_NAMESPACES.outline) yield* [...disk].sort(([a], [b]) => (a < b ? -1 : 1));
    }
    const write = (first: number, length: number) => {
      const entries = Array.from({ length }, (_, index) => ({ id: toHexEntityId(first + index), hid: ++hid }));
      for (const entry of entries) stored.outlines.set('dataset', entry);
      const outlines = new Map([['dataset', new Map(entries.map((entry) => [entry.id, entry]))]]);
      const { ops, last } = createIndexUpdateOps(
        ACCOUNT,
        { outlines, times: new Map(), index: stored.outlines },
        stored.last,
      );
      stored.last = last;
      for (const op of ops) {
        if ('value' in op) disk.set(op.key, Buffer.from(op.value));
        else expect(disk.delete(op.key)).toBe(true);
      }
      return ops.filter(({ key }) => key.includes('dataset')).length;
    };
    const reopen = async () => {
      const list = () =>
        stored.outlines
          .entriesOf('dataset')
          .map(({ id, hid }) => `${id} ${hid}`)
          .join();
      const before = list();
      stored = await readRecordIndex(
        { store: { iterate, getSync: () => undefined }, rows: new AccountLogRowParser({ folder: 'nowhere' }) },
        ACCOUNT,
      );
      expect(list()).toBe(before);
    };
    return { disk, write, reopen };
  }

  it('has the latest entries in their first order, after any writes and reopenings', async () => {
    const step = fc.tuple(
      fc.nat(3000),
      fc.constantFrom(1, 1, 30, 400, 900, RECORD_INDEX_CHANGE_ENTRIES_MAX + 1),
      fc.boolean(),
    );
    await fc.assert(
      fc.property(fc.array(step, { minLength: 20, maxLength: 30 }), async (steps) => {
        const { write, reopen } = createStoredIndex();
        for (const [first, length, isReopened] of steps) {
          write(first, length);
          if (isReopened) await reopen();
        }
      }),
      { numRuns: 10, seed: 91 },
    );
  });

  it('writes at most one page for a change to one entry, and seldom any for a new entry', async () => {
    const { write, reopen } = createStoredIndex();
    write(0, 10_000);
    expect(Array.from({ length: 1000 }, (_, at) => write(10_000 + at, 1)).filter(Boolean).length).toBeLessThan(10);
    expect(Math.max(...Array.from({ length: 300 }, (_, at) => write((at * 7919) % 10_000, 1)))).toBe(1);
    await reopen();
  });

  it('reports a damaged or missing page', async () => {
    const { disk, write, reopen } = createStoredIndex();
    write(0, 3000);
    const [key = ''] = disk.keys();
    disk.get(key)?.write('f', 20);
    await expect(reopen()).rejects.toMatchObject({ code: 'log/corrupt' });
    disk.delete(key);
    await expect(reopen()).rejects.toMatchObject({ code: 'log/corrupt' });
  });
});

describe('an append in passing', () => {
  const rename = (name: string) => () => [{ type: 'history.updated', payload: { id: HISTORY, name } }];

  async function appendAfterRestart({ hasGap }: { hasGap: boolean }) {
    const first = await openTestLog();
    await first.log.append(ACCOUNT, () => [historyCreated()]);
    const ns = ACCOUNT_LOG_DB_NAMESPACES.entry;
    const [[key] = ['']] = await collect(first.store.iterate(ns));
    if (hasGap) await first.store.commit([{ ns, key, delete: true }]);
    await first.close();
    const { log } = await openTestLog({ folder: first.folder });
    await log.append(ACCOUNT, rename('passing'), { inPassing: true });
    return log;
  }

  it('is followed by other appends in their order', async () => {
    const log = await appendAfterRestart({ hasGap: false });
    const appended = await Promise.all(['a', 'b'].map((name) => log.append(ACCOUNT, rename(name))));
    expect(appended.map(({ entries }) => entries[0]?.seq)).toEqual([2, 3]);
    expect((await log.view(ACCOUNT)).get('history', HISTORY)?.name).toBe('b');
  });

  it('leaves verifying the log to the next use, also if the account has left memory', async () => {
    const log = await appendAfterRestart({ hasGap: true });
    await expect(log.view(ACCOUNT)).rejects.toMatchObject({ code: 'log/corrupt' });
    await expect(log.append(ACCOUNT, rename('a'))).rejects.toMatchObject({ code: 'log/corrupt' });
    await log.unload?.(ACCOUNT);
    await expect(log.view(ACCOUNT)).rejects.toMatchObject({ code: 'log/corrupt' });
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
