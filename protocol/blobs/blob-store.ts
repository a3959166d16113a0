/**
 * This folder stores blobs and transfers them between peers. This file implements the local blob store. Blobs are
 * content-addressed read-only files, because tools open paths; records and manifests are in the key-value store.
 * Layout: `<last two letters of the id>/<id>`, `tmp/` (emptied at startup), `partial/` (resumable fetches) and
 * `quarantine/` (damaged files, retained for inspection).
 * Every write goes: temporary file, fsync, rename, fsync the folder, record. Small blobs take a shortcut
 * (blob-committer.ts). Rejected alternatives: one file or store value per chunk (tools could not open them), and hard
 * links to files that may still be modified.
 * A node may add further folders with the same layout (storage-folders.ts).
 */

import { open, rename, rm } from 'node:fs/promises';
import { dirname, resolve } from 'node:path';
import type { Clock } from '../runtime/clock.js';
import type { Logger } from '../runtime/logging/logger.js';
import type { Random } from '../runtime/random.js';
import { Semaphore } from '../runtime/waiting/semaphore.js';
import { SmallBlobFsyncQueue } from './backlog.js';
import type {
  BlobHashedCallback,
  BlobId,
  BlobManifest,
  BlobReadHandle,
  BlobRecheckResult,
  BlobRef,
  BlobRefWithLastKeptTime,
  BlobStore,
  DamagedBlob,
  ForeignFile,
  ForeignFileMethod,
  ForeignFileOptions,
  IncomingBlobOptions,
  InFlightBlobReaderCallback,
  OwnFileFacts,
  PartialBlob,
  StoredForeignFile,
} from './blob.js';
import { BlobCommitter } from './blob-committer.js';
import { BlobIndex, type BlobIndexDeps, SMALL_BLOB_BYTES_MAX } from './blob-index.js';
import { BucketBlobStorage, type ObjectStorageClient } from './bucket-storage.js';
import { BlobDeletionLock } from './deletion-lock.js';
import { type DiskOperations, getErrnoCode, isDiskDamage, systemDisk } from './disk.js';
import { blobErrors } from './errors.js';
import { StorageFolderMonitor } from './folder-monitor.js';
import { StorageFolderSet } from './folder-set.js';
import { ForeignFileWriter } from './foreign-files.js';
import { IncomingBlobs } from './incoming-blobs.js';
import { FileAndStreamBlobWriter } from './intake.js';
import { BlobIntegrityChecker } from './integrity.js';
import type { StorageFolderOwner } from './location-file.js';
import { parseManifest } from './manifest.js';
import { PendingDeletions } from './pending-deletions.js';
import { MISSING_FILE_REASON, readFully, recoverBlobStore, restoreBlobIfIntact } from './recover.js';
import { SharedFolderBlobImporter } from './shared-folder-importer.js';
import { SmallFileIo } from './small-files.js';
import type { DiskSpaceOptions } from './space.js';
import { StorageFolders } from './storage-folders.js';

const READ_BYTES = 256 * 1024;
const CACHE_BYTES = 10 * 2 ** 30;
/** Maximum number of single-chunk files that are written and synced concurrently. */
const WRITE_CONCURRENCY = 32;

export interface BlobStoreDeps {
  store: BlobIndexDeps['store'];
  clock: Clock;
  log: Logger;
  random: Random;
  /** Replaces the real disk, for tests that simulate a full one. */
  disk?: DiskOperations;
  /** Object storage for the blobs. If set, the folder is only a cache, and a blob's path may not exist. */
  bucket?: ObjectStorageClient | undefined;
}

export interface BlobStoreOptions extends DiskSpaceOptions {
  folder: string;
  /** Maximum size of the local cache in bytes, if a bucket is used. */
  cacheBytes?: number;
  /**
   * Set if `folder` is this node's subfolder of a shared folder. Uploads and outputs are first written to `workFolder`.
   */
  shared?: { workFolder: string } | undefined;
  /** The node whose added storage folders are used too. */
  owner?: StorageFolderOwner | undefined;
}

