/** The ids and links of two imported servers that had the same `id_secret`, and so the same ids. */

import { readdirSync, readFileSync } from 'node:fs';
import { afterAll, beforeAll, expect, it, vi } from 'vitest';
import { replaceFieldIds } from '../../../../../node/api/imported/id-fields.js';
import { ID_FIELD_KINDS, listRouteParameters, SOURCE_FIELDS } from '../../../../../node/api/imported/id-kinds.js';
import { deriveElementId } from '../../../../../protocol/account/element-ids.js';
import { createDraftEntry } from '../../../../../protocol/account/entries.js';
import { deriveImportedId } from '../../../../../protocol/account/imported-ids.js';
import {
  buildImportedAliasDraft,
  buildImportedAliasTableDrafts,
} from '../../../../../protocol/account/kinds/imported.js';
import { isRoleGroupQuotaLogId } from '../../../../../protocol/trust/institution.js';
import {
  closeTestApis,
  MASTER_KEY,
  openTestApi,
  type TestApi,
  type TestUser,
} from '../../../../fixtures/node/api/data-api.js';
import {
  encodeTestId,
  ImportedTestServer,
  LONG_OLD_ID,
  LONG_ROW,
  OLD_ID,
} from '../../../../fixtures/node/api/imported-server.js';

const HDA = 'history_dataset_association';
const HDCA = 'history_dataset_collection_association';
const LDDA = 'library_dataset_dataset_association';
const PAGE_LOAD = { accept: 'text/html' };

let api: TestApi;
let north: ImportedTestServer;
let south: ImportedTestServer;
let ana: TestUser;
let bob: TestUser;
let eve: TestUser;

beforeAll(async () => {
  api = await openTestApi();
  [ana, bob, eve] = [await api.user('ana'), await api.user('bob'), await api.user('eve')];
  north = await new ImportedTestServer(api.core, 'north.example').record(ana.account);
  south = await new ImportedTestServer(api.core, 'south.example').record(bob.account);
  await north.addHistory(ana.account);
  await north.addHistory(ana.account, 2);
  await north.addHistory(ana.account, LONG_ROW);
  await south.addHistory(bob.account);
  await north.share(ana.account, 'history', { importable: true, published: true, slug: 'reads' });
  await south.share(bob.account, 'history', { importable: true, published: true, slug: 'Reads_2.0' });
  const collection = north.idOf(HDCA);
  await north.write(ana.account, () => [
    createDraftEntry('collection.created', {
      ...{ id: collection, history: north.idOf('history'), hid: 2, name: 'List', collectionType: 'list', createdAt: 1 },
      elements: [{ identifier: 'first', kind: 'dataset', id: north.idOf(HDA) }],
    }),
    ...buildImportedAliasTableDrafts(collection, [
      [north.idOf('dataset_collection'), collection],
      [north.idOf('dataset_collection_element'), deriveElementId(collection, 0)],
    ]),
    buildImportedAliasDraft(north.id, 'galaxy_user', OLD_ID, ana.account),
    buildImportedAliasDraft(north.id, 'drs_hda', '572fdef87af48135', north.idOf(HDA)),
  ]);
});
afterAll(closeTestApis);

it("resolves an id by its kind, within the caller's server", async () => {
  expect((await ana.get(`/api/histories/${OLD_ID}`)).body.id).toBe(north.idOf('history'));
  expect((await ana.get(`/api/datasets/${OLD_ID}`)).body.id).toBe(north.idOf(HDA));
  expect((await bob.get(`/api/histories/${OLD_ID}/contents/${OLD_ID}`)).body.id).toBe(south.idOf(HDA));
  const typed = await ana.get(`/api/histories/${OLD_ID}/contents/${OLD_ID}?type=dataset_collection`);
  expect(typed.body.id).toBe(north.idOf(HDCA));
  expect((await ana.get(`/api/users/${OLD_ID}`)).body.id).toBe(ana.account);
  expect((await ana.get(`/api/histories/${LONG_OLD_ID}`)).body.id).toBe(north.idOf('history', LONG_ROW));
  // Only the other server has this row.
  expect((await bob.get(`/api/histories/${encodeTestId(2)}`)).status).toBe(404);
  expect((await bob.get(`/api/histories/${LONG_OLD_ID}`)).status).toBe(404);
  expect((await bob.get(`/api/histories/${north.idOf('history')}`)).body.name).toBe('History of north.example');
});

