/**
 * The in-memory index of one history: running totals and a row for each item. A row is built from the item's summary in
 * the record index, or else from its records. When an item changes, its old row is subtracted from the totals and the
 * new one added. The totals therefore depend only on the current records, not on the order of changes.
 */
import type { ChangedHistoryItemIds, HistoryItemList } from '../../../protocol/account/changes.js';
import type { HistoryItemSummariesByKind } from '../../../protocol/account/item-summary.js';
import type { AccountView, CollectionRecord } from '../../../protocol/account/records.js';
import { BlobSizeTotal } from '../../../protocol/log/blob-size-total.js';
import { getComputedCollectionState } from '../datasets/collection-state.js';
import {
  DATASET_STATES,
  type DatasetState,
  getComputedDatasetState,
  type LiveJobStates,
} from '../datasets/item-info.js';
import {
  type HistoryIndexRow,
  SummarisedDatasetRow,
  toHistoryIndexCollectionRow,
  toHistoryIndexDatasetRow,
} from '../datasets/item-row.js';
import { hasLostFile, type LostSuffixes } from '../datasets/lost-content.js';
import { AccountRecordReindexQueue } from './backlog.js';
import { type HistoryIndexRowChanges, HistoryIndexRowsByHidBlock } from './row-blocks.js';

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

/** The rows of one kind of item. Those of the initial items are in an array, because a large map is slow to fill. */
class ItemRows<Summary> {
  readonly listed: (HistoryIndexRow | undefined)[] = [];
  private readonly later = new Map<string, HistoryIndexRow>();

  constructor(readonly list: HistoryItemList<Summary> | undefined) {}

  get(id: string): HistoryIndexRow | undefined {
    const index = this.list?.indexOf(id);
    return index === undefined ? this.later.get(id) : this.listed[index];
  }

  *[Symbol.iterator](): Iterator<HistoryIndexRow> {
    for (const row of this.listed) if (row !== undefined) yield row;
    yield* this.later.values();
  }

  /** Sets or removes an item's row, and returns its previous one. */
  exchange(id: string, row: HistoryIndexRow | undefined): HistoryIndexRow | undefined {
    const index = this.list?.indexOf(id);
    const before = index === undefined ? this.later.get(id) : this.listed[index];
    if (index !== undefined) this.listed[index] = row;
    else if (row === undefined) this.later.delete(id);
    else this.later.set(id, row);
    return before;
  }
}

export class HistoryIndex {
  readonly backlog: AccountRecordReindexQueue;
  private readonly totals = createEmptyHistoryTotals();
  private readonly blocks = new HistoryIndexRowsByHidBlock();
  private readonly rows: { [K in HistoryIndexRow['kind']]: ItemRows<HistoryItemSummariesByKind[K]> };
  private readonly blobs: BlobSizeTotal;
  private lost: LostSuffixes;

