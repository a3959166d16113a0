/**
 * A blob that is being received. A multi-chunk blob has a data file and a bitmap of fsynced chunks, so a fetch can
 * resume after a crash. A single-chunk blob is fetched again.
 * The bitmap is overwritten in place. A torn write is harmless, because a bit is set only after its chunk is synced.
 * States: open → finished (in the store) | released (verified chunks are retained for the next attempt).
 */
import { chmod, type FileHandle, open, readFile, rm, stat } from 'node:fs/promises';
import { dirname } from 'node:path';
import type { Semaphore } from '../runtime/waiting/semaphore.js';
import { BLOB_CHUNK_BYTES } from '../wire/limits.js';
import { BlobChunkBitmap, getBitmapByteLength } from './bitmap.js';
import type { BlobId, BlobManifest, BufferOrBuffers, PartialBlob } from './blob.js';
import type { BlobCommitter } from './blob-committer.js';
import type { DirectIoWriter } from './direct-writes.js';
import { type DiskOperations, getErrnoCode, mapDiskFullError, writeReadOnlyFile } from './disk.js';
import { blobErrors } from './errors.js';
import { chunkLength, getTotalByteLength, isValidChunk } from './manifest.js';
import { readFully } from './recover.js';
import type { DiskSpaceReservation } from './space.js';

/**
 * Bytes between syncs, and so the most that is refetched after a crash. Small, because users' writes to the same disk
 * wait for each sync.
 */
const CHECKPOINT_BYTES = 16 * 1024 * 1024;

export interface PartialBlobFileDeps {
  disk: DiskOperations;
  shelf: Pick<BlobCommitter, 'place'>;
  /** Limits the number of single-chunk files that are open concurrently. */
  writes: Semaphore;
  /** If set, chunks are written with direct I/O and bypass the page cache. */
  direct?: DirectIoWriter | undefined;
  /** Passes on the result of a write, and notes if the disk refuses it. Undefined outside a storage folder. */
  watchWrite: ((write: Promise<void>) => Promise<void>) | undefined;
  /** Called once, when the partial blob is finished or released. */
  closed(): void;
}

export interface PartialBlobPaths {
  data: string;
  /** Path of the progress bitmap. Undefined for a single-chunk blob. */
  bitmap: string | undefined;
}

/** Returns the chunks saved by an earlier attempt, or an empty bitmap if its files are inconsistent. */
export async function readSavedChunkBitmap(paths: PartialBlobPaths, manifest: BlobManifest): Promise<BlobChunkBitmap> {
  const chunks = manifest.chunks.length;
  const nothing = BlobChunkBitmap.empty(chunks);
  if (paths.bitmap === undefined) return nothing;
  try {
    const { size } = await stat(paths.data);
    if (size !== manifest.size) return nothing;
    return BlobChunkBitmap.parse(chunks, await readFile(paths.bitmap)) ?? nothing;
  } catch {
    return nothing;
  }
}

export function countReceivedBytes(bitmap: BlobChunkBitmap, size: number): number {
  let bytes = bitmap.count * BLOB_CHUNK_BYTES;
  const last = bitmap.length - 1;
  if (bitmap.has(last)) bytes += chunkLength(size, last) - BLOB_CHUNK_BYTES;
  return bytes;
}

export class PartialBlobFile implements PartialBlob {
  private state: 'open' | 'finished' | 'released' = 'open';
  private readonly writing = new Map<number, Promise<void>>();
  private data: FileHandle | undefined;
  private directFile: FileHandle | undefined;
  private bitmapFile: FileHandle | undefined;
  private opening: Promise<FileHandle> | undefined;
  private unsyncedBytes = 0;
  /** Whether a single-chunk file has been written, synced and closed. That is done in one step to save file handles. */
  private isSealed = false;
  private checkpoint: Promise<void> = Promise.resolve();
  /** The error of a failed fsync, after which only chunks from earlier checkpoints can be trusted. */
  private syncError: unknown;
  private ending: Promise<void> | undefined;

