/** The operations of the local blob store, on the parts that blob-store.ts assembles. */

import { open, rm } from 'node:fs/promises';
import { Semaphore } from '../runtime/waiting/semaphore.js';
import type { SmallBlobFsyncQueue } from './backlog.js';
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
  EarlyBlobRemover,
  ForeignFile,
  ForeignFileMethod,
  ForeignFileOptions,
  IncomingBlobOptions,
  InFlightBlobReaderCallback,
  OwnFileFacts,
  PartialBlob,
  StoredForeignFile,
} from './blob.js';
import type { BlobCommitter } from './blob-committer.js';
import { type BlobIndex, SMALL_BLOB_BYTES_MAX } from './blob-index.js';
import type { BucketBlobStorage } from './bucket-storage.js';
import type { BlobDeletionLock } from './deletion-lock.js';
import { type DiskOperations, getErrnoCode } from './disk.js';
import { createEarlyBlobRemover } from './early-removal.js';
import { blobErrors } from './errors.js';
import type { BlobFileReconciler } from './file-reconciler.js';
import type { FolderComparison } from './folder-comparison.js';
import type { StorageFolderMonitor } from './folder-monitor.js';
import { FOLDER_AWAY_REASON, MISSING_FILE_REASON, type StorageFolderSet } from './folder-set.js';
import { ForeignFileWriter } from './foreign-files.js';
import { IncomingBlobs } from './incoming-blobs.js';
import { FileAndStreamBlobWriter } from './intake.js';
import { BlobIntegrityChecker } from './integrity.js';
import { parseManifest } from './manifest.js';
import type { PendingDeletions } from './pending-deletions.js';
import { BlobQuarantine } from './quarantine.js';
import { PARTIAL_AGE_MAX_MS, readFully, restoreBlobIfIntact } from './recover.js';
import { SharedFolderBlobImporter } from './shared-folder-importer.js';
import type { SmallFileIo } from './small-files.js';
import { StorageFolders } from './storage-folders.js';
import type { BlobStoreDeps, BlobStoreOptions } from './store-options.js';

const READ_BYTES = 256 * 1024;
/** Maximum number of single-chunk files that are written and synced concurrently. */
const WRITE_CONCURRENCY = 32;

