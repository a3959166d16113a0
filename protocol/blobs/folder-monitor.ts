/**
 * Watches the added storage folders. When one goes missing, its blobs count as damaged in memory, so they are fetched
 * again and confirmed to nobody, but their records stay. When it returns, its files are compared with the records.
 */
import { readdir, rename } from 'node:fs/promises';
import { join } from 'node:path';
import type { Clock } from '../runtime/clock.js';
import { describeError } from '../runtime/errors.js';
import { fsyncPath } from '../runtime/folders.js';
import { BackgroundTasks } from '../runtime/lifecycle.js';
import type { Logger } from '../runtime/logging/logger.js';
import type { Random } from '../runtime/random.js';
import { waitAtMost } from '../runtime/waiting/deadline.js';
import { Listeners } from '../runtime/waiting/listeners.js';
import { WakeupSignal } from '../runtime/waiting/wakeup.js';
import type { BlobId, BlobRef } from './blob.js';
import { BlobCommitter } from './blob-committer.js';
import type { BlobIndex } from './blob-index.js';
import type { BlobDeletionLock } from './deletion-lock.js';
import { type DiskOperations, getErrnoCode, measureDisk } from './disk.js';
import { createBlobSubfolders, probeStorageRoot } from './folder-marker.js';
import { FOLDER_AWAY_REASON, type StorageFolderSet } from './folder-set.js';
import { type AddedFolderRecord, getStorageRoot, readBlobLocations, type StorageFolderOwner } from './location-file.js';
import { computeBlobId, isBlobId } from './manifest.js';
import { createFolderClaimSite } from './ownership/claim-sites.js';
import { StorageOwnership } from './ownership/storage-ownership.js';
import type { PendingDeletions } from './pending-deletions.js';
import { cleanWorkFolders, hashFile, MISSING_FILE_REASON } from './recover.js';
import { FOREIGN_SHARE_ID, type FolderHealth, type StorageFolder } from './storage-folder.js';

export const FOLDER_CHECK_INTERVAL_MS = 3000;

export interface StorageFolderMonitorDeps {
  folders: StorageFolderSet;
  deletions: Pick<PendingDeletions, 'load' | 'completeInShare'>;
  index: BlobIndex;
  shelf: Pick<BlobCommitter, 'place' | 'isPlacing'>;
  keeping: Pick<BlobDeletionLock, 'isRemoving'>;
  disk: Pick<DiskOperations, 'measure'>;
  clock: Clock;
  random: Random;
  log: Logger;
}

export class StorageFolderMonitor {
  /** Reports each blob that is available again because its folder has returned. */
  readonly returned = new Listeners<BlobRef>();
  /** When blobs last became unavailable, in Unix milliseconds. */
  lostAt: number | undefined;
  private readonly background: BackgroundTasks;
  private readonly wakeup: WakeupSignal;
  private readonly scans = new Map<StorageFolder, Promise<void>>();
  private isWatching = false;

  constructor(private readonly deps: StorageFolderMonitorDeps) {
    this.background = new BackgroundTasks({ log: deps.log });
    this.wakeup = new WakeupSignal(deps.clock);
  }

  /** Adds the folders that the data folder lists. */
  async attachRecorded(owner: StorageFolderOwner): Promise<void> {
    const { first } = this.deps.folders;
    const { folders: shared, added = [], isFirstEmptying } = readBlobLocations(owner.dataFolder);
    for (const record of added) await this.attach(record, owner);
    for (const path of shared) {
      if (path === first.root) first.ownership = this.createOwnership(path, owner);
      else await this.attach({ id: FOREIGN_SHARE_ID, path, use: 'open' }, owner);
    }
    if (isFirstEmptying) first.use = 'emptying';
    if (first.ownership === undefined) return;
    await first.ownership.renew();
    const { deletions, index } = this.deps;
    await deletions.completeInShare(first, (id) => index.has(id) || index.damage(id) !== undefined);
  }

  /** Adds a folder to the set. It counts as missing until it is checked. */
  async attach(record: AddedFolderRecord, owner: StorageFolderOwner): Promise<StorageFolder> {
    const { folders, disk } = this.deps;
    const isShare = record.id === FOREIGN_SHARE_ID;
    const root = isShare ? record.path : getStorageRoot(record);
    const marker = isShare ? undefined : { id: record.id, peerId: owner.peerId };
    const ownership = this.createOwnership(root, owner);
    await this.measureFirst();
    const folder = folders.create(
      { ...record, root },
      {
        probe: () => probeStorageRoot(disk, root, marker, async () => (await ownership.check()) && !isShare),
        onChange: (before) => this.noteChange(folder, before),
        signal: this.background.signal,
      },
    );
    folder.ownership = ownership;
    folders.added.push(folder);
    return folder;
  }

