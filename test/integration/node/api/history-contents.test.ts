import { gzipSync } from 'node:zlib';
import { afterAll, afterEach, beforeAll, expect, it, vi } from 'vitest';
import { DatasetCollectionService } from '../../../../node/data/collections/collections.js';
import { createDatatypes } from '../../../../node/formats/datatypes/datatype-registry.js';
import type { Toolbox } from '../../../../node/toolbox/tool.js';
import { createCollectionToolbox, removeCollectionTools } from '../../../fixtures/node/api/collection-tools.js';
import { closeTestApis, MASTER_KEY, openTestApi, type TestApiResponse } from '../../../fixtures/node/api/data-api.js';
import { HANG_MS } from '../../../support/deadlines.js';

let toolbox: Toolbox;
beforeAll(async () => {
  toolbox = await createCollectionToolbox();
});
afterEach(closeTestApis);
afterEach(() => void vi.restoreAllMocks());
afterAll(removeCollectionTools);

async function setUp(options: Parameters<typeof openTestApi>[0] = {}) {
  const api = await openTestApi(options, createDatatypes(), toolbox);
  const [ana, bob] = [await api.user('ana'), await api.user('bob')];
  const history = (await ana.post('/api/histories', { name: 'reads' })).body.id;
  const url = `/api/histories/${history}`;
  const paste = async (text: string) => (await ana.paste(history, text, { file_type: 'txt' })).body.outputs[0].id;
  const list = (ids: string[], src = 'hda', user = ana) =>
    user.post('/api/dataset_collections', {
      collection_type: 'list',
      element_identifiers: ids.map((id, index) => ({ name: `e${index}`, src, id })),
    });
  const split = async (id: string) =>
    (await ana.post('/api/tools', { history_id: history, tool_id: 'pieces', inputs: { one: { src: 'hda', id } } }))
      .body;
  return {
    ...api,
    ana,
    bob,
    history,
    url,
    contents: `${url}/contents`,
    paste,
    list,
    split,
    one: await paste('a\t1\n'),
  };
}

const idsOf = ({ text }: TestApiResponse) => (JSON.parse(text) as { id: string }[]).map(({ id }) => id);

it('elements show their preview and metadata, except to a reader who is denied the dataset', async () => {
  const { ana, bob, one, paste, list, url, contents, history } = await setUp();
  const secret = await paste('confidential\n');
  const { id } = (await list([one, secret])).body;
  await ana.put(`${url}/publish`);
  await ana.put(`/api/datasets/${secret}/permissions`, { action: 'make_private' });
  expect((await bob.get(`/api/dataset_collections/${id}`)).body.elements).toMatchObject([
    { object: { peek: expect.stringContaining('a\t1'), metadata_dbkey: '?', metadata_data_lines: 1 } },
    { object: { peek: null, accessible: false } },
  ]);
  const download = async (path: string) =>
    `/api/short_term_storage/${JSON.parse((await bob.post(path, { model_store_format: 'tar' })).text).storage_request_id}`;
  for (const path of [
    `${contents}?details=all`,
    `${contents}/dataset_collections/${id}`,
    `/api/datasets?history_id=${history}&view=detailed`,
    await download(`${url}/prepare_store_download`),
    await download(`/api/dataset_collections/${id}/prepare_download`),
  ]) {
    expect(await bob.get(path), path).toMatchObject({ status: 200, text: expect.not.stringContaining('confidential') });
  }
  expect((await list([one, secret], 'hda', bob)).status).toBe(403);
  expect((await bob.get('/api/datasets')).body).toEqual([]);
  expect((await list([one], 'hda', bob)).body.elements).toMatchObject([
    { object: { id: expect.not.stringContaining(one), peek: expect.stringContaining('a\t1') } },
  ]);
});

