/** Tests that an answer is either whole, or says that it is not. */
import { afterAll, afterEach, beforeAll, expect, it, vi } from 'vitest';
import { appendDatasetCopies } from '../../../../node/data/libraries/dataset-copies.js';
import { DataLibraryService } from '../../../../node/data/libraries/libraries.js';
import { createDatatypes } from '../../../../node/formats/datatypes/datatype-registry.js';
import type { DatasetRecord } from '../../../../protocol/account/records.js';
import { systemClock } from '../../../../protocol/runtime/clock.js';
import { closeTestApis, openTestApi, type TestUser } from '../../../fixtures/node/api/data-api.js';
import { createTestToolbox } from '../../../fixtures/node/toolbox/run-tool.js';

let api: Awaited<ReturnType<typeof openTestApi>>;
let ada: TestUser;
let ben: TestUser;

beforeAll(async () => {
  api = await openTestApi({}, createDatatypes(), await createTestToolbox([], true));
  [ada, ben] = [await api.user('ada', { admin: true }), await api.user('ben')];
});
afterEach(() => void vi.restoreAllMocks());
afterAll(closeTestApis);

const markOf = async (user: TestUser, path: string) => {
  const { status, headers } = await user.get(path);
  expect(status).toBe(200);
  return headers['x-galaxy-incomplete'];
};

/** Makes the node behave like a member that cannot confirm any other user's log. */
function loseOtherHomes(): void {
  const { now } = api.core.neighbours;
  const otherHomes = {
    ...now.otherHomes,
    ownersShowing: async () => [],
    currentAmong: async () => new Set([ben.account]),
  };
  vi.spyOn(api.core.neighbours, 'now', 'get').mockReturnValue({ ...now, otherHomes });
}

async function createDataset() {
  const history: string = (await ada.post('/api/histories', { name: 'Reads' })).body.id;
  const { id } = (await ada.paste(history, 'a\n', { file_type: 'txt' })).body.outputs[0];
  const view = await api.core.log.view(ada.account);
  const record = { ...view.get('dataset', id) } as DatasetRecord;
  const target = { log: api.core.log, account: ada.account, sharesJobs: true };
  const copy = (count: number, into = history) =>
    appendDatasetCopies(
      { ids: api.core.ids, clock: systemClock },
      target,
      into,
      Array(count).fill({ view, record }),
      {},
    );
  return { history, record, copy };
}

it('a published list is marked while it lacks an owner', async () => {
  for (const user of [ada, ben]) {
    const { id } = (await user.post('/api/histories', { name: 'Public' })).body;
    await user.request('PUT', `/api/histories/${id}/publish`, {});
  }
  expect(await markOf(ben, '/api/histories/published')).toBeUndefined();
  loseOtherHomes();
  expect(await markOf(ben, '/api/histories/published')).toBe('unconfirmed');
});

it('a missing library counts only for those who may see it', async () => {
  const { id } = (await ada.post('/api/libraries', { name: 'Genomes' })).body;
  loseOtherHomes();
  expect(await markOf(ben, '/api/libraries')).toBe('unconfirmed');
  await ada.post(`/api/libraries/${id}/permissions`, { action: 'set_permissions', 'access_ids[]': [ada.account] });
  expect(await markOf(ben, '/api/libraries')).toBeUndefined();
});

it('a form is marked from its 51st choice on', async () => {
  const { history, copy } = await createDataset();
  const form = `/api/tools/cat1/build?history_id=${history}`;
  await copy(49);
  expect(await markOf(ada, form)).toBeUndefined();
  await copy(1);
  expect(await markOf(ada, form)).toBe('limit');
});

it('a form offers the choices beyond its first 500 by page, by name and by number', async () => {
  const { history, record, copy } = await createDataset();
  await copy(501);
  await ada.put(`/api/datasets/${record.id}`, { name: 'Oldest liver' });
  const choose = async (hda: object) => {
    const request = { history_id: history, inputs: {}, options_pagination: { input1: { hda } } };
    const [{ options, options_meta: meta }] = JSON.parse(
      (await ada.post('/api/tools/cat1/build', request)).text,
    ).inputs;
    return [options.hda.map(({ hid }: { hid: number }) => hid), meta.hda.has_more];
  };
  expect(await choose({ offset: 499, limit: 2 })).toEqual([[3, 2], true]);
  expect(await choose({ offset: 500, limit: 500 })).toEqual([[2, 1], false]);
  expect(await choose({ search: ' LIVER' })).toEqual([[1], false]);
  expect(await choose({ search: '2' })).toEqual([[2], false]);
});

it('a form pins the selected dataset of another page', async () => {
  const { history, record, copy } = await createDataset();
  await copy(59);
  const request = { history_id: history, inputs: { input1: { src: 'hda', id: record.id } } };
  const [input] = JSON.parse((await ada.post('/api/tools/cat1/build', request)).text).inputs;
  expect(input.options.hda).toHaveLength(50);
  expect(input).toMatchObject({ pinned: { hda: [{ id: record.id }] }, options_meta: { hda: { total_estimate: 60 } } });
});

it('a library copy that a purge interrupts says how far it got', async () => {
  const { record, copy } = await createDataset();
  const stop = api.core.log.onApplied(() => void Object.assign(record, { purged: true }));
  await expect(copy(1001)).rejects.toThrow('Only the first 1000 of 1001 datasets');
  stop();
});

