/** Tests that a source which is named after its user never leads to another user's files. */
import {
  existsSync,
  mkdirSync,
  mkdtempSync,
  realpathSync,
  renameSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished, vi } from 'vitest';
import { FileSourceCatalog } from '../../../../../node/data/file-sources/catalog.js';
import { loadFileSourceConf } from '../../../../../node/data/file-sources/configured/conf-file.js';
import {
  type CurrentUserNames,
  SourceNameRegistry,
} from '../../../../../node/data/file-sources/configured/name-registry.js';
import { PersonalSources } from '../../../../../node/data/file-sources/configured/personal-sources.js';
import { type FolderFileSource, parseFileSourceUri } from '../../../../../node/data/file-sources/file-sources.js';
import { listFolder } from '../../../../../node/data/file-sources/source-folder.js';
import { systemClock } from '../../../../../protocol/runtime/clock.js';
import { silentLogger } from '../../../../../protocol/runtime/logging/logger.js';
import { levelStoreFactory } from '../../../../../protocol/runtime/store/store.js';

async function openCatalog(folderName = '$user.username', text = '') {
  const root = realpathSync(mkdtempSync(join(tmpdir(), 'personal-')));
  const store = await levelStoreFactory.open(join(root, 'store'));
  onTestFinished(() => store.close().then(() => rmSync(root, { recursive: true })));
  const users: Record<string, CurrentUserNames> = {};
  const personal = new PersonalSources({
    registry: new SourceNameRegistry(store),
    currentNames: async (account) => users[account],
    isOwnUser: (account) => account !== 'guest',
    ...{ clock: systemClock, logger: silentLogger },
  });
  const membershipsOf = () => ({ roles: [], groups: [], isAdmin: false });
  const catalog = new FileSourceCatalog(
    { membershipsOf, personal, standingOf: async () => 'known', places: undefined },
    { sources: [] },
  );
  const base = join(root, 'incoming');
  const fixed = { takenIds: [], ownPaths: [], areNamesClaimable: false, environment: {} };
  catalog.conf = await loadFileSourceConf(
    { ...fixed, file: join(root, 'conf.yml'), userFolder: `${base}/${folderName}` },
    text,
  );
  const open = async (account: string) =>
    parseFileSourceUri(await catalog.sourcesFor(account), 'gxftp://').source as FolderFileSource;
  return { base, users, catalog, personal, open, folderOf: async (account: string) => (await open(account)).folder };
}

it('keeps a folder with its first owner through renames, until an administrator assigns it', async () => {
  const { base, users, personal, folderOf } = await openCatalog();
  users.a = { username: 'ada' };
  expect(await folderOf('a')).toBe(join(base, 'ada'));
  mkdirSync(join(base, 'bob'));
  users.a = { username: 'bob' };
  users.e = { username: 'ADA' };
  expect(await folderOf('a')).toBe(join(base, 'ada'));
  await expect(folderOf('e')).rejects.toThrow('belong to another account');

  users.e = { username: 'ada' };
  await personal.reassign('e');
  expect([await folderOf('e'), await folderOf('a')]).toEqual([join(base, 'ada'), join(base, 'bob')]);
  await personal.erase('a', []);
  expect(existsSync(join(base, 'ada'))).toBe(true);
});

it("gives no folder for an unsafe or unconfirmed name, to a visitor, or to another institution's user", async () => {
  const { users, catalog, folderOf } = await openCatalog();
  for (const username of ['..', '.', '.ssh', 'a/../b', '%61da', 'ada.', 'a\\b']) {
    users[username] = { username };
    await expect(folderOf(username)).rejects.toThrow('cannot be the name of a folder');
  }
  Object.assign(users, { guest: { username: 'ada' }, doubtful: {} });
  await expect(folderOf('guest')).rejects.toThrow("another institution's server");
  await expect(folderOf('doubtful')).rejects.toThrow('has not been confirmed');
  await expect(folderOf('visitor')).rejects.toThrow('registered account');
  expect(await catalog.sourcesFor(undefined)).toEqual([]);
});

