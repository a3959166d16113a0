/** Tests further dataset and collection endpoints: copying, updating by id, validation and extra files. */
import { Readable } from 'node:stream';
import { afterEach, expect, it } from 'vitest';
import { createDraftEntry } from '../../../../protocol/account/entries.js';
import { closeTestApis, openTestApi } from '../../../fixtures/node/api/data-api.js';

afterEach(closeTestApis);

async function withDatasets(...texts: string[]) {
  const api = await openTestApi();
  const ana = await api.user('ana');
  const history = (await ana.post('/api/histories', { name: 'data' })).body.id;
  const ids: string[] = [];
  for (const text of texts) ids.push((await ana.paste(history, text)).body.outputs[0].id);
  const element_identifiers = ids.map((id) => ({ name: id, src: 'hda', id }));
  const list = { collection_type: 'list', name: 'all', history_id: history, element_identifiers };
  const collection = (await ana.post('/api/dataset_collections', list)).body.id;
  return { ...api, ana, bob: await api.user('bob'), history, ids, collection };
}

it('copies items to existing histories and to a new one', async () => {
  const { ana, bob, history, ids, collection } = await withDatasets('a', 'b');
  const other = (await ana.post('/api/histories', { name: 'other' })).body.id;
  const url = `/api/histories/${history}/copy_contents`;
  const source_content = [
    { id: ids[0], type: 'dataset' },
    { id: collection, type: 'dataset_collection' },
  ];
  const copied = await ana.post(url, { source_content, target_history_ids: [other], target_history_name: 'new' });
  expect(copied).toMatchObject({ status: 200, body: { history_ids: [other, expect.any(String)] } });
  const { history_ids: made } = copied.body as unknown as { history_ids: string[] };
  expect((await ana.get(`/api/histories/${made[1]}`)).body.name).toBe('new');
  for (const id of made) {
    const contents = (await ana.get(`/api/histories/${id}/contents?visible=true`)).body;
    expect(contents).toMatchObject([
      { history_content_type: 'dataset', hid: 1 },
      { history_content_type: 'dataset_collection', name: 'all' },
    ]);
  }
  const postStatus = async (caller: typeof ana, body: object) => (await caller.post(url, body)).status;
  expect(await postStatus(bob, { source_content, target_history_name: 'mine' })).toBe(403);
  expect(await postStatus(ana, { source_content })).toBe(400);
  expect(await postStatus(ana, { source_content: [], target_history_ids: [other] })).toBe(400);
  const bobs = (await bob.post('/api/histories', { name: 'bobs' })).body.id;
  expect(await postStatus(ana, { source_content, target_history_ids: [bobs] })).toBe(403);
  expect((await bob.get(`/api/histories/${bobs}/contents`)).body).toEqual([]);
  expect((await ana.post(`/api/histories/${other}/copy_contents`, { source_content })).status).toBe(404);
});

it('updates a collection through /api/dataset_collections', async () => {
  const { ana, bob, collection } = await withDatasets('a');
  const url = `/api/dataset_collections/${collection}`;
  const change = { name: 'renamed', tags: ['x'], visible: false };
  expect(await ana.put(url, change)).toMatchObject({ status: 200, body: change });
  expect((await ana.get(url)).body).toMatchObject(change);
  expect((await bob.put(url, { name: 'taken' })).status).toBe(404);
  expect((await ana.put(url, { name: 7 })).status).toBe(400);
  expect((await ana.get(url)).body.name).toBe('renamed');
});

it('validation replaces edited metadata with values detected from the content', async () => {
  const { ana, bob, datasets, history, ids } = await withDatasets('a');
  const [id = ''] = ids;
  const url = `/api/histories/${history}/contents/${id}/validate`;
  const lines = async () => (await ana.get(`/api/datasets/${id}?keys=metadata_data_lines`)).body;
  await datasets.update(ana.account, id, { metadata: { data_lines: 7 } });
  expect(await lines()).toEqual({ metadata_data_lines: 7 });
  expect((await bob.put(url)).status).toBe(403);
  expect(await lines()).toEqual({ metadata_data_lines: 7 });
  expect(await ana.put(url)).toMatchObject({ status: 200, body: {} });
  expect(await lines()).toEqual({ metadata_data_lines: 1 });
});

it('serves an extra file by its path, with range support', async () => {
  const { ana, bob, core, history, ids } = await withDatasets('a');
  const put = (text: string) =>
    core.blobs.put(
      (async function* () {
        yield Buffer.from(text);
      })(),
    );
  const [main, extra] = [await put('main'), await put('<svg/> of it')];
  const id = 'a'.repeat(16);
  const files = [
    { role: 'primary' as const, path: '', ...{ blob: main.blob, size: main.size } },
    { role: 'extra' as const, path: 'images/a b.svg', ...{ blob: extra.blob, size: extra.size } },
  ];
  const content = {
    ...{ state: 'ok' as const, extension: 'html', files, size: 4 },
    peek: '',
    blurb: '',
    info: '',
    metadata: {},
  };
  const payload = {
    id,
    history,
    hid: 9,
    uuid: 'u',
    createdAt: 1,
    name: 'report',
    extension: 'html',
    content,
    access: [ana.account],
  };
  await core.log.append(ana.account, () => [createDraftEntry('dataset.created', payload)]);
  const url = `/api/datasets/${id}/extra_files/raw/images/a%20b.svg`;
  expect(await ana.get(url)).toMatchObject({ status: 200, text: '<svg/> of it' });
  expect((await ana.get(url)).headers['content-security-policy']).toMatch(/^sandbox/);
  expect(await ana.get(url, { range: 'bytes=7-8' })).toMatchObject({ status: 206, text: 'of' });
  expect((await bob.get(url)).status).toBe(403);
  expect((await ana.get(`/api/datasets/${id}/display?filename=/images/a%20b.svg`)).text).toBe('<svg/> of it');
  for (const none of ['none.txt', '../../main', '']) {
    expect((await ana.get(`/api/datasets/${id}/extra_files/raw/${none}`)).status, none).toBe(404);
  }
  expect((await ana.get(`/api/datasets/${ids[0]}/extra_files/raw/images/a%20b.svg`)).status).toBe(404);
});

it.each(['kmindex', 'ome_zarr'])('downloads a %s directory as a zip archive of only its files', async (extension) => {
  const { ana, core, history } = await withDatasets('a');
  const put = async (role: 'primary' | 'extra', path: string) => {
    const { blob, size } = await core.blobs.put(Readable.from([Buffer.from(path)]));
    return { role, path, blob, size };
  };
  const files = [await put('primary', ''), await put('extra', 'part.bin')];
  const content = { state: 'ok' as const, extension, files, size: 0, peek: '', blurb: '', info: '', metadata: {} };
  const payload = { id: 'a'.repeat(16), history, hid: 9, uuid: 'u', createdAt: 1, name: 'index', extension, content };
  await core.log.append(ana.account, () => [createDraftEntry('dataset.created', payload)]);
  const { text } = await ana.get(`/api/datasets/${payload.id}/display?to_ext=${extension}`);
  expect(text).toContain('part.bin');
  expect(text).not.toContain('index_');
});
