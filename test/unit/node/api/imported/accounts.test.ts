/** Imported accounts: they are read-only until the import is finished, and their shares keep their audience. */
import { afterAll, beforeAll, expect, it, vi } from 'vitest';
import { removeErasedAccountFromShares } from '../../../../../node/network/erasure/shares.js';
import type { AccountLogEntry } from '../../../../../protocol/account/entry.js';
import { PUBLISHED_RECORDS_INDEX_KEY } from '../../../../../protocol/account/kind.js';
import { importedServerKind } from '../../../../../protocol/account/kinds/imported.js';
import { ACCOUNT_LOG_DB_NAMESPACES, keyRangeUnder } from '../../../../../protocol/log/namespaces.js';
import { reduceLogEntriesToRecords } from '../../../../../protocol/log/reduce.js';
import { MaterialisedAccountView } from '../../../../../protocol/log/view.js';
import { closeTestApis, openTestApi, type TestApi, type TestUser } from '../../../../fixtures/node/api/data-api.js';
import { ImportedTestServer } from '../../../../fixtures/node/api/imported-server.js';
import { InProcessBrowser } from '../../../../support/browser.js';

const PUBLISHED = { importable: true, published: true, slug: 'reads' };

let api: TestApi;
let reader: TestUser;
let admin: TestUser;
const entries: AccountLogEntry[] = [];

beforeAll(async () => {
  api = await openTestApi();
  [reader, admin] = [await api.user('reader'), await api.user('keeper', { admin: true })];
  api.core.log.onApplied((applied) => entries.push(...applied.entries));
});
afterAll(closeTestApis);

async function importUser(name: string, { requiresSignIn = false, isReadOnly = false } = {}) {
  const user = await api.user(name);
  const server = await new ImportedTestServer(api.core, `${name}.example`, { requiresSignIn }).record();
  await server.setReadOnly(user.account, isReadOnly);
  await server.addHistory(user.account);
  const history = server.idOf('history');
  const dataset = `/api/datasets/${server.idOf('history_dataset_association')}`;
  return {
    ...{ user, server, history, dataset, url: `/api/histories/${history}` },
    share: (row: Parameters<typeof server.share>[2], users?: string[]) =>
      server.share(user.account, 'history', row, users),
    /** Returns the item as a version that knows none of the new entry types has it. */
    asOlderVersion() {
      const known = entries.filter(
        ({ account, type }) => account === user.account && !(type in importedServerKind.entries),
      );
      return new MaterialisedAccountView(user.account, reduceLogEntriesToRecords(known).values()).get(
        'history',
        history,
      );
    },
  };
}

const isListed = async (caller: TestUser, id: string) =>
  (await caller.get('/api/histories/published')).text.includes(id);

it('publishes only to signed-in users what a server with a sign-in had published', async () => {
  const { share, history, url, dataset, asOlderVersion } = await importUser('ana', { requiresSignIn: true });
  await share(PUBLISHED);
  expect((await reader.get(url)).body).toMatchObject(PUBLISHED);
  expect([(await reader.get(dataset)).status, await isListed(reader, history)]).toEqual([200, true]);
  const { anonymous } = api;
  expect([(await anonymous.get(url)).status, (await anonymous.get(dataset)).status]).toEqual([403, 403]);
  expect([(await anonymous.get('/u/ana/h/reads')).status, await isListed(anonymous, history)]).toEqual([404, false]);

  expect(asOlderVersion()?.published || asOlderVersion()?.importable).toBeFalsy();
  // After a downgrade, the rows of the index stay.
  const rows = api.core.store.iterate(ACCOUNT_LOG_DB_NAMESPACES.listed, keyRangeUnder(PUBLISHED_RECORDS_INDEX_KEY));
  for await (const [key] of rows) expect(key).not.toContain(history);
});

it('keeps the limit until the owner publishes the item anew', async () => {
  const { user, share, url, history } = await importUser('bea', { requiresSignIn: true });
  await share(PUBLISHED);
  await user.put(url, { ...PUBLISHED, name: 'Renamed' });
  const link = `/${(await user.put(`${url}/unpublish`)).body.username_and_slug}`;
  expect([(await api.anonymous.get(link)).status, (await reader.get(link)).status]).toEqual([404, 302]);
  await user.put(`${url}/publish`);
  expect([(await api.anonymous.get(url)).status, await isListed(api.anonymous, history)]).toEqual([200, true]);
});

