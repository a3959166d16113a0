/**
 * Commits finished blobs to their final location. A blob exists once it is recorded.
 * - A synced file is renamed, its folder is fsynced, and the blob is recorded.
 * - A small blob is written unsynced and recorded with its content; backlog.ts syncs the file later.
 * Concurrent callers share folder syncs and the store batch (group commit). On failure, the file is moved back, or
 * deleted if this module created it.
 */
import { mkdir, readdir, rename, rm } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { type Clock, yieldToEventLoop } from '../runtime/clock.js';
import { isDomainError } from '../runtime/errors.js';
import { createFoldersDurably } from '../runtime/folders.js';
import type { Logger } from '../runtime/logging/logger.js';
import { type Random, randomHex, systemRandom } from '../runtime/random.js';
import { Listeners } from '../runtime/waiting/listeners.js';
import { Semaphore } from '../runtime/waiting/semaphore.js';
import type { SmallBlobFsyncQueue } from './backlog.js';
import type { BlobId, BlobRef } from './blob.js';
import type { BlobIndex } from './blob-index.js';
import type { BlobDeletionLock } from './deletion-lock.js';
import { type DiskOperations, getErrnoCode, mapDiskFullError, writeReadOnlyFile } from './disk.js';
import type { StorageFolderSet } from './folder-set.js';
import { storageErrors } from './storage-errors.js';
import type { StorageFolder } from './storage-folder.js';

const GROUP_MAX = 512;
/** Maximum inline content per group commit. Small, because users' writes wait for the same batch. */
const GROUP_BYTES_MAX = 1024 * 1024;
const SYNC_CONCURRENCY = 16;
const WRITE_CONCURRENCY = 32;
const BASE32 = 'abcdefghijklmnopqrstuvwxyz234567';
/** The possible last letters of a blob id, which encode only three bits. */
const BASE32_LAST = 'aeimquy4';

/** Remote storage to which a blob must be uploaded before it is recorded. */
export interface RemoteBlobStorage {
  put(blob: BlobRef, file: string): Promise<void>;
}

export interface BlobFileToCommit extends BlobRef {
  /** A finished, fsynced file on the same file system. */
  file: string;
  manifest: Uint8Array;
  /** The storage folder for the blob. Defaults to the one that contains `file`. */
  into?: StorageFolder | undefined;
}

export interface InMemoryBlobToCommit extends BlobRef {
  bytes: Uint8Array;
  manifest: Uint8Array;
}

/** Enables deferred syncing of small blobs. Without it, they are synced before being recorded, like other blobs. */
export interface DeferredBlobFsyncDeps {
  backlog: Pick<SmallBlobFsyncQueue, 'hasRoom' | 'add' | 'forget'>;
  create: NonNullable<DiskOperations['create']>;
}

type PendingCommit = (BlobFileToCommit | InMemoryBlobToCommit) & {
  path: string;
  place: string | undefined;
  /** Whether the file has already been renamed, and its folder synced. */
  isMoved: boolean;
  resolve: () => void;
  reject: (error: unknown) => void;
};

export class BlobCommitter {
  /**
   * Verifies an existing copy and quarantines it if damaged, so that good new content is not discarded as a duplicate.
   */
  checkExisting: ((id: BlobId) => Promise<unknown> | undefined) | undefined;
  private waiting: PendingCommit[] = [];
  private flushing: Promise<void> | undefined;
  private readonly placing = new Map<BlobId, Promise<unknown>>();
  private readonly syncs = new Semaphore(SYNC_CONCURRENCY);
  private readonly writes = new Semaphore(WRITE_CONCURRENCY);
  private readonly listeners = new Listeners<BlobRef>();

  constructor(
    private readonly deps: {
      index: BlobIndex;
      keeping: BlobDeletionLock;
      disk: DiskOperations;
      clock: Clock;
      log: Logger;
      random?: Random;
      offsite?: RemoteBlobStorage | undefined;
      small?: DeferredBlobFsyncDeps | undefined;
      folders?: StorageFolderSet;
    },
    private readonly folder: string,
  ) {}

  /** Returns a blob's file path. The 256 subfolders are named after the end of the id, since all ids share a prefix. */
  path(id: BlobId): string {
    return this.deps.folders?.of(id).fileOf(id) ?? this.firstPath(id);
  }

  private firstPath(id: BlobId): string {
    return `${this.folder}/${id.slice(-2)}/${id}`;
  }

  quarantinePath(id: BlobId): string {
    return join(this.deps.folders?.of(id).root ?? this.folder, 'quarantine', id);
  }

  /** Returns the paths at which a damaged blob may have a file. */
  listPossiblePaths(id: BlobId): string[] {
    const others = this.deps.folders?.added.filter((folder) => folder.isWritable) ?? [];
    return [
      this.path(id),
      this.quarantinePath(id),
      ...others.flatMap((one) => [one.fileOf(id), one.quarantineFileOf(id)]),
    ];
  }

