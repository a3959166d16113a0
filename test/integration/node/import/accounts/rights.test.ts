import { expect, it } from 'vitest';
import { openAccountHarness } from '../../../../fixtures/node/import/account-harness.js';

const keyOf = (user: number) => String(user).repeat(32);

async function openWithUsers(settings: Record<string, unknown> = {}) {
  const harness = await openAccountHarness({ settings });
  const { galaxy } = harness;
  for (const name of ['ada', 'bo', 'cy']) {
    const { id } = await galaxy.addUser(name);
    await galaxy.insert('api_keys', { user_id: id, key: keyOf(id) });
  }
  const addRole = async (row: Record<string, unknown>, users: number[]) => {
    const id = await galaxy.insert('role', { name: `role ${JSON.stringify(row)}`, type: 'admin', ...row });
    for (const user of users) await galaxy.insert('user_role_association', { user_id: user, role_id: id });
    return id;
  };
  const group = await galaxy.insert('galaxy_group', { name: 'lab' });
  await galaxy.insert('user_group_association', { user_id: 2, group_id: group });
  return { ...harness, addRole, group };
}

it('translates each kind of role without admitting anybody else', async () => {
  const { galaxy, accounts, addRole, group, run, idOf, accountOf } = await openWithUsers();
  const skipped = await galaxy.addUser('skipped');
  const sharing = await addRole({ type: 'sharing', name: 'Sharing role for: bo@example.org' }, [1, 2, skipped.id]);
  const deleted = await addRole({ deleted: true }, [1]);
  await galaxy.insert('group_role_association', { group_id: group, role_id: 3 });
  const { context, rowsOf } = await run(`users: {${skipped.id}: {skip: true}}`);
  const { ids, drafts } = await context.roles.translate([1, 3, skipped.role, sharing, deleted, 99], accountOf(1));
  expect(JSON.stringify(drafts)).not.toContain('@');
  expect(ids).toEqual([accountOf(1), ...[3, skipped.role, sharing, deleted, 99].map((row) => idOf('role', row))]);
  expect(drafts).toMatchObject([{ payload: { id: ids[3], users: [accountOf(1), accountOf(2)].sort() } }]);
  expect([1, 2, 3].map((user) => [...accounts.roles.of(accountOf(user))])).toEqual([[], [ids[1]], [ids[1]]]);
  expect(accounts.roles.get(idOf('role', 3))?.name).not.toContain('@');
  expect([rowsOf('rights-converted'), rowsOf('rights-deleted')]).toEqual([[3], [deleted]]);
});

it('keeps namesakes apart, follows withdrawals, and leaves members that were added here', async () => {
  const { galaxy, api, accounts, addRole, group, run, idOf, accountOf } = await openWithUsers();
  const local = (await api.user('local')).account;
  const own = await accounts.roles.create({ name: 'staff', description: '', type: 'admin', users: [local] });
  const [staff, other] = [await addRole({ name: 'staff' }, [1]), await addRole({}, [3])];
  await galaxy.insert('group_role_association', { group_id: group, role_id: staff });
  const id = idOf('role', staff);
  expect((await run()).rowsOf('rights-renamed')).toEqual([staff]);
  expect([accounts.roles.get(own.id), accounts.roles.get(id)?.name]).toMatchObject([own, `staff (${id})`]);
  const holders = () => [accountOf(1), accountOf(2), local].map((account) => accounts.roles.has(account, id));
  expect(holders()).toEqual([true, true, false]);
  expect((await run()).appended).toEqual([]);

  await accounts.roles.change(id, { users: [accountOf(1), local] });
  await galaxy.remove('user_role_association', { role_id: staff });
  await galaxy.remove('user_group_association', {});
  await galaxy.remove('role', other);
  await run();
  expect(holders()).toEqual([false, false, true]);
  expect(accounts.roles.of(accountOf(3)).size).toBe(0);
});

it.each([false, true])("gives imported users their limits, and changes no other user's (%s)", async (hasOthers) => {
  const { galaxy, api, accounts, group, run, accountOf } = await openWithUsers({ enable_quotas: true });
  const local = hasOthers ? (await api.user('local')).account : undefined;
  await galaxy.insert('quota', { name: 'default', bytes: 1000 });
  await galaxy.insert('default_quota_association', { type: 'registered', quota_id: 1 });
  await galaxy.insert('quota', { name: 'small', bytes: 10 });
  await galaxy.insert('group_quota_association', { group_id: group, quota_id: 2 });
  await galaxy.insert('quota', { name: 'more', bytes: 5, operation: '+' });
  await galaxy.insert('quota', { name: 'unlimited', bytes: -1 });
  await galaxy.insert('quota', { name: 'scratch', bytes: 1, quota_source_label: 'scratch' });
  for (const [user, quota] of [
    [1, 3],
    [3, 4],
    [1, 5],
  ])
    await galaxy.insert('user_quota_association', { user_id: user, quota_id: quota });
  const { rowsOf } = await run();
  expect([1, 2, 3].map((user) => accounts.quotas.limitOf(accountOf(user)))).toEqual([1005, 10, undefined]);
  expect([rowsOf('quota-unusable'), rowsOf('quota-default')]).toEqual([[5], hasOthers ? [1] : []]);
  expect(accounts.quotas.limitOf(local ?? (await api.user('later')).account)).toBe(hasOthers ? undefined : 1000);
  expect((await run()).appended).toEqual([]);
});