  constructor(
    private readonly deps: HistoryIndexDeps,
    private readonly history: string,
    readonly changed: ChangedHistoryItemIds,
  ) {
    const { view } = deps;
    this.rows = {
      dataset: new ItemRows(view.changes?.listItems(history, 'dataset')),
      collection: new ItemRows(view.changes?.listItems(history, 'collection')),
    };
    this.blobs = new BlobSizeTotal(this.rows.dataset.list?.length);
    this.backlog = new AccountRecordReindexQueue(
      [
        {
          ids: changed.dataset,
          look: (id) => this.replace('dataset', id, this.datasetRow(id)),
        },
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
    this.addSummarisedRows(Number.POSITIVE_INFINITY);
    this.backlog.clear();
    return { totals: this.totals, blocks: this.blocks };
  }

  /** Queues the datasets whose files were lost or have returned. It visits the rows only if the lost files changed. */
  noticeLostFiles(): void {
    const lost = this.deps.activity.lostSuffixes?.();
    if (lost === this.lost) return;
    this.lost = lost;
    for (const row of this.rows.dataset) {
      if (row.kind === 'dataset' && hasLostFile(row.blobs, lost) !== (row.state === 'error'))
        this.changed.dataset.add(row.id);
    }
  }

  /** Returns an item's row as of the last call of `now`. */
  rowOf(kind: HistoryIndexRow['kind'], id: string): HistoryIndexRow | undefined {
    return this.rows[kind].get(id);
  }

  /** Returns the totals and rows as they would be with these changes, without visiting all rows. */
  withChanges(changes: HistoryIndexRowChanges): ReturnType<HistoryIndex['now']> {
    const count = (totals: HistoryTotals, by: 1 | -1) => {
      for (const [row, replacement] of changes) {
        countHistoryRow(totals, this.blobs, row, by === 1 ? -1 : 1);
        if (replacement) countHistoryRow(totals, this.blobs, replacement, by);
      }
    };
    const totals = { ...this.totals, states: { ...this.totals.states } };
    count(totals, 1);
    // The table of blobs is as long as the history, so it is changed and restored instead of copied.
    count(createEmptyHistoryTotals(), -1);
    return { totals, blocks: this.blocks.withChanges(changes) };
  }

  /**
   * Builds the first rows of up to `limit` items, and returns how many items it visited. Those without a summary join the
   * backlog.
   */
  addSummarisedRows(limit: number): number {
    const datasets = this.addFirstRows('dataset', limit, (one) => this.summarisedDatasetRow(one));
    return datasets + this.addFirstRows('collection', limit - datasets, (one) => this.summarisedCollectionRow(one));
  }

  private addFirstRows<K extends HistoryIndexRow['kind']>(
    kind: K,
    limit: number,
    toRow: (summary: HistoryItemSummariesByKind[K]) => HistoryIndexRow,
  ): number {
    const { list, listed } = this.rows[kind];
    let visited = 0;
    for (; list !== undefined && listed.length < list.length && visited < limit; visited++) {
      const summary = list.summaryAt(listed.length);
      // An item that has left the history meanwhile is in the backlog, which removes its row afterwards.
      const row = summary && toRow(summary);
      if (row === undefined) this.changed[kind].add(list.idAt(listed.length));
      else this.add(row);
      listed.push(row);
    }
    return visited;
  }

  private summarisedDatasetRow(summary: HistoryItemSummariesByKind['dataset']): HistoryIndexRow {
    return new SummarisedDatasetRow(summary, this.deps.activity.lostSuffixes?.());
  }

  private summarisedCollectionRow(summary: HistoryItemSummariesByKind['collection']): HistoryIndexRow {
    const { view, activity, touchedAt } = this.deps;
    const { id, history, hid, name, tags, createdAt, applied } = summary;
    const { deleted, visible, collectionType } = summary.traits;
    return toHistoryIndexCollectionRow(
      { id, history, hid, name, tags, createdAt, deleted, visible, collectionType },
      Math.max(applied, view.collectionChangedAt?.(id) ?? 0, touchedAt(id)),
      () => getComputedCollectionState(view, view.get('collection', id) as CollectionRecord, activity),
      activity,
    );
  }

  private datasetRow(id: string): HistoryIndexRow | undefined {
    const { view, activity } = this.deps;
    const summary = view.summaryOf?.('dataset', id);
    if (summary?.history === this.history) return this.summarisedDatasetRow(summary);
    const record = view.get('dataset', id);
    return record?.history === this.history
      ? toHistoryIndexDatasetRow(getComputedDatasetState(view, record, activity))
      : undefined;
  }

  private collectionRow(id: string): HistoryIndexRow | undefined {
    const { view, activity, touchedAt } = this.deps;
    const record = view.get('collection', id);
    if (record?.history !== this.history || record.parent !== undefined) return undefined;
    return toHistoryIndexCollectionRow(
      record,
      Math.max(record.applied, touchedAt(id)),
      () => getComputedCollectionState(view, record, activity),
      activity,
    );
  }

  private replace(kind: HistoryIndexRow['kind'], id: string, row: HistoryIndexRow | undefined): void {
    this.addSummarisedRows(Number.POSITIVE_INFINITY);
    const before = this.rows[kind].exchange(id, row);
    if (before !== undefined) {
      countHistoryRow(this.totals, this.blobs, before, -1);
      this.blocks.remove(before);
    }
    if (row !== undefined) this.add(row);
  }

  private add(row: HistoryIndexRow): void {
    countHistoryRow(this.totals, this.blobs, row, 1);
    this.blocks.add(row);
  }
}

/** Adds a row to a history's totals, or subtracts it. `blobs` holds the files of the rows counted so far. */
function countHistoryRow(totals: HistoryTotals, blobs: BlobSizeTotal, row: HistoryIndexRow, by: 1 | -1): void {
  if (row.deleted) totals.deleted += by;
  else if (row.visible) totals.active += by;
  else totals.hidden += by;
  if (row.kind === 'collection') return;
  if (!row.deleted) totals.states[row.state] += by;
  blobs.count(row.blobs, by);
  totals.size = blobs.bytes;
}
