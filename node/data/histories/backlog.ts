/**
 * Tracks the records that changed since an index was last updated. They are processed when the index is read:
 * synchronously, or in batches that yield to the event loop if the reader can wait.
 */
import { yieldToEventLoop } from '../../../protocol/runtime/clock.js';

/** Number of records processed per event-loop turn. Loading this many items with their jobs takes about 5 ms. */
export const ACCOUNT_RECORDS_PER_REINDEX_BATCH = 64;

export interface AccountRecordsAwaitingReindex {
  ids: Set<string>;
  /** Updates the index for one changed record. */
  look(id: string): void;
}

export class AccountRecordReindexQueue {
  /** The batched reindexing in progress. All callers share it, so each event-loop turn processes only one batch. */
  private working: Promise<void> | undefined;

  /**
   * `finish` is a generator that runs after each round of batched reindexing. Each time it yields, other event loop
   * tasks get to run.
   */
  constructor(
    private readonly changed: readonly AccountRecordsAwaitingReindex[],
    private readonly finish: () => Iterable<void> = () => [],
  ) {}

  get size(): number {
    return this.changed.reduce((sum, { ids }) => sum + ids.size, 0);
  }

  clear(): void {
    this.work(Number.POSITIVE_INFINITY);
  }

  /**
   * Reindexes changed records in batches. Stops when at most one batch remains, or when records change faster than they
   * are reindexed.
   */
  shorten(): Promise<void> {
    if (this.size <= ACCOUNT_RECORDS_PER_REINDEX_BATCH) return this.working ?? Promise.resolve();
    this.working ??= this.processInBatches().finally(() => {
      this.working = undefined;
    });
    return this.working;
  }

  /**
   * Reindexes the queued records in rounds. Stops when a round does not shrink the queue, so that writers cannot starve
   * a reader.
   */
  private async processInBatches(): Promise<void> {
    let before = Number.POSITIVE_INFINITY;
    while (this.size > ACCOUNT_RECORDS_PER_REINDEX_BATCH && this.size < before) {
      before = this.size;
      for (let left = before; left > 0 && this.size > 0; left -= ACCOUNT_RECORDS_PER_REINDEX_BATCH) {
        await yieldToEventLoop();
        this.work(ACCOUNT_RECORDS_PER_REINDEX_BATCH);
      }
      for (const _ of this.finish()) await yieldToEventLoop();
    }
  }

  private work(limit: number): void {
    let left = limit;
    for (const { ids, look } of this.changed) {
      for (const id of ids) {
        if (left-- <= 0) return;
        look(id);
        // Remove the id only after success, so that a record that failed to load is retried.
        ids.delete(id);
      }
    }
  }
}

/** Processes several backlogs, yielding between them, because many short ones would block as much as a long one. */
export async function processReindexQueues(backlogs: Iterable<AccountRecordReindexQueue>): Promise<void> {
  let done = 0;
  for (const backlog of backlogs) {
    if (done >= ACCOUNT_RECORDS_PER_REINDEX_BATCH) {
      await yieldToEventLoop();
      done = 0;
    }
    await backlog.shorten();
    done += backlog.size;
    backlog.clear();
  }
}
