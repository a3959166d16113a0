import type { Clock } from '../runtime/clock.js';
import type { Logger } from '../runtime/logging/logger.js';
import type { Random } from '../runtime/random.js';
import type { BlobIndexDeps, BlobIndexLimits } from './blob-index.js';
import type { ObjectStorageClient } from './bucket-storage.js';
import type { DiskOperations } from './disk.js';
import type { DataFolderStart } from './folder-comparison.js';
import type { StorageFolderOwner } from './location-file.js';
import type { DiskSpaceOptions } from './space.js';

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
  /** Shows whether a node's folder was restored, or used by an earlier version, since the store was last open. */
  start?: DataFolderStart | undefined;
  /**
   * Lets a large store open before its files are compared with the records. The caller must then use `checkFiles` and
   * `listDamaged` where it relies on the answer.
   */
  comparesInBackground?: boolean;
  /** Lets tests treat a few files like many. */
  indexLimits?: BlobIndexLimits | undefined;
}
