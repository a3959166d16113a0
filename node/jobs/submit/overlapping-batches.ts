/**
 * Writes items in pipelined batches: each is built while the previous one is fsynced, so CPU and disk work overlap.
 *
 * The written items always form a prefix of the list. A batch starts only after the previous one has reached the store
 * without failing, and the store fails all writes queued behind a failed one.
 */
import { yieldToEventLoop } from '../../../protocol/runtime/clock.js';

export interface PipelinedBatchWriter<Item, Result> {
  /**
   * Writes one batch. Call `staged` when handing it to the store, or the next batch waits for the whole write. `staged`
   * throws if an earlier batch has failed, so that nothing more is written.
   */
  write(some: readonly Item[], staged: () => void): Promise<Result>;
  /** Called for each batch once it is on disk, in order. */
  written(result: Result): void;
}

/** Writes the items in pipelined batches. On failure, waits for pending writes and rejects with the earliest error. */
export async function writeInPipelinedBatches<Item, Result>(
  items: readonly Item[],
  batchSize: number,
  { write, written }: PipelinedBatchWriter<Item, Result>,
): Promise<void> {
  let failure: { first: number; error: unknown } | undefined;
  let before: Promise<void> | undefined;
  for (let first = 0; first < items.length && failure === undefined; first += batchSize) {
    let resolveStaged = () => {};
    const staged = new Promise<void>((resolve) => {
      resolveStaged = resolve;
    });
    const stage = () => {
      if (failure !== undefined) throw failure.error;
      resolveStaged();
    };
    const done = write(items.slice(first, first + batchSize), stage).then(written, (error: unknown) => {
      if (failure === undefined || first < failure.first) failure = { first, error };
    });
    if (first + batchSize < items.length) {
      await Promise.race([staged, done]);
      // Yield, so that a rejected batch fails before the next one starts and other requests are served.
      await yieldToEventLoop();
    }
    await before;
    before = done;
  }
  await before;
  if (failure !== undefined) throw failure.error;
}
