/** Tests the reading of Galaxy's file_sources_conf.yml. */
import { mkdirSync, mkdtempSync, realpathSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, expect, it } from 'vitest';
import { FileSourceCatalog } from '../../../../../node/data/file-sources/catalog.js';
import { parseAccessRule } from '../../../../../node/data/file-sources/configured/access-rule.js';
import {
  type FileSourceConfOptions,
  loadFileSourceConf,
} from '../../../../../node/data/file-sources/configured/conf-file.js';
import { parseFileSourceUri } from '../../../../../node/data/file-sources/file-sources.js';
import { AdminFiles } from '../../../../../node/formats/admin-files.js';

const root = realpathSync(mkdtempSync(join(tmpdir(), 'source-conf-')));
const file = join(root, 'config', 'file_sources_conf.yml');
mkdirSync(join(root, 'config'));
mkdirSync(join(root, 'node'));
afterAll(() => rmSync(root, { recursive: true }));

const NAMES = { id: '1', email: 'ada@example.org', username: 'ada' };

function load(text: string, more: Partial<FileSourceConfOptions> = {}, adminFiles?: AdminFiles) {
  const fixed = { file, userFolder: null, takenIds: [], ownPaths: [join(root, 'node')], areNamesClaimable: false };
  return loadFileSourceConf({ ...fixed, environment: { SECRET: 's3cret' }, ...more }, text, adminFiles);
}

async function buildOne(entry: string) {
  const { sources, problems } = await load(`- {id: a, ${entry}}`);
  expect(problems).toEqual([]);
  return sources[0]?.build(NAMES);
}

async function openCatalog(text: string, user: { roles?: string[]; groups?: string[]; isAdmin?: boolean }) {
  const membershipsOf = () => ({ roles: [], groups: [], isAdmin: false, ...user });
  return Object.assign(
    new FileSourceCatalog({ membershipsOf, standingOf: async () => 'known', places: undefined }, { sources: [] }),
    {
      conf: await load(text),
    },
  );
}

it.each([
  ['a', true],
  ['A', false],
  ['a and c', false],
  ['c or a AND b', true],
  ['a or b and c', true],
  ['(a or b) and c', false],
  ['not c and not not a', true],
  ['NOT (a or c)', false],
  ["'my lab' and x-1@y.z", true],
  ['android or notes', false],
])('evaluates the rule %s', (rule, expected) => {
  expect(parseAccessRule(rule)?.(['a', 'b', 'my lab', 'x-1@y.z'])).toBe(expected);
});

it('rejects what is not a rule', () => {
  const deep = `${'('.repeat(5000)}a${')'.repeat(5000)}`;
  for (const rule of [' ', 'a b', 'a,b', 'a or', 'not', '(a', 'a)', "'a", 'a | b', '"a"', '$a', deep])
    expect([rule, parseAccessRule(rule)]).toEqual([rule, undefined]);
});

