/** Checks that running totals and cached history rows match a full scan of the records, for any order of entries. */
import * as fc from 'fast-check';
import { expect, it, onTestFinished, vi } from 'vitest';
import {
  getPopulatedState,
  getProducingJobIds,
  iterateCollectionDatasets,
} from '../../../../../node/data/collections/traversal.js';
import { UnloggedJobStateChangeTracker } from '../../../../../node/data/datasets/activity.js';
import { getComputedCollectionState, getHistoryItems } from '../../../../../node/data/datasets/collection-state.js';
import type { HistoryContentsQuery } from '../../../../../node/data/datasets/contents.js';
import { compileHistoryContentsQuery } from '../../../../../node/data/datasets/contents.js';
import type { LiveJobStates } from '../../../../../node/data/datasets/item-info.js';
import { SummarisedDatasetRow, toHistoryIndexRow } from '../../../../../node/data/datasets/item-row.js';
import { compareJobsNewestFirst, type JobQuery, selectJobs } from '../../../../../node/data/datasets/job-queries.js';
import {
  getJobState,
  type InMemoryActiveJobState,
  type JobState,
} from '../../../../../node/data/datasets/job-state.js';
import { listHistoryItems } from '../../../../../node/data/datasets/listing.js';
import { listHistoryItemsLazily } from '../../../../../node/data/datasets/long-lists.js';
import { getHistoryIndexes } from '../../../../../node/data/histories/account-indexes.js';
import {
  ACCOUNT_RECORDS_PER_REINDEX_BATCH,
  AccountRecordReindexQueue,
} from '../../../../../node/data/histories/backlog.js';
import { LIST_BLOCK_LENGTH } from '../../../../../node/data/histories/block-memo.js';
import { Histories, type HistoriesDeps } from '../../../../../node/data/histories/histories.js';
import { HistoryIndexRowsByHidBlock } from '../../../../../node/data/histories/row-blocks.js';
import { computeHistoryStats, getHistoryUpdateTime } from '../../../../../node/data/histories/stats.js';
import { logEntryToRecordPatches } from '../../../../../protocol/account/entries.js';
import { type DraftLogEntry, getWriteStamp } from '../../../../../protocol/account/entry.js';
import type { AccountView, HistoryRecord, JobRecord } from '../../../../../protocol/account/records.js';
import { toBlobSuffix } from '../../../../../protocol/log/blob-size-total.js';
import { formatHybridTime } from '../../../../../protocol/log/hybrid-clock.js';
import { AccountRecordIndex } from '../../../../../protocol/log/record-index.js';
import { packRecordIndexPage, unpackRecordIndexPage } from '../../../../../protocol/log/record-index-page.js';
import { MaterialisedAccountView } from '../../../../../protocol/log/view.js';
import { yieldToEventLoop } from '../../../../../protocol/runtime/clock.js';
import { Listeners } from '../../../../../protocol/runtime/waiting/listeners.js';
import {
  ACCOUNT,
  datasetCreated,
  HISTORY,
  historyCreated,
  jobEnded,
  jobSubmitted,
  manualClock,
  openTestLog,
  removeTestLogs,
  singleFileContent,
  toHexEntityId,
} from '../../../../fixtures/protocol/log/fixture.js';

const HISTORIES = [HISTORY, toHexEntityId(0xb2)];
const BLOBS = ['a', 'b', 'c'].map((letter) => `bafkr4i${letter.repeat(52)}`);
const among = (first: number, count: number) => fc.nat(count - 1).map((number) => toHexEntityId(first + number));
const [dataset, collection, job] = [among(0xc0, 8), among(0xd0, 3), among(0xe0, 3)];
const history = fc.constantFrom(HISTORY, ...HISTORIES);
/** History item numbers, chosen to collide and to fall on both sides of row block boundaries. */
const hid = fc.constantFrom(1, 2, 3, 255, 256, 257, 600, 5000);
const file = fc.nat(2).map((number) => singleFileContent(BLOBS[number] as string, 5 * number));
const deferred = { extension: 'auto', toPosixLines: true, spaceToTab: false, autoDecompress: true };
const content = fc
  .tuple(
    file,
    file,
    fc.constantFrom({}, {}, { state: 'empty' }, { state: 'error', extension: 'bam' }, { deferred, files: [] }),
    fc.boolean(),
  )
  .map(
    ([one, other, more, hasTwo]) =>
      ({ ...one, files: hasTwo ? [...one.files, ...other.files] : one.files, ...more }) as typeof one,
  );
