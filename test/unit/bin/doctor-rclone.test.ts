import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { checkRclone } from '../../../bin/doctor/rclone.js';
import { readNodeOptions } from '../../../bin/node-commands/program.js';
import { createTestFolder } from '../../fixtures/node/data/source-client.js';

it('asks for rclone only if a source needs it, and for a current one only if users add servers', async () => {
  const folder = createTestFolder();
  const file = join(folder, 'file_sources_conf.yml');
  const { options } = readNodeOptions({ data: createTestFolder(), set: [`uploads.fileSourcesConf=${file}`] });
  writeFileSync(file, `- {type: posix, id: disk, root: ${createTestFolder()}}`);
  expect(await checkRclone(options, folder)).toBeUndefined();
  writeFileSync(file, '- {type: webdav, id: cloud, url: "https://cloud.example.org"}');
  expect(await checkRclone(options, folder)).toMatchObject({
    level: 'failed',
    found: expect.stringContaining('cloud'),
  });
  writeFileSync(join(folder, 'rclone'), '#!/bin/sh\necho "  --timeout Duration"\n', { mode: 0o755 });
  expect(await checkRclone(options, folder)).toMatchObject({ level: 'ok' });
  const withTemplates = { ...options, 'uploads.fileSourceTemplates': 'templates.yml' };
  expect(await checkRclone(withTemplates, folder)).toMatchObject({ level: 'warning' });
});
