/** What the rest of the project knows of blobs: immutable files named by the hash of their manifest. */
import type { Part } from '../runtime/lifecycle.js';

/** CIDv1 in base32: raw codec of the manifest bytes, BLAKE3 (0x1e). */
export type BlobId = string;

export interface BlobRef {
  blob: BlobId;
  /** Bytes. */
  size: number;
}

export interface KeptBlob extends BlobRef {
  /** When it came here, or somebody was last told that it is here, ms since 1970. */
  keptAt: number;
}

/** In one piece, or in the pieces in which they came over the network: to be hashed and written without a copy. */
export type Bytes = Uint8Array | readonly Uint8Array[];

export interface Manifest {
  size: number;
  /** 1 MiB, for ever: equal bytes must give equal ids. */
  chunkSize: number;
  /** BLAKE3, 32 bytes each. */
  chunks: Uint8Array[];
}

/** A blob on its way in; survives a restart with the chunks it has. */
export interface PartialBlob {
  readonly id: BlobId;
  readonly manifest: Manifest;
  has(chunk: number): boolean;
  missing(): number[];
  /** Verifies before it writes; a wrong chunk throws `blobs/wrong-bytes` and changes nothing. */
  write(chunk: number, bytes: Bytes): Promise<void>;
  /**
   * A chunk that it has, verified again; undefined once the file has gone to the shelf. A chunk that the disk has changed
   * throws `blobs/damaged`, and is missing from then on.
   */
  read(chunk: number): Promise<Uint8Array | undefined>;
  /** All chunks there: fsync, rename, record. Errors: `blobs/incomplete`. */
  finish(): Promise<void>;
  /** Closes the file; what is verified stays for the next try. */
  release(): Promise<void>;
}

/** A blob that is being fetched, for those who read it meanwhile. */
export interface ComingBlob {
  /**
   * A verified chunk, which is fetched before others if it is missing. Undefined when the whole blob is in the store.
   * Errors: those of the fetch, the signal's reason.
   */
  chunk(index: number, signal: AbortSignal): Promise<Uint8Array | undefined>;
}

/** Called when a source has given the manifest. */
export type OnComing = (coming: ComingBlob) => void;

/** An open file of a blob, or what reads like one. */
export interface BlobFile {
  read(buffer: Uint8Array, offset: number, length: number, position: number): Promise<{ bytesRead: number }>;
  close(): Promise<void>;
}

export interface DamagedBlob {
  id: BlobId;
  size: number;
  reason: string;
}

export type Reinstated = 'whole' | 'wrong' | 'unreadable';

/** Told which blob a file becomes, before it leaves its place. When it throws, the file stays. */
export type OnNamed = (ref: BlobRef) => void;

/** A job can wait for a thorough check of its input; a download or a preview cannot. */
export type BlobUser = 'job' | 'reader';

export interface BlobStore extends Part {
  has(id: BlobId): boolean;
  size(id: BlobId): number | undefined;
  /** Absolute path of the plain read-only (0444) file. Throws `blobs/not-found`. Never hard-link it into a writable place. */
  path(id: BlobId): string;
  /** Only where a blob may be elsewhere than in a file here: reads it wherever it is. */
  open?(id: BlobId): Promise<BlobFile>;
  /** Only there: why nothing new is taken now; null: it is. */
  problem?(): string | null;
  /** Only there: whether records and bucket are being compared, and how many blobs that has found missing since the start. */
  comparison?(): { isUnderWay: boolean; missing: number };
  /**
   * Only in a shared folder: makes a sibling's file of the blob this store's own, once it is verified. False: no sibling has a
   * whole one. Errors: the signal's reason.
   */
  takeFromSibling?(id: BlobId, signal: AbortSignal, onComing?: OnComing): Promise<boolean>;
  manifest(id: BlobId): Promise<Manifest>;
  /** The short way to all bytes of a small blob, unchecked. Undefined: read it as any other, which tells what is wrong. */
  readSmall?(id: BlobId): Promise<Uint8Array | undefined>;
  /** Streams into the store; fsynced when it resolves. Errors: `blobs/no-space`, `blobs/too-large`. Half-written never shows. */
  put(source: AsyncIterable<Uint8Array>, options?: { sizeMax?: number; signal?: AbortSignal }): Promise<BlobRef>;
  /**
   * Takes a file over (renamed when on the same file system, else copied): it is gone from its place afterwards. The
   * caller must have closed it. Errors: `blobs/not-a-file` (a symbolic link, a folder), `blobs/changed`.
   */
  adopt(file: string, signal?: AbortSignal, onNamed?: OnNamed): Promise<BlobRef>;
  /** Bytes from `start` up to, not including, `end`. Errors: `blobs/not-found`, `blobs/bad-range`, `blobs/damaged`. */
  read(id: BlobId, range?: { start: number; end: number }): AsyncIterable<Uint8Array>;
  /**
   * Reserves the declared size first. Errors: `blobs/exists` (it is here), `blobs/busy` (it is coming already),
   * `blobs/no-space`, `blobs/bad-manifest`. `isCold`: nobody here waits to read it.
   */
  partial(id: BlobId, manifestBytes: Uint8Array, options?: { isCold?: boolean }): Promise<PartialBlob>;
  /**
   * Whether the blob's file is here and intact; see integrity.ts. A damaged one is quarantined, so that it can be fetched again.
   * Callers share one check, so `signal` should abort only when the program stops. Absent with a bucket.
   */
  verify?(id: BlobId, user: BlobUser, signal?: AbortSignal): Promise<boolean>;
  /**
   * Whether one of the files that a run has read in the last `ranMs` is damaged, or was in that time and has been replaced.
   * Absent with a bucket.
   */
  wasDamaged?(ids: Iterable<BlobId>, ranMs: number, signal?: AbortSignal): Promise<boolean>;
  /** Moves a damaged blob aside so that it is no longer served; it may be fetched again. */
  quarantine(id: BlobId, reason: string): Promise<void>;
  /** Reads the file of a damaged blob once more, and serves it again if it is whole. */
  reinstate(id: BlobId): Promise<Reinstated>;
  /** Blobs that were here and are not served: quarantined, or their file is missing. To be fetched again. */
  damaged(): readonly DamagedBlob[];
  /** In order of id, those after the given one. */
  list(after?: BlobId): AsyncIterable<KeptBlob>;
  /**
   * Which of them are here. Whoever is told so may count on it: each is kept as if it had just come, and that is on disk when
   * this resolves.
   */
  keep(ids: readonly BlobId[]): Promise<Set<BlobId>>;
  /** Something refers to them from now on: a removal that has not begun to delete is called off. */
  refer(ids: readonly BlobId[]): void;
  /**
   * Deletes a blob if `mayGo` says so, and nobody brings it, is promised it or refers to it meanwhile. Returns whether it
   * went. A crash leaves it whole, or gone.
   */
  remove(id: BlobId, mayGo: (kept: KeptBlob) => Promise<boolean>): Promise<boolean>;
  /** Deletes the quarantined and the partly fetched copy of a blob. False while the blob is here or being fetched. */
  removeRemnants?(id: BlobId): Promise<boolean>;
  /** For a backup: nothing is removed from when it resolves until what it gives is called, once. */
  holdAll?(): Promise<() => void>;
  /** `freeBytes`: how much more it would take of other nodes' data. */
  usage(): { blobs: number; bytes: number; freeBytes: number };
  /** What may still be written for users of this node, bytes. */
  room(): number;
  onAdded(listener: (ref: BlobRef) => void): () => void;
}