  constructor(
    private readonly deps: PartialBlobFileDeps,
    readonly id: BlobId,
    readonly manifest: BlobManifest,
    private readonly manifestBytes: Uint8Array,
    private readonly paths: PartialBlobPaths,
    private readonly chunks: BlobChunkBitmap,
    private readonly reservation: DiskSpaceReservation,
  ) {}

  has(chunk: number): boolean {
    return this.chunks.has(chunk);
  }

  missing(): number[] {
    return [...this.chunks.missing()];
  }

  async write(chunk: number, bytes: BufferOrBuffers): Promise<void> {
    this.assertOpen();
    if (this.chunks.has(chunk)) return;
    if (!isValidChunk(this.manifest, chunk, bytes)) throw blobErrors('wrong-bytes', { blob: this.id, chunk });
    const same = this.writing.get(chunk);
    if (same !== undefined) return same;
    const written = this.paths.bitmap === undefined ? this.writeWhole(bytes) : this.writeVerified(chunk, bytes);
    const write = this.watch(written).finally(() => this.writing.delete(chunk));
    this.writing.set(chunk, write);
    return write;
  }

  async read(chunk: number): Promise<Uint8Array | undefined> {
    // Use a separate handle, because the writer closes its own when the last chunk arrives.
    const file = await open(this.paths.data, 'r').catch((error: unknown) => {
      if (getErrnoCode(error) !== 'ENOENT') throw error;
    });
    if (file === undefined) return undefined;
    const bytes = Buffer.allocUnsafeSlow(chunkLength(this.manifest.size, chunk));
    const length = await readFully(file, bytes, chunk * BLOB_CHUNK_BYTES).finally(() => file.close());
    if (length === bytes.length && isValidChunk(this.manifest, chunk, bytes)) return bytes;
    this.chunks.delete(chunk);
    // Force `release` to save the bitmap, so that the next attempt fetches the chunk again.
    this.unsyncedBytes += bytes.length;
    throw blobErrors('damaged', { blob: this.id, reason: `chunk ${chunk} changed on the disk after it was fetched` });
  }

  finish(): Promise<void> {
    this.assertOpen();
    if (!this.chunks.isFull) {
      const missing = this.chunks.length - this.chunks.count;
      return Promise.reject(blobErrors('incomplete', { blob: this.id, missing }));
    }
    this.ending ??= this.watch(this.finishNow()).finally(() => {
      this.ending = undefined;
    });
    return this.ending;
  }

  async release(): Promise<void> {
    if (this.ending !== undefined) await this.ending.catch(() => {});
    if (this.state !== 'open') return;
    this.state = 'released';
    try {
      await Promise.allSettled(this.writing.values());
      await this.checkpoint.catch(() => {});
      const isWorthKeeping = this.unsyncedBytes > 0 && this.paths.bitmap !== undefined && this.syncError === undefined;
      if (isWorthKeeping) await this.sync();
    } finally {
      await this.close();
      if (this.paths.bitmap === undefined) await rm(this.paths.data, { force: true });
      this.reservation.release();
      this.deps.closed();
    }
  }

  private watch(write: Promise<void>): Promise<void> {
    return this.deps.watchWrite?.(write) ?? write;
  }

  private async writeWhole(bytes: BufferOrBuffers): Promise<void> {
    await this.deps.writes.run(() => this.writeSealed(bytes));
    this.chunks.add(0);
    this.reservation.used(this.manifest.size);
  }

  private async writeSealed(bytes: BufferOrBuffers): Promise<void> {
    try {
      await writeReadOnlyFile(this.deps.disk, this.paths.data, bytes);
      this.isSealed = true;
    } catch (error) {
      await rm(this.paths.data, { force: true }).catch(() => {});
      throw mapDiskFullError(error, this.manifest.size);
    }
  }