it('copies share a dataset_id, can take a new genome build, and show their path only to administrators', async () => {
  const { ana, anonymous, one, list, contents } = await setUp();
  const copy = (await ana.post(contents, { source: 'hda', content: one })).body.id;
  const body = { source: 'hdca', content: (await list([copy])).body.id, dbkey: 'hg19' };
  expect((await ana.post(`${contents}/dataset_collections`, body)).body.elements).toMatchObject([
    { object: { dataset_id: one, genome_build: 'hg19' } },
  ]);
  expect((await ana.post(`${contents}/dataset_collections`, { ...body, copy_elements: false })).status).toBe(400);
  expect((await ana.get(`${contents}/${copy}`)).body).not.toHaveProperty('file_name');
  expect((await anonymous.get(`${contents}/${copy}`, { 'x-api-key': MASTER_KEY })).body).toHaveProperty('file_name');
  expect((await ana.get(`${contents}/${copy}?keys=dbkey,metadata`)).body).toEqual({
    dbkey: '?',
    metadata_dbkey: '?',
    metadata_data_lines: 1,
  });
});

it('a collection whose elements are unknown never becomes an empty copy', async () => {
  const { ana, one, list, split, jobs, history, contents } = await setUp();
  const run = await split(one);
  const { id } = run.output_collections[0];
  expect(idsOf(await ana.get(`${contents}?q=tool_id&qv=pieces`))).toEqual([id]);
  expect(idsOf(await ana.get(`${contents}?q=related&qv=1`))).toEqual([one, id]);
  expect((await ana.get(`/api/dataset_collections/${id}/download`)).status).toBe(409);
  const copy = (await ana.post('/api/histories', { history_id: history })).body.id;
  expect((await ana.get(`/api/histories/${copy}/contents/dataset_collections`)).body).toEqual([]);
  const archive = await ana.get(
    (await ana.put(`/api/histories/${history}/exports`, { gzip: false })).body.download_url,
  );
  expect(archive).toMatchObject({ status: 200, text: expect.not.stringContaining('"DatasetCollection"') });
  const waits = vi.spyOn(DatasetCollectionService.prototype, 'waitUntilPopulated');
  const nested = list([id], 'hdca');
  await vi.waitFor(() => expect(waits).toHaveBeenCalled(), { timeout: HANG_MS });
  await jobs.finish(ana.account, run.jobs[0].id, {}, { message: 'no space left' });
  expect(await nested).toMatchObject({ status: 400, body: { err_msg: expect.stringContaining('is incomplete') } });
  expect((await ana.get(`/api/dataset_collections/${id}/download`)).status).toBe(400);
  expect((await list([(await list([one])).body.id], 'hdca')).body).toMatchObject({ collection_type: 'list:list' });
});

it('a datatype stays fixed while a job uses the dataset, and `deleted` cancels the job', async () => {
  const { ana, one, split, contents } = await setUp();
  const run = await split(one);
  const retype = async () => (await ana.put(`${contents}/${one}`, { datatype: 'tabular' })).status;
  expect(await retype()).toBe(400);
  const bulk = await ana.put(`${contents}/bulk`, { operation: 'change_datatype', params: { datatype: 'tabular' } });
  expect(bulk.body).toMatchObject({ errors: [{ item: { id: one } }] });
  await ana.put(`/api/dataset_collections/${run.output_collections[0].id}`, { deleted: true });
  await expect.poll(retype).toBe(200);
  expect((await ana.put(`${contents}/${one}`, { metadata: { comment_lines: 1 } })).body).toMatchObject({
    metadata_comment_lines: 1,
    metadata_column_names: [],
  });
});

it('a job continues if its output collection is deleted with stop_job=false', async () => {
  const { ana, one, split, contents, jobs } = await setUp();
  const [kept, gone] = [await split(one), await split(one)];
  await ana.delete(`${contents}/dataset_collections/${kept.output_collections[0].id}?stop_job=false`);
  await ana.delete(`${contents}/dataset_collections/${gone.output_collections[0].id}`);
  await expect.poll(() => jobs.cancelled).toEqual([gone.jobs[0].id]);
  // The job that continues still locks its input's datatype.
  expect((await ana.put(`${contents}/${one}`, { datatype: 'tabular' })).status).toBe(400);
  const bulk = await ana.put(`${contents}/bulk`, { operation: 'change_datatype', params: { datatype: 'tabular' } });
  expect(bulk.body).toMatchObject({ errors: [{ item: { id: one } }] });
});

