import { afterEach, expect, it } from 'vitest';
import { computeQuotaLimit, parseQuotaAmount } from '../../../../node/accounts/quotas.js';
import { closeTestApis, openTestApi } from '../../../fixtures/node/api/data-api.js';

afterEach(closeTestApis);

async function withAdmin() {
  const api = await openTestApi();
  return { ...api, root: await api.user('root', { admin: true }), ana: await api.user('ana') };
}

it('only administrators can create, update, delete and purge roles and groups', async () => {
  const { root, ana } = await withAdmin();
  expect(await ana.post('/api/roles', { name: 'a', description: '' })).toMatchObject({ status: 403 });
  expect(await ana.get('/api/groups')).toMatchObject({ status: 403, body: { err_code: 403006 } });
  const [group] = (await root.post('/api/groups', { name: 'lab', user_ids: [ana.account] })).body;
  const url = `/api/groups/${group?.id}`;
  const role = (await root.post('/api/roles', { name: 'readers', description: 'x', group_ids: [group?.id] })).body;
  expect((await root.get(`${url}/users`)).body).toMatchObject([{ id: ana.account, email: 'ana@example.org' }]);
  expect((await root.get(`${url}/roles`)).body).toMatchObject([{ id: role.id, name: 'readers' }]);
  expect((await root.delete(`${url}/users/${ana.account}`)).body).toMatchObject({ id: ana.account });
  expect((await root.get(`${url}/users`)).body).toEqual([]);
  expect((await root.put(url, { name: 'new lab', user_ids: [root.account] })).body).toMatchObject({ name: 'new lab' });
  expect(await root.put(url, { user_ids: ['00000000000000ff'] })).toMatchObject({ status: 400 });
  const again = { name: 'new lab', auto_create_role: true };
  expect(await root.post('/api/groups', again)).toMatchObject({ status: 409 });
  expect((await root.get('/api/roles')).text).not.toContain('new lab');
  for (const what of ['purge', 'undelete']) expect((await root.post(`${url}/${what}`)).status).toBe(400);
  expect((await root.post(`/api/roles/${role.id}/undelete`)).status).toBe(400);
  await root.delete(url);
  expect((await root.get('/api/groups')).body).toEqual([]);
  expect((await root.get('/api/groups?deleted=true')).body).toMatchObject([{ name: 'new lab' }]);
  expect((await root.post(`${url}/purge`)).status).toBe(200);
  expect((await root.get(url)).status).toBe(404);
  const roles = (await ana.get('/api/roles')).body;
  expect(roles.map(({ type, name }) => [type, name])).toEqual([
    ['private', 'ana@example.org'],
    ['admin', 'readers'],
  ]);
});

it('default and assigned quotas are shown to the user and enforced', async () => {
  const { root, ana } = await withAdmin();
  const payload = { name: 'small', description: 'for all', amount: '10 MB', operation: '=', default: 'registered' };
  const { id } = (await root.post('/api/quotas', payload)).body;
  expect((await root.get(`/api/quotas/${id}`)).body).toMatchObject({ bytes: 10_485_760, display_amount: '10.0 MB' });
  expect((await ana.get('/api/users/current')).body).toMatchObject({ quota_bytes: 10_485_760, quota_percent: 0 });
  const more = { name: 'more', description: '', amount: '.5 mb', operation: '+', in_users: ['ana@example.org'] };
  expect((await root.post('/api/quotas', more)).status).toBe(200);
  expect((await ana.get('/api/users/current/usage')).body).toMatchObject([{ quota_bytes: 11_010_048 }]);
  expect(await root.delete(`/api/quotas/${id}`)).toMatchObject({ status: 400 });
  expect(await root.put(`/api/quotas/${id}`, { amount: 'a lot' })).toMatchObject({ status: 400 });
  expect((await root.put(`/api/quotas/${id}`, { name: 'tiny', amount: '1 MB' })).body).toBe(
    "Quota 'small' has been renamed to 'tiny'; Quota 'tiny' is now '1.0 MB'",
  );
  expect(await root.post('/api/quotas', more)).toMatchObject({ status: 400 });
  expect(await root.post(`/api/quotas/deleted/${id}/undelete`)).toMatchObject({ status: 400 });
  const upload = { 'upload-length': '2000000', 'tus-resumable': '1.0.0' };
  const rejected = await ana.post('/api/upload/resumable_upload', undefined, upload);
  expect(rejected).toMatchObject({ status: 403, body: { err_code: 403002 } });
  expect(rejected.body.err_msg).toMatch(/does not fit/);
  expect(await ana.get('/api/quotas')).toMatchObject({ status: 403 });
});

