/** Selects the entries that a listing shows. No I/O. */
import { posix } from 'node:path';
import { isArrivingFile, isArrivingName } from './arriving-files.js';
import type { FileSourceEntry, FileSourceListing, FileSourceListOptions } from './file-sources.js';
import { isPartialName } from './source-paths.js';

/** Whether a listing with these options shows a file or folder of this name. */
export function isListedName(
  name: string,
  isFolder: boolean,
  options: FileSourceListOptions,
  isArriving = !isFolder && isArrivingName(name),
): boolean {
  if (isPartialName(name) || (isArriving && !options.includesArriving)) return false;
  return name.toLowerCase().includes(options.query?.toLowerCase() ?? '');
}

export function selectListingPage(
  entries: readonly FileSourceEntry[],
  options: FileSourceListOptions,
  now: number,
): FileSourceListing {
  const { offset, limit } = options;
  const fitting = entries
    .map((entry): FileSourceEntry => {
      const isArriving = !entry.isFolder && isArrivingFile(posix.basename(entry.path), entry.changedAt.getTime(), now);
      return isArriving ? { ...entry, isArriving } : entry;
    })
    .filter(({ path, isFolder, isArriving = false }) =>
      isListedName(posix.basename(path), isFolder, options, isArriving),
    )
    .sort((a, b) => (a.path < b.path ? -1 : 1));
  return { entries: fitting.slice(offset, offset + limit), total: fitting.length };
}
