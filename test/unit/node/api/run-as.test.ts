/** `run_as` in a request's body, which Galaxy's `expose_api` applies. */
import { afterAll, beforeAll, expect, it } from 'vitest';
import {
  closeTestApis,
  MASTER_KEY,
  openTestApi,
  type TestApi,
  type TestUser,
} from '../../../fixtures/node/api/data-api.js';

let api: TestApi;
let ana: TestUser;
let bob: TestUser;

beforeAll(async () => {
  api = await openTestApi();
  [ana, bob] = [await api.user('ana'), await api.user('bob')];
});
afterAll(closeTestApis);

const create = (user: unknown, headers = {}) =>
  api.anonymous.post('/api/histories', { run_as: user }, { 'x-api-key': MASTER_KEY, ...headers });

it('acts as the user in the body, unless the header names one', async () => {
  expect((await create(ana.account)).body).toMatchObject({ user_id: ana.account });
  expect((await create(ana.account, { 'run-as': bob.account })).body).toMatchObject({ user_id: bob.account });
});

it('lets an ordinary user name nobody else', async () => {
  const headers = { 'x-api-key': ana.key };
  expect(await create(bob.account, headers)).toMatchObject({ status: 403, body: { err_code: 400001 } });
  for (const user of [ana.account, null, ''])
    expect((await create(user, headers)).body).toMatchObject({ user_id: ana.account });
});

it.each([
  ['0123456789abcdef', 400002],
  ['ana', 400009],
  [{ toString: 0 }, 400009],
])('rejects the user %j', async (user, err_code) => {
  expect(await create(user)).toMatchObject({ status: 400, body: { err_code } });
});

it('rejects the field in a multipart form', async () => {
  const payload = new FormData();
  payload.set('run_as', bob.account);
  const response = await api.server.app.inject({
    method: 'POST',
    url: '/api/tools',
    headers: { 'x-api-key': ana.key },
    payload,
  });
  expect([response.statusCode, response.body]).toEqual([400, expect.stringContaining('header run-as')]);
});

it('works at a route that rejects unknown fields', async () => {
  const body = { tool_id: 'cat1', request_state: {}, run_as: ana.account };
  expect((await api.anonymous.post('/api/tool_landings', body, { 'x-api-key': MASTER_KEY })).status).toBe(200);
});