it('bulk deletion includes hidden elements that no other collection has', async () => {
  const { ana, one, paste, list, contents } = await setUp();
  const [hidden, shared] = [await paste('b\n'), await paste('c\n')];
  const datasets = [hidden, shared].map((id) => ({ id, history_content_type: 'dataset' }));
  const change = { visible: false, name: 'part' };
  expect((await ana.put(contents, { items: datasets, ...change })).body).toMatchObject([change, change]);
  const { id } = (await list([one, hidden, shared])).body;
  await list([shared]);
  const items = [{ id, history_content_type: 'dataset_collection' }];
  await ana.put(`${contents}/bulk`, { operation: 'delete', items });
  expect(idsOf(await ana.get(`${contents}?deleted=true`))).toEqual([hidden, id]);
  await ana.put(`${contents}/bulk`, { operation: 'undelete', items });
  expect(idsOf(await ana.get(`${contents}?deleted=true`))).toEqual([]);
});

it('bulk deletion spares the hidden elements of a selected collection that it rejects', async () => {
  const { ana, one, contents } = await setUp();
  await ana.put(`${contents}/${one}`, { visible: false });
  const other = (await ana.post('/api/histories', {})).body.id;
  const create = async (path: string) => {
    const element_identifiers = [{ name: 'a', src: 'hda', id: one }];
    const body = { type: 'dataset_collection', collection_type: 'list', element_identifiers, copy_elements: false };
    return { id: (await ana.post(path, body)).body.id, history_content_type: 'dataset_collection' };
  };
  const [here, elsewhere] = [await create(contents), await create(`/api/histories/${other}/contents`)];
  const { body } = await ana.put(`${contents}/bulk`, { operation: 'delete', items: [here, elsewhere] });
  expect(body).toMatchObject({ success_count: 1, errors: [{ item: elsewhere }] });
  expect(idsOf(await ana.get(`${contents}?deleted=true`))).toEqual([here.id]);
});

it('a search includes the published histories of other users, but never their private ones', async () => {
  const { ana, bob, history, url } = await setUp();
  const find = async (query = '') => idsOf(await bob.get(`/api/histories?search=reads${query}`));
  await ana.put(url, { importable: true });
  expect(await find()).toEqual([]);
  await ana.put(url, { published: true });
  expect([await find(), await find('&show_published=false')]).toEqual([[history], []]);
});

it('the dataset_id of a copy that a reader may not read reveals nothing, not even as a filter', async () => {
  const { ana, bob, one } = await setUp();
  const url = `/api/histories/${(await ana.post('/api/histories', {})).body.id}`;
  const copy = (await ana.post(`${url}/contents`, { source: 'hda', content: one })).body.id;
  await ana.put(url, { published: true });
  const find = async () => idsOf(await bob.get(`${url}/contents?q=dataset_id&qv=${one}`));
  expect(await find()).toEqual([copy]);
  expect((await bob.get(`/api/datasets/${one}`)).status).not.toBe(200);
  await ana.put(`/api/datasets/${copy}/permissions`, { action: 'make_private' });
  expect(await find()).toEqual([]);
  expect((await bob.get(`${url}/contents?v=dev&details=all`)).text).not.toContain(one);
});

it('an item can be deleted, but not purged, under another history of its owner', async () => {
  const { ana, one } = await setUp();
  const path = `/api/histories/${(await ana.post('/api/histories', {})).body.id}/contents/${one}`;
  expect((await ana.delete(path, { purge: true })).status).toBe(404);
  expect((await ana.delete(path)).body).toMatchObject({ deleted: true, purged: false });
});

