/**
 * Tests bulk changes that span several slices on a real account log, with rejections, crashes and concurrent writers.
 */
import { afterEach, describe, expect, it, onTestFinished, vi } from 'vitest';
import {
  BulkAccountLogWriteService,
  type BulkAccountLogWriteServiceDeps,
  LARGE_CHANGE_COST_MIN,
} from '../../../../../node/data/bulk/changes.js';
import { INTERRUPTION_NOTICE_DELAY_MS, NOTIFIED_CHANGE_ENTRIES_MIN } from '../../../../../node/data/bulk/notices.js';
import {
  type AccountLogBulkChangePlan,
  BULK_CHANGE_BATCH_WRITE_COST_MAX,
  type BulkChangeDraftLogEntry,
} from '../../../../../node/data/bulk/plan.js';
import { DatasetCollectionService } from '../../../../../node/data/collections/collections.js';
import { generateHistoryDeletion } from '../../../../../node/data/histories/purge.js';
import { NODE_DATABASE_NAMESPACES } from '../../../../../node/namespaces.js';
import type { HistoryRecord } from '../../../../../protocol/account/records.js';
import { type Clock, systemClock } from '../../../../../protocol/runtime/clock.js';
import { EventLoopYielder } from '../../../../../protocol/runtime/event-loop-yielder.js';
import { silentLogger } from '../../../../../protocol/runtime/logging/logger.js';
import { keyValueStoreErrors } from '../../../../../protocol/runtime/store/store-errors.js';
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
} from '../../../../fixtures/protocol/log/fixture.js';
import { eventually } from '../../../../support/stand-alone.js';

afterEach(removeTestLogs);

const IDS = Array.from({ length: 4 * BULK_CHANGE_BATCH_WRITE_COST_MAX }, (_, index) => toHexEntityId(0x1000 + index));
const PURGE: AccountLogBulkChangePlan = {
  name: 'purging',
  steps: (view) => generateHistoryDeletion(view, view.get('history', HISTORY) as HistoryRecord, true),
};

async function openFilledLog(): Promise<TestLog> {
  const test = await openTestLog();
  const datasets = IDS.map((id, index) => datasetCreated(id, index + 1, { content: singleFileContent('a-blob') }));
  await test.log.append(ACCOUNT, () => [historyCreated(), ...datasets]);
  return test;
}

/**
 * Creates a `BulkAccountLogWriteService` that awaits `before(n)` ahead of its nth append. Two appends precede the first
 * stored slice.
 */
function createChanges(
  test: TestLog,
  before?: (append: number) => unknown,
  more: Partial<BulkAccountLogWriteServiceDeps> = {},
) {
  let [appends, id] = [0, 0x9000];
  const ids = { next: () => toHexEntityId(++id) };
  const append: TestLog['log']['append'] = async (...given) => {
    await before?.(++appends);
    return test.log.append(...given);
  };
  const changes = new BulkAccountLogWriteService({
    secrets: undefined,
    ...{ log: { append }, store: test.store, leases: test.leases, whenHere: async () => {} },
    ...{ ids, clock: systemClock, logger: silentLogger, ...more },
  });
  onTestFinished(() => changes.stop());
  return { changes, ids };
}

const failsAt = (wanted: number) => (append: number) => {
  if (append === wanted) throw new Error('no more');
};
const countStoredSlices = async ({ store }: TestLog) =>
  (await collect(store.iterate(NODE_DATABASE_NAMESPACES.changes))).length;
const finished = (test: TestLog) => eventually('no slice is left', async () => (await countStoredSlices(test)) === 0);

async function purged({ log }: TestLog) {
  const view = await log.view(ACCOUNT);
  const datasets = IDS.filter((id) => view.get('dataset', id)?.purged).length;
  return { history: view.get('history', HISTORY)?.purged, datasets };
}

/** Simulates a crash after two slices of a purge, and returns the reopened account log. */
async function crashMidPurge(): Promise<TestLog> {
  const test = await openFilledLog();
  const { changes } = createChanges(test, failsAt(4));
  await expect(changes.write(ACCOUNT, PURGE)).rejects.toThrow('no more');
  await changes.stop();
  await test.close();
  const again = await openTestLog({ folder: test.folder });
  expect(await purged(again)).toEqual({ history: false, datasets: 2 * BULK_CHANGE_BATCH_WRITE_COST_MAX - 1 });
  return again;
}

