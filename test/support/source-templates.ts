/** Templates of users' own file sources, in the format of Galaxy's file_source_templates.yml. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { stringify } from 'yaml';

const WRITABLE = { writable: { type: 'boolean', label: 'Writable?' } };

export const WEBDAV_TEMPLATE = {
  id: 'webdav',
  name: 'WebDAV',
  description: 'Any WebDAV server, such as Nextcloud.',
  variables: {
    url: { type: 'string', label: 'Server' },
    root: { type: 'string', label: 'Path' },
    login: { type: 'string', label: 'User name' },
    ...WRITABLE,
  },
  secrets: { password: { label: 'Password' } },
  configuration: {
    type: 'webdav',
    url: '{{ variables.url }}',
    root: '{{ variables.root }}',
    login: '{{ variables.login }}',
    password: '{{ secrets.password }}',
    writable: '{{ variables.writable }}',
  },
};

/** Returns the file's path, for the option `uploads.fileSourceTemplates`. */
export function writeTemplates(folder: string, ...templates: object[]): string {
  const file = join(folder, 'file_source_templates.yml');
  writeFileSync(file, stringify(templates));
  return file;
}

/** Writes the template `folder`, which needs no value and no server. */
export function writeFolderTemplate(folder: string, root = join(folder, 'files')): string {
  const configuration = { type: 'posix', root, writable: '{{ variables.writable }}' };
  return writeTemplates(folder, { id: 'folder', variables: WRITABLE, configuration });
}
