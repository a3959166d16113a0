/**
 * Resolves the files that the store does not read. Such a file is deleted if its blob was deleted, or if the copy in
 * use is intact and nothing uses the old path. If the blob has no other copy, the file becomes that copy.
 */
import type { Clock } from '../runtime/clock.js';
import { describeError } from '../runtime/errors.js';
import type { Logger } from '../runtime/logging/logger.js';
import type { BlobId, BlobStore } from './blob.js';
import type { BlobCommitter } from './blob-committer.js';
import type { BlobIndex } from './blob-index.js';
import type { BlobDeletionLock } from './deletion-lock.js';
import { getErrnoCode } from './disk.js';
import type { StorageFolderMonitor } from './folder-monitor.js';
import type { StorageFolderSet } from './folder-set.js';
import { verifyBlobContent } from './integrity.js';
import type { PendingDeletions } from './pending-deletions.js';
import { createBlobPathMatcher, type StorageFolder, type SurplusFile } from './storage-folder.js';

/** How long an old path stays valid for a caller that was given it and has yet to open it. */
export const OLD_PATH_GRACE_MS = 15_000;

/** What jobs may open by path. */
export interface BlobPathUsers {
  /** Texts that contain the paths. */
  texts: Iterable<string>;
  /** For how long the oldest job has been in preparation, during which its paths are not known. */
  preparingMs: number;
  /** The names of all runs that have state on disk. */
  runNames: readonly string[];
  /** Whether the sandbox of a run does not hide a storage folder. */
  canRead(folder: string): boolean;
}

export interface SurplusFileResolverDeps {
  folders: StorageFolderSet;
  monitor: Pick<StorageFolderMonitor, 'recordFile'>;
  deletions: PendingDeletions;
  blobs: Pick<BlobStore, 'read' | 'quarantine'>;
  index: Pick<BlobIndex, 'has' | 'damage' | 'records'>;
  shelf: Pick<BlobCommitter, 'exclusively'>;
  keeping: Pick<BlobDeletionLock, 'isHeld' | 'isRemoving'>;
  findPathUsers(): BlobPathUsers;
  clock: Clock;
  log: Logger;
}

export class SurplusFileResolver {
  constructor(private readonly deps: SurplusFileResolverDeps) {}

  async resolveAll(signal: AbortSignal): Promise<void> {
    const { folders, deletions, log } = this.deps;
    const due = folders.all.filter(({ isWritable, surplus }) => isWritable && surplus.size > 0);
    if (due.length === 0) return;
    const isInUse = this.createUseCheck();
    for (const folder of due) {
      const resolved: BlobId[] = [];
      let failure: unknown;
      for (const [id, file] of [...folder.surplus]) {
        if (signal.aborted || !folder.isWritable) break;
        const isDone = await this.resolve(folder, id, file, isInUse(folder, id, file), signal).catch(
          (error: unknown) => {
            failure ??= error;
          },
        );
        if (isDone && folder.surplus.get(id) === file && folder.surplus.delete(id)) resolved.push(id);
      }
      await deletions.forget(folder, resolved);
      if (failure === undefined || signal.aborted) continue;
      const reason = describeError(failure);
      if (reason !== folder.obstacle) log.warn({ folder: folder.path, reason }, 'failed to delete a surplus file');
      folder.obstacle = reason;
    }
  }

  /** Whether nothing needs the surplus files of a folder in which they cannot be deleted. */
  isDispensable(folder: StorageFolder): boolean {
    const { index, keeping } = this.deps;
    const isInUse = this.createUseCheck();
    for (const [id, file] of folder.surplus) if (index.damage(id) || isInUse(folder, id, file)) return false;
    return !keeping.isHeld;
  }

  private createUseCheck(): (folder: StorageFolder, id: BlobId, file: SurplusFile) => boolean {
    const { texts, preparingMs } = this.deps.findPathUsers();
    const unusedBefore = this.deps.clock.monotonic() - Math.max(OLD_PATH_GRACE_MS, preparingMs);
    const isNamed = createBlobPathMatcher(texts);
    return ({ root }, id, { since }) => since >= unusedBefore || isNamed(root, id);
  }

  /** Returns whether the folder no longer has a surplus file of the blob. */
  private async resolve(folder: StorageFolder, id: BlobId, file: SurplusFile, isInUse: boolean, signal: AbortSignal) {
    const { folders, index, shelf, keeping, deletions } = this.deps;
    await index.records.read(id);
    if (keeping.isRemoving(id)) return false;
    if (index.damage(id) !== undefined) return folder.use !== 'emptied' && this.rescue(folder, id);
    if (!index.has(id)) {
      const files = [folder.fileOf(id), ...folder.remnantsOf(id)];
      return shelf.exclusively(
        id,
        async () => !index.has(id) && !index.damage(id) && deletions.deleteNow(folder, files),
      );
    }
    const current = folders.of(id);
    if (current === folder) return true;
    // A backup looks through the folders one by one, and would miss a file that moves meanwhile.
    if (isInUse || keeping.isHeld) return false;
    // A disk that has just returned may have lost the copy that the move verified.
    if (!(file.isReplaced && current.isCompared) && !(await this.verify(id, signal))) return false;
    await current.check();
    return shelf.exclusively(
      id,
      async () => index.has(id) && folders.of(id) === current && deletions.deleteNow(folder, [folder.fileOf(id)]),
    );
  }

  private async rescue(folder: StorageFolder, id: BlobId): Promise<boolean> {
    try {
      await this.deps.monitor.recordFile(folder, id);
      return !this.deps.index.has(id) || this.deps.folders.of(id) === folder;
    } catch (error) {
      if (getErrnoCode(error) !== 'ENOENT') throw error;
      await folder.check();
      return folder.isWritable;
    }
  }

  /** Whether the copy in use is intact. If not, it is quarantined, so that the next pass uses the surplus file. */
  private async verify(id: BlobId, signal: AbortSignal): Promise<boolean> {
    const { blobs, folders } = this.deps;
    if (await folders.of(id).guard(verifyBlobContent(blobs, id, () => signal.throwIfAborted()))) return true;
    await blobs.quarantine(id, 'its content no longer matches its hash');
    return false;
  }
}