describe('a bulk change', () => {
  it('is written in batches of limited size, and is on disk when the call returns', async () => {
    const test = await openFilledLog();
    const sizes: number[] = [];
    test.log.onApplied(({ entries }) => sizes.push(entries.length));
    await createChanges(test).changes.write(ACCOUNT, PURGE);
    expect(sizes).toEqual([
      BULK_CHANGE_BATCH_WRITE_COST_MAX,
      BULK_CHANGE_BATCH_WRITE_COST_MAX,
      BULK_CHANGE_BATCH_WRITE_COST_MAX,
      BULK_CHANGE_BATCH_WRITE_COST_MAX,
      2,
    ]);
    expect(await countStoredSlices(test)).toBe(0);
  });

  it('writes nothing when its last step is rejected', async () => {
    const test = await openFilledLog();
    const steps: AccountLogBulkChangePlan['steps'] = (view) => [
      ...PURGE.steps(view),
      { type: 'dataset.purged', payload: {} },
    ];
    const written = createChanges(test).changes.write(ACCOUNT, { ...PURGE, steps });
    await expect(written).rejects.toMatchObject({ code: 'log/invalid-entry' });
    expect([await purged(test), await countStoredSlices(test)]).toEqual([{ history: false, datasets: 0 }, 0]);
  });

  it('is finished after a crash', async () => {
    const test = await crashMidPurge();
    const { changes } = createChanges(test);
    await changes.start();
    changes.open();
    await finished(test);
    expect(await purged(test)).toEqual({ history: true, datasets: IDS.length });
  });

  it('is finished after a failed write without a restart', async () => {
    const test = await openFilledLog();
    const clock = { ...systemClock, after: (_ms: number, run: () => void) => systemClock.after(0, run) };
    await expect(createChanges(test, failsAt(4), { clock }).changes.write(ACCOUNT, PURGE)).rejects.toThrow('no more');
    await finished(test);
    expect(await purged(test)).toEqual({ history: true, datasets: IDS.length });
  });

  it.each(['a failed write', 'a crash'])('undoes no later restriction when it is finished after %s', async (cause) => {
    const test = await openFilledLog();
    const setAccess = (ids: string[], access: string[]): AccountLogBulkChangePlan => ({
      name: 'changing access',
      subject: { action: 'Changing', histories: [HISTORY] },
      steps: () => ids.map((id) => ({ type: 'dataset.updated', payload: { id, access } })),
    });
    const retries: (() => void)[] = [];
    const after: Clock['after'] = (_ms, run) => systemClock.after(0, () => retries.push(run));
    let { changes } = createChanges(test, failsAt(4), { clock: { ...systemClock, after } });
    await expect(changes.write(ACCOUNT, setAccess(IDS, []))).rejects.toThrow('no more');
    if (cause === 'a crash') {
      await changes.stop();
      ({ changes } = createChanges(test));
      await changes.start();
    }
    const view = await changes.write(ACCOUNT, setAccess(IDS.slice(-1), [ACCOUNT]));
    if (cause === 'a crash') changes.open();
    else await eventually('the retry is due', async () => retries.length > 0);
    for (const retry of retries) retry();
    await finished(test);
    expect(IDS.slice(-2).map((id) => view.get('dataset', id)?.access)).toEqual([[], [ACCOUNT]]);
  });

  it('is abandoned if the account has had another home node in the meantime', async () => {
    const test = await crashMidPurge();
    const before = await purged(test);
    const leases = { current: (account: string) => ({ account, epoch: 3, token: '' }) };
    const { changes } = createChanges(test, undefined, { leases });
    await changes.start();
    changes.open();
    await finished(test);
    expect(await purged(test)).toEqual(before);
  });

  it('is reported as interrupted if the disk fills up after it has started', async () => {
    const fullAt = (wanted: number) => (append: number) => {
      if (append === wanted) throw keyValueStoreErrors('full', { folder: 'store' });
    };
    const test = await openFilledLog();
    const write = (append: number) => createChanges(test, fullAt(append)).changes.write(ACCOUNT, PURGE);
    await expect(write(2)).rejects.toMatchObject({ code: 'store/full' });
    await expect(write(3)).rejects.toMatchObject({ code: 'changes/cut-short' });
  });

  it('stores a long plan in commits of limited size, and discards it if it never started', async () => {
    const test = await openFilledLog();
    const annotation = 'words '.repeat(2000);
    const steps = () =>
      IDS.map((id): BulkChangeDraftLogEntry => ({ type: 'dataset.updated', payload: { id, annotation } }));
    const { changes } = createChanges(test, failsAt(2));
    const commit = vi.spyOn(test.store, 'commit');
    await expect(changes.write(ACCOUNT, { name: 'notes', steps })).rejects.toThrow('no more');
    await changes.stop();
    const sizes = commit.mock.calls.map(([ops]) => JSON.stringify(ops).length);
    expect(sizes.length).toBeGreaterThan(3);
    expect(Math.max(...sizes)).toBeLessThan(600_000);
    const next = createChanges(test).changes;
    await next.start();
    next.open();
    await finished(test);
    expect([...(await test.log.view(ACCOUNT)).list('dataset')].filter((one) => one.annotation)).toEqual([]);
  });

  it('never writes an imported job without its outcome, which would make the job run', async () => {
    const test = await openFilledLog();
    const view = await test.log.view(ACCOUNT);
    const open: number[] = [];
    const jobs = IDS.flatMap((id, index) => [
      jobSubmitted(toHexEntityId(0x7000 + index), id),
      jobEnded(toHexEntityId(0x7000 + index), {}),
    ]);
    const { changes } = createChanges(test, () => open.push(view.openJobs().length));
    await changes.write(ACCOUNT, {
      name: 'import',
      steps: () => [datasetCreated(toHexEntityId(0x6000), 999), ...jobs],
    });
    expect(open.length).toBeGreaterThan(5);
    expect(Math.max(...open)).toBe(0);
  });

  it('keeps a tag that was added concurrently', async () => {
    const test = await openFilledLog();
    const last = IDS.at(-1) as string;
    const tag = () =>
      test.log.append(ACCOUNT, () => [{ type: 'dataset.updated', payload: { id: last, tags: ['own'] } }]);
    const retag = { add: ['all'], remove: [] };
    const steps = () =>
      IDS.map((id): BulkChangeDraftLogEntry => ({ type: 'dataset.updated', payload: { id, tags: ['all'] }, retag }));
    const { changes } = createChanges(test, (append) => append === 3 && tag());
    expect((await changes.write(ACCOUNT, { name: 'tags', steps })).get('dataset', last)?.tags).toEqual(['own', 'all']);
  });

  it('shows a collection only when it is complete, and shares no hid with items added concurrently', async () => {
    const test = await openFilledLog();
    const shown = new Set<number>();
    const { changes, ids } = createChanges(test, (append) =>
      test.log.append(ACCOUNT, (now) => {
        for (const one of now.items(HISTORY).collections) if (!one.deleted) shown.add(one.elements.length);
        return [datasetCreated(toHexEntityId(0x5000 + append), now.nextHid(HISTORY))];
      }),
    );
    const activity = { local: () => undefined, touchedAt: () => 0 };
    const collections = new DatasetCollectionService({
      ...test,
      changes,
      ids,
      activity,
      unwanted: { deleted: () => {} },
    });
    const elements = IDS.map((dataset) => ({ identifier: dataset, dataset }));
    const wanted = { history: HISTORY, name: 'all', type: 'list', elements, copyElements: true, hideSource: true };
    expect(await collections.create(ACCOUNT, wanted)).toMatchObject({ deleted: false, states: { ok: IDS.length } });
    expect([...shown, ...(await test.log.view(ACCOUNT)).historiesWithCollisions()]).toEqual([]);
  });
});

