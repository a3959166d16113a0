/**
 * Deferred fsync for small blobs. Their content is committed to a store row in the same batch as their record, so they
 * need no fsync of their own. See docs/design/decisions/048-small-blobs.md. A pending blob becomes:
 * - flushed: the file and folder are synced, the file is verified, and then the row is deleted;
 * - deleted: the row is deleted together with the record;
 * - damaged: the row is retained for `reinstate`.
 * Files are flushed after a minute or two, when the OS has already written them, and at shutdown. Startup flushes what
 * a crash left, and recreates files that a power failure lost or corrupted.
 */
import { open, rename, rm } from 'node:fs/promises';
import { dirname } from 'node:path';
import type { Cancel, Clock } from '../runtime/clock.js';
import { describeError } from '../runtime/errors.js';
import type { Logger } from '../runtime/logging/logger.js';
import { Semaphore } from '../runtime/waiting/semaphore.js';
import type { BlobId, BlobRef } from './blob.js';
import type { BlobIndex } from './blob-index.js';
import type { BlobDeletionLock } from './deletion-lock.js';
import { type DiskOperations, writeReadOnlyFile } from './disk.js';
import { hashSmallBlob } from './manifest.js';

export const BLOB_RECREATE_FAILED_REASON = 'its file could not be recreated';
export const SMALL_BLOB_FSYNC_DELAY_MS = 60_000;
/**
 * Limits on unsynced small blobs, which bound startup and shutdown work. Flushing starts at half the limit. Above the
 * limit, each new file is synced immediately.
 */
export const SMALL_BLOB_FSYNC_BACKLOG_LIMITS = { blobs: 16_384, bytes: 64 * 2 ** 20 };
/** Time limit for flushing at shutdown. Remaining files are flushed at the next start. */
const STOP_MS = 5000;
/** Maximum number of blobs per flush round. A round shares its folder syncs and one store batch. */
const ROUND_MAX = 2048;
/** Maximum concurrent fsyncs. Node has four I/O threads, and the store needs one. */
const SYNC_CONCURRENCY = 3;

export interface SmallBlobFsyncQueueDeps {
  index: Pick<BlobIndex, 'has' | 'size' | 'noteDamage' | 'rowIds' | 'row' | 'dropRows'>;
  keeping: Pick<BlobDeletionLock, 'whileKept'>;
  disk: DiskOperations;
  path: (id: BlobId) => string;
  tempFile: () => string;
  clock: Clock;
  log: Logger;
}

interface Entry extends BlobRef {
  dueMs: number;
}

export class SmallBlobFsyncQueue {
  /** Unsynced blobs, oldest first. */
  private readonly entries = new Map<BlobId, Entry>();
  private bytes = 0;
  private readonly syncs = new Semaphore(SYNC_CONCURRENCY);
  private cancelTimer: Cancel | undefined;
  private flushing: Promise<void> | undefined;
  private pausedUntilMs = Number.NEGATIVE_INFINITY;
  private stopByMs: number | undefined;

  constructor(
    private readonly deps: SmallBlobFsyncQueueDeps,
    private readonly max = SMALL_BLOB_FSYNC_BACKLOG_LIMITS,
  ) {}

  get hasRoom(): boolean {
    return !this.isFilledTo(1);
  }

  /** Queues a blob for syncing, after its file was written and its record and content row were committed. */
  add({ blob, size }: BlobRef): void {
    this.forget(blob);
    this.entries.set(blob, { blob, size, dueMs: this.deps.clock.monotonic() + SMALL_BLOB_FSYNC_DELAY_MS });
    this.bytes += size;
    this.schedule();
  }

  /**
   * Removes a blob from the fsync queue. Call before rewriting its file, so that a sync of the old file cannot delete
   * the store row that holds the new content.
   */
  forget(blob: BlobId): void {
    this.bytes -= this.entries.get(blob)?.size ?? 0;
    this.entries.delete(blob);
  }

  /**
   * Flushes the blobs that a crash left unsynced. Call before reading any file. A full disk does not prevent startup.
   */
  async recover(): Promise<void> {
    const { index } = this.deps;
    const found: Entry[] = [];
    for await (const blob of index.rowIds()) {
      const size = index.size(blob);
      if (size !== undefined) found.push({ blob, size, dueMs: 0 });
    }
    for (const entry of found) {
      this.entries.set(entry.blob, entry);
      this.bytes += entry.size;
    }
    const failed = await this.flush(found);
    for (const { blob, size } of failed) {
      index.noteDamage({ id: blob, size, reason: BLOB_RECREATE_FAILED_REASON });
    }
  }

  async stop(): Promise<void> {
    this.stopByMs ??= this.deps.clock.monotonic() + STOP_MS;
    this.cancelTimer?.();
    await this.flushing;
    await this.flushDue();
  }

  private isFilledTo(share: number): boolean {
    return this.entries.size >= this.max.blobs * share || this.bytes >= this.max.bytes * share;
  }

