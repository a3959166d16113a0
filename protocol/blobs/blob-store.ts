/**
 * This folder stores blobs and transfers them between peers. This file implements the local blob store. Blobs are
 * content-addressed read-only files, because tools open paths; records and manifests are in the key-value store.
 * Layout: `<last two letters of the id>/<id>`, `tmp/` (emptied at startup), `partial/` (resumable fetches) and
 * `quarantine/` (damaged files, retained for inspection).
 * Every write goes: temporary file, fsync, rename, fsync the folder, record. Small blobs take a shortcut
 * (blob-committer.ts). Rejected alternatives: one file or store value per chunk (tools could not open them), and hard
 * links to files that may still be modified.
 */

import { open, readdir, rename, rm, stat } from 'node:fs/promises';
import { join, resolve } from 'node:path';
import type { Clock } from '../runtime/clock.js';
import { isDomainError } from '../runtime/errors.js';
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
import { DirectIoWriter, supportsDirectWrites } from './direct-writes.js';
import { type DiskOperations, getErrnoCode, systemDisk } from './disk.js';
import { blobErrors } from './errors.js';
import { ForeignFileWriter } from './foreign-files.js';
import { FileAndStreamBlobWriter } from './intake.js';
import { BlobIntegrityChecker } from './integrity.js';
import { parseManifest, verifyManifest } from './manifest.js';
import { countReceivedBytes, PartialBlobFile, type PartialBlobPaths, readSavedChunkBitmap } from './partial.js';
import { readFully, recoverBlobStore, restoreBlobIfIntact } from './recover.js';
import { SharedFolderBlobImporter } from './shared-folder-importer.js';
import { SmallFileIo } from './small-files.js';
import { InMemoryPartialBlob } from './small-partial.js';
import { type DiskSpaceOptions, type DiskSpaceReservation, DiskSpaceTracker } from './space.js';

const READ_BYTES = 256 * 1024;
const CACHE_BYTES = 10 * 2 ** 30;
/** Maximum number of single-chunk files that are written and synced concurrently. */
const WRITE_CONCURRENCY = 32;
/** Minimum blob size for direct I/O. Smaller blobs use little page cache and are written faster through it. */
const DIRECT_BYTES_MIN = 16 * 1024 * 1024;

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
    new BucketBlobStorage({ bucket, index, path, clock, log }, { cacheBytes: options.cacheBytes ?? CACHE_BYTES });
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
  const shelf = new BlobCommitter({ index, keeping, disk, clock, random, log, offsite, small }, folder);
  await shelf.createFolders();
  const bucketOnly = await recoverBlobStore({ index, shelf, backlog, clock, log, offsite }, folder);
  if (offsite !== undefined) {
    offsite.start([...index.ids()].filter((id) => !bucketOnly.has(id)));
    shelf.onAdded(({ blob }) => offsite.added(blob));
  }
  const blobs = new FileBlobStore(
    { ...deps, disk, files, index, keeping, shelf, backlog, offsite },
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
  return blobs;
}

