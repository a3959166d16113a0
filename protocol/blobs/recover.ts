/**
 * What a start finds: leftovers of a crash, files without a record, records without a file.
 *
 * A file without a record was never promised to anyone, but it may be the only copy (a job's output was renamed and
 * the process died before it was recorded), so it is hashed and taken in. What does not match its name is moved aside,
 * never deleted, unless it is empty: that is what a power cut leaves of a small file that was not recorded yet. A record without a file is reported and not served; the record stays.
 */
import { constants } from 'node:fs';
import { type FileHandle, open, readdir, rename, rm, stat } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { blake3 } from '../runtime/blake3.js';
import type { Clock } from '../runtime/clock.js';
import { isDomainError, reasonText } from '../runtime/errors.js';
import { syncPath } from '../runtime/folders.js';
import type { Logger } from '../runtime/logging/logger.js';
import { CHUNK_BYTES } from '../wire/limits.js';
import { type Backlog, NOT_REMADE } from './backlog.js';
import type { BlobFile, BlobId, Reinstated } from './blob.js';
import type { BlobIndex } from './blob-index.js';
import { describeSmall, encodeManifest, isBlobId, manifestId } from './manifest.js';
import { type Elsewhere, Shelf } from './shelf.js';

/** An unfinished fetch that nobody went on with. */
const PARTIAL_AGE_MAX_MS = 7 * 24 * 3_600_000;

export interface RecoverDeps {
  /** What has no file here is there. */
  offsite?: Elsewhere | undefined;
  index: BlobIndex;
  shelf: Shelf;
  backlog?: Pick<Backlog, 'recover'>;
  clock: Clock;
  log: Logger;
}

/** Returns the blobs without a file here. */
export async function recover(deps: RecoverDeps, folder: string): Promise<ReadonlySet<BlobId>> {
  for (const name of await readdir(join(folder, 'tmp'))) await rm(join(folder, 'tmp', name), { force: true });
  await deps.backlog?.recover();
  await dropStalePartials(deps, join(folder, 'partial'));
  return compareWithRecords(deps, folder);
}

async function dropStalePartials(deps: RecoverDeps, folder: string): Promise<void> {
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

async function compareWithRecords(deps: RecoverDeps, folder: string): Promise<ReadonlySet<BlobId>> {
  const missing = new Set(deps.index.ids());
  for (const fan of Shelf.fans()) {
    for (const name of await readdir(join(folder, fan))) {
      if (missing.delete(name) || deps.index.damage(name)?.reason === NOT_REMADE) continue;
      if (!isBlobId(name) || !name.endsWith(fan)) {
        deps.log.warn({ file: join(fan, name) }, 'a file that is no blob stands among the blobs and was left alone');
        continue;
      }
      await takeInOrMoveAside(deps, name);
    }
  }
  if (deps.offsite !== undefined) return missing;
  for (const id of missing) {
    deps.index.noteDamage({ id, size: deps.index.size(id) ?? 0, reason: 'its file is missing' });
  }
  if (missing.size > 0) {
    const [example] = missing;
    deps.log.error({ blobs: missing.size, example }, 'files of recorded blobs are missing; they are not served');
  }
  return missing;
}

async function takeInOrMoveAside(deps: RecoverDeps, id: BlobId): Promise<void> {
  const file = deps.shelf.path(id);
  let reason: string;
  try {
    const { size, manifest } = await hashFile(file);
    if (manifestId(manifest) === id) {
      // The process may have died before it synced them.
      await syncPath(file);
      await syncPath(dirname(file));
      await deps.offsite?.put({ blob: id, size }, file);
      await deps.index.record([{ blob: id, size, manifest }], deps.clock.now());
      deps.log.info({ blob: id, bytes: size }, 'a whole file without a record was taken in');
      return;
    }
    if (size === 0) return await rm(file);
    reason = 'its bytes do not match its name';
  } catch (error) {
    // Nobody was told that it is here; the next start looks again.
    if (isDomainError(error, 'blobs/bucket-away')) return;
    reason = reasonText(error);
  }
  deps.log.error({ blob: id, reason }, 'a file without a record was moved to the quarantine folder');
  await rename(file, deps.shelf.quarantinePath(id));
}

/** The file of a damaged blob is in the quarantine folder, or back in its place on a disk that was mounted late. */
export async function reinstate(deps: Pick<RecoverDeps, 'index' | 'shelf' | 'log'>, id: BlobId): Promise<Reinstated> {
  const { index, shelf, log } = deps;
  // While the store has its bytes, no file of it is known to be synced.
  const bytes = await index.row(id);
  if (bytes !== undefined) {
    await shelf.place({ ...describeSmall(bytes), bytes });
    log.info({ blob: id }, 'a small file was made again from the store');
    return 'whole';
  }
  let found: Reinstated = 'unreadable';
  for (const file of [shelf.path(id), shelf.quarantinePath(id)]) {
    const hashed = await hashFile(file).catch(() => undefined);
    if (hashed === undefined) continue;
    found = 'wrong';
    if (manifestId(hashed.manifest) !== id) continue;
    await shelf.place({ blob: id, file, ...hashed });
    log.info({ blob: id }, 'a file that was taken for damaged is whole and is served again');
    return 'whole';
  }
  return found;
}

export interface HashedFile {
  size: number;
  manifest: Uint8Array;
}

/** Reads a file once, a chunk at a time. Not through a symbolic link. */
export async function hashFile(path: string, signal?: AbortSignal): Promise<HashedFile> {
  const file = await open(path, constants.O_RDONLY | constants.O_NOFOLLOW);
  try {
    return await hashHandle(file, signal);
  } finally {
    await file.close();
  }
}

export async function hashHandle(file: FileHandle, signal?: AbortSignal): Promise<HashedFile> {
  return hashAll(file, (await file.stat()).size, signal);
}

export async function hashAll(
  file: Pick<BlobFile, 'read'>,
  expected: number,
  signal?: AbortSignal,
): Promise<HashedFile> {
  const buffer = new Uint8Array(Math.min(CHUNK_BYTES, Math.max(1, expected)));
  const hashes = new HashList();
  let size = 0;
  while (true) {
    signal?.throwIfAborted();
    const length = await readFully(file, buffer, size);
    if (length === 0) break;
    hashes.add(blake3(buffer.subarray(0, length)));
    size += length;
    if (length < CHUNK_BYTES) break;
  }
  return { size, manifest: encodeManifest(size, hashes.bytes()) };
}

/** Fills the buffer unless the file ends first; returns how much was read. */
export async function readFully(file: Pick<BlobFile, 'read'>, buffer: Uint8Array, position: number): Promise<number> {
  let done = 0;
  while (done < buffer.length) {
    const { bytesRead } = await file.read(buffer, done, buffer.length - done, position + done);
    if (bytesRead === 0) break;
    done += bytesRead;
  }
  return done;
}

/** Hashes one after the other in one growing array: 32 bytes each, where a list of arrays takes four times that. */
export class HashList {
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