it('rejects a folder that is a link, also if it becomes one after the check', async () => {
  const { base, users, open } = await openCatalog('$user.username/galaxy');
  Object.assign(users, { a: { username: 'ada' }, e: { username: 'eve' } });
  const [ada, eve] = [await open('a'), await open('e')];
  rmSync(eve.folder, { recursive: true });
  symlinkSync(ada.folder, eve.folder);
  await expect(open('e')).rejects.toThrow('is a link');
  await expect(listFolder({ source: eve, path: '' }, { recursive: false, offset: 0, limit: 1 })).rejects.toThrow(
    'not found',
  );
  rmSync(base, { recursive: true });
  await expect(open('a')).rejects.toThrow('disk that stores your folder is missing');
});

it('erases only a folder that the node created, and frees a name only if nothing is left under it', async () => {
  const { base, users, catalog, folderOf } = await openCatalog();
  mkdirSync(join(base, 'bob'), { recursive: true });
  Object.assign(users, { a: { username: 'ada' }, b: { username: 'bob' } });
  for (const account of ['a', 'b']) {
    writeFileSync(join(await folderOf(account), 'file'), '');
    await catalog.erase(account);
  }
  expect([existsSync(join(base, 'ada')), existsSync(join(base, 'bob', 'file'))]).toEqual([false, true]);
  Object.assign(users, { c: { username: 'ada' }, d: { username: 'bob' } });
  expect(await folderOf('c')).toBe(join(base, 'ada'));
  await expect(folderOf('d')).rejects.toThrow('belong to another account');
});

it('keeps a name taken if its disk is away during the erasure', async () => {
  const { base, users, catalog, folderOf } = await openCatalog();
  users.a = { username: 'ada' };
  expect(statSync(await folderOf('a')).mode & 0o777).toBe(0o770);
  renameSync(base, `${base}-away`);
  await catalog.erase('a');
  renameSync(`${base}-away`, base);
  users.b = { username: 'ada' };
  await expect(folderOf('b')).rejects.toThrow('belong to another account');
});

it("keeps another institution's user out of sources that only exclude others, or are for own users", async () => {
  const text = ['', 'requires_groups: not students', 'own_users_only: true'].map(
    (rule, index) => `- {type: posix, id: s${index}, root: /srv/s${index}, ${rule}}`,
  );
  const { catalog } = await openCatalog('$user.id', text.join('\n'));
  const list = async (account: string) => (await catalog.sourcesFor(account)).map(({ id }) => id).slice(1);
  expect([await list('a'), await list('guest')]).toEqual([['s0', 's1', 's2'], ['s0']]);
});

it("matches a private role only by an own user's first address", async () => {
  const { users, catalog } = await openCatalog(
    '$user.id',
    '- {type: posix, id: p, root: /srv/p, requires_roles: ada@example.org}',
  );
  const has = async (account: string) => (await catalog.sourcesFor(account, ['gxfiles://p'])).length === 1;
  Object.assign(users, {
    a: { email: 'ada@example.org' },
    guest: { email: 'ada@example.org' },
    e: { email: 'e@example.org' },
  });
  expect([await has('guest'), await has('a'), await has('e')]).toEqual([false, true, false]);
  users.e = { email: 'ada@example.org' };
  expect(await has('e')).toBe(false);
});

it("searches no further user's folder on a disk that hangs, until the disk has responded", async () => {
  const { base, catalog, personal } = await openCatalog('$user.id');
  const list = (account: string) => personal.listFilledFolders(account, catalog.conf.sources);
  // The first deadline passes before any disk can respond.
  const after = vi.spyOn(systemClock, 'after').mockImplementationOnce((_ms, run) => {
    queueMicrotask(run);
    return () => {};
  });
  onTestFinished(() => after.mockRestore());
  expect([await list('a'), await list('b')]).toEqual([[join(base, 'a')], [join(base, 'b')]]);
  await expect.poll(() => list('b')).toEqual([]);
});
