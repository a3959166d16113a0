/**
 * Everything that can be done with a file source of any type: folder, bucket or remote server. Callers get the
 * dependencies from `getFileSourceDeps`. Besides the errors named below, each function can throw `file-sources/` +
 * `bad-path`, `down`, `slow`, `credentials-rejected`, `access-denied`, `host-rejected`, `host-key-changed`,
 * `needs-rclone` or `failed`. `isRetryableSourceError` tells whether another attempt can help.
 */
import type { UrlDownloadOptions } from '../../remote/download.js';
import { fileSourceErrors } from '../../remote/errors.js';
import type {
  BucketFileSource,
  FileSource,
  FileSourceListing,
  FileSourceListOptions,
  FileSourceLocation,
} from './file-sources.js';
import { createLocalFolder, FolderWriter } from './folder-writer.js';
import type { FileSourceContent, FileSourceDeps } from './source-access.js';
import { listFolder, streamFileFromFolderSource } from './source-folder.js';
import { checkSourcePath, getPartialName, getTransferKey } from './source-paths.js';
import { listBucket, readFromBucket } from './source-store.js';
import { FileSourceWrite, type FileSourceWriteOptions, type WrittenSourceFile } from './source-write.js';
import { TransferRecord } from './transfer-record.js';

export { forgetHostKeys } from './host-keys.js';
export {
  type FileSourceContent,
  type FileSourceDeps,
  getFileSourceDeps,
  isRetryableSourceError,
} from './source-access.js';
export type { FileSourceWriteOptions, WrittenSourceFile };

/**
 * Lists one page of the entries under a path in a file source.
 * @throws `file-sources/not-there`, `file-sources/unreadable`, `file-sources/too-many`
 */
export async function listFileSource(
  deps: FileSourceDeps,
  { source, path }: FileSourceLocation,
  options: FileSourceListOptions,
): Promise<FileSourceListing> {
  if ('folder' in source) return listFolder({ source, path }, options);
  return listBucket(deps, { source: source as BucketFileSource, path }, options);
}

/**
 * Streams a file from a file source.
 * @throws `file-sources/not-there`, `file-sources/unreadable`, and the plain `Error`s of `download`
 */
export async function* readFromFileSource(
  deps: FileSourceDeps,
  { source, path }: FileSourceLocation,
  options: Omit<UrlDownloadOptions, 'privateHosts'>,
): AsyncGenerator<Buffer> {
  if ('folder' in source) yield* streamFileFromFolderSource({ source, path }, options);
  else yield* readFromBucket(deps, { source: source as BucketFileSource, path }, options);
}

/**
 * Writes a file, and creates missing folders above it. The file gets its name only when it is complete, and never
 * replaces another. A repeat with the same `transferId` removes its own leftover, or returns the file that it finished.
 * @throws `file-sources/read-only`, `file-sources/exists`, `file-sources/full`, and the errors of the content's stream
 */
export async function writeToFileSource(
  deps: FileSourceDeps,
  location: FileSourceLocation,
  content: FileSourceContent,
  options: FileSourceWriteOptions,
): Promise<WrittenSourceFile> {
  checkWritable(location);
  const { source } = location;
  const transferKey = getTransferKey(options.transferId, location);
  const record = new TransferRecord(deps, transferKey);
  if (!('folder' in source)) throw fileSourceErrors('read-only', { label: source.label });
  const writer = new FolderWriter(source, getPartialName(transferKey));
  return new FileSourceWrite({ ...deps, writer, record }, location, options).run(content);
}

/**
 * Creates a folder and its parents. An existing folder is not an error.
 * @throws `file-sources/read-only`, `file-sources/full`
 */
export async function createFileSourceFolder(_deps: FileSourceDeps, location: FileSourceLocation): Promise<void> {
  checkWritable(location);
  const { source, path } = location;
  if (!('folder' in source)) throw fileSourceErrors('read-only', { label: source.label });
  await createLocalFolder(source, path);
}

/**
 * Checks that a source's root can be listed with its credentials. It changes nothing in the source. For SFTP it returns
 * the server's key in the form of `connection.hostKey`, so that the caller can store it with the source.
 * @throws `file-sources/not-there`, `file-sources/unreadable`
 */
export async function checkFileSource(deps: FileSourceDeps, source: FileSource): Promise<{ hostKey?: string }> {
  await listFileSource(deps, { source, path: '' }, { recursive: false, offset: 0, limit: 1 });
  return {};
}

/**
 * Checks, without contacting the source, that a location can be the target of a write.
 * @throws `file-sources/read-only`, `file-sources/bad-path`
 */
export function checkWritable(location: FileSourceLocation): void {
  if (!location.source.writable) throw fileSourceErrors('read-only', { label: location.source.label });
  checkSourcePath(location, 'write');
}