it('histories are found by search terms, and archiving hides one only from its owner', async () => {
  const { ana, bob, history, url } = await setUp();
  const old = (await ana.post('/api/histories', { name: 'old reads' })).body.id;
  await ana.put(url, { tags: ['group:RNA'], published: true });
  const find = async (query: string, user = ana) => idsOf(await user.get(`/api/histories?${query}`));
  for (const query of ["search=name:'Reads'", 'search=tag:rna user:an', 'q=tag&qv=group', 'q=tag-has&qv=rna']) {
    expect(await find(query), query).toEqual([history]);
  }
  await ana.put(`/api/histories/${old}`, { published: true, deleted: true });
  expect(await find('search=is:deleted')).toEqual([old]);
  expect(await find('search=is:deleted&show_published=true', bob)).toEqual([]);
  await ana.put('/api/histories/batch/delete?purge=true', { ids: [old] });
  expect([await find('search=is:deleted'), await find('search=is:purged')]).toEqual([[], [old]]);
  expect((await ana.post(`${url}/archive`, { purge_history: true })).status).toBe(400);
  await ana.post(`${url}/archive`, {});
  expect((await ana.get('/api/histories/count')).text).toBe('0');
  expect([await find('search=reads'), await find('search=reads&show_archived=true')]).toEqual([[], [history]]);
  expect(await find('search=reads&show_own=false', bob)).toEqual([history]);
});

it('batch updates, lists of contents, exports and imports respond as in Galaxy', async () => {
  const { ana, one, url, contents } = await setUp();
  const batch = await ana.put(contents, { items: [{ id: one, history_content_type: 'dataset' }], visible: true });
  expect(batch.body).toMatchObject([{ id: one }]);
  expect((await ana.get(`${contents}?v=dev`)).text.includes('"peek"')).toBe(false);
  expect((await ana.get(`${contents}?v=dev&keys=size`)).text.includes('copied_from_ldda_id')).toBe(false);
  expect((await ana.get(`${contents}?v=dev&keys=copied_from_ldda_id`)).text).toContain('copied_from_ldda_id');
  expect((await ana.put(`${url}/exports`, { gzip: false })).status).toBe(202);
  const ready = await ana.request('PUT', `${url}/exports`, undefined);
  expect(ready.status).toBe(200);
  const archive = Buffer.from((await ana.get(ready.body.download_url)).text).toString('base64');
  const imported = JSON.parse(
    (await ana.post('/api/histories', { archive_source: `base64://${archive}` })).text,
  ).history_id;
  expect((await ana.get(`/api/histories/${imported}`)).body.name).toBe('imported from archive: reads');
});

it('a copy has the dataset_id of its original, and a collection is populated before its datasets finish', async () => {
  const { ana, one, paste, list, jobs, contents } = await setUp();
  const { body: copy } = await ana.post(contents, { source: 'hda', content: one });
  expect(copy).toMatchObject({ dataset_id: one });
  expect(idsOf(await ana.get(`${contents}?q=dataset_id&qv=${one}`))).toEqual([one, copy.id]);
  jobs.endsUploads = false;
  expect((await list([await paste('b\n')])).body).toMatchObject({ populated_state: 'ok', populated: true });
});

it('content is served in chunks, and errors have the status and fields that clients expect', async () => {
  const { ana, bob, one, contents } = await setUp();
  const chunk = async (query: string) =>
    (await ana.get(`/api/datasets/${one}?data_type=raw_data&chunk_size=3&${query}`)).body;
  expect(await chunk('provider=chunk&chunk_index=1')).toEqual({ data: ['\n'] });
  expect(await chunk('provider=chunk64')).toEqual({ data: ['YQkx'] });
  expect((await ana.get('/ga4gh/drs/v1/objects/x')).body).toMatchObject({ status_code: 400, msg: expect.any(String) });
  expect((await ana.get('/api/short_term_storage/x/ready')).status).toBe(400);
  expect((await ana.get(`${contents}?q=related&qv=x`)).status).toBe(400);
  expect(
    (await bob.put('/api/tags', { item_class: 'HistoryDatasetAssociation', item_id: one, item_tags: ['x'] })).status,
  ).toBe(403);
});

it('gzipped text is decompressed up to the limit', async () => {
  const { ana, history, jobs } = await setUp();
  jobs.endsUploads = false;
  const upload = (await ana.paste(history, 'x', { file_type: 'fasta.gz' })).body;
  await jobs.finish(ana.account, upload.jobs[0].id, { output0: gzipSync('ACGT\n'.repeat(300_000)) });
  const { body } = await ana.get(`/api/datasets/${upload.outputs[0].id}/get_content_as_text`);
  expect(body).toMatchObject({ item_data: 'ACGT\n'.repeat(200_000), truncated: true });
});

