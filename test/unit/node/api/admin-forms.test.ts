/** Tests that the admin forms show the current values and save changes. */
import { afterAll, beforeAll, expect, it } from 'vitest';
import { closeTestApis, openTestApi, type TestApi, type TestUser } from '../../../fixtures/node/api/data-api.js';

let api: TestApi;
let admin: TestUser;
let ben: TestUser;
let cleo: TestUser;

beforeAll(async () => {
  api = await openTestApi();
  admin = await api.user('ada', { admin: true });
  ben = await api.user('ben');
  cleo = await api.user('cleo');
});
afterAll(closeTestApis);

/** Fetches a form and returns its field values by name. */
async function getFormValues(path: string): Promise<Record<string, unknown>> {
  const { status, body } = await admin.get(path);
  expect(status).toBe(200);
  return Object.fromEntries(body.inputs.map(({ name, value }) => [name, value]));
}

it('creates a group and edits its membership from both the group form and the user form', async () => {
  const { roles } = api.core.accounts;
  const fields = { name: 'lab', in_users: [ben.account], in_roles: null, auto_create_role: 'true' };
  const response = await admin.put('/admin/create_group', fields);
  expect(response.body).toEqual({ message: 'The group lab has been created with 1 user and 1 role.' });
  const group = roles.listGroups({ deleted: false })[0]?.id;
  const [role] = roles.list({ deleted: false });
  expect(await getFormValues(`/admin/manage_roles_and_groups_for_user?id=${ben.account}`)).toEqual({
    in_roles: [],
    in_groups: [group],
  });
  const members = `/admin/manage_users_and_roles_for_group?id=${group}`;
  await admin.put(members, { in_users: [cleo.account], in_roles: [role?.id] });
  expect(await getFormValues(members)).toEqual({ in_users: [cleo.account], in_roles: [role?.id] });
  await admin.put(`/admin/manage_roles_and_groups_for_user?id=${ben.account}`, {
    in_roles: [role?.id],
    in_groups: [group],
  });
  expect(await getFormValues(`/admin/manage_users_and_groups_for_role?id=${role?.id}`)).toEqual({
    in_users: [ben.account],
    in_groups: [group],
  });
  expect((await getFormValues(members)).in_users).toEqual([cleo.account, ben.account]);
});

it('creates and edits a quota, and reports an invalid amount', async () => {
  const fields = { name: 'small', description: '', amount: '10 GB', operation: '=', default: 'no', in_users: null };
  expect((await admin.put('/admin/create_quota', fields)).status).toBe(200);
  const quota = api.core.accounts.quotas.list({ deleted: false })[0]?.id;
  await admin.put(`/admin/manage_users_and_groups_for_quota?id=${quota}`, { in_users: [ben.account], in_groups: [] });
  await admin.put(`/admin/edit_quota?id=${quota}`, { amount: '20 GB', operation: '=' });
  expect(api.core.accounts.quotas.limitOf(ben.account)).toBe(20 * 2 ** 30);
  const wrong = await admin.put(`/admin/edit_quota?id=${quota}`, { amount: 'much', operation: '=' });
  expect([wrong.status, wrong.body.err_msg]).toEqual([400, 'amount is not a size like "10 GB" or "unlimited".']);
});

it('only an administrator can reset a user’s password', async () => {
  const form = `/admin/reset_user_password?id=${ben.account}`;
  const fields = { password: 'another one', confirm: 'another one' };
  expect((await cleo.put(form, fields)).status).toBe(403);
  expect((await cleo.get(form)).status).toBe(403);
  expect((await admin.put(form, { ...fields, confirm: 'a slip' })).body.err_msg).toBe("Passwords don't match.");
  expect((await admin.put(form, fields)).status).toBe(200);
  const signIn = { login: 'ben', password: 'another one', from: 'here' };
  expect((await api.core.accounts.signIn(signIn)).account).toBe(ben.account);
});
