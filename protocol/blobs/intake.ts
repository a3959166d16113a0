/**
 * Turns this node's own streams and files into blobs. Small blobs are committed from memory, others from a synced file.
 */
import type { Stats } from 'node:fs';
import { type FileHandle, open, realpath, rm } from 'node:fs/promises';
import { resolve, sep } from 'node:path';
import { blake3 } from '../runtime/blake3.js';
import type { Logger } from '../runtime/logging/logger.js';
import type { Semaphore } from '../runtime/waiting/semaphore.js';
import { BLOB_CHUNK_BYTES } from '../wire/limits.js';
import type { BlobHashedCallback, BlobRef, OwnFileFacts } from './blob.js';
import type { BlobCommitter } from './blob-committer.js';
import { SMALL_BLOB_BYTES_MAX } from './blob-index.js';
import { makeIterableAbortable, splitIntoChunks } from './chunker.js';
import { type DiskOperations, getErrnoCode, mapDiskFullError } from './disk.js';
import { blobErrors } from './errors.js';
import type { FileToPlace } from './folder-choice.js';
import type { StorageFolderSet } from './folder-set.js';
import { computeBlobId, encodeBlobManifest, hashSmallBlob } from './manifest.js';
import { getFileStamp } from './manifest-hasher.js';
import { type HashedFile, hashFileHandle, PackedHashBuffer, readFully } from './recover.js';
import { SAFE_READ_OPEN_FLAGS, type SmallFileIo } from './small-files.js';
import type { DiskSpaceReservation, DiskSpaceTracker } from './space.js';
import type { StorageFolder } from './storage-folder.js';
import { findRefusalCause } from './write-refusal.js';

const READ_BYTES = 256 * 1024;

export interface FileAndStreamBlobWriterDeps {
  shelf: Pick<BlobCommitter, 'place' | 'tempFile'>;
  space: Pick<DiskSpaceTracker, 'reserve' | 'room'>;
  /** Without it, `shelf` and `space` describe the only folder. */
  folders?: StorageFolderSet;
  disk: Pick<DiskOperations, 'write'>;
  files: Pick<SmallFileIo, 'lstat' | 'realpath' | 'read' | 'unlink'>;
  /** Limits the number of single-chunk files that are open concurrently. */
  writes: Semaphore;
  log: Logger;
}

export class FileAndStreamBlobWriter {
  private readonly uploads = new Set<AbortController>();
  private stopped = false;
  private realFolder: string | undefined;

  constructor(
    private readonly deps: FileAndStreamBlobWriterDeps,
    private readonly folder: string,
  ) {}

  /** Aborts all uploads in progress and rejects new ones. */
  stop(): void {
    this.stopped = true;
    for (const upload of this.uploads) upload.abort(blobErrors('stopped'));
  }

  async put(
    source: AsyncIterable<Uint8Array>,
    { sizeMax = Number.POSITIVE_INFINITY, signal }: { sizeMax?: number; signal?: AbortSignal } = {},
    into?: StorageFolder,
  ): Promise<BlobRef> {
    if (this.stopped) throw blobErrors('stopped');
    // The size is not known yet, so the folder with the most space is chosen.
    const folder = into ?? (this.deps.folders?.hasSeveral ? await this.choose({ size: BLOB_CHUNK_BYTES }) : undefined);
    if (this.stopped) throw blobErrors('stopped');
    const file = (folder ?? this.deps.shelf).tempFile();
    const reservation = (folder ?? this.deps).space.reserve(0, 'own');
    const upload = new AbortController();
    const onAbort = () => upload.abort(signal?.reason);
    signal?.addEventListener('abort', onAbort, { once: true });
    if (signal?.aborted) onAbort();
    this.uploads.add(upload);
    try {
      const chunks = splitIntoChunks(makeIterableAbortable(limitSize(source, sizeMax), upload.signal));
      // Read the first chunk. If it is shorter than the chunk size, it is the whole content.
      const first = (await chunks.next()).value ?? new Uint8Array();
      if (first.length <= SMALL_BLOB_BYTES_MAX) {
        upload.signal.throwIfAborted();
        reservation.grow(first.length);
        return await this.placeSmall(first);
      }
      const { size, manifest } = await this.writeTemp(file, prepend(first, chunks), reservation).finally(() =>
        chunks.return(),
      );
      upload.signal.throwIfAborted();
      const blob = computeBlobId(manifest);
      const placed = await this.deps.shelf.place({ blob, size, file, manifest });
      if (!placed) await rm(file, { force: true });
      return { blob, size };
    } catch (error) {
      await rm(file, { force: true });
      throw mapDiskFullError(error, BLOB_CHUNK_BYTES);
    } finally {
      signal?.removeEventListener('abort', onAbort);
      this.uploads.delete(upload);
      reservation.release();
    }
  }

