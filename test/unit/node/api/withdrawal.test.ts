/** What an owner withdraws is closed to everybody else, and only her links and shares open anything. */
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { SHARE_NOTICES_PER_OWNER_DAY_MAX } from '../../../../node/accounts/notifications/share-notices.js';
import { closeTestApis, openTestApi, type TestApi, type TestUser } from '../../../fixtures/node/api/data-api.js';

let api: TestApi;
let admin: TestUser;
let bob: TestUser;
let owners = 0;

beforeAll(async () => {
  api = await openTestApi();
  [admin, bob] = [await api.user('root'), await api.user('bob')];
  await api.core.accounts.grantAdmin(admin.account);
});
afterAll(closeTestApis);

async function createOwner() {
  const name = `owner${++owners}`;
  const owner = await api.user(name);
  const history: string = (await owner.post('/api/histories', { name: 'Reads' })).body.id;
  const dataset: string = (await owner.paste(history, 'patient 17\n')).body.outputs[0].id;
  const change = async (action: string, body = {}) =>
    (await owner.put(`/api/histories/${history}/${action}`, body)).body;
  const isOpenTo = async (reader: Pick<TestUser, 'get'>) =>
    (await reader.get(`/api/datasets/${dataset}/display`)).status === 200;
  return { name, owner, history, dataset, change, isOpenTo };
}

const opens = async (link: string) => (await api.anonymous.get(`/${link}`)).status === 302;
const listIds = async (path: string): Promise<string[]> => (await bob.get(path)).body.map(({ id }) => id);

describe('a dataset that is deleted while it is shared', () => {
  it('is closed and unlisted, opens again when it is restored, and stays in an earlier copy', async () => {
    const { owner, history, dataset, change, isOpenTo } = await createOwner();
    await change('publish');
    const copy = (await bob.post('/api/histories', { history_id: history })).body.id;
    const setDeleted = (deleted: boolean) => owner.put(`/api/histories/${history}/contents/${dataset}`, { deleted });
    await setDeleted(true);
    expect([await isOpenTo(api.anonymous), await isOpenTo(bob), await isOpenTo(owner)]).toEqual([false, false, true]);
    expect(await listIds(`/api/histories/${history}/contents`)).toEqual([]);
    const [kept] = await listIds(`/api/histories/${copy}/contents`);
    expect((await bob.get(`/api/datasets/${kept}/display`)).text).toBe('patient 17\n');
    await setDeleted(false);
    expect(await isOpenTo(api.anonymous)).toBe(true);
  });

  it('is closed to those whom its permissions name', async () => {
    const { owner, history, dataset, isOpenTo } = await createOwner();
    await owner.put(`/api/datasets/${dataset}/permissions`, { action: 'remove_restrictions' });
    expect(await isOpenTo(bob)).toBe(true);
    await owner.put(`/api/histories/${history}/contents/${dataset}`, { deleted: true });
    expect(await isOpenTo(bob)).toBe(false);
  });
});

describe('an account', () => {
  async function createPublisher() {
    const made = await createOwner();
    const link: string = (await made.change('publish')).username_and_slug;
    await made.change('share_with_users', { user_ids: [bob.account] });
    const listAccess = async () => [
      await opens(link),
      await made.isOpenTo(bob),
      (await listIds('/api/histories/published')).includes(made.history),
      (await listIds('/api/histories/shared_with_me')).includes(made.history),
    ];
    return { ...made, path: `/api/users/${made.owner.account}`, listAccess };
  }

  it('that its owner deletes shares nothing, also if an administrator then disables it', async () => {
    const { owner, path, listAccess, isOpenTo } = await createPublisher();
    await owner.delete(path);
    expect(await listAccess()).toEqual([false, false, false, false]);
    await admin.delete(path);
    expect(await listAccess()).toEqual([false, false, false, false]);
    expect(await isOpenTo(admin)).toBe(true);
  });

  it('that an administrator disables keeps sharing, until its owner deletes it', async () => {
    const { owner, path, listAccess } = await createPublisher();
    await admin.delete(path);
    expect(await listAccess()).toEqual([true, true, true, true]);
    await admin.post(`/api/users/deleted/${owner.account}/undelete`, {});
    // Releases up to 0.6.0 write this entry whoever deletes the account.
    await api.core.log.append(owner.account, () => [
      { type: 'account.updated', payload: { id: owner.account, deleted: true } },
    ]);
    expect(await listAccess()).toEqual([false, false, false, false]);
  });
});

