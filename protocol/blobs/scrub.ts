/**
 * Periodically re-reads every blob, on nodes and in the repository, to detect silent disk corruption. A corrupt blob is
 * quarantined and fetched again.
 * To protect the last good copy, a mismatch must occur twice, and an unreadable file is quarantined only if another
 * holder has the blob. A quarantined file that cannot be fetched is read once more, and restored if it is intact.
 * A round visits all blobs in id order, spread over most of its interval, and resumes after a restart. It pauses while
 * the machine is busy, unless it is behind schedule.
 */

import { z } from 'zod';
import { type Clock, sleep } from '../runtime/clock.js';
import { describeError, isDomainError } from '../runtime/errors.js';
import { BackgroundTasks, type LifecycleService } from '../runtime/lifecycle.js';
import type { Logger } from '../runtime/logging/logger.js';
import { type KeyValueStore, parseStoredJson } from '../runtime/store/store.js';
import { getExponentialDelayMs } from '../runtime/waiting/backoff.js';
import type { LoopProgress, NextPass } from '../runtime/waiting/supervised-loop.js';
import { WakeupSignal } from '../runtime/waiting/wakeup.js';
import type { BlobId, BlobRefWithLastKeptTime, BlobStore } from './blob.js';
import { isDiskDamage } from './disk.js';
import { FOLDER_AWAY_REASON } from './folder-set.js';
import { verifyBlobContent } from './integrity.js';

export interface BlobScrubStatus {
  /** Damaged blobs, which are not served until they have been fetched again. */
  damaged: { objects: number; bytes: number };
  /** Number of files that could not be read. They are left in place and retried. */
  unreadable: number;
  /** Number of damaged blobs that were fetched again since startup. */
  healed: number;
  /** Time since the last complete scrub round, or null if none has finished. */
  checkedAgoMs: number | null;
}

export interface BlobScrubberDeps {
  blobs: Pick<
    BlobStore,
    | 'list'
    | 'read'
    | 'has'
    | 'quarantine'
    | 'reinstate'
    | 'damaged'
    | 'listDamaged'
    | 'countDamaged'
    | 'comparison'
    | 'usage'
  >;
  store: Pick<KeyValueStore, 'get' | 'commit'>;
  /** Fetches a replacement for a damaged blob from another holder. */
  heal: (blob: BlobId, signal: AbortSignal) => Promise<unknown>;
  /** Whether another holder currently confirms that it has the blob. */
  isElsewhere?: (blob: BlobId, signal: AbortSignal) => Promise<boolean>;
  /** Whether the machine is under load, so that the scrub should pause. */
  isBusy: () => boolean;
  clock: Clock;
  log: Logger;
}

const NAMESPACE = 'scrub';
const BATCH_SIZE = 100;
/** The cost of opening a file, expressed in bytes, so that small files are throttled too. */
const FILE_BYTES = 64 * 1024;
/** Maximum read rate of the scrub, which applies even if the scrub is behind schedule. Reading and hashing take time on top. */
const BYTES_PER_SECOND_MAX = 64 * 2 ** 20;
/** The fraction of the scrub interval within which the scrub aims to have checked every blob. */
const TARGET_FRACTION = 0.8;
const BUSY_MS = 10_000;
const SAVED_MS = 60_000;
const RETRY_MS = 60_000;
const HEAL_MS = 10 * 60_000;
/** Damage that is known at startup is retried soon, because the first attempts precede the connections to the holders. */
const STARTUP_HEAL_DELAYS = { firstMs: 5000, mostMs: HEAL_MS };
/** With this many unreadable files, the whole disk is assumed to be faulty and the scrub pauses. */
const UNREADABLE_MAX = 1000;
const IDLE_MS = 3_600_000;

const roundSchema = z.object({
  /**
   * When the current scrub of all blobs started. `done` is its progress in bytes, and `after` the last blob checked.
   */
  begunAt: z.number(),
  done: z.number(),
  after: z.string().optional(),
  checkedAt: z.number().nullable(),
  unreadable: z.array(z.string()).optional(),
});
type Round = z.output<typeof roundSchema>;

export interface BlobScrubPacingInput {
  now: number;
  begunAt: number;
  withinMs: number;
  /** Bytes checked so far, including a fixed cost per file. */
  done: number;
  total: number;
  isBusy: boolean;
}

