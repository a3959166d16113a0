/** The file access of data tables. It is synchronous, because forms and templates read tables while they are built. */
import { readFileSync, type Stats, statSync } from 'node:fs';

export interface TableDisk {
  /** Returns undefined for a missing file, and throws if the file cannot be examined. */
  stat(path: string): Pick<Stats, 'mtimeMs' | 'size' | 'ino'> | undefined;
  read(path: string): Buffer;
  /** A number that changes when files may have appeared or vanished. */
  version?(): number;
}

export const DIRECT_TABLE_DISK: TableDisk = {
  // Avoid exceptions, which cost several times the `stat`: every job checks these files, and most are absent.
  stat: (path) => statSync(path, { throwIfNoEntry: false }),
  read: (path) => readFileSync(path),
};

export function formatFileStamp(found: ReturnType<TableDisk['stat']>): string {
  return found === undefined ? '' : `${found.mtimeMs}:${found.size}:${found.ino}`;
}

/** Returns a text that changes with the file, which is empty if the file cannot be found. */
export function getFileStamp(disk: TableDisk, path: string): string {
  try {
    return formatFileStamp(disk.stat(path));
  } catch {
    return '';
  }
}
