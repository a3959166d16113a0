/** Tests what the holder of a copy from a restricted library can do, with the role and after losing it. */
import { afterAll, beforeAll, expect, it, vi } from 'vitest';
import { createOriginalLookup } from '../../../../node/app/copy-services.js';
import { createCopyCommands } from '../../../../node/commands/copies.js';
import { isClosingChange } from '../../../../node/data/sharing/copy-control.js';
import { decideJobScheduling } from '../../../../node/jobs/dispatch/placement.js';
import { hideControlledContent } from '../../../../protocol/account/copy-control.js';
import { getReferencedBlobs, logEntryToRecordPatches } from '../../../../protocol/account/entries.js';
import type { DraftLogEntry, JsonObject } from '../../../../protocol/account/entry.js';
import type { JobRecord } from '../../../../protocol/account/records.js';
import { closeTestApis, openTestApi, type TestUser } from '../../../fixtures/node/api/data-api.js';
import { HANG_MS } from '../../../support/deadlines.js';

let api: Awaited<ReturnType<typeof openTestApi>>;
let [admin, ana, bob, eve] = [] as unknown as [TestUser, TestUser, TestUser, TestUser];

beforeAll(async () => {
  api = await openTestApi();
  [admin, ana, bob, eve] = [
    await api.user('root', { admin: true }),
    await api.user('ana'),
    await api.user('bob'),
    await api.user('eve'),
  ];
});
afterAll(closeTestApis);

const newHistory = async (user: TestUser): Promise<string> => (await user.post('/api/histories', {})).body.id;
const read = async (user: Pick<TestUser, 'get'>, id: string) => (await user.get(`/api/datasets/${id}/display`)).status;
const lift = async (user: TestUser, id: string) =>
  (await user.put(`/api/datasets/${id}/permissions`, { action: 'remove_restrictions' })).status;
const take = (user: TestUser, history: string, content: string, source = 'hda') =>
  user.post(`/api/histories/${history}/contents`, { source, content });

/** Ana and Bob have the role that the library or its dataset requires, and Ana has a copy. */
async function openCohort(level: 'library' | 'dataset' | 'nothing' = 'library') {
  const { roles } = api.core.accounts;
  const library = (await admin.post('/api/libraries', { name: 'Cohort' })).body;
  const role = await roles.create({
    name: library.id,
    description: '',
    type: 'admin',
    users: [ana.account, bob.account],
  });
  const source = (await admin.paste(await newHistory(admin), 'genotypes')).body.outputs[0].id;
  const original = (await admin.post(`/api/folders/${library.root_folder_id}/contents`, { from_hda_id: source })).body
    .id;
  const url = `/api/libraries/${level === 'dataset' ? `datasets/${original}` : library.id}/permissions`;
  const admit = (access_ids: string[], manage_ids: string[] = []) =>
    admin.post(url, { action: 'set_permissions', access_ids, manage_ids });
  if (level !== 'nothing') await admit([role.id]);
  const history = await newHistory(ana);
  const copy: string = (await take(ana, history, original, 'library')).body.id;
  const setMembers = (...users: TestUser[]) => roles.change(role.id, { users: users.map(({ account }) => account) });
  return { role, original, history, copy, admit, setMembers };
}

it.each(['library', 'dataset'] as const)('sharing and copying never get past the role of a %s', async (level) => {
  const { history, copy, setMembers } = await openCohort(level);
  const share = (share_option?: string, users = [bob]) =>
    ana.put(`/api/histories/${history}/share_with_users`, {
      user_ids: users.map(({ account }) => account),
      share_option,
    });
  expect(await lift(ana, copy)).toBe(403);
  expect((await share(undefined, [eve])).body).toMatchObject({
    extra: { can_change: [], cannot_change: [{ id: copy }] },
  });
  await share('make_public');
  await share('make_public', [bob, eve]);
  await ana.put(`/api/histories/${history}/publish`, {});
  const readByAll = () => Promise.all([ana, bob, eve, api.anonymous].map((user) => read(user, copy)));
  expect(await readByAll()).toEqual([200, 200, 403, 403]);
  // An older home lets the holder write this.
  await api.core.log.append(ana.account, () => [
    { type: 'dataset.updated', payload: { id: copy, access: [], grants: true } },
  ]);
  expect(await readByAll()).toEqual([200, 200, 403, 403]);
  const further = (await take(bob, await newHistory(bob), copy)).body.id;
  expect([await read(bob, further), await lift(bob, further)]).toEqual([200, 403]);
  await setMembers(ana);
  expect([await read(bob, further), await read(bob, copy), await read(ana, copy)]).toEqual([403, 403, 200]);
});

