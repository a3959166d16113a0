/** Tests how deferred datasets are displayed and materialised. */
import { afterAll, beforeAll, expect, it } from 'vitest';
import { closeTestApis, openTestApi, type TestUser } from '../../../fixtures/node/api/data-api.js';

let anna: TestUser;
let bert: TestUser;
let jobs: Awaited<ReturnType<typeof openTestApi>>['jobs'];

beforeAll(async () => {
  const api = await openTestApi();
  anna = await api.user('anna');
  bert = await api.user('bert');
  jobs = api.jobs;
});
afterAll(closeTestApis);

it('a deferred dataset records its source and is materialised on request', async () => {
  const { body: history } = await anna.post('/api/histories', { name: 'deferred' });
  const fetch = (element: object) => {
    const targets = [{ destination: { type: 'hdas' }, elements: [{ deferred: true, ...element }] }];
    return anna.post('/api/tools/fetch', { history_id: history.id, targets });
  };
  const url = 'https://data.example.org/reads.bed?x=1';
  const { body } = await fetch({ src: 'url', url, ext: 'tabular', MD5: 'ab12' });
  const { id } = body.outputs[0];
  const { body: shown } = await anna.get(`/api/datasets/${id}`);
  expect(shown).toMatchObject({
    ...{ state: 'deferred', file_size: 0 },
    sources: [{ source_uri: url }],
    hashes: [{ hash_function: 'MD5', hash_value: 'ab12' }],
  });
  const unread = await anna.get(`/api/datasets/${id}/display`);
  expect([unread.status, unread.body.err_msg]).toEqual([
    409,
    expect.stringContaining(`has not been downloaded from ${url} yet`),
  ]);
  // The client shows the preview in a frame, so the preview is a plain-text explanation.
  const preview = await anna.get(`/datasets/${id}/display/?preview=True`);
  expect([preview.status, preview.headers['content-type']]).toEqual([200, 'text/plain; charset=utf-8']);
  expect(preview.text).toMatch(/^The dataset "reads.bed" is deferred/);

  const materialize = (caller: TestUser, content: string) =>
    caller.post(`/api/histories/${history.id}/materialize`, { source: 'hda', content });
  expect((await materialize(anna, id)).body).toMatchObject({ name: 'materialize', ignored: false });
  expect(jobs.fetched.at(-1)?.items).toMatchObject([
    {
      name: 'reads.bed',
      extension: 'tabular',
      source: { kind: 'url', url },
      hashes: [{ algorithm: 'md5', value: 'ab12' }],
    },
  ]);
  expect(jobs.fetched.at(-1)?.items[0]).not.toHaveProperty('isDeferred');
  const [created] = (await anna.get(`/api/histories/${history.id}/contents?v=dev&q=state&qv=ok`)).body;
  expect((await materialize(anna, created.id)).status).toBe(400);
  expect((await materialize(bert, id)).status).toBeGreaterThanOrEqual(403);

  const secret = await fetch({ src: 'url', url: 'https://me:secret@data.example.org/x' });
  expect([secret.status, secret.text]).toEqual([400, expect.not.stringContaining('secret')]);
  expect((await fetch({ src: 'pasted', paste_content: 'here' })).status).toBe(200);
  expect(jobs.fetched.at(-1)?.items[0]).not.toHaveProperty('isDeferred');
});
