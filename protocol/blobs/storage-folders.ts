/**
 * A node's storage folders as its administrator manages them: adding, emptying, removing and reporting. See
 * docs/design/decisions/115-storage-folders.md. The use of an added folder:
 * waiting → open ⇄ emptying → emptied → open, or removed.
 */

import { realpath } from 'node:fs/promises';
import { type Clock, sleep } from '../runtime/clock.js';
import { describeError, getErrorMessage, isDomainError } from '../runtime/errors.js';
import { BackgroundTasks, type LifecycleService } from '../runtime/lifecycle.js';
import type { Logger } from '../runtime/logging/logger.js';
import type { Random } from '../runtime/random.js';
import { formatBytes } from '../runtime/text/amounts.js';
import { raceWithAbortSignal, runWithTimeout, waitAtMost } from '../runtime/waiting/deadline.js';
import { Semaphore } from '../runtime/waiting/semaphore.js';
import { WakeupSignal } from '../runtime/waiting/wakeup.js';
import type { BlobId } from './blob.js';
import type { BlobIndex } from './blob-index.js';
import { BlobMover, type BlobMoverDeps } from './blob-mover.js';
import type { FolderComparison } from './folder-comparison.js';
import {
  prepareStorageRoot,
  rejectFolderOverlap,
  removeStagingFolders,
  removeStorageRoot,
  resolveStoragePath,
} from './folder-marker.js';
import type { StorageFolderMonitor } from './folder-monitor.js';
import { FOLDER_AWAY_REASON } from './folder-set.js';
import {
  type AddedFolderRecord,
  getStorageRoot,
  STORAGE_FOLDERS_MAX,
  type StorageFolderOwner,
  updateBlobLocations,
} from './location-file.js';
import { storageErrors } from './storage-errors.js';
import { FOREIGN_SHARE_ID, type StorageFolder } from './storage-folder.js';
import { describeStorageFolder, type StorageStatus } from './storage-status.js';
import { type BlobPathUsers, SurplusFileResolver, type SurplusFileResolverDeps } from './surplus-files.js';

const PASS_MS = 3000;
const PROGRESS_MS = 500;
const RETRY_MS = 60_000;
/** The pause after too little could be moved off the first disk, which took a look at every blob there. */
const RELIEF_RETRY_MS = 600_000;
const ADD_MS = 60_000;

export type StorageFoldersDeps = BlobMoverDeps &
  Omit<SurplusFileResolverDeps, 'findPathUsers'> & {
    monitor: StorageFolderMonitor;
    comparison: Pick<FolderComparison, 'lostAt' | 'request' | 'completeIfSmall'>;
    index: BlobIndex;
    random: Random;
    clock: Clock;
    log: Logger;
  };

export interface EmptyingProgress {
  /** What is left to move. */
  files: number;
  bytes: number;
  /** Old copies that a job, a request or a backup may still read. */
  oldCopies: number;
}

export class StorageFolders {
  private readonly mover: BlobMover;
  private readonly background: BackgroundTasks;
  private readonly wakeup: WakeupSignal;
  private readonly changes = new Semaphore(1);
  private readonly retryAt = new Map<StorageFolder, number>();
  private findPathUsers: (() => BlobPathUsers) | undefined;
  private isMoving = false;

  constructor(
    private readonly deps: StorageFoldersDeps,
    private readonly owner: StorageFolderOwner,
  ) {
    this.mover = new BlobMover(deps);
    this.background = new BackgroundTasks({ log: deps.log });
    this.wakeup = new WakeupSignal(deps.clock);
  }

  /** The added folders. */
  get paths(): string[] {
    return this.deps.folders.added.map(({ path }) => path);
  }

  /** What jobs may not see: the added folders, and the empty mount points on which missing ones may return. */
  get hiddenPaths(): string[] {
    return this.deps.folders.added.flatMap(({ path, mountPoint }) => (mountPoint ? [path, mountPoint] : [path]));
  }

  /** The roots of the folders that belong to another data folder. */
  get foreignRoots(): string[] {
    return this.deps.folders.added.filter(({ ownership }) => ownership?.otherOwner).map(({ root }) => root);
  }

  /** When blobs were last found to be lost, in Unix milliseconds. */
  get lostAt(): number | undefined {
    return this.deps.comparison.lostAt;
  }

  /** Whether a blob is recorded, and probably in a folder that is missing. */
  isAway(id: BlobId): boolean {
    return this.deps.folders.isAway(id);
  }

  /** Whether a blob of a missing folder may be fetched in the background, without filling the remaining disks. */
  hasRoomToRefetch(id: BlobId): boolean {
    const { folders, index } = this.deps;
    return folders.room() - (index.damage(id)?.size ?? 0) >= folders.workBytes;
  }

