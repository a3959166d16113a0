/**
 * Stores blobs in an object storage bucket, with the local folder as a size-limited cache. A blob is uploaded before it
 * is recorded, so confirmations remain valid if the local disk is lost.
 * After each start the bucket is reconciled with the index: local-only blobs are uploaded, bucket-only blobs are
 * verified and recorded, and blobs in neither are marked as damaged. Nothing is evicted until then. An object found
 * missing or truncated by a read also counts as damage, and triggers another reconciliation.
 * After a bucket failure, new blobs are rejected for a back-off period, and senders retry.
 * A bucket that belongs to another data folder is only read. New blobs then stay in the folder, and none is evicted.
 */

import { open, rm } from 'node:fs/promises';
import type { Clock } from '../runtime/clock.js';
import { describeError } from '../runtime/errors.js';
import { BackgroundTasks } from '../runtime/lifecycle.js';
import type { Logger } from '../runtime/logging/logger.js';
import type { Random } from '../runtime/random.js';
import { Semaphore } from '../runtime/waiting/semaphore.js';
import type { BlobId, BlobReadHandle, BlobRef } from './blob.js';
import type { BlobIndex } from './blob-index.js';
import { blobErrors } from './errors.js';
import { computeBlobId } from './manifest.js';
import { createBucketClaimSite } from './ownership/claim-sites.js';
import { STORAGE_CLAIM_FILE } from './ownership/storage-claim.js';
import { StorageOwnership } from './ownership/storage-ownership.js';
import { FIRST_FOLDER_ID } from './record-table.js';
import { hashBlobContent } from './recover.js';

/** An object storage client. Every method rejects if the response is missing or unexpected. */
export interface ObjectStorageClient {
  /** Uploads a file. Resolves when the bucket has stored the whole object. */
  put(name: string, file: string, size: number, signal: AbortSignal): Promise<void>;
  read(name: string, range: { start: number; end: number }, signal: AbortSignal): Promise<Uint8Array>;
  remove(name: string, signal: AbortSignal): Promise<void>;
  has(name: string, signal: AbortSignal): Promise<boolean>;
  /** Returns the size of an existing object in bytes. */
  size?(name: string, signal: AbortSignal): Promise<number>;
  /** Lists all objects, sorted by name. */
  list(signal: AbortSignal): AsyncIterable<{ name: string; size: number }>;
}

export interface BucketBlobStorageOptions {
  /** Maximum size of the local cache in bytes. */
  cacheBytes: number;
  dataFolder: string;
}

export interface BucketBlobStorageDeps {
  bucket: ObjectStorageClient;
  index: BlobIndex;
  path: (id: BlobId) => string;
  clock: Clock;
  random: Random;
  log: Logger;
}

const UPLOAD_CONCURRENCY = 16;
/** The cache is listed at each start and tracked in memory, which its size in bytes does not bound for tiny files. */
const CACHED_FILES_MAX = 200_000;
const MISSING = 'it is missing from the bucket';
const BACKOFF_MS = 10_000;
/** For how long a look at the bucket's owner counts. */
const OWNER_VALID_MS = 3000;
const COMPARE_AGAIN_MS = 30_000;
const CONCURRENT_CHECKS = 32;
/** Bytes read from the bucket per request. This acts as read-ahead, since chunks are requested in order. */
const BLOCK_BYTES = 4 * 2 ** 20;

export class BucketBlobStorage {
  private readonly background: BackgroundTasks;
  private readonly ownership: StorageOwnership;
  private ownerCheck: { isOwn: Promise<boolean>; atMs: number } | undefined;
  private readonly uploads = new Semaphore(UPLOAD_CONCURRENCY);
  /** Locally cached blobs, least recently used first. */
  private readonly cached = new Set<BlobId>();
  private cachedBytes = 0;
  private isCompared = false;
  private missing = 0;
  private failed: { reason: string; atMs: number } | undefined;

  constructor(
    private readonly deps: BucketBlobStorageDeps,
    private readonly options: BucketBlobStorageOptions,
  ) {
    this.background = new BackgroundTasks({ log: deps.log });
    const site = createBucketClaimSite(deps.bucket, options.dataFolder, this.background.signal);
    this.ownership = new StorageOwnership(deps, site, options.dataFolder);
  }

  /** Starts reconciling the index with the bucket. `cachedIds` are the recorded blobs that have local files. */
  start(cachedIds: Iterable<BlobId>): void {
    for (const id of cachedIds) this.trackCached(id);
    this.reconcile();
  }

  stop(): Promise<void> {
    return this.background.stop();
  }

  /** The reason why the bucket is currently unavailable, or null. */
  get problem(): string | null {
    return this.failed?.reason ?? null;
  }

  /** Why the bucket is only read, and the remedy. */
  get ownerProblem(): string | null {
    const { otherOwner } = this.ownership;
    if (otherOwner === undefined) return null;
    return `The bucket is only read, because it belongs to ${otherOwner}. New files stay in this data folder. If it replaces that one, run \`galaxy-coordinator storage take-over\` and restart.`;
  }

