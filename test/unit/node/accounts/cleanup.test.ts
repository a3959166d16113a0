import { describe, expect, it } from 'vitest';
import { RunningTime, takeReading } from '../../../../node/accounts/cleanup/counted-time.js';
import { surveyAccount } from '../../../../node/accounts/cleanup/survey.js';
import { logEntryToRecordPatches } from '../../../../protocol/account/entries.js';
import type { JsonObject } from '../../../../protocol/account/entry.js';
import { deriveImportedId } from '../../../../protocol/account/imported-ids.js';
import { formatHybridTime } from '../../../../protocol/log/hybrid-clock.js';
import { MaterialisedAccountView } from '../../../../protocol/log/view.js';
import { runAtOnce } from '../../../../protocol/runtime/event-loop-yielder.js';
import { LAST_WRITE_BATCH_MARKER_KEY } from '../../../../protocol/runtime/store/batch-mark.js';
import { noteReleaseStart } from '../../../../protocol/runtime/store/older-run.js';
import { ManualClock } from '../../../support/manual-clock.js';
import { MemoryStore } from '../../../support/memory-store.js';

type Entry = [type: string, payload: JsonObject];
const toId = (digit: string) => digit.repeat(16);
const [ADA, HISTORY, OTHER, LIVE, DELETED] = [toId('a'), toId('1'), toId('2'), toId('3'), toId('4')];
const [X, Y] = [toId('5'), toId('6')];
const SETTING = { version: X, periodMs: 10_000, noticeMs: 5000, setAt: 0 };
const PART = { id: Y, part: 0, epoch: 0, attempt: 0 };
const ITEM = { kind: 'dataset', id: DELETED };
const DATASET = { history: HISTORY, hid: 1, uuid: '', extension: 'txt' };
const JOB: Entry = [
  'job.submitted',
  { id: X, tool: 'cat1', toolVersion: '1', history: OTHER, params: {}, inputs: { input: [ITEM] }, outputs: {} },
];
const page = (id: string): Entry[] => [
  ['page.created', { id: X }],
  ['page.revised', { id: Y, page: X, format: 'markdown', parts: 1 }],
  ['page.text', { ...PART, text: `history_dataset_display(history_dataset_id=${id})` }],
];
const collection = (history: string): Entry => [
  'collection.created',
  { id: X, history, hid: 3, collectionType: 'list', elements: [{ ...ITEM, identifier: 'a' }] },
];

/** Surveys a history with a live and a deleted dataset, after further entries. */
function survey(...more: Entry[]) {
  const view = new MaterialisedAccountView(ADA);
  const entries: Entry[] = [
    ['account.created', { id: ADA, email: 'ada@example.org', username: 'ada', passwordHash: '' }],
    ['history.created', { id: HISTORY }],
    ['history.created', { id: OTHER }],
    ['dataset.created', { ...DATASET, id: LIVE }],
    ['dataset.created', { ...DATASET, id: DELETED, deleted: true }],
    ...more,
  ];
  for (const [index, [type, payload]] of entries.entries()) {
    const patches = logEntryToRecordPatches(type, { createdAt: 1, name: 'name', title: 'title', ...payload });
    expect(patches, type).not.toEqual([]);
    for (const patch of patches) view.apply(patch, formatHybridTime(index + 1, 0) + ADA, index + 1);
  }
  const rules = { 'purge-deleted': SETTING, 'expire-unused': SETTING };
  const { candidates } = runAtOnce(surveyAccount(view, rules, undefined, () => ({ default: ITEM })));
  return new Map(candidates.filter(({ id }) => id !== OTHER).map(({ id, state }) => [id, state]));
}