it.each<Record<string, string>>([{ host: 'South.example:443' }, { 'x-forwarded-host': 'south.example' }])(
  "prefers the old host name to the caller's server: %o",
  async (headers) => {
    expect((await ana.get(`/api/histories/${OLD_ID}`, headers)).body.id).toBe(south.idOf('history'));
  },
);

it('answers 409 with a remedy that works if nothing chooses between two servers', async () => {
  const { status, body } = await eve.get(`/api/histories/${OLD_ID}`);
  expect([status, body.err_msg]).toEqual([409, expect.stringMatching(/north.example, south.example.*old_server=/)]);
  expect((await eve.get(`/api/histories/${OLD_ID}?old_server=south.example`)).body.id).toBe(south.idOf('history'));
  expect((await eve.get(`/api/histories/${OLD_ID}?old_server=west.example`)).status).toBe(400);
  expect((await eve.get(`/api/dataset_collections/${OLD_ID}`)).body.id).toBe(north.idOf(HDCA));
});

it('gives a private item the same response under both ids', async () => {
  for (const [path, kind] of [
    ['histories', 'history'],
    ['datasets', HDA],
  ] as const) {
    const [old, ours] = [encodeTestId(2), north.idOf(kind, 2)].map((id) => eve.get(`/api/${path}/${id}`));
    expect([(await old)?.status, (await old)?.text]).toEqual([403, (await ours)?.text]);
  }
});

it("keeps imported datasets and link-only items closed although the node lets ids open other users' data", async () => {
  const open = await openTestApi({ 'sharing.readById': true });
  const [owner, reader] = [await open.user('owner'), await open.user('reader')];
  const server = await new ImportedTestServer(open.core, 'north.example').record(owner.account);
  await server.addHistory(owner.account);
  expect((await reader.get(`/api/datasets/${OLD_ID}`)).status).toBe(403);
  await server.share(owner.account, 'history', { importable: true, slug: 'reads' });
  for (const path of ['histories', 'datasets']) expect((await reader.get(`/api/${path}/${OLD_ID}`)).status).toBe(403);
  expect((await reader.get('/u/owner/h/reads')).status).toBe(302);
});

it('accepts old ids in queries and filters', async () => {
  const ids = async (url: string) => (await ana.get(url)).body.map(({ id }) => id).sort();
  const contents = `/api/histories/${OLD_ID}/contents`;
  expect(await ids(`${contents}?ids=${OLD_ID}`)).toEqual([north.idOf(HDA), north.idOf(HDCA)].sort());
  expect(await ids(`${contents}?v=dev&q=type_id-in&qv=dataset-${OLD_ID}`)).toEqual([north.idOf(HDA)]);
  expect(await ids(`/api/datasets?history_id=${encodeTestId(2)}`)).toEqual([north.idOf(HDA, 2)]);
});

it('accepts the old ids of elements, of inner collections and of DRS objects, and in run_as', async () => {
  const element = deriveElementId(north.idOf(HDCA), 0);
  expect((await ana.get(`/api/dataset_collection_element/${OLD_ID}`)).body.id).toBe(element);
  expect((await eve.get(`/api/dataset_collections/${OLD_ID}/contents/${OLD_ID}`)).body[0].id).toBe(element);
  const url = '/api/drs_download/hda-';
  const [old, ours] = [await eve.get(`${url}572fdef87af48135`), await eve.get(url + north.idOf(HDA))];
  expect([old.status, old.text]).toEqual([ours.status, ours.text]);
  const acting = await api.anonymous.get('/api/users/current', { 'x-api-key': MASTER_KEY, 'run-as': OLD_ID });
  expect(acting.body.id).toBe(ana.account);
  const page = await api.anonymous.post('/api/pages', { title: 'Notes', run_as: OLD_ID }, { 'x-api-key': MASTER_KEY });
  expect(page.body).toMatchObject({ username: 'ana' });
});