it('a closed copy shows no peek, although it is cached', async () => {
  const { history, copy, setMembers } = await openCohort();
  const paths = [`/api/datasets/${copy}`, `/api/histories/${history}/contents?v=dev&keys=peek`];
  const showsPeek = () => Promise.all(paths.map(async (path) => (await ana.get(path)).text.includes('genotypes')));
  expect(await showsPeek()).toEqual([true, true]);
  await setMembers(bob);
  expect(await showsPeek()).toEqual([false, false]);
});

it("a copy follows the original's permissions, and a manager can open her own", async () => {
  const { role, copy, admit } = await openCohort('dataset');
  const stored = async () => (await api.core.log.view(ana.account)).get('dataset', copy)?.control;
  for (const [roles, status] of [
    [[bob.account], 403],
    [[role.id], 200],
    [[], 200],
    [[bob.account], 403],
  ] as const) {
    await admit([...roles]);
    expect([await read(ana, copy), (await stored())?.access.flat()]).toEqual([status, roles]);
  }
  await admit([role.id], [ana.account]);
  expect([await lift(ana, copy), await read(eve, copy), await stored()]).toEqual([200, 200, null]);
});

it('restricted data cannot be moved into a library that its reader manages', async () => {
  const { original, copy } = await openCohort();
  const folder = `/api/folders/${(await admin.post('/api/libraries', { name: 'Own' })).body.root_folder_id}`;
  await admin.post(`${folder}/permissions`, { add_ids: [ana.account], manage_ids: [ana.account] });
  for (const id of [original, copy])
    expect((await ana.post(`${folder}/contents`, { from_hda_id: id })).body.err_msg).toContain('add it to a library');
});

it('a closed copy is listed and can be purged, but is in no copy, archive or waiting job', async () => {
  const { history, copy, setMembers } = await openCohort();
  await setMembers();
  const contents = `/api/histories/${history}/contents`;
  expect((await ana.get(`${contents}?details=all`)).body).toMatchObject([{ id: copy, accessible: false }]);
  expect((await take(ana, history, copy)).status).toBe(403);
  const copied = (await ana.post('/api/histories', { history_id: history })).body.id;
  expect((await ana.get(`/api/histories/${copied}/contents`)).body).toEqual([]);
  expect(JSON.stringify(await ana.get(`${contents}/archive?dry_run=false`))).toContain('NOT_INCLUDED.txt');
  const job = {
    tool: 'cat1',
    params: {},
    attempts: {},
    inputs: { input1: [{ kind: 'dataset', id: copy }] },
  } as unknown as JobRecord;
  const note = { account: ana.account, job: '', order: 0, epoch: 0, forgiven: 0 };
  const context = { peerId: 'here', isHome: true, hasBlob: () => true, isPaused: () => false };
  expect(decideJobScheduling({ crashes: 0, note }, job, await api.core.log.view(ana.account), context)).toMatchObject({
    in: 'outcome',
    end: 'error',
  });
  expect((await ana.delete(`${contents}/${copy}?purge=true`)).body).toMatchObject({ purged: true });
});

it('copies of library data count against no quota, and one from before the restriction is listed as older', async () => {
  const { role, history, copy, admit } = await openCohort('nothing');
  const further = (await take(ana, history, copy)).body.id;
  expect((await ana.get('/api/users/current')).body).toMatchObject({ total_disk_usage: 0 });
  await admit([role.id]);
  const commands = createCopyCommands({ ...api.core, viewWith: createOriginalLookup(api.core) });
  expect(await commands['copy-list']({ older: true }, () => {}, new AbortController().signal)).toMatchObject({
    copies: [copy, further].map((id) => ({ id, state: 'unrestricted' })),
  });
});

