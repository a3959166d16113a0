/**
 * Startup recovery of the blob store: removes temporary files, and reconciles a bucket's cache with the records.
 * Other folders are reconciled in the background (folder-comparison.ts).
 * An unrecorded file may be the only copy (a crash between renaming and recording a job's output), so it is verified
 * and indexed. If it does not match its id it is quarantined, or deleted if it is empty, as an unrecorded small file is
 * after a power failure. A record without a file is retained and reported, but not served.
 */

import { constants } from 'node:fs';
import { type FileHandle, open, readdir, rename, rm, stat } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { blake3 } from '../runtime/blake3.js';
import type { Clock } from '../runtime/clock.js';
import { getErrorMessage, isDomainError } from '../runtime/errors.js';
import { fsyncPath } from '../runtime/folders.js';
import type { Logger } from '../runtime/logging/logger.js';
import { BLOB_CHUNK_BYTES } from '../wire/limits.js';
import { BLOB_RECREATE_FAILED_REASON } from './backlog.js';
import type { BlobId, BlobReadHandle, BlobRecheckResult } from './blob.js';
import { BlobCommitter, type RemoteBlobStorage } from './blob-committer.js';
import type { BlobIndex } from './blob-index.js';
import { computeBlobId, encodeBlobManifest, hashSmallBlob, isBlobId } from './manifest.js';

/** Age after which an abandoned partial fetch is deleted. */
export const PARTIAL_AGE_MAX_MS = 7 * 24 * 3_600_000;

export interface BlobStoreCrashRecoveryDeps {
  /** The bucket, which has the blobs without a local file. */
  offsite: RemoteBlobStorage;
  index: BlobIndex;
  shelf: BlobCommitter;
  clock: Clock;
  log: Logger;
}

type CleaningDeps = Pick<BlobStoreCrashRecoveryDeps, 'index' | 'clock'>;

/** Deletes temporary files, and the partial fetches that are old or no longer needed. */
export async function cleanWorkFolders(deps: CleaningDeps, folder: string): Promise<void> {
  for (const name of await readdir(join(folder, 'tmp'))) await rm(join(folder, 'tmp', name), { force: true });
  await dropStalePartials(deps, join(folder, 'partial'));
}

/** Lists the data files of the partial fetches in a folder that are not in use, oldest first. */
export async function listIdlePartials(
  root: string,
  isInUse: (id: BlobId) => boolean,
  changedBefore = Number.POSITIVE_INFINITY,
): Promise<string[]> {
  const folder = join(root, 'partial');
  const idle: { file: string; mtimeMs: number }[] = [];
  for (const name of await readdir(folder)) {
    if (!name.endsWith('.data') || isInUse(name.slice(0, -'.data'.length))) continue;
    const { mtimeMs } = await stat(join(folder, name));
    if (mtimeMs < changedBefore) idle.push({ file: join(folder, name), mtimeMs });
  }
  return idle.sort((a, b) => a.mtimeMs - b.mtimeMs).map(({ file }) => file);
}

async function dropStalePartials(deps: CleaningDeps, folder: string): Promise<void> {
  const names = new Set(await readdir(folder));
  for (const name of names) {
    const file = join(folder, name);
    if (name.endsWith('.chunks')) {
      if (!names.has(name.replace(/\.chunks$/, '.data'))) await rm(file, { force: true });
      continue;
    }
    const { mtimeMs } = await stat(file);
    const isDone = deps.index.has(name.replace(/\.data$/, ''));
    if (!isDone && deps.clock.now() - mtimeMs < PARTIAL_AGE_MAX_MS) continue;
    await rm(file, { force: true });
    await rm(file.replace(/\.data$/, '.chunks'), { force: true });
  }
}

/** Returns the recorded blobs that have a file in the folder, after recording the intact files that had no record. */
export async function listLocalBlobs(deps: BlobStoreCrashRecoveryDeps, folder: string): Promise<BlobId[]> {
  const local: BlobId[] = [];
  for (const subfolder of BlobCommitter.fans()) {
    for (const name of await readdir(join(folder, subfolder))) {
      if (deps.index.damage(name)?.reason === BLOB_RECREATE_FAILED_REASON) continue;
      if (!isBlobId(name) || !name.endsWith(subfolder)) {
        deps.log.warn({ file: join(subfolder, name) }, 'ignoring an unexpected file in the blob folder');
        continue;
      }
      if (!deps.index.has(name)) await indexOrQuarantine(deps, name);
      if (deps.index.has(name)) local.push(name);
    }
  }
  return local;
}

