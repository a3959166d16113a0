/**
 * Raises the folder of a running program to format 4, once it may store something that 0.6.0 would misread. That format
 * has the rows of format 3, so there are no steps: it only makes 0.6.0 refuse the folder.
 * The order is that of any upgrade: copy the store, raise `folder.json`, raise the store's FORMAT. After a crash between
 * the last two, the next start raises the FORMAT (upgrade.ts).
 */
import { existsSync } from 'node:fs';
import type { Clock } from '../../clock.js';
import { type DataFolder, GATED_FORMAT_VERSION, UNGATED_FORMAT_VERSION } from '../../data-folder.js';
import type { Logger } from '../../logging/logger.js';
import { createOnlineRollbackCopy, findRollbackCopy } from './rollback-copy.js';
import { LEVELDB_FOLDER_NAME, readDatabaseFormatVersion, writeDatabaseFormatVersion } from './store-format.js';

/** The open release gate, as `folder.json` records it. */
export interface StoredReleaseGate {
  release: string;
  token?: string | undefined;
}

export interface GatedFormatDeps {
  /** The locked folder of the running program. Its `info` is updated. */
  folder: DataFolder;
  clock: Pick<Clock, 'now'>;
  logger: Logger;
}

/**
 * Raises the folder to format 4 and records `gate`; a folder of that format only gets the new `gate`. The store may be
 * open and in use. Calls must not overlap, and nothing that 0.6.0 would misread may be stored before one has resolved.
 * @throws `upgrade/no-copy-made`, `folder/unwritable`, `folder/no-space`. The call can then be repeated.
 */
export async function raiseToGatedFormat(deps: GatedFormatDeps, gate: StoredReleaseGate): Promise<void> {
  const { folder, clock, logger } = deps;
  const storeFolder = folder.file(LEVELDB_FOLDER_NAME);
  // An injected store is not in this folder.
  const hasStore = existsSync(folder.file(LEVELDB_FOLDER_NAME, 'CURRENT'));
  const { format, createdWith, releaseGate } = folder.info;
  const isRaising = format < GATED_FORMAT_VERSION;
  // A folder that no earlier release has run has no release to go back to.
  if (isRaising && hasStore && createdWith === undefined)
    await createOnlineRollbackCopy(folder, UNGATED_FORMAT_VERSION, clock.now());
  if (isRaising || releaseGate?.release !== gate.release || releaseGate.token !== gate.token)
    folder.setFormat(GATED_FORMAT_VERSION, { release: gate.release, token: gate.token });
  if (hasStore && readDatabaseFormatVersion(storeFolder) !== GATED_FORMAT_VERSION)
    writeDatabaseFormatVersion(storeFolder, GATED_FORMAT_VERSION);
  if (!isRaising) return;
  const copy = findRollbackCopy(folder, UNGATED_FORMAT_VERSION)?.path;
  const change = { folder: folder.path, from: format, to: GATED_FORMAT_VERSION, copy };
  logger.info(change, 'the data folder was upgraded; older versions will no longer open it');
}
