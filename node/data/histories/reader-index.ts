/**
 * A history's rows and totals for a reader other than its owner. They are the owner's rows, except those of the items
 * that a `ReaderView` may change. Those items are tracked, so that a page of a shared history loads no other records.
 */

import type { AccountViewChangeFeed } from '../../../protocol/account/changes.js';
import type { AccountView, DatasetRecord } from '../../../protocol/account/records.js';
import type { EventLoopYielder } from '../../../protocol/runtime/event-loop-yielder.js';
import { getComputedCollectionState } from '../datasets/collection-state.js';
import { getComputedDatasetState, type LiveJobStates } from '../datasets/item-info.js';
import { type HistoryIndexRow, toHistoryIndexCollectionRow, toHistoryIndexDatasetRow } from '../datasets/item-row.js';
import type { LostSuffixes } from '../datasets/lost-content.js';
import { findContentSources } from '../sharing/content-sources.js';
import { getOwnerView } from '../sharing/owner-view.js';
import { withoutUrlSecrets } from '../sharing/url-secrets.js';
import { AccountRecordReindexQueue } from './backlog.js';
import type { HistoryIndex } from './history-index.js';

type Rows = ReturnType<HistoryIndex['now']>;

/** The datasets of a history that can look different to one of its readers. */
interface GuardedDatasets {
  ids: Set<string>;
  backlog: AccountRecordReindexQueue;
}

const guardedCache = new WeakMap<AccountViewChangeFeed, Map<string, GuardedDatasets>>();
const rowsCache = new WeakMap<AccountView, Map<string, { changedAt: number; lost: LostSuffixes; rows: Rows }>>();

/** Loads the records that `getReaderRows` needs, in batches that yield. */
export async function prepareReaderRows(view: AccountView, history: string, slices: EventLoopYielder): Promise<void> {
  const guarded = findGuardedDatasets(getOwnerView(view), history);
  await guarded?.backlog.shorten();
  await slices.each([...(guarded?.ids ?? [])], (id) => view.isListed?.('dataset', id));
}

/** Adapts the owner's up-to-date index of a history to a reader. `changedAt` must differ whenever its items do. */
export function getReaderRows(
  view: AccountView,
  history: string,
  { index, changedAt }: { index: HistoryIndex; changedAt: number },
  activity: LiveJobStates,
): Rows {
  const known = rowsCache.get(view)?.get(history);
  const lost = activity.lostSuffixes?.();
  if (known?.changedAt === changedAt && known.lost === lost) return known.rows;
  const owner = getOwnerView(view);
  const guarded = findGuardedDatasets(owner, history);
  guarded?.backlog.clear();
  const changes = new Map<HistoryIndexRow, HistoryIndexRow | undefined>();
  for (const kind of ['dataset', 'collection'] as const) {
    for (const id of kind === 'dataset' && guarded ? guarded.ids : owner.itemIds(history, kind)) {
      const row = index.rowOf(kind, id);
      const shown = row && toReaderRow(view, row, activity);
      if (row && shown !== row) changes.set(row, shown);
    }
  }
  const rows = index.withChanges(changes);
  rowsCache.set(view, (rowsCache.get(view) ?? new Map()).set(history, { changedAt, lost, rows }));
  return rows;
}

function toReaderRow(view: AccountView, row: HistoryIndexRow, activity: LiveJobStates): HistoryIndexRow | undefined {
  if (view.isListed?.(row.kind, row.id) === false) return undefined;
  if (row.kind === 'collection') {
    const record = view.get('collection', row.id);
    return (
      record &&
      toHistoryIndexCollectionRow(record, row.updatedAt, () => getComputedCollectionState(view, record, activity))
    );
  }
  // The view has a summary only for a dataset whose row it does not change.
  if (view.summaryOf?.('dataset', row.id)) return row;
  const record = view.get('dataset', row.id);
  return record && toHistoryIndexDatasetRow(getComputedDatasetState(view, record, activity));
}

function findGuardedDatasets(owner: AccountView, history: string): GuardedDatasets | undefined {
  const { changes } = owner;
  if (changes === undefined) return undefined;
  const known = guardedCache.get(changes)?.get(history);
  if (known) return known;
  const ids = new Set<string>();
  const look = (id: string) => {
    const record = owner.get('dataset', id);
    if (record && isGuarded(owner, record)) ids.add(id);
    else ids.delete(id);
  };
  const guarded = {
    ids,
    backlog: new AccountRecordReindexQueue([{ ids: changes.followItems(history).dataset, look }]),
  };
  guardedCache.set(changes, (guardedCache.get(changes) ?? new Map()).set(history, guarded));
  return guarded;
}

function isGuarded(owner: AccountView, record: DatasetRecord): boolean {
  const { deleted, purged, access, copiedFrom, visible, name } = record;
  if (deleted || purged || access?.length || record.control || withoutUrlSecrets(name) !== name) return true;
  // These can be restricted or removed through another item, without a change to their own records.
  return (
    (access === undefined && copiedFrom !== undefined) ||
    visible === false ||
    findContentSources(owner, record).length > 0
  );
}