it.each([
  ['a reference', { input1: { src: 'hda', id: OLD_ID } }],
  ['a list of values', { input1: { values: [{ id: OLD_ID }] } }],
])("accepts %s as a tool's input, and leaves its text parameters alone", async (_form, data) => {
  const inputs = { ...data, history_id: OLD_ID, text: `{"src":"hda","id":"${OLD_ID}"}` };
  const run = { tool_id: 'cat1', history_id: encodeTestId(2) };
  const form = Object.entries({ ...run, inputs: JSON.stringify(inputs) })
    .map(([name, value]) => `--b\r\nContent-Disposition: form-data; name="${name}"\r\n\r\n${value}\r\n`)
    .join('');
  for (const response of [
    await ana.post('/api/tools', { ...run, inputs }),
    await ana.post('/api/tools', Buffer.from(`${form}--b--\r\n`), {
      'content-type': 'multipart/form-data; boundary=b',
    }),
  ]) {
    expect((await api.core.log.view(ana.account)).get('job', response.body.jobs[0].id)).toMatchObject({
      history: north.idOf('history', 2),
      inputs: { input1: [{ id: north.idOf(HDA) }] },
      params: { history_id: OLD_ID, text: inputs.text },
    });
  }
});

it('accepts old ids in bodies, and leaves names and annotations alone', async () => {
  const url = `/api/histories/${LONG_OLD_ID}`;
  const texts = { name: OLD_ID, annotation: `dataset-${OLD_ID}` };
  expect((await ana.put(url, texts)).body).toMatchObject(texts);
  const items = [{ id: LONG_OLD_ID, history_content_type: 'dataset' }];
  expect((await ana.put(`${url}/contents/bulk`, { operation: 'hide', items })).body.success_count).toBe(1);
  expect((await ana.post(`${url}/contents`, { source: 'hda', content: OLD_ID })).body.name).toContain('north');
});

it('accepts the old ids of a library, its folders and its datasets', async () => {
  const [id, root, dataset] = [north.idOf('library'), north.idOf('library_folder'), north.idOf(LDDA, 7)];
  await north.write(ana.account, () => [
    createDraftEntry('library.created', { id, root, name: 'Genomes', createdAt: 1, access: [north.id] }),
    createDraftEntry('library_folder.created', { id: root, library: id, name: 'Genomes', createdAt: 1 }),
    north.buildDataset(dataset, root),
    buildImportedAliasDraft(north.id, 'library_dataset', OLD_ID, dataset),
  ]);
  const permissions = await api.anonymous.get(`/api/libraries/${OLD_ID}/permissions`, { 'x-api-key': MASTER_KEY });
  expect(permissions.text).toContain("The institution's signed-in users");
  expect((await eve.get(`/api/libraries/${OLD_ID}`)).body.id).toBe(id);
  expect((await eve.get(`/api/folders/F${OLD_ID}`)).body.id).toBe(`F${root}`);
  expect((await eve.get(`/api/libraries/${OLD_ID}/contents/${OLD_ID}`)).body.id).toBe(dataset);
  expect((await eve.get(`/api/datasets/${encodeTestId(7)}?hda_ldda=ldda`)).status).toBe(200);
  // The library is for the institution's signed-in users.
  expect((await api.anonymous.get('/api/libraries')).body).toEqual([]);
  expect((await api.anonymous.get(`/api/libraries/datasets/${OLD_ID}`)).status).toBe(404);
  const page = await eve.get(`/libraries/folders/F${OLD_ID}/dataset/${OLD_ID}`, PAGE_LOAD);
  expect(page.headers.location).toBe(`/libraries/folders/F${root}/dataset/${dataset}`);
  expect((await eve.get('/library/list')).text).toContain('location.replace');
});

