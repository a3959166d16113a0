/** Builds the steps that delete or purge a history. No I/O. */
import type { AccountView, HistoryRecord } from '../../../protocol/account/records.js';
import type { BulkChangeDraftLogEntry } from '../bulk/plan.js';
import { hasExpired } from './expired.js';
import { iterateHistoryRecords } from './item-walk.js';

/**
 * Generates the steps that delete or purge a history. `history.purged` comes last, so after an interruption the history
 * is only deleted and can be purged again. For an already purged history, this purges datasets added since.
 */
export function* generateHistoryDeletion(
  view: AccountView,
  record: HistoryRecord,
  purge: boolean,
): Iterable<BulkChangeDraftLogEntry | undefined> {
  const { id } = record;
  // Deleting an expired history again makes the deletion the owner's, which no use reverses.
  if (!record.deleted || hasExpired(view, id)) yield { type: 'history.updated', payload: { id, deleted: true } };
  if (purge) yield* generateHistoryPurge(view, record);
}

/** Generates the steps that purge a deleted history. */
export function* generateHistoryPurge(
  view: AccountView,
  record: HistoryRecord,
): Iterable<BulkChangeDraftLogEntry | undefined> {
  const { id } = record;
  // Purge the datasets too, so that they no longer count towards disk usage.
  for (const dataset of iterateHistoryRecords(view, id, 'dataset')) {
    yield dataset.purged ? undefined : { type: 'dataset.purged', payload: { id: dataset.id } };
  }
  for (const { id: collection, deleted, parent } of iterateHistoryRecords(view, id, 'collection')) {
    const isListed = !deleted && parent === undefined;
    yield isListed ? { type: 'collection.updated', payload: { id: collection, deleted: true } } : undefined;
  }
  if (!record.purged) yield { type: 'history.purged', payload: { id } };
}

/**
 * Whether the purge of a history has begun and not ended. It is read from the records, because the purge may run at
 * another node. Only a history's purge takes datasets that were not deleted, apart from conversions and intermediates.
 */
export function* isPartlyPurged(view: AccountView, id: string): Generator<undefined, boolean> {
  const record = view.get('history', id);
  if (!record?.deleted || record.purged) return false;
  for (const { purged, deleted, derivedFrom, intermediateOf } of iterateHistoryRecords(view, id, 'dataset')) {
    if (purged && !deleted && derivedFrom === undefined && intermediateOf === undefined) return true;
    yield;
  }
  return false;
}
