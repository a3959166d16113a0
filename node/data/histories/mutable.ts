/** Checks that a history exists in an account, and that it may still be changed. */
import type { AccountView, HistoryRecord } from '../../../protocol/account/records.js';
import { historyErrors } from './errors.js';

/**
 * Checks that a history is neither archived nor purged.
 * @throws `histories/immutable`
 */
export function requireMutable(record: HistoryRecord): void {
  if (record.purged || record.archived) {
    throw historyErrors('immutable', { name: record.name, state: record.purged ? 'purged' : 'archived' });
  }
}

/**
 * Checks that the history with this id is neither archived nor purged, before one of its items is changed.
 * @throws `histories/immutable`
 */
export function requireMutableHistory(view: AccountView, history: string): void {
  const record = view.get('history', history);
  if (record !== undefined) requireMutable(record);
}

/**
 * Returns a history of this account.
 * @throws `histories/not-found`
 */
export function requireOwnHistory(view: AccountView, id: string): HistoryRecord {
  const record = view.get('history', id);
  if (record === undefined) throw historyErrors('not-found', { id });
  return record;
}
