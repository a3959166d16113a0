/** Pages of items, from the tallies of their histories: only the records on the page are read. */
import type { AccountView } from '../../../protocol/account/records.js';
import { talliesOf } from '../histories/tallies.js';
import {
  type ContentsPage,
  type ContentsQuery,
  compileQuery,
  pageOfRows,
  relatedHid,
  selectItems,
} from './contents.js';
import { datasetFacts, historyItems, type ItemFacts, type JobActivity } from './facts.js';
import type { ItemRow } from './item-row.js';

/** Errors: `histories/bad-filter`, `histories/bad-order`. */
export function listItems(
  view: AccountView,
  histories: readonly string[],
  query: ContentsQuery,
  activity: JobActivity,
): ContentsPage {
  const tallies = relatedHid(query) === undefined ? talliesOf(view, activity) : undefined;
  if (tallies === undefined) {
    const items = histories.flatMap((history) => historyItems(view, history, activity));
    return selectItems(items, query, view);
  }
  const wanted = compileQuery(query);
  const all = histories.map((history) => tallies.of(history).now().blocks);
  const only = all.length === 1 && wanted.byHid !== undefined ? all[0] : undefined;
  const matching = () => all.flatMap((blocks) => blocks.matching(wanted));
  const { rows, total, size } = only?.select(wanted) ?? pageOfRows(matching(), wanted);
  return { items: rows.map((row) => factsOf(view, row, activity)), total, size };
}

export function factsOf(view: AccountView, row: ItemRow, activity: JobActivity): ItemFacts {
  if (row.kind === 'collection') return row.facts();
  const record = view.get('dataset', row.id);
  if (record === undefined) throw new Error(`dataset ${row.id} has a row and no record`);
  return datasetFacts(view, record, activity);
}