/** Returns how long the scrub should pause before its next read. */
export function getScrubPauseMs({ now, begunAt, withinMs, done, total, isBusy }: BlobScrubPacingInput): number {
  const share = Math.min(1, done / Math.max(1, total));
  const aheadMs = begunAt + withinMs * TARGET_FRACTION * share - now;
  // A file's next check can be delayed in this round and in the next, so each round may use half of the reserve.
  const isLate = begunAt + withinMs * ((1 + TARGET_FRACTION) / 2) * share < now;
  return Math.max(0, aheadMs, isBusy && !isLate ? BUSY_MS : 0);
}

export class BlobScrubber implements LifecycleService {
  private readonly background: BackgroundTasks;
  private readonly wakeup: WakeupSignal;
  private round: Round;
  private savedAt = 0;
  private healed = 0;
  /** The number of attempts since startup, until one has left no damage. */
  private startupHeals: number | undefined = 0;
  private unreadable = new Set<BlobId>();
  /** Quarantined blobs whose damage was confirmed by another read. */
  private readonly confirmedCorrupt = new Set<BlobId>();

  constructor(
    private readonly deps: BlobScrubberDeps,
    private readonly options: { withinMs: number },
  ) {
    this.background = new BackgroundTasks({ log: deps.log });
    this.wakeup = new WakeupSignal(deps.clock);
    this.round = { begunAt: deps.clock.now(), done: 0, checkedAt: null };
  }

  async start(): Promise<void> {
    const known = roundSchema.safeParse(parseStoredJson(await this.deps.store.get(NAMESPACE, 'round')));
    if (known.success) this.round = known.data;
    this.unreadable = new Set(this.round.unreadable);
    const loop = { clock: this.deps.clock, retryMs: () => RETRY_MS, failureMessage: 'scrub failed; will retry' };
    this.background.repeat('scrub blob files', {
      ...loop,
      pass: (signal, progress) => this.checkBatch(signal, progress),
    });
    this.background.repeat('fetch damaged files', {
      ...loop,
      wakeup: this.wakeup,
      pass: (signal) => this.healAll(signal),
    });
  }

  stop(): Promise<void> {
    return this.background.stop();
  }

  status(): BlobScrubStatus {
    // The files of a missing storage folder are reported with that folder.
    const damaged = this.deps.blobs.damaged().filter(({ reason }) => reason !== FOLDER_AWAY_REASON);
    const listed = { files: damaged.length, bytes: damaged.reduce((sum, { size }) => sum + size, 0) };
    const counted = this.deps.blobs.countDamaged?.() ?? listed;
    const { files, bytes } = counted.files > listed.files ? counted : listed;
    const { checkedAt } = this.round;
    return {
      damaged: { objects: files, bytes },
      unreadable: this.unreadable.size,
      healed: this.healed,
      checkedAgoMs: checkedAt === null ? null : Math.max(0, this.deps.clock.now() - checkedAt),
    };
  }

  private async checkBatch(signal: AbortSignal, progress: LoopProgress): Promise<NextPass> {
    const { blobs, clock } = this.deps;
    const batch: BlobRefWithLastKeptTime[] = [];
    for await (const blob of blobs.list(this.round.after)) if (batch.push(blob) >= BATCH_SIZE) break;
    if (batch.length === 0) {
      const now = clock.now();
      const isEmpty = this.round.after === undefined;
      await this.save({ begunAt: now, done: 0, checkedAt: now });
      return isEmpty ? IDLE_MS : 'again';
    }
    if (progress.failures > 0 && this.unreadable.size < UNREADABLE_MAX) {
      // A throttled batch can take hours, so show at once that listing and saving work again.
      await this.save(this.round);
      progress.markRecovered();
    }
    for (const { blob } of batch) {
      await this.throttle(FILE_BYTES, signal);
      try {
        await this.check(blob, (bytes) => this.throttle(bytes, signal), signal);
      } catch (error) {
        if (signal.aborted || this.unreadable.size >= UNREADABLE_MAX) throw error;
        this.deps.log.warn(
          { blob, reason: describeError(error) },
          'failed to read a blob file; leaving it in place to retry',
        );
        this.unreadable.add(blob);
      }
      this.round.after = blob;
      if (clock.monotonic() - this.savedAt >= SAVED_MS) await this.save(this.round);
    }
    return 'again';
  }

