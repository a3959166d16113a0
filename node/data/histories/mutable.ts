/** Whether an account has a history, and whether it and what is in it may still be changed. */
import type { AccountView, HistoryRecord } from '../../../protocol/account/records.js';
import { historyErrors } from './errors.js';

/** Errors: `histories/immutable`. */
export function requireMutable(record: HistoryRecord): void {
  if (record.purged || record.archived) {
    throw historyErrors('immutable', { name: record.name, state: record.purged ? 'purged' : 'archived' });
  }
}

/** For an item: its history decides. Errors: `histories/immutable`. */
export function requireMutableHistory(view: AccountView, history: string): void {
  const record = view.get('history', history);
  if (record !== undefined) requireMutable(record);
}

/** Error: `histories/not-found`. */
export function own(view: AccountView, id: string): HistoryRecord {
  const record = view.get('history', id);
  if (record === undefined) throw historyErrors('not-found', { id });
  return record;
}
