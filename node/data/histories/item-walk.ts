/** The items of a history one by one. Each record is read only when its turn comes, so a walk can be cut in slices. */
import type { AccountView, Records } from '../../../protocol/account/records.js';

/** Those that were in it when the walk began. */
export function* itemsIn<K extends 'dataset' | 'collection'>(
  view: AccountView,
  history: string,
  kind: K,
): Iterable<Records[K]> {
  for (const id of view.itemIds(history, kind)) {
    const record = view.get(kind, id);
    if (record !== undefined) yield record;
  }
}
