/** Searches and pages a listing that a server has returned whole. No I/O. */
import { posix } from 'node:path';
import type { FileSourceEntry, FileSourceListing, FileSourceListOptions } from './file-sources.js';
import { isPartialName } from './source-paths.js';

export function selectListingPage(
  entries: readonly FileSourceEntry[],
  { query = '', offset, limit }: FileSourceListOptions,
): FileSourceListing {
  const isShown = (name: string) => !isPartialName(name) && name.toLowerCase().includes(query.toLowerCase());
  const fitting = entries
    .filter(({ path }) => isShown(posix.basename(path)))
    .sort((a, b) => (a.path < b.path ? -1 : 1));
  return { entries: fitting.slice(offset, offset + limit), total: fitting.length };
}