it('takes the id of a workflow for that of a version if `instance` is set', async () => {
  const workflow = { a_galaxy_workflow: 'true', 'format-version': '0.1', name: 'Mapping', steps: {} };
  const create = async (name: string) =>
    (await ana.post('/api/workflows', { workflow: { ...workflow, name } })).body.id;
  const [stored, other] = [await create('Stored'), await create('Other')];
  const version = [...(await api.core.log.view(ana.account)).list('workflowVersion')].find(
    (one) => one.workflow === other,
  );
  await north.write(ana.account, () => [
    buildImportedAliasDraft(north.id, 'stored_workflow', OLD_ID, stored),
    buildImportedAliasDraft(north.id, 'workflow', OLD_ID, version?.id ?? ''),
  ]);
  expect((await ana.get(`/api/workflows/${OLD_ID}`)).body.name).toBe('Stored');
  expect((await ana.get(`/api/workflows/${OLD_ID}?instance=true`)).body.name).toBe('Other');
  expect((await ana.get(`/workflow/display_by_id?id=${OLD_ID}`)).headers.location).toBe(
    `/published/workflow?id=${stored}`,
  );
});

it.each([
  [`/histories/view?id=${OLD_ID}`, '/histories/view?id=HISTORY'],
  [`/published/history?id=${OLD_ID}&embed=true`, '/published/history?id=HISTORY&embed=true'],
  [`/datasets/${OLD_ID}/details`, '/datasets/DATASET/details'],
  [`/history/view?id=${OLD_ID}`, '/histories/view?id=HISTORY'],
  [`/history/export_archive?id=${OLD_ID}`, '/api/histories/HISTORY/exports/latest'],
  ['/history/display_by_username_and_slug?username=bob&slug=a', '/u/bob/h/a'],
  ['/u/bob/h/Reads_2.0', '/published/history?id=HISTORY'],
])('redirects a browser from %s', async (from, to) => {
  const { headers } = await api.anonymous.get(from, { ...PAGE_LOAD, host: 'south.example' });
  expect(headers.location).toBe(to.replace('HISTORY', south.idOf('history')).replace('DATASET', south.idOf(HDA)));
});

it('opens the links of a renamed user, and those whose slug was taken', async () => {
  const open = async (path: string, host = 'localhost') => (await eve.get(path, { host })).headers.location;
  const page = (id: string) => `/published/history?id=${id}`;
  await south.addHistory(bob.account, 3);
  await south.share(bob.account, 'history', { id: 3, importable: true, slug: 'reads' });
  await south.write(bob.account, () => [buildImportedAliasDraft(south.id, 'username', 'ana', bob.account)]);
  expect(await open('/u/ana/h/reads', 'south.example')).toBe(page(south.idOf('history', 3)));
  expect(await open('/u/ana/h/reads')).toBe(page(north.idOf('history')));
  expect(await open('/u/ana/h/Reads_2.0')).toBe(page(south.idOf('history')));

  // An account into which users of both servers were merged.
  await south.addHistory(ana.account, 4);
  await south.share(ana.account, 'history', { id: 4, importable: true, slug: 'reads' });
  await south.write(ana.account, () => [buildImportedAliasDraft(south.id, 'username', 'anna', ana.account)]);
  expect(await open('/u/anna/h/reads', 'south.example')).toBe(page(south.idOf('history', 4)));
  expect(await open('/u/ana/h/reads', 'north.example')).toBe(page(north.idOf('history')));
});