it('gives columns with their statistics, which skip the values that are no numbers', async () => {
  const { ana, history, jobs } = await setUp();
  const text = '#n\tx\tname\n12\t2\ta b\n4\t\tc\n6\t9\td\n2\t4\te\n';
  jobs.endsUploads = false;
  const upload = (await ana.paste(history, text, { file_type: 'tabular' })).body;
  const metadata = { columns: 3, column_types: ['int', 'int', 'str'], comment_lines: 1, data_lines: 4 };
  await jobs.finish(ana.account, upload.jobs[0].id, { output0: text }, undefined, {
    output0: { extension: 'tabular', metadata },
  });
  const { id } = upload.outputs[0];
  const read = (query: string) => ana.get(`/api/datasets/${id}?data_type=raw_data&${query}`);
  expect((await read('provider=column_with_stats&columns=[0,1,2]')).body).toEqual({
    data: [
      [12, 4, 6, 2],
      [2, null, 9, 4],
      ['a b', 'c', 'd', 'e'],
    ],
    meta: [
      { count: 4, min: 2, max: 12, sum: 24, mean: 6, median: 5 },
      { count: 4, min: 2, max: 9, sum: 15, mean: 5, median: 4 },
      { count: 4, min: null, max: null, sum: 0 },
    ],
  });
  expect((await read('columns=[0]&start_val=2&max_vals=2')).body).toMatchObject({ data: [[4, 6]] });
  for (const query of ['columns=[3]', 'columns=[-1]', 'columns=x', 'provider=column_with_stats'])
    expect((await read(query)).status, query).toBe(400);
});

it('finds a collection by `extension-in` if all its datatypes are listed', async () => {
  const { ana, history, contents, one } = await setUp();
  const two = (await ana.paste(history, 'b\t2\n', { file_type: 'tabular' })).body.outputs[0].id;
  await ana.put(`${contents}/${one}`, { name: 'alpha' });
  await ana.put(`${contents}/${two}`, { name: 'Zeta' });
  const elements = [one, two].map((id, index) => ({ name: `e${index}`, src: 'hda', id }));
  const list = { name: 'mixed', collection_type: 'list', history_id: history, copy_elements: false };
  await ana.post('/api/dataset_collections', { ...list, element_identifiers: elements });
  const find = async (types: string) =>
    (await ana.get(`${contents}?v=dev&order=hid-asc&q=extension-in&qv=${types}`)).body.map(({ name }) => name);
  expect([await find('txt'), await find('tabular,txt')]).toEqual([['alpha'], ['alpha', 'Zeta', 'mixed']]);
});

it('sorts histories by name without regard to case', async () => {
  const { ana } = await setUp();
  for (const name of ['Zeta', 'alpha', 'Beta']) await ana.post('/api/histories', { name });
  const { body } = await ana.get('/api/histories?sort_by=name&sort_desc=false&search=a');
  expect(body.map(({ name }) => name)).toEqual(['alpha', 'Beta', 'reads', 'Zeta']);
});

it("gives a library dataset its build as metadata, and its copy no history's dataset as the original", async () => {
  const api = await setUp();
  const admin = await api.user('curator', { admin: true });
  const history = (await admin.post('/api/histories', {})).body.id;
  const { id } = (await admin.paste(history, 'a\n', { file_type: 'txt', dbkey: 'hg38' })).body.outputs[0];
  const { root_folder_id: folder } = (await admin.post('/api/libraries', { name: 'Open' })).body;
  const added = (await admin.post(`/api/folders/${folder}/contents`, { from_hda_id: id })).body;
  expect((await admin.get(`/api/libraries/datasets/${added.id}`)).body).toMatchObject({ metadata_dbkey: 'hg38' });
  const copy = (await admin.post(`/api/histories/${history}/contents`, { source: 'library', content: added.id })).body;
  expect(copy).toMatchObject({ copied_from_history_dataset_association_id: null, copied_from_ldda_id: added.id });
});
