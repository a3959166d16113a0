/**
 * Lets the short jobs of a large step finish in batches, which then share their syncs and their messages to the holders.
 * A job waits only if its account has just finished another, and only while all slots are busy and many jobs are queued.
 * The wait therefore delays neither a single job nor the step as a whole.
 */
import type { Cancel, Clock } from '../../../protocol/runtime/clock.js';
import { LruCache } from '../../../protocol/runtime/lru-cache.js';
import { createDeferred, type Deferred } from '../../../protocol/runtime/waiting/deferred.js';

export const FINISH_BATCH_MS = 100;
/** A batch occupies the thread that also serves requests. */
export const FINISH_BATCH_JOBS_MAX = 8;
export const FINISH_BATCH_BACKLOG_MIN = 32;
const ACCOUNTS_MAX = 1000;

export interface FinishBatchesDeps {
  clock: Clock;
  countQueued(): number;
  countFreeSlots(): number;
}

export class FinishBatches {
  private readonly finishedAt = new LruCache<string, number>(ACCOUNTS_MAX);
  private batch: { size: number; due: Deferred; cancel: Cancel } | undefined;

  constructor(private readonly deps: FinishBatchesDeps) {}

  /** Resolves when the outputs of a run that has just ended are to be saved. */
  async join(account: string): Promise<void> {
    const { clock, countQueued, countFreeSlots } = this.deps;
    const now = clock.monotonic();
    const isInStream = now - (this.finishedAt.get(account) ?? Number.NEGATIVE_INFINITY) < FINISH_BATCH_MS;
    this.finishedAt.set(account, now);
    if (countQueued() < FINISH_BATCH_BACKLOG_MIN) return this.release();
    // Let the run's slot pass to the next job. It stays free if a limit counts the waiting jobs as running.
    await Promise.resolve();
    if (countFreeSlots() > 0) return this.release();
    if (!isInStream) return;
    this.batch ??= { size: 0, due: createDeferred(), cancel: clock.after(FINISH_BATCH_MS, () => this.release()) };
    const { due } = this.batch;
    if (++this.batch.size >= FINISH_BATCH_JOBS_MAX) this.release();
    await due.ended;
  }

  release(): void {
    this.batch?.cancel();
    this.batch?.due.end();
    this.batch = undefined;
  }
}