export class FileBlobStore implements BlobStore {
  readonly folders?: StorageFolders;
  readonly earlyRemover?: EarlyBlobRemover;
  private readonly writes = new Semaphore(WRITE_CONCURRENCY);
  private readonly incoming: IncomingBlobs;
  private readonly intake: FileAndStreamBlobWriter;
  private readonly foreign: ForeignFileWriter;
  readonly open?: (id: BlobId) => Promise<BlobReadHandle>;
  readonly problem?: () => string | null;
  readonly ownerProblem?: () => string | null;
  readonly comparison?: NonNullable<BlobStore['comparison']>;
  readonly verify?: BlobIntegrityChecker['verify'];
  readonly wasDamaged?: BlobIntegrityChecker['wasDamaged'];
  private readonly integrity?: BlobIntegrityChecker;
  readonly siblings?: SharedFolderBlobImporter;
  readonly takeFromSibling?: (
    id: BlobId,
    signal: AbortSignal,
    onComing?: InFlightBlobReaderCallback,
  ) => Promise<boolean>;
  private readonly blobQuarantine: BlobQuarantine;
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
      reconciler: BlobFileReconciler;
      comparison: FolderComparison;
    },
    private readonly options: BlobStoreOptions,
  ) {
    const { folders, offsite, comparison } = deps;
    this.blobQuarantine = new BlobQuarantine(deps);
    this.incoming = new IncomingBlobs({ ...deps, writes: this.writes }, options.folder);
    if (offsite !== undefined) {
      this.open = (id) => this.openBlob(id);
      this.problem = () => offsite.problem;
      this.ownerProblem = () => offsite.ownerProblem;
      this.comparison = () => offsite.comparison;
    } else {
      const integrity = new BlobIntegrityChecker(this, deps.clock, deps.files);
      this.integrity = integrity;
      this.earlyRemover = createEarlyBlobRemover({ ...deps, remove: (...args) => this.remove(...args) });
      this.comparison = () => comparison.status;
      for (const event of [deps.reconciler.lost, deps.reconciler.displaced])
        event.add((id) => integrity.noteDamage(id));
      this.wasDamaged = (ids, ranMs, signal) => {
        if (!folders.hasSeveral && folders.removedOutages.length === 0) return integrity.wasDamaged(ids, ranMs, signal);
        const read = [...ids];
        return folders.wasAnyAway(read, ranMs).then((wasAway) => wasAway || integrity.wasDamaged(read, ranMs, signal));
      };
      // The disk is checked first, because verification reads synchronously and would block on a hung one.
      const verify: BlobIntegrityChecker['verify'] = async (id, ...rest) => {
        await this.checkFile(id);
        await folders.of(id).check();
        return integrity.verify(id, ...rest);
      };
      this.verify = verify;
      deps.shelf.onAdded(({ blob }) => integrity.remember(blob));
      deps.shelf.checkExisting = (id) =>
        this.blobQuarantine.inProgress(id) ?? (this.has(id) ? verify(id, 'job') : undefined);
    }
    if (options.shared !== undefined) {
      const siblings = new SharedFolderBlobImporter(
        { ...deps, tempFile: () => deps.shelf.tempFile(), copy: (...args) => this.intake.copyAside(...args) },
        options.folder,
      );
      this.siblings = siblings;
      this.takeFromSibling = (id, ...rest) => this.checkFile(id).then(() => siblings.take(id, ...rest));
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
    return this.size(id) !== undefined;
  }

  size(id: BlobId): number | undefined {
    try {
      return this.deps.index.size(id);
    } catch (error) {
      return this.findWithoutIndex(id, error)?.size;
    }
  }

  path(id: BlobId): string {
    let path: string | undefined;
    try {
      if (this.deps.index.has(id)) path = this.deps.shelf.path(id);
    } catch (error) {
      path = this.findWithoutIndex(id, error)?.path;
    }
    if (path === undefined) throw blobErrors('not-found', { blob: id });
    return path;
  }

  async checkFiles(ids: readonly BlobId[]): Promise<void> {
    if (this.deps.comparison.needsChecks) await this.quarantineWrongFiles(ids);
  }

  /** Never rejects, because other nodes can do without the manifests. */
  async publishManifests(): Promise<void> {
    if (this.siblings === undefined) return;
    await this.track(this.siblings.start()).catch((err: unknown) =>
      this.deps.log.warn({ err }, 'failed to publish the manifests in the shared folder'),
    );
  }

  async manifest(id: BlobId): Promise<BlobManifest> {
    return parseManifest(await this.deps.index.manifestBytes(id), id);
  }

  async readSmall(id: BlobId): Promise<Uint8Array | undefined> {
    const { index, shelf, files, offsite } = this.deps;
    await index.records.read(id);
    const size = index.size(id);
    if (size === undefined || size > SMALL_BLOB_BYTES_MAX || !this.deps.folders.of(id).isFirst) return undefined;
    offsite?.used(id);
    return files.read(shelf.path(id), size).catch(() => undefined);
  }

  damaged(): readonly DamagedBlob[] {
    return this.deps.index.damaged();
  }

  listDamaged(among?: ReadonlySet<BlobId>, signal?: AbortSignal): AsyncIterable<DamagedBlob> {
    return this.deps.index.listDamaged(among, signal);
  }

  countDamaged(): { files: number; bytes: number } {
    return this.deps.index.countDamaged(FOLDER_AWAY_REASON);
  }

  listRecorded(): AsyncIterable<BlobRef> {
    return this.deps.index.listRecorded();
  }

  async findKept(blob: BlobId): Promise<BlobRefWithLastKeptTime | undefined> {
    const keptAt = await this.deps.index.keptAt(blob);
    const size = this.size(blob);
    return keptAt === undefined || size === undefined ? undefined : { blob, size, keptAt };
  }

  list(after?: BlobId): AsyncIterable<BlobRefWithLastKeptTime> {
    return this.deps.index.list(after);
  }

  keep(ids: readonly BlobId[], options?: { checksFiles: boolean }): Promise<Set<BlobId>> {
    return this.track(this.keepChecked(ids, options?.checksFiles));
  }

  refer(ids: readonly BlobId[]): void {
    this.deps.keeping.refer(ids);
  }

  remove(
    id: BlobId,
    canDelete: (kept: BlobRefWithLastKeptTime) => Promise<boolean>,
    onUnsaved?: (size: number) => void,
  ): Promise<boolean> {
    if (this.stopped) return Promise.resolve(false);
    return this.track(this.deps.keeping.remove(id, canDelete, (size) => this.deleteFile(id, size), onUnsaved));
  }

  async removeStalePartials(now: number): Promise<void> {
    await this.track(this.incoming.removeIdle(now - PARTIAL_AGE_MAX_MS)).catch((error: unknown) => {
      this.deps.log.warn({ err: error }, 'failed to delete abandoned partial blobs; the next sweep will retry');
    });
  }

  async removeRemnants(id: BlobId): Promise<boolean> {
    const { index, folders, deletions, shelf, offsite } = this.deps;
    // A crash during a deletion leaves a file that the comparison would bring back later.
    await this.checkFile(id);
    return shelf.exclusively(id, async () => {
      if (index.has(id) || this.incoming.has(id)) return false;
      // A file that counts as missing may only be unreadable, and would be indexed again once it can be read.
      const damage = index.damage(id);
      if (damage !== undefined) await deletions.delete(folders.added, id, (folder) => [folder.fileOf(id)]);
      // `remove` only logs a failure in these two places. Storage that was taken over is erased by its new owner.
      const isGone = await deletions.deleteNow(folders.first, [folders.first.fileOf(id)]);
      if (!isGone && folders.first.ownership?.otherOwner === undefined) return false;
      await offsite?.remove(id, damage?.size ?? 0);
      await deletions.delete(folders.added, id, (folder) => folder.remnantsOf(id));
      // The blob's folder may have returned meanwhile.
      if (index.has(id)) return false;
      await index.forgetDamage(id);
      for (const path of folders.first.remnantsOf(id)) await rm(path, { force: true });
      return true;
    });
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
    const releases = [this.deps.shelf.onAdded(listener), this.deps.reconciler.found.add(listener)];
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
    const begin = async () => {
      // A sender counts `blobs/exists` as a confirmation.
      if (await this.deps.index.records.read(id)) await this.checkFiles([id]);
      if (this.stopped) throw blobErrors('stopped');
      return this.incoming.open(id, manifestBytes, options);
    };
    return this.track(begin());
  }

  quarantine(id: BlobId, reason: string): Promise<void> {
    this.integrity?.noteDamage(id);
    return this.track(this.blobQuarantine.add(id, reason));
  }

  reinstate(id: BlobId): Promise<BlobRecheckResult> {
    if (this.deps.folders.isAway(id)) return Promise.resolve('unreadable');
    return this.track(restoreBlobIfIntact(this.deps, id));
  }

  async *read(id: BlobId, range?: { start: number; end: number }): AsyncGenerator<Uint8Array, void, undefined> {
    await this.deps.index.records.read(id);
    const size = this.deps.index.size(id);
    if (size === undefined) throw blobErrors('not-found', { blob: id });
    const start = range?.start ?? 0;
    const end = range?.end ?? size;
    if (!(Number.isInteger(start) && Number.isInteger(end) && start >= 0 && start <= end && end <= size)) {
      throw blobErrors('bad-range', { blob: id, start, end, size });
    }
    const file = await this.openBlob(id);
    try {
      for (let position = start; position < end;) {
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
    const comparisonStopped = this.deps.comparison.stop();
    await this.deps.monitor.stop();
    await comparisonStopped;
    await this.deps.offsite?.stop();
    await this.siblings?.stop();
    await Promise.allSettled(this.running);
    await this.deps.shelf.idle();
    await this.deps.backlog.stop();
  }

  /**
   * Synchronous callers cannot wait while the store is reopened, as it is after an erasure, so the file answers for
   * its record. Nothing is confirmed or deleted on this answer.
   */
  private findWithoutIndex(id: BlobId, error: unknown): { path: string; size: number } | undefined {
    const file = this.deps.folders.findFile(id);
    if (file === undefined && this.deps.offsite !== undefined) throw error;
    return file;
  }

  /** Like `checkFiles`, and caches the record for the synchronous calls that follow. */
  private async checkFile(id: BlobId): Promise<void> {
    await this.checkFiles([id]);
    await this.deps.index.records.read(id);
  }

  private async quarantineWrongFiles(ids: readonly BlobId[]): Promise<void> {
    for (const id of await this.track(this.deps.comparison.check(ids)))
      await this.quarantine(id, 'its file is unreadable or has the wrong size');
  }

  private async keepChecked(ids: readonly BlobId[], checksFiles = false): Promise<Set<BlobId>> {
    const { keeping, comparison, index, offsite } = this.deps;
    if (offsite?.comparison.isUnderWay) await offsite.checkObjects(ids);
    const neededChecks = comparison.needsChecks;
    const kept = await keeping.keep(ids);
    const isInDoubt = neededChecks || comparison.needsChecks;
    const checksKept = checksFiles && kept.size > 0 && offsite === undefined;
    if (!isInDoubt && !checksKept) return kept;
    // The check comes last, so that it covers a disk that returns meanwhile. It may also find further files.
    await this.checkFiles(ids);
    if (checksKept) {
      // One unreadable file must not hold up the others. The scrub reports it.
      await this.quarantineWrongFiles([...kept]).catch((err: unknown) =>
        this.deps.log.warn({ err }, 'failed to check the files of held blobs'),
      );
    }
    const found: BlobId[] = [];
    for (const id of ids) {
      if ((await index.keptAt(id)) === undefined) kept.delete(id);
      else if (!kept.has(id)) found.push(id);
    }
    if (found.length > 0) for (const id of await this.keepChecked(found)) kept.add(id);
    return kept;
  }

  private async deleteFile(id: BlobId, size: number): Promise<void> {
    const { folders, deletions } = this.deps;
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
      if (this.has(id) && folders.of(id) !== folder) return this.openBlob(id);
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
