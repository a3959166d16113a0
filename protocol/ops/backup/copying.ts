/** File I/O for backups and restores. Content is hashed as it is copied, then fsynced and read back. */
import { constants } from 'node:fs';
import { open } from 'node:fs/promises';
import type { BlobRef } from '../../blobs/blob.js';
import { splitIntoChunks } from '../../blobs/chunker.js';
import { type DiskOperations, getErrnoCode } from '../../blobs/disk.js';
import { computeBlobId, encodeBlobManifest } from '../../blobs/manifest.js';
import { hashFile, PackedHashBuffer, readFully } from '../../blobs/recover.js';
import { blake3 } from '../../runtime/blake3.js';
import type { Clock } from '../../runtime/clock.js';
import { describeError } from '../../runtime/errors.js';
import type { Random } from '../../runtime/random.js';

export interface BackupDeps {
  clock: Clock;
  random: Random;
  disk: Pick<DiskOperations, 'write' | 'freeBytes'>;
  signal: AbortSignal;
  /** Reports the bytes processed in the phase `doing`. A total of 0 means unknown. */
  progress: (doing: string, done: number, total: number) => void;
}

/** A damaged or missing item, described for the operator. */
export interface DamagedBackupItem {
  what: string;
  reason: string;
}

/** Thrown when a source file cannot be read, to distinguish that from a write failure at the destination. */
export class BackupSourceFileReadError extends Error {
  readonly errno: string | undefined;

  constructor(
    readonly file: string,
    cause: unknown,
  ) {
    super(getErrnoCode(cause) === 'ENOENT' ? 'the file is missing' : describeError(cause), { cause });
    this.errno = getErrnoCode(cause);
  }

  /** Whether the file is missing or corrupt, as opposed to inaccessible because of permissions. */
  get isDamage(): boolean {
    return ['ENOENT', 'EIO', 'EBADMSG', 'EUCLEAN', 'EISDIR', 'ELOOP'].includes(this.errno ?? '');
  }
}

export const BACKUP_CHECKSUM_MISMATCH_REASON = 'the content does not match its checksum';

export function isCausedByFullDisk(error: unknown): boolean {
  for (let inner = error; inner instanceof Error; inner = inner.cause) {
    if (/ENOSPC|EDQUOT|no space left|disk quota/i.test(`${getErrnoCode(inner)} ${inner.message}`)) return true;
  }
  return false;
}

/**
 * Reads a file in chunks up to its size when opened, without following a symbolic link. With `reusesBuffer`, each
 * chunk overwrites the one before.
 * @throws `BackupSourceFileReadError`
 */
export async function* readFileInPieces(
  file: string,
  pieceBytes: number,
  { reusesBuffer = false } = {},
): AsyncGenerator<Buffer, void, undefined> {
  const failed = (cause: unknown): never => {
    throw new BackupSourceFileReadError(file, cause);
  };
  const handle = await open(file, constants.O_RDONLY | constants.O_NOFOLLOW | constants.O_NONBLOCK).catch(failed);
  try {
    const { size } = await handle.stat().catch(failed);
    const shared = reusesBuffer ? Buffer.allocUnsafe(Math.min(pieceBytes, size)) : undefined;
    for (let at = 0; at < size; at += pieceBytes) {
      const piece = shared?.subarray(0, size - at) ?? Buffer.allocUnsafe(Math.min(pieceBytes, size - at));
      const length = await readFully(handle, piece, at).catch(failed);
      if (length > 0) yield piece.subarray(0, length);
      if (length < piece.length) return;
    }
  } finally {
    await handle.close();
  }
}

/** Reads content into memory. Returns undefined if it has more than `bytesMax` bytes. */
export async function collectBytes(content: AsyncIterable<Uint8Array>, bytesMax: number): Promise<Buffer | undefined> {
  const parts: Buffer[] = [];
  let size = 0;
  for await (const part of content) {
    size += part.length;
    if (size > bytesMax) return undefined;
    parts.push(Buffer.from(part));
  }
  return parts.length === 1 ? parts[0] : Buffer.concat(parts);
}

export function tryParseJsonBytes(bytes: Uint8Array): unknown {
  try {
    return JSON.parse(Buffer.from(bytes).toString('utf8'));
  } catch {
    return undefined;
  }
}

/** Creates a file and syncs it to disk before resolving. */
export async function writeSynced(
  { disk, signal }: Pick<BackupDeps, 'disk' | 'signal'>,
  file: string,
  content: AsyncIterable<Uint8Array> | Iterable<Uint8Array>,
  mode = 0o600,
): Promise<void> {
  const handle = await open(file, 'wx', mode);
  try {
    let at = 0;
    for await (const part of content) {
      signal.throwIfAborted();
      await disk.write(handle, part, at);
      at += part.length;
    }
    await handle.datasync();
  } finally {
    await handle.close();
  }
}

/** Computes a blob's id from its content as the content streams through. */
export class StreamingBlobHasher {
  private readonly hashes = new PackedHashBuffer();
  private size = 0;

  async *through(content: AsyncIterable<Uint8Array>, onBytes: (bytes: number) => void): AsyncGenerator<Uint8Array> {
    for await (const chunk of splitIntoChunks(content)) {
      this.hashes.add(blake3(chunk));
      this.size += chunk.length;
      onBytes(chunk.length);
      yield chunk;
    }
  }

  is({ blob }: BlobRef): boolean {
    return computeBlobId(encodeBlobManifest(this.size, this.hashes.bytes())) === blob;
  }
}

/**
 * Writes a blob to a new file. Returns false if `content` does not match the blob's id; the caller must then remove the
 * file.
 */
export async function writeVerifiedBlobFile(
  deps: Pick<BackupDeps, 'disk' | 'signal'>,
  ref: BlobRef,
  content: AsyncIterable<Uint8Array>,
  to: { file: string; mode: number; onBytes: (bytes: number) => void },
): Promise<boolean> {
  const hash = new StreamingBlobHasher();
  await writeSynced(deps, to.file, hash.through(content, to.onBytes), to.mode);
  if (!hash.is(ref)) return false;
  if (!(await fileMatchesBlob(to.file, ref, deps.signal))) throw createReadBackMismatchError(to.file);
  return true;
}

export async function fileMatchesBlob(file: string, { blob }: BlobRef, signal: AbortSignal): Promise<boolean> {
  return computeBlobId((await hashFile(file, signal)).manifest) === blob;
}

/** Creates the error for a file that differs when read back. It has the code EIO, like a disk failure. */
export function createReadBackMismatchError(file: string): Error {
  return Object.assign(new Error(`${file} had different content when it was read back`), { code: 'EIO' });
}

/** Returns a callback that accumulates processed bytes and reports the progress of one phase. */
export function createProgressCounter({ progress }: Pick<BackupDeps, 'progress'>, doing: string, total: number) {
  let done = 0;
  progress(doing, 0, total);
  return (bytes: number): void => {
    done += bytes;
    progress(doing, done, total === 0 ? 0 : Math.max(total, done));
  };
}