  get comparison(): { isUnderWay: boolean; missing: number } {
    return { isUnderWay: !this.isCompared, missing: this.missing };
  }

  /**
   * Fails early after a recent bucket failure, so that senders do not transfer data in vain.
   * @throws `blobs/bucket-away`
   */
  assertThere(): void {
    const { failed } = this;
    if (failed === undefined || this.deps.clock.monotonic() - failed.atMs >= BACKOFF_MS) return;
    throw blobErrors('bucket-away', { reason: failed.reason });
  }

  /**
   * Uploads a blob's file to the bucket.
   * @throws `blobs/bucket-away`
   */
  put({ blob, size }: BlobRef, file: string): Promise<void> {
    return this.uploads.run(async () => {
      this.assertThere();
      if (await this.isOwn()) await this.callBucket((signal) => this.deps.bucket.put(blob, file, size, signal));
    });
  }

  /** Adds a newly recorded blob to the cache and schedules eviction. */
  added(id: BlobId): void {
    this.trackCached(id);
    this.background.run('evict cached blob files', () => this.evict());
  }

  used(id: BlobId): void {
    if (this.cached.delete(id)) this.cached.add(id);
  }

  /** Evicts a blob's file from the cache. Returns false, and deletes nothing, if it was not a cached copy. */
  async drop(id: BlobId): Promise<boolean> {
    const size = this.deps.index.size(id) ?? 0;
    if (!this.cached.delete(id)) return false;
    this.cachedBytes -= size;
    // A bucket that is only read lacks the files that arrived since.
    if (this.ownerProblem !== null) {
      const isInBucket = await this.callBucket((signal) => this.isComplete({ blob: id, size }, signal)).catch(
        () => false,
      );
      if (!isInBucket) return false;
    }
    await rm(this.deps.path(id), { force: true });
    return true;
  }

  /** Deletes a blob from the bucket, after it was removed from the index. */
  async remove(id: BlobId, size: number): Promise<void> {
    if (this.cached.delete(id)) this.cachedBytes -= size;
    this.assertThere();
    if (await this.isOwn()) await this.callBucket((signal) => this.deps.bucket.remove(id, signal));
  }

  open(id: BlobId, size: number): BlobReadHandle {
    let block: { start: number; bytes: Promise<Uint8Array> } | undefined;
    const blockAt = (position: number): Promise<Uint8Array> => {
      const start = position - (position % BLOCK_BYTES);
      if (block?.start !== start) {
        const range = { start, end: Math.min(size, start + BLOCK_BYTES) };
        const bytes = this.read({ blob: id, size }, range);
        block = { start, bytes };
        bytes.catch(() => {
          block = undefined;
        });
      }
      return block?.bytes as Promise<Uint8Array>;
    };
    return {
      read: async (buffer, offset, length, position) => {
        if (position >= size || length === 0) return { bytesRead: 0 };
        const bytes = await blockAt(position);
        const from = position % BLOCK_BYTES;
        const part = bytes.subarray(from, from + length);
        buffer.set(part, offset);
        return { bytesRead: part.length };
      },
      close: async () => {
        block = undefined;
      },
    };
  }

  /**
   * Reads a byte range from the bucket.
   * @throws `blobs/damaged`, `blobs/not-found`, `blobs/bucket-away`
   */
  private async read(ref: BlobRef, range: { start: number; end: number }): Promise<Uint8Array> {
    const { bucket, index } = this.deps;
    const { blob } = ref;
    const bytes = await this.callBucket((signal) =>
      bucket.read(blob, range, signal).catch(async (error: unknown) => {
        if (await this.isComplete(ref, signal)) throw error;
        return undefined;
      }),
    );
    if (bytes !== undefined) return bytes;
    if (!index.has(blob) && index.damage(blob) === undefined) throw blobErrors('not-found', { blob });
    if (!this.cached.has(blob)) await this.noteMissing(ref);
    if (this.isCompared) {
      this.isCompared = false;
      this.reconcile();
    }
    throw blobErrors('damaged', { blob, reason: MISSING });
  }

  private async isComplete({ blob, size }: BlobRef, signal: AbortSignal): Promise<boolean> {
    const { bucket } = this.deps;
    return (await bucket.has(blob, signal)) && ((await bucket.size?.(blob, signal)) ?? size) === size;
  }

  /** Marks a blob as missing. It reappears after a restart with the correct bucket or prefix. */
  private noteMissing({ blob, size }: BlobRef): Promise<void> {
    this.deps.log.error({ blob }, 'recorded blob is missing from both the cache and the bucket and cannot be served');
    return this.deps.index.noteMissing({ id: blob, size, reason: MISSING });
  }

  private trackCached(id: BlobId): void {
    if (this.cached.has(id)) return;
    this.cached.add(id);
    this.cachedBytes += this.deps.index.size(id) ?? 0;
  }

  /** Looks at the objects themselves, for a confirmation that comes before the bucket has been compared. */
  async checkObjects(ids: readonly BlobId[]): Promise<void> {
    const { index } = this.deps;
    const checkOne = async (blob: BlobId) => {
      const record = await index.records.read(blob);
      if (record === undefined) return;
      this.assertThere();
      await this.restoreObject({ blob, size: record.size }, this.background.signal);
    };
    for (let at = 0; at < ids.length && !this.isCompared; at += CONCURRENT_CHECKS)
      await Promise.all(ids.slice(at, at + CONCURRENT_CHECKS).map(checkOne));
  }