it('its holder can make a copy private, but cannot add a manager with it', async () => {
  const { history, copy } = await openCohort();
  await ana.put(`/api/histories/${history}/share_with_users`, { user_ids: [bob.account], share_option: 'make_public' });
  const set = async (body: object) => (await ana.put(`/api/datasets/${copy}/permissions`, body)).status;
  expect(await read(bob, copy)).toBe(200);
  expect(await set({ action: 'make_private' })).toBe(200);
  expect([await read(ana, copy), await read(bob, copy)]).toEqual([200, 403]);
  expect(await set({ action: 'set_permissions', access: [ana.account], manage: [ana.account] })).toBe(200);
  expect(await set({ action: 'set_permissions', access: [], manage: [ana.account] })).toBe(403);
  expect(isClosingChange(ana.account, {}, { access: [ana.account], manage: [bob.account] })).toBe(false);
});

/** Writes the entry with which 0.4.0 copies a controlled copy, or a copy of one. */
async function copyAsOlderNode(user: TestUser, copiedFrom: string, more: JsonObject = {}): Promise<string> {
  const [id, history] = [api.core.ids.next(), await newHistory(user)];
  const [hidden] = hideControlledContent([{ type: 'dataset.created', payload: { id } }], () => true);
  const fields = { id, history, hid: 1, uuid: id, createdAt: 1, name: 'copy', extension: 'txt', copiedFrom };
  const payload = { ...fields, content: hidden?.payload.content ?? null, ...more };
  await api.core.log.append(user.account, () => [{ type: 'dataset.created', payload }]);
  return id;
}

const readSoon = (user: TestUser, id: string) =>
  vi.waitFor(async () => expect((await user.get(`/api/datasets/${id}/display`)).text).toContain('genotypes'), HANG_MS);

it('copies that 0.4.0 made of a controlled copy get its content and its control', async () => {
  const { copy, setMembers } = await openCohort();
  const { job = null } = (await api.core.log.view(ana.account)).get('dataset', copy) ?? {};
  const plain = await copyAsOlderNode(ana, copy, { job });
  const own = [
    plain,
    await copyAsOlderNode(ana, plain, { annotation: 'not in the index' }),
    await copyAsOlderNode(ana, copy, { made: { epoch: 1, attempt: 1 } }),
  ];
  const [bobs, eves] = [await copyAsOlderNode(bob, plain), await copyAsOlderNode(eve, copy)];
  for (const id of own) await readSoon(ana, id);
  await readSoon(bob, bobs);
  expect([await read(eve, eves), await lift(ana, plain)]).toEqual([403, 403]);
  expect((await api.core.log.view(eve.account)).get('dataset', eves)?.content?.state).toBe('ok');
  await setMembers(bob);
  expect(await Promise.all(own.map((id) => read(ana, id)))).toEqual([403, 403, 403]);
});

it('such a copy takes the files of a purged source only if the original still has them', async () => {
  const [kept, gone] = [await openCohort(), await openCohort()];
  for (const { copy } of [kept, gone]) await ana.delete(`/api/datasets/${copy}?purge=true`);
  await api.core.log.append(admin.account, () => [{ type: 'dataset.purged', payload: { id: gone.original } }]);
  const [recovered, lost] = [await copyAsOlderNode(ana, kept.copy), await copyAsOlderNode(ana, gone.copy)];
  await readSoon(ana, recovered);
  expect((await ana.get(`/api/datasets/${lost}`)).body).toMatchObject({
    state: 'error',
    misc_info: expect.stringContaining('has since been purged'),
  });
});

it('the fields that 0.4.0 reads have nothing of the content, and the entries keep their meaning', () => {
  const id = '0123456789abcdef';
  const files = [{ role: 'primary', path: '', blob: 'secret', size: 1 }];
  const content = { state: 'ok', extension: 'txt', files, size: 1, peek: 'secret', blurb: '', info: '', metadata: {} };
  const control = { original: id, owner: id, access: [[id]], manage: [] };
  const drafts: DraftLogEntry[] = [
    {
      type: 'dataset.created',
      payload: { id, history: id, hid: 1, uuid: '', createdAt: 0, name: '', extension: 'txt', content, control },
    },
    { type: 'dataset.files', payload: { id, part: 0, epoch: 0, attempt: 0, files } },
  ];
  const hidden = hideControlledContent(drafts, () => false);
  expect(JSON.stringify(hidden.map(({ payload }) => ({ ...payload, guarded: null })))).not.toContain('secret');
  const interpret = (one: DraftLogEntry) => [logEntryToRecordPatches(one.type, one.payload), getReferencedBlobs(one)];
  expect(hidden.map(interpret)).toEqual(drafts.map(interpret));
});