  async copyAside(from: FileHandle, to: string, signal: AbortSignal): Promise<HashedFile> {
    const { size } = await from.stat();
    if (size > this.spaceAt(to).room()) throw blobErrors('no-space', { needed: size });
    return this.writeAside(to, splitIntoChunks(makeIterableAbortable(readContent(from), signal)));
  }

  /** Writes chunks, of which only the last may be short, to a new synced file within the free space limit. */
  async writeAside(to: string, chunks: AsyncIterable<Uint8Array>): Promise<HashedFile> {
    const reservation = this.spaceAt(to).reserve(0, 'own');
    return this.writeTemp(to, chunks, reservation).finally(() => reservation.release());
  }

  private spaceAt(file: string): FileAndStreamBlobWriterDeps['space'] {
    return (this.deps.folders?.containing(file) ?? this.deps).space;
  }

  /** Returns the folder for a file, or undefined if there is only one. */
  private async choose(file: FileToPlace): Promise<StorageFolder | undefined> {
    return this.deps.folders?.hasSeveral ? this.deps.folders.choose(file) : undefined;
  }

  /**
   * Hashes the chunks and writes them to a synced temporary file. Single-chunk content opens the file only once it is
   * complete.
   */
  private async writeTemp(
    file: string,
    chunks: AsyncIterable<Uint8Array>,
    reservation: DiskSpaceReservation,
  ): Promise<HashedFile> {
    const hashes = new PackedHashBuffer();
    let size = 0;
    let handle: FileHandle | undefined;
    const write = async (chunk: Uint8Array) => {
      handle ??= await open(file, 'wx', 0o444);
      await this.deps.disk.write(handle, chunk, size);
      reservation.used(chunk.length);
      size += chunk.length;
    };
    const end = async () => {
      handle ??= await open(file, 'wx', 0o444);
      await handle.chmod(0o444); // Restore permission bits that the umask removed.
      await handle.datasync();
    };
    const watch = (work: Promise<void>) => this.deps.folders?.watchWrite(file, work) ?? work;
    try {
      let last: Uint8Array | undefined;
      for await (const chunk of chunks) {
        reservation.grow(chunk.length);
        hashes.add(blake3(chunk));
        if (chunk.length < BLOB_CHUNK_BYTES) last = chunk;
        else await watch(write(chunk));
      }
      await this.deps.writes.run(async () => {
        if (last !== undefined) await watch(write(last));
        await watch(end());
      });
      return { size, manifest: encodeBlobManifest(size, hashes.bytes()) };
    } finally {
      await handle?.close();
    }
  }

  async adopt(
    path: string,
    signal?: AbortSignal,
    onHashed?: BlobHashedCallback,
    own: OwnFileFacts = {},
  ): Promise<BlobRef> {
    if (this.stopped) throw blobErrors('stopped');
    const file = resolve(path);
    const found = await this.statRegularFile(file);
    this.realFolder ??= await realpath(this.folder);
    const real = await this.deps.files.realpath(file);
    if (real.startsWith(this.realFolder + sep) || this.deps.folders?.containing(real).isFirst === false) {
      throw blobErrors('not-a-file', { file, reason: 'it is inside the blob store' });
    }
    if (found.size > SMALL_BLOB_BYTES_MAX) return this.adoptLarge(file, own, signal, onHashed);
    signal?.throwIfAborted();
    const ref = await this.placeSmall(await this.readUnchanged(file, found), onHashed);
    await this.removeSource(file);
    return ref;
  }

  private async statRegularFile(file: string): Promise<Stats> {
    const found = await this.deps.files.lstat(file).catch((cause: unknown) => {
      throw getErrnoCode(cause) === 'ENOENT' ? blobErrors('not-a-file', { file, reason: 'it does not exist' }) : cause;
    });
    if (found.isSymbolicLink()) throw blobErrors('not-a-file', { file, reason: 'it is a symbolic link' });
    if (!found.isFile()) throw blobErrors('not-a-file', { file, reason: 'it is a folder or a device' });
    return found;
  }

  /**
   * Reads a small file.
   * @throws `blobs/changed` if the file no longer matches `found`
   */
  private async readUnchanged(file: string, found: Stats): Promise<Uint8Array> {
    if (found.size === 0) return new Uint8Array();
    const bytes = await this.deps.files.read(file, found.size);
    const { ino, size, mtimeMs } = await this.deps.files.lstat(file);
    const isSame = bytes.length === found.size && size === found.size && ino === found.ino && mtimeMs === found.mtimeMs;
    if (!isSame) throw blobErrors('changed', { file });
    return bytes;
  }

  private async placeSmall(bytes: Uint8Array, onHashed?: BlobHashedCallback): Promise<BlobRef> {
    const { blob, size, manifest } = hashSmallBlob(bytes);
    onHashed?.({ blob, size });
    await this.deps.shelf.place({ blob, size, manifest, bytes });
    return { blob, size };
  }