it('translates each type', async () => {
  expect(await buildOne('type: posix, root: ../runs, writable: yes, prefer_links: true')).toMatchObject({
    ...{ folder: join(root, 'runs'), label: 'a', writable: true, linked: true },
  });
  expect(await buildOne('type: s3fs, bucket: open-data/NRT/, anon: true')).toMatchObject({
    ...{ bucket: 'https://open-data.s3.amazonaws.com', prefix: 'NRT/', accessKey: undefined, writable: false },
  });
  expect(
    await buildOne(
      'type: s3fs, bucket: b, endpoint_url: "http://s3.test:9000/", key: 007, secret: $environ.SECRET, client_kwargs: {region_name: r1}',
    ),
  ).toMatchObject({
    ...{ bucket: 'http://s3.test:9000/b', region: 'r1', accessKey: { id: '007', secret: 's3cret' } },
  });
  expect(
    await buildOne('type: webdav, base_url: "https://c.test", root: /remote.php/webdav, login: u, password: p\\$w'),
  ).toMatchObject({
    connection: { type: 'webdav', url: 'https://c.test/remote.php/webdav', user: 'u', password: 'p$w' },
  });
  expect(
    await buildOne('type: nextcloud, url: "https://c.test", login: u, password: p$w, disable_templating: true'),
  ).toMatchObject({
    connection: { url: 'https://c.test/remote.php/dav/files/u', password: 'p$w' },
  });
  expect(await buildOne('type: ftp, host: f.test/vol1/pub/, user: anonymous, passwd: ""')).toMatchObject({
    ...{ connection: { type: 'ftp', host: 'f.test', port: 21, user: 'anonymous' }, root: '/vol1/pub/' },
  });
  expect(
    await buildOne('type: ssh, host: s.test, port: 2222, user: u, passwd: p, path: /home/$user.username'),
  ).toMatchObject({
    ...{ connection: { type: 'sftp', port: 2222 }, root: '/home/ada', isPersonal: true, hasUserHost: false },
  });
  const fromEnvironment = `type: ftp, host: "$environ.get('UNSET', 'f.test')", passwd: "$environ['SECRET']"`;
  expect(await buildOne(fromEnvironment)).toMatchObject({ connection: { host: 'f.test', password: 's3cret' } });
  expect(await buildOne('type: dropbox, accessToken: t')).toMatchObject({
    connection: { type: 'rclone', options: { type: 'dropbox', token: '{"access_token":"t"}' } },
  });
  writeFileSync(join(root, 'config', 'rclone.conf'), '[x]\ntype = drive\n\n[lab]\ntype = b2\nkey = a=b\n');
  expect(
    await buildOne('type: rclone, config_file: rclone.conf, remote: lab, root: r, options: {hard_delete: true}'),
  ).toEqual(
    expect.objectContaining({
      connection: { type: 'rclone', options: { type: 'b2', key: 'a=b', hard_delete: 'true' } },
    }),
  );
});

it('checks the address of a host that depends on the user', async () => {
  const hasUserHost = async (url: string) => (await buildOne(`type: webdav, url: "${url}"`))?.hasUserHost;
  expect(await hasUserHost('https://$user.username/dav')).toBe(true);
  expect(await hasUserHost('https://dav.test$user.username')).toBe(true);
  expect(await hasUserHost('https://dav.test/$user.username')).toBe(false);
});

it('names what has no effect without quoting a value, and loads the rest', async () => {
  const text = [
    '- {type: zenodo, id: z, token: hunter2}',
    '- {type: ftp, id: f, host: f.test, timeout: 10}',
    '- {type: ftp, id: p, host: f.test, passwd: pa$hunter2}',
    '- {type: ftp, id: f, host: other.test}',
    '- {type: posix, id: d, root: /srv/d, delete_on_realize: true, enforce_symlink_security: true}',
    '- {type: ssh, id: e, host: s.test, user: u, passwd: $environ.UNSET}',
  ].join('\n');
  const { problems } = await load(text);
  expect(problems.map(({ line, level, message }) => [line, level, message]).sort()).toEqual([
    [1, 'note', expect.stringContaining('"zenodo" is not supported')],
    [2, 'note', 'Not supported and ignored: timeout.'],
    [3, 'error', expect.stringContaining('"passwd" has a placeholder')],
    [4, 'error', expect.stringContaining('same id')],
    [5, 'note', 'Not supported and ignored: delete_on_realize.'],
    [6, 'error', expect.stringContaining('UNSET')],
  ]);
  const sources = await (await openCatalog(text, {})).sourcesFor('1');
  expect(sources.filter(({ isHidden }) => !isHidden).map(({ id }) => id)).toEqual(['f', 'd']);
  expect(() => parseFileSourceUri(sources, 'gxfiles://z/a')).toThrow('does not support its settings');
  expect(JSON.stringify([problems, sources])).not.toContain('hunter2');
  for (const broken of ['- {passwd: "hunter2}', '- passwd: *hunter2', '- passwd: !hunter2 a', 'hunter2: a'])
    await expect(load(broken)).rejects.toThrow(/^(?!.*hunter2)The file sources in/s);
});

