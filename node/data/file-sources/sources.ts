/**
 * Everything that can be done with a file source of any type: folder, bucket or remote server. Callers get the
 * dependencies from `getFileSourceDeps`. Besides the errors named below, each function can throw `file-sources/` +
 * `bad-path`, `down`, `slow`, `credentials-rejected`, `access-denied`, `host-rejected`, `host-key-changed`,
 * `needs-rclone` or `failed`. `isRetryableSourceError` tells whether another attempt can help.
 */

import { systemRandom } from '../../../protocol/runtime/random.js';
import { raceWithAbortSignal } from '../../../protocol/runtime/waiting/deadline.js';
import { fileSourceErrors } from '../../remote/errors.js';
import { BucketWriter, createBucketFolder, statBucketObject } from './bucket-writer.js';
import {
  type FileSource,
  type FileSourceListing,
  type FileSourceListOptions,
  type FileSourceLocation,
  formatFileSourceUri,
} from './file-sources.js';
import { createLocalFolder, FolderWriter } from './folder-writer.js';
import { IdleDeadline } from './idle-deadline.js';
import { selectListingPage } from './listing-page.js';
import type { FileSourceContent, FileSourceDeps, FileSourceReadOptions, FileSourceWriter } from './source-access.js';
import { listFolder, statFileSourcePath, streamFileFromFolderSource } from './source-folder.js';
import { checkSourcePath, createPartialName, getTransferKey } from './source-paths.js';
import { listBucket, readFromBucket } from './source-store.js';
import { FileSourceWrite, type FileSourceWriteOptions, type WrittenSourceFile } from './source-write.js';
import { TransferRecord } from './transfer-record.js';

export { eraseHostKeys, forgetHostKeys } from './host-keys.js';
export {
  type FileSourceContent,
  type FileSourceDeps,
  getFileSourceDeps,
  isRetryableSourceError,
} from './source-access.js';
export type { FileSourceWriteOptions, WrittenSourceFile };

const STEP_MS = 60_000;

/**
 * Lists one page of the entries under a path in a file source.
 * @throws `file-sources/not-there`, `file-sources/unreadable`, `file-sources/too-many`
 */
export async function listFileSource(
  deps: FileSourceDeps,
  { source, path }: FileSourceLocation,
  options: FileSourceListOptions,
): Promise<FileSourceListing> {
  if ('folder' in source) return listFolder({ source, path }, options, undefined, deps.clock.now());
  checkSourcePath({ source, path }, 'read');
  if ('bucket' in source) return listBucket(deps, { source, path }, options);
  const { listRemoteFolder } = await import('./rclone/rclone-reader.js');
  return selectListingPage(await listRemoteFolder(deps, { source, path }, options), options, deps.clock.now());
}

/**
 * Streams a file from a file source. The stream fails unless all its bytes belong to one version of the file.
 * @throws `file-sources/not-there`, `file-sources/unreadable`, `file-sources/changed`, and the plain `Error`s of `download`
 */
export async function* readFromFileSource(
  deps: FileSourceDeps,
  { source, path }: FileSourceLocation,
  options: FileSourceReadOptions,
): AsyncGenerator<Buffer> {
  if ('folder' in source) return yield* streamFileFromFolderSource({ source, path }, options, deps.clock);
  checkSourcePath({ source, path }, 'read');
  if ('bucket' in source) return yield* readFromBucket(deps, { source, path }, options);
  const { readRemoteFile } = await import('./rclone/rclone-reader.js');
  yield* readRemoteFile(deps, { source, path }, options);
}

/**
 * Writes a file, and creates missing folders above it. The file gets its name only when it is complete, and never
 * replaces another. A repeat with the same `transferId` removes its own leftover, or returns the file that it finished.
 * @throws `file-sources/read-only`, `file-sources/exists`, `file-sources/full`, `file-sources/too-large`,
 * and the errors of the content's stream
 */
export async function writeToFileSource(
  deps: FileSourceDeps,
  location: FileSourceLocation,
  content: FileSourceContent,
  options: FileSourceWriteOptions,
): Promise<WrittenSourceFile> {
  checkWritable(location);
  const record = new TransferRecord(deps, getTransferKey(options.transferId, location));
  const partialName = (await record.read())?.partialName ?? createPartialName(systemRandom);
  const writer = await createWriter(deps, location.source, record, partialName);
  return new FileSourceWrite({ ...deps, writer, record }, location, { ...options, partialName }).run(content);
}

/**
 * Creates a folder and its parents. An existing folder is not an error.
 * @throws `file-sources/read-only`, `file-sources/full`
 */
export async function createFileSourceFolder(deps: FileSourceDeps, location: FileSourceLocation): Promise<void> {
  checkWritable(location);
  const { source, path } = location;
  const { createRemoteFolder } = await import('./rclone/rclone-writer.js');
  await runStep(deps, location, (signal) => {
    if ('folder' in source) return createLocalFolder(source, path);
    if ('bucket' in source) return createBucketFolder(deps, { source, path }, signal);
    return createRemoteFolder(deps, { source, path }, signal);
  });
}

/**
 * Checks that a source's root can be listed with its credentials. It changes nothing in the source. For SFTP it returns
 * the server's key in the form of `connection.hostKey`, so that the caller can store it with the source.
 * @throws `file-sources/not-there`, `file-sources/unreadable`
 */
export async function checkFileSource(deps: FileSourceDeps, source: FileSource): Promise<{ hostKey?: string }> {
  const root = { source, path: '' };
  return runStep(deps, root, async (signal) => {
    if ('connection' in source) {
      const { checkRemoteSource } = await import('./rclone/rclone-reader.js');
      return checkRemoteSource(deps, source, signal);
    }
    if ('folder' in source) await statFileSourcePath({ source, path: '' });
    else await statBucketObject(deps, { source, path: '' }, signal);
    return {};
  });
}

/**
 * Checks, without contacting the source, that a location can be the target of a write.
 * @throws `file-sources/read-only`, `file-sources/bad-path`
 */
export function checkWritable(location: FileSourceLocation): void {
  if (!location.source.writable) throw fileSourceErrors('read-only', { label: location.source.label });
  checkSourcePath(location, 'write');
}

async function createWriter(
  deps: FileSourceDeps,
  source: FileSource,
  record: TransferRecord,
  partialName: string,
): Promise<FileSourceWriter> {
  if ('folder' in source) return new FolderWriter(source, partialName);
  if ('bucket' in source) return new BucketWriter(deps, source, record);
  const { RcloneWriter } = await import('./rclone/rclone-writer.js');
  return new RcloneWriter(deps, source, partialName);
}

/** Gives a deadline to a step that a request waits for. */
async function runStep<T>(
  { clock, idleMs = STEP_MS }: FileSourceDeps,
  { source, path }: FileSourceLocation,
  step: (signal: AbortSignal) => Promise<T>,
): Promise<T> {
  const deadline = new IdleDeadline(clock, { idleMs, uri: formatFileSourceUri(source, path) });
  return raceWithAbortSignal(step(deadline.signal), deadline.signal).finally(() => deadline.close());
}
