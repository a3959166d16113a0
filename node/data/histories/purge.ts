/** Builds the steps that delete or purge a history. No I/O. */
import type { AccountView, HistoryRecord } from '../../../protocol/account/records.js';
import type { BulkChangeDraftLogEntry } from '../bulk/plan.js';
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
  if (!record.deleted) yield { type: 'history.updated', payload: { id, deleted: true } };
  if (!purge) return;
  // Purge the datasets too, so that they no longer count towards disk usage.
  for (const dataset of iterateHistoryRecords(view, id, 'dataset')) {
    yield dataset.purged ? undefined : { type: 'dataset.purged', payload: { id: dataset.id } };
  }
  if (!record.purged) yield { type: 'history.purged', payload: { id } };
}
