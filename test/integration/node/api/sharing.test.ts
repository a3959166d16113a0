import { afterEach, expect, it } from 'vitest';
import { closeTestApis, MASTER_KEY, openTestApi } from '../../../fixtures/node/api/data-api.js';

afterEach(closeTestApis);

async function withHistory(change: Parameters<typeof openTestApi>[0] = {}) {
  const api = await openTestApi(change);
  const [ana, bob, eve] = [await api.user('ana'), await api.user('bob'), await api.user('eve')];
  const history = (await ana.post('/api/histories', { name: 'Reads of May' })).body.id;
  const dataset = (await ana.paste(history, 'one\n')).body.outputs[0].id;
  return { ...api, ana, bob, eve, history, dataset, url: `/api/histories/${history}` };
}

it('a history shared with a user is readable only by that user, until it is unshared', async () => {
  const { ana, bob, eve, anonymous, history, dataset, url } = await withHistory();
  const shared = await ana.put(`${url}/share_with_users`, { user_ids: ['bob@example.org'] });
  expect(shared).toMatchObject({
    status: 200,
    body: {
      errors: [],
      users_shared_with: [{ id: bob.account, email: 'bob@example.org' }],
      extra: { can_share: true },
    },
  });
  expect((await bob.get('/api/histories/shared_with_me')).body).toMatchObject([{ id: history, username: 'ana' }]);
  expect((await bob.get('/api/histories?show_own=false&show_shared=true')).body).toMatchObject([{ id: history }]);
  expect((await eve.get('/api/histories/shared_with_me')).body).toEqual([]);
  expect((await bob.get(`${url}/contents`)).body).toMatchObject([{ id: dataset }]);
  expect((await bob.get(`/datasets/${dataset}/display`)).text).toBe('one\n');
  expect(await eve.get(url)).toMatchObject({ status: 403, body: { err_code: 403002 } });
  expect(await anonymous.get(url)).toMatchObject({ status: 403 });
  expect(await bob.put(url, { name: 'mine' })).toMatchObject({ status: 403, body: { err_code: 403003 } });
  expect(await bob.get(`${url}/sharing`)).toMatchObject({ status: 403 });

  const none = await ana.put(`${url}/share_with_users`, { user_ids: [] });
  expect(none.body).toMatchObject({ users_shared_with: [], errors: [] });
  expect((await bob.get('/api/histories/shared_with_me')).body).toEqual([]);
  expect(await bob.get(url)).toMatchObject({ status: 403 });
});

it('reports invalid recipients and leaves the sharing list unchanged', async () => {
  const { ana, bob, url } = await withHistory();
  await ana.put(`${url}/share_with_users`, { user_ids: [bob.account] });
  const wrong = await ana.put(`${url}/share_with_users`, { user_ids: ['nobody@example.org', ana.account, '<b>'] });
  expect(wrong.body).toMatchObject({
    errors: [
      'nobody@example.org is not a valid Galaxy user.',
      'You cannot share resources with yourself.',
      '<b> is not a valid Galaxy user.',
    ],
    users_shared_with: [{ id: bob.account }],
  });
  expect(await ana.put(`${url}/share_with_users`, { user_ids: 'bob' })).toMatchObject({ status: 400 });
});

it('a restricted dataset in a shared history stays inaccessible until its owner grants access', async () => {
  const { ana, bob, eve, history, dataset, url } = await withHistory();
  const permissions = `/api/datasets/${dataset}/permissions`;
  const closed = await ana.put(permissions, { action: 'make_private' });
  expect(closed.body).toMatchObject({ access_dataset_roles: [['ana@example.org', ana.account]] });
  const attempt = await ana.put(`${url}/share_with_users`, { user_ids: [bob.account] });
  expect(attempt.body).toMatchObject({
    users_shared_with: [],
    extra: { can_share: false, can_change: [{ id: dataset }], accessible_count: 0 },
  });
  const without = { user_ids: [bob.account], share_option: 'no_changes' };
  expect((await ana.put(`${url}/share_with_users`, without)).body).toMatchObject({ extra: { can_share: true } });
  expect((await bob.get(`${url}/contents`)).body).toMatchObject([{ id: dataset, accessible: false }]);
  for (const path of [`/api/datasets/${dataset}`, `/datasets/${dataset}/display`, `${url}/contents/${dataset}`]) {
    expect(await bob.get(path), path).toMatchObject({ status: 403, body: { err_code: 403002 } });
  }
  const copy = (await bob.post('/api/histories', { history_id: history })).body.id;
  expect((await bob.get(`/api/histories/${copy}/contents`)).body).toEqual([]);

  await ana.put(`${url}/share_with_users`, { user_ids: [] });
  await ana.put(`${url}/share_with_users`, { ...without, share_option: 'make_accessible_to_shared' });
  expect((await bob.get(`/datasets/${dataset}/display`)).text).toBe('one\n');
  expect(await eve.get(`/api/datasets/${dataset}`)).toMatchObject({ status: 403 });
});