/** Opens the blob store, creating its folder if necessary and reconciling files with records after a crash. */
export async function openBlobStore(deps: BlobStoreDeps, options: BlobStoreOptions): Promise<BlobStore> {
  const folder = resolve(options.folder);
  const files = new SmallFileIo(deps.clock);
  const disk: DiskOperations = deps.disk ?? { ...systemDisk, create: (path, bytes) => files.create(path, bytes) };
  const index = await BlobIndex.load({ store: deps.store, files });
  const keeping = new BlobDeletionLock({ index, clock: deps.clock });
  const { bucket, clock, random, log } = deps;
  const path = (id: BlobId): string => shelf.path(id);
  const offsite =
    bucket &&
    new BucketBlobStorage(
      { bucket, index, path, clock, random, log },
      { cacheBytes: options.cacheBytes ?? CACHE_BYTES, dataFolder: dirname(folder) },
    );
  const backlog: SmallBlobFsyncQueue = new SmallBlobFsyncQueue({
    index,
    keeping,
    disk,
    path,
    tempFile: () => shelf.tempFile(),
    clock,
    log,
  });
  // Fsync cannot be deferred if other nodes hard-link the file, or if it is uploaded to a bucket before it is recorded.
  const create = bucket === undefined && options.shared === undefined ? disk.create?.bind(disk) : undefined;
  const small = create && { backlog, create };
  const folders = new StorageFolderSet({ index, clock, random, disk, log }, options, folder);
  const shelf = new BlobCommitter({ index, keeping, disk, clock, random, log, offsite, small, folders }, folder);
  await shelf.createFolders();
  const deletions = new PendingDeletions(deps);
  const monitor = new StorageFolderMonitor({ folders, deletions, index, shelf, keeping, disk, clock, random, log });
  if (options.owner !== undefined) await monitor.attachRecorded(options.owner);
  const findElsewhere = (missing: Set<BlobId>) => monitor.recover(missing);
  const bucketOnly = await recoverBlobStore({ index, shelf, backlog, clock, log, offsite, findElsewhere }, folder);
  if (offsite !== undefined) {
    offsite.start([...index.ids()].filter((id) => !bucketOnly.has(id)));
    shelf.onAdded(({ blob }) => offsite.added(blob));
  }
  const blobs = new FileBlobStore(
    { ...deps, disk, files, index, keeping, shelf, backlog, offsite, folders, monitor, deletions },
    {
      ...options,
      folder,
      get minFreeBytes() {
        return options.minFreeBytes;
      },
      get capacityBytes() {
        return options.capacityBytes;
      },
    },
  );
  await blobs.siblings?.start();
  monitor.noteKnownDamage();
  if (folders.all.some(({ ownership }) => ownership)) monitor.watch();
  return blobs;
}

class FileBlobStore implements BlobStore {
  readonly folders?: StorageFolders;
  private readonly writes = new Semaphore(WRITE_CONCURRENCY);
  private readonly incoming: IncomingBlobs;
  private readonly intake: FileAndStreamBlobWriter;
  private readonly foreign: ForeignFileWriter;
  readonly open?: (id: BlobId) => Promise<BlobReadHandle>;
  readonly problem?: () => string | null;
  readonly ownerProblem?: () => string | null;
  readonly comparison?: () => { isUnderWay: boolean; missing: number };
  readonly verify?: BlobIntegrityChecker['verify'];
  readonly wasDamaged?: BlobIntegrityChecker['wasDamaged'];
  private readonly integrity?: BlobIntegrityChecker;
  readonly siblings?: SharedFolderBlobImporter;
  readonly takeFromSibling?: (
    id: BlobId,
    signal: AbortSignal,
    onComing?: InFlightBlobReaderCallback,
  ) => Promise<boolean>;
  /** Quarantines in progress. A new copy of the blob waits for them, so that its file is not quarantined too. */
  private readonly quarantining = new Map<BlobId, Promise<void>>();
  private stopped = false;
  private readonly running = new Set<Promise<unknown>>();