  /** Returns a unique path in the temporary folder, which is emptied at startup. */
  tempFile(): string {
    return join(this.folder, 'tmp', randomHex(this.deps.random ?? systemRandom, 12));
  }

  /** Returns the names of the 256 subfolders across which blob files are spread. */
  static fans(): string[] {
    return [...BASE32].flatMap((first) => [...BASE32_LAST].map((last) => first + last));
  }

  async createFolders(): Promise<void> {
    await createFoldersDurably(this.folder);
    const existing = new Set(await readdir(this.folder));
    const missing = ['tmp', 'partial', 'quarantine', ...BlobCommitter.fans()].filter((name) => !existing.has(name));
    for (const name of missing) await mkdir(join(this.folder, name), { recursive: true });
    if (missing.length > 0) await this.deps.disk.syncFolder(this.folder);
  }

  onAdded(listener: (ref: BlobRef) => void): () => void {
    return this.listeners.add(listener);
  }

  /** Commits a blob. If it already exists, renews its retention, leaves the source file in place and returns false. */
  async place(placement: BlobFileToCommit | InMemoryBlobToCommit): Promise<boolean> {
    const { folders, index } = this.deps;
    await index.records.read(placement.blob);
    const checking = this.checkExisting?.(placement.blob);
    if (checking !== undefined) await checking;
    if (!folders?.hasSeveral) return this.placeIn(undefined, placement);
    const placeIn = (folder: StorageFolder) => folder.refusal.watch(this.placeIn(folder, placement));
    if ('bytes' in placement) return folders.writeAnywhere(placement, placeIn);
    // A file from outside the store may be unmovable for reasons that say nothing about the disk.
    return placement.into ? this.placeIn(placement.into, placement) : placeIn(folders.containing(placement.file));
  }

  private async placeIn(folder: StorageFolder | undefined, placement: BlobFileToCommit | InMemoryBlobToCommit) {
    const { index, keeping } = this.deps;
    while (true) {
      const other = this.placing.get(placement.blob);
      if (other !== undefined) await other.catch(() => {});
      else if (index.has(placement.blob)) {
        if ((await keeping.keep([placement.blob])).size > 0) return false;
      } else if (keeping.isRemoving(placement.blob)) await keeping.untilFree(placement.blob);
      else break;
    }
    // The administrator has been told that an emptied folder's disk may be unplugged.
    if (folder?.use === 'emptied')
      throw storageErrors('unavailable', { folder: folder.path, reason: 'it was emptied' });
    this.deps.small?.backlog.forget(placement.blob);
    const added = folder?.isFirst === false ? folder : undefined;
    const placed = 'file' in placement ? this.placeFile(placement, added) : this.placeBytes(placement, added);
    this.placing.set(placement.blob, placed);
    try {
      await (added?.whileReceiving(() => placed) ?? placed);
      return true;
    } finally {
      this.placing.delete(placement.blob);
    }
  }

  /** Runs `work` while no file of the blob is being committed. `work` must not call `place`. */
  async exclusively<T>(id: BlobId, work: () => Promise<T>): Promise<T> {
    for (let other = this.placing.get(id); other; other = this.placing.get(id)) await other.catch(() => {});
    const working = work().finally(() => this.placing.delete(id));
    this.placing.set(id, working);
    return working;
  }

  /** Renames and syncs outside the group commit, so that a slow disk does not delay the commits of the others. */
  private async placeInAdded(placement: BlobFileToCommit, folder: StorageFolder): Promise<void> {
    const path = folder.fileOf(placement.blob);
    await folder.guard(rename(placement.file, path));
    try {
      await folder.guard(this.deps.disk.syncFolder(dirname(path)));
    } catch (error) {
      await folder.guard(rename(path, placement.file)).catch(() => {});
      throw error;
    }
    await this.enqueue(placement, folder);
  }

  private placeFile(placement: BlobFileToCommit, added?: StorageFolder): Promise<void> {
    const { offsite } = this.deps;
    if (added !== undefined) return this.placeInAdded(placement, added);
    if (offsite === undefined) return this.enqueue(placement);
    return offsite.put(placement, placement.file).then(() => this.enqueue(placement));
  }

  private async placeBytes(placement: InMemoryBlobToCommit, added?: StorageFolder): Promise<void> {
    try {
      if (added !== undefined) await this.placeSynced(placement, added);
      else if (await this.writes.run(() => this.createUnsynced(placement))) await this.enqueue(placement);
      else await this.placeSynced(placement);
    } catch (error) {
      throw mapDiskFullError(error, placement.size);
    }
  }

  /** Writes a small blob's file without syncing. Returns false if the caller must use a synced write instead. */
  private async createUnsynced({ blob, bytes }: InMemoryBlobToCommit): Promise<boolean> {
    const { small } = this.deps;
    if (!small?.backlog.hasRoom) return false;
    try {
      await small.create(this.firstPath(blob), bytes);
      return true;
    } catch (error) {
      // The existing file may be intact and synced, so only a synced file may replace it.
      if (getErrnoCode(error) === 'EEXIST') return false;
      throw error;
    }
  }

