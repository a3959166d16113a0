/** Lists and reads a file source, whatever it is. */
import type { Clock } from '../../../protocol/runtime/clock.js';
import type { DownloadDeps, DownloadOptions } from '../../remote/download.js';
import type { FolderSource, ListOptions, SourceListing, SourcePlace, StoreSource } from './file-sources.js';
import { listFolder, readFromFolder } from './source-folder.js';
import { listStore, readFromStore } from './source-store.js';

/** Errors: `file-sources/not-there`, `file-sources/unreadable`, `file-sources/too-many`. */
export function listSource(deps: { clock: Clock }, place: SourcePlace, options: ListOptions): Promise<SourceListing> {
  return isFolder(place) ? listFolder(place, options) : listStore(deps, place as SourcePlace<StoreSource>, options);
}

/** Errors: `file-sources/not-there`, `file-sources/unreadable`, and plain ones, as of a download. */
export function readSource(
  deps: DownloadDeps,
  place: SourcePlace,
  options: Omit<DownloadOptions, 'privateHosts'>,
): AsyncGenerator<Buffer> {
  return isFolder(place)
    ? readFromFolder(place, options)
    : readFromStore(deps, place as SourcePlace<StoreSource>, options);
}

function isFolder(place: SourcePlace): place is SourcePlace<FolderSource> {
  return 'folder' in place.source;
}
