/** Tests data libraries: creation by administrators, role-based access, and copying datasets in and out. */
import { mkdir, mkdtemp, rm, symlink, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { closeTestApis, openTestApi, type TestUser } from '../../../fixtures/node/api/data-api.js';

let admin: TestUser;
let user: TestUser;
let anonymous: TestUser;
let folder: string;
let jobs: Awaited<ReturnType<typeof openTestApi>>['jobs'];

beforeAll(async () => {
  folder = await mkdtemp(join(tmpdir(), 'library-files-'));
  const api = await openTestApi({ 'uploads.fileSources': [{ id: 'runs', label: 'Runs', doc: '', folder }] });
  admin = await api.user('keeper', { admin: true });
  user = await api.user('reader');
  anonymous = api.anonymous;
  jobs = api.jobs;
});
afterAll(async () => {
  await closeTestApis();
  await rm(folder, { recursive: true, force: true });
});

const patch = (caller: TestUser, url: string, body: object) => caller.request('PATCH', url, body);

async function createLibrary(name = 'Genomes') {
  const { body } = await admin.post('/api/libraries', { name, description: 'all of them' });
  const contents = `/api/libraries/${body.id}/contents`;
  const paste = async (text: string, fields = {}) => {
    const folder = { folder_id: body.root_folder_id, create_type: 'file', upload_option: 'upload_file' };
    const response = await admin.post(contents, { ...folder, 'files_0|url_paste': text, ...fields });
    expect(response.body, response.text).toHaveLength(1);
    return response.body[0].id as string;
  };
  return { id: body.id as string, root: body.root_folder_id as string, contents, paste };
}

it('anyone can read an unrestricted library, but changes require permission', async () => {
  const { id, root, contents, paste } = await createLibrary();
  const dataset = await paste('foo\nbar\n', { tags: ['name:foobar', 'barfoo'] });
  expect(jobs.fetched.at(-1)?.items).toMatchObject([{ tags: ['name:foobar', 'barfoo'] }]);
  await patch(admin, `/api/libraries/datasets/${dataset}`, { tags: ['name:foobar', 'barfoo'] });
  for (const caller of [user, anonymous]) {
    expect((await caller.get('/api/libraries')).body.map((one: { id: string }) => one.id)).toContain(id);
    expect((await caller.get(contents)).body).toMatchObject([
      { id: root, type: 'folder', name: '/' },
      { id: dataset, type: 'file', name: '/Pasted Entry' },
    ]);
    expect((await caller.get(`${contents}/${dataset}`)).body).toMatchObject({
      state: 'ok',
      tags: ['name:foobar', 'barfoo'],
    });
    expect((await caller.get(`/api/datasets/${dataset}?hda_ldda=ldda`)).body).toMatchObject({
      model_class: 'LibraryDatasetDatasetAssociation',
      parent_library_id: id,
    });
    const rejected = [
      await caller.post('/api/libraries', { name: 'Mine' }),
      await patch(caller, `/api/libraries/${id}`, { name: 'Mine' }),
      await caller.delete(`/api/libraries/${id}`),
      await caller.post(`/api/libraries/${id}/permissions`, { action: 'remove_restrictions' }),
      await caller.get(`/api/libraries/${id}/permissions`),
      await caller.post(`/api/folders/${root}`, { name: 'Mine' }),
      await patch(caller, `/api/folders/${root}`, { name: 'Mine' }),
      await caller.post(`/api/folders/${root}/permissions`, {}),
      await patch(caller, `/api/libraries/datasets/${dataset}`, { name: 'Mine' }),
      await caller.delete(`/api/libraries/datasets/${dataset}`),
      await caller.delete(`${contents}/${dataset}`),
      await caller.post(`/api/libraries/datasets/${dataset}/permissions`, { action: 'make_private' }),
      await caller.post(contents, { folder_id: root, create_type: 'file', 'files_0|url_paste': 'x' }),
    ];
    expect(rejected.map(({ status }) => status)).toEqual(rejected.map(() => 403));
  }
  expect((await admin.get(`/api/libraries/${id}`)).body).toMatchObject({ name: 'Genomes', deleted: false });
});

it('roles grant access to a restricted library and permission to add items', async () => {
  const { id, root, contents, paste } = await createLibrary('Closed');
  const dataset = await paste('secret');
  await admin.post(`/api/libraries/${id}/permissions`, { action: 'set_permissions', 'access_ids[]': [admin.account] });
  const paths = [
    `/api/libraries/${id}`,
    contents,
    `/api/folders/${root}`,
    `/api/folders/${root}/contents`,
    `${contents}/${dataset}`,
    `/api/libraries/datasets/${dataset}`,
  ];
  const statuses = async (caller: TestUser) => Promise.all(paths.map(async (path) => (await caller.get(path)).status));
  expect(await statuses(user)).toEqual(paths.map(() => 404));
  expect(await statuses(anonymous)).toEqual(paths.map(() => 404));
  // The history dataset endpoints must deny access too.
  expect((await user.get(`/api/datasets/${dataset}`)).status).toBe(403);
  const history = (await user.post('/api/histories', {})).body.id;
  const copy = { source: 'library', content: dataset };
  expect((await user.post(`/api/histories/${history}/contents`, copy)).status).toBe(404);

  const roles = { 'access_ids[]': [user.account], 'add_ids[]': [user.account] };
  const { body } = await admin.post(`/api/libraries/${id}/permissions`, { action: 'set_permissions', ...roles });
  expect(body.add_library_item_role_list.map((role: string[]) => role[1])).toEqual([user.account]);
  expect(await statuses(user)).toEqual(paths.map(() => 200));
  const { body: folder } = await user.post(`/api/folders/${root}`, { name: 'From the reader' });
  expect(folder).toMatchObject({ parent_id: root, library_path: ['From the reader'] });
  const mine = (await user.paste(history, 'mine')).body.outputs[0].id;
  const added = await user.post(`/api/folders/${folder.id}/contents`, { from_hda_id: mine, ldda_message: 'a gift' });
  expect(added.body).toMatchObject({ hda_ldda: 'ldda', message: 'a gift', folder_id: folder.id });

  const imported = await user.post(`/api/histories/${history}/contents`, copy);
  expect(imported.body).toMatchObject({ name: 'Pasted Entry', state: 'ok', history_id: history });
  // The library is restricted, so the copy is private to the user.
  expect(imported.body.permissions.access).toEqual([user.account]);
});

it('sorts, searches and pages folder contents, and undeletes items', async () => {
  const { id, root, paste } = await createLibrary('Sorted');
  for (const name of ['b', 'a']) await admin.post(`/api/folders/${root}`, { name });
  const dataset = await paste('text');
  const names = async (query: string, caller = admin) =>
    (await caller.get(`/api/folders/${root}/contents?${query}`)).body.folder_contents.map(
      (one: { name: string }) => one.name,
    );
  expect(await names('')).toEqual(['a', 'b', 'Pasted Entry']);
  expect(await names('sort_desc=true&limit=1&offset=1')).toEqual(['a']);
  expect(await names('order_by=size&sort_desc=true')).toEqual(['a', 'b', 'Pasted Entry']);
  expect(await names('search_text=past')).toEqual(['Pasted Entry']);
  await admin.delete(`/api/libraries/datasets/${dataset}`);
  expect(await names('')).toEqual(['a', 'b']);
  expect(await names('include_deleted=true', user)).toEqual(['a', 'b']);
  expect(await names('include_deleted=true')).toEqual(['a', 'b', 'Pasted Entry']);
  await admin.delete(`/api/libraries/datasets/${dataset}?undelete=true`);
  expect(await names('')).toHaveLength(3);

  await admin.delete(`/api/libraries/${id}`);
  expect((await user.get(`/api/libraries/${id}`)).status).toBe(404);
  expect((await admin.post(`/api/folders/${root}`, { name: 'late' })).status).toBe(400);
  await admin.delete(`/api/libraries/${id}?undelete=true`);
  expect((await user.get(`/api/libraries/${id}`)).status).toBe(200);
});

it('copies a whole folder or collection in one request', async () => {
  const { root, contents, paste } = await createLibrary('Copies');
  await paste('one');
  const history = (await admin.post('/api/histories', {})).body.id;
  const copied = await admin.post(`/api/histories/${history}/contents`, { source: 'library_folder', content: root });
  expect(copied.body).toHaveLength(1);
  const element = { src: 'hda', id: copied.body[0].id, name: 'e' };
  const { body: list } = await admin.post('/api/dataset_collections', {
    collection_type: 'list',
    history_id: history,
    name: 'l',
    element_identifiers: [element],
  });
  const back = await admin.post(contents, { folder_id: root, create_type: 'file', from_hdca_id: list.id });
  expect(back.body).toMatchObject([{ hda_ldda: 'ldda', name: 'Pasted Entry' }]);
  // Library folders must not be listed as histories.
  expect((await admin.get('/api/histories')).body.map((one: { id: string }) => one.id)).toEqual([history]);
});

it('rejects invalid requests and changes nothing', async () => {
  const { id, root, contents } = await createLibrary('Strict');
  const responses = [
    await admin.post('/api/libraries', { name: '  ' }),
    await admin.post('/api/libraries', {}),
    await admin.get(`/api/folders/${root.slice(2)}`),
    await admin.post(`/api/folders/${root}`, { name: '' }),
    await admin.post(contents, { folder_id: root, create_type: 'file' }),
    await admin.post(contents, { folder_id: root, create_type: 'collection' }),
    await admin.post(`/api/libraries/${id}/permissions`, { action: 'set_permissions', 'add_ids[]': ['no role'] }),
    await admin.delete(`/api/folders/${root}`),
  ];
  expect(responses.map(({ status, body }) => [status, typeof body.err_msg])).toEqual(
    responses.map(() => [400, 'string']),
  );
  expect((await admin.get(contents)).body).toHaveLength(1);
});

it('an upload creates the folders that it names and adds datasets to them', async () => {
  const { root } = await createLibrary('Fetched');
  const pasted = { src: 'pasted', paste_content: 'x' };
  const elements = [
    { ...pasted, name: 'top' },
    { name: 'inner', elements: [{ ...pasted, name: 'deep' }] },
  ];
  const fetch = (caller: TestUser, destination: object) =>
    caller.post('/api/tools/fetch', { targets: [{ destination, elements }] });
  const into = { type: 'library_folder', library_folder_id: root };
  expect((await fetch(admin, into)).body).toMatchObject({ outputs: [], jobs: [{ tool_id: '__DATA_FETCH__' }] });
  await fetch(admin, into);
  const { body } = await admin.get(`/api/folders/${root}/contents`);
  const inner = body.folder_contents.filter(({ id }) => id.startsWith('F'));
  expect(inner).toMatchObject([{ name: 'inner' }]);
  const folderIds = jobs.fetched.at(-1)?.items.map(({ history }) => `F${history}`);
  expect(folderIds).toEqual([root, inner[0]?.id]);

  expect((await fetch(user, into)).status).toBe(403);
  expect((await fetch(user, { type: 'library', name: 'Hers' })).status).toBe(403);
  await fetch(admin, { type: 'library', name: 'Made by an upload' });
  const names = (await user.get('/api/libraries')).body.map((one: { name: string }) => one.name);
  expect(names).toContain('Made by an upload');
  expect(names).not.toContain('Hers');
});

it('an administrator can import server files, but only from configured file sources', async () => {
  const { id, root, contents } = await createLibrary('Server');
  await mkdir(join(folder, 'day/lane'), { recursive: true });
  for (const name of ['a.txt', 'day/b.txt', 'day/lane/c.txt']) await writeFile(join(folder, name), name);
  const outside = join(folder, '..', `${id}-outside`);
  await writeFile(outside, 'not theirs');
  await symlink(outside, join(folder, 'link.txt'));
  const importFiles = (fields: object, caller = admin) =>
    caller.post(contents, { folder_id: root, create_type: 'file', ...fields });
  const imported = async (fields: object) => (await importFiles(fields)).body.map((one: { name: string }) => one.name);
  const paths = (...names: string[]) => ({
    upload_option: 'upload_paths',
    filesystem_paths: names.map((name) => join(folder, name)).join('\n'),
  });
  expect(await imported(paths('a.txt', 'day'))).toEqual(['a.txt', 'b.txt']);
  expect(jobs.fetched.at(-1)?.items[1]?.source).toEqual({ kind: 'url', url: 'gxfiles://runs/day/b.txt' });
  const whole = { upload_option: 'upload_directory', server_dir: 'runs/day', preserve_dirs: true };
  expect(await imported(whole)).toEqual(['b.txt', 'c.txt']);
  expect((await admin.get(contents)).body).toContainEqual(expect.objectContaining({ type: 'folder', name: '/lane' }));
  const fromPath = { encoded_folder_id: root, source: 'admin_path', path: join(folder, 'a.txt'), space_to_tab: true };
  expect((await admin.post('/api/libraries/datasets?tags=raw', fromPath)).body).toMatchObject({ model_class: 'Job' });
  expect(jobs.fetched.at(-1)?.items).toMatchObject([{ name: 'a.txt', spaceToTab: true, tags: ['raw'] }]);

  const before = jobs.fetched.length;
  const rejected = [
    await importFiles(paths('../outside')),
    await importFiles(paths('link.txt')),
    await importFiles(paths('nothing')),
    await importFiles({ upload_option: 'upload_directory', server_dir: 'runs/../..' }),
    await importFiles({ upload_option: 'upload_paths', filesystem_paths: '' }),
  ];
  await rm(outside);
  expect(rejected.filter(({ status }) => status < 400 || (status >= 500 && status !== 501))).toEqual([]);
  expect(jobs.fetched).toHaveLength(before);
  await admin.post(`/api/folders/${root}/permissions`, { 'add_ids[]': [user.account] });
  expect((await importFiles(paths('a.txt'), user)).status).toBe(403);
  expect((await user.post('/api/libraries/datasets', fromPath)).status).toBe(403);
});

it('links server files on request, and rejects linking other sources', async () => {
  const { root, contents } = await createLibrary('Linked');
  await writeFile(join(folder, 'large.txt'), 'large');
  const importFiles = (fields: object) => admin.post(contents, { folder_id: root, create_type: 'file', ...fields });
  const paths = { upload_option: 'upload_paths', filesystem_paths: join(folder, 'large.txt') };
  const linkOf = () => jobs.fetched.at(-1)?.items[0]?.link;
  expect((await importFiles({ ...paths, link_data_only: 'link_to_files' })).status).toBe(200);
  expect(linkOf()).toMatchObject({ node: expect.any(String) });
  expect((await importFiles({ ...paths, link_data_only: 'copy_files' })).status).toBe(200);
  expect(linkOf()).toBeUndefined();

  const { body: history } = await admin.post('/api/histories', { name: 'links' });
  const fetch = (element: object) => {
    const targets = [{ destination: { type: 'hdas' }, elements: [element] }];
    return admin.post('/api/tools/fetch', { history_id: history.id, targets });
  };
  expect((await fetch({ src: 'url', url: 'gxfiles://runs/large.txt', link_data_only: true })).status).toBe(200);
  expect(linkOf()).toMatchObject({ node: expect.any(String) });
  const rejected = await fetch({ src: 'pasted', paste_content: 'text', link_data_only: true });
  expect(rejected.status).toBe(400);
  expect(rejected.body.err_msg).toContain('it is not in a file source folder on this server');
});

it('creates a collection of library datasets in the library or in a history', async () => {
  const { root, contents, paste } = await createLibrary('Collected');
  const ids = [await paste('forward'), await paste('reverse')];
  const element_identifiers = ['forward', 'reverse'].map((name, index) => ({ name, src: 'ldda', id: ids[index] }));
  const pair = { name: 'pair', collection_type: 'paired', element_identifiers };
  const [created] = (await admin.post(contents, { folder_id: root, create_type: 'collection', ...pair })).body;
  expect(created).toMatchObject({ name: 'pair', elements: [{ object: { id: ids[0] } }, { object: { id: ids[1] } }] });
  expect((await user.post(contents, { folder_id: root, create_type: 'collection', ...pair })).status).toBe(403);

  const { body: history } = await user.post('/api/histories', { name: 'pairs' });
  const { body: copied } = await user.post('/api/dataset_collections', { history_id: history.id, ...pair });
  expect(copied.elements).toHaveLength(2);
  const first = await user.get(`/api/datasets/${copied.elements[0].object.id}/display`);
  expect(first.text).toBe('forward');
});

it('a user with add permission can add their own collections, but not the library owner’s', async () => {
  const { id, root, contents } = await createLibrary('Shared work');
  await admin.post(`/api/libraries/${id}/permissions`, { action: 'set_permissions', 'add_ids[]': [user.account] });
  const listOf = async (caller: TestUser) => {
    const history = (await caller.post('/api/histories', { name: 'lists' })).body.id;
    const dataset = (await caller.paste(history, 'one')).body.outputs[0].id;
    const element_identifiers = [{ name: 'one', src: 'hda', id: dataset }];
    const list = { history_id: history, name: 'list', collection_type: 'list', element_identifiers };
    return (await caller.post('/api/dataset_collections', list)).body.id;
  };
  const put = async (collection: string) =>
    user.post(contents, {
      ...{ folder_id: root, create_type: 'collection', name: 'all', collection_type: 'list:list' },
      element_identifiers: [{ name: 'first', src: 'hdca', id: collection }],
    });
  const [created] = (await put(await listOf(user))).body;
  expect(created.elements).toMatchObject([
    { element_identifier: 'first', object: { elements: [{ element_identifier: 'one' }] } },
  ]);
  const rejected = await put(await listOf(admin));
  expect([rejected.status, rejected.text.includes('one')]).toEqual([404, false]);
});

it('downloads datasets and folders only with read access', async () => {
  const { id, root, paste } = await createLibrary('Download');
  const dataset = await paste('the text');
  const from = '/api/libraries/datasets/download';
  const one = await user.get(`${from}/uncompressed?ld_ids=${dataset}`);
  expect([one.status, one.text]).toEqual([200, 'the text']);
  expect((await user.get(`${from}/uncompressed?ld_ids%255B%255D=${dataset}`)).text).toBe('the text');
  expect((await user.post(`${from}/uncompressed`, { ld_ids: [dataset] })).text).toBe('the text');
  const zip = await user.get(`${from}/zip?folder_ids[]=${root}&ld_ids[]=${dataset}`);
  expect(zip.text).toContain('Download/Pasted Entry.txt');
  expect(zip.headers['content-disposition']).toContain('attachment');
  expect((await user.get(`${from}/zip`)).status).toBe(400);
  expect((await user.get(`${from}/tbz?ld_ids=${dataset}`)).status).toBe(400);
  await admin.post(`/api/libraries/${id}/permissions`, { action: 'set_permissions', 'access_ids[]': [admin.account] });
  expect((await user.get(`${from}/uncompressed?ld_ids=${dataset}`)).status).toBe(404);
  expect((await user.get(`${from}/zip?folder_ids=${root}`)).status).toBe(404);
});
