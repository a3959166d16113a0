/** Lists and reads file sources of either type: folder or bucket. */
import type { Clock } from '../../../protocol/runtime/clock.js';
import type { DownloadDeps, DownloadOptions } from '../../remote/download.js';
import type { FolderSource, ListOptions, SourceListing, SourcePlace, StoreSource } from './file-sources.js';
import { listFolder, readFromFolder } from './source-folder.js';
import { listStore, readFromStore } from './source-store.js';

/**
 * Lists one page of the entries under a path in a file source.
 * @throws `file-sources/not-there`, `file-sources/unreadable`, `file-sources/too-many`
 */
export function listSource(
  deps: { clock: Clock },
  location: SourcePlace,
  options: ListOptions,
): Promise<SourceListing> {
  return isFolder(location)
    ? listFolder(location, options)
    : listStore(deps, location as SourcePlace<StoreSource>, options);
}

/**
 * Streams a file from a file source.
 * @throws `file-sources/not-there`, `file-sources/unreadable`, and the plain `Error`s of `download`
 */
export function readSource(
  deps: DownloadDeps,
  location: SourcePlace,
  options: Omit<DownloadOptions, 'privateHosts'>,
): AsyncGenerator<Buffer> {
  return isFolder(location)
    ? readFromFolder(location, options)
    : readFromStore(deps, location as SourcePlace<StoreSource>, options);
}

function isFolder(location: SourcePlace): location is SourcePlace<FolderSource> {
  return 'folder' in location.source;
}