  private get isLate(): boolean {
    return this.stopByMs !== undefined && this.deps.clock.monotonic() >= this.stopByMs;
  }

  private schedule(): void {
    if (this.flushing !== undefined || this.stopByMs !== undefined || this.entries.size === 0) return;
    const { clock } = this.deps;
    const begin = () => {
      this.cancelTimer?.();
      this.cancelTimer = undefined;
      this.flushing = this.flushDue().then((succeeded) => {
        this.flushing = undefined;
        // After a failed flush, pause until another blob is written, which proves that the disk is writable. A full
        // queue receives no new blobs, so it retries on a timer instead.
        if (!succeeded) this.pausedUntilMs = clock.monotonic() + SMALL_BLOB_FSYNC_DELAY_MS;
        if (succeeded || !this.hasRoom) this.schedule();
      });
    };
    if (this.isFilledTo(0.5) && clock.monotonic() >= this.pausedUntilMs) begin();
    else this.cancelTimer ??= clock.after(SMALL_BLOB_FSYNC_DELAY_MS, begin);
  }

  /** Syncs all small blobs whose deferred fsync is due. Returns false if one could not be synced. */
  private async flushDue(): Promise<boolean> {
    for (let round = this.due(); round.length > 0 && !this.isLate; round = this.due()) {
      await this.flush(round);
      if (round.some((entry) => this.entries.get(entry.blob) === entry)) return false;
    }
    return true;
  }

  private due(): Entry[] {
    const isUrgent = this.stopByMs !== undefined || this.isFilledTo(0.5);
    const now = this.deps.clock.monotonic();
    const round: Entry[] = [];
    for (const entry of this.entries.values()) {
      if (round.length === ROUND_MAX || (!isUrgent && entry.dueMs > now)) break;
      round.push(entry);
    }
    return round;
  }

  /**
   * Syncs the blobs' files and deletes their content rows. Never rejects; unflushed blobs stay queued.
   * @returns The blobs whose files are not known to be intact.
   */
  private async flush(round: readonly Entry[]): Promise<Entry[]> {
    const { index, disk, path, log } = this.deps;
    const failed: Entry[] = [];
    const synced: Entry[] = [];
    let failure: unknown;
    let next = 0;
    const work = async () => {
      for (let entry = round[next++]; entry !== undefined && !this.isLate; entry = round[next++]) {
        try {
          await this.syncFile(entry);
          synced.push(entry);
        } catch (error) {
          failure ??= error;
          failed.push(entry);
        }
      }
    };
    await Promise.all(Array.from({ length: SYNC_CONCURRENCY }, work));
    try {
      const folders = new Set(synced.map(({ blob }) => dirname(path(blob))));
      await Promise.all([...folders].map((folder) => this.syncs.run(() => disk.syncFolder(folder))));
      const isCurrent = (entry: Entry) => this.entries.get(entry.blob) === entry;
      await index.dropRows(synced.flatMap((entry) => (isCurrent(entry) && index.has(entry.blob) ? [entry.blob] : [])));
      for (const entry of synced) if (isCurrent(entry)) this.forget(entry.blob);
    } catch (error) {
      failure ??= error;
    }
    if (failure !== undefined) {
      log.warn(
        { reason: describeError(failure) },
        'failed to sync small blob files; their content remains in the store',
      );
    }
    return failed;
  }

  private async syncFile(ref: BlobRef): Promise<void> {
    const { keeping, index, disk, path, tempFile, log } = this.deps;
    const { blob } = ref;
    if (await syncAndVerifyFile(path(blob), ref)) return;
    // Block deletion of the blob while its file is recreated. Otherwise the next start would find the file and restore
    // the deleted blob.
    await keeping.whileKept(blob, async () => {
      const bytes = await index.row(blob);
      if (bytes === undefined) return;
      await recreateBlobFile(disk, { file: path(blob), aside: tempFile(), bytes });
      log.info({ blob }, 'recreated a small blob file from the store');
    });
  }
}

/**
 * Syncs a file and returns whether it matches the blob. An fsync alone is not enough, because the OS forgets a failed
 * write when it evicts the pages.
 */
export async function syncAndVerifyFile(path: string, { blob, size }: BlobRef): Promise<boolean> {
  try {
    const file = await open(path, 'r');
    try {
      await file.sync();
      const { buffer, bytesRead } = await file.read(Buffer.allocUnsafe(size + 1), 0, size + 1, 0);
      return hashSmallBlob(buffer.subarray(0, bytesRead)).blob === blob;
    } finally {
      await file.close();
    }
  } catch {
    return false;
  }
}

/** Atomically replaces a file with synced content, via the temporary path `aside`. The caller must sync the folder. */
export async function recreateBlobFile(
  disk: Pick<DiskOperations, 'write'>,
  { file, aside, bytes }: { file: string; aside: string; bytes: Uint8Array },
): Promise<void> {
  try {
    await writeReadOnlyFile(disk, aside, bytes);
    await rename(aside, file);
  } catch (error) {
    await rm(aside, { force: true }).catch(() => {});
    throw error;
  }
}
