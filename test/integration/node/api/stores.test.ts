import { afterEach, expect, it, vi } from 'vitest';
import { EventLoopYielder } from '../../../../protocol/runtime/event-loop-yielder.js';
import { ApiCallerFairShareScheduler } from '../../../../protocol/runtime/input/shares.js';
import { closeTestApis, openTestApi, type TestUser } from '../../../fixtures/node/api/data-api.js';

afterEach(closeTestApis);
afterEach(() => vi.restoreAllMocks());

const datasetAttributes = { metadata: { dbkey: 'hg38' }, extension: 'txt', visible: true };

async function setUp() {
  const api = await openTestApi();
  const ana = await api.user('ana');
  const newHistory = async (user: TestUser) => (await user.post('/api/histories', { name: 'a history' })).body.id;
  const history = await newHistory(ana);
  const paste = async (text: string) => (await ana.paste(history, text)).body.outputs[0].id;
  /** Exports an item as Ana, and returns the download URL and the archive as a `base64://` URI. */
  const exported = async (path: string, format = 'tgz') => {
    const prepared = await ana.post(`${path}/prepare_store_download`, { model_store_format: format });
    expect(prepared, prepared.text).toMatchObject({ status: 200 });
    const { storage_request_id: id } = prepared.body as unknown as { storage_request_id: string };
    const url = `/api/short_term_storage/${id}`;
    expect((await ana.get(`${url}/ready`)).text).toBe('true');
    const response = await api.server.app.inject({ method: 'GET', url, headers: { 'x-api-key': ana.key } });
    expect(response.statusCode).toBe(200);
    if (format === 'tar') expect(Number(response.headers['content-length'])).toBe(response.rawPayload.length);
    return { url, uri: `base64://${response.rawPayload.toString('base64')}` };
  };
  return { ...api, ana, history, newHistory, paste, exported };
}

it.each(['tgz', 'tar', 'rocrate.zip'])('imports a dataset from %s into a non-empty history', async (format) => {
  const { ana, user, history, newHistory, paste, exported } = await setUp();
  const dataset = await paste('one\n');
  const { url, uri } = await exported(`/api/histories/${history}/contents/datasets/${dataset}`, format);
  const bob = await user('bob');
  expect((await bob.get(url)).status).toBe(404);
  const target = await newHistory(bob);
  await bob.paste(target, 'his own\n');
  const into = `/api/histories/${target}/contents_from_store`;
  const [created] = (await bob.post(into, { store_content_uri: uri })).body as unknown as { id: string }[];
  expect(created).toMatchObject({ hid: 2, state: 'ok', history_id: target, history_content_type: 'dataset' });
  expect((await bob.get(`/api/datasets/${created?.id}/display`)).text).toBe('one\n');
  expect((await ana.post(into, { store_content_uri: uri })).status).toBe(403);
});

it.each([
  ['fails if one of its files was deleted meanwhile', true],
  ['confirms its files again at the end, so that an earlier purge of their content cannot free them', false],
])('an import %s', async (_what, isDeleted) => {
  const { core, ana, history, newHistory, paste, exported } = await setUp();
  const { uri } = await exported(`/api/histories/${history}/contents/datasets/${await paste('one\n')}`);
  const target = await newHistory(ana);
  const put = core.blobs.put.bind(core.blobs);
  let stored = '';
  vi.spyOn(core.blobs, 'put').mockImplementationOnce(async (...source) => {
    const file = await put(...source);
    stored = file.blob;
    await ana.delete(`/api/histories/${history}?purge=true`);
    if (isDeleted) await core.blobs.earlyRemover?.remove(file.blob, async () => true);
    return file;
  });
  const keep = vi.spyOn(core.blobs, 'keep');
  const { status } = await ana.post(`/api/histories/${target}/contents_from_store`, { store_content_uri: uri });
  expect(status).toBe(isDeleted ? 409 : 200);
  expect(keep).toHaveBeenLastCalledWith([stored]);
  expect((await ana.get(`/api/histories/${target}/contents`)).body).toHaveLength(isDeleted ? 0 : 1);
});

it('imports a collection with its datasets', async () => {
  const { ana, history, newHistory, paste, exported } = await setUp();
  const element = { name: 'first', src: 'hda', id: await paste('one\n') };
  const list = { name: 'some', collection_type: 'list', history_id: history, element_identifiers: [element] };
  const { id } = (await ana.post('/api/dataset_collections', { ...list, hide_source_items: true })).body;
  const { uri } = await exported(`/api/histories/${history}/contents/dataset_collections/${id}`);
  const target = await newHistory(ana);
  const created = await ana.post(`/api/histories/${target}/contents_from_store`, { store_content_uri: uri });
  expect(created.body).toMatchObject([
    { name: 'some', history_content_type: 'dataset_collection', elements: [{ element_identifier: 'first' }] },
  ]);
});