  constructor(
    private readonly deps: BlobStoreDeps & {
      disk: DiskOperations;
      files: SmallFileIo;
      index: BlobIndex;
      keeping: BlobDeletionLock;
      shelf: BlobCommitter;
      backlog: SmallBlobFsyncQueue;
      offsite: BucketBlobStorage | undefined;
      folders: StorageFolderSet;
      monitor: StorageFolderMonitor;
      deletions: PendingDeletions;
    },
    private readonly options: BlobStoreOptions,
  ) {
    const { folders, offsite } = deps;
    this.incoming = new IncomingBlobs({ ...deps, writes: this.writes }, options.folder);
    if (offsite !== undefined) {
      this.open = (id) => this.openBlob(id);
      this.problem = () => offsite.problem;
      this.ownerProblem = () => offsite.ownerProblem;
      this.comparison = () => offsite.comparison;
    } else {
      const integrity = new BlobIntegrityChecker(this, deps.clock);
      this.integrity = integrity;
      this.wasDamaged = (ids, ranMs, signal) => {
        if (!folders.hasSeveral && folders.removedOutages.length === 0) return integrity.wasDamaged(ids, ranMs, signal);
        const read = [...ids];
        return folders.wasAnyAway(read, ranMs).then((wasAway) => wasAway || integrity.wasDamaged(read, ranMs, signal));
      };
      // The disk is checked first, because verification reads synchronously and would block on a hung one.
      const verify: BlobIntegrityChecker['verify'] = (id, ...rest) => {
        const folder = folders.of(id);
        return folder.isFirst
          ? integrity.verify(id, ...rest)
          : folder.check().then(() => integrity.verify(id, ...rest));
      };
      this.verify = verify;
      deps.shelf.onAdded(({ blob }) => integrity.remember(blob));
      deps.shelf.checkExisting = (id) => this.quarantining.get(id) ?? (this.has(id) ? verify(id, 'job') : undefined);
    }
    if (options.shared !== undefined) {
      const siblings = new SharedFolderBlobImporter(
        { ...deps, tempFile: () => deps.shelf.tempFile(), copy: (...args) => this.intake.copyAside(...args) },
        options.folder,
      );
      this.siblings = siblings;
      this.takeFromSibling = (...args) => siblings.take(...args);
      deps.shelf.onAdded((ref) => void this.track(siblings.added(ref)));
    }
    const { space } = folders.first;
    this.intake = new FileAndStreamBlobWriter({ ...deps, space, writes: this.writes }, options.folder);
    this.foreign = new ForeignFileWriter({ ...deps, space, intake: this.intake });
    if (options.owner !== undefined) {
      const onMoved = (id: BlobId) => this.integrity?.remember(id);
      this.folders = new StorageFolders({ ...deps, blobs: this, intake: this.intake, onMoved }, options.owner);
    }
  }

  has(id: BlobId): boolean {
    return this.deps.index.has(id);
  }

  size(id: BlobId): number | undefined {
    return this.deps.index.size(id);
  }

  path(id: BlobId): string {
    if (!this.has(id)) throw blobErrors('not-found', { blob: id });
    return this.deps.shelf.path(id);
  }

  async manifest(id: BlobId): Promise<BlobManifest> {
    return parseManifest(await this.deps.index.manifestBytes(id), id);
  }

  async readSmall(id: BlobId): Promise<Uint8Array | undefined> {
    const { index, shelf, files, offsite } = this.deps;
    const size = index.size(id);
    if (size === undefined || size > SMALL_BLOB_BYTES_MAX || !this.deps.folders.of(id).isFirst) return undefined;
    offsite?.used(id);
    return files.read(shelf.path(id), size).catch(() => undefined);
  }

  damaged(): readonly DamagedBlob[] {
    return this.deps.index.damaged();
  }

  list(after?: BlobId): AsyncIterable<BlobRefWithLastKeptTime> {
    return this.deps.index.list(after);
  }

  keep(ids: readonly BlobId[]): Promise<Set<BlobId>> {
    return this.track(this.deps.keeping.keep(ids));
  }

