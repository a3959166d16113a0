/**
 * Verifies blob files before use and after a job. The periodic scrub takes weeks to find damage, and a tool that reads
 * a damaged file would produce a wrong result.
 */

import { statSync } from 'node:fs';
import type { Clock } from '../runtime/clock.js';
import { isDomainError } from '../runtime/errors.js';
import { LruCache } from '../runtime/lru-cache.js';
import type { BlobId, BlobStore, BlobVerificationPurpose } from './blob.js';
import { SMALL_BLOB_BYTES_MAX } from './blob-index.js';
import { splitIntoChunks } from './chunker.js';
import { isDiskDamage } from './disk.js';
import { computeBlobId, hashSmallBlob } from './manifest.js';
import { ManifestHasher } from './manifest-hasher.js';
import type { SmallFileIo } from './small-files.js';

const MIB = 2 ** 20;
/** Files up to these sizes are hashed before every use, since disk corruption does not change the modification time. */
const ALWAYS_HASHED_BYTES: Record<BlobVerificationPurpose, number> = { job: 16 * MIB, reader: MIB };
/** Maximum file size that is hashed before a download or preview, unless the file is known to have changed. */
const READER_HASHED_BYTES_MAX = 64 * MIB;
/**
 * Budget for rehashing large inputs after a job, per millisecond of run time, which keeps the overhead proportional.
 */
const REHASHED_BYTES_PER_MS = (200 * MIB) / 1000;
const TRUSTED_MS = 24 * 3_600_000;
const REMEMBERED_MAX = 10_000;

/**
 * Hashes a blob and returns whether it matches its id. `onChunk` can delay the read, or abort it by throwing.
 * @throws The errors of `BlobStore.read`
 */
export async function verifyBlobContent(
  blobs: Pick<BlobStore, 'read'>,
  blob: BlobId,
  onChunk: (bytes: number) => Promise<void> | void,
): Promise<boolean> {
  const hasher = new ManifestHasher();
  for await (const chunk of splitIntoChunks(blobs.read(blob))) {
    hasher.add(chunk);
    await onChunk(chunk.length);
  }
  return computeBlobId(hasher.end()) === blob;
}

/** Whether the blob is stored locally and passes verification. If not, it has to be fetched. */
export async function hasIntactBlob(blobs: Pick<BlobStore, 'has' | 'verify'>, blob: BlobId): Promise<boolean> {
  return (await blobs.verify?.(blob, 'job')) ?? blobs.has(blob);
}

export class BlobIntegrityChecker {
  /** The state of each large file when it was last hashed. */
  private readonly hashed = new LruCache<BlobId, { stamp: string | undefined; at: number }>(REMEMBERED_MAX);
  /** When each file was last found damaged, oldest first. */
  private readonly damagedAt = new Map<BlobId, number>();
  /** The latest time that was dropped from `damagedAt`. Any blob may have been damaged until then. */
  private forgottenAt = Number.NEGATIVE_INFINITY;
  /** Verifications in progress, shared by jobs that use the same file. */
  private readonly checks = new Map<BlobId, Promise<boolean>>();

  constructor(
    private readonly blobs: Pick<BlobStore, 'size' | 'path' | 'read' | 'quarantine'>,
    private readonly clock: Pick<Clock, 'monotonic'>,
    private readonly files: Pick<SmallFileIo, 'read'>,
  ) {}

  /** Records that a blob's file has just been hashed. Also called for every new blob. */
  remember(blob: BlobId, stamp?: string): void {
    if ((this.blobs.size(blob) ?? 0) <= ALWAYS_HASHED_BYTES.reader) return;
    this.hashed.set(blob, { stamp: stamp ?? this.getFileStamp(blob), at: this.clock.monotonic() });
  }

