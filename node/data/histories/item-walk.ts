/** Iterates over a history's items, loading each record on demand so that the caller can pause in between. */
import type { AccountRecordsByKind, AccountView } from '../../../protocol/account/records.js';

/** Yields the datasets or collections that were in the history when the iteration started. */
export function* iterateHistoryRecords<K extends 'dataset' | 'collection'>(
  view: AccountView,
  history: string,
  kind: K,
): Iterable<AccountRecordsByKind[K]> {
  for (const id of view.itemIds(history, kind)) {
    const record = view.get(kind, id);
    if (record !== undefined && view.isListed?.(kind, id) !== false) yield record;
  }
}