async function indexOrQuarantine(deps: BlobStoreCrashRecoveryDeps, id: BlobId): Promise<void> {
  const file = deps.shelf.path(id);
  let reason: string;
  try {
    const { size, manifest } = await hashFile(file);
    if (computeBlobId(manifest) === id) {
      // The process may have crashed before syncing the file and its folder.
      await fsyncPath(file);
      await fsyncPath(dirname(file));
      await deps.offsite.put({ blob: id, size }, file);
      await deps.index.record([{ blob: id, size, manifest }], deps.clock.now());
      deps.log.info({ blob: id, bytes: size }, 'indexed an intact blob file that had no record');
      return;
    }
    if (size === 0) return await rm(file);
    reason = 'its content does not match its hash';
  } catch (error) {
    // If the bucket is unavailable, leave this unrecorded file for the next start. No caller was told that it is
    // stored.
    if (isDomainError(error, 'blobs/bucket-away')) return;
    reason = getErrorMessage(error);
  }
  deps.log.error({ blob: id, reason }, 'quarantined an invalid blob file that had no record');
  await rename(file, deps.shelf.quarantinePath(id));
}

/**
 * Restores a blob marked as damaged if an intact copy exists: in the store, in quarantine, or on a disk that was
 * mounted late.
 */
export async function restoreBlobIfIntact(
  deps: Pick<BlobStoreCrashRecoveryDeps, 'index' | 'shelf' | 'log'>,
  id: BlobId,
): Promise<BlobRecheckResult> {
  const { index, shelf, log } = deps;
  // A small blob's content stays in the key-value store until its file is fsynced. If it is still there, recreate the
  // file from it.
  const bytes = await index.row(id);
  if (bytes !== undefined) {
    await shelf.place({ ...hashSmallBlob(bytes), bytes });
    log.info({ blob: id }, 'recreated a small blob file from the store');
    return 'whole';
  }
  let found: BlobRecheckResult = 'unreadable';
  for (const file of shelf.listPossiblePaths(id)) {
    const hashed = await hashFile(file).catch(() => undefined);
    if (hashed === undefined) continue;
    found = 'wrong';
    if (computeBlobId(hashed.manifest) !== id) continue;
    await shelf.place({ blob: id, file, ...hashed });
    log.info({ blob: id }, 'restored a blob that was marked as damaged but is intact');
    return 'whole';
  }
  return found;
}

export interface HashedFile {
  size: number;
  manifest: Uint8Array;
}

/** Computes a file's manifest, one chunk at a time. Does not follow a symbolic link. */
export async function hashFile(path: string, signal?: AbortSignal): Promise<HashedFile> {
  const file = await open(path, constants.O_RDONLY | constants.O_NOFOLLOW);
  try {
    return await hashFileHandle(file, signal);
  } finally {
    await file.close();
  }
}

export async function hashFileHandle(file: FileHandle, signal?: AbortSignal): Promise<HashedFile> {
  return hashBlobContent(file, (await file.stat()).size, signal);
}

export async function hashBlobContent(
  file: Pick<BlobReadHandle, 'read'>,
  expected: number,
  signal?: AbortSignal,
): Promise<HashedFile> {
  const buffer = new Uint8Array(Math.min(BLOB_CHUNK_BYTES, Math.max(1, expected)));
  const hashes = new PackedHashBuffer();
  let size = 0;
  while (true) {
    signal?.throwIfAborted();
    const length = await readFully(file, buffer, size);
    if (length === 0) break;
    hashes.add(blake3(buffer.subarray(0, length)));
    size += length;
    if (length < BLOB_CHUNK_BYTES) break;
  }
  return { size, manifest: encodeBlobManifest(size, hashes.bytes()) };
}

/** Fills the buffer unless the file ends first; returns how much was read. */
export async function readFully(
  file: Pick<BlobReadHandle, 'read'>,
  buffer: Uint8Array,
  position: number,
): Promise<number> {
  let done = 0;
  while (done < buffer.length) {
    const { bytesRead } = await file.read(buffer, done, buffer.length - done, position + done);
    if (bytesRead === 0) break;
    done += bytesRead;
  }
  return done;
}

/** A growable buffer of concatenated 32-byte hashes. It needs a quarter of the memory of separate arrays. */
export class PackedHashBuffer {
  private buffer = new Uint8Array(32 * 4);
  private length = 0;

  add(hash: Uint8Array): void {
    if (this.length + hash.length > this.buffer.length) {
      const larger = new Uint8Array(this.buffer.length * 2);
      larger.set(this.buffer);
      this.buffer = larger;
    }
    this.buffer.set(hash, this.length);
    this.length += hash.length;
  }

  bytes(): Uint8Array {
    return this.buffer.subarray(0, this.length);
  }
}
