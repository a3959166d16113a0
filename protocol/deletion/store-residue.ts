/**
 * Removes what the store's files retain of deleted blobs. A small blob's content, and a peek in a pending outcome, pass
 * through rows, and a deleted row stays on disk until a compaction. One compaction covers all blobs that were stored
 * before it, so about one per grace period suffices. Stored in `blob-summary`: `residue` → JSON.
 */
import { z } from 'zod';
import { BLOB_SUMMARY_DB_NAMESPACE, type BlobRecordStore, readSummaryRow } from '../blobs/record-table.js';
import type { Clock } from '../runtime/clock.js';
import type { KeyValueStore } from '../runtime/store/store.js';

const KEY = 'residue';
/** A running program has deleted such rows this long after it stored their blob. */
const ROW_LIFETIME_MS = 3_600_000;

const stateSchema = z.object({
  isDue: z.boolean(),
  /** The files have no residue of blobs that were stored before this time. */
  cleanBefore: z.number(),
});
type State = z.output<typeof stateSchema>;

export interface StoreResidueRemoverDeps {
  store: BlobRecordStore & Pick<KeyValueStore, 'compact'>;
  clock: Pick<Clock, 'now' | 'monotonic'>;
}

export class StoreResidueRemover {
  private state: State | undefined;
  private readonly startedAt: number;

  constructor(private readonly deps: StoreResidueRemoverDeps) {
    this.startedAt = deps.clock.monotonic();
  }

  /** Call before deleting a blob, so that a crash does not skip the compaction. */
  async noteDeletion({ keptAt }: { keptAt: number }): Promise<void> {
    if (this.deps.store.compact === undefined) return;
    const { isDue, cleanBefore } = await this.load();
    // A time in the future was written under a wrong clock.
    if (isDue || (keptAt < cleanBefore && cleanBefore <= this.deps.clock.now())) return;
    // A full disk must not prevent the deletion that frees it.
    await this.save({ isDue: true, cleanBefore: 0 }).catch(() => {});
  }

  /** @throws `store/failed`, for example during a backup */
  async removeIfDue(signal?: AbortSignal): Promise<void> {
    const { store, clock } = this.deps;
    if (store.compact === undefined || !(await this.load()).isDue) return;
    // Soon after a start, rows of any age may still await their deletion.
    const cleanBefore = clock.monotonic() - this.startedAt < ROW_LIFETIME_MS ? 0 : clock.now() - ROW_LIFETIME_MS;
    await store.compact([], { isRoutine: true, signal });
    await this.save({ isDue: false, cleanBefore });
  }

  private async load(): Promise<State> {
    this.state ??= (await readSummaryRow(this.deps.store, KEY, stateSchema)) ?? { isDue: false, cleanBefore: 0 };
    return this.state;
  }

  private save(state: State): Promise<void> {
    this.state = state;
    const value = JSON.stringify(state);
    return this.deps.store.commit([{ ns: BLOB_SUMMARY_DB_NAMESPACE, key: KEY, value, isDerived: true }]);
  }
}