  /** Verifies a blob and quarantines it if it is corrupt. Rejects if the file cannot be read. */
  private async check(blob: BlobId, rest: (bytes: number) => Promise<void>, signal: AbortSignal): Promise<void> {
    try {
      if (await verifyBlobContent(this.deps.blobs, blob, rest)) return;
      if (await verifyBlobContent(this.deps.blobs, blob, (bytes) => this.pause(bytes, signal))) return;
      await this.deps.blobs.quarantine(blob, 'its content no longer matches its hash');
    } catch (error) {
      // The blob was deleted in the meantime.
      if (isDomainError(error, 'blobs/not-found')) return;
      // `blobs/damaged` means that the store has already quarantined a truncated or missing file.
      if (!isDomainError(error, 'blobs/damaged')) throw error;
    }
    this.wakeup.wake();
  }

  /** Throttles the re-reading of a blob to the scrub's maximum rate, without counting the bytes as scrub progress. */
  private pause(bytes: number, signal: AbortSignal): Promise<void> {
    return sleep(this.deps.clock, (bytes * 1000) / BYTES_PER_SECOND_MAX, signal);
  }

  private async throttle(bytes: number, signal: AbortSignal): Promise<void> {
    const { blobs, clock, isBusy } = this.deps;
    this.round.done += bytes;
    let pauseMs = (bytes * 1000) / BYTES_PER_SECOND_MAX;
    do {
      await sleep(clock, pauseMs, signal);
      const usage = blobs.usage();
      const total = usage.bytes + usage.blobs * FILE_BYTES;
      const { begunAt, done } = this.round;
      // Cap each pause of the scrub: timers overflow after 24 days, and the total size of the blobs may change
      // meanwhile.
      const due = getScrubPauseMs({
        now: clock.now(),
        begunAt,
        withinMs: this.options.withinMs,
        done,
        total,
        isBusy: isBusy(),
      });
      pauseMs = Math.min(IDLE_MS, due);
    } while (pauseMs > 0);
  }

  private async save(round: Round): Promise<void> {
    const value = JSON.stringify({ ...round, unreadable: [...this.unreadable] });
    await this.deps.store.commit([{ ns: NAMESPACE, key: 'round', value }]);
    this.round = round;
    this.savedAt = this.deps.clock.monotonic();
  }

  private async readAgain(blob: BlobId, signal: AbortSignal): Promise<void> {
    const { blobs, isElsewhere } = this.deps;
    try {
      await this.check(blob, (bytes) => this.pause(bytes, signal), signal);
    } catch (error) {
      signal.throwIfAborted();
      if (!isDiskDamage(error) || !(await isElsewhere?.(blob, signal))) return;
      await blobs.quarantine(blob, 'the disk cannot read it');
    }
    this.unreadable.delete(blob);
  }

  private async reinstate(blob: BlobId): Promise<boolean> {
    if (this.confirmedCorrupt.has(blob)) return false;
    const found = await this.deps.blobs.reinstate(blob);
    if (found === 'wrong') this.confirmedCorrupt.add(blob);
    return found === 'whole';
  }

  private async healAll(signal: AbortSignal): Promise<NextPass> {
    const { blobs, heal, log } = this.deps;
    for (const blob of [...this.unreadable]) await this.readAgain(blob, signal);
    for (const blob of this.confirmedCorrupt) if (blobs.has(blob)) this.confirmedCorrupt.delete(blob);
    let left = 0;
    let reason: string | undefined;
    for await (const { id } of blobs.listDamaged(undefined, signal)) {
      signal.throwIfAborted();
      try {
        await heal(id, signal);
        if (!blobs.has(id)) continue;
        this.healed += 1;
        log.info({ blob: id }, 'replaced a damaged blob with a copy from another holder');
      } catch (error) {
        signal.throwIfAborted();
        if (await this.reinstate(id)) continue;
        left += 1;
        reason ??= describeError(error);
      }
    }
    if (left > 0) log.warn({ files: left, reason }, 'failed to replace damaged blobs; will retry');
    if (blobs.damaged().length === 0 && !blobs.comparison?.().isUnderWay) this.startupHeals = undefined;
    return this.startupHeals === undefined ? HEAL_MS : getExponentialDelayMs(this.startupHeals++, STARTUP_HEAL_DELAYS);
  }
}
