/**
 * Deletes this node's files of purged intermediates soon after their hour, which the daily scan would miss by a day.
 * Any node can have one: the home, a former home, a lender, or a node that has served a reader. So the sweeper looks
 * once at every new blob, and follows those that are only intermediates. Its list is in memory; the scan refills it.
 */
import type { BlobRefWithLastKeptTime, BlobStore } from '../../../protocol/blobs/blob.js';
import { DELETION_CHECK_BLOBS_MAX } from '../../../protocol/calls/deletion.js';
import { DATASET_COPY_AFTER_PURGE_MS_MAX } from '../../../protocol/deletion/decision.js';
import type { BlobCountAndTotalBytes } from '../../../protocol/deletion/deletion.js';
import type { IntermediateFileVerdict } from '../../../protocol/deletion/intermediate-decision.js';
import type { StoreResidueRemover } from '../../../protocol/deletion/store-residue.js';
import type { AccountLog } from '../../../protocol/log/account-log.js';
import { type Clock, yieldToEventLoop } from '../../../protocol/runtime/clock.js';
import { BackgroundTasks, type LifecycleService } from '../../../protocol/runtime/lifecycle.js';
import type { Logger } from '../../../protocol/runtime/logging/logger.js';
import type { NextPass } from '../../../protocol/runtime/waiting/supervised-loop.js';
import { WakeupSignal } from '../../../protocol/runtime/waiting/wakeup.js';
import type { IntermediateJudge } from './intermediate-judge.js';

const PASS_MS = 60_000;
/** Less than the hour that follows a purge, so that the deletion is never late. */
const IN_USE_RECHECK_MS = 45 * 60_000;
/** The longest pause while a blob waits for a member that is down, a long job or a backup. */
const OVERDUE_RECHECK_MS = 10 * 60_000;
/** Further blobs are left to the next scan. */
const WATCHED_MAX = 500_000;

export interface IntermediateSweeperDeps {
  blobs: Pick<BlobStore, 'has' | 'onAdded' | 'findKept' | 'remove'>;
  log: Pick<AccountLog, 'needs'>;
  judge: Pick<IntermediateJudge, 'judge' | 'isStillFree'>;
  residue: Pick<StoreResidueRemover, 'noteDeletion'>;
  /** Until the release gate opens, there are no intermediates. */
  isGateOpen: () => boolean;
  /** Whether no file may be deleted now, as during a drain or an import. */
  isPaused: () => boolean;
  /** Lists the blobs in those parts of large changes that are stored but not logged yet. */
  listUnloggedBlobs: () => Promise<ReadonlySet<string>>;
  onDeleted: (amount: BlobCountAndTotalBytes) => void;
  clock: Clock;
  logger: Logger;
}

export class IntermediateSweeper implements LifecycleService {
  private readonly background: BackgroundTasks;
  private readonly wakeup: WakeupSignal;
  /** The monotonic time of the next look at each blob. */
  private readonly watched = new Map<string, number>();
  private release = () => {};

  constructor(private readonly deps: IntermediateSweeperDeps) {
    this.background = new BackgroundTasks({ log: deps.logger });
    this.wakeup = new WakeupSignal(deps.clock);
  }

  async start(): Promise<void> {
    const { blobs, log, clock } = this.deps;
    // By then the logs say what the blob is.
    const watchLater = (blob: string) => this.watch(blob, IN_USE_RECHECK_MS);
    const releases = [
      blobs.onAdded(({ blob }) => watchLater(blob)),
      // A job can also make a file that was already stored.
      log.needs.onNeeded((needed) => {
        for (const blob of needed) if (blobs.has(blob)) watchLater(blob);
      }),
    ];
    this.release = () => {
      for (const release of releases) release();
    };
    this.background.repeat('delete purged intermediates', {
      clock,
      wakeup: this.wakeup,
      retryMs: PASS_MS,
      failureMessage: 'failed to delete the files of purged intermediates; will retry',
      pass: (signal) => this.sweep(signal),
    });
  }

  async stop(): Promise<void> {
    this.release();
    await this.background.stop();
  }

  /** Has the sweeper look at a blob that may be an intermediate's. */
  watch(blob: string, delayMs = 0): void {
    if (!this.deps.isGateOpen() || this.watched.size >= WATCHED_MAX || this.watched.has(blob)) return;
    this.watched.set(blob, this.deps.clock.monotonic() + delayMs);
    if (this.watched.size === 1) this.wakeup.wake();
  }

  private async sweep(signal: AbortSignal): Promise<NextPass> {
    const now = this.deps.clock.monotonic();
    const due: string[] = [];
    for (const [blob, dueAt] of this.watched) if (dueAt <= now) due.push(blob);
    while (due.length > 0 && !this.deps.isPaused()) {
      signal.throwIfAborted();
      await this.sweepBatch(due.splice(-DELETION_CHECK_BLOBS_MAX), signal);
      await yieldToEventLoop();
    }
    return this.watched.size === 0 ? 'idle' : PASS_MS;
  }

  private async sweepBatch(batch: readonly string[], signal: AbortSignal): Promise<void> {
    const { blobs, judge, clock } = this.deps;
    const stored: BlobRefWithLastKeptTime[] = [];
    for (const blob of batch) {
      const found = await blobs.findKept(blob);
      if (found === undefined) this.watched.delete(blob);
      else stored.push(found);
    }
    const verdicts = await judge.judge(stored, signal);
    for (const [index, one] of stored.entries()) {
      const delayMs = getRecheckDelayMs(verdicts[index], one.keptAt, clock.now());
      if (delayMs === undefined) this.watched.delete(one.blob);
      else this.watched.set(one.blob, clock.monotonic() + delayMs);
    }
    const free = stored.filter((_, index) => verdicts[index]?.is === 'free');
    if (free.length > 0) await this.remove(free, signal);
  }

  private async remove(free: readonly BlobRefWithLastKeptTime[], signal: AbortSignal): Promise<void> {
    const { blobs, judge, residue, logger } = this.deps;
    const unlogged = await this.deps.listUnloggedBlobs();
    const deleted = { objects: 0, bytes: 0 };
    try {
      for (const one of free.filter(({ blob }) => !unlogged.has(blob))) {
        signal.throwIfAborted();
        const isStillFree = async ({ keptAt }: BlobRefWithLastKeptTime) =>
          keptAt === one.keptAt && (await judge.isStillFree(one)) && !this.deps.isPaused();
        await residue.noteDeletion(one);
        if (!(await blobs.remove(one.blob, isStillFree))) continue;
        deleted.objects += 1;
        deleted.bytes += one.size;
      }
    } finally {
      this.deps.onDeleted(deleted);
      if (deleted.objects > 0) logger.info(deleted, 'deleted the files of purged intermediates');
    }
  }
}

/** Returns undefined for a blob that is left to the daily scan. */
function getRecheckDelayMs(verdict: IntermediateFileVerdict | undefined, keptAt: number, now: number) {
  switch (verdict?.is) {
    case 'in-use':
      return IN_USE_RECHECK_MS;
    case 'waiting':
      return verdict.until >= now ? verdict.until - now : Math.min((now - verdict.until) / 4, OVERDUE_RECHECK_MS);
    // The blob stays if a backup is running, for example.
    case 'free':
    case 'unconfirmed':
      return OVERDUE_RECHECK_MS;
    // Its log may still be on its way.
    case 'unknown':
      return now - keptAt < DATASET_COPY_AFTER_PURGE_MS_MAX ? IN_USE_RECHECK_MS : undefined;
    default:
      return undefined;
  }
}
