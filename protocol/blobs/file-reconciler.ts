/**
 * Makes one blob's record agree with its files, while the blob is neither written, moved nor deleted. What a listing
 * showed is only a reason to look: every decision rests on what is found under those locks.
 * - The file is in another folder than the record says: it is verified, and the record follows it.
 * - It is in several folders: the other copies become surplus.
 * - It is in an emptied folder, whose disk may be unplugged at any time: it is not put to use.
 * - It is nowhere: it is assumed to be in a missing folder if there is one, and is otherwise reported as missing.
 * - It has no valid record: it is verified, and recorded or quarantined, unless its deletion is pending.
 */

import { rename, rm, stat } from 'node:fs/promises';
import { dirname } from 'node:path';
import type { Clock } from '../runtime/clock.js';
import { describeError } from '../runtime/errors.js';
import { fsyncPath } from '../runtime/folders.js';
import type { Logger } from '../runtime/logging/logger.js';
import { Listeners } from '../runtime/waiting/listeners.js';
import { Semaphore } from '../runtime/waiting/semaphore.js';
import { BLOB_RECREATE_FAILED_REASON } from './backlog.js';
import type { BlobId, BlobRef } from './blob.js';
import type { BlobCommitter } from './blob-committer.js';
import type { BlobIndex } from './blob-index.js';
import type { BlobDeletionLock } from './deletion-lock.js';
import { getErrnoCode, isDiskDamage } from './disk.js';
import { MISSING_FILE_REASON, type StorageFolderSet } from './folder-set.js';
import { computeBlobId } from './manifest.js';
import { type BlobRecord, getRecordPlace } from './record-table.js';
import { type HashedFile, hashFile } from './recover.js';
import type { StorageFolder } from './storage-folder.js';

export interface BlobFileReconcilerDeps {
  index: BlobIndex;
  folders: StorageFolderSet;
  shelf: Pick<BlobCommitter, 'exclusively'>;
  keeping: Pick<BlobDeletionLock, 'whilePinned'>;
  clock: Clock;
  log: Logger;
}

/** Returns the size of a blob's file, or `absent` also if access is denied or the folder goes missing meanwhile. */
export async function measureBlobFile(folder: StorageFolder, id: BlobId): Promise<number | 'absent' | 'damaged'> {
  try {
    return (await folder.guard(folder.lookups.run(() => stat(folder.fileOf(id))))).size;
  } catch (error) {
    if (isDiskDamage(error)) return 'damaged';
    if (!folder.isReadable || ['ENOENT', 'ENOTDIR', 'EACCES'].includes(getErrnoCode(error) ?? '')) return 'absent';
    throw error;
  }
}

function isUnreadableFile(error: unknown): boolean {
  return isDiskDamage(error) || ['EISDIR', 'ELOOP', 'EACCES'].includes(getErrnoCode(error) ?? '');
}

export class BlobFileReconciler {
  /** Report each blob that has become available, or unavailable. */
  readonly found = new Listeners<BlobRef>();
  readonly lost = new Listeners<BlobId>();
  /** Reports each blob whose file has vanished from its path, although another folder has a copy. */
  readonly displaced = new Listeners<BlobId>();
  /** Set while the records' folders mean nothing, as after an upgrade. Hashing every file then could take days. */
  arePlacesDoubtful = false;
  /** Hashing takes a buffer and an I/O thread for each file. */
  private readonly hashing = new Semaphore(2);

  constructor(private readonly deps: BlobFileReconcilerDeps) {}

  reconcile(id: BlobId, signal: AbortSignal): Promise<void> {
    const { index, keeping, shelf } = this.deps;
    const work = async () => {
      const record = await index.records.read(id);
      const wasAvailable = index.has(id);
      const isValid = record?.state === 'here' && index.damage(id)?.reason !== BLOB_RECREATE_FAILED_REASON;
      await (isValid ? this.locate(id, record, signal) : this.recordFiles(id, signal));
      const size = index.size(id);
      if (size === undefined && wasAvailable) this.lost.tell(id);
      if (size !== undefined && !wasAvailable) this.announce({ blob: id, size });
    };
    return keeping.whilePinned(id, () => shelf.exclusively(id, work));
  }

  announce(ref: BlobRef): void {
    this.found.tell(ref, (err) => this.deps.log.error({ err }, 'a listener for new blobs failed'));
  }

  async isIntact(folder: StorageFolder, id: BlobId, signal: AbortSignal): Promise<boolean> {
    try {
      const { manifest } = await this.hashing.run(() => folder.guard(hashFile(folder.fileOf(id), signal)));
      return computeBlobId(manifest) === id;
    } catch (error) {
      if (isUnreadableFile(error) || getErrnoCode(error) === 'ENOENT' || !folder.isReadable) return false;
      throw error;
    }
  }

  private async listHolders(id: BlobId): Promise<StorageFolder[]> {
    const readable = this.deps.folders.all.filter(({ isReadable }) => isReadable);
    const sizes = await Promise.all(readable.map((folder) => measureBlobFile(folder, id)));
    return readable.filter((folder, at) => sizes[at] !== 'absent' && folder.isReadable);
  }