it('brings libraries with their permissions, versions and old ids, read-only', async () => {
  const { galaxy, api, addRole, run, get, idOf, encodeId, finish } = await openWithUsers();
  const permit = (table: string, item: number, action: string, role: number) =>
    galaxy.insert(`${table}_permissions`, { [`${table}_id`]: item, action, role_id: role });
  const addVersion = async (dataset: number, name: string) => {
    const row = { library_dataset_id: dataset, dataset_id: await galaxy.insert('dataset', { file_size: 6 }), name };
    const id = await galaxy.insert('library_dataset_dataset_association', row);
    await galaxy.update('library_dataset', dataset, { library_dataset_dataset_association_id: id });
  };
  await galaxy.insert('library_folder', { name: 'Genomes' });
  await galaxy.insert('library_folder', { name: 'Yeast', parent_id: 1 });
  await galaxy.insert('library_folder', { name: 'Lost', parent_id: 77 });
  await galaxy.insert('library', { name: 'Genomes', root_folder_id: 1 });
  await permit('library', 1, 'access library', await addRole({}, [1, 2]));
  await permit('library_folder', 2, 'add library item', 1);
  for (const id of [11, 12, 13]) await galaxy.insert('library_dataset', { id, folder_id: 2, deleted: id === 13 });
  for (const [dataset, name] of [
    [11, 'old'],
    [12, 'secret'],
    [13, 'deleted'],
  ] as const)
    await addVersion(dataset, name);
  await permit('dataset', 2, 'access', 1);
  const { plan, rowsOf } = await run();
  expect(rowsOf('library-damaged')).toEqual([3]);
  const nameOf = async (dataset: number, user: number) =>
    (await get(`/api/libraries/datasets/${encodeId(dataset)}`, keyOf(user))).body.name;
  const namesFor = (user: number) => Promise.all([11, 12, 13].map((dataset) => nameOf(dataset, user)));
  expect(await Promise.all([1, 2, 3].map(namesFor))).toEqual([
    ['old', 'secret', undefined],
    ['old', undefined, undefined],
    [undefined, undefined, undefined],
  ]);
  expect((await get(`/api/folders/F${encodeId(2)}`, keyOf(1))).body.name).toBe('Yeast');
  // Galaxy's DRS id of row 1, under the fixture's secret.
  const drs = (user: number) => get('/ga4gh/drs/v1/objects/ldda-572fdef87af48135', keyOf(user));
  expect([(await drs(1)).status === 200, (await drs(3)).status === 200]).toEqual([true, false]);
  expect((await run()).appended).toEqual([]);

  await addVersion(11, 'new');
  await galaxy.remove('user_role_association', { user_id: 2, role_id: 4 });
  expect((await run()).rowsOf('library-version')).toEqual([1]);
  expect([await nameOf(11, 1), await nameOf(11, 2)]).toEqual(['new', undefined]);
  const view = await api.core.log.view(plan.libraryAccount as string);
  expect(view.get('dataset', idOf('library_dataset_dataset_association', 1))?.deleted).toBe(true);

  const admin = await api.user('admin', { admin: true });
  const addFolder = async () => (await admin.post(`/api/folders/F${idOf('library_folder', 2)}`, { name: 'x' })).status;
  expect(await addFolder()).toBeGreaterThanOrEqual(400);
  await finish(view.account);
  expect(await addFolder()).toBe(200);
});

it.each([false, true])(
  'shows an open library to visitors unless the server required a sign-in (%s)',
  async (requires) => {
    const { galaxy, api, run, get } = await openWithUsers({ require_login: requires });
    await galaxy.insert('library', { name: 'Open', root_folder_id: await galaxy.insert('library_folder') });
    await run();
    expect((await get('/api/libraries', keyOf(3))).body).toHaveLength(1);
    expect((await api.anonymous.get('/api/libraries')).body).toHaveLength(requires ? 0 : 1);
  },
);