it('applies the rules for roles and groups, and closes a source whose rule cannot be read', async () => {
  const rules = [
    ...['requires_roles: r', 'requires_groups: g or h', 'requires_roles: r, requires_groups: not g'],
    ...['requires_roles: "r, s"', 'requires_groups: [g]', 'require_roles: r', 'requires_roles: not eve@example.org'],
    'requires_roles: null',
  ];
  const text = rules.map((rule, index) => `- {type: posix, id: s${index}, root: /srv/s, ${rule}}`).join('\n');
  const listUsable = async (user: Parameters<typeof openCatalog>[1], account: string | undefined) =>
    (await (await openCatalog(text, user)).sourcesFor(account)).flatMap((one) => ('problem' in one ? [] : one.id));
  expect(await listUsable({}, '1')).toEqual(['s7']);
  expect(await listUsable({ roles: ['r'] }, '1')).toEqual(['s0', 's2', 's7']);
  expect(await listUsable({ roles: ['r'], groups: ['g'] }, '1')).toEqual(['s0', 's1', 's7']);
  expect(await listUsable({ isAdmin: true }, '1')).toEqual(['s0', 's1', 's2', 's6', 's7']);
  expect(await listUsable({ isAdmin: true }, undefined)).toEqual(['s7']);
});

it("closes a folder that would expose the node's data or the file itself", async () => {
  symlinkSync(join(root, 'node'), join(root, 'link'));
  for (const folder of [
    '..',
    '.',
    '../node/blobs',
    '../link/new',
    '../$user.username',
    '/$user.username',
    '/srv/$user.id/..',
  ]) {
    const { problems, sources } = await load(`- {type: posix, id: a, root: "${folder}"}`);
    expect([folder, problems[0]?.level, sources[0]?.folder]).toEqual([folder, 'error', undefined]);
  }
  await expect(load('', { userFolder: join(root, 'node', 'ftp') })).rejects.toThrow('uploads.userFolder');
});

it('lists the folders and the files with secrets that jobs must not see', async () => {
  writeFileSync(join(root, 'config', 'other.conf'), '[lab]\ntype = sftp\nkey_file = /etc/k\n');
  const text =
    '- {type: posix, id: a, root: /srv/home/$user.username/in}\n- {type: rclone, id: b, config_file: other.conf, remote: lab}';
  expect((await openCatalog(text, {})).exposedFolders).toEqual(['/srv/home']);
  const closed = text.replace('remote: lab', 'remote: lab, require_roles: r');
  for (const one of [text, closed]) {
    const adminFiles = new AdminFiles();
    await load(one, {}, adminFiles);
    expect(adminFiles.paths).toEqual([file, join(root, 'config', 'other.conf'), '/etc/k']);
  }
});

it.each([
  'own-users-only: true',
  'ownUsersOnly: true',
  'only_own_users: true',
  'reqires_groups: g',
  'allowed_groups: lab',
  'requires_users: ada',
  'browseable: false',
])('closes only the source with the misspelt restriction %s', async (line) => {
  const { sources, problems } = await load(
    `- {type: posix, id: a, root: /srv/a, ${line}}\n- {type: posix, id: b, root: /srv/b, browseable: true}`,
  );
  expect(sources.map(({ isOpen }) => isOpen)).toEqual([false, true]);
  expect(problems).toContainEqual(
    expect.objectContaining({ level: 'error', message: expect.stringContaining(line.replace(/:.*/, '')) }),
  );
});