  refer(ids: readonly BlobId[]): void {
    this.deps.keeping.refer(ids);
  }

  remove(id: BlobId, canDelete: (kept: BlobRefWithLastKeptTime) => Promise<boolean>): Promise<boolean> {
    if (this.stopped) return Promise.resolve(false);
    const size = this.size(id) ?? 0;
    return this.track(this.deps.keeping.remove(id, canDelete, () => this.deleteFile(id, size)));
  }

  async removeRemnants(id: BlobId): Promise<boolean> {
    if (this.has(id) || this.incoming.has(id)) return false;
    const { index, folders, deletions } = this.deps;
    await deletions.delete(folders.added, id, (folder) => folder.remnantsOf(id));
    // The blob's folder may have returned meanwhile.
    if (this.has(id)) return false;
    await index.forgetDamage(id);
    for (const path of folders.first.remnantsOf(id)) await rm(path, { force: true });
    return true;
  }

  holdAll(): Promise<() => void> {
    return this.deps.keeping.holdAll();
  }

  usage(): { blobs: number; bytes: number; freeBytes: number } {
    const { blobs, bytes } = this.deps.index;
    return { blobs, bytes, freeBytes: this.deps.folders.roomForCopies() };
  }

  room(): number {
    const { shared, minFreeBytes } = this.options;
    const { folders, disk } = this.deps;
    const first = folders.first.space.room();
    // An emptied first folder still takes a file that fits nowhere else.
    const room = folders.hasSeveral ? Math.max(first, folders.room()) : first;
    if (shared !== undefined) return Math.max(0, Math.min(room, disk.freeBytes(shared.workFolder) - minFreeBytes));
    // Uploads and outputs pass through the first disk.
    return first === 0 ? 0 : room;
  }

  onAdded(listener: (ref: BlobRef) => void): () => void {
    const releases = [this.deps.shelf.onAdded(listener), this.deps.monitor.returned.add(listener)];
    return () => {
      for (const release of releases) release();
    };
  }

  put(source: AsyncIterable<Uint8Array>, options: { sizeMax?: number; signal?: AbortSignal } = {}): Promise<BlobRef> {
    return this.track(this.intake.put(source, options));
  }

  adopt(file: string, signal?: AbortSignal, onNamed?: BlobHashedCallback, own?: OwnFileFacts): Promise<BlobRef> {
    return this.track(this.intake.adopt(file, signal, onNamed, own));
  }

  storeForeignFile(file: ForeignFile, options: ForeignFileOptions): Promise<StoredForeignFile> {
    return this.stopped ? Promise.reject(blobErrors('stopped')) : this.track(this.foreign.store(file, options));
  }

  tryForeignFileMethod(file: ForeignFile, mayLink: boolean): Promise<ForeignFileMethod> {
    return this.track(this.foreign.tryMethod(file, mayLink));
  }

  partial(id: BlobId, manifestBytes: Uint8Array, options: IncomingBlobOptions = {}): Promise<PartialBlob> {
    if (this.stopped) return Promise.reject(blobErrors('stopped'));
    return this.track(this.incoming.open(id, manifestBytes, options));
  }

  quarantine(id: BlobId, reason: string): Promise<void> {
    this.integrity?.noteDamage(id);
    const work =
      this.quarantining.get(id) ?? this.quarantineNow(id, reason).finally(() => this.quarantining.delete(id));
    this.quarantining.set(id, work);
    return this.track(work);
  }

  reinstate(id: BlobId): Promise<BlobRecheckResult> {
    if (this.deps.folders.isAway(id)) return Promise.resolve('unreadable');
    return this.track(restoreBlobIfIntact(this.deps, id));
  }

