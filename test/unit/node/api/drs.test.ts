import { createHash } from 'node:crypto';
import { afterEach, expect, it } from 'vitest';
import { closeTestApis, openTestApi } from '../../../fixtures/node/api/data-api.js';

afterEach(closeTestApis);

const sum = (algorithm: string, text: string) => createHash(algorithm).update(text).digest('hex');

async function withDataset(text: string) {
  const api = await openTestApi();
  const ana = await api.user('ana');
  const history = (await ana.post('/api/histories', { name: 'data' })).body.id;
  const id = (await ana.paste(history, text)).body.outputs[0].id;
  return { ...api, ana, history, id, object: `/ga4gh/drs/v1/objects/hda-${id}` };
}

it('a dataset is described and read by its DRS id', async () => {
  const { ana, object, id } = await withDataset('by another way\n');
  expect((await ana.get(`/api/datasets/${id}`)).body).toMatchObject({ drs_id: `hda-${id}` });
  const shown = await ana.get(object, { host: 'galaxy.example:8443', 'x-forwarded-proto': 'https' });
  expect(shown).toMatchObject({
    status: 200,
    body: {
      id: `hda-${id}`,
      self_uri: `drs://galaxy.example:8443/hda-${id}`,
      size: 15,
      checksums: [{ type: 'MD5', checksum: sum('md5', 'by another way\n') }],
      access_methods: [
        { type: 'https', access_url: { url: `https://galaxy.example:8443/api/drs_download/hda-${id}` } },
      ],
    },
  });
  expect((await ana.post(object)).body).toMatchObject({ id: `hda-${id}`, size: 15 });
  expect((await ana.get(`/api/drs_download/hda-${id}`)).text).toBe('by another way\n');
  expect(await ana.get(`/api/drs_download/hda-${id}`, { range: 'bytes=3-9' })).toMatchObject({
    status: 206,
    text: 'another',
  });
  expect((await ana.get(`${object}/access/1`)).status).toBe(404);
  expect((await ana.get('/ga4gh/drs/v1/service-info', { host: 'usegalaxy.example.org' })).body).toMatchObject({
    id: 'org.example.usegalaxy.drs',
    type: { group: 'org.ga4gh', artifact: 'drs' },
  });
});

it('does not serve restricted datasets, library datasets or malformed ids as DRS objects', async () => {
  const { ana, user, object, id, anonymous } = await withDataset('secret');
  const bob = await user('bob');
  expect((await anonymous.get(object)).status).toBe(403);
  expect((await bob.get(object)).status).toBe(403);
  await ana.put(`/api/datasets/${id}/permissions`, { action: 'remove_restrictions' });
  expect((await bob.get(object)).status).toBe(200);
  await ana.put(`/api/datasets/${id}/permissions`, { action: 'make_private' });
  for (const path of [object, `/api/drs_download/hda-${id}`]) expect((await bob.get(path)).status).toBe(403);
  expect((await ana.get(object)).status).toBe(404);
  expect((await ana.get(object.replace('hda-', 'ldda-'))).status).toBe(404);
  expect((await ana.get('/ga4gh/drs/v1/objects/nonsense')).body).toMatchObject({ err_code: 400008 });
  expect((await ana.get('/ga4gh/drs/v1/objects/hda-nonsense')).body).toMatchObject({ err_code: 400009 });
});

it('computes a checksum on request and stores it with the dataset and its copies', async () => {
  const { ana, user, id, history, core } = await withDataset('count me');
  const response = await ana.put(`/api/datasets/${id}/hash`, { hash_function: 'SHA-256' });
  expect(response).toMatchObject({ status: 200, body: { ignored: false } });
  const value = sum('sha256', 'count me');
  const task = `/api/tasks/${response.body.id}`;
  expect((await ana.get(`${task}/state`)).body).toBe('SUCCESS');
  expect((await ana.get(`${task}/result`)).body).toEqual({ state: 'SUCCESS', result: value });
  const hash = { hash_function: 'SHA-256', hash_value: value, extra_files_path: null };
  expect((await ana.get(`/api/datasets/${id}`)).body).toMatchObject({ hashes: [hash] });
  expect((await core.log.view(ana.account)).get('dataset', id)?.hashes).toEqual({
    [`sha256 ${(await ana.get(`/api/datasets/${id}/hash`)).body[0].hash_value}`]: value,
  });
  const copy = await ana.post(`/api/histories/${history}/contents`, { source: 'hda', content: id });
  expect(copy.body).toMatchObject({ hashes: [hash] });

  const bob = await user('bob');
  await ana.put(`/api/datasets/${id}/permissions`, { action: 'make_private' });
  expect((await bob.put(`/api/datasets/${id}/hash`, { hash_function: 'MD5' })).status).toBe(403);
  expect((await bob.get(`${task}/result`)).status).toBe(403);
  expect((await ana.put(`/api/datasets/${id}/hash`, { hash_function: 'CRC' })).status).toBe(400);
  expect((await ana.put(`/api/datasets/${id}/hash`, { extra_files_path: 'none.txt' })).status).toBe(404);
});
