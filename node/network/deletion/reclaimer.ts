/**
 * Deletes this node's copies of purged files before their grace period ends. Only an operator's command calls it
 * (docs/design/decisions/144-reclaiming-space.md). A dry run is the same pass without the deletions.
 */
import type { BlobStore, EarlyBlobRemover } from '../../../protocol/blobs/blob.js';
import { type BlobCountAndTotalBytes, batchBlobs } from '../../../protocol/deletion/deletion.js';
import type { DeletionWait } from '../../../protocol/deletion/reclaim-decision.js';
import type { StoreResidueRemover } from '../../../protocol/deletion/store-residue.js';
import { type WaitingFiles, WaitingFileTally } from '../../../protocol/deletion/waiting-files.js';
import { type Clock, sleep, yieldToEventLoop } from '../../../protocol/runtime/clock.js';
import { describeError, isExpectedFailure } from '../../../protocol/runtime/errors.js';
import type { Logger } from '../../../protocol/runtime/logging/logger.js';
import { waitAtMost } from '../../../protocol/runtime/waiting/deadline.js';
import type { JudgedBlob, ReclaimJudge, ReclaimPass } from './reclaim-judge.js';

/** Time for a request that read a dataset just before its purge to log its copy. A network has its hour instead. */
export const PURGE_SETTLE_MS = 5000;
const LARGE_CHANGE_WAIT_MS = 30_000;
const REPORTS_WAIT_MS = 10_000;
const REPORTS_POLL_MS = 1000;

export interface SpaceReclaimerDeps {
  blobs: Pick<BlobStore, 'list' | 'removeRemnants'>;
  remover: EarlyBlobRemover;
  judge: Pick<ReclaimJudge, 'judge' | 'isStillFree' | 'findObstacle'>;
  residue: Pick<StoreResidueRemover, 'noteDeletion'>;
  /** Resolves when the large changes that are being planned or written have ended. */
  whenChangesWritten: () => Promise<void>;
  /** Lists the blobs in those parts of large changes that are stored but not logged yet. */
  listUnloggedBlobs: () => Promise<ReadonlySet<string>>;
  /** Stops tracking the copies of deleted blobs. */
  release: (blobs: readonly string[]) => Promise<void>;
  clock: Clock;
  logger: Logger;
}

export interface ReclaimOutcome {
  deleted: BlobCountAndTotalBytes;
  /** The unreferenced files that stay, by cause. After a dry run, `grace-period` has those that would be deleted. */
  waiting: WaitingFiles[];
  /** Files of purged datasets that something else still refers to. */
  stillUsed: BlobCountAndTotalBytes;
  /** Why the coordinator could not be asked. */
  problem: string | null;
}

export interface ReclaimProgress {
  checked: number;
  deleted: BlobCountAndTotalBytes;
}

export interface ReclaimRequest {
  isDryRun: boolean;
  /** Whether the members are asked for reports that are overdue. That costs each of them a pass over its files. */
  wantsReports: boolean;
  signal: AbortSignal;
  /** Also called before a failure, so that the caller knows what was deleted. */
  onProgress: (progress: ReclaimProgress) => void;
}

interface Run extends ReclaimPass, ReclaimProgress {
  tally: WaitingFileTally;
  /** The monotonic time until which the members' reports are awaited, once they have been requested. */
  reportsDueAt: number | undefined;
}

export class SpaceReclaimer {
  constructor(private readonly deps: SpaceReclaimerDeps) {}

  async run({ isDryRun, wantsReports, signal, onProgress }: ReclaimRequest): Promise<ReclaimOutcome> {
    const [deleted, stillUsed] = [createAmount(), createAmount()];
    const tally = new WaitingFileTally();
    const run: Run = { signal, problem: null, checked: 0, deleted, tally, reportsDueAt: undefined };
    for await (const batch of batchBlobs(this.deps.blobs.list())) {
      signal.throwIfAborted();
      const first = await this.deps.judge.judge(batch, run);
      const free: JudgedBlob[] = [];
      for (const one of wantsReports ? await this.awaitReports(first, run) : first) {
        if (one.wait?.cause === 'grace-period') free.push(one);
        else if (one.wait !== undefined) tally.add(one.wait, one.size);
        else if (one.purgedAt !== undefined) add(stillUsed, one.size);
      }
      try {
        if (free.length > 0) await (isDryRun ? this.countFree(free, run) : this.deleteFree(free, run));
      } finally {
        run.checked += batch.length;
        onProgress({ checked: run.checked, deleted: { ...deleted } });
      }
      await yieldToEventLoop();
    }
    if (!isDryRun) await this.forgetMissing(run);
    return { deleted, waiting: tally.list(), stillUsed, problem: run.problem };
  }