it('an import keeps the metadata that fits, and names what does not', async () => {
  const tags = Array.from({ length: 201 }, (_, n) => `t${n}`);
  const metadata = { columns: 5000, column_names: Array(5000).fill('sample') };
  const store_dict = {
    history: { name: 'Wide', annotation: 'Mine', tags },
    datasets: [{ encoded_id: 'a', hid: 1, name: 'wide', extension: 'tabular', info: 'uploaded', metadata }],
    jobs: [
      { tool_id: 'wide', state: 'ok', params: { text: 'x'.repeat(70_000) }, output_dataset_mapping: { out: ['a'] } },
    ],
  };
  const { body } = await ben.post('/api/histories/from_store', { store_dict });
  expect(body).toHaveProperty('annotation', 'Too large to import in full: tags.\nMine');
  const view = await api.core.log.view(ben.account);
  expect(view.items(body.id).datasets[0]?.content).toMatchObject({
    info: 'Too large to import in full: metadata (column_names).\nuploaded',
    metadata: { columns: 5000 },
  });
  const imported = [...view.list('job')].find(({ tool }) => tool === 'wide');
  expect([imported?.params, imported?.outcome?.message]).toEqual([store_dict.jobs[0]?.params, undefined]);
});

it('an import keeps an annotation whole that only just fits', async () => {
  const annotation = 'a'.repeat(65_000);
  const datasets = [{ encoded_id: 'a', hid: 1, name: 'a', extension: 'txt', annotation }];
  const store_dict = { history: { name: 'Tight', annotation }, datasets };
  const { body } = await ben.post('/api/histories/from_store', { store_dict });
  expect(body).toMatchObject({ annotation });
  expect((await ben.get(`/api/histories/${body.id}/contents?details=all`)).body).toMatchObject([{ annotation }]);
});

it('an import cuts long annotations and names, and a dataset keeps its Info beside a cut job', async () => {
  const annotation = '漢'.repeat(22_000);
  const store_dict = {
    history: { name: 'Long', annotation },
    datasets: [
      { encoded_id: 'a', hid: 1, name: `N${'🧬'.repeat(600)}`, extension: 'txt', annotation },
      { encoded_id: 'b', hid: 2, name: 'short', extension: 'txt', info: 'my note' },
    ],
    jobs: [
      { tool_id: 'loud', state: 'ok', tool_stdout: 'x'.repeat(9000), output_dataset_mapping: { a: ['a'], b: ['b'] } },
    ],
  };
  const { body } = await ben.post('/api/histories/from_store', { store_dict });
  expect(body).toHaveProperty(
    'annotation',
    expect.stringMatching(/^Too large to import in full: annotation\.\n漢{21000}/),
  );
  expect((await ben.get(`/api/histories/${body.id}/contents?details=all`)).body).toMatchObject([
    { name: `N${'🧬'.repeat(511)}`, misc_info: 'Too large to import in full: name, annotation.' },
    { misc_info: 'my note' },
  ]);
});

it('the download of a library folder also considers the subfolders beyond 10,000 datasets', async () => {
  const { root_folder_id: root } = (await ada.post('/api/libraries', { name: 'Large' })).body;
  const inner = (await ada.post(`/api/folders/${root}`, { name: 'Last' })).body.id;
  const { copy } = await createDataset();
  const [first] = await copy(1, root.slice(1));
  await copy(1, inner.slice(1));
  const opened = vi.spyOn(DataLibraryService.prototype, 'folder');
  await ada.get(`/api/folders/${root}`);
  const libraries = opened.mock.contexts[0] as DataLibraryService;
  const reader = { view: await api.core.log.view(ada.account), admin: true };
  const place = await libraries.folder(reader, root.slice(1));
  const items = () => ({ datasets: Array(10_001).fill(first), collections: [] });
  vi.spyOn(libraries, 'viewFor').mockReturnValueOnce({ ...place.view, items });
  expect((await libraries.listReadable(reader, place, Number.POSITIVE_INFINITY)).at(-1)?.folders).toEqual([
    'Large',
    'Last',
  ]);
  expect(await libraries.listReadable(reader, place, 0)).toHaveLength(1);
});

it('the download of a library folder is marked beyond 100,000 datasets', async () => {
  const { root_folder_id: root } = (await ada.post('/api/libraries', { name: 'Huge' })).body;
  const { history, record } = await createDataset();
  // Archives omit purged datasets, so no file is read.
  await ada.request('DELETE', `/api/histories/${history}/contents/${record.id}?purge=true`, {});
  const listed = Array(100_001).fill({ dataset: { ...record, deleted: true, purged: true }, folders: [] });
  vi.spyOn(DataLibraryService.prototype, 'listReadable').mockResolvedValue(listed);
  expect(await markOf(ada, `/api/libraries/datasets/download/zip?folder_ids=${root}`)).toBe('limit');
});

it('an upload keeps the files at every index, in their order', async () => {
  const { history } = await createDataset();
  const inputs = Object.fromEntries(
    [20_000, 0, 1000].flatMap((index) => [
      [`files_${index}|url_paste`, 'a'],
      [`files_${index}|NAME`, `file ${index}`],
    ]),
  );
  const { body } = await ada.post('/api/tools', { tool_id: 'upload1', history_id: history, inputs });
  expect(body.outputs).toMatchObject([{ name: 'file 0' }, { name: 'file 1000' }, { name: 'file 20000' }]);
});