const some = (fields: Record<string, fc.Arbitrary<unknown>>) =>
  fc.record(fields, { requiredKeys: [], noNullPrototype: true }) as fc.Arbitrary<DraftLogEntry['payload']>;
const marks = {
  deleted: fc.boolean(),
  visible: fc.boolean(),
  name: fc.constantFrom('x', 'y\nü'),
  tags: fc.subarray(['a', 'b']),
};
const element = fc.oneof(
  { weight: 3, arbitrary: dataset.map((id) => ({ identifier: id, kind: 'dataset', id })) },
  collection.map((id) => ({ identifier: id, kind: 'collection', id })),
);
const elements = fc.array(element, { maxLength: 2 });
const rank = { epoch: fc.nat(1), attempt: fc.integer({ min: 1, max: 2 }) };
const entry = (type: string, fields: Record<string, fc.Arbitrary<unknown>>, optional = some({})) =>
  fc.tuple(fc.record(fields), optional).map(([must, may]) => ({ type, payload: { ...must, ...may } }) as DraftLogEntry);

const draft: fc.Arbitrary<DraftLogEntry> = fc.oneof(
  fc
    .tuple(dataset, hid, history, content)
    .map(([id, at, history, content]) => datasetCreated(id, at, { history, content })),
  fc
    .tuple(dataset, hid, history, job)
    .map(([id, at, history, job]) => datasetCreated(id, at, { history, job, output: 'out' })),
  fc.tuple(job, dataset).map(([id, output]) => jobSubmitted(id, output)),
  fc.tuple(job, content, fc.record(rank)).map(([id, out, run]) => jobEnded(id, { ...run, outputs: { out } })),
  fc.tuple(job, fc.record(rank)).map(([id, run]) => jobEnded(id, { ...run, state: 'error' })),
  entry('job.started', { id: job, attempt: rank.attempt, executor: fc.constant('a'), startedAt: fc.constant(1) }),
  entry('job.cancelled', { id: job }),
  entry('dataset.updated', { id: dataset }, some(marks)),
  entry(
    'dataset.updated',
    { id: dataset },
    some({
      extension: fc.constantFrom('auto', 'bed'),
      genomeBuild: fc.constant('hg38'),
      annotation: fc.constantFrom('', '', 'z'),
    }),
  ),
  fc
    .tuple(
      dataset,
      hid,
      content,
      job,
      some({ output: fc.constant('out'), copiedFrom: dataset, firstOriginal: dataset, made: fc.record(rank) }),
    )
    .map(([id, at, content, job, more]) => datasetCreated(id, at, { content, job, ...more })),
  entry('dataset.purged', { id: dataset }),
  entry('dataset.files', { id: dataset, part: fc.nat(1), ...rank, files: content.map(({ files }) => files) }),
  entry('item.hid', { kind: fc.constant('dataset'), id: dataset, hid }),
  entry('item.hid', { kind: fc.constant('collection'), id: collection, hid }),
  entry(
    'collection.created',
    {
      id: collection,
      history,
      hid,
      elements,
      name: marks.name,
      collectionType: fc.constant('list'),
      createdAt: fc.nat(3),
    },
    fc.oneof(some({ job, implicit: fc.boolean(), discovered: fc.boolean() }), some({ parent: collection })),
  ),
  entry('collection.elements', { id: collection, part: fc.nat(1), ...rank, elements }),
  entry('collection.updated', { id: collection }, some(marks)),
);