describe('a long bulk change', () => {
  const subject = { action: 'Hiding items of', histories: [HISTORY] };
  const show = (visible: boolean, ids = IDS): AccountLogBulkChangePlan => ({
    name: 'showing',
    subject,
    steps: () => ids.map((id) => ({ type: 'dataset.updated', payload: { id, visible } })),
  });
  const LONG = show(
    false,
    Array.from({ length: NOTIFIED_CHANGE_ENTRIES_MIN }, (_, at) => IDS[at % IDS.length] ?? ''),
  );
  const listNotices = async ({ log }: TestLog) =>
    [...(await log.view(ACCOUNT)).list('notification')].filter(({ deleted }) => !deleted);

  it('reports its progress, and a later change of its history waits and prevails', async () => {
    const test = await openFilledLog();
    const view = await test.log.view(ACCOUNT);
    const seen: string[] = [];
    const { changes } = createChanges(test, () =>
      seen.push(
        changes.progress
          .list(view)
          .map(({ phase, percent }) => `${phase} ${percent}`)
          .join(),
      ),
    );
    await Promise.all([changes.write(ACCOUNT, show(false)), changes.write(ACCOUNT, show(true, IDS.slice(-1)))]);
    expect(seen.slice(2, 5)).toEqual([25, 50, 75].map((percent) => `waiting null,saving ${percent}`));
    expect([IDS.at(-2), IDS.at(-1)].map((id) => view.get('dataset', id ?? '')?.visible)).toEqual([false, true]);
    expect(changes.progress.list(view)).toEqual([]);
  });

  it('leaves a warning that is published only once it has stopped, and that its end replaces', async () => {
    const test = await openFilledLog();
    let now = 1_000_000;
    const due: boolean[] = [];
    const advance = async (append: number) => {
      now += INTERRUPTION_NOTICE_DELAY_MS / 10;
      due.push((await listNotices(test)).some(({ publishedAt }) => publishedAt <= now));
      failsAt(40)(append);
    };
    const { changes } = createChanges(test, advance, { clock: { ...systemClock, now: () => now } });
    await expect(changes.write(ACCOUNT, LONG)).rejects.toThrow('no more');
    await changes.stop();
    const [warning] = await listNotices(test);
    expect(due).not.toContain(true);
    expect(warning).toMatchObject({
      variant: 'urgent',
      content: { message: expect.stringMatching(/^Hiding items of ".*" was interrupted/) },
    });
    expect(warning?.publishedAt).toBeLessThanOrEqual(now + INTERRUPTION_NOTICE_DELAY_MS);

    const restarted = createChanges(test).changes;
    await restarted.start();
    restarted.open();
    await finished(test);
    expect(await listNotices(test)).toMatchObject([
      {
        variant: 'info',
        content: { subject: expect.stringMatching(/^\w+ing .* is done$/), message: expect.stringMatching(/is done/) },
      },
    ]);
  });

  it('leaves a history that is deleted and named as incomplete if it stops half-way', async () => {
    const test = await openTestLog();
    const plan: AccountLogBulkChangePlan = {
      name: 'copying',
      makes: { kind: 'history', id: HISTORY },
      steps: () => [historyCreated(), ...IDS.map((id, index) => datasetCreated(id, index + 1))],
    };
    const { changes } = createChanges(test, failsAt(4));
    await expect(changes.write(ACCOUNT, plan)).rejects.toThrow('no more');
    const name = `Incomplete: ${historyCreated().payload.name}`;
    expect((await test.log.view(ACCOUNT)).get('history', HISTORY)).toMatchObject({ deleted: true, name });
  });

  it('has most of its slices in the store before its last step is planned', async () => {
    const test = await openFilledLog();
    const commit = vi.spyOn(test.store, 'commit');
    let storedChars = 0;
    const annotation = 'words '.repeat(2000);
    await createChanges(test).changes.write(ACCOUNT, {
      name: 'notes',
      *steps() {
        for (const id of IDS) yield { type: 'dataset.updated', payload: { id, annotation } };
        storedChars = JSON.stringify(commit.mock.calls).length;
      },
    });
    expect(storedChars).toBeGreaterThan(0.75 * IDS.length * annotation.length);
    expect((await test.log.view(ACCOUNT)).get('dataset', IDS.at(-1) ?? '')).toMatchObject({ annotation });
    expect(await countStoredSlices(test)).toBe(0);
  });

  it('waits for another large change of its account, while a small one does not', async () => {
    const test = await openFilledLog();
    const { changes } = createChanges(test);
    const events: string[] = [];
    const write = (name: string, count: number) =>
      changes
        .write(ACCOUNT, {
          name,
          *steps(view) {
            for (let step = 0; step < count; step++) yield;
            events.push(`${name} planned`);
            yield* show(false).steps(view);
          },
        })
        .then(() => events.push(`${name} written`));
    const large = LARGE_CHANGE_COST_MIN + 1000;
    await Promise.all([write('first', large), write('second', large), write('small', 0)]);
    expect(events.filter((event) => !event.startsWith('small'))).toEqual([
      'first planned',
      'first written',
      'second planned',
      'second written',
    ]);
    expect(events[0]).toBe('small planned');
  });
});

it('a sort that yields to the event loop matches a plain stable sort', async () => {
  const items = Array.from({ length: 2345 }, (_, index) => ({ index, key: (index * 7919) % 101 }));
  const byKey = (a: { key: number }, b: { key: number }) => a.key - b.key;
  expect(await new EventLoopYielder('sorting').sorted(items, byKey)).toEqual([...items].sort(byKey));
});
