import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { parseGalaxyDatabaseUrl } from '../../../../../node/import/source/database-url.js';
import {
  type GalaxyServerOverrides,
  readGalaxyServerSettings,
} from '../../../../../node/import/source/server-settings.js';

let root: string;
beforeEach(() => {
  root = mkdtempSync(join(tmpdir(), 'galaxy-settings-'));
});
afterEach(() => rmSync(root, { recursive: true }));

function write(path: string, text = ''): string {
  mkdirSync(dirname(join(root, path)), { recursive: true });
  writeFileSync(join(root, path), text);
  return join(root, path);
}
const read = (lines: string[], overrides?: GalaxyServerOverrides) =>
  readGalaxyServerSettings(write('config/galaxy.yml', ['galaxy:', ...lines].join('\n  ')), overrides);

describe('galaxy.yml', () => {
  it("has Galaxy's defaults when it is empty", async () => {
    const settings = await read([]);
    expect(settings).toMatchObject({
      root,
      databaseUrl: `sqlite:///${root}/database/universe.sqlite`,
      installDatabaseUrl: `sqlite:///${root}/database/universe.sqlite`,
      idSecret: 'USING THE DEFAULT IS NOT SECURE!',
      hosts: [],
      requiresSignIn: false,
    });
    expect(['file_path', 'conda_prefix', 'shed_tool_config_file', 'tool_config_file'].flatMap(settings.paths)).toEqual([
      `${root}/database/objects`,
      `${root}/database/dependencies/_conda`,
      `${root}/config/shed_tool_conf.xml`,
      `${root}/lib/galaxy/config/sample/tool_conf.xml.sample`,
    ]);
    expect(settings.value('object_store_store_by')).toBe('uuid');
  });

  it('has the defaults of a packaged Galaxy if data_dir has its folders, and no source tree is found', async () => {
    const readPaths = async () =>
      ['shed_tool_config_file', 'tool_data_path'].flatMap((await read(['data_dir: state'])).paths);
    write('state/config/integrated_tool_panel.xml');
    expect(await readPaths()).toEqual([`${root}/state/config/shed_tool_conf.xml`, `${root}/state/tool-data`]);
    write('lib/galaxy/version.py');
    expect(await readPaths()).toEqual([`${root}/config/shed_tool_conf.xml`, `${root}/tool-data`]);
  });

  it("finds a packaged Galaxy's own tools in the environment that Gravity or the administrator names", async () => {
    const code = `${root}/env/lib/python3.12/site-packages/galaxy`;
    write('env/lib/python3.12/site-packages/galaxy/config/sample/tool_conf.xml.sample');
    const expected = [`${code}/tools/bundled`, `${code}/config/sample/tool_conf.xml.sample`];
    const stated = await read([], { virtualenv: `${root}/env` });
    const found = await readGalaxyServerSettings(write('config/galaxy.yml', 'gravity: {virtualenv: env}\ngalaxy: {}'));
    for (const { paths } of [stated, found]) expect(['tool_path', 'tool_config_file'].flatMap(paths)).toEqual(expected);
    await expect(read([], { virtualenv: root })).rejects.toMatchObject({ code: 'galaxy-source/no-packages' });
  });

  it('prefers the folder of older releases, whose files are named by id', async () => {
    write('database/files/000/dataset_1.dat');
    const settings = await read([]);
    expect(settings.paths('file_path')).toEqual([`${root}/database/files`]);
    expect(settings.value('object_store_store_by')).toBe('id');
  });

  it('resolves each path from its own folder, or from the root if only that has it', async () => {
    write('old/tools.xml');
    const settings = await read([
      'data_dir: /data',
      'managed_config_dir: var',
      'file_path: database/datasets',
      'tool_config_file: config/a.xml, old/tools.xml,/b.xml',
      'tool_dependency_dir: none',
      'database_connection: sqlite:///./db/g.sqlite?isolation_level=IMMEDIATE',
    ]);
    const names = ['file_path', 'tool_config_file', 'shed_tool_config_file', 'conda_prefix'];
    expect(names.flatMap(settings.paths)).toEqual([
      '/data/datasets',
      `${root}/config/a.xml`,
      `${root}/old/tools.xml`,
      '/b.xml',
      `${root}/var/shed_tool_conf.xml`,
    ]);
    expect(settings.databaseUrl).toBe(`sqlite:///${root}/db/g.sqlite`);
  });

  it('finds the root beside the folder of configuration, or where Gravity starts Galaxy', async () => {
    write('server/lib/galaxy/version.py');
    expect((await read([])).root).toBe(`${root}/server`);
    const file = write('config/galaxy.yml', 'gravity: {galaxy_root: /srv/galaxy}\ngalaxy: {}');
    expect((await readGalaxyServerSettings(file, { paths: [['/srv', '/mnt']] })).root).toBe('/mnt/galaxy');
    expect((await readGalaxyServerSettings(file, { root: '/opt/g' })).root).toBe('/opt/g');
  });

  it('relocates by the longest whole folder, once, and still names files as before', async () => {
    const paths = [
      ['/data', '/data/old'],
      ['/data/objects/', '/mnt/store'],
    ] as const;
    const settings = await read(['file_path: /data/objects'], { paths });
    expect(settings.paths('file_path')).toEqual(['/mnt/store']);
    expect(settings.value('object_store_store_by')).toBe('uuid');
    expect(['/data/a', '/data/old/a', '/database/a'].map(settings.relocate)).toEqual([
      '/data/old/a',
      '/data/old/a',
      '/database/a',
    ]);
  });

  it.each(['12345678901234567890123456789012', '1234567e12345', 'ab#c'])('keeps the secret %s', async (secret) => {
    expect((await read(['id_secret: earlier', `id_secret: ${secret}`])).idSecret).toBe(secret);
  });

  it.each(['require_login: yes', 'require_login: "True"', 'use_remote_user: true', 'single_user: a@example.org'])(
    'requires a sign-in with %s',
    async (line) => expect((await read([line])).requiresSignIn).toBe(true),
  );

  it('lists the stated and the configured hosts, without loopback', async () => {
    const lines = [
      'galaxy_external_url: https://Galaxy.example.org/g',
      'galaxy_infrastructure_url: http://localhost:80',
    ];
    expect((await read(lines, { hosts: ['OLD.example.org:8080'] })).hosts).toEqual([
      'old.example.org',
      'galaxy.example.org',
    ]);
  });

  it('takes another database for both uses, but no password from a command', async () => {
    const lines = ['database_connection: postgresql://g:secret@old/g'];
    const databaseUrl = 'postgresql://g@new/g';
    expect(await read(lines, { databaseUrl })).toMatchObject({ databaseUrl, installDatabaseUrl: databaseUrl });
    for (const url of ['postgresql://g:secret@new/g', 'postgresql://new/g?password=secret'])
      await expect(read(lines, { databaseUrl: url })).rejects.toThrow(/^(?!.*secret).*password/);
  });

  it('is rejected without quoting it', async () => {
    await expect(read(['id_secret: hush: hush'])).rejects.toThrow(/^(?!.*hush).*line 2 is not valid YAML/s);
    await expect(readGalaxyServerSettings(write('job_conf.yml', 'runners: {}'))).rejects.toThrow('no section "galaxy"');
    await expect(readGalaxyServerSettings(root)).rejects.toMatchObject({ code: 'galaxy-source/bad-configuration' });
  });
});

describe('a database URL', () => {
  it.each([
    ['postgresql:///galaxy?host=/var/run/postgresql', { dbname: 'galaxy', host: '/var/run/postgresql' }],
    [
      'postgres://u@[::1]:6432/g?sslmode=require',
      { user: 'u', host: '::1', port: '6432', dbname: 'g', sslmode: 'require' },
    ],
    ['postgresql:///g?host=a:1&host=b', { dbname: 'g', host: 'a,b', port: '1,' }],
    ['postgresql:///g?host=a,::1&port=1,2', { dbname: 'g', host: 'a,::1', port: '1,2' }],
    ['postgresql+psycopg2://u:a#/?%40%:b@db/g', { user: 'u', password: 'a#/?@%:b', host: 'db', dbname: 'g' }],
  ])('%s is read as SQLAlchemy reads it', (url, parameters) => {
    expect(parseGalaxyDatabaseUrl(url)).toEqual({ system: 'postgres', parameters });
  });

  it.each(['mysql://u:secret@db/g', 'sqlite://', 'sqlite:///:memory:', 'secret'])('%s is rejected', (url) => {
    expect(() => parseGalaxyDatabaseUrl(url)).toThrow(/^(?!.*secret).*cannot be used/);
  });
});
