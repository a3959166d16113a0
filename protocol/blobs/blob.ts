/** Public types for blobs: immutable files identified by the hash of their manifest. */
import type { Stats } from 'node:fs';
import type { LifecycleService } from '../runtime/lifecycle.js';
import type { StorageFolders } from './storage-folders.js';

/** A blob's content address: the base32 CIDv1 of its manifest, with the raw codec and BLAKE3 (0x1e). */
export type BlobId = string;

export interface BlobRef {
  blob: BlobId;
  /** Size in bytes. */
  size: number;
}

export interface BlobRefWithLastKeptTime extends BlobRef {
  /** When the blob was stored, or last confirmed to a caller that relies on it, in Unix milliseconds. */
  keptAt: number;
}

/** One buffer, or a list of buffers as received from the network, which can be hashed and written without copying. */
export type BufferOrBuffers = Uint8Array | readonly Uint8Array[];

export interface BlobManifest {
  size: number;
  /** Always 1 MiB, because identical content must have identical ids. */
  chunkSize: number;
  /** The 32-byte BLAKE3 hash of each chunk. */
  chunks: Uint8Array[];
}

/** A blob that is being received. Its verified chunks survive a restart. */
export interface PartialBlob {
  readonly id: BlobId;
  readonly manifest: BlobManifest;
  has(chunk: number): boolean;
  missing(): number[];
  /**
   * Verifies and writes a chunk.
   * @throws `blobs/wrong-bytes`, without writing anything
   */
  write(chunk: number, bytes: BufferOrBuffers): Promise<void>;
  /**
   * Reads and re-verifies a received chunk. Returns undefined once the finished file has been moved into the store.
   * @throws `blobs/damaged` if the chunk was corrupted on disk; it then counts as missing
   */
  read(chunk: number): Promise<Uint8Array | undefined>;
  /**
   * Syncs the complete file, moves it into the store and records it.
   * @throws `blobs/incomplete`
   */
  finish(): Promise<void>;
  /** Closes the file and retains the verified chunks for the next attempt. */
  release(): Promise<void>;
}

export interface IncomingBlobOptions {
  /** Whether no local reader is waiting for the blob. */
  isCold?: boolean;
  /** Whether this node needs the blob itself. Only the disk then limits it, not the space offered for replicas. */
  isOwn?: boolean;
  /** Whether the blob has enough copies elsewhere, so that it may not use the space that is kept for new data. */
  isRefill?: boolean;
}

/** Read access to a blob while it is still being fetched. */
export interface InFlightBlobReader {
  /**
   * Returns a verified chunk, fetching it with priority if necessary. Undefined once the whole blob is in the store.
   * @throws The fetch's error, or the signal's reason
   */
  chunk(index: number, signal: AbortSignal): Promise<Uint8Array | undefined>;
}

/** Called when a blob's manifest has arrived, so that reading can start during the fetch. */
export type InFlightBlobReaderCallback = (incoming: InFlightBlobReader) => void;

/** A readable handle to a blob's file or bucket object. */
export interface BlobReadHandle {
  read(buffer: Uint8Array, offset: number, length: number, position: number): Promise<{ bytesRead: number }>;
  close(): Promise<void>;
}

export interface DamagedBlob {
  id: BlobId;
  size: number;
  reason: string;
}

export type BlobRecheckResult = 'whole' | 'wrong' | 'unreadable';

/** Called with a file's blob id before the file is moved into the store. If it throws, the file is not moved. */
export type BlobHashedCallback = (ref: BlobRef) => void;

/** The consumer for which a blob is verified. A job can wait for a full check; a download or preview cannot. */
export type BlobVerificationPurpose = 'job' | 'reader';

