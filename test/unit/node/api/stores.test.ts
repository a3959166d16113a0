import { afterEach, expect, it, vi } from 'vitest';
import { EventLoopYielder } from '../../../../protocol/runtime/event-loop-yielder.js';
import { FairShareScheduler } from '../../../../protocol/runtime/input/shares.js';
import { closeTestApis, openTestApi, type TestUser } from '../../../fixtures/node/api/data-api.js';

afterEach(closeTestApis);
afterEach(() => vi.restoreAllMocks());

const line = { metadata: { dbkey: 'hg38' }, extension: 'txt', visible: true };

async function world() {
  const api = await openTestApi();
  const ana = await api.user('ana');
  const newHistory = async (user: TestUser) => (await user.post('/api/histories', { name: 'a history' })).body.id;
  const history = await newHistory(ana);
  const paste = async (text: string) => (await ana.paste(history, text)).body.outputs[0].id;
  /** What a user exports of her own, as the address of its bytes. */
  const exported = async (path: string, format = 'tgz') => {
    const asked = await ana.post(`${path}/prepare_store_download`, { model_store_format: format });
    expect(asked, asked.text).toMatchObject({ status: 200 });
    const { storage_request_id: id } = asked.body as unknown as { storage_request_id: string };
    const url = `/api/short_term_storage/${id}`;
    expect((await ana.get(`${url}/ready`)).text).toBe('true');
    const answer = await api.server.app.inject({ method: 'GET', url, headers: { 'x-api-key': ana.key } });
    expect(answer.statusCode).toBe(200);
    if (format === 'tar') expect(Number(answer.headers['content-length'])).toBe(answer.rawPayload.length);
    return { url, uri: `base64://${answer.rawPayload.toString('base64')}` };
  };
  return { ...api, ana, history, newHistory, paste, exported };
}

it.each(['tgz', 'tar', 'rocrate.zip'])(
  'a dataset comes as %s into a history that has things already',
  async (format) => {
    const { ana, user, history, newHistory, paste, exported } = await world();
    const dataset = await paste('one\n');
    const { url, uri } = await exported(`/api/histories/${history}/contents/datasets/${dataset}`, format);
    const bob = await user('bob');
    expect((await bob.get(url)).status).toBe(404);
    const there = await newHistory(bob);
    await bob.paste(there, 'his own\n');
    const into = `/api/histories/${there}/contents_from_store`;
    const [made] = (await bob.post(into, { store_content_uri: uri })).body as unknown as { id: string }[];
    expect(made).toMatchObject({ hid: 2, state: 'ok', history_id: there, history_content_type: 'dataset' });
    expect((await bob.get(`/api/datasets/${made?.id}/display`)).text).toBe('one\n');
    expect((await ana.post(into, { store_content_uri: uri })).status).toBe(403);
  },
);

it('a collection brings its datasets', async () => {
  const { ana, history, newHistory, paste, exported } = await world();
  const element = { name: 'first', src: 'hda', id: await paste('one\n') };
  const list = { name: 'some', collection_type: 'list', history_id: history, element_identifiers: [element] };
  const { id } = (await ana.post('/api/dataset_collections', { ...list, hide_source_items: true })).body;
  const { uri } = await exported(`/api/histories/${history}/contents/dataset_collections/${id}`);
  const there = await newHistory(ana);
  const made = await ana.post(`/api/histories/${there}/contents_from_store`, { store_content_uri: uri });
  expect(made.body).toMatchObject([
    { name: 'some', history_content_type: 'dataset_collection', elements: [{ element_identifier: 'first' }] },
  ]);
});

it('a store may be said in the request itself: without bytes a dataset is deferred, discarded or deleted', async () => {
  const { ana, history } = await world();
  const source = { source_uri: 'https://example.org/a.txt', extra_files_path: null, transform: null, hashes: [] };
  const datasets = [
    { ...line, encoded_id: 'a', name: 'far away', state: 'ok', file_metadata: { sources: [source], hashes: [] } },
    { ...line, encoded_id: 'b', name: 'lost', state: 'ok' },
    { ...line, encoded_id: 'c', name: 'of a library', model_class: 'LibraryDatasetDatasetAssociation' },
  ];
  const into = `/api/histories/${history}/contents_from_store`;
  expect((await ana.post(into, { store_dict: { datasets } })).body).toMatchObject([
    { name: 'far away', state: 'deferred', deleted: false, genome_build: 'hg38' },
    { name: 'lost', state: 'discarded', deleted: false },
  ]);
  const strict = await ana.post(into, { store_dict: { datasets }, discarded_data: 'forbid' });
  expect(strict.body).toMatchObject([{ deleted: false }, { name: 'lost', deleted: true }]);

  const made = await ana.post('/api/histories/from_store', { store_dict: { history: { name: 'told' }, datasets } });
  expect(made).toMatchObject({ status: 200, body: { name: 'told' } });
  const without = await ana.post('/api/histories/from_store', { store_dict: { datasets } });
  expect(without).toMatchObject({ status: 400, body: { err_msg: expect.stringContaining('history') } });
});