const START = manualClock().ms;
const STEP_MS = 1000;
const filter = fc.oneof(
  fc.tuple(fc.constantFrom('deleted', 'visible', 'purged'), fc.constantFrom('true', 'false', 'any')),
  fc.tuple(fc.constantFrom('hid-ge', 'hid-gt', 'hid-le', 'hid-lt', 'hid-eq'), hid.map(String)),
  fc.tuple(
    fc.constantFrom('update_time-ge', 'update_time-gt'),
    fc.nat(60).map((steps) => new Date(START + steps * STEP_MS).toISOString()),
  ),
  fc.tuple(fc.constant('state'), fc.constantFrom('ok', 'error', 'new', 'paused', 'running')),
  fc.constantFrom<[string, string]>(['name-contains', 'x'], ['history_content_type', 'dataset']),
);
const query: fc.Arbitrary<HistoryContentsQuery> = fc
  .tuple(
    fc.array(filter, { maxLength: 2 }),
    fc.record(
      {
        order: fc.constantFrom('hid', 'hid-asc', 'hid-dsc,name', 'name', 'update_time'),
        offset: fc.nat(3),
        limit: fc.nat(4),
        visible: fc.boolean(),
      },
      { requiredKeys: [] },
    ),
  )
  .map(([filters, rest]) => ({ q: filters.map(([name]) => name), qv: filters.map(([, value]) => value), ...rest }));

type Step =
  | { draft: DraftLogEntry; written: number }
  | { job: string; state: InMemoryActiveJobState['state'] | 'forgotten' }
  | { lost: string[] }
  | { history: string; query: HistoryContentsQuery };

const step: fc.Arbitrary<Step> = fc.oneof(
  // An entry's write time is independent of its arrival order, as in a merge.
  { weight: 6, arbitrary: fc.record({ draft, written: fc.nat(100).map((ms) => (ms === 50 ? 3_600_000 : ms)) }) },
  { weight: 2, arbitrary: fc.record({ job, state: fc.constantFrom('waiting', 'running', 'paused', 'forgotten') }) },
  { weight: 1, arbitrary: fc.record({ lost: fc.subarray(BLOBS) }) },
  { weight: 2, arbitrary: fc.record({ history, query }) },
);

