/** Takes damaged blobs out of the index, and moves their files aside. */
import { rename } from 'node:fs/promises';
import type { BlobId } from './blob.js';
import type { BlobCommitter } from './blob-committer.js';
import type { BlobIndex } from './blob-index.js';
import type { BucketBlobStorage } from './bucket-storage.js';
import type { BlobDeletionLock } from './deletion-lock.js';
import { getErrnoCode, isDiskDamage } from './disk.js';
import type { FolderComparison } from './folder-comparison.js';
import type { StorageFolderSet } from './folder-set.js';
import type { StorageFolder } from './storage-folder.js';
import type { BlobStoreDeps } from './store-options.js';

export class BlobQuarantine {
  private readonly running = new Map<BlobId, Promise<void>>();

  constructor(
    private readonly deps: Pick<BlobStoreDeps, 'clock' | 'log'> & {
      index: BlobIndex;
      keeping: BlobDeletionLock;
      shelf: BlobCommitter;
      offsite: BucketBlobStorage | undefined;
      folders: StorageFolderSet;
      comparison: FolderComparison;
    },
  ) {}

  add(id: BlobId, reason: string): Promise<void> {
    const work = this.running.get(id) ?? this.quarantineNow(id, reason).finally(() => this.running.delete(id));
    this.running.set(id, work);
    return work;
  }

  /** A new copy of the blob must wait for this, so that its file is not quarantined too. */
  inProgress(id: BlobId): Promise<void> | undefined {
    return this.running.get(id);
  }

  private async quarantineNow(id: BlobId, reason: string): Promise<void> {
    const { folders, index, comparison, keeping, shelf } = this.deps;
    await index.records.read(id);
    const suspect = index.has(id) ? folders.of(id) : undefined;
    if (comparison.needsChecks) await comparison.check([id]);
    if (suspect === undefined || (await comparison.isIntactSubstitute(id))) return;
    // The file of a missing disk is not damaged. The check takes that disk's blobs out of the index.
    await suspect.check();
    await keeping.whileKept(id, () => shelf.exclusively(id, () => this.quarantineIn(suspect, id, reason)));
  }

  private async quarantineIn(folder: StorageFolder, id: BlobId, reason: string): Promise<void> {
    const size = this.deps.index.size(id);
    if (size === undefined || this.deps.folders.of(id) !== folder) return;
    if (await this.deps.offsite?.drop(id)) {
      this.deps.log.warn({ blob: id, reason }, 'evicted a damaged cache file; the blob is still in the bucket');
      return;
    }
    // Record the damage before moving the file. After a crash in between, recovery verifies the file again.
    await this.deps.index.recordDamage({ id, size, reason }, this.deps.clock.now());
    this.deps.log.error({ blob: id, reason }, 'quarantined a damaged blob');
    try {
      if (folder.health === 'ok') await folder.guard(rename(folder.fileOf(id), folder.quarantineFileOf(id)));
    } catch (error) {
      if (getErrnoCode(error) !== 'ENOENT' && !isDiskDamage(error)) throw error;
    }
  }
}
