/**
 * Moves blobs between storage folders: out of a folder that is being emptied, and off the first disk when it runs out
 * of space for uploads and jobs.
 * A move copies the file, syncs and verifies the copy, renames it into place and records its new folder. The old file
 * becomes surplus (surplus-files.ts). A crash leaves at most a duplicate, which the next comparison finds.
 */

import { link, open, readdir, rename, rm, stat } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import type { Clock } from '../runtime/clock.js';
import { describeError, isDomainError } from '../runtime/errors.js';
import { fsyncPath } from '../runtime/folders.js';
import type { Logger } from '../runtime/logging/logger.js';
import { formatBytes } from '../runtime/text/amounts.js';
import type { BlobId, BlobStore } from './blob.js';
import { BlobCommitter } from './blob-committer.js';
import { type BlobIndex, SMALL_BLOB_BYTES_MAX } from './blob-index.js';
import type { BlobDeletionLock } from './deletion-lock.js';
import { type DiskOperations, getErrnoCode } from './disk.js';
import { blobErrors } from './errors.js';
import { removeStagingFolders } from './folder-marker.js';
import { MISSING_FILE_REASON, type StorageFolderSet } from './folder-set.js';
import type { FileAndStreamBlobWriter } from './intake.js';
import { verifyBlobContent } from './integrity.js';
import { computeBlobId, isBlobId } from './manifest.js';
import { getRecordPlace } from './record-table.js';
import { hashFile } from './recover.js';
import { storageErrors } from './storage-errors.js';
import type { StorageFolder } from './storage-folder.js';

/** Maximum concurrent moves. Each blocks one of Node's four I/O threads. */
const CONCURRENCY = 2;

export interface BlobMoverDeps {
  folders: StorageFolderSet;
  blobs: Pick<BlobStore, 'read' | 'quarantine'>;
  index: Pick<BlobIndex, 'has' | 'size' | 'records' | 'relocate' | 'damage'>;
  shelf: Pick<BlobCommitter, 'exclusively'>;
  keeping: Pick<BlobDeletionLock, 'whileKept'>;
  intake: Pick<FileAndStreamBlobWriter, 'copyAside'>;
  disk: Pick<DiskOperations, 'syncFolder' | 'link'>;
  /** Called with each blob whose new file has just been verified. */
  onMoved(id: BlobId): void;
  clock: Clock;
  log: Logger;
}

type FolderFilter = (folder: StorageFolder) => boolean;

export class BlobMover {
  constructor(private readonly deps: BlobMoverDeps) {}

  /**
   * Moves every file out of a folder, for as long as it is being emptied.
   * @throws The first error, after trying the other files
   */
  async empty(from: StorageFolder, signal: AbortSignal): Promise<void> {
    const ids = this.listBlobs(from, signal);
    let failure: unknown;
    const work = async () => {
      for (let next = await ids.next(); !next.done; next = await ids.next()) {
        if (signal.aborted || from.use !== 'emptying' || !from.isReadable) return;
        await this.move(next.value, from, (to) => to !== from, signal).catch((error: unknown) => {
          failure ??= error;
        });
      }
    };
    await Promise.all(Array.from({ length: CONCURRENCY }, work));
    if (failure !== undefined) throw failure;
    if (!from.isFirst && from.isWritable && from.use === 'emptying') await this.moveQuarantined(from, signal);
  }

  /** Whether nothing is left in an added folder. `onUnknown` gets each blob file that the store does not know. */
  async isEmpty(folder: StorageFolder, onUnknown: (id: BlobId) => Promise<void>): Promise<boolean> {
    const isUnused = () =>
      folder.isWritable && this.deps.folders.isUnused(folder) && folder.surplus.size === 0 && folder.space.isIdle;
    if (!isUnused()) return false;
    const list = async (name: string) => (await folder.guard(readdir(join(folder.root, name)))).filter(isBlobId);
    let left = (await list('quarantine')).length;
    for (const fan of BlobCommitter.fans()) {
      for (const id of (await list(fan)).filter((name) => name.endsWith(fan))) {
        left += 1;
        await onUnknown(id);
      }
    }
    if (left > 0 || !isUnused()) return false;
    await folder.guard(removeStagingFolders(folder.root));
    for (const name of await folder.guard(readdir(join(folder.root, 'partial'))))
      await folder.guard(rm(join(folder.root, 'partial', name), { force: true }));
    return isUnused();
  }

  /** Returns how many bytes should leave the first disk: none until half of its work space is used. */
  countCrowdingBytes(): number {
    const { folders, index } = this.deps;
    let room = folders.first.space.room();
    if (!folders.hasSeveral || room >= folders.workBytes / 2) return 0;
    for (const id of folders.first.surplus.keys()) room += index.size(id) ?? 0;
    const wanted = room >= folders.workBytes / 2 ? 0 : folders.workBytes - room;
    // Taking at most half of the other disks' space keeps them from filling up in place of the first.
    return Math.min(wanted, Math.floor(folders.room(this.isOtherDisk) / 2));
  }

  /** Moves about that many bytes off the first disk. Returns the number moved. */
  async relieve(bytes: number, signal: AbortSignal): Promise<number> {
    const { folders, index } = this.deps;
    const { first } = folders;
    let moved = 0;
    for await (const id of this.listBlobs(first, signal)) {
      signal.throwIfAborted();
      if (moved >= bytes || first.use !== 'open') break;
      const size = index.size(id) ?? 0;
      if (size <= SMALL_BLOB_BYTES_MAX || size > folders.room(this.isOtherDisk) / 2) continue;
      // Deleting one of several hard links frees nothing.
      if ((await stat(first.fileOf(id)).catch(() => undefined))?.nlink !== 1) continue;
      try {
        await this.move(id, first, this.isOtherDisk, signal);
        moved += size;
      } catch (error) {
        signal.throwIfAborted();
        this.deps.log.warn({ blob: id, reason: describeError(error) }, 'failed to move a file off the first disk');
      }
    }
    return moved;
  }