it('imports an inline store, whose datasets without content become deferred, discarded or deleted', async () => {
  const { ana, history } = await setUp();
  const source = { source_uri: 'https://example.org/a.txt', extra_files_path: null, transform: null, hashes: [] };
  const datasets = [
    {
      ...datasetAttributes,
      encoded_id: 'a',
      name: 'far away',
      state: 'ok',
      file_metadata: { sources: [source], hashes: [] },
    },
    { ...datasetAttributes, encoded_id: 'b', name: 'lost', state: 'ok' },
    { ...datasetAttributes, encoded_id: 'c', name: 'of a library', model_class: 'LibraryDatasetDatasetAssociation' },
  ];
  const into = `/api/histories/${history}/contents_from_store`;
  expect((await ana.post(into, { store_dict: { datasets } })).body).toMatchObject([
    { name: 'far away', state: 'deferred', deleted: false, genome_build: 'hg38' },
    { name: 'lost', state: 'discarded', deleted: false },
  ]);
  const strict = await ana.post(into, { store_dict: { datasets }, discarded_data: 'forbid' });
  expect(strict.body).toMatchObject([{ deleted: false }, { name: 'lost', deleted: true }]);

  const created = await ana.post('/api/histories/from_store', { store_dict: { history: { name: 'told' }, datasets } });
  expect(created).toMatchObject({ status: 200, body: { name: 'told' } });
  const without = await ana.post('/api/histories/from_store', { store_dict: { datasets } });
  expect(without).toMatchObject({ status: 400, body: { err_msg: expect.stringContaining('history') } });
});

it('rejects invalid stores and exports to file sources, and changes nothing', async () => {
  const { ana, user, history, paste } = await setUp();
  const dataset = await paste('one\n');
  const into = `/api/histories/${history}/contents_from_store`;
  for (const body of [
    {},
    { store_dict: { datasets: 'none' } },
    { store_content_uri: 'ssh://x' },
    { store_content_uri: 'base64://AAAA' },
    { store_content_uri: 'gxfiles://unknown/a.tgz' },
    { store_dict: {}, discarded_data: 'maybe' },
  ]) {
    const response = await ana.post(into, body);
    expect([response.status, response.body.err_msg], JSON.stringify(body)).toEqual([
      expect.toSatisfy((status: number) => status >= 400 && status < 500),
      expect.any(String),
    ]);
  }
  expect((await ana.get(`/api/histories/${history}/contents`)).body).toHaveLength(1);
  const item = `/api/histories/${history}/contents/datasets/${dataset}`;
  expect((await ana.post(`${item}/write_store`, { target_uri: 'gxfiles://x/a.tgz' })).status).toBe(400);
  expect((await ana.get('/api/exports')).body).toEqual([]);
  const bob = await user('bob');
  for (const action of ['prepare_store_download', 'write_store']) {
    expect((await bob.post(`${item}/${action}`, { target_uri: 'gxfiles://x/a.tgz' })).status).toBeGreaterThanOrEqual(
      403,
    );
  }
});

it('an administrator creates libraries from a store, with their folders and datasets', async () => {
  const { ana, user } = await setUp();
  const root = await user('root', { admin: true });
  const ldda = { ...datasetAttributes, model_class: 'LibraryDatasetDatasetAssociation' };
  const datasets = [
    { ...ldda, encoded_id: 'a', name: 'upper' },
    { ...ldda, encoded_id: 'b', name: 'lower' },
  ];
  const inner = { name: 'inner', folders: [], datasets: [{ name: 'lower', ldda: { encoded_id: 'b' } }] };
  const top = { name: 'shelf', folders: [inner], datasets: [{ name: 'former', ldda: { encoded_id: 'a' } }] };
  const libraries = [{ name: 'shelf', description: 'of books', synopsis: null, root_folder: top }];
  const store = { store_dict: { datasets, libraries } };
  expect((await ana.post('/api/libraries/from_store', store)).status).toBe(403);
  expect((await root.post('/api/libraries/from_store', { store_dict: { datasets } })).status).toBe(400);
  const created = (await root.post('/api/libraries/from_store', store)).body as unknown as { id: string }[];
  expect(created).toMatchObject([{ name: 'shelf', description: 'of books', model_class: 'Library' }]);
  const contents = (await ana.get(`/api/libraries/${created[0]?.id}/contents`)).body as unknown as { name: string }[];
  expect(contents.map(({ name }) => name).sort()).toEqual(['/', '/inner', '/inner/lower', '/upper']);
});

it('a workflow is saved while multipart forms and an archive import hold their slots', async () => {
  const { ana, server, history, paste, exported } = await setUp();
  await paste('one\n');
  const { uri } = await exported(`/api/histories/${history}`);
  // Simulate transfers that are still running by never closing their scheduler shares.
  const { open } = ApiCallerFairShareScheduler.prototype;
  vi.spyOn(ApiCallerFairShareScheduler.prototype, 'open').mockImplementation(function (
    this: ApiCallerFairShareScheduler,
    name,
  ) {
    return { ...open.call(this, name), close: () => {} };
  });
  const padding = 'x'.repeat(70_000);
  for (const fields of [{ name: 'empty' }, { archive_source: uri }]) {
    const payload = new FormData();
    for (const [name, value] of Object.entries({ ...fields, padding })) payload.set(name, value);
    const response = await server.app.inject({
      method: 'POST',
      url: '/api/histories',
      headers: { 'x-api-key': ana.key },
      payload,
    });
    expect(response.statusCode, response.body).toBe(200);
  }
  const workflow = { a_galaxy_workflow: 'true', 'format-version': '0.1', name: 'saved', steps: {} };
  expect(await ana.post('/api/workflows', { workflow, padding })).toMatchObject({ status: 200 });
});

it('yields to the event loop while exporting an item', async () => {
  const { history, paste, exported } = await setUp();
  const dataset = await paste('one\n');
  const run = vi.spyOn(EventLoopYielder.prototype, 'run');
  await exported(`/api/histories/${history}/contents/datasets/${dataset}`);
  expect(run).toHaveBeenCalled();
});
