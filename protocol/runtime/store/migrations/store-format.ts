/**
 * The store's own word on its format: the file FORMAT beside LevelDB's files. Rejected: a row, because reading one means
 * opening the database, which rewrites files of a store that may then be refused.
 */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { DataFolder, FOLDER_FORMAT, folderErrors, makeFolder, writeDurably } from '../../data-folder.js';
import type { Formats } from './migration.js';

export const STORE = 'store';
const FORMAT = 'FORMAT';

/** Undefined: it does not say, as no store of format 1 does. Error: `folder/damaged`. */
export function storeFormat(storeFolder: string): number | undefined {
  const file = join(storeFolder, FORMAT);
  let text: string;
  try {
    text = readFileSync(file, 'latin1');
  } catch (cause) {
    const { code, message } = cause as NodeJS.ErrnoException;
    if (code === 'ENOENT' || code === 'ENOTDIR') return undefined;
    throw folderErrors('damaged', { file, reason: message }, { cause });
  }
  if (!/^[1-9]\d{0,8}\n?$/.test(text)) throw folderErrors('damaged', { file, reason: 'it holds no number' });
  return Number(text);
}

export function writeStoreFormat(storeFolder: string, format: number): void {
  makeFolder(storeFolder);
  writeDurably(storeFolder, FORMAT, `${format}\n`);
}

/** As they are on the disk at this moment. Errors: `folder/newer`, `folder/damaged`. */
export function formatsOf(folder: DataFolder): Formats {
  const { format } = DataFolder.open(folder.path, folder.info.kind).info;
  const store = storeFormat(folder.file(STORE)) ?? format;
  if (store > FOLDER_FORMAT) {
    throw folderErrors('newer', { folder: folder.file(STORE), found: store, format: FOLDER_FORMAT });
  }
  return { folder: format, store };
}
