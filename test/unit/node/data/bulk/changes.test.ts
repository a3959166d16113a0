/** Changes that are larger than a slice, on a real log: what a refusal, a crash and other writers leave of them. */
import { afterEach, describe, expect, it, onTestFinished, vi } from 'vitest';
import { NODE_MIGRATIONS } from '../../../../../node/app/migrations.js';
import { BulkChanges, type BulkChangesDeps } from '../../../../../node/data/bulk/changes.js';
import { BULK_SLICE_WEIGHT_MAX, type BulkPlan, type BulkStep } from '../../../../../node/data/bulk/plan.js';
import { Collections } from '../../../../../node/data/collections/collections.js';
import { generateHistoryDeletion } from '../../../../../node/data/histories/purge.js';
import { NODE_NAMESPACE } from '../../../../../node/namespaces.js';
import type { HistoryRecord } from '../../../../../protocol/account/records.js';
import { systemClock } from '../../../../../protocol/runtime/clock.js';
import { EventLoopYielder } from '../../../../../protocol/runtime/event-loop-yielder.js';
import { silentLogger } from '../../../../../protocol/runtime/logging/logger.js';
import { storeErrors } from '../../../../../protocol/runtime/store/store-errors.js';
import {
  ACCOUNT,
  collect,
  datasetCreated,
  HISTORY,
  hex,
  historyCreated,
  holding,
  jobEnded,
  jobSubmitted,
  openTestLog,
  removeTestLogs,
  type TestLog,
} from '../../../../fixtures/protocol/log/fixture.js';
import { eventually } from '../../../../support/stand-alone.js';

afterEach(removeTestLogs);

const IDS = Array.from({ length: 4 * BULK_SLICE_WEIGHT_MAX }, (_, index) => hex(0x1000 + index));
const PURGE: BulkPlan = {
  name: 'purging',
  steps: (view) => generateHistoryDeletion(view, view.get('history', HISTORY) as HistoryRecord, true),
};

async function filled(): Promise<TestLog> {
  const test = await openTestLog();
  const datasets = IDS.map((id, index) => datasetCreated(id, index + 1, { content: holding('a-blob') }));
  await test.log.append(ACCOUNT, () => [historyCreated(), ...datasets]);
  return test;
}

/** `before` is awaited before each append, with its number. Two of them come before the first stored slice. */
function changesOn(test: TestLog, before?: (append: number) => unknown, more: Partial<BulkChangesDeps> = {}) {
  let [appends, id] = [0, 0x9000];
  const ids = { next: () => hex(++id) };
  const append: TestLog['log']['append'] = async (...given) => {
    await before?.(++appends);
    return test.log.append(...given);
  };
  const changes = new BulkChanges({
    ...{ log: { append }, store: test.store, leases: test.leases, whenHere: async () => {} },
    ...{ ids, clock: systemClock, logger: silentLogger, ...more },
  });
  onTestFinished(() => changes.stop());
  return { changes, ids };
}

const failsAt = (wanted: number) => (append: number) => {
  if (append === wanted) throw new Error('no more');
};
const left = async ({ store }: TestLog) => (await collect(store.iterate(NODE_NAMESPACE.changes))).length;
const finished = (test: TestLog) => eventually('no slice is left', async () => (await left(test)) === 0);

async function purged({ log }: TestLog) {
  const view = await log.view(ACCOUNT);
  const datasets = IDS.filter((id) => view.get('dataset', id)?.purged).length;
  return { history: view.get('history', HISTORY)?.purged, datasets };
}

/** The process ends after two slices of a purge. */
async function crashed(): Promise<TestLog> {
  const test = await filled();
  const { changes } = changesOn(test, failsAt(4));
  await expect(changes.write(ACCOUNT, PURGE)).rejects.toThrow('no more');
  await changes.stop();
  await test.close();
  const again = await openTestLog({ folder: test.folder });
  expect(await purged(again)).toEqual({ history: false, datasets: 2 * BULK_SLICE_WEIGHT_MAX - 1 });
  return again;
}

