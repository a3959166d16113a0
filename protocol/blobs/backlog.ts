/**
 * Small blobs whose files are not synced yet. Their bytes stand in a row of the store, written in the batch of their record,
 * so that they cost no sync of their own. See docs/decisions/048-small-blobs.md.
 *
 *   with a row → settled       file and folder are synced, the file is held against its name, and then the row goes
 *              → deleted       the row goes in the batch of the record
 *              → damaged       the row stays, for `reinstate`
 *
 * Files are settled a minute or two later, when the system has written them by itself, and at a stop. A start settles what a crash
 * has left, and so makes the files again that a power cut has taken, emptied or filled with something else.
 */
import { open, rename, rm } from 'node:fs/promises';
import { dirname } from 'node:path';
import type { Cancel, Clock } from '../runtime/clock.js';
import { describeError } from '../runtime/errors.js';
import type { Logger } from '../runtime/logging/logger.js';
import { Limit } from '../runtime/waiting/limit.js';
import type { BlobId, BlobRef } from './blob.js';
import type { BlobIndex } from './blob-index.js';
import { type Disk, writeSealed } from './disk.js';
import type { Keeping } from './keeping.js';
import { describeSmall } from './manifest.js';

export const NOT_REMADE = 'its file could not be written again';
export const SETTLE_MS = 60_000;
/** What a start or a stop may find to do. Settling begins at half of it, and beyond it each file is synced as it comes. */
export const BACKLOG_MAX = { blobs: 16_384, bytes: 64 * 2 ** 20 };
/** What is not settled by then is left to the next start. */
const STOP_MS = 5000;
/** They share the syncs of the 256 folders, and one batch. */
const ROUND_MAX = 2048;
/** Node has four threads for files, and the store needs one of them. */
const SYNCS_AT_ONCE = 3;

export interface BacklogDeps {
  index: Pick<BlobIndex, 'has' | 'size' | 'noteDamage' | 'rowIds' | 'row' | 'dropRows'>;
  keeping: Pick<Keeping, 'whileKept'>;
  disk: Disk;
  path: (id: BlobId) => string;
  tempFile: () => string;
  clock: Clock;
  log: Logger;
}

interface Entry extends BlobRef {
  dueMs: number;
}

export class Backlog {
  /** The oldest first. */
  private readonly entries = new Map<BlobId, Entry>();
  private bytes = 0;
  private readonly syncs = new Limit(SYNCS_AT_ONCE);
  private cancelTimer: Cancel | undefined;
  private settling: Promise<void> | undefined;
  private pausedUntilMs = Number.NEGATIVE_INFINITY;
  private stopByMs: number | undefined;

  constructor(
    private readonly deps: BacklogDeps,
    private readonly max = BACKLOG_MAX,
  ) {}

  get hasRoom(): boolean {
    return !this.isFilledTo(1);
  }

  /** Its file stands, and it is recorded with its row. */
  add({ blob, size }: BlobRef): void {
    this.forget(blob);
    this.entries.set(blob, { blob, size, dueMs: this.deps.clock.monotonic() + SETTLE_MS });
    this.bytes += size;
    this.plan();
  }

  /** Called before a blob gets a new file: what was synced of an earlier one must not take the new row away. */
  forget(blob: BlobId): void {
    this.bytes -= this.entries.get(blob)?.size ?? 0;
    this.entries.delete(blob);
  }

  /** Before any file is read. A full disk does not keep the process from starting. */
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
    const failed = await this.settle(found);
    for (const { blob, size } of failed) {
      index.noteDamage({ id: blob, size, reason: NOT_REMADE });
    }
  }

  async stop(): Promise<void> {
    this.stopByMs ??= this.deps.clock.monotonic() + STOP_MS;
    this.cancelTimer?.();
    await this.settling;
    await this.settleDue();
  }

  private isFilledTo(share: number): boolean {
    return this.entries.size >= this.max.blobs * share || this.bytes >= this.max.bytes * share;
  }

  private get isLate(): boolean {
    return this.stopByMs !== undefined && this.deps.clock.monotonic() >= this.stopByMs;
  }

  private plan(): void {
    if (this.settling !== undefined || this.stopByMs !== undefined || this.entries.size === 0) return;
    const { clock } = this.deps;
    const begin = () => {
      this.cancelTimer?.();
      this.cancelTimer = undefined;
      this.settling = this.settleDue().then((isWell) => {
        this.settling = undefined;
        // After a failure the next blob sets the timer: it shows that the disk takes bytes again. None comes while it is full.
        if (!isWell) this.pausedUntilMs = clock.monotonic() + SETTLE_MS;
        if (isWell || !this.hasRoom) this.plan();
      });
    };
    if (this.isFilledTo(0.5) && clock.monotonic() >= this.pausedUntilMs) begin();
    else this.cancelTimer ??= clock.after(SETTLE_MS, begin);
  }

  /** False: something is left that was due. */
  private async settleDue(): Promise<boolean> {
    for (let round = this.due(); round.length > 0 && !this.isLate; round = this.due()) {
      await this.settle(round);
      if (round.some((entry) => this.entries.get(entry.blob) === entry)) return false;
    }
    return true;
  }

  private due(): Entry[] {
    const isPressed = this.stopByMs !== undefined || this.isFilledTo(0.5);
    const now = this.deps.clock.monotonic();
    const round: Entry[] = [];
    for (const entry of this.entries.values()) {
      if (round.length === ROUND_MAX || (!isPressed && entry.dueMs > now)) break;
      round.push(entry);
    }
    return round;
  }

  /** Never rejects. Gives those whose files are not known to be whole; what is not settled stays in the backlog. */
  private async settle(round: readonly Entry[]): Promise<Entry[]> {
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
    await Promise.all(Array.from({ length: SYNCS_AT_ONCE }, work));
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
      log.warn({ reason: describeError(failure) }, 'small files could not be synced; the store keeps their bytes');
    }
    return failed;
  }

  private async syncFile(ref: BlobRef): Promise<void> {
    const { keeping, index, disk, path, tempFile, log } = this.deps;
    const { blob } = ref;
    if (await syncIfWhole(path(blob), ref)) return;
    // A file that was made again while its blob is deleted would be taken in by the next start.
    await keeping.whileKept(blob, async () => {
      const bytes = await index.row(blob);
      if (bytes === undefined) return;
      await remake(disk, { file: path(blob), aside: tempFile(), bytes });
      log.info({ blob }, 'a small file was made again from the store');
    });
  }
}

/** True: the file is this blob, on the disk. A sync alone would not tell: the system forgets a failed write with its pages. */
export async function syncIfWhole(path: string, { blob, size }: BlobRef): Promise<boolean> {
  try {
    const file = await open(path, 'r');
    try {
      await file.sync();
      const { buffer, bytesRead } = await file.read(Buffer.allocUnsafe(size + 1), 0, size + 1, 0);
      return describeSmall(buffer.subarray(0, bytesRead)).blob === blob;
    } finally {
      await file.close();
    }
  } catch {
    return false;
  }
}

/** Afterwards the file has these bytes on the disk, and its folder is still to be synced. */
export async function remake(
  disk: Pick<Disk, 'write'>,
  { file, aside, bytes }: { file: string; aside: string; bytes: Uint8Array },
): Promise<void> {
  try {
    await writeSealed(disk, aside, bytes);
    await rename(aside, file);
  } catch (error) {
    await rm(aside, { force: true }).catch(() => {});
    throw error;
  }
}
