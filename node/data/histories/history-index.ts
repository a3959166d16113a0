/**
 * The in-memory index of one history: running totals and a row for each item. When an item changes, its row is rebuilt
 * from the records; the old row is subtracted from the totals and the new one added. The totals therefore depend only
 * on the current records, not on the order of changes.
 */
import type { ChangedHistoryItemIds } from '../../../protocol/account/changes.js';
import type { AccountView } from '../../../protocol/account/records.js';
import {
  DATASET_STATES,
  type DatasetState,
  getComputedCollectionState,
  getComputedDatasetState,
  type LiveJobStates,
} from '../datasets/item-info.js';
import { type HistoryIndexRow, toHistoryIndexCollectionRow, toHistoryIndexDatasetRow } from '../datasets/item-row.js';
import { AccountRecordReindexQueue } from './backlog.js';
import { HistoryIndexRowsByHidBlock } from './row-blocks.js';

export interface HistoryTotals {
  /** Total size of the non-purged datasets, in bytes. Content shared by copies counts once. */
  size: number;
  active: number;
  hidden: number;
  deleted: number;
  /** Number of non-deleted datasets in each state. */
  states: Record<DatasetState, number>;
}

export function createEmptyHistoryTotals(): HistoryTotals {
  const states = Object.fromEntries(DATASET_STATES.map((state) => [state, 0])) as Record<DatasetState, number>;
  return { size: 0, active: 0, hidden: 0, deleted: 0, states };
}

export interface HistoryIndexDeps {
  view: AccountView;
  activity: LiveJobStates;
  /** Returns the time of the last local state change among the collection's jobs, or 0 if there was none. */
  touchedAt(collection: string): number;
}

export class HistoryIndex {
  readonly backlog: AccountRecordReindexQueue;
  private readonly totals = createEmptyHistoryTotals();
  private readonly blocks = new HistoryIndexRowsByHidBlock();
  private readonly rows = {
    dataset: new Map<string, HistoryIndexRow>(),
    collection: new Map<string, HistoryIndexRow>(),
  };
  private readonly blobs = new Map<string, { count: number; size: number }>();

  constructor(
    private readonly deps: HistoryIndexDeps,
    private readonly history: string,
    readonly changed: ChangedHistoryItemIds,
  ) {
    this.backlog = new AccountRecordReindexQueue(
      [
        { ids: changed.dataset, look: (id) => this.replace('dataset', id, this.datasetRow(id)) },
        { ids: changed.collection, look: (id) => this.replace('collection', id, this.collectionRow(id)) },
      ],
      () => this.blocks.prepare(),
    );
  }

  /** Updates the history's index and returns its totals and rows, which are valid until the account view changes. */
  now(): {
    totals: Readonly<HistoryTotals>;
    blocks: Pick<HistoryIndexRowsByHidBlock, 'select' | 'matching' | 'idRuns'>;
  } {
    this.backlog.clear();
    return { totals: this.totals, blocks: this.blocks };
  }

  private datasetRow(id: string): HistoryIndexRow | undefined {
    const { view, activity } = this.deps;
    const record = view.get('dataset', id);
    return record?.history === this.history
      ? toHistoryIndexDatasetRow(getComputedDatasetState(view, record, activity))
      : undefined;
  }

  private collectionRow(id: string): HistoryIndexRow | undefined {
    const { view, activity, touchedAt } = this.deps;
    const record = view.get('collection', id);
    if (record?.history !== this.history || record.parent !== undefined) return undefined;
    return toHistoryIndexCollectionRow(record, Math.max(record.applied, touchedAt(id)), () =>
      getComputedCollectionState(view, record, activity),
    );
  }

  private replace(kind: HistoryIndexRow['kind'], id: string, row: HistoryIndexRow | undefined): void {
    const before = this.rows[kind].get(id);
    if (before !== undefined) {
      this.count(before, -1);
      this.blocks.remove(before);
    }
    if (row === undefined) {
      this.rows[kind].delete(id);
      return;
    }
    this.count(row, 1);
    this.blocks.add(row);
    this.rows[kind].set(id, row);
  }

  private count(row: HistoryIndexRow, by: 1 | -1): void {
    const { totals, blobs } = this;
    totals[row.deleted ? 'deleted' : row.visible ? 'active' : 'hidden'] += by;
    if (row.kind === 'collection') return;
    if (!row.deleted) totals.states[row.state] += by;
    for (const { blob, size } of row.files) {
      const known = blobs.get(blob);
      if (known === undefined) {
        blobs.set(blob, { count: 1, size });
        totals.size += size;
        continue;
      }
      known.count += by;
      if (known.count > 0) continue;
      blobs.delete(blob);
      totals.size -= known.size;
    }
  }
}
