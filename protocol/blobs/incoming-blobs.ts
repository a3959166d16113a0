/** Opens the partial blobs that receive files from peers: one for each blob, in a folder that has space for it. */

import { rm } from 'node:fs/promises';
import { basename } from 'node:path';
import { isDomainError } from '../runtime/errors.js';
import type { Logger } from '../runtime/logging/logger.js';
import type { Semaphore } from '../runtime/waiting/semaphore.js';
import type { BlobId, BlobManifest, IncomingBlobOptions, PartialBlob } from './blob.js';
import type { BlobCommitter } from './blob-committer.js';
import { type BlobIndex, SMALL_BLOB_BYTES_MAX } from './blob-index.js';
import type { BucketBlobStorage } from './bucket-storage.js';
import { DirectIoWriter, supportsDirectWrites } from './direct-writes.js';
import type { DiskOperations } from './disk.js';
import { blobErrors } from './errors.js';
import type { StorageFolderSet } from './folder-set.js';
import { verifyManifest } from './manifest.js';
import { countReceivedBytes, PartialBlobFile, type PartialBlobPaths, readSavedChunkBitmap } from './partial.js';
import { listIdlePartials } from './recover.js';
import { InMemoryPartialBlob } from './small-partial.js';
import { type DiskSpaceReservation, getSpareBytes } from './space.js';
import type { StorageFolder } from './storage-folder.js';

/** Minimum blob size for direct I/O. Smaller blobs use little page cache and are written faster through it. */
const DIRECT_BYTES_MIN = 16 * 1024 * 1024;

export interface IncomingBlobsDeps {
  disk: DiskOperations;
  index: BlobIndex;
  shelf: BlobCommitter;
  folders: StorageFolderSet;
  offsite: BucketBlobStorage | undefined;
  writes: Semaphore;
  log: Logger;
}

export class IncomingBlobs {
  /** Undefined while the partial blob is being opened. */
  private readonly partials = new Map<BlobId, PartialBlob | undefined>();
  private readonly direct: DirectIoWriter | undefined;

  constructor(
    private readonly deps: IncomingBlobsDeps,
    folder: string,
  ) {
    // Skip direct I/O with a bucket: the upload reads the file back from the page cache immediately.
    this.direct =
      deps.offsite === undefined && supportsDirectWrites(folder) ? new DirectIoWriter(deps.disk) : undefined;
  }

  has(id: BlobId): boolean {
    return this.partials.has(id);
  }

  /** Saves the progress of all partial blobs, so that they can resume. */
  async stop(): Promise<void> {
    for (const partial of this.partials.values()) {
      await partial?.release().catch((error: unknown) => {
        this.deps.log.warn({ blob: partial.id, err: error }, 'failed to save the progress of a partial blob');
      });
    }
  }

  async open(
    id: BlobId,
    manifestBytes: Uint8Array,
    { isCold, isOwn, isRefill }: IncomingBlobOptions,
  ): Promise<PartialBlob> {
    const manifest = verifyManifest(id, manifestBytes);
    this.deps.offsite?.assertThere();
    if (this.deps.index.has(id)) throw blobErrors('exists', { blob: id });
    if (this.partials.has(id)) throw blobErrors('busy', { blob: id });
    this.partials.set(id, undefined);
    let reservation: DiskSpaceReservation | undefined;
    try {
      const { disk, shelf, folders, writes } = this.deps;
      const folder = folders.hasSeveral ? await this.chooseForPartial(id, manifest) : folders.first;
      const reserve = (bytes: number) => {
        if (isRefill) this.requireSpareBytes(bytes);
        return this.reserveIncoming(folder, bytes, isOwn ? 'own' : 'copy');
      };
      if (manifest.size <= SMALL_BLOB_BYTES_MAX)
        return this.openSmall(id, manifest, manifestBytes, await reserve(manifest.size));
      const paths: PartialBlobPaths =
        manifest.chunks.length <= 1 ? { data: folder.tempFile(), bitmap: undefined } : folder.partialFilesOf(id);
      const progress = await readSavedChunkBitmap(paths, manifest);
      reservation = await reserve(manifest.size - countReceivedBytes(progress, manifest.size));
      const isDirect =
        isCold && manifest.size >= DIRECT_BYTES_MIN && (folder.isFirst || supportsDirectWrites(folder.root));
      const direct = isDirect ? this.direct : undefined;
      const watchWrite = (write: Promise<void>) => folders.watchWrite(paths.data, write);
      const partial = new PartialBlobFile(
        { disk, shelf, writes, direct, watchWrite, closed: () => this.partials.delete(id) },
        id,
        manifest,
        Uint8Array.from(manifestBytes),
        paths,
        progress,
        reservation,
      );
      this.partials.set(id, partial);
      return partial;
    } catch (error) {
      reservation?.release();
      this.partials.delete(id);
      throw error;
    }
  }