  /** Members report about once a day by themselves, so they are asked to, and given a moment. */
  private async awaitReports(first: JudgedBlob[], run: Run): Promise<JudgedBlob[]> {
    const { clock, judge } = this.deps;
    const isOverdue = ({ wait }: JudgedBlob) => wait?.cause === 'reports' && (wait.until ?? 0) < clock.now();
    let judged = first;
    while (judged.some(isOverdue)) {
      const wantsReports = run.reportsDueAt === undefined;
      run.reportsDueAt ??= clock.monotonic() + REPORTS_WAIT_MS;
      if (clock.monotonic() >= run.reportsDueAt) break;
      if (!wantsReports) await sleep(clock, REPORTS_POLL_MS, run.signal);
      const others = judged.filter((one) => !isOverdue(one));
      judged = [...others, ...(await judge.judge(judged.filter(isOverdue), run, wantsReports))];
    }
    return judged;
  }

  private async countFree(free: readonly JudgedBlob[], { tally }: Run): Promise<void> {
    const unlogged = await this.deps.listUnloggedBlobs();
    for (const { blob, size, wait } of free)
      tally.add(unlogged.has(blob) ? { cause: 'large-change' } : (wait as DeletionWait), size);
  }

  private async deleteFree(free: readonly JudgedBlob[], run: Run): Promise<void> {
    const { judge, remover, residue } = this.deps;
    const isAboutToBeUsed = await this.awaitCopies(free, run.signal);
    const gone: string[] = [];
    try {
      for (const one of free) {
        run.signal.throwIfAborted();
        if (isAboutToBeUsed(one.blob)) {
          run.tally.add({ cause: 'large-change' }, one.size);
          continue;
        }
        await residue.noteDeletion(one);
        if (await remover.remove(one.blob, (current) => judge.isStillFree(one, current))) {
          add(run.deleted, one.size);
          gone.push(one.blob);
          continue;
        }
        // Without an obstacle, the blob has just been referenced, confirmed or deleted.
        const obstacle = judge.findObstacle(one.blob);
        if (obstacle !== undefined) run.tally.add({ cause: obstacle }, one.size);
      }
    } finally {
      await this.tolerateFailure(this.deps.release(gone));
    }
  }

  /**
   * Waits until the copies that began before the purges are in the log, where the last check finds them. Returns a test
   * for the blobs that a copy may still refer to later.
   */
  private async awaitCopies(free: readonly JudgedBlob[], signal: AbortSignal): Promise<(blob: string) => boolean> {
    const { clock } = this.deps;
    const youngest = Math.max(...free.map(({ purgedAt = 0 }) => purgedAt));
    const settleMs = Math.min(PURGE_SETTLE_MS, youngest + PURGE_SETTLE_MS - clock.now());
    if (settleMs > 0) await sleep(clock, settleMs, signal);
    let areWritten = false;
    const written = this.deps.whenChangesWritten().then(() => {
      areWritten = true;
    });
    await waitAtMost(clock, LARGE_CHANGE_WAIT_MS, written);
    if (!areWritten) return () => true;
    const unlogged = await this.deps.listUnloggedBlobs();
    return (blob) => unlogged.has(blob);
  }

  /** Deletes the records that a full disk, in this run or an interrupted one, has left without their purged files. */
  private async forgetMissing(run: Run): Promise<void> {
    const { blobs, remover, judge } = this.deps;
    for await (const batch of batchBlobs(remover.listMissing())) {
      for (const { blob, wait } of await judge.judge(batch, run)) {
        run.signal.throwIfAborted();
        if (wait?.cause === 'grace-period') await this.tolerateFailure(blobs.removeRemnants?.(blob));
      }
    }
  }

  /** The disk may still be too full for bookkeeping, which the next sweep or run then does. */
  private async tolerateFailure(work: Promise<unknown> | undefined): Promise<void> {
    await work?.catch((error: unknown) => {
      if (!isExpectedFailure(error)) throw error;
      this.deps.logger.warn({ reason: describeError(error) }, 'failed to record the deletion of purged files');
    });
  }
}

function createAmount(): BlobCountAndTotalBytes {
  return { objects: 0, bytes: 0 };
}

function add(amount: BlobCountAndTotalBytes, bytes: number): void {
  amount.objects += 1;
  amount.bytes += bytes;
}
