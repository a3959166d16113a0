/** The administrator's pages show true values, and saving a form unchanged changes nothing. */
import { afterAll, beforeAll, expect, it } from 'vitest';
import { closeTestApis, openTestApi, type TestApi, type TestUser } from '../../../fixtures/node/api/data-api.js';

let api: TestApi;
let admin: TestUser;

beforeAll(async () => {
  api = await openTestApi();
  admin = await api.user('root', { admin: true });
});
afterAll(closeTestApis);

const read = async (path: string) => JSON.parse((await admin.get(path)).text);
const createQuota = async (name: string, fields: object) =>
  (await admin.post('/api/quotas', { name, description: '', ...fields })).body.id;

it.each([
  ['1500 GB', '1500 GB'],
  ['0.25 TB', '256.0 GB'],
  ['1.5 TB', '1.5 TB'],
  ['1234567891', '1234567891 bytes'],
  ['0', '0 bytes'],
  ['unlimited', 'unlimited'],
])('the form of a quota of %s shows %s, which saves as the same amount', async (amount, shown) => {
  const id = await createQuota(amount, { amount });
  const { bytes } = await read(`/api/quotas/${id}`);
  expect((await read(`/admin/edit_quota?id=${id}`)).inputs[0].value).toBe(shown);
  await admin.put(`/admin/edit_quota?id=${id}`, { amount: shown, operation: '=' });
  expect((await read(`/api/quotas/${id}`)).bytes).toBe(bytes);
});

it('no form gives a default quota the operation "-", and an upload that is too large is told what is free', async () => {
  const minus = await createQuota('minus', { amount: '1 MB', operation: '-' });
  expect((await admin.put(`/admin/set_quota_default?id=${minus}`, { default: 'registered' })).status).toBe(400);
  const id = await createQuota('all', { amount: '1 MB', default: 'registered' });
  expect((await admin.put(`/admin/edit_quota?id=${id}`, { operation: '-' })).status).toBe(400);
  const headers = { 'tus-resumable': '1.0.0', 'upload-length': String(4 * 2 ** 20) };
  const { text } = await admin.request('POST', '/api/upload/resumable_upload', undefined, headers);
  expect(text).toContain('This file does not fit: it has 4.0 MB, and 1.0 MB of your disk quota');
});

it('the list of roles names the groups that have each', async () => {
  const role = (await admin.post('/api/roles', { name: 'cohort', description: '' })).body.id;
  await admin.post('/api/groups', { name: 'lab', role_ids: [role] });
  expect((await read('/admin/roles_list')).rows).toMatchObject([{ name: 'cohort', groups: 'lab' }]);
});

it('the list of users has the last sign-in, and sorts by it', async () => {
  const person = { email: 'bea@example.org', username: 'bea', password: 'long enough' };
  await api.core.accounts.signUp(person);
  const list = async () => (await read('/admin/users_list?sort_by=last_login&sort_desc=true')).rows;
  expect(await list()).toMatchObject([{ last_login: null }, { last_login: null }]);
  await api.core.accounts.signIn({ login: 'bea', password: person.password, from: '127.0.0.1' });
  expect((await list())[0]).toMatchObject({ username: 'bea', last_login: expect.stringMatching(/ ago$/) });
});
