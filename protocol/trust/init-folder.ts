/**
 * Makes a new data folder for a node or a coordinator: its key, its configuration file, its identity. Refuses to touch a
 * folder that holds one already, or other files. A key that is there, or that is given, is kept: whoever lost everything but the key
 * goes on as who it was.
 */
import { randomBytes } from 'node:crypto';
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import {
  DataFolder,
  type FolderKind,
  folderErrors,
  makeFolder,
  refuseForeign,
  writeDurably,
} from '../runtime/data-folder.js';
import { copyNodeKey, type NodeKey, openNodeKey, saveNodeKey } from './identity.js';

export const KEY_FILES: Record<FolderKind, string> = { node: 'node.key', coordinator: 'coordinator.key' };

export async function initFolder(
  kind: FolderKind,
  folder: string,
  config: { name: string; text: string },
  now: Date,
  /** File of a key to be copied here. */
  keyFile?: string,
  standby?: { key: NodeKey; roster: string },
): Promise<{ peerId: string; configFile: string; isKeyKnown: boolean }> {
  if (DataFolder.exists(folder)) throw folderErrors('already-initialised', { folder, kind });
  // What an interrupted init left is taken up.
  refuseForeign(folder, [KEY_FILES[kind], config.name, 'folder.json'], kind);
  makeFolder(folder);
  // The key first and the identity last: an interrupted init is not taken for a finished one.
  const file = join(folder, KEY_FILES[kind]);
  if (keyFile !== undefined) await copyNodeKey(keyFile, file);
  if (standby !== undefined) await saveNodeKey(standby.key, file);
  const isKeyKnown = existsSync(file);
  const key = await openNodeKey(file);
  const configFile = join(folder, config.name);
  if (!existsSync(configFile)) writeDurably(folder, config.name, config.text);
  DataFolder.create(folder, {
    kind,
    peerId: key.peerId,
    storeId: randomBytes(16).toString('hex'),
    createdAt: now.toISOString(),
    ...(standby && { enrolment: standby.roster }),
    ...(isKeyKnown && { fromKey: true }),
    ...(kind === 'node' ? { onTerminate: 'away' as const } : {}),
  });
  return { peerId: key.peerId, configFile, isKeyKnown };
}
