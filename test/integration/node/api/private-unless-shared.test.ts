/** Tests which kinds of sharing give another user access to a dataset, and which must not. */
import { afterEach, describe, expect, it } from 'vitest';
import type { JsonObject } from '../../../../protocol/account/entry.js';
import { closeTestApis, openTestApi, type TestUser } from '../../../fixtures/node/api/data-api.js';

afterEach(closeTestApis);

const newHistory = async (user: TestUser, name = 'Reads') => (await user.post('/api/histories', { name })).body.id;
const copy = async (user: TestUser, content: string, history: string, source = 'hda') =>
  (await user.post(`/api/histories/${history}/contents`, { source, content })).body.id;
const status = async (user: TestUser, id: string) => (await user.get(`/api/datasets/${id}`)).status;
const statuses = (user: TestUser, ids: string[]) => Promise.all(ids.map((id) => status(user, id)));

async function permit(user: TestUser, id: string, body: object): Promise<void> {
  expect((await user.put(`/api/datasets/${id}/permissions`, body)).status).toBe(200);
}

/** Turns an item's link on, and returns its path. */
async function openLink(owner: TestUser, url: string): Promise<string> {
  return `/${(await owner.put(`${url}/enable_link_access`)).body.username_and_slug}`;
}

async function setUp() {
  const api = await openTestApi();
  const [ana, bob, root] = [await api.user('ana'), await api.user('bob'), await api.user('root', { admin: true })];
  const history = await newHistory(ana);
  const upload = (await ana.paste(history, 'ACGT\n', { 'files_0|NAME': 'patient 7' })).body;
  const lab = { name: 'lab', description: 'the lab', user_ids: [ana.account, bob.account] };
  const role = (await root.post('/api/roles', lab)).body.id;
  const dataset = upload.outputs[0].id;
  /** Appends an entry as 0.2.0 wrote it, without `grants`. */
  const storeOld = (payload: JsonObject) =>
    api.core.log.append(ana.account, () => [{ type: 'dataset.updated', payload }]);
  const url = `/api/histories/${history}`;
  return { ...api, ana, bob, root, role, history, url, dataset, job: upload.jobs[0].id, storeOld };
}

describe('a sharing link', () => {
  it('grants access to a history only to the session that visited the link, until the slug changes', async () => {
    const { ana, bob, browser, url, dataset } = await setUp();
    // Enabling the link lifts this restriction, which must not make the dataset public.
    await permit(ana, dataset, { action: 'make_private' });
    const [invited, stranger] = [browser(), browser()];
    await invited.get(await openLink(ana, url));
    const reads = async (user: TestUser) => [(await user.get(url)).status, await status(user, dataset)];
    expect(await reads(invited)).toEqual([200, 200]);
    expect([await reads(stranger), await reads(bob)].flat()).toEqual([403, 403, 403, 403]);
    await ana.put(`${url}/slug`, { new_slug: 'other' });
    expect(await reads(invited)).toEqual([403, 403]);
    await invited.get('/u/ana/h/other');
    expect(await reads(invited)).toEqual([200, 200]);
    await ana.put(`${url}/disable_link_access`);
    expect(await reads(invited)).toEqual([403, 403]);
  });

  it('does not grant access to the owner’s other link-shared histories', async () => {
    const { ana, bob, url } = await setUp();
    const other = `/api/histories/${await newHistory(ana, 'Other')}`;
    await openLink(ana, other);
    await bob.get(await openLink(ana, url));
    expect([(await bob.get(url)).status, (await bob.get(other)).status]).toEqual([200, 403]);
  });
});

