/**
 * One history's running totals, and a row for each of its items. An item that has changed is drawn anew from its records: its old
 * row leaves the totals and the new one enters. So the totals depend on what the records are, never on how they came to be that.
 */
import type { ChangedItems } from '../../../protocol/account/changes.js';
import type { AccountView } from '../../../protocol/account/records.js';
import {
  collectionFacts,
  DATASET_STATES,
  type DatasetState,
  datasetFacts,
  type JobActivity,
} from '../datasets/facts.js';
import { collectionRow, datasetRow, type ItemRow } from '../datasets/item-row.js';
import { Backlog } from './backlog.js';
import { RowBlocks } from './row-blocks.js';

export interface Totals {
  /** Bytes of datasets that are not purged; copies count once. */
  size: number;
  active: number;
  hidden: number;
  deleted: number;
  /** Datasets by state, without deleted ones. */
  states: Record<DatasetState, number>;
}

export function noTotals(): Totals {
  const states = Object.fromEntries(DATASET_STATES.map((state) => [state, 0])) as Record<DatasetState, number>;
  return { size: 0, active: 0, hidden: 0, deleted: 0, states };
}

export interface TallyDeps {
  view: AccountView;
  activity: JobActivity;
  /** When this node last did something to a job behind the collection; 0 when it has not. */
  touchedAt(collection: string): number;
}

export class Tally {
  readonly backlog: Backlog;
  private readonly totals = noTotals();
  private readonly blocks = new RowBlocks();
  private readonly rows = { dataset: new Map<string, ItemRow>(), collection: new Map<string, ItemRow>() };
  private readonly blobs = new Map<string, { count: number; size: number }>();

  constructor(
    private readonly deps: TallyDeps,
    private readonly history: string,
    readonly changed: ChangedItems,
  ) {
    this.backlog = new Backlog(
      [
        { ids: changed.dataset, look: (id) => this.replace('dataset', id, this.datasetRow(id)) },
        { ids: changed.collection, look: (id) => this.replace('collection', id, this.collectionRow(id)) },
      ],
      () => this.blocks.prepare(),
    );
  }

  /** Both are true until the view changes. */
  now(): { totals: Readonly<Totals>; blocks: Pick<RowBlocks, 'select' | 'matching' | 'idRuns'> } {
    this.backlog.clear();
    return { totals: this.totals, blocks: this.blocks };
  }

  private datasetRow(id: string): ItemRow | undefined {
    const { view, activity } = this.deps;
    const record = view.get('dataset', id);
    return record?.history === this.history ? datasetRow(datasetFacts(view, record, activity)) : undefined;
  }

  private collectionRow(id: string): ItemRow | undefined {
    const { view, activity, touchedAt } = this.deps;
    const record = view.get('collection', id);
    if (record?.history !== this.history || record.parent !== undefined) return undefined;
    return collectionRow(record, Math.max(record.applied, touchedAt(id)), () =>
      collectionFacts(view, record, activity),
    );
  }

  private replace(kind: ItemRow['kind'], id: string, row: ItemRow | undefined): void {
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

  private count(row: ItemRow, by: 1 | -1): void {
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