  private async removeSource(file: string): Promise<void> {
    await this.deps.files.unlink(file).catch((error: unknown) => {
      if (getErrnoCode(error) === 'ENOENT') return;
      this.deps.log.warn({ file, err: error }, 'failed to remove the source file after storing it');
    });
  }

  private async adoptLarge(
    file: string,
    own: OwnFileFacts,
    signal?: AbortSignal,
    onHashed?: BlobHashedCallback,
  ): Promise<BlobRef> {
    const handle = await open(file, SAFE_READ_OPEN_FLAGS);
    try {
      const before = await handle.stat();
      const into = await this.choose({ size: before.size, device: before.dev });
      const isNear = into === undefined || into.disk?.device === before.dev;
      const moved = isNear ? await this.moveIntoStore(file, handle, { ...own, into }, signal, onHashed) : undefined;
      if (moved?.placed) return moved.ref;
      const ref = moved?.ref ?? (await this.copyIntoStore(handle, before.size));
      const after = await handle.stat();
      if (after.size !== before.size || after.mtimeMs !== before.mtimeMs) throw blobErrors('changed', { file });
      if (moved === undefined) onHashed?.(ref);
      await this.removeSource(file);
      return ref;
    } finally {
      await handle.close();
    }
  }

  private copyIntoStore(handle: FileHandle, size: number): Promise<BlobRef> {
    const { folders } = this.deps;
    const copy = async (into?: StorageFolder) => {
      // Check the free space before copying anything.
      if (size > (into ?? this.deps).space.room()) throw blobErrors('no-space', { needed: size });
      return this.put(readContent(handle), {}, into);
    };
    return folders?.hasSeveral ? folders.writeAnywhere({ size }, copy) : copy();
  }

  /**
   * Moves a file into the store by renaming it. Returns undefined if it has another owner, is on another file system,
   * or has an unknown hard link through which it could be modified.
   */
  private async moveIntoStore(
    file: string,
    handle: FileHandle,
    { hashed, otherName, into }: OwnFileFacts & { into: StorageFolder | undefined },
    signal?: AbortSignal,
    onHashed?: BlobHashedCallback,
  ): Promise<{ ref: BlobRef; placed: boolean } | undefined> {
    const before = await handle.stat();
    const other = otherName === undefined ? undefined : await this.deps.files.lstat(otherName).catch(() => undefined);
    const linksMax = other?.ino === before.ino && other.dev === before.dev ? 2 : 1;
    if (before.nlink > linksMax) return undefined;
    try {
      await handle.chmod(0o444);
      const [{ size, manifest }] = await Promise.all([
        hashed?.stamp === getFileStamp(before)
          ? { size: before.size, manifest: Buffer.from(hashed.manifest, 'base64') }
          : hashFileHandle(handle, signal),
        handle.sync(),
      ]);
      const after = await handle.stat();
      // A backup that has just started links the file by its other name.
      if (linksMax > 1 && after.nlink > linksMax) return undefined;
      if (size !== before.size || after.mtimeMs !== before.mtimeMs || after.nlink > linksMax) {
        throw blobErrors('changed', { file });
      }
      const blob = computeBlobId(manifest);
      onHashed?.({ blob, size });
      // The folder may have been emptied while the file was hashed.
      if (into?.isFirst === false && !into.takesFiles) return undefined;
      const placed = await this.deps.shelf.place({ blob, size, file, manifest, into });
      return { ref: { blob, size }, placed };
    } catch (error) {
      await handle.chmod(before.mode & 0o7777).catch(() => {});
      // With several folders, a copy finds one that takes the file.
      if (isUnmovableError(error) || (into !== undefined && findRefusalCause(error) !== undefined)) return undefined;
      throw mapDiskFullError(error, before.size);
    }
  }
}

async function* limitSize(source: AsyncIterable<Uint8Array>, sizeMax: number): AsyncGenerator<Uint8Array> {
  let size = 0;
  for await (const part of source) {
    size += part.length;
    if (size > sizeMax) throw blobErrors('too-large', { sizeMax });
    yield part;
  }
}

async function* prepend(first: Uint8Array, rest: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
  yield first;
  yield* rest;
}

async function* readContent(file: FileHandle): AsyncGenerator<Uint8Array> {
  const buffer = new Uint8Array(READ_BYTES);
  for (let position = 0; ;) {
    const length = await readFully(file, buffer, position);
    if (length === 0) return;
    position += length;
    yield buffer.subarray(0, length);
  }
}

/** Whether the error means that the file cannot be renamed or modified because of its owner or file system. */
function isUnmovableError(error: unknown): boolean {
  return ['EXDEV', 'EPERM', 'EACCES', 'EROFS'].includes(getErrnoCode(error) ?? '');
}