  private async evict(): Promise<void> {
    for (const id of this.cached) {
      const isWithinLimits = this.cachedBytes <= this.options.cacheBytes && this.cached.size <= CACHED_FILES_MAX;
      if (!this.isCompared || this.ownerProblem !== null || isWithinLimits) return;
      await this.drop(id);
    }
  }

  private isOwn(): Promise<boolean> {
    if (this.ownerProblem !== null) return Promise.resolve(false);
    const atMs = this.deps.clock.monotonic();
    if (this.ownerCheck === undefined || atMs - this.ownerCheck.atMs >= OWNER_VALID_MS || this.failed !== undefined) {
      const check = async () => {
        const isOwn = await this.ownership.check();
        if (!isOwn) this.deps.log.warn({ reason: this.ownerProblem }, 'the bucket has another owner');
        return isOwn;
      };
      this.ownerCheck = { isOwn: this.callBucket(check), atMs };
    }
    return this.ownerCheck.isOwn;
  }

  private async callBucket<T>(request: (signal: AbortSignal) => Promise<T>): Promise<T> {
    const { signal } = this.background;
    try {
      const response = await request(signal);
      if (this.failed !== undefined) this.deps.log.info({}, 'bucket is available again');
      this.failed = undefined;
      return response;
    } catch (error) {
      if (signal.aborted) throw blobErrors('stopped');
      const reason = describeError(error);
      if (this.failed === undefined) this.deps.log.warn({ reason }, 'bucket is unavailable; rejecting new blobs');
      this.failed = { reason, atMs: this.deps.clock.monotonic() };
      throw blobErrors('bucket-away', { reason }, { cause: error });
    }
  }

  private reconcile(): void {
    this.background.retry('reconcile with the bucket', {
      clock: this.deps.clock,
      retryMs: () => COMPARE_AGAIN_MS,
      failureMessage: 'failed to reconcile the bucket with the blob index',
      attempt: async (signal) => {
        await this.isOwn();
        if (!this.isCompared) await this.compare(signal);
        this.isCompared = true;
        await this.evict();
      },
    });
  }

  /** Reconciles the bucket with the index. Both listings are sorted, so they are merged as streams. */
  private async compare(signal: AbortSignal): Promise<void> {
    const { bucket, index } = this.deps;
    const records = index.list()[Symbol.asyncIterator]();
    const next = async () => (await records.next()).value as BlobRef | undefined;
    let record = await next();
    for await (const { name, size } of bucket.list(signal)) {
      for (; record !== undefined && record.blob < name; record = await next())
        await this.restoreObject(record, signal);
      if (record?.blob === name) {
        if (record.size !== size) await this.restoreObject(record, signal);
        record = await next();
      } else if (!index.has(name) && name !== STORAGE_CLAIM_FILE) await this.indexObject(name, size);
    }
    for (; record !== undefined; record = await next()) await this.restoreObject(record, signal);
  }

  /**
   * Uploads, or marks as missing, a recorded blob that the bucket listing lacks. Rechecks first, since the listing may
   * be stale.
   */
  private async restoreObject({ blob, size }: BlobRef, signal: AbortSignal): Promise<void> {
    const { index, path } = this.deps;
    if (!index.has(blob) || (await this.callBucket(() => this.isComplete({ blob, size }, signal)))) return;
    if (this.cached.has(blob)) return this.put({ blob, size }, path(blob));
    // The blob was deleted during the bucket request.
    if (!index.has(blob)) return;
    await this.noteMissing({ blob, size });
    this.missing += 1;
  }

  /** Verifies and records an unindexed bucket object, left by a crash or by a coordinator that lost its disk. */
  private async indexObject(name: string, size: number): Promise<void> {
    const { index, clock, log } = this.deps;
    const record = await index.records.read(name);
    // The object was only out of sight, so it need not be downloaded.
    if (record?.folder !== undefined && record.size === size) return index.relocate(name, FIRST_FOLDER_ID);
    const { manifest } = await hashBlobContent(this.open(name, size), size);
    if (computeBlobId(manifest) !== name)
      return log.warn({ name }, 'bucket contains an object that is not a valid blob');
    if (!index.has(name)) await index.record([{ blob: name, size, manifest }], clock.now());
  }
}

/** Reads a file in parts, for a multipart upload. */
export async function* readFileAsMultipartUploadParts(
  file: string,
  pieceBytes: number,
): AsyncGenerator<Uint8Array, void, undefined> {
  const handle = await open(file, 'r');
  try {
    for (let position = 0; ;) {
      const { bytesRead, buffer } = await handle.read(new Uint8Array(pieceBytes), 0, pieceBytes, position);
      if (bytesRead === 0) return;
      position += bytesRead;
      yield buffer.subarray(0, bytesRead);
    }
  } finally {
    await handle.close();
  }
}
