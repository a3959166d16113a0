/** The steps that delete or purge a history. Pure. */
import type { AccountView, HistoryRecord } from '../../../protocol/account/records.js';
import type { Step } from '../bulk/plan.js';
import { itemsIn } from './item-walk.js';

/**
 * `history.purged` comes last. Whoever has only the first steps sees a deleted history, and can purge it again. A history
 * that is purged already loses what a job has put into it since.
 */
export function* historyDeletion(view: AccountView, record: HistoryRecord, purge: boolean): Iterable<Step | undefined> {
  const { id } = record;
  if (!record.deleted) yield { type: 'history.updated', payload: { id, deleted: true } };
  if (!purge) return;
  // What is in it no longer counts as used either.
  for (const dataset of itemsIn(view, id, 'dataset')) {
    yield dataset.purged ? undefined : { type: 'dataset.purged', payload: { id: dataset.id } };
  }
  if (!record.purged) yield { type: 'history.purged', payload: { id } };
}