describe('a reference', () => {
  it.each([
    ['/api/pages', (id: string) => ({ content_format: 'markdown', content: `dataset(history_dataset_id=${id})` })],
    ['/api/visualizations', (id: string) => ({ type: 'igv', config: { dataset_id: id } })],
  ])('in %s grants access to a dataset only while the owner’s current revision is shared', async (path, embedding) => {
    const { ana, bob, dataset, job } = await setUp();
    const create = async (user: TestUser) =>
      `${path}/${(await user.post(path, { title: 'Results', ...embedding(dataset) })).body.id}`;
    const [own, foreign] = [await create(ana), await create(bob)];
    await bob.put(`${foreign}/publish`);
    expect(await status(bob, dataset)).toBe(403);
    await ana.put(`${own}/publish`);
    expect([await status(bob, dataset), (await bob.get(`/api/jobs/${job}`)).status]).toEqual([200, 200]);
    await ana.put(own, embedding(job));
    expect([await status(bob, dataset), (await bob.get(`/api/jobs/${job}`)).status]).toEqual([403, 200]);
    await ana.put(own, embedding(dataset));
    await permit(ana, dataset, { action: 'make_private' });
    expect(await status(bob, dataset)).toBe(403);
  });

  it('in a published page counts as the link of an embedded history, but an id in running text does not', async () => {
    const { ana, bob, url, history, dataset } = await setUp();
    await ana.put(`${url}/enable_link_access`);
    const text = { title: 'Results', content_format: 'markdown', content: `See ${history} and ${dataset}.` };
    const page = `/api/pages/${(await ana.post('/api/pages', text)).body.id}`;
    await ana.put(`${page}/publish`);
    expect([(await bob.get(url)).status, await status(bob, dataset)]).toEqual([403, 403]);
    await ana.put(page, { content: `history_link(history_id=${history})` });
    expect([(await bob.get(url)).status, await status(bob, dataset)]).toEqual([200, 200]);
  });

  it('cannot be planted in a visualization that the dataset’s owner imports', async () => {
    const { ana, bob, url, dataset } = await setUp();
    const { id } = (await bob.post('/api/visualizations', { title: 'A', type: 'igv', config: { dataset_id: dataset } }))
      .body;
    await bob.put(`/api/visualizations/${id}/publish`);
    expect((await ana.post(`/api/visualizations?import_id=${id}`)).status).toBe(403);
    await ana.put(`${url}/publish`);
    expect((await ana.post(`/api/visualizations?import_id=${id}`)).status).toBe(200);
  });

  it('in a shared collection grants access to an element in another history', async () => {
    const { ana, bob, dataset } = await setUp();
    const shared = await newHistory(ana, 'Shared');
    await ana.put(`/api/histories/${shared}/publish`);
    expect(await status(bob, dataset)).toBe(403);
    const elements = [{ name: 'a', src: 'hda', id: dataset }];
    const list = { history_id: shared, collection_type: 'list', element_identifiers: elements, copy_elements: false };
    const { id } = (await ana.post('/api/dataset_collections', list)).body;
    expect(await status(bob, dataset)).toBe(200);
    await ana.put(`/api/dataset_collections/${id}`, { deleted: true });
    expect(await status(bob, dataset)).toBe(403);
  });
});

describe('roles', () => {
  it('grant access to the dataset that they were set on, but not to copies that inherit them', async () => {
    const { ana, bob, role, history, dataset } = await setUp();
    await permit(ana, dataset, { access_ids: [role] });
    const [own, imported] = [await copy(ana, dataset, history), await copy(bob, dataset, await newHistory(bob))];
    expect([...(await statuses(bob, [dataset, own])), await status(ana, imported)]).toEqual([200, 403, 403]);
  });

  it('grant access when they are the history’s default, but saving an empty form grants none', async () => {
    const { ana, bob, role, history, dataset } = await setUp();
    const uploadWith = async (DATASET_ACCESS: string[]) => {
      await ana.put(`/history/permissions?id=${history}`, { DATASET_ACCESS });
      return status(bob, (await ana.paste(history, 'x\n')).body.outputs[0].id);
    };
    expect([await uploadWith([role]), await uploadWith([])]).toEqual([200, 403]);
    const saved = await ana.put('/dataset/set_edit', { dataset_id: dataset, operation: 'permission' });
    expect([saved.body.status, await status(bob, dataset)]).toEqual(['success', 403]);
  });

  it('that were added by sharing a history stop granting access when it is unshared', async () => {
    const { ana, bob, url, dataset } = await setUp();
    await permit(ana, dataset, { action: 'make_private' });
    await ana.put(`${url}/share_with_users`, { user_ids: [bob.account], share_option: 'make_accessible_to_shared' });
    expect(await status(bob, dataset)).toBe(200);
    await ana.put(`${url}/share_with_users`, { user_ids: [] });
    expect(await status(bob, dataset)).toBe(403);
  });

  it('that 0.2.0 cleared through its form or by sharing with a user do not make a dataset public', async () => {
    const { ana, bob, anonymous, url, dataset, storeOld } = await setUp();
    await storeOld({ id: dataset, access: [], manage: [ana.account] });
    expect(await status(anonymous, dataset)).toBe(403);
    await storeOld({ id: dataset, access: [] });
    for (const user_ids of [[bob.account], []]) await ana.put(`${url}/share_with_users`, { user_ids });
    expect(await status(anonymous, dataset)).toBe(403);
  });

  it('that 0.2.0 stored still grant access, unless a sharing link may have set them', async () => {
    const { ana, bob, anonymous, role, url, dataset, storeOld } = await setUp();
    await storeOld({ id: dataset, access: [role] });
    expect([await status(bob, dataset), await status(anonymous, dataset)]).toEqual([200, 403]);
    await storeOld({ id: dataset, access: [] });
    expect(await status(anonymous, dataset)).toBe(200);
    await ana.put(`${url}/enable_link_access`);
    expect([await status(bob, dataset), await status(anonymous, dataset)]).toEqual([403, 403]);
  });
});

