/** Tests what a library's roles permit, and which of them its new items inherit. */
import { afterAll, beforeAll, expect, it } from 'vitest';
import { closeTestApis, openTestApi, type TestUser } from '../../../fixtures/node/api/data-api.js';

let api: Awaited<ReturnType<typeof openTestApi>>;
let admin: TestUser;
let ana: TestUser;
let bob: TestUser;
let original: string;

beforeAll(async () => {
  api = await openTestApi();
  [admin, ana, bob] = [await api.user('root', { admin: true }), await api.user('ana'), await api.user('bob')];
  original = (await ana.paste((await ana.post('/api/histories', {})).body.id, 'text')).body.outputs[0].id;
  api.jobs.endsUploads = false;
});
afterAll(closeTestApis);

const rename = async (caller: TestUser, url: string) => (await caller.request('PATCH', url, { name: 'new' })).status;

/** Creates a public library in which Ana may add, modify and manage, and Bob may only add. */
async function createLibrary() {
  const { id, root_folder_id: root } = (await admin.post('/api/libraries', { name: 'Reads' })).body;
  const url = `/api/libraries/${id}`;
  const permissions = {
    action: 'set_permissions',
    add_ids: [ana.account, bob.account],
    modify_ids: [ana.account],
    manage_ids: [ana.account],
  };
  await admin.post(`${url}/permissions`, permissions);
  const upload = { folder_id: String(root), create_type: 'file', 'files_0|url_paste': 'text' };
  return { url, root, permissions, upload };
}

it('the modify role can rename a library, but not delete it', async () => {
  const { url } = await createLibrary();
  expect([await rename(ana, url), await rename(bob, url), (await ana.delete(url)).status]).toEqual([200, 403, 403]);
});

it('copied and uploaded datasets inherit the roles that their folder has at that time', async () => {
  const { url, root, upload } = await createLibrary();
  const copied = (await ana.post(`/api/folders/${root}/contents`, { from_hda_id: original })).body.id;
  const uploaded = (await bob.post(`${url}/contents`, upload)).body[0].id;
  await admin.post(`/api/folders/${root}/permissions`, { modify_ids: [bob.account] });
  for (const dataset of [copied, uploaded].map((id) => `/api/libraries/datasets/${id}`)) {
    expect([await rename(ana, dataset), await rename(bob, dataset)]).toEqual([200, 403]);
    expect((await ana.delete(dataset)).body).toMatchObject({ deleted: true, can_user_manage: true });
  }
  expect((await ana.get(`/api/folders/${root}/contents?include_deleted=true`)).body.folder_contents).toHaveLength(2);
});

it('rejects access roles for a copy instead of leaving it unrestricted', async () => {
  const { url, upload } = await createLibrary();
  const { body } = await ana.post(`${url}/contents`, { ...upload, from_hda_id: original, roles: ana.account });
  expect(body.err_msg).toContain('only to uploads');
});

it('an upload of nested folders obeys the roles of a subfolder that already exists', async () => {
  const { root } = await createLibrary();
  const inner = (await admin.post(`/api/folders/${root}`, { name: 'inner' })).body.id;
  await admin.post(`/api/folders/${inner}/permissions`, { add_ids: [bob.account], modify_ids: [bob.account] });
  const file = { src: 'pasted', paste_content: 'text' };
  const elements = [{ name: 'inner', elements: [file, { name: 'deeper', elements: [file] }] }];
  const targets = [{ destination: { type: 'library_folder', library_folder_id: root }, elements }];
  expect((await ana.post('/api/tools/fetch', { targets })).status).toBe(403);
  expect((await bob.post('/api/tools/fetch', { targets })).status).toBe(200);

  const list = async (folder: unknown) => (await bob.get(`/api/folders/${folder}/contents`)).body.folder_contents;
  const [deeper, upper] = await list(inner);
  const [lower] = await list(deeper?.id);
  for (const path of [`folders/${deeper?.id}`, `libraries/datasets/${upper?.id}`, `libraries/datasets/${lower?.id}`]) {
    expect([await rename(ana, `/api/${path}`), await rename(bob, `/api/${path}`)], path).toEqual([403, 200]);
    expect((await ana.get(`/api/${path}/permissions`)).status, path).toBe(403);
  }
});

