/**
 * Renumbers items of one history that different nodes gave the same item number (hid). The web client keys items by hid
 * and would hide one of them. The home node writes the entries that this module returns.
 */

import type { DraftLogEntry } from '../../../protocol/account/entry.js';
import type { AccountView } from '../../../protocol/account/records.js';
import { getHistoryItemNumber } from '../../../protocol/account/records.js';

/**
 * Returns the `item.hid` entries that remove all duplicate hids in the given histories. Priority for retaining a hid
 * goes to items not in `received` (the user already sees them), then to items renumbered before, then to the oldest.
 * The others get new hids in that order. Age is taken from the creation time, because the id of a job's output is a
 * hash.
 */
export function resolveHidCollisions(
  view: AccountView,
  histories: Iterable<string>,
  received: ReadonlySet<string> = new Set(),
): DraftLogEntry[] {
  const drafts: DraftLogEntry[] = [];
  for (const history of histories) {
    const { datasets, collections } = view.items(history);
    const items = [
      ...datasets.map((item) => ({ kind: 'dataset', item })),
      ...collections.map((item) => ({ kind: 'collection', item })),
    ].sort(
      (a, b) =>
        Number(received.has(a.item.id)) - Number(received.has(b.item.id)) ||
        Number(b.item.settledHid !== undefined) - Number(a.item.settledHid !== undefined) ||
        a.item.createdAt - b.item.createdAt ||
        (a.item.id < b.item.id ? -1 : 1),
    );
    const taken = new Set<number>();
    let next = view.nextHid(history);
    for (const { kind, item } of items) {
      const hid = getHistoryItemNumber(item);
      if (!taken.has(hid)) {
        taken.add(hid);
        continue;
      }
      drafts.push({ type: 'item.hid', payload: { kind, id: item.id, hid: next } });
      taken.add(next);
      next += 1;
    }
  }
  return drafts;
}
