/** A script that waits for a history's state does not go on while a collection still lacks its elements. */
import { afterAll, expect, it } from 'vitest';
import { closeTestApis, openTestApi } from '../../../fixtures/node/api/data-api.js';

afterAll(closeTestApis);

it('is unfinished until the upload of a collection has ended, or the collection is deleted', async () => {
  const api = await openTestApi();
  const ana = await api.user('ana');
  const create = async () => {
    const { id } = (await ana.post('/api/histories', {})).body;
    await ana.paste(id, 'a\n');
    return id;
  };
  const [history_id, other] = [await create(), await create()];
  const readState = async (id = history_id) => (await ana.get(`/api/histories/${id}`)).body.state;
  const upload = async () => {
    const elements = [{ src: 'pasted', paste_content: 'b\n', name: 'b' }];
    const targets = [{ destination: { type: 'hdca' }, collection_type: 'list', name: 'Reads', elements }];
    return (await ana.post('/api/tools/fetch', { history_id, targets })).body;
  };

  const { jobs } = await upload();
  expect([await readState(), await readState(other)]).toEqual(['queued', 'ok']);
  await api.jobs.finish(ana.account, jobs[0].id, {});
  expect(await readState()).toBe('ok');

  const { output_collections } = await upload();
  await ana.delete(
    `/api/histories/${history_id}/contents/dataset_collections/${output_collections[0].id}?stop_job=false`,
  );
  expect(await readState()).toBe('ok');
});