describe('a large change', () => {
  it('is written in bounded batches, and is on the disk when it is answered', async () => {
    const test = await filled();
    const sizes: number[] = [];
    test.log.onApplied(({ entries }) => sizes.push(entries.length));
    await changesOn(test).changes.write(ACCOUNT, PURGE);
    expect(sizes).toEqual([
      BULK_SLICE_WEIGHT_MAX,
      BULK_SLICE_WEIGHT_MAX,
      BULK_SLICE_WEIGHT_MAX,
      BULK_SLICE_WEIGHT_MAX,
      2,
    ]);
    expect(await left(test)).toBe(0);
  });

  it('writes nothing when its last step is refused', async () => {
    const test = await filled();
    const steps: BulkPlan['steps'] = (view) => [...PURGE.steps(view), { type: 'dataset.purged', payload: {} }];
    const written = changesOn(test).changes.write(ACCOUNT, { ...PURGE, steps });
    await expect(written).rejects.toMatchObject({ code: 'log/invalid-entry' });
    expect([await purged(test), await left(test)]).toEqual([{ history: false, datasets: 0 }, 0]);
  });

  it('is finished after a crash, and keeps the folder from an older program until then', async () => {
    const test = await crashed();
    expect(await NODE_MIGRATIONS[0]?.obstacles?.(test.store)).toContainEqual(expect.stringContaining('cut short'));
    const { changes } = changesOn(test);
    await changes.start();
    changes.open();
    await finished(test);
    expect(await purged(test)).toEqual({ history: true, datasets: IDS.length });
  });

  it('is finished after a failed write without a restart', async () => {
    const test = await filled();
    const clock = { ...systemClock, after: (_ms: number, run: () => void) => systemClock.after(0, run) };
    await expect(changesOn(test, failsAt(4), { clock }).changes.write(ACCOUNT, PURGE)).rejects.toThrow('no more');
    await finished(test);
    expect(await purged(test)).toEqual({ history: true, datasets: IDS.length });
  });

  it('is not finished when the account has had another home since', async () => {
    const test = await crashed();
    const before = await purged(test);
    const leases = { current: (account: string) => ({ account, epoch: 3, token: '' }) };
    const { changes } = changesOn(test, undefined, { leases });
    await changes.start();
    changes.open();
    await finished(test);
    expect(await purged(test)).toEqual(before);
  });

  it('says that it will be finished when the disk fills up after its beginning', async () => {
    const fullAt = (wanted: number) => (append: number) => {
      if (append === wanted) throw storeErrors('full', { folder: 'store' });
    };
    const test = await filled();
    const write = (append: number) => changesOn(test, fullAt(append)).changes.write(ACCOUNT, PURGE);
    await expect(write(2)).rejects.toMatchObject({ code: 'store/full' });
    await expect(write(3)).rejects.toMatchObject({ code: 'changes/cut-short' });
  });

  it('stores a long plan in bounded commits, and forgets it when it never began', async () => {
    const test = await filled();
    const annotation = 'words '.repeat(2000);
    const steps = () => IDS.map((id): BulkStep => ({ type: 'dataset.updated', payload: { id, annotation } }));
    const { changes } = changesOn(test, failsAt(2));
    const commit = vi.spyOn(test.store, 'commit');
    await expect(changes.write(ACCOUNT, { name: 'notes', steps })).rejects.toThrow('no more');
    await changes.stop();
    const sizes = commit.mock.calls.map(([ops]) => JSON.stringify(ops).length);
    expect(sizes.length).toBeGreaterThan(3);
    expect(Math.max(...sizes)).toBeLessThan(600_000);
    const next = changesOn(test).changes;
    await next.start();
    next.open();
    await finished(test);
    expect([...(await test.log.view(ACCOUNT)).list('dataset')].filter((one) => one.annotation)).toEqual([]);
  });

  it('never leaves an imported job without its outcome, for which it would be run', async () => {
    const test = await filled();
    const view = await test.log.view(ACCOUNT);
    const open: number[] = [];
    const jobs = IDS.flatMap((id, index) => [jobSubmitted(hex(0x7000 + index), id), jobEnded(hex(0x7000 + index), {})]);
    const { changes } = changesOn(test, () => open.push(view.openJobs().length));
    await changes.write(ACCOUNT, { name: 'import', steps: () => [datasetCreated(hex(0x6000), 999), ...jobs] });
    expect(open.length).toBeGreaterThan(5);
    expect(Math.max(...open)).toBe(0);
  });

  it('keeps a tag that was given while it was written', async () => {
    const test = await filled();
    const last = IDS.at(-1) as string;
    const tag = () =>
      test.log.append(ACCOUNT, () => [{ type: 'dataset.updated', payload: { id: last, tags: ['own'] } }]);
    const retag = { add: ['all'], remove: [] };
    const steps = () => IDS.map((id): BulkStep => ({ type: 'dataset.updated', payload: { id, tags: ['all'] }, retag }));
    const { changes } = changesOn(test, (append) => append === 3 && tag());
    expect((await changes.write(ACCOUNT, { name: 'tags', steps })).get('dataset', last)?.tags).toEqual(['own', 'all']);
  });

  it('shows a collection only when it is whole, and shares no number with items that come meanwhile', async () => {
    const test = await filled();
    const shown = new Set<number>();
    const { changes, ids } = changesOn(test, (append) =>
      test.log.append(ACCOUNT, (now) => {
        for (const one of now.items(HISTORY).collections) if (!one.deleted) shown.add(one.elements.length);
        return [datasetCreated(hex(0x5000 + append), now.nextHid(HISTORY))];
      }),
    );
    const activity = { local: () => undefined, touchedAt: () => 0 };
    const collections = new Collections({ ...test, changes, ids, activity, unwanted: { deleted: () => {} } });
    const elements = IDS.map((dataset) => ({ identifier: dataset, dataset }));
    const wanted = { history: HISTORY, name: 'all', type: 'list', elements, copyElements: true, hideSource: true };
    expect(await collections.create(ACCOUNT, wanted)).toMatchObject({ deleted: false, states: { ok: IDS.length } });
    expect([...shown, ...(await test.log.view(ACCOUNT)).historiesWithCollisions()]).toEqual([]);
  });
});

it('sorting in slices gives the order of a plain sort, also among equals', async () => {
  const items = Array.from({ length: 2345 }, (_, index) => ({ index, key: (index * 7919) % 101 }));
  const byKey = (a: { key: number }, b: { key: number }) => a.key - b.key;
  expect(await new EventLoopYielder('sorting').sorted(items, byKey)).toEqual([...items].sort(byKey));
});