  isReadOnly(path: string): boolean {
    return this.deps.folders.added.some((folder) => folder.path === path && folder.health === 'read-only');
  }

  /** Returns the status if the node has added folders, or has lost its shared folder. */
  statusOfSeveral(): StorageStatus | undefined {
    const { hasSeveral, first } = this.deps.folders;
    return hasSeveral || first.health !== 'ok' ? this.status() : undefined;
  }

  /** Returns the status with fresh figures, as far as the disks respond. */
  async measure(): Promise<StorageStatus> {
    const { folders, monitor, clock } = this.deps;
    await monitor.measureFirst();
    await waitAtMost(clock, PASS_MS, Promise.all(folders.added.map((folder) => folder.check())));
    return this.status();
  }

  status(): StorageStatus {
    const { folders, index } = this.deps;
    return {
      folders: folders.all.map((folder) => describeStorageFolder(folder, folders)),
      unavailable: index.countStranded(FOLDER_AWAY_REASON),
    };
  }

  /** Returns the service that moves files and deletes old copies. Start it once the running jobs are known. */
  createMovingService(findPathUsers: () => BlobPathUsers): LifecycleService {
    this.deps.folders.listJobTexts = () => findPathUsers().texts;
    return {
      start: async () => {
        this.findPathUsers = findPathUsers;
        this.beginMoving();
      },
      stop: () => this.background.stop(),
    };
  }

  /**
   * Adds a folder, puts one that was being emptied back into use, or follows a disk to its new mount point. Unless
   * `isUrgent`, it takes no files while a running job could read them.
   * @returns The folder's real path
   * @throws `storage/…`
   */
  add(given: string, { isUrgent = false } = {}): Promise<string> {
    return this.changes.run(async () => {
      const { folders, monitor } = this.deps;
      const known = await this.lookUp(given);
      if (known !== undefined) {
        await this.requireReadable(known);
        const mayHaveOldCopies = known.use === 'emptied' && (known.surplus.size > 0 || !known.isCompared);
        this.setUse(known, isUrgent || known.use === 'open' || this.isHidden(known) ? 'open' : 'waiting');
        if (mayHaveOldCopies) this.deps.comparison.request();
        return known.path;
      }
      const record = await this.prepare(given);
      const former = folders.added.find(({ id }) => id === record.id);
      await former?.check();
      if (former?.isReadable && former.ownership?.otherOwner === undefined)
        throw storageErrors('overlaps', { folder: record.path, other: former.path });
      this.save([...folders.added.filter((one) => one !== former), record]);
      const folder = await monitor.attach(record, this.owner);
      if (former !== undefined) monitor.detach(former);
      monitor.watch();
      this.beginMoving();
      await this.requireReadable(folder);
      await monitor.rescan(folder);
      await this.deps.comparison.completeIfSmall();
      if (isUrgent || this.isHidden(folder)) this.setUse(folder, 'open');
      this.deps.log.info({ folder: folder.path }, 'added a storage folder');
      return folder.path;
    });
  }

  /**
   * Makes this data folder the owner of one folder, or of all that belong to another.
   * @returns Their paths
   * @throws `storage/unknown`, `storage/unavailable`, `storage/owner-running`
   */
  takeOver(given: string | undefined): Promise<string[]> {
    return this.changes.run(async () => {
      const { folders, monitor, log } = this.deps;
      const named = given === undefined ? folders.added : [(await this.lookUp(given)) ?? (await this.find(given))];
      const foreign = named.filter(({ ownership }) => ownership?.otherOwner);
      for (const folder of foreign) {
        await this.requireReadable(folder);
        await folder.ownership?.takeOver(folder.path);
        log.info({ folder: folder.path }, 'took over a storage folder');
        await folder.check();
        await monitor.rescan(folder);
        await this.deps.comparison.completeIfSmall();
      }
      return foreign.map(({ path }) => path);
    });
  }

  /**
   * Begins to empty a folder, which continues after restarts.
   * @throws `storage/unknown`, `storage/unavailable`, `storage/no-room`
   */
  beginEmptying(given: string): Promise<string> {
    return this.changes.run(async () => {
      const { folders } = this.deps;
      const folder = await this.find(given);
      if (folder.use === 'emptied') return folder.path;
      await Promise.all(folders.added.map((one) => one.check()));
      await this.requireReadable(folder);
      const others = folders.all.filter((one) => one !== folder && one.takesFiles);
      const leaving = folders.all.filter((one) => one === folder || one.use === 'emptying');
      const needed = leaving
        .filter(({ disk }) => !others.some((other) => other.disk?.device === disk?.device))
        .reduce((sum, one) => sum + folders.contentOf(one).bytes, 0);
      const free = others.length === 0 ? 0 : folders.room((one) => one !== folder);
      if (needed > free || (others.length === 0 && folder.isFirst))
        throw storageErrors('no-room', { folder: folder.path, needed: formatBytes(needed), free: formatBytes(free) });
      this.setUse(folder, 'emptying');
      return folder.path;
    });
  }