it("replaces only the references among a workflow run's inputs", () => {
  const fields = {
    history: `hist_id=${OLD_ID}`,
    new_history_name: OLD_ID,
    inputs: JSON.stringify({ 0: { src: 'hdca', id: OLD_ID }, 1: OLD_ID, 2: { src: 'ld', id: OLD_ID } }),
    replacement_params: { history_id: OLD_ID },
  };
  const context = {
    path: '/api/workflows/:workflow/invocations',
    fieldKinds: {},
    replace: (_id: string, kind: string) => kind,
  };
  expect(replaceFieldIds(fields, context)).toEqual({
    ...fields,
    history: 'hist_id=history',
    inputs: JSON.stringify({ 0: { src: 'hdca', id: HDCA }, 1: OLD_ID, 2: { src: 'ld', id: 'library_dataset' } }),
  });
  const tool = { ...context, path: '/api/tools', isDataInput: (name: string) => name === 'a|reads' };
  expect(replaceFieldIds({ inputs: { 'a|reads': OLD_ID, 'a|label': OLD_ID } }, tool)).toEqual({
    inputs: { 'a|reads': HDA, 'a|label': OLD_ID },
  });
});

it('leaves it to the route to reject an object in the place of a text', async () => {
  const odd = { toString: 0 };
  const body = { history: odd, q: [odd], qv: ['x'], type: odd, instance: odd, tool_id: odd, workflow_id: OLD_ID };
  for (const path of ['/api/histories', '/api/tools', `/api/histories/${OLD_ID}/contents/${OLD_ID}`]) {
    const send = path.includes('contents') ? api.anonymous.put : api.anonymous.post;
    expect((await send(path, body)).status, path).toBeLessThan(500);
  }
});

it('limits the lookups for a caller who is not signed in', async () => {
  const ownerOf = vi.spyOn(api.core.log, 'ownerOf');
  const remote = vi.spyOn(api.core.neighbours.now.otherHomes, 'ownerOf');
  const ids = Array.from({ length: 3000 }, (_, row) => encodeTestId(row + 10));
  await api.anonymous.post('/api/histories?old_server=north.example', { job_ids: ids.join(',') });
  // Each id is looked up as it is and as derived. The fixture has two servers.
  expect(ownerOf).toHaveBeenCalledTimes(2 * 1000);
  expect(remote.mock.calls.map(([, budget]) => budget)).toEqual(Array(2 * 10).fill('anonymous-old-ids'));
  vi.restoreAllMocks();
});

const listApiSources = () =>
  readdirSync('node/api', { recursive: true, encoding: 'utf8' })
    .filter((name) => name.endsWith('.ts'))
    .map((name) => readFileSync(`node/api/${name}`, 'utf8'));

it('knows for every parameter of every route whether it is an id, and of which kind', () => {
  // The routes that the composition root adds are checked when a node starts.
  const unknown = api.routes.filter(({ method, path }) =>
    listRouteParameters(path, api.routeRules.get(`${method} ${path}`)?.ids).some(({ kind }) => kind === undefined),
  );
  expect(unknown).toEqual([]);
});

it('knows the kind of every field that is validated as an id', () => {
  /** Path parameters, fields whose kind depends on the route, and ids of what is not imported. */
  const others =
    'ids item_ids history invocation fasta service group key user_credentials_id current_group_id archive_export_id'.split(
      ' ',
    );
  const names = listApiSources().flatMap((text) =>
    [...text.matchAll(/\b(\w+): [\w.([]*\bentityId(?:Schema)?\b/g)].map(([, name = '']) => name),
  );
  expect(names.length).toBeGreaterThan(50);
  expect(names.filter((name) => !(name in ID_FIELD_KINDS || name in SOURCE_FIELDS || others.includes(name)))).toEqual(
    [],
  );
});

it("never derives the id of an institution's log for a user", () => {
  const ids = Array.from({ length: 100_000 }, (_, row) => deriveImportedId(north.id, 'galaxy_user', String(row)));
  expect(ids.filter(isRoleGroupQuotaLogId)).toEqual([]);
});