describe('a link', () => {
  it('has a random end unless its item is published, and gets a new one when that ends', async () => {
    const { name, change } = await createOwner();
    const secret: string = (await change('enable_link_access')).username_and_slug;
    expect(secret).toMatch(new RegExp(`^u/${name}/h/reads-[0-9a-f]{20}$`));
    expect([await opens(secret), await opens(`u/${name}/h/reads`)]).toEqual([true, false]);
    expect((await change('publish')).username_and_slug).toBe(secret);
    const next: string = (await change('unpublish')).username_and_slug;
    expect([await opens(secret), await opens(next)]).toEqual([false, true]);
  });

  it('survives changes of the public name, also once somebody else has that name', async () => {
    const { name, owner, change } = await createOwner();
    const link: string = (await change('enable_link_access')).username_and_slug;
    for (const username of [`${name}-b`, `${name}-c`]) await owner.put(`/api/users/${owner.account}`, { username });
    const other = (await createOwner()).owner;
    expect((await other.put(`/api/users/${other.account}`, { username: name })).status).toBe(200);
    expect(await opens(link)).toBe(true);
    await change('disable_link_access');
    expect(await opens(link)).toBe(false);
  });

  it('stays with its item if somebody takes the freed name, makes the same link, and gives the name up', async () => {
    const [author, thief] = [await createOwner(), await createOwner()];
    const link: string = (await author.change('publish')).username_and_slug;
    const rename = ({ owner }: typeof author, username: string) =>
      owner.put(`/api/users/${owner.account}`, { username });
    await rename(author, `${author.name}-b`);
    await rename(thief, author.name);
    expect((await thief.change('publish')).username_and_slug).toBe(link);
    expect((await rename(thief, thief.name)).status).toBe(200);
    expect((await api.anonymous.get(`/${link}`)).headers.location).toContain(author.history);
  });

  it('of an earlier release keeps working, and its owner is told once', async () => {
    const { name, owner, history } = await createOwner();
    const payload = { id: history, importable: true, slug: 'reads' };
    await api.core.log.append(owner.account, () => [{ type: 'history.updated', payload }]);
    await owner.get('/api/notifications/status');
    expect((await owner.get('/api/notifications')).body).toMatchObject([
      { content: { message: expect.stringContaining('- history: Reads') } },
    ]);
    expect(await opens(`u/${name}/h/reads`)).toBe(true);
  });
});

it('a recipient is notified once, and sees the names only while the item is shared', async () => {
  const { name, change, history } = await createOwner();
  const cleo = await api.user('cleo');
  for (const _ of [1, 2]) await change('share_with_users', { user_ids: ['cleo@example.org'] });
  const content = {
    item_type: 'history',
    item_name: 'Reads',
    owner_name: name,
    slug: `published/history?id=${history}`,
  };
  expect((await cleo.get('/api/notifications')).body).toMatchObject([{ category: 'new_shared_item', content }]);
  await change('share_with_users', { user_ids: [] });
  expect((await cleo.get('/api/notifications')).text).not.toMatch(new RegExp(`Reads|${name}`));
});

it('sharing again and again does not flood the recipient', async () => {
  const { owner, change } = await createOwner();
  const dora = await api.user('dora');
  const count = async () => (await dora.get('/api/notifications')).body.length;
  for (const user_ids of [[dora.account], [], [dora.account]]) await change('share_with_users', { user_ids });
  expect(await count()).toBe(1);
  for (let page = 0; page < SHARE_NOTICES_PER_OWNER_DAY_MAX; page++) {
    const { id } = (await owner.post('/api/pages', { title: 'Spam', content: '', content_format: 'markdown' })).body;
    await owner.put(`/api/pages/${id}/share_with_users`, { user_ids: [dora.account] });
  }
  expect(await count()).toBe(SHARE_NOTICES_PER_OWNER_DAY_MAX);
});

it("a page's author is asked about the datasets that its readers cannot open", async () => {
  const { owner, dataset, isOpenTo } = await createOwner();
  const content = `\`\`\`galaxy\nhistory_dataset_display(history_dataset_id=${dataset})\n\`\`\``;
  const { id } = (await owner.post('/api/pages', { title: 'Paper', content, content_format: 'markdown' })).body;
  const opened = (await owner.put(`/api/pages/${id}/publish`)).body;
  expect(opened).toMatchObject({ extra: { can_change: [{ id: dataset }], cannot_change: [] } });
  expect(await isOpenTo(api.anonymous)).toBe(false);
  await owner.put(`/api/pages/${id}/share_with_users`, {
    user_ids: [bob.account],
    share_option: 'make_accessible_to_shared',
  });
  expect([await isOpenTo(api.anonymous), await isOpenTo(bob)]).toEqual([false, true]);
  const answer = { user_ids: [], share_option: 'make_public' };
  expect((await owner.put(`/api/pages/${id}/share_with_users`, answer)).body).toMatchObject({ extra: null });
  expect(await isOpenTo(api.anonymous)).toBe(true);
  await owner.put(`/api/pages/${id}/disable_link_access`);
  expect([await isOpenTo(api.anonymous), await isOpenTo(bob)]).toEqual([false, false]);
});
