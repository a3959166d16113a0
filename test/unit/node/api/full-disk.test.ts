/** Tests that users can still read all their data when the disk is full. */
import { afterEach, expect, it } from 'vitest';
import { keyValueStoreErrors } from '../../../../protocol/runtime/store/store.js';
import { closeTestApis, openTestApi } from '../../../fixtures/node/api/data-api.js';

afterEach(closeTestApis);

it('reads still work on a full disk, and a change fails with 507 and can be retried later', async () => {
  const { core, user } = await openTestApi();
  const ana = await user('ana');
  const history = (await ana.post('/api/histories', { name: 'mine' })).body.id;
  const pasted = await ana.paste(history, 'one\ttwo\n');
  const dataset = pasted.body.outputs[0].id;
  const paths = [
    '/api/histories',
    `/api/histories/${history}`,
    `/api/histories/${history}/contents?v=dev`,
    `/api/datasets/${dataset}`,
    `/api/datasets/${dataset}/display`,
    `/api/jobs?history_id=${history}`,
    `/api/jobs/${pasted.body.jobs[0].id}?full=true`,
    '/api/users/current',
    `/api/users/${ana.account}/api_key`,
    `/api/users/${ana.account}/api_key/detailed`,
    '/api/tools?in_panel=false',
    '/api/configuration',
    '/api/authenticate/baseauth',
    '/history/current_history_json',
    '/history/get_current_history?key=',
  ];
  const statuses = async () => {
    const responses: [string, number][] = [];
    for (const path of paths) responses.push([path, (await ana.get(path)).status]);
    return responses;
  };
  const before = await statuses();
  expect(before.filter(([, status]) => status === 200).length).toBeGreaterThanOrEqual(10);
  const { commit } = core.store;
  core.store.commit = async (ops) => {
    if (ops.length > 0) throw keyValueStoreErrors('full', { folder: '/data' });
  };
  const rename = () => ana.put(`/api/histories/${history}`, { name: 'renamed' });
  expect((await rename()).status).toBe(507);
  expect(await statuses()).toEqual(before);
  expect((await ana.get(`/api/histories/${history}`)).body.name).toBe('mine');
  core.store.commit = commit;
  expect((await rename()).status).toBe(200);
  expect((await ana.get(`/api/histories/${history}`)).body.name).toBe('renamed');
});