it('downloads of a shared history omit restricted datasets', async () => {
  const { ana, bob, eve, history, dataset, url } = await withHistory();
  const open = (await ana.paste(history, 'two\n')).body.outputs[0].id;
  const element_identifiers = [dataset, open].map((id, at) => ({ name: `e${at}`, src: 'hda', id }));
  const payload = {
    name: 'both',
    collection_type: 'list',
    history_id: history,
    element_identifiers,
    copy_elements: false,
  };
  const collection = (await ana.post('/api/dataset_collections', payload)).body.id;
  await ana.put(`/api/datasets/${dataset}/permissions`, { action: 'make_private' });
  await ana.put(`${url}/share_with_users`, { user_ids: [bob.account], share_option: 'no_changes' });
  for (const path of ['archive?dry_run=false', `dataset_collections/${collection}/download`]) {
    const [own, shared] = [await ana.get(`${url}/contents/${path}`), await bob.get(`${url}/contents/${path}`)];
    expect([own.status, shared.status]).toEqual([200, 200]);
    // The zip is uncompressed, so file contents can be found in the response text.
    expect([own.text.includes('one\n'), own.text.includes('two\n')]).toEqual([true, true]);
    expect([shared.text.includes('one\n'), shared.text.includes('two\n')]).toEqual([false, true]);
  }
  const inside = `/api/dataset_collections/${collection}`;
  expect((await bob.get(inside)).body).toMatchObject({ elements: [{ element_identifier: 'e0' }, {}] });
  expect((await bob.get(`${inside}/contents/${collection}`)).body).toHaveLength(2);
  expect(await eve.get(inside)).toMatchObject({ status: 403 });
  await ana.put(`/api/datasets/${open}/permissions`, { action: 'remove_restrictions' });
  const around = `/api/datasets/${open}/collections`;
  expect([(await bob.get(around)).body, (await eve.get(around)).body]).toMatchObject([[{ id: collection }], []]);
  for (const part of ['provenance', 'extra_files']) {
    expect((await bob.get(`${url}/contents/${open}/${part}`)).status).toBe(200);
    expect(await bob.get(`${url}/contents/${dataset}/${part}`)).toMatchObject({ status: 403 });
  }
});

it('a user removed from the sharing list loses access when it is granted to new recipients', async () => {
  const { ana, bob, eve, dataset, url } = await withHistory();
  await ana.put(`/api/datasets/${dataset}/permissions`, { action: 'make_private' });
  const share = (account: string) =>
    ana.put(`${url}/share_with_users`, { user_ids: [account], share_option: 'make_accessible_to_shared' });
  await share(bob.account);
  expect((await bob.get(`/api/datasets/${dataset}`)).status).toBe(200);
  await share(eve.account);
  expect((await eve.get(`/api/datasets/${dataset}`)).status).toBe(200);
  expect(await bob.get(`/api/datasets/${dataset}`)).toMatchObject({ status: 403 });
});

it('with sharing.readById, users can read any unrestricted dataset, and anonymous users only public ones', async () => {
  const { ana, bob, anonymous, dataset } = await withHistory({ 'sharing.readById': true });
  const url = `/api/datasets/${dataset}`;
  expect((await bob.get(url)).body).toMatchObject({ id: dataset });
  const readers = await bob.get(`${url}/permissions`);
  expect([readers.status, readers.text.includes('ana@example.org')]).toEqual([403, false]);
  expect(await anonymous.get(url)).toMatchObject({ status: 403 });
  await ana.put(`${url}/permissions`, { action: 'remove_restrictions' });
  expect((await anonymous.get(url)).body).toMatchObject({ id: dataset });
  await ana.put(`${url}/permissions`, { action: 'make_private' });
  for (const other of [bob, anonymous]) expect(await other.get(url)).toMatchObject({ status: 403 });
  expect(await bob.put(`${url}/permissions`, { action: 'remove_restrictions' })).toMatchObject({ status: 403 });
  expect((await ana.get(url)).status).toBe(200);
});