it("hides the folder of an entry that is left out, unless it contains the node's own", async () => {
  const text = `
- {type: posix, id: a, root: /srv/patients, require_roles: clinic}
- {type: posix, id: a, root: /srv/home/$user.username}
- {type: posix, id: b, root: /, writable: perhaps}
- {type: webdav, id: c, root: /srv/remote}`;
  expect((await openCatalog(text, {})).exposedFolders).toEqual(['/srv/patients', '/srv/home']);
});

it('offers an entry with preferences as a template whose host is checked', async () => {
  const { templates, sources } = await load(`
- type: webdav
  id: cloud
  url: \${user.preferences['cloud|url']}
  login: \${user.preferences['cloud|username']}
  password: \${user.user_vault.read_secret('preferences/cloud/password')}
- type: webdav
  id: leaky
  url: \${user.preferences['cloud|url']}
  password: fixed`);
  expect(sources).toMatchObject([{ identity: { id: 'leaky' }, problem: expect.any(String) }]);
  const [template] = templates;
  expect(template).toMatchObject({ hasUserHost: true, definition: { secrets: [{ label: 'password' }] } });
  const variables = { p_cloud_url: 'https://c.test', p_cloud_username: 'ada' };
  expect(template?.render({ variables, secrets: { p_cloud_password: 'p' }, user: NAMES }).texts).toMatchObject({
    ...{ url: 'https://c.test', login: 'ada', password: 'p' },
  });
});

it('warns if a folder is named after something that anyone can register', async () => {
  const entry = (field: string) => `- {type: posix, id: a, root: '/srv/a/\${user.${field}}'}`;
  const { problems } = await load(entry('username'), { areNamesClaimable: true });
  expect(problems).toMatchObject([{ level: 'warning', message: expect.stringContaining('allowRegistration') }]);
  expect((await load(entry('email'), { areNamesClaimable: true })).problems).toEqual([]);
});

it('warns of an open folder that contains those of users', async () => {
  const { problems } = await load('- {type: posix, id: a, root: /srv}', { userFolder: '/srv/incoming' });
  expect(problems).toMatchObject([{ line: 1, message: expect.stringContaining('the folder of each user') }]);
});

it('lets no entry without an id hide the others', async () => {
  const catalog = await openCatalog('- {type: drs}\n-\n- {type: posix, id: a, root: /srv/a}', {});
  expect(parseFileSourceUri(await catalog.sourcesFor('1', ['gxfiles://a/b']), 'gxfiles://a/b').source.id).toBe('a');
});

it.each([
  ['type: webdav, url: "https://a.test", base_url: "https://b.test"', 'url'],
  ['type: s3fs, bucket: b, anon: true, key: k, secret: s', 'key, secret'],
  ['type: posix, root: /srv/$user.id, prefer_links: true', 'prefer_links'],
])('names the keys that others override in %s', async (entry, keys) => {
  expect((await load(`- {id: a, ${entry}}`)).problems).toMatchObject([
    { message: expect.stringContaining(`: ${keys}.`) },
  ]);
});

it("translates Google Drive and OneDrive into rclone's settings", async () => {
  const token = expect.stringMatching(/"refresh_token":"r","expiry":"2000-/);
  expect(await buildOne('type: googledrive, token: t, refresh_token: r, token_uri: u, client_id: c')).toMatchObject({
    connection: { options: { type: 'drive', token, token_url: 'u', client_id: 'c' } },
  });
  expect(
    await buildOne('type: onedrive, refresh_token: r, drive_id: d, drive_type: business, root: A/B'),
  ).toMatchObject({
    ...{ root: 'A/B', connection: { options: { type: 'onedrive', token, drive_id: 'd', drive_type: 'business' } } },
  });
});

it('reads the first of several YAML documents, and warns of the others', async () => {
  const { sources, problems } = await load(
    '- {id: a, type: posix, root: /srv/a}\n---\n- {id: b, type: posix, root: /srv/b}',
  );
  expect(sources.map(({ identity }) => identity.id)).toEqual(['a']);
  expect(problems).toMatchObject([{ line: 2, message: expect.stringContaining('is ignored') }]);
});
