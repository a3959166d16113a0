/** The names under which Galaxy stores files, relative to an object store's folder or bucket. */
import { readUuid } from '../records/document-rows.js';
import type { GalaxyRow } from '../source/database.js';
import type { FileKeyColumn } from './store-config.js';

/** Returns the part of a file's name that identifies its row. A row without a UUID is always stored by its id. */
export function getFileKey(row: GalaxyRow, storeBy: FileKeyColumn): string {
  return (storeBy === 'uuid' ? readUuid(row.uuid) : undefined) ?? String(row.id);
}

/** Returns the nested folders that hold the file with this key. */
export function getKeyFolder(key: string): string {
  if (key.includes('-')) return [...key.slice(0, 3)].join('/');
  if (key.length < 4) return '000';
  // A number that already has whole groups of three digits still gets a group of zeros.
  const thousands = key.slice(0, -3).padStart(3 * Math.floor(key.length / 3), '0');
  return thousands.replace(/(\d{3})(?=\d)/g, '$1/');
}

/** Whether a path inside an object store is a dataset's file or one of its extra files. */
export function isDatasetFilePath(path: string): boolean {
  return /(^|\/)dataset_[0-9a-f-]+(\.dat$|_files\/)/.test(path);
}

/** Whether a relative path names something below its folder, in the only way that it can be written. */
export function isPlainRelativePath(path: string): boolean {
  return !path.includes('\0') && path.split('/').every((part) => !['', '.', '..'].includes(part));
}