  private readonly isOtherDisk: FolderFilter = ({ disk }) => disk?.device !== this.deps.folders.first.disk?.device;

  private async *listBlobs(folder: StorageFolder, signal: AbortSignal): AsyncGenerator<BlobId, void, undefined> {
    const { folders, index } = this.deps;
    if (folders.contentOf(folder).files === 0) return;
    for await (const page of index.records.pages()) {
      if (signal.aborted) return;
      for (const [id, record] of page) {
        if (getRecordPlace(record) !== folder.place) continue;
        await index.records.read(id);
        if (this.isIn(folder, id)) yield id;
      }
    }
  }

  private isIn(folder: StorageFolder, id: BlobId): boolean {
    return this.deps.index.has(id) && this.deps.folders.of(id) === folder;
  }

  private async move(blob: BlobId, from: StorageFolder, isAllowed: FolderFilter, signal: AbortSignal): Promise<void> {
    const { index, shelf, keeping, disk, clock } = this.deps;
    const size = index.size(blob) ?? 0;
    const commit = async (to: StorageFolder, copy: string) => {
      if (!this.isIn(from, blob)) return;
      // From here on the file is accounted for, whatever fails.
      to.surplus.set(blob, { since: clock.monotonic() });
      await to.guard(rename(copy, to.fileOf(blob)).then(() => disk.syncFolder(dirname(to.fileOf(blob)))));
      if (!this.isIn(from, blob) || !to.isReadable) return;
      await index.relocate(blob, to.place);
      to.surplus.delete(blob);
      from.surplus.set(blob, { since: clock.monotonic(), isReplaced: true });
      this.deps.onMoved(blob);
    };
    try {
      await this.withCopy({ file: from.fileOf(blob), size, from, isAllowed }, signal, async (to, copy) => {
        const { manifest } = await to.guard(hashFile(copy, signal));
        if (computeBlobId(manifest) !== blob) throw blobErrors('damaged', { blob, reason: 'its copy differs' });
        await keeping.whileKept(blob, () => shelf.exclusively(blob, () => commit(to, copy)));
      });
    } catch (error) {
      signal.throwIfAborted();
      if (this.isIn(from, blob)) await from.guard(this.quarantineIfDamaged(blob, from, error, signal));
      if (this.isIn(from, blob)) throw error;
    }
  }

  private async quarantineIfDamaged(blob: BlobId, from: StorageFolder, error: unknown, signal: AbortSignal) {
    const { blobs } = this.deps;
    const isMissing = () =>
      stat(from.fileOf(blob)).then(
        () => false,
        (cause: unknown) => getErrnoCode(cause) === 'ENOENT',
      );
    if (getErrnoCode(error) === 'ENOENT' && (await isMissing())) return blobs.quarantine(blob, MISSING_FILE_REASON);
    if (!isDomainError(error, 'blobs/damaged')) return;
    // A truncated file is quarantined by the read itself.
    const isIntact = await verifyBlobContent(blobs, blob, () => signal.throwIfAborted()).catch(() => undefined);
    if (isIntact === false) await blobs.quarantine(blob, 'its content no longer matches its hash');
  }

  /** A quarantined file may be all that is left of its blob, so it moves too. */
  private async moveQuarantined(from: StorageFolder, signal: AbortSignal): Promise<void> {
    const { index, shelf, disk } = this.deps;
    for (const blob of (await from.guard(readdir(join(from.root, 'quarantine')))).filter(isBlobId)) {
      const file = from.quarantineFileOf(blob);
      const { size } = await from.guard(stat(file));
      const commit = async (to: StorageFolder, copy: string) => {
        if (index.damage(blob) === undefined) return;
        await rename(copy, to.quarantineFileOf(blob));
        await disk.syncFolder(dirname(to.quarantineFileOf(blob)));
      };
      if (index.damage(blob) !== undefined) {
        await this.withCopy({ file, size, from, isAllowed: (to) => to !== from }, signal, (to, copy) =>
          shelf.exclusively(blob, () => to.guard(commit(to, copy))),
        );
      }
      await from.guard(rm(file, { force: true }));
    }
  }

  /** Runs `work` with a synced temporary copy in another folder. Within a file system, that is a hard link. */
  private async withCopy(
    { file, size, from, isAllowed }: { file: string; size: number; from: StorageFolder; isAllowed: FolderFilter },
    signal: AbortSignal,
    work: (to: StorageFolder, copy: string) => Promise<void>,
  ): Promise<void> {
    const { folders, intake, disk } = this.deps;
    const to = await folders.chooseAmong({ size, device: from.disk?.device }, isAllowed);
    if (to === undefined) {
      const free = formatBytes(folders.room(isAllowed));
      throw storageErrors('no-room', { folder: from.path, needed: formatBytes(folders.contentOf(from).bytes), free });
    }
    const copy = to.tempFile();
    const reservation = to.space.reserve(0, 'own');
    const duplicate = async () => {
      if (to.disk?.device === from.disk?.device) {
        const isLinked = await (disk.link ?? link)(file, copy).then(
          () => true,
          () => false,
        );
        if (isLinked) return fsyncPath(copy);
      }
      const source = await open(file, 'r');
      await intake.copyAside(source, copy, signal).finally(() => source.close());
    };
    try {
      await from.guard(to.guard(duplicate()));
      await work(to, copy);
    } finally {
      await to.guard(rm(copy, { force: true })).catch(() => {});
      reservation.release();
    }
  }
}
