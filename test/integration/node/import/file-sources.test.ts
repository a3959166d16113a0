/** Tests that an import brings the old server's file sources and FTP folders. */
import { statSync } from 'node:fs';
import { expect, it } from 'vitest';
import { readFileSourceConf } from '../../../../node/app/file-source-catalog.js';
import { readTemplateFile } from '../../../../node/data/file-sources/own/template-file.js';
import { createSetupFixture } from '../../../fixtures/node/import/setup-fixture.js';
import { WEBDAV_TEMPLATE } from '../../../support/source-templates.js';

const NAMES = { id: '1', email: 'ada@example.org', username: 'ada' };
const toGalaxyYml = (settings: object) => JSON.stringify({ galaxy: settings });

it('brings the file, the import folders and the FTP folders, with the paths that Galaxy used', async () => {
  const { at, apply, readOptions } = await createSetupFixture({
    'old/config/galaxy.yml': toGalaxyYml({
      ...{ ftp_upload_dir: 'database/ftp', ftp_upload_dir_identifier: 'username', ftp_upload_site: 'ftp.example.org' },
      ...{ library_import_dir: '/srv/library', user_library_import_dir: '/srv/users' },
      file_sources: [{ type: 'posix', id: 'inline', root: '/srv/unused' }],
    }),
    'old/config/file_sources_conf.yml':
      '- {type: posix, id: runs, root: runs}\n- {type: ftp, id: f, host: f.test, passwd: 007}\n- {type: zenodo, id: z}',
  });
  const { findings } = await apply();
  const options = { ...readOptions(), dataFolder: at('node') };
  expect((await readFileSourceConf(options))?.sources.map(({ build }) => build(NAMES))).toMatchObject([
    { uriRoot: 'gxftp://', folder: at('old/database/ftp/ada') },
    { uriRoot: 'gximport://', folder: '/srv/library' },
    { uriRoot: 'gxuserimport://', folder: '/srv/users/ada@example.org' },
    { id: 'runs', folder: at('old/runs') },
    { connection: { password: '007' } },
    { id: 'z', problem: expect.any(String) },
  ]);
  expect(options['uploads.userFolderSite']).toBe('ftp.example.org');
  expect(statSync(options['uploads.fileSourcesConf'] ?? '').mode & 0o077).toBe(0);
  const ignored = findings.filter(({ rule }) => rule === 'source-ignored');
  expect(ignored.map(({ table }) => table)).toEqual(['ftp_upload_purge', 'file_sources_config_file']);
});

it.each([{ allow_user_creation: false }, { use_remote_user: true }])(
  'offers the sources of a server with %j only once registration is closed here too',
  async (closed) => {
    const { apply, config, readOptions } = await createSetupFixture({
      'old/config/galaxy.yml': toGalaxyYml({
        ...closed,
        file_sources: [{ type: 'posix', id: 'a', root: '/srv/a' }],
      }),
    });
    expect((await apply()).findings).toContainEqual(expect.objectContaining({ rule: 'source-withheld' }));
    expect(readOptions()['uploads.fileSourcesConf']).toBeNull();
    await config.set('allowRegistration', false);
    expect((await apply()).options).toContain('uploads.fileSourcesConf');
    expect((await readFileSourceConf(readOptions()))?.sources).toMatchObject([{ isForOwnUsers: true }]);
  },
);

it("does not adopt FTP folders that contain the node's data", async () => {
  const { apply, readOptions } = await createSetupFixture({
    'old/config/galaxy.yml': toGalaxyYml({ ftp_upload_dir: '..' }),
  });
  expect((await apply()).findings).toContainEqual(expect.objectContaining({ rule: 'setup-unreadable' }));
  expect(readOptions()['uploads.userFolder']).toBeNull();
});

it("brings the templates of users' own sources, which then work without the old server's code", async () => {
  const { apply, readOptions, removeOldServer } = await createSetupFixture({
    'old/config/file_source_templates.yml': '- include: lib/webdav.yml\n- include: lib/absent.yml',
    'old/lib/webdav.yml': JSON.stringify([WEBDAV_TEMPLATE]),
  });
  expect((await apply()).findings).toContainEqual(
    expect.objectContaining({ rule: 'setup-unreadable', detail: expect.stringContaining('absent.yml') }),
  );
  removeOldServer();
  expect(await readTemplateFile(readOptions()['uploads.fileSourceTemplates'] ?? '', {})).toMatchObject({
    templates: [{ definition: { id: 'webdav' } }],
    problems: [],
  });
});