  createOwnership(root: string, { dataFolder }: StorageFolderOwner): StorageOwnership {
    return new StorageOwnership(this.deps, createFolderClaimSite(root), dataFolder);
  }

  /** Files may have been lost or abandoned while the node was stopped, and their homes would still count them. */
  noteKnownDamage(): void {
    if (this.deps.index.damaged().length > 0) this.lostAt = this.deps.clock.now();
  }

  async measureFirst(): Promise<void> {
    const { folders, disk } = this.deps;
    folders.first.disk = await (disk.measure ?? measureDisk)(folders.first.root);
  }

  /** Takes a folder out of the set. Blobs that are in no other folder then count as damaged. */
  detach(folder: StorageFolder): void {
    const { added, removedOutages } = this.deps.folders;
    if (folder.isReadable) this.loseBlobs(folder);
    if (folder.outage !== undefined && folder.use !== 'emptied') removedOutages.push(folder.outage);
    folder.isRemoved = true;
    folder.health = 'missing';
    added.splice(added.indexOf(folder), 1);
    this.settle();
  }

  /**
   * At startup, takes out of `missing` the blobs that the added folders have, or may have if one is not available.
   */
  async recover(missing: Set<BlobId>): Promise<void> {
    const { folders, index, log } = this.deps;
    await Promise.all(folders.added.map((folder) => folder.check()));
    // A copy has nowhere else for new files.
    if (folders.added.every(({ ownership }) => ownership?.otherOwner)) folders.first.use = 'open';
    for (const folder of folders.added) {
      const details = { folder: folder.path, reason: folder.reason };
      if (folder.health === 'missing' && folder.use !== 'emptied') log.error(details, 'a storage folder is missing');
      if (!folder.isReadable) continue;
      await this.scan(folder, (id) => missing.delete(id)).catch((error: unknown) =>
        log.error({ ...details, reason: describeError(error) }, 'failed to scan a storage folder; will retry'),
      );
    }
    if (this.isComplete) return;
    const blobs = new Map(Array.from(missing, (blob) => [blob, index.size(blob) ?? 0]));
    for (const [blob, size] of blobs) folders.noteAway({ blob, size });
    // Jobs that have survived the restart may be reading these blobs.
    for (const folder of folders.added)
      if (!folder.isScanned) folder.outage = { at: this.deps.clock.monotonic(), blobs };
    missing.clear();
  }

  watch(): void {
    if (this.isWatching) return;
    this.isWatching = true;
    const { folders, clock } = this.deps;
    this.background.repeat('check storage folders', {
      clock,
      pass: () => {
        // A hung disk must not delay the checks of the others.
        for (const folder of folders.all) {
          void folder.check();
          if (folder.health !== 'ok') continue;
          void folder.ownership?.renew();
          if (folder.refusal.reason !== undefined) void folder.refusal.tryWrite();
        }
        this.noteLostShare();
        return FOLDER_CHECK_INTERVAL_MS;
      },
    });
    this.background.repeat('scan storage folders', {
      clock,
      wakeup: this.wakeup,
      pass: async () => {
        const due = folders.added.filter((folder) => folder.isReadable && !folder.isScanned);
        await Promise.all(due.map((folder) => this.rescan(folder)));
        return due.length > 0 ? 'again' : 'idle';
      },
    });
  }

  async stop(): Promise<void> {
    const { folders, clock } = this.deps;
    await this.background.stop();
    const releases = folders.all.flatMap(({ health, ownership }) => (health === 'ok' && ownership?.release()) || []);
    if (releases.length > 0) await waitAtMost(clock, FOLDER_CHECK_INTERVAL_MS, Promise.all(releases));
  }

  /** Compares a folder with the records while the node serves. */
  rescan(folder: StorageFolder): Promise<void> {
    const { index, shelf } = this.deps;
    const claim = (id: BlobId) => !shelf.isPlacing(id) && index.undoDamage(id);
    const scan =
      this.scans.get(folder) ??
      this.scan(folder, claim)
        .then(() => this.settle())
        .finally(() => this.scans.delete(folder));
    this.scans.set(folder, scan);
    return scan;
  }

  /** Records a file that is not in use, but may be the only copy. Quarantines it if it does not match its name. */
  async recordFile(folder: StorageFolder, blob: BlobId): Promise<void> {
    const { shelf, log } = this.deps;
    const file = folder.fileOf(blob);
    const hashed = await folder.guard(hashFile(file, this.background.signal));
    if (computeBlobId(hashed.manifest) !== blob) {
      log.error({ blob, folder: folder.path }, 'quarantined an invalid blob file in a storage folder');
      return folder.guard(rename(file, folder.quarantineFileOf(blob)));
    }
    await folder.guard(fsyncPath(file));
    if (!(await shelf.place({ blob, file, ...hashed }))) this.noteSurplus(folder, blob);
  }

