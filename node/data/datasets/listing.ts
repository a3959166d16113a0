/** Lists history items using the history indexes, so that only the records on the requested page are loaded. */
import type { AccountView } from '../../../protocol/account/records.js';
import { getHistoryRows } from '../histories/account-indexes.js';
import { getHistoryItems } from './collection-state.js';
import {
  compileHistoryContentsQuery,
  getRelatedHidFilter,
  type HistoryContentsPage,
  type HistoryContentsQuery,
  paginateRows,
  selectHistoryItems,
} from './contents.js';
import { type ComputedHistoryItemState, getComputedDatasetState, type LiveJobStates } from './item-info.js';
import type { HistoryIndexRow } from './item-row.js';

/**
 * Returns one page of the matching items in the given histories.
 * @throws `histories/bad-filter`, `histories/bad-order`
 */
export function listHistoryItems(
  view: AccountView,
  histories: readonly string[],
  query: HistoryContentsQuery,
  activity: LiveJobStates,
): HistoryContentsPage {
  const rowsOf = getRelatedHidFilter(query) === undefined ? getHistoryRows(view, activity) : undefined;
  if (rowsOf === undefined) {
    const items = histories.flatMap((history) => getHistoryItems(view, history, activity));
    return selectHistoryItems(items, query, view);
  }
  const compiled = compileHistoryContentsQuery(query);
  const all = histories.map((history) => rowsOf(history).blocks);
  const only = all.length === 1 && compiled.byHid !== undefined ? all[0] : undefined;
  const matching = () => all.flatMap((blocks) => blocks.matching(compiled));
  const { rows, total, size } = only?.select(compiled) ?? paginateRows(matching(), compiled);
  return { items: rows.map((row) => loadItemInfo(view, row, activity)), total, size };
}

export function loadItemInfo(
  view: AccountView,
  row: HistoryIndexRow,
  activity: LiveJobStates,
): ComputedHistoryItemState {
  if (row.kind === 'collection') return row.facts();
  const record = view.get('dataset', row.id);
  if (record === undefined) throw new Error(`dataset ${row.id} is in the history index but has no record`);
  return getComputedDatasetState(view, record, activity);
}