function createFixture() {
  const clock = manualClock();
  const view = new MaterialisedAccountView(ACCOUNT);
  const locals = new Map<string, InMemoryActiveJobState>();
  const changes = new Listeners<{ account: string; job: string; state: JobState }>();
  const forgotten = new Listeners<{ account: string; job: string }>();
  let lost = new Set<string>();
  const lose = (blobs: string[]) => {
    lost = new Set(blobs.map(toBlobSuffix));
  };
  const activity = new UnloggedJobStateChangeTracker({
    clock,
    missingFiles: { isLost: (blob) => lost.has(toBlobSuffix(blob)), lostSuffixes: () => lost },
    jobs: {
      local: (id) => locals.get(id),
      onChange: (listener) => changes.add(listener),
      onForgotten: (listener) => forgotten.add(listener),
    },
  });
  /** A `LiveJobStates` without change notifications, which forces every query to do a full scan. */
  const scanning: LiveJobStates = {
    local: (id) => activity.local(id),
    touchedAt: (id) => activity.touchedAt(id),
    isLost: (blob) => activity.isLost(blob),
    lostSuffixes: () => activity.lostSuffixes(),
  };
  const apply = ({ type, payload }: DraftLogEntry, written: number) => {
    const stamp = getWriteStamp({ time: formatHybridTime(START + written, 0), writer: toHexEntityId(1) });
    for (const patch of logEntryToRecordPatches(type, payload)) view.apply(patch, stamp, clock.ms);
    if (type !== 'job.outcome') return;
    locals.delete(String(payload.id));
    changes.tell({ account: ACCOUNT, job: String(payload.id), state: 'ok' });
  };
  const move = (id: string, state: InMemoryActiveJobState['state'] | 'forgotten') => {
    const record = view.get('job', id);
    if (record === undefined || record.outcome) return;
    if (state === 'forgotten') {
      locals.delete(id);
      forgotten.tell({ account: ACCOUNT, job: id });
      return;
    }
    locals.set(id, { state, reason: 'why' });
    changes.tell({ account: ACCOUNT, job: id, state });
  };
  for (const id of HISTORIES) apply(historyCreated(id), 0);
  const times = new Map<string, number>();
  /** Returns the view as a restarted node would open it, from packed index pages. */
  const reopen = () => {
    const { index, times: changed } = view.takeNews();
    for (const [name, time] of changed) times.set(name, time);
    const outlines = new AccountRecordIndex();
    for (const kind of ['history', 'dataset', 'collection', 'job']) {
      outlines.load(kind, unpackRecordIndexPage(packRecordIndexPage(index.entriesOf(kind))) ?? []);
    }
    const read = (kind: string, id: string) => view.storedOf(kind, id) ?? expect.unreachable();
    return MaterialisedAccountView.stored(ACCOUNT, { outlines, times, read });
  };
  return { clock, view, activity, walking: scanning, apply, move, lose, reopen };
}

const withoutSummaries = (view: AccountView): AccountView => Object.create(view, { summaryOf: { value: undefined } });

/** Compares every field of the index rows with the records, since any of them can be filtered by. */
function expectRowsOfRecords(view: AccountView, id: string, activity: LiveJobStates) {
  const rows = getHistoryIndexes(view, activity)?.of(id).now().blocks.matching(compileHistoryContentsQuery({})) ?? [];
  const items = getHistoryItems(withoutSummaries(view), id, activity);
  expect(rows).toHaveLength(items.length);
  for (const expected of items.map(toHistoryIndexRow)) {
    // No filter reads the deprecated `files`, which only rows from records have.
    const fields = Object.keys(expected).filter((field) => field !== 'facts' && field !== 'files');
    const read = (row: object = {}) =>
      fields.map((field) => [field, [Reflect.get(row, field) ?? ''].flat().sort().join()]);
    expect(read(rows.find((row) => row.id === expected.id))).toEqual(read(expected));
  }
  const sum = (counts: object) => Object.values(counts).reduce((a, b) => a + b, 0);
  for (const record of view.list('collection')) {
    const { population, job, jobs, states } = getComputedCollectionState(view, record, activity);
    const producers = [...getProducingJobIds(view, record)].flatMap((one) => view.get('job', one) ?? []);
    expect([population, job, sum(jobs)]).toEqual([getPopulatedState(view, record), producers[0], producers.length]);
    expect(sum(states)).toBe([...iterateCollectionDatasets(view, record)].length);
  }
}