  /** Deletes the partial blobs that have not changed since the given time. */
  async removeIdle(changedBefore: number): Promise<void> {
    for (const folder of this.deps.folders.all.filter(({ takesFiles }) => takesFiles)) {
      for (const file of await folder.guard(listIdlePartials(folder.root, (id) => this.has(id), changedBefore))) {
        const id = basename(file, '.data');
        if (this.has(id)) continue;
        // The blob is busy meanwhile, so that no transfer resumes into a deleted file.
        this.partials.set(id, undefined);
        await folder.guard(removePartial(file)).finally(() => this.partials.delete(id));
      }
    }
  }

  /** Returns the folder in which an earlier attempt can resume, or else the best one for a new file. */
  private async chooseForPartial(id: BlobId, manifest: BlobManifest): Promise<StorageFolder> {
    const { folders } = this.deps;
    for (const folder of manifest.chunks.length > 1 ? folders.all : []) {
      if (!folder.takesFiles) continue;
      const saved = await folder.guard(readSavedChunkBitmap(folder.partialFilesOf(id), manifest)).catch(() => {});
      if (saved?.count && manifest.size - countReceivedBytes(saved, manifest.size) <= folder.space.room())
        return folder;
    }
    return folders.choose(manifest);
  }

  private openSmall(
    id: BlobId,
    manifest: BlobManifest,
    manifestBytes: Uint8Array,
    reservation: DiskSpaceReservation,
  ): PartialBlob {
    const closed = () => {
      reservation.release();
      this.partials.delete(id);
    };
    const partial = new InMemoryPartialBlob(
      { shelf: this.deps.shelf, closed },
      id,
      manifest,
      new Uint8Array(manifestBytes),
    );
    this.partials.set(id, partial);
    return partial;
  }

  private requireSpareBytes(needed: number): void {
    const { index, folders, offsite } = this.deps;
    const usage = { bytes: index.bytes + folders.reservedBytes, freeBytes: folders.roomForCopies() };
    if (needed > getSpareBytes(usage, offsite !== undefined)) throw blobErrors('no-space', { needed });
  }

  /** Reserves space for a blob from a peer. If space is short, deletes idle partial fetches, oldest first. */
  private async reserveIncoming({ root, space }: StorageFolder, bytes: number, kind: 'own' | 'copy') {
    try {
      return space.reserve(bytes, kind);
    } catch (error) {
      if (!isDomainError(error, 'blobs/no-space')) throw error;
      for (const file of await listIdlePartials(root, (id) => this.partials.has(id))) {
        await removePartial(file);
        if ((kind === 'own' ? space.room() : space.roomForCopies()) >= bytes) break;
      }
      return space.reserve(bytes, kind);
    }
  }
}

async function removePartial(file: string): Promise<void> {
  await rm(file, { force: true });
  await rm(file.replace(/\.data$/, '.chunks'), { force: true });
}
