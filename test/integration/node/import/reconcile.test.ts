import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { splitLongFileLists } from '../../../../node/data/datasets/content-files.js';
import { reconcileDrafts } from '../../../../node/import/reconcile.js';
import type { DraftLogEntry, JsonObject } from '../../../../protocol/account/entry.js';
import { type AccountView, type DatasetRecord, getDatasetContent } from '../../../../protocol/account/records.js';
import { closeTestApis, openTestApi, type TestApi } from '../../../fixtures/node/api/data-api.js';

const [ACCOUNT, HISTORY, ITEM, READER, OTHER] = ['a', 'b', 'c', 'd', 'e'].map((digit) => digit.repeat(16)) as [
  string,
  string,
  string,
  string,
  string,
];
const blob = (letter: string) => `bafkr4i${letter.repeat(52)}`;
const draft = (type: string, payload: JsonObject): DraftLogEntry => ({ type, payload: { id: ITEM, ...payload } });
const history = (fields: JsonObject) =>
  draft('history.created', { id: HISTORY, createdAt: 1, name: 'h', deleted: false, ...fields });
const content = (letter: string, extras = 0, more: JsonObject = {}) => ({
  ...{ state: 'ok', extension: 'txt', size: 5, peek: '', blurb: '', info: '', metadata: {}, ...more },
  files: [
    { role: 'primary', path: '', blob: blob(letter), size: 5 },
    ...Array.from({ length: extras }, (_, index) => ({ role: 'extra', path: `${index}`, blob: blob('z'), size: 1 })),
  ],
});
const dataset = (fields: JsonObject) =>
  draft('dataset.created', {
    history: HISTORY,
    hid: 1,
    uuid: 'u',
    createdAt: 1,
    name: 'd',
    extension: 'txt',
    ...fields,
  });

let api: TestApi;
let view: AccountView;
beforeEach(async () => {
  api = await openTestApi();
});
afterEach(closeTestApis);

/** Applies the drafts twice, of which the second time must append nothing. Returns the entries of the first. */
async function reconcile(...drafts: DraftLogEntry[]) {
  const append = () => api.core.log.append(ACCOUNT, (now) => reconcileDrafts(now, drafts, 1));
  const first = await append();
  expect((await append()).entries).toEqual([]);
  view = first.view;
  return first.entries.map(({ type, payload }) => ({ type, payload }));
}

describe('reconciling drafts', () => {
  it('keeps the stamps of unchanged sharing', async () => {
    const sharing = (more: JsonObject) => draft('history.shared', { id: HISTORY, with: { [READER]: READER, ...more } });
    const publish = draft('history.updated', { id: HISTORY, published: true });
    await reconcile(history({ published: false }), publish, sharing({ [OTHER]: OTHER }));
    expect(await reconcile(history({ published: false, name: 'new' }), publish, sharing({ [OTHER]: null }))).toEqual([
      { type: 'history.updated', payload: { id: HISTORY, name: 'new' } },
      { type: 'history.shared', payload: { id: HISTORY, with: { [OTHER]: null } } },
    ]);
  });

  it('does not mark an item as shared by withdrawing what was never given', async () => {
    await reconcile(history({}));
    expect(await reconcile(draft('history.shared', { id: HISTORY, with: { [READER]: null } }))).toEqual([]);
  });

  it.each<JsonObject>([{}, { made: { epoch: 0, attempt: 0 } }])(
    'restates the content for older versions when only the control changes, with %j',
    async (rank) => {
      const control = { original: OTHER, owner: OTHER, access: [[READER]], manage: [] };
      const copy = (fields: JsonObject) => dataset({ content: content('a'), ...rank, ...fields });
      const ranked = (attempt: number) => (rank.made ? { made: { epoch: 0, attempt } } : {});
      await reconcile(copy({}));
      expect(await reconcile(copy({ control }))).toMatchObject([
        { payload: { content: { state: 'error', files: [] }, guarded: { content: content('a') }, ...ranked(1) } },
      ]);
      expect(await reconcile(copy({ control: null }))).toMatchObject([
        { payload: { content: content('a'), ...ranked(2) } },
      ]);
    },
  );

  it('changes the roles of a dataset without making them a grant', async () => {
    await reconcile(dataset({ access: [READER], job: OTHER }));
    await reconcile(dataset({ access: [OTHER], job: OTHER }));
    expect(view.get('dataset', ITEM)).toMatchObject({ access: [OTHER] });
    expect(view.get('dataset', ITEM)?.grants).toBeUndefined();
    expect(view.stampOf?.('dataset', ITEM, 'job')).toBe(view.stampOf?.('dataset', ITEM));
  });

  it('keeps needs, totals and numbers right when a creation is repeated', async () => {
    await reconcile(history({}), dataset({ content: content('a') }));
    await reconcile(dataset({ hid: 7, content: content('b', 1) }));
    const { needs, census } = api.core.log;
    expect([(await needs.of(blob('a'))).neededBy.size, (await needs.of(blob('b'))).neededBy.size]).toEqual([0, 1]);
    expect((await census.of(ACCOUNT)).tally).toMatchObject({ datasets: 1, bytes: 6 });
    expect([view.nextHid(HISTORY), view.areHidsFree?.(HISTORY, 1, 6)]).toEqual([8, true]);
    expect(view.summaryOf?.('dataset', ITEM)).toMatchObject({ hid: 7 });
  });

  it('lets a list of files grow and shrink', async () => {
    for (const extras of [2, 2500, 70, 3, 0, 60]) {
      await reconcile(...splitLongFileLists([dataset({ content: content('a', extras) })]));
      expect(getDatasetContent(view, view.get('dataset', ITEM) as DatasetRecord)?.files).toHaveLength(extras + 1);
    }
  });

  it('lets the elements of a collection grow and shrink', async () => {
    const element = (identifier: string) => ({ identifier, kind: 'dataset', id: OTHER });
    const created = {
      history: HISTORY,
      hid: 1,
      name: 'c',
      collectionType: 'list',
      createdAt: 1,
      elements: [element('a')],
    };
    for (const names of [['b', 'c'], ['x'], [], ['y', 'z']]) {
      await reconcile(
        draft('collection.created', created),
        ...names.map((name, part) =>
          draft('collection.elements', { part, epoch: 0, attempt: 0, elements: [element(name)] }),
        ),
      );
      expect(view.get('collection', ITEM)?.elements.map(({ identifier }) => identifier)).toEqual(['a', ...names]);
    }
  });

  it('replaces the outcome of a job, and compares sealed values in clear', async () => {
    const params = { url: 'https://user:password@example.org/file' };
    const job = draft('job.submitted', {
      tool: 't',
      toolVersion: '1',
      history: HISTORY,
      params,
      inputs: {},
      outputs: {},
      createdAt: 1,
    });
    const run = {
      epoch: 0,
      attempt: 1,
      executor: '',
      exitCode: 0,
      stdout: '',
      stderr: '',
      startedAt: 1,
      endedAt: 2,
      outputs: {},
    };
    for (const state of ['error', 'ok', 'deleted']) {
      await reconcile(job, draft('job.outcome', { ...run, state, commandLine: params.url }));
      expect(view.get('job', ITEM)).toMatchObject({ params, outcome: { state } });
    }
  });

  it('keeps an invalid draft, so that it is reported', () => {
    expect(reconcileDrafts(view, [draft('history.created', {})], 1)).toHaveLength(1);
  });
});