describe('an access restriction', () => {
  async function withCopies() {
    const fixture = await setUp();
    const { ana, root, dataset } = fixture;
    const shared = await newHistory(ana, 'Shared');
    const first = await copy(ana, dataset, shared);
    const second = await copy(ana, first, shared);
    await ana.put(`/api/histories/${shared}/publish`);
    const folder = (await root.post('/api/libraries', { name: 'Open' })).body.root_folder_id;
    const inLibrary = (await root.post(`/api/folders/${folder}/contents`, { from_hda_id: second })).body.id;
    expect(await statuses(fixture.bob, [first, second, inLibrary])).toEqual([200, 200, 200]);
    return { ...fixture, first, second, inLibrary };
  }

  it.each(['original', 'copy', 'history'])(
    'on the %s also applies to earlier copies and library copies',
    async (what) => {
      const { ana, bob, history, dataset, first, second, inLibrary } = await withCopies();
      const imported = await copy(bob, first, await newHistory(bob));
      if (what === 'history') await ana.post('/history/make_private', { history_id: history });
      else await permit(ana, what === 'copy' ? second : dataset, { action: 'make_private' });
      expect(await statuses(bob, [first, second, inLibrary, imported])).toEqual([403, 403, 403, 200]);
      expect((await ana.get(`/api/datasets/${first}`)).body.permissions.access).toEqual([ana.account]);
      await permit(ana, dataset, { action: 'remove_restrictions' });
      expect(await statuses(bob, [dataset, first, second, inLibrary])).toEqual([200, 403, 403, 403]);
    },
  );

  it('that 0.2.0 stored also applies to the owner’s earlier copies', async () => {
    const { ana, bob, dataset, first, second, storeOld } = await withCopies();
    await storeOld({ id: dataset, access: [ana.account] });
    expect(await statuses(bob, [first, second])).toEqual([403, 403]);
  });

  it('set by the manager of a copy leaves the original accessible', async () => {
    const { ana, bob, anonymous, role, first, second } = await withCopies();
    await permit(ana, second, { manage_ids: [role] });
    await permit(bob, second, { action: 'make_private' });
    expect(await statuses(anonymous, [first, second])).toEqual([200, 403]);
  });

  it('is not needed to hide deleted or purged data', async () => {
    const { ana, bob, root, url, dataset, first, inLibrary } = await withCopies();
    await permit(ana, dataset, { action: 'remove_restrictions' });
    await ana.delete(url);
    await root.delete(`/api/libraries/datasets/${inLibrary}`);
    expect(await statuses(bob, [dataset, inLibrary])).toEqual([403, 403]);
    await ana.delete(`/api/datasets/${first}?purge=true`);
    expect(await status(bob, first)).toBe(403);
  });

  it('on an imported copy leaves the library dataset accessible', async () => {
    const { bob, root, anonymous, inLibrary } = await withCopies();
    for (const user of [bob, root]) {
      await permit(user, await copy(user, inLibrary, await newHistory(user), 'library'), { action: 'make_private' });
    }
    expect(await status(anonymous, inLibrary)).toBe(200);
  });

  it('in the user’s default permissions applies to every kind of import', async () => {
    const { ana, bob, url, history, dataset, inLibrary } = await withCopies();
    await permit(ana, dataset, { action: 'remove_restrictions' });
    await ana.put(`${url}/publish`);
    await bob.put(`/api/users/${bob.account}/permissions/inputs`, { DATASET_ACCESS: [bob.account] });
    const own = await newHistory(bob);
    const store = { store_dict: { history: { name: 'Archive' }, datasets: [{ name: 'a', extension: 'txt' }] } };
    await copy(bob, dataset, own);
    await copy(bob, inLibrary, own, 'library');
    await bob.post(`/api/histories/${own}/contents_from_store`, store);
    await bob.post('/api/histories', { history_id: history });
    await bob.paste((await bob.post('/api/histories/from_store', store)).body.id, 'added later\n');
    const all = (await bob.get('/api/datasets?view=detailed')).body;
    expect(all.map(({ permissions }) => permissions.access)).toEqual(Array(6).fill([bob.account]));
  });
});

it('the audit log records reads of other users’ data, but not the owner’s reads or denied requests', async () => {
  const { ana, bob, root, core, url, history, dataset } = await setUp();
  for (const user of [ana, bob, root]) await status(user, dataset);
  await ana.put(`${url}/publish`);
  await bob.get(url);
  expect(await core.audit.find({ limit: 10, types: ['read'] })).toMatchObject([
    { actor: bob.account, owner: ana.account, kind: 'history', id: history },
    { actor: root.account, owner: ana.account, kind: 'dataset', id: dataset },
  ]);
});

it('removes a purged user’s e-mail address from other users’ sharing lists', async () => {
  const { ana, bob, root, url } = await setUp();
  expect((await ana.put(`${url}/share_with_users`, { user_ids: [bob.account] })).text).toContain('bob@example.org');
  for (const purge of [false, true]) await root.delete(`/api/users/${bob.account}`, { purge });
  expect((await ana.get(`${url}/sharing`)).body).toMatchObject({ users_shared_with: [] });
});
