import { expect, it } from 'vitest';
import { generateItemImport, replaceUnknownDatatypes } from '../../../../../node/data/model-store/import.js';
import { parseModelStoreObject } from '../../../../../node/data/model-store/read.js';

const SOURCE = { sources: [{ source_uri: 'https://example.org/reads.txt', extra_files_path: null }] };

/** Imports lists whose datasets have a file, as all have in Galaxy's archives. Returns the payloads of one type. */
function importLists(type: string, lists: Record<string, unknown>) {
  const files = new Map([['datasets/a.txt', { blob: 'blob', size: 4 }]]);
  let last = 0xa0;
  const target = {
    history: '00000000000000b1',
    now: 5,
    node: 'here',
    acceptsLongEntries: true,
    nextId: () => (last++).toString(16).padStart(16, '0'),
  };
  const drafts = [...generateItemImport({ ...parseModelStoreObject(lists), files }, target)].filter(
    (one) => one !== undefined,
  );
  return drafts.filter((draft) => draft.type === type).map(({ payload }) => payload);
}

const dataset = (fields: object) => ({ encoded_id: 'a', extension: 'txt', file_name: 'datasets/a.txt', ...fields });
const withFile = { files: [{ role: 'primary' }] };
const unfinished = { ...withFile, state: 'error', info: expect.stringContaining('had not finished') };

it.each<[object, object]>([
  [
    { state: 'deferred', file_metadata: SOURCE },
    { files: [], deferred: { extension: 'txt' } },
  ],
  [{ state: 'deferred' }, { files: [], state: 'discarded' }],
  [{ state: 'discarded' }, { files: [], state: 'discarded' }],
  [{ state: 'setting_metadata' }, { ...withFile, state: 'failed_metadata' }],
  ...['new', 'upload', 'queued', 'running', 'paused'].map((state): [object, object] => [{ state }, unfinished]),
  [{ state: 'error' }, { ...withFile, state: 'error', info: '' }],
  [
    { state: 'ok', file_metadata: SOURCE },
    { ...withFile, state: 'ok' },
  ],
  [{}, { ...withFile, state: 'ok' }],
])("a file in the archive does not override a dataset's state: %j", (fields, content) => {
  expect(importLists('dataset.created', { datasets: [dataset(fields)] })).toMatchObject([{ content }]);
});

it.each([
  [{ populated_state: 'ok' }, undefined],
  [{ populated_state: 'failed', populated_state_message: 'No space' }, 'No space'],
  [{ populated_state: 'new' }, expect.stringContaining('not all known')],
  [{ elements: [{ element_identifier: 'liver', hda: { encoded_id: 'gone' } }] }, expect.stringContaining('"liver"')],
])('a collection is complete only if each of its levels is: %j', (fields, failure) => {
  const elements = [{ element_identifier: 'inner', child_collection: { type: 'list', ...fields } }];
  const created = importLists('collection.created', { collections: [{ collection: { type: 'list:list', elements } }] });
  // The outer collection comes last, so that it never appears without its elements.
  const outer = created.at(-1);
  expect(outer).not.toHaveProperty('parent');
  expect(outer?.failure).toEqual(failure);
});

it('an unknown datatype becomes "data", and the Info names it', () => {
  const store = parseModelStoreObject({ datasets: ['txt', 'auto', 'novel'].map((extension) => ({ extension })) });
  expect([...replaceUnknownDatatypes(store, (one) => one === 'txt').datasets]).toEqual([
    { extension: 'txt' },
    { extension: 'auto' },
    { extension: 'data', info: expect.stringContaining('"novel"') },
  ]);
});
