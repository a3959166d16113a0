/**
 * Tracks the records that changed since an index was last updated. They are processed when the index is read:
 * synchronously, or in batches that yield to the event loop if the reader can wait.
 */
import { yieldToEventLoop } from '../../../protocol/runtime/clock.js';

/** Number of records processed per event-loop turn. Loading this many items with their jobs takes about 5 ms. */
export const INDEX_RECORDS_PER_BATCH = 64;

export interface RecordsAwaitingReindex {
  ids: Set<string>;
  /** Updates the index for one changed record. */
  look(id: string): void;
}

export class UnindexedRecordBacklog {
  /** The catch-up in progress. All callers share it, so each event-loop turn processes only one batch. */
  private working: Promise<void> | undefined;

  /** `finish` runs after each round of batched processing; each value that it yields gives up the event loop. */
  constructor(
    private readonly changed: readonly RecordsAwaitingReindex[],
    private readonly finish: () => Iterable<void> = () => [],
  ) {}

  get size(): number {
    return this.changed.reduce((sum, { ids }) => sum + ids.size, 0);
  }

  clear(): void {
    this.work(Number.POSITIVE_INFINITY);
  }

  /**
   * Processes the backlog in batches until at most one batch remains, or records change faster than they are processed.
   */
  shorten(): Promise<void> {
    if (this.size <= INDEX_RECORDS_PER_BATCH) return this.working ?? Promise.resolve();
    this.working ??= this.processInBatches().finally(() => {
      this.working = undefined;
    });
    return this.working;
  }

  /** Processes the backlog in rounds. Stops when a round does not shrink it, so that writers cannot starve a reader. */
  private async processInBatches(): Promise<void> {
    let before = Number.POSITIVE_INFINITY;
    while (this.size > INDEX_RECORDS_PER_BATCH && this.size < before) {
      before = this.size;
      for (let left = before; left > 0 && this.size > 0; left -= INDEX_RECORDS_PER_BATCH) {
        await yieldToEventLoop();
        this.work(INDEX_RECORDS_PER_BATCH);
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
export async function processIndexBacklogs(backlogs: Iterable<UnindexedRecordBacklog>): Promise<void> {
  let done = 0;
  for (const backlog of backlogs) {
    if (done >= INDEX_RECORDS_PER_BATCH) {
      await yieldToEventLoop();
      done = 0;
    }
    await backlog.shorten();
    done += backlog.size;
    backlog.clear();
  }
}
