/**
 * This folder stores blobs and transfers them between peers. This file assembles the local blob store. Blobs are
 * content-addressed read-only files, because tools open paths; records and manifests are in the key-value store.
 * Layout: `<last two letters of the id>/<id>`, `tmp/` (emptied at startup), `partial/` (resumable fetches) and
 * `quarantine/` (damaged files, retained for inspection).
 * Every write goes: temporary file, fsync, rename, fsync the folder, record. Small blobs take a shortcut
 * (blob-committer.ts). Rejected alternatives: one file or store value per chunk (tools could not open them), and hard
 * links to files that may still be modified.
 * A node may add further folders with the same layout (storage-folders.ts).
 */

import { dirname, resolve } from 'node:path';
import { SmallBlobFsyncQueue } from './backlog.js';
import type { BlobId, BlobStore } from './blob.js';
import { BlobCommitter } from './blob-committer.js';
import { BLOB_INDEX_LIMITS, BLOCKING_BLOB_INDEX_LIMITS, BlobIndex } from './blob-index.js';
import { BucketBlobStorage } from './bucket-storage.js';
import { BlobDeletionLock } from './deletion-lock.js';
import { type DiskOperations, systemDisk } from './disk.js';
import { FileBlobStore } from './file-blob-store.js';
import { BlobFileReconciler } from './file-reconciler.js';
import { FolderComparison } from './folder-comparison.js';
import { StorageFolderMonitor } from './folder-monitor.js';
import { StorageFolderSet } from './folder-set.js';
import { PendingDeletions } from './pending-deletions.js';
import { cleanWorkFolders, listLocalBlobs } from './recover.js';
import { SmallFileIo } from './small-files.js';
import type { BlobStoreDeps, BlobStoreOptions } from './store-options.js';

const CACHE_BYTES = 10 * 2 ** 30;

export type { BlobStoreDeps, BlobStoreOptions };

/** Opens the blob store, creating its folder if necessary, and compares its files with the records. */
export async function openBlobStore(deps: BlobStoreDeps, options: BlobStoreOptions): Promise<BlobStore> {
  const folder = resolve(options.folder);
  const files = new SmallFileIo(deps.clock);
  const disk: DiskOperations = deps.disk ?? { ...systemDisk, create: (path, bytes) => files.create(path, bytes) };
  const limits = options.indexLimits ?? (options.comparesInBackground ? BLOB_INDEX_LIMITS : BLOCKING_BLOB_INDEX_LIMITS);
  const index = await BlobIndex.open({ store: deps.store, files }, limits);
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
  const reconciler = new BlobFileReconciler({ index, folders, shelf, keeping, clock, log });
  const comparison = new FolderComparison(
    { store: deps.store, index, folders, reconciler, clock, log },
    { ...limits, hasBucket: bucket !== undefined },
  );
  const monitor = new StorageFolderMonitor({ folders, deletions, index, shelf, comparison, disk, clock, random, log });
  if (options.owner !== undefined) await monitor.attachRecorded(options.owner);
  await cleanWorkFolders({ index, clock }, folder);
  // The backlog recreates files in the first folder, also those that were moved before they were flushed.
  try {
    for await (const id of index.rowIds()) await index.relocate(id, folders.first.place);
  } catch (err) {
    // A full disk must not prevent startup. The moved files are synced, and their rows wait for the next start.
    log.warn({ err }, 'failed to update the records of moved small blobs');
  }
  await backlog.recover();
  await monitor.recover();
  const cached = offsite ? await listLocalBlobs({ index, shelf, clock, log, offsite }, folder) : [];
  const blobs = new FileBlobStore(
    {
      ...deps,
      disk,
      files,
      index,
      keeping,
      shelf,
      backlog,
      offsite,
      folders,
      monitor,
      deletions,
      reconciler,
      comparison,
    },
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
  // The store must listen already, because jobs that have survived the restart may have read what is found missing.
  await comparison.start(options.start);
  if (offsite !== undefined) {
    offsite.start(cached);
    shelf.onAdded(({ blob }) => offsite.added(blob));
  }
  const publishing = blobs.publishManifests();
  if (!comparison.isUnderWay) await publishing;
  comparison.noteKnownDamage();
  if (folders.all.some(({ ownership }) => ownership)) monitor.watch();
  return blobs;
}