  /** Whether every folder that may have files has been scanned. */
  private get isComplete(): boolean {
    return this.deps.folders.added.every(({ isScanned, use }) => isScanned || use === 'emptied');
  }

  /** A shared folder can be taken over while its node hangs. The first folder cannot be exchanged without a restart. */
  private noteLostShare(): void {
    const { first } = this.deps.folders;
    const otherOwner = first.ownership?.otherOwner;
    if (otherOwner === undefined || first.health !== 'ok') return;
    first.health = 'read-only';
    first.reason = `it was taken over by ${otherOwner}; stop or restart this node`;
    this.deps.log.error({ folder: first.path, reason: first.reason }, 'a storage folder takes no new files');
  }

  private noteChange(folder: StorageFolder, before: FolderHealth): void {
    const { log } = this.deps;
    const details = { folder: folder.path, reason: folder.reason };
    if (!folder.isReadable) {
      if (folder.use !== 'emptied') log.error({ ...details, files: folder.blobs.size }, 'a storage folder is missing');
      if (before === 'ok' || before === 'read-only') this.loseBlobs(folder);
    } else if (folder.health === 'read-only') log.warn(details, 'a storage folder takes no new files');
    else if (this.isWatching) log.info({ folder: folder.path }, 'a storage folder is available');
    this.wakeup.wake();
  }

  private loseBlobs(folder: StorageFolder): void {
    const { folders, index, clock } = this.deps;
    const { blobs } = folder;
    for (const [blob, size] of blobs) if (index.has(blob)) folders.noteAway({ blob, size });
    if (blobs.size > 0) this.lostAt = clock.now();
    for (const blob of folder.surplus.keys()) blobs.set(blob, 0);
    folder.outage = { at: clock.monotonic(), blobs };
    folder.blobs = new Map();
    folder.bytes = 0;
  }

  /** Once no folder is missing, a blob that has not turned up is an ordinary missing file. */
  private settle(): void {
    const { index, log } = this.deps;
    const left = this.isComplete ? index.damaged().filter(({ reason }) => reason === FOLDER_AWAY_REASON) : [];
    for (const damage of left) index.noteDamage({ ...damage, reason: MISSING_FILE_REASON });
    if (left.length > 0) log.error({ blobs: left.length }, 'files of recorded blobs are missing and cannot be served');
  }

  /** `claim` returns whether a recorded blob lacked its file, and makes the blob available. */
  private async scan(folder: StorageFolder, claim: (id: BlobId) => boolean): Promise<void> {
    const { health, outage } = folder;
    await this.deps.deletions.load(folder);
    if (health === 'ok') await folder.guard(this.clean(folder)).catch((error) => this.warn(folder, error));
    for (const fan of BlobCommitter.fans()) {
      this.background.signal.throwIfAborted();
      const names = await folder.guard(readdir(join(folder.root, fan))).catch((error: unknown) => {
        if (getErrnoCode(error) !== 'ENOENT') throw error;
        return [];
      });
      if (!folder.isReadable) return;
      const unrecorded = names.filter((id) => isBlobId(id) && id.endsWith(fan) && !this.sortFile(folder, id, claim));
      for (const blob of health === 'ok' ? unrecorded : [])
        await this.recordFile(folder, blob).catch((error: unknown) => this.warn(folder, error));
    }
    await folder.check();
    folder.isScanned = folder.health === health && folder.outage === outage;
  }

  /** Puts a file to use or notes it as surplus. Returns false if it has to be verified first. */
  private sortFile(folder: StorageFolder, blob: BlobId, claim: (id: BlobId) => boolean): boolean {
    const { folders, index, shelf, keeping, log } = this.deps;
    if (folder.blobs.has(blob)) return true;
    if (claim(blob)) {
      const ref = { blob, size: index.size(blob) ?? 0 };
      folders.assign(ref, folder);
      this.returned.tell(ref, (err) => log.error({ err }, 'a listener for new blobs failed'));
      return true;
    }
    const isSurplus = index.has(blob) || folder.surplus.has(blob) || shelf.isPlacing(blob) || keeping.isRemoving(blob);
    if (isSurplus) this.noteSurplus(folder, blob);
    return isSurplus;
  }

  private noteSurplus(folder: StorageFolder, blob: BlobId): void {
    if (!folder.surplus.has(blob)) folder.surplus.set(blob, { since: this.deps.clock.monotonic() });
  }

  private async clean(folder: StorageFolder): Promise<void> {
    await createBlobSubfolders(folder.root);
    await cleanWorkFolders(this.deps, folder.root);
    folder.mayHaveStagedInputs = true;
  }

  private warn(folder: StorageFolder, error: unknown): void {
    this.deps.log.warn({ folder: folder.path, reason: describeError(error) }, 'failed to tidy a storage folder');
  }
}