  /**
   * Waits until a folder is empty.
   * @throws `storage/stuck`, `storage/unavailable`, `storage/cancelled`
   */
  async untilEmptied(given: string, onProgress: (progress: EmptyingProgress) => void, signal: AbortSignal) {
    const { folders, clock } = this.deps;
    const folder = await this.find(given);
    for (; folder.use !== 'emptied'; await sleep(clock, PROGRESS_MS, signal)) {
      const left = { ...folders.contentOf(folder), oldCopies: folder.surplus.size };
      if (folder.use !== 'emptying') throw storageErrors('cancelled', { folder: folder.path });
      if (folder.obstacle !== undefined) throw storageErrors('stuck', { folder: folder.path, reason: folder.obstacle });
      if (!folder.isReadable) throw storageErrors('unavailable', { folder: folder.path, reason: folder.reason });
      if (folder.isFirst && left.files + left.oldCopies === 0) return;
      onProgress(left);
    }
  }

  /**
   * Stops using an emptied folder. With `abandon`, any folder is dropped, and its files are left as they are.
   * @throws `storage/unknown`, `storage/first`, `storage/not-emptied`
   */
  remove(given: string, { abandon = false } = {}): Promise<string> {
    return this.changes.run(async () => {
      const { folders, monitor, log } = this.deps;
      const folder = await this.find(given);
      if (folder.isFirst) throw storageErrors('first', { folder: folder.path });
      await folder.check();
      if (!abandon && folder.use !== 'emptied') await this.closeIfEmpty(folder);
      const isEmptied = folder.use === 'emptied';
      if (!abandon && !isEmptied) throw storageErrors('not-emptied', { folder: folder.path });
      const isPresent = folder.isWritable;
      this.save(folders.added.filter((one) => one !== folder));
      monitor.detach(folder);
      if (!folders.hasSeveral) folders.first.use = 'open';
      log.info({ folder: folder.path, isEmptied }, 'removed a storage folder');
      if (isEmptied && isPresent) {
        await folder
          .guard(removeStorageRoot(folder.root))
          .catch((error: unknown) => log.warn({ reason: describeError(error) }, 'failed to tidy a storage folder'));
      }
      return folder.path;
    });
  }

  private async prepare(given: string): Promise<AddedFolderRecord> {
    const { folders, clock, random } = this.deps;
    const work = async (): Promise<AddedFolderRecord> => {
      const path = await resolveStoragePath(given);
      const own = await Promise.all([this.owner.dataFolder, folders.first.root].map((one) => realpath(one)));
      rejectFolderOverlap(path, [...own, ...this.paths]);
      if (folders.added.length >= STORAGE_FOLDERS_MAX) throw storageErrors('too-many', { max: STORAGE_FOLDERS_MAX });
      const { id, isNew } = await prepareStorageRoot(random, path, this.owner.peerId);
      if (isNew) await this.deps.monitor.createOwnership(getStorageRoot({ id, path }), this.owner).takeOver(path);
      return { id, path, use: 'waiting' };
    };
    return runWithTimeout(clock, ADD_MS, undefined, (limit) => raceWithAbortSignal(work(), limit)).catch((cause) => {
      throw isDomainError(cause) ? cause : storageErrors('unwritable', { folder: given, reason: describeError(cause) });
    });
  }

  private async lookUp(given: string): Promise<StorageFolder | undefined> {
    const { folders, clock } = this.deps;
    const named = (path: string | undefined) =>
      path === this.owner.dataFolder ? folders.first : folders.all.find((one) => one.path === path);
    const resolve = (limit: AbortSignal) => raceWithAbortSignal(realpath(given), limit);
    return named(given) ?? named(await runWithTimeout(clock, ADD_MS, undefined, resolve).catch(() => undefined));
  }

  private async find(given: string): Promise<StorageFolder> {
    const folder = await this.lookUp(given);
    if (folder === undefined) throw storageErrors('unknown', { folder: given });
    if (folder.id === FOREIGN_SHARE_ID) throw storageErrors('shared', { folder: given });
    return folder;
  }

  private async requireReadable(folder: StorageFolder): Promise<void> {
    await folder.check();
    if (!folder.isReadable) throw storageErrors('unavailable', { folder: folder.path, reason: folder.reason });
  }