  private async placeSynced({ bytes, ...described }: InMemoryBlobToCommit, added?: StorageFolder): Promise<void> {
    const file = (added ?? this).tempFile();
    try {
      await this.writes.run(() => writeReadOnlyFile(this.deps.disk, file, bytes));
      await this.placeFile({ ...described, file }, added);
    } catch (error) {
      await rm(file, { force: true }).catch(() => {});
      throw error;
    }
  }

  private enqueue(placement: BlobFileToCommit | InMemoryBlobToCommit, movedTo?: StorageFolder): Promise<void> {
    const path = movedTo?.fileOf(placement.blob) ?? this.firstPath(placement.blob);
    return new Promise<void>((resolve, reject) => {
      this.waiting.push({ resolve, reject, path, place: movedTo?.place, isMoved: movedTo !== undefined, ...placement });
      this.flushing ??= this.flush();
    });
  }

  async idle(): Promise<void> {
    await this.flushing;
  }

  private async flush(): Promise<void> {
    const { index, clock, small } = this.deps;
    while (this.waiting.length > 0) {
      // Yield once, so that blobs from the same packet share a batch and a confirmation.
      await yieldToEventLoop();
      const moved = await this.move(this.waiting.splice(0, groupLength(this.waiting)));
      if (moved.length === 0) continue;
      try {
        const folders = new Set(
          moved.filter((waiting) => 'file' in waiting && !waiting.isMoved).map(({ path }) => dirname(path)),
        );
        await Promise.all([...folders].map((folder) => this.syncs.run(() => this.deps.disk.syncFolder(folder))));
        for (const { blob } of moved) await index.records.read(blob);
        const healed = moved.filter((waiting) => index.damage(waiting.blob) !== undefined);
        await index.record(moved, clock.now());
        await this.dropHealed(healed);
      } catch (error) {
        await this.undo(moved, error);
        continue;
      }
      for (const waiting of moved) {
        if ('bytes' in waiting) small?.backlog.add(waiting);
        waiting.resolve();
        this.announce({ blob: waiting.blob, size: waiting.size });
      }
    }
    // Clear `flushing` in the same tick as the last queue check. Otherwise a newly queued blob might never be
    // committed.
    this.flushing = undefined;
  }

  /** Renames a group's files concurrently. Sequential renames would each queue behind other files' syncs. */
  private async move(group: readonly PendingCommit[]): Promise<PendingCommit[]> {
    const failed = new Set<PendingCommit>();
    await Promise.all(
      group
        .filter((waiting) => 'file' in waiting)
        .filter(({ isMoved }) => !isMoved)
        .map((waiting) =>
          rename(waiting.file, waiting.path).catch((error: unknown) => {
            failed.add(waiting);
            waiting.reject(error);
          }),
        ),
    );
    return group.filter((waiting) => !failed.has(waiting));
  }

  /** Deletes the quarantined copies of blobs that have been replaced. */
  private async dropHealed(healed: readonly BlobRef[]): Promise<void> {
    for (const { blob } of healed) {
      const warn = (err: unknown) => this.deps.log.warn({ blob, err }, 'failed to remove a quarantined file');
      await rm(join(this.folder, 'quarantine', blob), { force: true }).catch(warn);
      for (const folder of this.deps.folders?.added ?? [])
        if (folder.isWritable) rm(folder.quarantineFileOf(blob), { force: true }).catch(warn);
    }
  }

  private async undo(moved: readonly PendingCommit[], error: unknown): Promise<void> {
    // The commit may have succeeded, so leave the files in place. If it did not, the next start indexes them.
    if (isDomainError(error, 'store/unknown')) {
      for (const waiting of moved) waiting.reject(error);
      return;
    }
    for (const waiting of moved) {
      try {
        await ('file' in waiting ? rename(waiting.path, waiting.file) : rm(waiting.path));
      } catch (undoError) {
        // The next start verifies the unrecorded file, and indexes or quarantines it.
        if (getErrnoCode(undoError) !== 'ENOENT')
          this.deps.log.warn({ err: undoError }, 'failed to roll back a blob file');
      }
      waiting.reject(mapDiskFullError(error, waiting.size));
    }
  }

  private announce(ref: BlobRef): void {
    this.listeners.tell(ref, (error) => this.deps.log.error({ err: error }, 'a listener for new blobs failed'));
  }
}

/** Returns how many of the queued blobs fit in the next group commit. */
function groupLength(waiting: readonly PendingCommit[]): number {
  let length = 0;
  let bytes = 0;
  for (const one of waiting) {
    length += 1;
    if ('bytes' in one) bytes += one.size;
    if (length === GROUP_MAX || bytes >= GROUP_BYTES_MAX) break;
  }
  return length;
}