it('what is no store changes nothing, and nothing is written to file sources', async () => {
  const { ana, user, history, paste } = await world();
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
    const answer = await ana.post(into, body);
    expect([answer.status, answer.body.err_msg], JSON.stringify(body)).toEqual([
      expect.toSatisfy((status: number) => status >= 400 && status < 500),
      expect.any(String),
    ]);
  }
  expect((await ana.get(`/api/histories/${history}/contents`)).body).toHaveLength(1);
  const item = `/api/histories/${history}/contents/datasets/${dataset}`;
  expect((await ana.post(`${item}/write_store`, { target_uri: 'gxfiles://x/a.tgz' })).status).toBe(400);
  expect((await ana.get('/api/exports')).body).toEqual([]);
  const bob = await user('bob');
  for (const word of ['prepare_store_download', 'write_store']) {
    expect((await bob.post(`${item}/${word}`, { target_uri: 'gxfiles://x/a.tgz' })).status).toBeGreaterThanOrEqual(403);
  }
});

it('an administrator makes libraries of a store, with their folders and datasets', async () => {
  const { ana, user } = await world();
  const root = await user('root', { admin: true });
  const ldda = { ...line, model_class: 'LibraryDatasetDatasetAssociation' };
  const datasets = [
    { ...ldda, encoded_id: 'a', name: 'upper' },
    { ...ldda, encoded_id: 'b', name: 'lower' },
  ];
  const inner = { name: 'inner', folders: [], datasets: [{ name: 'lower', ldda: { encoded_id: 'b' } }] };
  const top = { name: 'shelf', folders: [inner], datasets: [{ name: 'upper', ldda: { encoded_id: 'a' } }] };
  const libraries = [{ name: 'shelf', description: 'of books', synopsis: null, root_folder: top }];
  const store = { store_dict: { datasets, libraries } };
  expect((await ana.post('/api/libraries/from_store', store)).status).toBe(403);
  expect((await root.post('/api/libraries/from_store', { store_dict: { datasets } })).status).toBe(400);
  const made = (await root.post('/api/libraries/from_store', store)).body as unknown as { id: string }[];
  expect(made).toMatchObject([{ name: 'shelf', description: 'of books', model_class: 'Library' }]);
  const contents = (await ana.get(`/api/libraries/${made[0]?.id}/contents`)).body as unknown as { name: string }[];
  expect(contents.map(({ name }) => name).sort()).toEqual(['/', '/inner', '/inner/lower', '/upper']);
});

it('a workflow is saved while multipart forms and an archive import hold their slots', async () => {
  const { ana, server, history, paste, exported } = await world();
  await paste('one\n');
  const { uri } = await exported(`/api/histories/${history}`);
  // Shares that never close stand for transfers that are still running.
  const { open } = FairShareScheduler.prototype;
  vi.spyOn(FairShareScheduler.prototype, 'open').mockImplementation(function (this: FairShareScheduler, name) {
    return { ...open.call(this, name), close: () => {} };
  });
  const padding = 'x'.repeat(70_000);
  for (const fields of [{ name: 'empty' }, { archive_source: uri }]) {
    const payload = new FormData();
    for (const [name, value] of Object.entries({ ...fields, padding })) payload.set(name, value);
    const answer = await server.app.inject({
      method: 'POST',
      url: '/api/histories',
      headers: { 'x-api-key': ana.key },
      payload,
    });
    expect(answer.statusCode, answer.body).toBe(200);
  }
  const workflow = { a_galaxy_workflow: 'true', 'format-version': '0.1', name: 'saved', steps: {} };
  expect(await ana.post('/api/workflows', { workflow, padding })).toMatchObject({ status: 200 });
});

it('an item is exported in slices', async () => {
  const { history, paste, exported } = await world();
  const dataset = await paste('one\n');
  const run = vi.spyOn(EventLoopYielder.prototype, 'run');
  await exported(`/api/histories/${history}/contents/datasets/${dataset}`);
  expect(run).toHaveBeenCalled();
});