describe('exemptions', () => {
  const flag = (name: string, value: boolean): Entry => ['history.updated', { id: HISTORY, [name]: value }];
  const deletion = (kind: string): Entry => [`${kind}.updated`, { id: X, deleted: true }];
  const importing = (isReadOnly: boolean): Entry => ['account.imported', { id: ADA, server: X, isReadOnly }];
  const sharing = (value: string | null): Entry => ['history.shared', { id: HISTORY, with: { [X]: value } }];
  const run = { id: X, workflow: Y, version: Y, history: OTHER, inputs: { 0: ITEM } };
  const includes = { includeFiles: true, includeDeleted: true, includeHidden: true };
  const request = { id: X, of: 'history', item: HISTORY, uri: '', format: 'tar', origin: '', ...includes };
  const chart: Entry = ['visualization.revised', { id: Y, visualization: X, config: { dataset_id: DELETED } }];
  const version: Entry = ['workflow.revised', { id: Y, workflow: X, steps: 1, parts: 1 }];

  it.each<[string, Entry[], Entry]>([
    ['publishing', [flag('published', true)], flag('published', false)],
    ['a link', [flag('importable', true)], flag('importable', false)],
    ['archiving', [flag('archived', true)], flag('archived', false)],
    ['sharing', [sharing(X)], sharing(null)],
    ['an import', [importing(true)], importing(false)],
    ['a job', [JOB], ['job.cancelled', { id: X }]],
    ['a workflow run', [['invocation.created', run]], ['invocation.ended', { id: X, state: 'failed', endedAt: 1 }]],
    ['an export', [['export.requested', request]], ['export.ended', { id: X, state: 'ok', endedAt: 1 }]],
    ['a page', page(DELETED), deletion('page')],
    ['an escaped link in a page', page(`%22${DELETED}%22`), deletion('page')],
    ['a visualisation', [['visualization.created', { id: X, type: 'chart' }], chart], deletion('visualization')],
    ['a workflow', [['workflow.created', { id: X }], version], deletion('workflow')],
    ['a collection in another history', [collection(OTHER)], deletion('collection')],
  ])('%s keeps the dataset and its history, deleted or not, while it lasts', (_name, entries, end) => {
    expect(survey(...entries).size).toBe(0);
    expect(survey(...entries, flag('deleted', true)).size).toBe(0);
    expect([...survey(...entries, end).keys()]).toEqual([HISTORY, DELETED]);
  });

  it('cover a deleted dataset for as long as its own permissions let others read it', () => {
    const grant: Entry = ['dataset.updated', { id: DELETED, access: [X], grants: true }];
    expect([survey(grant).size, survey(grant, flag('deleted', true)).size]).toEqual([0, 2]);
  });

  it('of a whole account are followed by new periods, although no review has seen them', () => {
    const disabling = (deleted: boolean): Entry => ['account.updated', { id: ADA, deleted }];
    for (const set of [importing, disabling]) {
      const states = [...survey().values(), ...survey(set(true), set(false)).values()];
      expect(new Set(states).size).toBe(4);
    }
  });

  it("follow an imported server's ids", () => {
    const id = deriveImportedId(X, 'history', Y + Y);
    const imported: Entry[] = [importing(false), ['history.created', { id }]];
    expect([survey(...imported).has(id), survey(...imported, ...page(Y + Y)).has(id)]).toEqual([true, false]);
  });

  it('extend no further than needed, and cover libraries', () => {
    expect([...survey(collection(HISTORY)).keys()]).toEqual([HISTORY]);
    expect([...survey(...page(LIVE)).keys()]).toEqual([DELETED]);
    expect([...survey(['dataset.updated', { id: LIVE, access: [X], grants: true }]).keys()]).toEqual([DELETED]);
    expect(survey(['dataset.updated', { id: LIVE, access: [ADA], grants: true }]).size).toBe(2);
    expect(survey(['dataset.created', { ...DATASET, id: X, history: Y, deleted: true }]).has(X)).toBe(false);
  });
});

describe('a deleted history with an unfinished job', () => {
  const deleted: Entry = ['history.updated', { id: HISTORY, deleted: true }];
  const [OUTPUT, NEXT] = [toId('7'), toId('8')];
  const job = (id: string, input: string, history = HISTORY): Entry => [
    'job.submitted',
    { ...JOB[1], id, history, params: { input }, inputs: { input: [{ kind: 'dataset', id: input }] } },
  ];
  const output = (history: string, id = OUTPUT): Entry => [
    'dataset.created',
    { ...DATASET, id, history, job: X, output: 'out' },
  ];

  it.each<[string, Entry[], boolean]>([
    ['is paused', [job(X, DELETED)], true],
    ['waits for a paused one', [job(X, DELETED), output(HISTORY), job(Y, OUTPUT)], true],
    ['can run', [job(X, LIVE)], false],
    [
      'has started',
      [job(X, DELETED), ['job.started', { id: X, attempt: 1, epoch: 0, executor: 'a', startedAt: 1 }]],
      false,
    ],
    ['is paused, with a copy of its output elsewhere', [job(X, DELETED), output(HISTORY), output(OTHER, NEXT)], false],
    ['is paused, and awaited elsewhere', [job(X, DELETED), output(HISTORY), job(Y, OUTPUT, OTHER)], false],
  ])('that %s', (_name, entries, isPurged) => {
    expect(survey(...entries, deleted).has(HISTORY)).toBe(isPurged);
    expect(survey(...entries).has(HISTORY)).toBe(false);
  });
});

