/** Lists and reads file sources of either type: folder or bucket. */
import type { Clock } from '../../../protocol/runtime/clock.js';
import type { UrlDownloadDeps, UrlDownloadOptions } from '../../remote/download.js';
import type {
  BucketFileSource,
  FileSourceListing,
  FileSourceListOptions,
  FileSourceLocation,
  FolderFileSource,
} from './file-sources.js';
import { listFolder, streamFileFromFolderSource } from './source-folder.js';
import { listBucket, readFromBucket } from './source-store.js';

/**
 * Lists one page of the entries under a path in a file source.
 * @throws `file-sources/not-there`, `file-sources/unreadable`, `file-sources/too-many`
 */
export function listFileSource(
  deps: { clock: Clock },
  location: FileSourceLocation,
  options: FileSourceListOptions,
): Promise<FileSourceListing> {
  return isFolder(location)
    ? listFolder(location, options)
    : listBucket(deps, location as FileSourceLocation<BucketFileSource>, options);
}

/**
 * Streams a file from a file source.
 * @throws `file-sources/not-there`, `file-sources/unreadable`, and the plain `Error`s of `download`
 */
export function readFromFileSource(
  deps: UrlDownloadDeps,
  location: FileSourceLocation,
  options: Omit<UrlDownloadOptions, 'privateHosts'>,
): AsyncGenerator<Buffer> {
  return isFolder(location)
    ? streamFileFromFolderSource(location, options)
    : readFromBucket(deps, location as FileSourceLocation<BucketFileSource>, options);
}

function isFolder(location: FileSourceLocation): location is FileSourceLocation<FolderFileSource> {
  return 'folder' in location.source;
}
