/**
 * Initialises a node's or coordinator's data folder with its key, configuration file and identity. Fails if the folder
 * is already initialised or contains other files. An existing or supplied key is reused, so that a machine that lost
 * everything but its key keeps its identity.
 */
import { randomBytes } from 'node:crypto';
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import {
  assertNoUnexpectedFiles,
  DataFolder,
  type DataFolderKind,
  dataFolderErrors,
  makeFolder,
  writeDurably,
} from '../runtime/data-folder.js';
import { copyNodeKey, loadOrCreateNodeKey, type NodeKey, saveNodeKey } from './identity.js';

export const KEY_FILES: Record<DataFolderKind, string> = { node: 'node.key', coordinator: 'coordinator.key' };

export interface NewFolderConfig {
  /** The name and content of the configuration file. */
  name: string;
  text: string;
  defaults?: Record<string, unknown> | undefined;
}

export async function initFolder(
  kind: DataFolderKind,
  folder: string,
  config: NewFolderConfig,
  now: Date,
  /** Path of an existing key file to copy into the folder. */
  keyFile?: string,
  standby?: { key: NodeKey; roster: string },
): Promise<{ peerId: string; configFile: string; isKeyKnown: boolean }> {
  if (DataFolder.exists(folder)) throw dataFolderErrors('already-initialised', { folder, kind });
  // Allow the files that an interrupted `init` may have left.
  assertNoUnexpectedFiles(folder, [KEY_FILES[kind], config.name, 'folder.json'], kind);
  makeFolder(folder);
  // Write the key first and the identity last, so that an interrupted `init` does not look complete.
  const file = join(folder, KEY_FILES[kind]);
  if (keyFile !== undefined) await copyNodeKey(keyFile, file);
  if (standby !== undefined) await saveNodeKey(standby.key, file);
  const isKeyKnown = existsSync(file);
  const key = await loadOrCreateNodeKey(file);
  const configFile = join(folder, config.name);
  if (!existsSync(configFile)) writeDurably(folder, config.name, config.text);
  DataFolder.create(folder, {
    kind,
    peerId: key.peerId,
    storeId: randomBytes(16).toString('hex'),
    createdAt: now.toISOString(),
    ...(standby && { enrolment: standby.roster }),
    ...(config.defaults && { defaults: config.defaults }),
    ...(isKeyKnown && { fromKey: true }),
    ...(kind === 'node' ? { onTerminate: 'away' as const } : {}),
  });
  return { peerId: key.peerId, configFile, isKeyKnown };
}