  private async writeVerified(chunk: number, bytes: BufferOrBuffers): Promise<void> {
    const length = getTotalByteLength(bytes);
    try {
      const file = await this.open();
      const position = chunk * BLOB_CHUNK_BYTES;
      const direct = length === BLOB_CHUNK_BYTES ? this.directFile : undefined;
      const isWritten = direct !== undefined && (await this.deps.direct?.write(direct, bytes, position));
      if (!isWritten) await this.deps.disk.write(file, bytes, position);
    } catch (error) {
      throw mapDiskFullError(error, length);
    }
    this.chunks.add(chunk);
    this.reservation.used(length);
    this.unsyncedBytes += length;
    if (this.unsyncedBytes < CHECKPOINT_BYTES) return;
    // Wait for the previous checkpoint, so that a slow disk applies backpressure to the network.
    await this.checkpoint;
    if (this.unsyncedBytes < CHECKPOINT_BYTES) return;
    this.checkpoint = this.sync();
    this.checkpoint.catch(() => {}); // Ignore the sync error here: `assertOpen` throws it at the next write.
  }

  /** Writes a checkpoint: syncs the data first, then the bitmap that describes it. */
  private async sync(): Promise<void> {
    const durable = this.chunks.copy();
    this.unsyncedBytes = 0;
    const data = await this.open();
    try {
      await data.datasync();
      if (this.paths.bitmap === undefined) return;
      if (this.bitmapFile === undefined) {
        this.bitmapFile = await open(this.paths.bitmap, 'r+');
        await this.deps.disk.syncFolder(dirname(this.paths.data));
      }
      await this.deps.disk.write(this.bitmapFile, durable.bytes, 0);
      await this.bitmapFile.datasync();
    } catch (error) {
      this.syncError = mapDiskFullError(error, this.manifest.size);
      throw this.syncError;
    }
  }

  private async finishNow(): Promise<void> {
    await this.checkpoint;
    try {
      if (!this.isSealed) await this.seal();
      const { id, manifest, manifestBytes } = this;
      const placed = await this.deps.shelf.place({
        blob: id,
        size: manifest.size,
        file: this.paths.data,
        manifest: manifestBytes,
      });
      if (!placed) await rm(this.paths.data, { force: true });
    } catch (error) {
      // Leave the partial blob open, so that the caller can retry when space is available.
      if (!this.isSealed) await chmod(this.paths.data, 0o600).catch(() => {});
      throw mapDiskFullError(error, this.manifest.size);
    }
    this.state = 'finished';
    if (this.paths.bitmap !== undefined) await rm(this.paths.bitmap, { force: true });
    this.reservation.release();
    this.deps.closed();
  }

  private async seal(): Promise<void> {
    const file = await this.open();
    if (this.unsyncedBytes > 0) await this.syncData(file);
    await file.chmod(0o444);
    await this.close();
  }

  private async syncData(file: FileHandle): Promise<void> {
    try {
      await file.datasync();
      this.unsyncedBytes = 0;
    } catch (error) {
      this.syncError = error;
      throw error;
    }
  }

  /** Opens the data file lazily, so that an offer of 500 blobs does not use 500 file handles. */
  private open(): Promise<FileHandle> {
    if (this.data !== undefined) return Promise.resolve(this.data);
    this.opening ??= this.openFiles().finally(() => {
      this.opening = undefined;
    });
    return this.opening;
  }

  private async openFiles(): Promise<FileHandle> {
    const isResumed = this.chunks.count > 0;
    const data = await open(this.paths.data, isResumed ? 'r+' : 'w+', 0o600);
    try {
      if (!isResumed && this.paths.bitmap !== undefined) {
        await data.truncate(this.manifest.size);
        const bitmap = await open(this.paths.bitmap, 'w+', 0o600);
        this.bitmapFile = bitmap;
        await this.deps.disk.write(bitmap, new Uint8Array(getBitmapByteLength(this.chunks.length)), 0);
        await this.deps.disk.syncFolder(dirname(this.paths.data));
      }
      this.directFile = await this.deps.direct?.open(this.paths.data);
      this.data = data;
      return data;
    } catch (error) {
      await data.close();
      throw error;
    }
  }

  private async close(): Promise<void> {
    const files = [this.data, this.directFile, this.bitmapFile];
    this.data = undefined;
    this.directFile = undefined;
    this.bitmapFile = undefined;
    for (const file of files) await file?.close();
  }

  private assertOpen(): void {
    if (this.syncError !== undefined) throw this.syncError;
    if (this.state === 'open') return;
    throw new Error(`the partial blob ${this.id} is ${this.state}`);
  }
}