it('parses human-readable quota amounts', () => {
  expect(['99 gb', '0.2T', '10000MB', '12', 'Unlimited', '.01 TB'].map(parseQuotaAmount)).toEqual([
    99 * 2 ** 30,
    219902325555,
    10000 * 2 ** 20,
    12,
    null,
    10995116277,
  ]);
  expect(['', '-1', '1 XB', '1e9', 'GB', '9999999 EB'].map(parseQuotaAmount)).toEqual(Array(6).fill(undefined));
});

it('the quota limit is the largest assigned amount, adjusted by increases and decreases', () => {
  const is = (amount: number | null) => ({ operation: '=' as const, amount });
  expect(computeQuotaLimit([], undefined)).toBeUndefined();
  expect(computeQuotaLimit([], is(5))).toBe(5);
  expect(computeQuotaLimit([is(7), is(9)], is(50))).toBe(9);
  expect(computeQuotaLimit([is(7), is(null)], is(5))).toBeUndefined();
  expect(
    computeQuotaLimit(
      [
        { operation: '+', amount: 3 },
        { operation: '-', amount: 10 },
      ],
      is(5),
    ),
  ).toBe(0);
});

it('purging a user requires prior deletion, removes the user’s data and cannot be undone', async () => {
  const { root, ana } = await withAdmin();
  const history = (await ana.post('/api/histories', { name: 'work' })).body.id;
  const dataset = (await ana.paste(history, 'one')).body.outputs[0].id;
  const url = `/api/users/${ana.account}`;
  expect((await ana.get(`${url}/roles`)).body).toMatchObject([{ type: 'private', name: 'ana@example.org' }]);
  expect(await root.delete(`${url}?purge=true`)).toMatchObject({ status: 400 });
  expect((await root.delete(url)).body).toMatchObject({ deleted: true, purged: false });
  expect((await root.post(`/api/users/deleted/${ana.account}/undelete`)).body).toMatchObject({ deleted: false });
  expect(await ana.delete(`${url}?purge=true`)).toMatchObject({ status: 403 });
  await root.delete(url);
  expect((await root.delete(url, { purge: true })).body).toMatchObject({ purged: true, total_disk_usage: 0 });
  expect(await root.get(`/api/datasets/${dataset}`)).toMatchObject({ status: 404 });
  expect(await root.post(`/api/users/deleted/${ana.account}/undelete`)).toMatchObject({ status: 409 });
  expect(await ana.get('/api/histories')).toMatchObject({ status: 401 });
});

it('a deleted user can be removed from a group', async () => {
  const { root, ana } = await withAdmin();
  const [group] = (await root.post('/api/groups', { name: 'lab', user_ids: [ana.account] })).body;
  await root.delete(`/api/users/${ana.account}`);
  const url = `/api/groups/${group?.id}/user/${ana.account}`;
  expect((await root.delete(url)).body).toMatchObject({ url });
  expect((await root.put(url)).status).toBe(404);
});

it('a tool search finds the favourites, and removing an unknown tool from them fails', async () => {
  const { ana } = await withAdmin();
  const url = `/api/users/${ana.account}/favorites/tools`;
  await ana.put(url, { object_id: 'cat1' });
  expect((await ana.get('/api/tools?q=%23favorites')).body).toEqual(['cat1']);
  const remove = async (id: string) => (await ana.delete(`${url}/${id}`)).status;
  expect([await remove('cat1'), await remove('cat1'), await remove('cta1')]).toEqual([200, 200, 404]);
});

it('rejects what Galaxy rejects, hides administrative keys, and lists the oldest page first', async () => {
  const api = await openTestApi();
  const [root, ana] = [await api.user('root', { admin: true }), await api.user('ana')];
  const [group] = (await root.post('/api/groups', { name: 'lab' })).body;
  const responses = [
    await root.post('/api/roles', { name: 'undescribed' }),
    await root.delete(`/api/groups/${group?.id}/users/${ana.account}`),
    await ana.get('/api/pages?deleted=true&show_shared=true'),
  ];
  expect(responses.map(({ status }) => status)).toEqual([400, 404, 400]);
  expect('tool_shed_urls' in (await ana.get('/api/configuration')).body).toBe(false);
  for (const title of ['old', 'new']) await ana.post('/api/pages', { title });
  expect((await ana.get('/api/pages?limit=1')).body).toMatchObject([{ title: 'old' }]);
});
