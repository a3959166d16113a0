/** Selects the entries that a listing shows. No I/O. */
import { posix } from 'node:path';
import { isArrivingName } from './arriving-files.js';
import type { FileSourceEntry, FileSourceListing, FileSourceListOptions } from './file-sources.js';
import { isPartialName } from './source-paths.js';

/** Whether a listing with these options shows a file or folder of this name. */
export function isListedName(name: string, isFolder: boolean, options: FileSourceListOptions): boolean {
  if (isPartialName(name) || (!isFolder && !options.includesArriving && isArrivingName(name))) return false;
  return name.toLowerCase().includes(options.query?.toLowerCase() ?? '');
}

export function selectListingPage(
  entries: readonly FileSourceEntry[],
  options: FileSourceListOptions,
): FileSourceListing {
  const { offset, limit } = options;
  const fitting = entries
    .filter(({ path, isFolder }) => isListedName(posix.basename(path), isFolder, options))
    .sort((a, b) => (a.path < b.path ? -1 : 1));
  return { entries: fitting.slice(offset, offset + limit), total: fitting.length };
}