function expectAgreement(
  { view, activity, walking, reopen }: ReturnType<typeof createFixture>,
  id: string,
  query: HistoryContentsQuery,
) {
  const record = view.get('history', id) as HistoryRecord;
  const read = (view: AccountView, by: LiveJobStates) => {
    const changedAt = getHistoryUpdateTime(view, record, by);
    const { idRuns: _, ids, readState, ...counts } = computeHistoryStats(view, record, by);
    const stats = { ...counts, state: readState() };
    const lists = [
      listHistoryItems(view, [id], query, by),
      listHistoryItems(view, [id], {}, by),
      listHistoryItems(view, HISTORIES, query, by),
    ];
    return { changedAt, stats, lists, ids: Object.entries(ids).map(([state, all]) => [state, all.toSorted()]) };
  };
  const reopened = reopen();
  for (const one of [view, reopened]) expect(read(one, activity)).toEqual(read(withoutSummaries(one), walking));
  expectRowsOfRecords(reopened, id, activity);
  const hids = getHistoryItems(view, id, walking).map(({ hid }) => hid);
  for (const [first, last] of [
    [1, 1],
    [2, 3],
    [4, 255],
  ] as const) {
    expect(view.areHidsFree(id, first, last)).toBe(hids.every((hid) => hid < first || hid > last));
  }

  const state = (one: JobRecord) => getJobState(one, activity.local(one.id));
  for (const orderBy of ['create_time', 'update_time'] as const) {
    const all = [...view.list('job')].sort(compareJobsNewestFirst(orderBy));
    const select = (more: Partial<JobQuery>) => selectJobs(view, { orderBy, ...more }, state);
    expect(select({ offset: 1, limit: 1 })).toEqual(all.slice(1, 2));
    expect(select({ history: id })).toEqual(all.filter(({ history }) => history === id));
    expect(select({ states: ['ok', 'new'] })).toEqual(all.filter((one) => ['ok', 'new'].includes(state(one))));
  }
  expect(view.openJobs()).toEqual([...view.list('job')].filter(({ outcome }) => outcome === undefined));
}

it('totals, pages and job lists match a full scan, whenever they are read', async () => {
  await fc.assert(
    fc.property(fc.array(step, { minLength: 30, maxLength: 70 }), (steps) => {
      const all = createFixture();
      for (const one of steps) {
        all.clock.ms += STEP_MS;
        if ('draft' in one) all.apply(one.draft, one.written);
        else if ('job' in one) all.move(one.job, one.state);
        else if ('lost' in one) all.lose(one.lost);
        else expectAgreement(all, one.history, one.query);
      }
      for (const id of HISTORIES) expectAgreement(all, id, {});
    }),
    { seed: 50, numRuns: 150 },
  );
});

it('the remembered blocks of a long collection give the state of a full scan, whatever changes', async () => {
  const [long, running] = [toHexEntityId(0xf0), toHexEntityId(0xf1)];
  // Each block has few distinct elements, so that most changes leave another block as it is.
  const blocks = fc.array(fc.array(element, { minLength: 1, maxLength: 2 }), { minLength: 2, maxLength: 4 });
  const fields = fc.oneof(some({ job, discovered: fc.boolean() }), fc.constant({ implicit: true }));
  await fc.assert(
    fc.property(blocks, fields, fc.array(step, { minLength: 30, maxLength: 70 }), (blocks, fields, steps) => {
      const { clock, view, activity, walking, apply, move, lose } = createFixture();
      const elements = blocks.flatMap((few) =>
        Array.from({ length: LIST_BLOCK_LENGTH }, (_, at) => few[at % few.length]),
      );
      const payload = { id: long, history: HISTORY, hid: 1, name: 'x', collectionType: 'list', createdAt: 1, elements };
      apply({ type: 'collection.created', payload: { ...payload, ...fields } } as DraftLogEntry, 0);
      apply(jobSubmitted(running, running), 0);
      for (const one of steps) {
        clock.ms += STEP_MS;
        if ('draft' in one) apply(one.draft, one.written);
        else if ('job' in one) move(one.job, one.state);
        else if ('lost' in one) lose(one.lost);
        const record = view.get('collection', long) ?? expect.unreachable();
        const state = getComputedCollectionState(view, record, activity);
        expect(state).toEqual(getComputedCollectionState(view, record, walking));
        expect(state.population).toEqual(getPopulatedState(view, record));
      }
    }),
    { seed: 50, numRuns: 60 },
  );
});

