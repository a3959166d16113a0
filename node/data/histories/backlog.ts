/**
 * Records that have changed since something was derived from them. They are looked at when that is read: at once, or, for a reader
 * that can wait, in slices between which others get a turn.
 */
import { nextTurn } from '../../../protocol/runtime/clock.js';

/** So many items are read from the disk, each with its job, in about 5 ms. */
export const RECORDS_PER_TURN = 64;

export interface Changed {
  ids: Set<string>;
  look(id: string): void;
}

export class Backlog {
  /** All who wait share it, so a turn has one slice however many ask. */
  private working: Promise<void> | undefined;

  /** `finish` follows work that was done in slices, and yields between slices of its own. */
  constructor(
    private readonly changed: readonly Changed[],
    private readonly finish: () => Iterable<void> = () => [],
  ) {}

  get size(): number {
    return this.changed.reduce((sum, { ids }) => sum + ids.size, 0);
  }

  clear(): void {
    this.work(Number.POSITIVE_INFINITY);
  }

  /** Leaves at most a slice, unless records change faster than they are looked at. */
  shorten(): Promise<void> {
    if (this.size <= RECORDS_PER_TURN) return this.working ?? Promise.resolve();
    this.working ??= this.workInTurns().finally(() => {
      this.working = undefined;
    });
    return this.working;
  }

  /** Each round takes what came during the one before. It ends when that is no less, so no writer keeps a reader waiting. */
  private async workInTurns(): Promise<void> {
    let before = Number.POSITIVE_INFINITY;
    while (this.size > RECORDS_PER_TURN && this.size < before) {
      before = this.size;
      for (let left = before; left > 0 && this.size > 0; left -= RECORDS_PER_TURN) {
        await nextTurn();
        this.work(RECORDS_PER_TURN);
      }
      for (const _ of this.finish()) await nextTurn();
    }
  }

  private work(most: number): void {
    let left = most;
    for (const { ids, look } of this.changed) {
      for (const id of ids) {
        if (left-- <= 0) return;
        look(id);
        // Only now: one that could not be read is tried again.
        ids.delete(id);
      }
    }
  }
}

/** Many short ones hold others up as a long one does. */
export async function clearInTurns(backlogs: Iterable<Backlog>): Promise<void> {
  let done = 0;
  for (const backlog of backlogs) {
    if (done >= RECORDS_PER_TURN) {
      await nextTurn();
      done = 0;
    }
    await backlog.shorten();
    done += backlog.size;
    backlog.clear();
  }
}
