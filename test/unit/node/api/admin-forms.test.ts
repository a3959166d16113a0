/** The forms of the administration pages: each shows how things are, and saves what was chosen in it. */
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

/** The values in a form, by name. */
async function shown(path: string): Promise<Record<string, unknown>> {
  const { status, body } = await admin.get(path);
  expect(status).toBe(200);
  return Object.fromEntries(body.inputs.map(({ name, value }) => [name, value]));
}

it('make a group, put users into it and take them out, from the side of the group and of the user', async () => {
  const { roles } = api.core.accounts;
  const made = { name: 'lab', in_users: [ben.account], in_roles: null, auto_create_role: 'true' };
  const answer = await admin.put('/admin/create_group', made);
  expect(answer.body).toEqual({ message: 'The group lab has been created with 1 users and 1 roles.' });
  const group = roles.listGroups({ deleted: false })[0]?.id;
  const [role] = roles.list({ deleted: false });
  expect(await shown(`/admin/manage_roles_and_groups_for_user?id=${ben.account}`)).toEqual({
    in_roles: [],
    in_groups: [group],
  });
  const members = `/admin/manage_users_and_roles_for_group?id=${group}`;
  await admin.put(members, { in_users: [cleo.account], in_roles: [role?.id] });
  expect(await shown(members)).toEqual({ in_users: [cleo.account], in_roles: [role?.id] });
  await admin.put(`/admin/manage_roles_and_groups_for_user?id=${ben.account}`, {
    in_roles: [role?.id],
    in_groups: [group],
  });
  expect(await shown(`/admin/manage_users_and_groups_for_role?id=${role?.id}`)).toEqual({
    in_users: [ben.account],
    in_groups: [group],
  });
  expect((await shown(members)).in_users).toEqual([cleo.account, ben.account]);
});

it('make a quota, change it, and say what was wrong', async () => {
  const made = { name: 'small', description: '', amount: '10 GB', operation: '=', default: 'no', in_users: null };
  expect((await admin.put('/admin/create_quota', made)).status).toBe(200);
  const quota = api.core.accounts.quotas.list({ deleted: false })[0]?.id;
  await admin.put(`/admin/manage_users_and_groups_for_quota?id=${quota}`, { in_users: [ben.account], in_groups: [] });
  await admin.put(`/admin/edit_quota?id=${quota}`, { amount: '20 GB', operation: '=' });
  expect(api.core.accounts.quotas.limitOf(ben.account)).toBe(20 * 2 ** 30);
  const wrong = await admin.put(`/admin/edit_quota?id=${quota}`, { amount: 'much', operation: '=' });
  expect([wrong.status, wrong.body.err_msg]).toEqual([400, 'amount is not a size like "10 GB" or "unlimited".']);
});

it('give a user another password, and are for administrators alone', async () => {
  const form = `/admin/reset_user_password?id=${ben.account}`;
  const wish = { password: 'another one', confirm: 'another one' };
  expect((await cleo.put(form, wish)).status).toBe(403);
  expect((await cleo.get(form)).status).toBe(403);
  expect((await admin.put(form, { ...wish, confirm: 'a slip' })).body.err_msg).toBe("Passwords don't match.");
  expect((await admin.put(form, wish)).status).toBe(200);
  const signIn = { login: 'ben', password: 'another one', from: 'here' };
  expect((await api.core.accounts.signIn(signIn)).account).toBe(ben.account);
});