it('a manager who has lost access to a library cannot lift the restrictions of its datasets', async () => {
  const { url, upload } = await createLibrary();
  const [created] = (await bob.post(`${url}/contents`, { ...upload, roles: bob.account })).body;
  await admin.post(`${url}/permissions`, { action: 'set_permissions', access_ids: [bob.account] });
  await ana.put(`/api/datasets/${created?.id}/permissions`, { action: 'remove_restrictions' });
  expect((await admin.get(`/api/libraries/datasets/${created?.id}/permissions`)).body).toMatchObject({
    access_dataset_roles: [['bob@example.org', bob.account]],
  });
});

it.each(['make_private', 'remove_restrictions'])('%s does not clear the roles of a folder', async (action) => {
  const folder = `/api/folders/${(await createLibrary()).root}`;
  expect((await ana.post(`${folder}/permissions`, { action })).status).toBe(400);
  expect(await rename(ana, folder)).toBe(200);
});

it('a multipart upload applies its access roles, its note and every repeated tag', async () => {
  const { url, upload } = await createLibrary();
  const form = new FormData();
  for (const [name, value] of Object.entries({ ...upload, roles: ana.account, ldda_message: 'lane 1', tags: 'a' }))
    form.append(name, value);
  form.append('tags', 'b');
  const encoded = new Response(form);
  const [created] = (
    await ana.post(`${url}/contents`, Buffer.from(await encoded.text()), Object.fromEntries(encoded.headers))
  ).body;
  const dataset = `/api/libraries/datasets/${created?.id}`;
  expect((await ana.get(dataset)).body).toMatchObject({ tags: ['a', 'b'], message: 'lane 1' });
  expect((await bob.get(dataset)).status).toBe(404);
});

it('only the uploader can follow the job that unpacks an archive into another user’s library', async () => {
  const destination = { type: 'library_folder', library_folder_id: (await createLibrary()).root };
  const targets = [{ destination, elements_from: 'archive', src: 'url', url: 'base64://AAAA' }];
  const job = `/api/jobs/${(await bob.post('/api/tools/fetch', { targets })).body.jobs[0].id}`;
  expect([(await bob.get(job)).status, (await ana.get(job)).status]).toEqual([200, 403]);
});

it('only administrators see and select other users’ private roles, and a manager can retain them', async () => {
  const { url, permissions } = await createLibrary();
  for (const path of [
    `${url}/permissions`,
    `${url}/permissions?scope=available&q=bob`,
    '/api/roles?search=BOB&limit=1',
    `/api/roles/${bob.account}`,
  ]) {
    expect((await admin.get(path)).text, path).toContain('bob@example.org');
    expect((await ana.get(path)).text, path).not.toContain('bob@');
  }
  expect((await ana.post(`${url}/permissions`, permissions)).status).toBe(200);
  expect((await ana.post(`${url}/permissions`, { add_ids: ['00000000000000ff'] })).status).toBe(400);
});

it('make_private is rejected for a library, instead of clearing its roles', async () => {
  const { url } = await createLibrary();
  await admin.post(`${url}/permissions`, { action: 'set_permissions', access_ids: [ana.account] });
  expect((await admin.post(`${url}/permissions`, { action: 'make_private' })).status).toBe(400);
  expect((await bob.get(url)).status).toBe(404);
});

it('a folder shows the time of the latest change below it, and cannot be changed while deleted', async () => {
  const { root } = await createLibrary();
  const inner = `/api/folders/${(await ana.post(`/api/folders/${root}`, { name: 'inner' })).body.id}`;
  const { update_time } = (await ana.post(`${inner}/contents`, { from_hda_id: original })).body;
  expect((await ana.get(`/api/folders/${root}`)).body).toMatchObject({ update_time });
  await ana.delete(inner);
  expect(await rename(admin, inner)).toBe(403);
});