  noteDamage(blob: BlobId): void {
    this.damagedAt.delete(blob);
    this.damagedAt.set(blob, this.clock.monotonic());
    if (this.damagedAt.size <= REMEMBERED_MAX) return;
    const [oldest, at] = this.damagedAt.entries().next().value as [BlobId, number];
    this.damagedAt.delete(oldest);
    this.forgottenAt = at;
  }

  /** Whether any of a job's input blobs is damaged, or was damaged in the last `ranMs`. */
  async wasDamaged(blobs: Iterable<BlobId>, ranMs: number, signal?: AbortSignal): Promise<boolean> {
    const startedAt = this.clock.monotonic() - ranMs;
    let budget = ranMs * REHASHED_BYTES_PER_MS;
    for (const blob of blobs) {
      const size = this.blobs.size(blob);
      if (size !== undefined && size > ALWAYS_HASHED_BYTES.job && size <= budget) {
        budget -= size;
        this.hashed.delete(blob);
      }
      if (size !== undefined && !(await this.verify(blob, 'job', signal))) return true;
      if ((this.damagedAt.get(blob) ?? this.forgottenAt) > startedAt) return true;
    }
    return false;
  }

  /** Whether the blob's file is present and intact. Quarantines a damaged file. */
  async verify(blob: BlobId, user: BlobVerificationPurpose, signal?: AbortSignal): Promise<boolean> {
    const size = this.blobs.size(blob);
    if (size === undefined) return false;
    const stamp = this.getFileStamp(blob);
    if (stamp === undefined) {
      await this.blobs.quarantine(blob, 'its file is missing or has the wrong size');
      return false;
    }
    if (size <= SMALL_BLOB_BYTES_MAX && (await this.matchesSmallFile(blob, size))) return true;
    const known = this.hashed.get(blob);
    if (size > ALWAYS_HASHED_BYTES[user] && (known === undefined || known.stamp === stamp)) {
      if (known !== undefined && this.clock.monotonic() - known.at < TRUSTED_MS) return true;
      if (user === 'reader' && size > READER_HASHED_BYTES_MAX) return true;
    }
    const check = this.checks.get(blob) ?? this.hash(blob, stamp, signal).finally(() => this.checks.delete(blob));
    this.checks.set(blob, check);
    return check;
  }

  /** The quick check of a small file. The full one looks into any failure. */
  private matchesSmallFile(blob: BlobId, size: number): Promise<boolean> {
    return this.files.read(this.blobs.path(blob), size).then(
      (bytes) => hashSmallBlob(bytes).blob === blob,
      () => false,
    );
  }

  private async hash(blob: BlobId, stamp: string, signal: AbortSignal | undefined): Promise<boolean> {
    let reason = 'its content no longer matches its hash';
    const matches = () =>
      verifyBlobContent(this.blobs, blob, () => signal?.throwIfAborted()).catch((error: unknown) => {
        if (!isDiskDamage(error)) throw error;
        // The quarantined file is retained. The scrub restores it if no other copy exists and it becomes readable.
        reason = 'the disk cannot read it';
        return false;
      });
    try {
      // Read twice, so that a transient fault (memory, cable) does not quarantine what may be the last copy.
      if ((await matches()) || (await matches())) {
        this.remember(blob, stamp);
        return true;
      }
      await this.blobs.quarantine(blob, reason);
    } catch (error) {
      if (!isDomainError(error, 'blobs/not-found') && !isDomainError(error, 'blobs/damaged')) throw error;
    }
    return false;
  }

  /**
   * Returns the file's inode and mtime, or undefined if it is missing, unreadable or of the wrong size. Excludes ctime,
   * which hard links change.
   */
  private getFileStamp(blob: BlobId): string | undefined {
    try {
      const stats = statSync(this.blobs.path(blob), { throwIfNoEntry: false });
      return stats !== undefined && stats.size === this.blobs.size(blob) ? `${stats.ino} ${stats.mtimeMs}` : undefined;
    } catch (error) {
      if (isDiskDamage(error)) return undefined;
      throw error;
    }
  }
}