  async *read(id: BlobId, range?: { start: number; end: number }): AsyncGenerator<Uint8Array, void, undefined> {
    const size = this.deps.index.size(id);
    if (size === undefined) throw blobErrors('not-found', { blob: id });
    const start = range?.start ?? 0;
    const end = range?.end ?? size;
    if (!(Number.isInteger(start) && Number.isInteger(end) && start >= 0 && start <= end && end <= size)) {
      throw blobErrors('bad-range', { blob: id, start, end, size });
    }
    const file = await this.openBlob(id);
    try {
      for (let position = start; position < end; ) {
        const buffer = new Uint8Array(Math.min(READ_BYTES, end - position));
        const length = await readFully(file, buffer, position);
        if (length < buffer.length) {
          await this.quarantine(id, `it is truncated at byte ${position + length} of ${size}`);
          throw blobErrors('damaged', { blob: id, reason: 'it is too short' });
        }
        position += length;
        yield buffer;
      }
    } finally {
      await file.close();
    }
  }

  /** Stops the store. Uploads are aborted, and partial blobs are saved so that they can resume. */
  async stop(): Promise<void> {
    this.stopped = true;
    this.intake.stop();
    await this.incoming.stop();
    await this.deps.monitor.stop();
    await this.deps.offsite?.stop();
    await this.siblings?.stop();
    await Promise.allSettled(this.running);
    await this.deps.shelf.idle();
    await this.deps.backlog.stop();
  }

  private async quarantineNow(id: BlobId, reason: string): Promise<void> {
    const { folders } = this.deps;
    // The file of a missing disk is not damaged. The check takes that disk's blobs out of the index.
    if (!folders.of(id).isFirst) await folders.of(id).check();
    const size = this.size(id);
    if (size === undefined) return;
    if (await this.deps.offsite?.drop(id)) {
      this.deps.log.warn({ blob: id, reason }, 'evicted a damaged cache file; the blob is still in the bucket');
      return;
    }
    const folder = folders.of(id);
    // Record the damage before moving the file. After a crash in between, recovery verifies the file again.
    await this.deps.index.recordDamage({ id, size, reason }, this.deps.clock.now());
    this.deps.log.error({ blob: id, reason }, 'quarantined a damaged blob');
    folders.release(id);
    try {
      if (folder.health === 'ok') await folder.guard(rename(folder.fileOf(id), folder.quarantineFileOf(id)));
    } catch (error) {
      if (getErrnoCode(error) !== 'ENOENT' && !isDiskDamage(error)) throw error;
    }
  }

  private async deleteFile(id: BlobId, size: number): Promise<void> {
    const { folders, deletions } = this.deps;
    folders.release(id);
    await deletions.delete(folders.added, id, (folder) => [folder.fileOf(id)]);
    if (folders.first.ownership && !(await folders.first.ownership.check())) return;
    await this.siblings?.removed(id);
    await this.deps.offsite
      ?.remove(id, size)
      .catch((error: unknown) =>
        this.deps.log.warn({ blob: id, err: error }, 'failed to delete a blob from the bucket'),
      );
    await rm(folders.first.fileOf(id), { force: true }).catch((error: unknown) =>
      this.deps.log.warn(
        { blob: id, err: error },
        'failed to delete a blob file; it will be indexed again at the next start',
      ),
    );
  }

  private async openBlob(id: BlobId): Promise<BlobReadHandle> {
    const { folders, offsite } = this.deps;
    const folder = folders.of(id);
    try {
      const file = await folder.guard(open(folder.fileOf(id), 'r'));
      offsite?.used(id);
      return file;
    } catch (error) {
      if (getErrnoCode(error) !== 'ENOENT') throw error;
      const size = this.size(id);
      // The blob was deleted after it was requested.
      if (size === undefined) throw blobErrors('not-found', { blob: id });
      if (offsite !== undefined) return offsite.open(id, size);
      if (folders.of(id) !== folder) return this.openBlob(id);
      await this.quarantine(id, MISSING_FILE_REASON);
      if (folders.isAway(id)) throw blobErrors('not-found', { blob: id });
      throw blobErrors('damaged', { blob: id, reason: MISSING_FILE_REASON }, { cause: error });
    }
  }

  private track<T>(work: Promise<T>): Promise<T> {
    this.running.add(work);
    const done = () => this.running.delete(work);
    work.then(done, done);
    return work;
  }
}
