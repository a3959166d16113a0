/**
 * The store's format version, in a FORMAT file next to LevelDB's files. It is not a row, because opening the database
 * would modify a store that might then be rejected.
 */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import {
  DATA_FOLDER_FORMAT_VERSION,
  DataFolder,
  dataFolderErrors,
  makeFolder,
  writeDurably,
} from '../../data-folder.js';
import type { DataFormatVersions } from './migration.js';

export const LEVELDB_FOLDER_NAME = 'store';
const FORMAT = 'FORMAT';

/**
 * Reads the store's format version. Undefined if there is no FORMAT file, as in format 1.
 * @throws `folder/damaged`
 */
export function readDatabaseFormatVersion(storeFolder: string): number | undefined {
  const file = join(storeFolder, FORMAT);
  let text: string;
  try {
    text = readFileSync(file, 'latin1');
  } catch (cause) {
    const { code, message } = cause as NodeJS.ErrnoException;
    if (code === 'ENOENT' || code === 'ENOTDIR') return undefined;
    throw dataFolderErrors('damaged', { file, reason: message }, { cause });
  }
  if (!/^[1-9]\d{0,8}\n?$/.test(text))
    throw dataFolderErrors('damaged', { file, reason: 'it does not contain a format number' });
  return Number(text);
}

export function writeDatabaseFormatVersion(storeFolder: string, format: number): void {
  makeFolder(storeFolder);
  writeDurably(storeFolder, FORMAT, `${format}\n`);
}

/**
 * Reads the current format versions of the folder and its store from disk.
 * @throws `folder/newer`, `folder/damaged`
 */
export function readFormatVersions(folder: DataFolder): DataFormatVersions {
  const { format } = DataFolder.open(folder.path, folder.info.kind).info;
  const store = readDatabaseFormatVersion(folder.file(LEVELDB_FOLDER_NAME)) ?? format;
  if (store > DATA_FOLDER_FORMAT_VERSION) {
    throw dataFolderErrors('newer', {
      folder: folder.file(LEVELDB_FOLDER_NAME),
      found: store,
      format: DATA_FOLDER_FORMAT_VERSION,
    });
  }
  return { folder: format, store };
}
