/** Finds the web clients that earlier releases downloaded into a data folder. Only a downgrade would use them again. */
import { existsSync } from 'node:fs';
import { readdir } from 'node:fs/promises';
import { join } from 'node:path';
import { compareVersions } from '../../../protocol/wire/versions.js';
import { CLIENTS_FOLDER_NAME, WEB_CLIENT_PACKAGE } from './client-asset.js';
import { MANIFEST } from './pinned-package.js';

export async function listOldWebClients(dataFolder: string): Promise<string[]> {
  const parent = join(dataFolder, CLIENTS_FOLDER_NAME);
  const names = existsSync(parent) ? await readdir(parent) : [];
  return (
    names
      .filter((name) => /^\d+\.\d+\.\d+$/.test(name) && compareVersions(name, WEB_CLIENT_PACKAGE.version) < 0)
      .map((name) => join(parent, name))
      // A folder without a manifest is the operator's.
      .filter((folder) => existsSync(join(folder, MANIFEST)))
  );
}