it('rows show the job of a copy’s original, and the times that replace those of a wrong clock', () => {
  const { clock, activity, apply, reopen } = createFixture();
  const [job, original, copy, early, late] = [1, 2, 3, 4, 5].map(toHexEntityId) as [
    string,
    string,
    string,
    string,
    string,
  ];
  const content = singleFileContent('a-blob');
  apply(datasetCreated(copy, 2, { content, copiedFrom: original }), 1);
  apply(datasetCreated(early, 3, { content }), 1_000_000);
  clock.ms += STEP_MS;
  for (const one of [
    jobSubmitted(job, original),
    datasetCreated(original, 1, { job, output: 'out' }),
    jobEnded(job, {}),
  ])
    apply(one, 2);
  clock.ms += 9_000_000;
  apply(datasetCreated(late, 4, { content }), 3);
  const view = reopen();
  view.shownTimes.reset(START + 2_000_000);
  expectRowsOfRecords(view, HISTORY, activity);
});

it('a dataset with a lost file counts as failed until the file returns, also for a reader', () => {
  const { view, activity, apply, lose } = createFixture();
  const [kept, lost, list] = [0xc0, 0xc1, 0xd0].map(toHexEntityId) as [string, string, string];
  for (const [index, id] of [kept, lost].entries())
    apply(datasetCreated(id, index + 1, { content: singleFileContent(BLOBS[index] as string, 5) }), 1);
  const elements = [kept, lost].map((id) => ({ identifier: id, kind: 'dataset', id }));
  const payload = { id: list, history: HISTORY, hid: 3, name: 'list', collectionType: 'list', createdAt: 1, elements };
  apply({ type: 'collection.created', payload }, 2);
  const reader: AccountView = Object.create(view, { unfiltered: { value: view } });
  const read = (by: AccountView) => ({
    ids: computeHistoryStats(by, view.get('history', HISTORY) as HistoryRecord, activity).ids,
    ok: listHistoryItems(by, [HISTORY], { q: ['state'], qv: ['ok'] }, activity).items.map(({ id }) => id),
    list: listHistoryItems(by, [HISTORY], { ids: [list] }, activity).items[0],
  });
  const intact = { ids: { ok: [kept, lost] }, ok: [kept, lost, list], list: { states: { ok: 2 } } };
  const damaged = { ids: { ok: [kept], error: [lost] }, ok: [kept], list: { states: { ok: 1, error: 1 } } };
  for (const expected of [intact, damaged, intact]) {
    lose(expected === damaged ? [BLOBS[1] as string] : []);
    expect([read(view), read(reader)]).toMatchObject([expected, expected]);
  }

  // Only the first read after a change looks at the rows' files.
  const blobs = vi.spyOn(SummarisedDatasetRow.prototype, 'blobs', 'get');
  onTestFinished(() => blobs.mockRestore());
  read(view);
  expect(blobs).not.toHaveBeenCalled();
});

it('history stats do not collect ids until the ids are read', async () => {
  onTestFinished(removeTestLogs);
  const { view, activity, clock, apply } = createFixture();
  apply(datasetCreated(toHexEntityId(0xc0), 1, { content: singleFileContent('a-blob') }), 1);
  const histories = new Histories({
    log: (await openTestLog()).log,
    ids: { next: () => '' },
    clock,
    activity,
  } as unknown as HistoriesDeps);
  const idRuns = vi.spyOn(HistoryIndexRowsByHidBlock.prototype, 'idRuns');
  onTestFinished(() => idRuns.mockRestore());
  const stats = histories.stats(view, view.get('history', HISTORY) as HistoryRecord);
  expect([stats.count, idRuns.mock.calls]).toEqual([1, []]);
  expect(stats.ids).toEqual({ ok: [toHexEntityId(0xc0)] });
});