export interface BlobStore extends LifecycleService {
  /** Only available on a node. */
  readonly folders?: StorageFolders;
  has(id: BlobId): boolean;
  size(id: BlobId): number | undefined;
  /**
   * Returns the absolute path of the blob's file. Never hard-link it into a writable location, or change its mode or
   * owner. It is read-only (0444), unless it is a hard link to another program's file. The file may move to another
   * storage folder, so open it at once; only the paths given to a job stay valid (surplus-files.ts).
   * @throws `blobs/not-found`
   */
  path(id: BlobId): string;
  /** Opens a blob from the local cache or the bucket. Only available with a bucket. */
  open?(id: BlobId): Promise<BlobReadHandle>;
  /** Returns why the bucket cannot accept new blobs, or null if it can. Only available with a bucket. */
  problem?(): string | null;
  /** Returns why the bucket is only read, or null if it is this data folder's. Only available with a bucket. */
  ownerProblem?(): string | null;
  /**
   * Returns whether the index is being reconciled with the folders or the bucket, and the number of blobs found missing
   * since startup. After a comparison that `hasFailed` in part, `checkFiles` is still needed.
   */
  comparison?(): { isUnderWay: boolean; missing: number; hasFailed?: boolean };
  /**
   * Until the folders have been compared, `has` reports what is recorded. This makes it right for some blobs at once,
   * by looking at their files. `keep` and `verify` do so themselves.
   */
  checkFiles?(ids: readonly BlobId[]): Promise<void>;
  /**
   * Verifies and imports a blob from another node that uses the same shared folder. Returns false if none has an intact
   * copy.
   * @throws The signal's reason
   */
  takeFromSibling?(id: BlobId, signal: AbortSignal, onIncoming?: InFlightBlobReaderCallback): Promise<boolean>;
  manifest(id: BlobId): Promise<BlobManifest>;
  /** Fast, unverified read of a small blob. If it returns undefined, use `read`, which reports any error. */
  readSmall?(id: BlobId): Promise<Uint8Array | undefined>;
  /**
   * Stores a stream as a blob, atomically and durably.
   * @throws `blobs/no-space`, `blobs/too-large`
   */
  put(source: AsyncIterable<Uint8Array>, options?: { sizeMax?: number; signal?: AbortSignal }): Promise<BlobRef>;
  /**
   * Moves a closed file into the store, by renaming it or, across file systems, by copying it. `own` saves hashing
   * and copying a file that the node wrote itself.
   * @throws `blobs/not-a-file` (a symbolic link or folder), `blobs/changed`
   */
  adopt(file: string, signal?: AbortSignal, onHashed?: BlobHashedCallback, own?: OwnFileFacts): Promise<BlobRef>;
  /**
   * Stores another program's file, and leaves that file as it is (foreign-files.ts).
   * @throws `blobs/changed`, `blobs/unreadable`, `blobs/no-space`
   */
  storeForeignFile?(file: ForeignFile, options: ForeignFileOptions): Promise<StoredForeignFile>;
  /**
   * Returns the method that `storeForeignFile` would use, without storing the file.
   * @throws `blobs/changed`, `blobs/unreadable`
   */
  tryForeignFileMethod?(file: ForeignFile, mayLink: boolean): Promise<ForeignFileMethod>;
  /**
   * Reads a blob, or the range from `start` to `end` (exclusive).
   * @throws `blobs/not-found`, `blobs/bad-range`, `blobs/damaged`
   */
  read(id: BlobId, range?: { start: number; end: number }): AsyncIterable<Uint8Array>;
  /**
   * Reserves space and starts receiving a blob.
   * @throws `blobs/exists`, `blobs/busy` (already being received), `blobs/no-space`, `blobs/bad-manifest`
   */
  partial(id: BlobId, manifestBytes: Uint8Array, options?: IncomingBlobOptions): Promise<PartialBlob>;
  /**
   * Whether the blob's file is present and intact (integrity.ts). A damaged file is quarantined so that it can be
   * fetched again. Callers share one check, so `signal` should abort only at shutdown. Not available with a bucket.
   */
  verify?(id: BlobId, user: BlobVerificationPurpose, signal?: AbortSignal): Promise<boolean>;
  /**
   * Whether any of a job's input blobs is damaged, or was damaged and replaced in the last `ranMs`. Not available with
   * a bucket.
   */
  wasDamaged?(ids: Iterable<BlobId>, ranMs: number, signal?: AbortSignal): Promise<boolean>;
  /** Deletes what abandoned transfers have left, such as the start of a file that was purged meanwhile. Never rejects. */
  removeStalePartials?(now: number): Promise<void>;
  /** Quarantines a damaged blob, so that it is no longer served and can be fetched again. */
  quarantine(id: BlobId, reason: string): Promise<void>;
  /** Re-verifies a damaged blob's file, and serves the blob again if the file is intact. */
  reinstate(id: BlobId): Promise<BlobRecheckResult>;
  /**
   * Lists the blobs that must be fetched again because they are quarantined or their file is missing. It lacks those
   * that the comparison has not reached, and most of a very large loss.
   */
  damaged(): readonly DamagedBlob[];
  /** Like `damaged`, but without a limit. It may read all records, unless `among` names the blobs of interest. */
  listDamaged(among?: ReadonlySet<BlobId>, signal?: AbortSignal): AsyncIterable<DamagedBlob>;
  /** Counts the damaged blobs, apart from those of a missing folder that may return. */
  countDamaged?(): { files: number; bytes: number };
  /** Lists the intact and the damaged blobs in id order. */
  listRecorded(): AsyncIterable<BlobRef>;
  /** Lists blobs in id order, starting after the given id. */
  list(after?: BlobId): AsyncIterable<BlobRefWithLastKeptTime>;
  /** Returns what `list` would for one blob. */
  findKept(id: BlobId): Promise<BlobRefWithLastKeptTime | undefined>;
  /**
   * Returns which of the blobs are present, and durably restarts their retention period so that the caller can rely on
   * them. With `checksFiles`, a file of the wrong size is noticed even after the folders have been compared.
   */
  keep(ids: readonly BlobId[], options?: { checksFiles: boolean }): Promise<Set<BlobId>>;
  /** Reports new references to the blobs, which cancels any removal that has not started deleting. */
  refer(ids: readonly BlobId[]): void;
  /**
   * Deletes a blob if `canDelete` agrees and the blob is not stored, confirmed or referenced meanwhile. Returns whether
   * it was deleted. A crash leaves the blob either intact or deleted.
   */
  remove(id: BlobId, canDelete: (kept: BlobRefWithLastKeptTime) => Promise<boolean>): Promise<boolean>;
  /** Absent from a store with a bucket. */
  readonly earlyRemover?: EarlyBlobRemover;
  /** Deletes a blob's quarantined and partial files. Returns false if the blob is stored or being fetched. */
  removeRemnants?(id: BlobId): Promise<boolean>;
  /** Suspends all deletions, for a backup. Call the returned function exactly once to resume them. */
  holdAll?(): Promise<() => void>;
  /** Returns storage statistics. `freeBytes` is the space left for other nodes' data. */
  usage(): { blobs: number; bytes: number; freeBytes: number };
  /** Returns the free space for this node's own users, in bytes. */
  room(): number;
  onAdded(listener: (ref: BlobRef) => void): () => void;
}