  private save(added: readonly AddedFolderRecord[], isFirstEmptying = this.deps.folders.first.use !== 'open'): void {
    const records = added.filter(({ id }) => id !== FOREIGN_SHARE_ID).map(({ id, path, use }) => ({ id, path, use }));
    updateBlobLocations(this.owner.dataFolder, { added: records, isFirstEmptying });
  }

  private setUse(folder: StorageFolder, use: AddedFolderRecord['use']): void {
    const { added, first } = this.deps.folders;
    const records = added.map((one) => ({ id: one.id, path: one.path, use: one === folder ? use : one.use }));
    if (added.length > 0) this.save(records, (folder === first ? use : first.use) !== 'open');
    folder.use = use;
    folder.obstacle = undefined;
    this.retryAt.clear();
    this.wakeup.wake();
  }

  /** Whether no job can read a folder. A sandbox that is already set up cannot be changed. */
  private isHidden({ isFirst, path, knownSince }: StorageFolder): boolean {
    if (isFirst) return true;
    const users = this.findPathUsers?.();
    return users !== undefined && users.preparingMs <= this.deps.clock.monotonic() - knownSince && !users.canRead(path);
  }

  /** Opens a waiting folder, and deletes the staged inputs of ended jobs, which may be links to erased files. */
  private async followEndedJobs(folder: StorageFolder): Promise<void> {
    if (folder.use === 'waiting' && this.isHidden(folder)) this.setUse(folder, 'open');
    const { findPathUsers } = this;
    if (!folder.isWritable || !folder.mayHaveStagedInputs || findPathUsers === undefined) return;
    await folder.guard(removeStagingFolders(folder.root, () => findPathUsers().runNames)).then(
      (isDone) => {
        folder.mayHaveStagedInputs = !isDone;
      },
      (error: unknown) => {
        folder.mayHaveStagedInputs = false;
        this.deps.log.warn({ folder: folder.path, reason: describeError(error) }, 'failed to tidy a storage folder');
      },
    );
  }

  private async closeIfEmpty(folder: StorageFolder): Promise<void> {
    const { use } = folder;
    const isEmpty = await this.mover.isEmpty(folder, (id) => this.deps.monitor.recordFile(folder, id));
    // A read-only disk keeps its old copies, which do not matter once every blob is read from elsewhere.
    const isUnneeded =
      folder.health === 'read-only' &&
      this.deps.folders.isUnused(folder) &&
      this.surplus?.isDispensable(folder) === true;
    if (!(isEmpty || isUnneeded) || folder.use !== use) return;
    this.setUse(folder, 'emptied');
    this.deps.log.info({ folder: folder.path }, 'a storage folder is empty');
  }

  private get surplus(): SurplusFileResolver | undefined {
    const { findPathUsers } = this;
    return findPathUsers && new SurplusFileResolver({ ...this.deps, findPathUsers });
  }

  private beginMoving(): void {
    const { folders, clock } = this.deps;
    const { surplus } = this;
    if (this.isMoving || surplus === undefined || !folders.hasSeveral) return;
    this.isMoving = true;
    this.background.repeat('move files between storage folders', {
      clock,
      wakeup: this.wakeup,
      pass: async (signal) => {
        for (const folder of folders.all) await this.moveDue(folder, signal);
        return PASS_MS;
      },
    });
    this.background.repeat('delete surplus files', {
      clock,
      pass: async (signal) => {
        await surplus.resolveAll(signal);
        for (const folder of [...folders.added]) await this.followEndedJobs(folder);
        return PASS_MS;
      },
    });
  }

  private async moveDue(folder: StorageFolder, signal: AbortSignal): Promise<void> {
    const { clock, log } = this.deps;
    if (!folder.isReadable || !folder.isScanned || clock.monotonic() < (this.retryAt.get(folder) ?? 0)) return;
    try {
      if (folder.use === 'emptying') {
        await this.mover.empty(folder, signal);
        if (!folder.isFirst && folder.use === 'emptying') await this.closeIfEmpty(folder);
        if (folder.surplus.size === 0) folder.obstacle = undefined;
        if (folder.comparisonProblem !== undefined) folder.obstacle = folder.comparisonProblem;
      } else if (folder.isFirst) {
        const wanted = this.mover.countCrowdingBytes();
        const bytes = wanted > 0 ? await this.mover.relieve(wanted, signal) : 0;
        if (bytes > 0) log.info({ bytes }, 'moved files off the first disk, to keep space for uploads and jobs');
        if (bytes < wanted) this.retryAt.set(folder, clock.monotonic() + RELIEF_RETRY_MS);
      }
    } catch (error) {
      signal.throwIfAborted();
      folder.obstacle = getErrorMessage(error);
      this.retryAt.set(folder, clock.monotonic() + RETRY_MS);
      log.warn({ folder: folder.path, reason: folder.obstacle }, 'failed to move files; will retry');
    }
  }
}
