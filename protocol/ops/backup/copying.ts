/** Reading and writing files for backups and restores: hashed on the way, synced, and read back. */
import { constants } from 'node:fs';
import { open } from 'node:fs/promises';
import type { BlobRef } from '../../blobs/blob.js';
import { chunksOf } from '../../blobs/chunker.js';
import { type Disk, errnoOf } from '../../blobs/disk.js';
import { encodeManifest, manifestId } from '../../blobs/manifest.js';
import { HashList, hashFile, readFully } from '../../blobs/recover.js';
import { blake3 } from '../../runtime/blake3.js';
import type { Clock } from '../../runtime/clock.js';
import { describeError } from '../../runtime/errors.js';
import type { Random } from '../../runtime/random.js';

export interface BackupDeps {
  clock: Clock;
  random: Random;
  disk: Pick<Disk, 'write' | 'freeBytes'>;
  signal: AbortSignal;
  /** Bytes so far of what is being done; a total of 0 is not known. */
  progress: (doing: string, done: number, total: number) => void;
}

/** Something that is not as it should be, for people. */
export interface Damage {
  what: string;
  reason: string;
}

/** A file could not be read. It is told apart from failures of the place that is written to. */
export class ReadFailure extends Error {
  readonly errno: string | undefined;

  constructor(
    readonly file: string,
    cause: unknown,
  ) {
    super(errnoOf(cause) === 'ENOENT' ? 'it is missing' : describeError(cause), { cause });
    this.errno = errnoOf(cause);
  }

  /** The file is gone or the disk cannot give it, as opposed to rights that are lacking. */
  get isDamage(): boolean {
    return ['ENOENT', 'EIO', 'EBADMSG', 'EUCLEAN', 'EISDIR', 'ELOOP'].includes(this.errno ?? '');
  }
}

export const WRONG_BYTES = 'its bytes do not match their hash';

export function isFull(error: unknown): boolean {
  for (let inner = error; inner instanceof Error; inner = inner.cause) {
    if (/ENOSPC|EDQUOT|no space left|disk quota/i.test(`${errnoOf(inner)} ${inner.message}`)) return true;
  }
  return false;
}

/** As far as the file reached when it was opened, and never through a symbolic link. Throws `ReadFailure`. */
export async function* piecesIn(file: string, pieceBytes: number): AsyncGenerator<Buffer, void, undefined> {
  const failed = (cause: unknown): never => {
    throw new ReadFailure(file, cause);
  };
  const handle = await open(file, constants.O_RDONLY | constants.O_NOFOLLOW | constants.O_NONBLOCK).catch(failed);
  try {
    const { size } = await handle.stat().catch(failed);
    for (let at = 0; at < size; at += pieceBytes) {
      const piece = Buffer.allocUnsafe(Math.min(pieceBytes, size - at));
      const length = await readFully(handle, piece, at).catch(failed);
      if (length > 0) yield piece.subarray(0, length);
      if (length < piece.length) return;
    }
  } finally {
    await handle.close();
  }
}

/** A new file, on the disk when this resolves. */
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

/** Finds out which blob some bytes are while they pass. */
export class BlobHash {
  private readonly hashes = new HashList();
  private size = 0;

  async *through(content: AsyncIterable<Uint8Array>, onBytes: (bytes: number) => void): AsyncGenerator<Uint8Array> {
    for await (const chunk of chunksOf(content)) {
      this.hashes.add(blake3(chunk));
      this.size += chunk.length;
      onBytes(chunk.length);
      yield chunk;
    }
  }

  is({ blob }: BlobRef): boolean {
    return manifestId(encodeManifest(this.size, this.hashes.bytes())) === blob;
  }
}

/** Writes a blob into a new file. False: `content` is not that blob, and the file is the caller's to remove. */
export async function writeBlob(
  deps: Pick<BackupDeps, 'disk' | 'signal'>,
  ref: BlobRef,
  content: AsyncIterable<Uint8Array>,
  to: { file: string; mode: number; onBytes: (bytes: number) => void },
): Promise<boolean> {
  const hash = new BlobHash();
  await writeSynced(deps, to.file, hash.through(content, to.onBytes), to.mode);
  if (!hash.is(ref)) return false;
  if (!(await holdsBlob(to.file, ref, deps.signal))) throw notAsWritten(to.file);
  return true;
}

export async function holdsBlob(file: string, { blob }: BlobRef, signal: AbortSignal): Promise<boolean> {
  return manifestId((await hashFile(file, signal)).manifest) === blob;
}

/** It counts as a failure of the disk, like those that the system reports. */
export function notAsWritten(file: string): Error {
  return Object.assign(new Error(`${file} does not read back as it was written`), { code: 'EIO' });
}

/** Counts bytes, and tells how far one phase is. */
export function meter({ progress }: Pick<BackupDeps, 'progress'>, doing: string, total: number) {
  let done = 0;
  progress(doing, 0, total);
  return (bytes: number): void => {
    done += bytes;
    progress(doing, done, total === 0 ? 0 : Math.max(total, done));
  };
}