/** A file's manifest in base64. It is valid while `getFileStamp` of the file equals `stamp`. */
export interface StampedManifest {
  manifest: string;
  stamp: string;
}

/** What the node knows about a file that it wrote itself. These facts must never come from a tool or a peer. */
export interface OwnFileFacts {
  hashed?: StampedManifest | undefined;
  /** A path that may be a hard link to the file. Nothing writes through it, and the caller removes it later. */
  otherName?: string | undefined;
}

/** A regular file of another program, as the caller found it. */
export interface ForeignFile {
  /** The absolute path, without symbolic links. */
  path: string;
  stats: Stats;
}

export type ForeignFileMethod = 'copy' | 'clone' | 'link';

export interface ForeignFileOptions {
  /** Whether the blob may be a hard link to the file. It is then damaged if the other program rewrites the file. */
  mayLink: boolean;
  signal: AbortSignal;
  /** Receives the stored content in order. The bytes are valid only during the call. */
  onBytes?: (bytes: Uint8Array) => void;
}

export interface StoredForeignFile extends BlobRef {
  method: ForeignFileMethod;
}

/** Deletes blobs on an operator's command, even if the disk is too full to record that. */
export interface EarlyBlobRemover {
  /** Returns what prevents the deletion of the blob's file at the moment. */
  findObstacle(id: BlobId): 'backup' | 'folder' | undefined;
  /** Like `BlobStore.remove`. If the record cannot be deleted, the file is deleted anyway, and counts as missing. */
  remove(id: BlobId, canDelete: (kept: BlobRefWithLastKeptTime) => Promise<boolean>): Promise<boolean>;
  /** Lists the recorded blobs whose files are missing. `BlobStore.removeRemnants` deletes such a record. */
  listMissing(): AsyncIterable<BlobRefWithLastKeptTime>;
}