  private async chooseCopy(id: BlobId, place: string, holders: readonly StorageFolder[], signal: AbortSignal) {
    // The owner of a read-only folder may delete its copy, so an own copy must not become surplus in its favour.
    const rank = (one: StorageFolder) => (one.health === 'ok' ? 0 : 2) + (one.place === place ? 0 : 1);
    const isInUse = ({ use }: StorageFolder) => use !== 'emptied';
    // Records still name a folder that 0.4.0 has emptied, so its old copies come last.
    const ranked = [...holders].sort((a, b) => Number(isInUse(b)) - Number(isInUse(a)) || rank(a) - rank(b));
    for (const folder of ranked) {
      if (folder.place === place) return folder;
      // The folder may be emptied while the file is hashed.
      if (isInUse(folder) && (await this.isTrusted(folder, id, signal)) && isInUse(folder)) return folder;
    }
    return undefined;
  }

  /** A damaged file stays in its place if its disk is read-only, which only an added folder's can be. */
  private async isTrusted(folder: StorageFolder, id: BlobId, signal: AbortSignal): Promise<boolean> {
    if (folder.isFirst || this.arePlacesDoubtful) return true;
    if (folder.surplus.get(id)?.isCorrupt) return false;
    if (await this.isIntact(folder, id, signal)) return true;
    await folder.check();
    if (folder.isReadable) folder.surplus.set(id, { since: this.deps.clock.monotonic(), isCorrupt: true });
    return false;
  }

  private async locate(id: BlobId, record: BlobRecord, signal: AbortSignal): Promise<void> {
    const { index } = this.deps;
    const holders = await this.listHolders(id);
    const chosen = await this.chooseCopy(id, getRecordPlace(record), holders, signal);
    if (chosen === undefined) {
      for (const folder of holders) folder.noteSurplus(id);
      return this.noteAbsent(id, record);
    }
    const isInPlace = holders.some(({ place }) => place === getRecordPlace(record));
    if (!isInPlace && index.has(id) && !this.arePlacesDoubtful) this.displaced.tell(id);
    await chosen.whileReceiving(() => index.relocate(id, chosen.place));
    index.undoDamage(id);
    for (const folder of holders) {
      if (folder === chosen) continue;
      // The chosen copy may not have been verified, whatever a move established about an earlier one.
      if (chosen.place !== getRecordPlace(record)) folder.surplus.delete(id);
      folder.noteSurplus(id);
    }
  }

  private async noteAbsent(id: BlobId, record: BlobRecord): Promise<void> {
    const { index, folders } = this.deps;
    // The files of a disk that has just been unmounted look deleted.
    if (index.has(id)) await folders.of(id).check();
    if (!index.has(id)) return;
    const away = folders.added.find(({ isAway }) => isAway);
    if (away !== undefined) await index.relocate(id, away.place);
    else await index.noteMissing({ id, size: record.size, reason: MISSING_FILE_REASON });
  }

  private async recordFiles(id: BlobId, signal: AbortSignal): Promise<void> {
    const { index } = this.deps;
    const holders = await this.listHolders(id);
    for (const folder of holders) {
      if (folder.isFirst && index.damage(id)?.reason === BLOB_RECREATE_FAILED_REASON) continue;
      if (index.has(id)) folder.noteSurplus(id);
      else if (folder.isWritable && folder.use !== 'emptied' && !folder.surplus.has(id))
        await folder.whileReceiving(() => this.recordFile(folder, id, signal));
    }
    if (!index.has(id) && index.damage(id) === undefined) return;
    for (const folder of holders) if (folder.use === 'emptied') folder.noteSurplus(id);
  }

  /** The file may be the only copy of a job's output, which was renamed but not recorded before a crash. */
  private async recordFile(folder: StorageFolder, blob: BlobId, signal: AbortSignal): Promise<void> {
    const { index, clock, log } = this.deps;
    const file = folder.fileOf(blob);
    let hashed: HashedFile;
    try {
      hashed = await this.hashing.run(() => folder.guard(hashFile(file, signal)));
    } catch (error) {
      if (!isUnreadableFile(error)) throw error;
      return this.quarantine(folder, blob, describeError(error));
    }
    if (computeBlobId(hashed.manifest) !== blob) {
      // A power failure leaves an unrecorded small file empty.
      if (hashed.size === 0) return folder.guard(rm(file));
      return this.quarantine(folder, blob, 'its content does not match its hash');
    }
    await folder.guard(fsyncPath(file).then(() => fsyncPath(dirname(file))));
    await index.record([{ blob, ...hashed, place: folder.place }], clock.now());
    log.info({ blob, bytes: hashed.size }, 'indexed an intact blob file that had no record');
  }

  private quarantine(folder: StorageFolder, blob: BlobId, reason: string): Promise<void> {
    this.deps.log.error({ blob, reason }, 'quarantined an invalid blob file that had no record');
    return folder.guard(rename(folder.fileOf(blob), folder.quarantineFileOf(blob)));
  }
}
