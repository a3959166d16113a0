/** Tests searching, sorting, paging and access control in the tables of the admin pages. */
import { afterAll, beforeAll, expect, it } from 'vitest';
import { closeTestApis, openTestApi, type TestApi, type TestUser } from '../../../fixtures/node/api/data-api.js';

let api: TestApi;
let admin: TestUser;
let user: TestUser;

beforeAll(async () => {
  api = await openTestApi();
  admin = await api.user('ada', { admin: true });
  user = await api.user('ben');
  await api.user('cleo');
  await admin.post('/api/roles', { name: 'readers', description: 'who read', user_ids: [user.account] });
});
afterAll(closeTestApis);

const rowsOf = async (path: string) => (await admin.get(path)).body;

it('lists users with their disk usage, with paging and search', async () => {
  const page = await rowsOf('/admin/users_list?limit=2&offset=1&sort_by=username&sort_desc=false');
  expect(page).toMatchObject({ rows_total: 3, rows: [{ username: 'ben', roles: 'readers' }, { username: 'cleo' }] });
  const found = await rowsOf('/admin/users_list?search=username%3Acle');
  expect(found).toMatchObject({ rows_total: 1, rows: [{ username: 'cleo', disk_usage: '0 bytes' }] });
  await admin.delete(`/api/users/${user.account}`);
  const deleted = '/admin/users_list?search=is%3Adeleted';
  expect(await rowsOf(deleted)).toMatchObject({ rows: [{ username: 'ben', purged: false }] });
  await admin.delete(`/api/users/${user.account}?purge=true`);
  expect(await rowsOf(deleted)).toMatchObject({ rows: [{ username: `purged-${user.account}`, purged: true }] });
});

it('shows roles, data types and data tables', async () => {
  expect(await rowsOf('/admin/roles_list')).toMatchObject({ rows: [{ name: 'readers', description: 'who read' }] });
  expect((await admin.get('/admin/data_types_list')).body).toMatchObject({
    data: expect.arrayContaining([expect.objectContaining({ extension: 'txt' })]),
  });
  expect((await admin.get('/admin/data_tables_list')).body).toMatchObject({
    data: expect.arrayContaining([expect.objectContaining({ name: 'all_fasta' })]),
  });
});

it('sets and reports the job lock', async () => {
  expect((await admin.put('/api/job_lock', { active: true })).body).toEqual({ active: true });
  expect(api.jobs.isLocked).toBe(true);
  expect((await admin.put('/api/job_lock', { active: false })).body).toEqual({ active: false });
});

it('rejects users who are not administrators', async () => {
  const other = await api.user('dan');
  for (const path of ['/admin/users_list', '/admin/roles_list', '/admin/data_tables_list', '/api/job_lock']) {
    expect((await other.get(path)).status).toBe(403);
  }
});
