/**
 * Watches the added storage folders. When one goes missing, its blobs count as damaged, so they are fetched
 * again and confirmed to nobody, but their records stay. When it returns, its files are compared with the records.
 */
import { rename } from 'node:fs/promises';
import type { Clock } from '../runtime/clock.js';
import { describeError } from '../runtime/errors.js';
import { fsyncPath } from '../runtime/folders.js';
import { BackgroundTasks } from '../runtime/lifecycle.js';
import type { Logger } from '../runtime/logging/logger.js';
import type { Random } from '../runtime/random.js';
import { waitAtMost } from '../runtime/waiting/deadline.js';
import { WakeupSignal } from '../runtime/waiting/wakeup.js';
import type { BlobId } from './blob.js';
import type { BlobCommitter } from './blob-committer.js';
import type { BlobIndex } from './blob-index.js';
import { type DiskOperations, measureDisk } from './disk.js';
import type { FolderComparison } from './folder-comparison.js';
import { createBlobSubfolders, probeStorageRoot } from './folder-marker.js';
import type { StorageFolderSet } from './folder-set.js';
import { type AddedFolderRecord, getStorageRoot, readBlobLocations, type StorageFolderOwner } from './location-file.js';
import { computeBlobId } from './manifest.js';
import { createFolderClaimSite } from './ownership/claim-sites.js';
import { StorageOwnership } from './ownership/storage-ownership.js';
import type { PendingDeletions } from './pending-deletions.js';
import { cleanWorkFolders, hashFile } from './recover.js';
import { FOREIGN_SHARE_ID, type FolderHealth, type StorageFolder } from './storage-folder.js';

export const FOLDER_CHECK_INTERVAL_MS = 3000;

export interface StorageFolderMonitorDeps {
  folders: StorageFolderSet;
  deletions: Pick<PendingDeletions, 'load' | 'completeInShare'>;
  index: BlobIndex;
  shelf: Pick<BlobCommitter, 'place'>;
  comparison: Pick<FolderComparison, 'request' | 'noteLoss'>;
  disk: Pick<DiskOperations, 'measure'>;
  clock: Clock;
  random: Random;
  log: Logger;
}

export class StorageFolderMonitor {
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
    if (folder.use !== 'emptied') this.deps.comparison.request();
  }

  /** Finds out at startup which of the added folders can be used. */
  async recover(): Promise<void> {
    const { folders, log } = this.deps;
    await Promise.all(folders.added.map((folder) => folder.check()));
    // A copy has nowhere else for new files.
    if (folders.added.every(({ ownership }) => ownership?.otherOwner)) folders.first.use = 'open';
    for (const folder of folders.added) {
      const details = { folder: folder.path, reason: folder.reason };
      if (folder.health === 'missing' && folder.use !== 'emptied') log.error(details, 'a storage folder is missing');
      // Jobs that have survived the restart may be reading its blobs.
      if (!folder.isReadable) folders.noteOutage(folder);
      else
        await this.scan(folder).catch((error: unknown) =>
          log.error({ ...details, reason: describeError(error) }, 'failed to scan a storage folder; will retry'),
        );
    }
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

  /** Prepares a folder for use, and has it compared with the records. */
  rescan(folder: StorageFolder): Promise<void> {
    const scan = this.scans.get(folder) ?? this.scan(folder).finally(() => this.scans.delete(folder));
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
    if (!(await shelf.place({ blob, file, ...hashed }))) folder.noteSurplus(blob);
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
    const { index, comparison, log } = this.deps;
    const wasReadable = before === 'ok' || before === 'read-only';
    const details = { folder: folder.path, reason: folder.reason };
    if (!folder.isReadable) {
      const { files } = index.totalsOf(folder.place);
      if (folder.use !== 'emptied') log.error({ ...details, files }, 'a storage folder is missing');
      if (wasReadable) this.loseBlobs(folder);
    } else if (folder.health === 'read-only') log.warn(details, 'a storage folder takes no new files');
    else if (this.isWatching) log.info({ folder: folder.path }, 'a storage folder is available');
    if (folder.isReadable && !wasReadable && this.isWatching) folder.hasReturned = true;
    // Other folders may have copies of a lost one's files.
    if (wasReadable && folder.isAway) comparison.request();
    this.wakeup.wake();
  }

  private loseBlobs(folder: StorageFolder): void {
    const { folders, index, comparison } = this.deps;
    if (index.totalsOf(folder.place).files + folder.receiving > 0) comparison.noteLoss();
    folders.noteOutage(folder);
  }

  private async scan(folder: StorageFolder): Promise<void> {
    const { health, outage } = folder;
    await this.deps.deletions.load(folder);
    if (health === 'ok') await folder.guard(this.clean(folder)).catch((error) => this.warn(folder, error));
    await folder.check();
    folder.isScanned = folder.health === health && folder.outage === outage;
    this.deps.comparison.request();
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