class FileBlobStore implements BlobStore {
  private readonly space: DiskSpaceTracker;
  private readonly partials = new Map<BlobId, PartialBlob | undefined>();
  private readonly writes = new Semaphore(WRITE_CONCURRENCY);
  private readonly direct: DirectIoWriter | undefined;
  private readonly intake: FileAndStreamBlobWriter;
  private readonly foreign: ForeignFileWriter;
  readonly open?: (id: BlobId) => Promise<BlobReadHandle>;
  readonly problem?: () => string | null;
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
    },
    private readonly options: BlobStoreOptions,
  ) {
    const { disk, index, offsite } = deps;
    // Skip direct I/O with a bucket: the upload reads the file back from the page cache immediately.
    this.direct = offsite === undefined && supportsDirectWrites(options.folder) ? new DirectIoWriter(disk) : undefined;
    if (offsite !== undefined) {
      this.open = (id) => this.openBlob(id);
      this.problem = () => offsite.problem;
      this.comparison = () => offsite.comparison;
    } else {
      const integrity = new BlobIntegrityChecker(this, deps.clock);
      this.integrity = integrity;
      this.wasDamaged = (...args) => integrity.wasDamaged(...args);
      this.verify = (...args) => integrity.verify(...args);
      deps.shelf.onAdded(({ blob }) => integrity.remember(blob));
      deps.shelf.checkExisting = (id) =>
        this.quarantining.get(id) ?? (this.has(id) ? integrity.verify(id, 'job') : undefined);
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
    this.space = new DiskSpaceTracker(
      { freeBytes: () => disk.freeBytes(options.folder), storedBytes: () => index.bytes },
      options,
    );
    this.intake = new FileAndStreamBlobWriter({ ...deps, space: this.space, writes: this.writes }, options.folder);
    this.foreign = new ForeignFileWriter({ ...deps, space: this.space, intake: this.intake });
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
    if (size === undefined || size > SMALL_BLOB_BYTES_MAX) return undefined;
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
    if (this.has(id) || this.partials.has(id)) return false;
    await this.deps.index.forgetDamage(id);
    const partial = join(this.options.folder, 'partial', `${id}.data`);
    for (const path of [this.bitmapPath(id), partial, this.deps.shelf.quarantinePath(id)])
      await rm(path, { force: true });
    return true;
  }

  holdAll(): Promise<() => void> {
    return this.deps.keeping.holdAll();
  }

  usage(): { blobs: number; bytes: number; freeBytes: number } {
    const { blobs, bytes } = this.deps.index;
    return { blobs, bytes, freeBytes: this.space.roomForCopies() };
  }

  room(): number {
    const { shared, minFreeBytes } = this.options;
    if (shared === undefined) return this.space.room();
    return Math.max(0, Math.min(this.space.room(), this.deps.disk.freeBytes(shared.workFolder) - minFreeBytes));
  }

  onAdded(listener: (ref: BlobRef) => void): () => void {
    return this.deps.shelf.onAdded(listener);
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
    return this.track(this.openPartial(id, manifestBytes, options));
  }

  quarantine(id: BlobId, reason: string): Promise<void> {
    this.integrity?.noteDamage(id);
    const work =
      this.quarantining.get(id) ?? this.quarantineNow(id, reason).finally(() => this.quarantining.delete(id));
    this.quarantining.set(id, work);
    return this.track(work);
  }

  reinstate(id: BlobId): Promise<BlobRecheckResult> {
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
    for (const partial of this.partials.values()) {
      await partial?.release().catch((error: unknown) => {
        this.deps.log.warn({ blob: partial.id, err: error }, 'failed to save the progress of a partial blob');
      });
    }
    await this.deps.offsite?.stop();
    await this.siblings?.stop();
    await Promise.allSettled(this.running);
    await this.deps.shelf.idle();
    await this.deps.backlog.stop();
  }

  private async openPartial(
    id: BlobId,
    manifestBytes: Uint8Array,
    { isCold, isOwn }: IncomingBlobOptions,
  ): Promise<PartialBlob> {
    if (this.stopped) throw blobErrors('stopped');
    const manifest = verifyManifest(id, manifestBytes);
    this.deps.offsite?.assertThere();
    if (this.has(id)) throw blobErrors('exists', { blob: id });
    if (this.partials.has(id)) throw blobErrors('busy', { blob: id });
    this.partials.set(id, undefined);
    const reserve = (bytes: number) => this.reserveIncoming(bytes, isOwn ? 'own' : 'copy');
    let reservation: DiskSpaceReservation | undefined;
    try {
      if (manifest.size <= SMALL_BLOB_BYTES_MAX)
        return this.openSmall(id, manifest, manifestBytes, await reserve(manifest.size));
      const paths: PartialBlobPaths =
        manifest.chunks.length <= 1
          ? { data: this.deps.shelf.tempFile(), bitmap: undefined }
          : { data: join(this.options.folder, 'partial', `${id}.data`), bitmap: this.bitmapPath(id) };
      const progress = await readSavedChunkBitmap(paths, manifest);
      reservation = await reserve(manifest.size - countReceivedBytes(progress, manifest.size));
      const { disk, shelf } = this.deps;
      const direct = isCold && manifest.size >= DIRECT_BYTES_MIN ? this.direct : undefined;
      const partial = new PartialBlobFile(
        { disk, shelf, writes: this.writes, direct, closed: () => this.partials.delete(id) },
        id,
        manifest,
        Uint8Array.from(manifestBytes),
        paths,
        progress,
        reservation,
      );
      this.partials.set(id, partial);
      return partial;
    } catch (error) {
      reservation?.release();
      this.partials.delete(id);
      throw error;
    }
  }

  private openSmall(
    id: BlobId,
    manifest: BlobManifest,
    manifestBytes: Uint8Array,
    reservation: DiskSpaceReservation,
  ): PartialBlob {
    const closed = () => {
      reservation.release();
      this.partials.delete(id);
    };
    const partial = new InMemoryPartialBlob(
      { shelf: this.deps.shelf, closed },
      id,
      manifest,
      new Uint8Array(manifestBytes),
    );
    this.partials.set(id, partial);
    return partial;
  }

  /** Reserves space for a blob from a peer. If space is short, deletes idle partial fetches, oldest first. */
  private async reserveIncoming(bytes: number, kind: 'own' | 'copy'): Promise<DiskSpaceReservation> {
    try {
      return this.space.reserve(bytes, kind);
    } catch (error) {
      if (!isDomainError(error, 'blobs/no-space')) throw error;
      for (const file of await this.idlePartials()) {
        await rm(file, { force: true });
        await rm(file.replace(/\.data$/, '.chunks'), { force: true });
        if ((kind === 'own' ? this.space.room() : this.space.roomForCopies()) >= bytes) break;
      }
      return this.space.reserve(bytes, kind);
    }
  }

  private async idlePartials(): Promise<string[]> {
    const folder = join(this.options.folder, 'partial');
    const idle: { file: string; mtimeMs: number }[] = [];
    for (const name of await readdir(folder)) {
      if (!name.endsWith('.data') || this.partials.has(name.slice(0, -'.data'.length))) continue;
      const { mtimeMs } = await stat(join(folder, name));
      idle.push({ file: join(folder, name), mtimeMs });
    }
    return idle.sort((a, b) => a.mtimeMs - b.mtimeMs).map(({ file }) => file);
  }

  private async quarantineNow(id: BlobId, reason: string): Promise<void> {
    const size = this.size(id);
    if (size === undefined) return;
    if (await this.deps.offsite?.drop(id)) {
      this.deps.log.warn({ blob: id, reason }, 'evicted a damaged cache file; the blob is still in the bucket');
      return;
    }
    // Record the damage before moving the file. After a crash in between, recovery verifies the file again.
    await this.deps.index.recordDamage({ id, size, reason }, this.deps.clock.now());
    this.deps.log.error({ blob: id, reason }, 'quarantined a damaged blob');
    try {
      await rename(this.deps.shelf.path(id), this.deps.shelf.quarantinePath(id));
    } catch (error) {
      if (getErrnoCode(error) !== 'ENOENT') throw error;
    }
  }

  private async deleteFile(id: BlobId, size: number): Promise<void> {
    await this.siblings?.removed(id);
    await this.deps.offsite
      ?.remove(id, size)
      .catch((error: unknown) =>
        this.deps.log.warn({ blob: id, err: error }, 'failed to delete a blob from the bucket'),
      );
    await rm(this.deps.shelf.path(id), { force: true }).catch((error: unknown) =>
      this.deps.log.warn(
        { blob: id, err: error },
        'failed to delete a blob file; it will be indexed again at the next start',
      ),
    );
  }

  private async openBlob(id: BlobId): Promise<BlobReadHandle> {
    const { shelf, offsite } = this.deps;
    try {
      const file = await open(shelf.path(id), 'r');
      offsite?.used(id);
      return file;
    } catch (error) {
      if (getErrnoCode(error) !== 'ENOENT') throw error;
      const size = this.size(id);
      // The blob was deleted after it was requested.
      if (size === undefined) throw blobErrors('not-found', { blob: id });
      if (offsite !== undefined) return offsite.open(id, size);
      await this.quarantine(id, 'its file is missing');
      throw blobErrors('damaged', { blob: id, reason: 'its file is missing' }, { cause: error });
    }
  }

  private bitmapPath(id: BlobId): string {
    return join(this.options.folder, 'partial', `${id}.chunks`);
  }

  private track<T>(work: Promise<T>): Promise<T> {
    this.running.add(work);
    const done = () => this.running.delete(work);
    work.then(done, done);
    return work;
  }
}