it('an expired history is no candidate once the log shows a later job or use', () => {
  const expiry: Entry[] = [
    ['history.updated', { id: HISTORY, deleted: true }],
    ['cleanup.applied', { rule: 'expire-unused', periodMs: 10_000, histories: [HISTORY], datasets: [] }],
  ];
  const uses: Entry[][] = [[JOB, ['job.cancelled', { id: X }]], [['cleanup.used', { id: HISTORY, usedAt: 0 }]]];
  for (const use of uses) {
    expect(survey(...use, ...expiry).has(HISTORY)).toBe(true);
    expect(survey(...expiry, ...use).has(HISTORY)).toBe(false);
    expect(survey(...expiry.slice(0, 1), ...use).has(HISTORY)).toBe(true);
  }
});

it('a change, a use, a copy and a job input restart the period of a history, but a purge by the other rule does not', () => {
  const isRestarted = (...entries: Entry[]) => survey(...entries).get(HISTORY) !== survey().get(HISTORY);
  expect(isRestarted(['dataset.updated', { id: LIVE }])).toBe(true);
  expect(isRestarted(['cleanup.used', { id: HISTORY, usedAt: 0 }])).toBe(true);
  expect(isRestarted(['dataset.created', { ...DATASET, id: X, history: OTHER, copiedFrom: LIVE }])).toBe(true);
  expect(isRestarted(JOB, ['job.cancelled', { id: X }])).toBe(true);
  expect(isRestarted(['dataset.purged', { id: DELETED }])).toBe(false);
});

it('a move keeps the periods, unless an older version may have recorded no use; a restore restarts them', () => {
  const home = { epoch: 1, node: 'a', storeId: 'a', tracksUse: true, isLockedOut: false };
  const time = { savedMs: 0, currentMs: 0 };
  const listKept = (before: object, after: object) => {
    const last = { ...takeReading(undefined, home, time), ...before };
    const { starts } = takeReading(last, { ...home, ...after }, time);
    return (['purge-deleted', 'expire-unused'] as const).filter((rule) => starts[rule] === last.starts[rule]);
  };
  expect(listKept({}, { epoch: 2, node: 'b', storeId: 'b' })).toHaveLength(2);
  expect(listKept({ isMixed: true }, {})).toHaveLength(2);
  expect(listKept({ isMixed: true }, { epoch: 3 })).toEqual(['purge-deleted']);
  expect(listKept({}, { storeId: 'restored' })).toEqual([]);
  expect(listKept({}, { olderRun: 0 })).toHaveLength(2);
  expect(listKept({ olderRun: 4 }, { olderRun: 4, epoch: 2 })).toHaveLength(2);
  expect(listKept({ olderRun: 4 }, { olderRun: 0, epoch: 2, node: 'b', storeId: 'b' })).toHaveLength(2);
  for (const epoch of [1, 2]) expect(listKept({ olderRun: 0 }, { olderRun: 4, epoch })).toEqual(['purge-deleted']);
});

it('the running time leaves out a suspension, and the time between two processes', async () => {
  const deps = { store: new MemoryStore(), clock: new ManualClock() };
  for (const expected of [1000, 2000]) {
    const time = new RunningTime(deps);
    await time.load();
    for (const _ of [1, 2]) {
      await deps.clock.advance(1_000_000);
      await time.advance(1000, ['silent']);
    }
    expect([time.savedMs, time.unconfirmedMs]).toEqual([expected, expected]);
  }
});

it.each([
  ['0.5.0', 'a-1.mcx3', 0],
  ['0.4.0', 'a-1.', 3],
])('a start notices every downgrade, and whether the first upgrade is from %s', async (_from, marker, first) => {
  const store = new MemoryStore();
  await store.commit([{ ...LAST_WRITE_BATCH_MARKER_KEY, value: marker }]);
  const found: number[] = [];
  // The second start fails before it is counted, and an older release starts between the third and the fourth.
  for (const boot of [3, 4, 4, 6, 7]) found.push(await noteReleaseStart(store, boot));
  expect(found).toEqual([first, first, first, 6, 6]);
});