it('`related` finds an item, its inputs and the items derived from it', async () => {
  const { view, activity, apply } = createFixture();
  apply(datasetCreated(toHexEntityId(0xc1), 1), 1);
  for (const hid of [2, 3, 4]) {
    const { type, payload } = jobSubmitted(toHexEntityId(0xe0 + hid), toHexEntityId(0xc0 + hid));
    apply(
      { type, payload: { ...payload, inputs: { in: [{ kind: 'dataset', id: toHexEntityId(0xc0 + hid - 1) }] } } },
      hid,
    );
    apply(datasetCreated(toHexEntityId(0xc0 + hid), hid, { job: toHexEntityId(0xe0 + hid), output: 'out' }), hid);
  }
  const hids = async (query: HistoryContentsQuery) =>
    Array.from((await listHistoryItemsLazily(view, [HISTORY], query, activity)).items, ({ hid }) => hid);
  expect(await hids({ q: ['related'], qv: ['2'] })).toEqual([1, 2, 3]);
  expect(await hids({ q: ['hid-gt', 'related-eq'], qv: ['2', '3'], order: 'name,hid-dsc' })).toHaveLength(2);
});

it('indexes built in batches include changes made between batches', () => {
  const [one, other] = HISTORIES as [string, string];
  const outline = (number: number, history: string) => ({
    id: toHexEntityId(number),
    history,
    from: [`job/${history}`],
  });
  const outlines = new AccountRecordIndex();
  outlines.load(
    'dataset',
    Array.from({ length: 5000 }, (_, number) => outline(number, one)),
  );
  const moved: string[] = [];
  for (let piece = 0; outlines.indexSome(2000); piece++) {
    for (const number of [piece, 4999 - piece, 5000 + piece]) {
      outlines.set('dataset', outline(number, other));
      moved.push(toHexEntityId(number));
    }
  }
  // The unpurged datasets, the dependency index and the blob counts have two pauses each.
  expect(moved).toHaveLength(18);
  expect(outlines.unpurged.dataset.list()).toHaveLength(5006);
  expect(new Set(outlines.histories.idsIn(other, 'dataset'))).toEqual(new Set(moved));
  expect(new Set(outlines.derivedFrom(`job/${other}`))).toEqual(new Set(moved.map((id) => `dataset/${id}`)));
  expect([outlines.histories.idsIn(one, 'dataset').length, [...outlines.derivedFrom(`job/${one}`)].length]).toEqual([
    4988, 4988,
  ]);
});

it('a backlog runs one batch per tick for all waiters, and resolves even while it keeps growing', async () => {
  let [added, seen, most] = [0, 0, 0];
  const ids = new Set<string>();
  const add = (count: number) => {
    for (let left = count; left > 0; left--) ids.add(String(added++));
  };
  add(5 * ACCOUNT_RECORDS_PER_REINDEX_BATCH);
  const backlog = new AccountRecordReindexQueue([{ ids, look: () => seen++ }]);
  let isOver = false;
  const waiting = Promise.all([backlog.shorten(), backlog.shorten()]).then(() => {
    isOver = true;
  });
  for (let turn = 0; turn < 10 && !isOver; turn++) {
    const before = seen;
    await yieldToEventLoop();
    most = Math.max(most, seen - before);
    add(2 * ACCOUNT_RECORDS_PER_REINDEX_BATCH);
  }
  expect({ isOver, most }).toEqual({ isOver: true, most: ACCOUNT_RECORDS_PER_REINDEX_BATCH });
  await waiting;
});

it('a record that could not be read is retried', async () => {
  const ids = new Set(Array.from({ length: 2 * ACCOUNT_RECORDS_PER_REINDEX_BATCH }, (_, number) => String(number)));
  const seen = new Set<string>();
  let isBroken = true;
  const look = (id: string) => {
    if (isBroken && id === '7') throw new Error('the disk fails');
    seen.add(id);
  };
  const backlog = new AccountRecordReindexQueue([{ ids, look }]);
  await expect(backlog.shorten()).rejects.toThrow('the disk fails');
  isBroken = false;
  await backlog.shorten();
  backlog.clear();
  expect(seen.size).toBe(2 * ACCOUNT_RECORDS_PER_REINDEX_BATCH);
});