it('an access role allows reading a dataset, and a manage role allows changing its permissions', async () => {
  const { ana, bob, eve, anonymous, dataset } = await withHistory();
  const fields = { name: 'readers', description: 'who reads', user_ids: [bob.account] };
  const role = (await anonymous.post('/api/roles', fields, { 'x-api-key': MASTER_KEY })).body.id;
  const url = `/api/datasets/${dataset}/permissions`;
  const set = await ana.put(url, { action: 'set_permissions', 'access_ids[]': [role], 'manage_ids[]': [role] });
  expect(set.body).toEqual({
    access_dataset_roles: [['readers', role]],
    manage_dataset_roles: [['readers', role]],
    modify_item_roles: [],
  });
  expect((await bob.get(`/api/datasets/${dataset}`)).status).toBe(200);
  expect((await eve.get(`/api/datasets/${dataset}`)).status).toBe(403);
  expect((await bob.put(url, { action: 'remove_restrictions' })).body).toMatchObject({ access_dataset_roles: [] });
  expect((await eve.get(`/api/datasets/${dataset}`)).status).toBe(200);
  const unknown = await ana.put(url, { action: 'set_permissions', access_ids: ['00000000000000ff'] });
  expect(unknown).toMatchObject({ status: 400, body: { err_code: 400008 } });
});

it('"make private" revokes all sharing of a history, and applies to future datasets too', async () => {
  const { ana, bob, history, url } = await withHistory();
  await ana.put(`${url}/publish`);
  await ana.put(`${url}/share_with_users`, { user_ids: [bob.account] });
  const done = await ana.post('/history/make_private', { history_id: history });
  expect(done.body).toMatchObject({ sharing_status_changed: true });
  expect(await bob.get(url)).toMatchObject({ status: 403 });
  expect((await bob.get('/api/histories/published')).body).toEqual([]);
  const later = (await ana.paste(history, 'two\n')).body.outputs[0].id;
  expect(await bob.get(`/api/datasets/${later}`)).toMatchObject({ status: 403 });
  expect(await ana.post('/history/make_private', {})).toMatchObject({ status: 400 });
});

it('anonymous users cannot read published histories if sharing.visitors is false', async () => {
  const { ana, bob, anonymous, url } = await withHistory({ 'sharing.visitors': false });
  await ana.put(`${url}/publish`);
  expect((await bob.get(url)).status).toBe(200);
  expect(await anonymous.get(url)).toMatchObject({ status: 403 });
  expect((await anonymous.get('/api/histories/published')).body).toEqual([]);
});

it('the client’s forms set a dataset’s permissions, a history’s defaults and a user’s defaults', async () => {
  const { ana, bob, history, dataset } = await withHistory();
  const only = { DATASET_MANAGE_PERMISSIONS: [ana.account], DATASET_ACCESS: [ana.account] };
  await ana.put('/dataset/set_edit', { dataset_id: dataset, operation: 'permission', ...only });
  expect(await bob.get(`/api/datasets/${dataset}`)).toMatchObject({ status: 403 });

  const form = `/history/permissions?id=${history}`;
  expect((await ana.get(form)).body).toMatchObject({ inputs: [{ value: [ana.account] }, { value: [] }] });
  expect((await ana.put(form, only)).status).toBe(200);
  const later = (await ana.paste(history, 'two\n')).body.outputs[0].id;
  expect(await bob.get(`/api/datasets/${later}`)).toMatchObject({ status: 403 });
  expect(await bob.get(form)).toMatchObject({ status: 403 });

  expect((await ana.put(`/api/users/${ana.account}/permissions/inputs`, only)).status).toBe(200);
  expect(await bob.put(`/api/users/${ana.account}/permissions/inputs`, only)).toMatchObject({ status: 403 });
  const next = (await ana.post('/api/histories', { name: 'next' })).body.id;
  const inNext = (await ana.paste(next, 'three\n')).body.outputs[0].id;
  expect(await bob.get(`/api/datasets/${inNext}`)).toMatchObject({ status: 403 });
  const foreign = await ana.put(form, { DATASET_ACCESS: [bob.account] });
  expect(foreign).toMatchObject({ status: 400, body: { err_code: 400008 } });
});

it('omits a purged user from the sharing list', async () => {
  const { ana, bob, url, user } = await withHistory();
  const admin = await user('root', { admin: true });
  await ana.put(`${url}/share_with_users`, { user_ids: [bob.account] });
  await admin.delete(`/api/users/${bob.account}`);
  expect((await ana.get(`${url}/sharing`)).body).toMatchObject({ users_shared_with: [{ id: bob.account }] });
  await admin.delete(`/api/users/${bob.account}?purge=true`);
  expect((await ana.get(`${url}/sharing`)).body).toMatchObject({ users_shared_with: [] });
});
