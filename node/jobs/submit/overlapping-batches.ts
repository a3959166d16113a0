/**
 * Writes many things in batches, and makes each batch while the one before it is being synced. Otherwise processor and disk
 * would wait for each other in turn.
 *
 * What is written is always a beginning of the list: a batch is begun only when the one before it is with the store and has not
 * failed, and the store fails whatever waits behind a failed write.
 */
import { nextTurn } from '../../../protocol/runtime/clock.js';

export interface Batches<Item, Result> {
  /**
   * Calls `staged` in the step that hands the batch to the store; otherwise the next one waits until it is written. That call
   * throws when an earlier batch has failed meanwhile, and nothing is written then.
   */
  write(some: readonly Item[], staged: () => void): Promise<Result>;
  /** Called for each batch that is on the disk, in their order. */
  written(result: Result): void;
}

/** Rejects with the failure of the earliest batch, when nothing is under way any more. */
export async function inOverlappingBatches<Item, Result>(
  items: readonly Item[],
  atOnce: number,
  { write, written }: Batches<Item, Result>,
): Promise<void> {
  let failure: { first: number; error: unknown } | undefined;
  let before: Promise<void> | undefined;
  for (let first = 0; first < items.length && failure === undefined; first += atOnce) {
    let tellStaged = () => {};
    const staged = new Promise<void>((resolve) => {
      tellStaged = resolve;
    });
    const stage = () => {
      if (failure !== undefined) throw failure.error;
      tellStaged();
    };
    const done = write(items.slice(first, first + atOnce), stage).then(written, (error: unknown) => {
      if (failure === undefined || first < failure.first) failure = { first, error };
    });
    if (first + atOnce < items.length) {
      await Promise.race([staged, done]);
      // By the next turn a batch that the log refuses has failed, and other users had theirs.
      await nextTurn();
    }
    await before;
    before = done;
  }
  await before;
  if (failure !== undefined) throw failure.error;
}