it('follows the old server when it withdraws a share or starts to require a sign-in', async () => {
  const { server, share, url, asOlderVersion } = await importUser('cora', { isReadOnly: true });
  await share(PUBLISHED, [reader.account]);
  expect((await api.anonymous.get(url)).status).toBe(200);
  const written = entries.length;
  await share(PUBLISHED, [reader.account]);
  expect(entries.length).toBe(written);

  server.settings.requiresSignIn = true;
  await share(PUBLISHED);
  expect([(await api.anonymous.get(url)).status, (await reader.get(url)).status]).toEqual([403, 200]);
  expect(asOlderVersion()).toMatchObject({ published: false, importable: false, sharedWith: {} });
  // Galaxy lets others open an item only if it is importable.
  await share({ ...PUBLISHED, importable: false });
  expect((await reader.get(url)).status).toBe(403);
});

it('lets the owner keep a slug that a new item could not have', async () => {
  const { user, share, url } = await importUser('dana');
  await share({ ...PUBLISHED, slug: 'Reads_2.0' });
  expect((await user.put(`${url}/slug`, { new_slug: 'Reads_2.0' })).status).toBeLessThan(300);
  expect((await user.put(`${url}/slug`, { new_slug: 'Reads_3.0' })).status).toBe(400);
});

it('rejects every change to a read-only account before it has an effect, until the import is finished', async () => {
  const { user, server, history, url, dataset } = await importUser('elsa', { isReadOnly: true });
  const me = `/api/users/${user.account}`;
  const written = entries.length;
  const password = { current: 'long enough', password: 'another password', confirm: 'another password' };
  for (const send of [
    () => user.post('/api/histories', { name: 'New' }),
    () => user.put(url, { name: 'Renamed' }),
    () => user.put(`${url}/publish`),
    () => user.delete(dataset),
    () => user.paste(history, 'text\n'),
    () => user.post('/api/upload/resumable_upload', undefined, { 'tus-resumable': '1.0.0', 'upload-length': '5' }),
    () => user.post(`${me}/api_key`),
    () => user.put(`${me}/password/inputs`, password),
    () => admin.put(me, { username: 'other' }),
  ]) {
    const { status, text } = await send();
    expect([status, text], String(send)).toEqual([403, expect.stringContaining('still being imported')]);
  }
  expect(entries.slice(written)).toEqual([]);
  expect(await api.core.accounts.named('elsa')).toBe(user.account);
  await api.core.accounts.signIn({ login: 'elsa', password: 'long enough', from: '127.0.0.1' });
  expect((await user.get(dataset)).status).toBe(200);
  expect((await user.put(`${url}/exports`)).body.download_url).toContain(url);
  expect((await user.get('/api/configuration')).text).toMatch(/"message_box_visible":true.*being moved/);

  await server.setReadOnly(user.account, false);
  expect((await user.put(url, { name: 'Renamed' })).status).toBe(200);
  expect((await user.get('/api/configuration')).text).toContain('"message_box_visible":false');
});

it('lets a read-only user without a history start the web client, and sign out', async () => {
  const { account } = await api.user('fay');
  await new ImportedTestServer(api.core, 'fay.example').setReadOnly(account, true);
  const { token, session } = await api.core.accounts.openSession(account);
  const browser = new InProcessBrowser((sent) => api.server.app.inject(sent));
  const current = await browser.send({ url: '/history/current_history_json', cookies: { galaxysession: token } });
  expect(current.json()).toMatchObject({ name: 'Unnamed history' });
  await api.core.accounts.signOut(session);
  expect(await api.core.accounts.sessionOf(token)).toBeUndefined();
});

it('still revokes access to a read-only account, and purges it', async () => {
  const { user, share, history } = await importUser('gia', { isReadOnly: true });
  await share({}, [reader.account]);
  await removeErasedAccountFromShares(api.core, reader.account);
  expect((await api.core.log.view(user.account)).get('history', history)?.sharedWith).toEqual({});
  await api.core.accounts.revokeAccess(user.account);
  expect((await user.get('/api/histories')).status).toBe(401);
  expect((await admin.delete(`/api/users/${user.account}`)).status).toBe(200);
  expect((await admin.delete(`/api/users/${user.account}?purge=true`)).status).toBe(200);
  expect((await api.core.log.view(user.account)).get('history', history)?.purged).toBe(true);
});

it('reads the histories of an account that has moved here only if it was imported', async () => {
  const [ordinary, { user }] = [await api.user('hana'), await importUser('ida')];
  await ordinary.post('/api/histories', { name: 'New' });
  const read = vi.spyOn(MaterialisedAccountView.prototype, 'importedUpdateTime');
  await api.core.log.adopted(ordinary.account);
  expect(read).not.toHaveBeenCalled();
  await api.core.log.adopted(user.account);
  expect(read).toHaveBeenCalled();
  read.mockRestore();
});
