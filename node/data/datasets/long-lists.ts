/** Lists any number of history items, in batches that yield to other requests. */

import type { AccountView, CollectionRecord } from '../../../protocol/account/records.js';
import { EventLoopYielder } from '../../../protocol/runtime/event-loop-yielder.js';
import { iterateCollectionDatasets } from '../collections/traversal.js';
import { getHistoryRows } from '../histories/account-indexes.js';
import { iterateHistoryRecords } from '../histories/item-walk.js';
import { applyOffsetAndLimit } from '../histories/query.js';
import { findProducingJob } from '../provenance/lineage.js';
import type { HistoryItemRef } from './bulk.js';
import { getComputedCollectionState } from './collection-state.js';
import {
  compileHistoryContentsQuery,
  createRelatedItemQueryFields,
  getRelatedHidFilter,
  type HistoryContentsPage,
  type HistoryContentsQuery,
  iterateRelatedItemIds,
  selectHistoryItems,
} from './contents.js';
import { type ComputedHistoryItemState, getComputedDatasetState, type LiveJobStates } from './item-info.js';
import type { HistoryIndexRow } from './item-row.js';
import { loadItemInfo } from './listing.js';

/** A page whose items and order are fixed, but whose item details are loaded during iteration. */
export interface LazyHistoryContentsPage extends Omit<HistoryContentsPage, 'items'> {
  items: Iterable<ComputedHistoryItemState>;
  /** Returns the kind and id of each item, without loading any record. */
  refs(): HistoryItemRef[];
}

/**
 * Like `listHistoryItems`, but sorts in batches and loads items lazily. Call it once the history indexes are up to
 * date.
 * @throws `histories/bad-filter`, `histories/bad-order`
 */
export async function listHistoryItemsLazily(
  view: AccountView,
  histories: readonly string[],
  query: HistoryContentsQuery,
  activity: LiveJobStates,
): Promise<LazyHistoryContentsPage> {
  const rowsOf = getHistoryRows(view, activity);
  if (rowsOf === undefined) {
    const found = selectHistoryItems(await loadAllHistoryItems(view, histories, activity), query, view);
    return { ...found, refs: () => found.items.map(refOf) };
  }
  const hid = getRelatedHidFilter(query);
  const fields =
    hid === undefined ? undefined : await relatedFields(await loadAllHistoryItems(view, histories, activity), hid);
  const compiled = compileHistoryContentsQuery(query, fields);
  const all = histories.map((history) => rowsOf(history).blocks);
  const only = all.length === 1 && compiled.byHid !== undefined ? all[0] : undefined;
  const sorted = async (matching: HistoryIndexRow[]) => ({
    rows: applyOffsetAndLimit(
      await new EventLoopYielder(LISTING).sorted(matching, compiled.order),
      compiled.offset,
      compiled.limit,
    ),
    total: matching.length,
    size: matching.reduce((sum, row) => sum + row.size, 0),
  });
  // Up to 0.5.0, the purge of a history left its collections undeleted. A list of several histories leaves those out.
  const isShown = (row: HistoryIndexRow) =>
    all.length === 1 || row.kind === 'dataset' || row.deleted || !view.get('history', row.history)?.purged;
  const { rows, total, size } =
    only?.select(compiled) ?? (await sorted(all.flatMap((one) => one.matching(compiled).filter(isShown))));
  if (rows.length > ROWS_PER_TURN) await new EventLoopYielder(LISTING).pause();
  if (compiled.limit !== undefined) await computeCollectionStates(rows);
  const items = {
    *[Symbol.iterator]() {
      for (const row of rows) yield loadItemInfo(view, row, activity);
    },
  };
  return { items, refs: () => rows.map(refOf), total, size };
}

const LISTING = 'listing items';
/** Number of selected rows above which the listing yields to the event loop before returning. */
const ROWS_PER_TURN = 5000;

/** Number of collection elements that take as long to count as one record takes to read. */
const ELEMENTS_PER_STEP = 25;

/** Computes the states of a page's collections in batches. The rows cache them, so sending the page does not block. */
async function computeCollectionStates(rows: readonly HistoryIndexRow[]): Promise<void> {
  const slices = new EventLoopYielder(LISTING);
  for (const row of rows) {
    if (row.kind === 'collection' && slices.isDue(1 + row.facts().record.elements.length / ELEMENTS_PER_STEP))
      await slices.pause();
  }
}

async function relatedFields(items: readonly ComputedHistoryItemState[], hid: string) {
  const related = new Set<string>();
  await new EventLoopYielder(LISTING).each(iterateRelatedItemIds(items, hid), (ids) => {
    for (const id of ids) related.add(id);
  });
  return createRelatedItemQueryFields(hid, related);
}

function refOf({ kind, id }: HistoryItemRef): HistoryItemRef {
  return { kind, id };
}

/** Returns all datasets and collections of the histories, loading them in batches that yield to the event loop. */
export async function loadAllHistoryItems(
  view: AccountView,
  histories: readonly string[],
  activity: LiveJobStates,
): Promise<ComputedHistoryItemState[]> {
  const slices = new EventLoopYielder(LISTING);
  const items: ComputedHistoryItemState[] = [];
  for (const history of histories) {
    await slices.each(iterateHistoryRecords(view, history, 'dataset'), (record) =>
      items.push(getComputedDatasetState(view, record, activity)),
    );
    for (const record of iterateHistoryRecords(view, history, 'collection')) {
      await preloadCollectionElements(view, record, slices);
      items.push(getComputedCollectionState(view, record, activity));
    }
  }
  return items;
}

/** Loads a collection's datasets and their jobs in batches, so that later synchronous code finds them cached. */
export function preloadCollectionElements(
  view: AccountView,
  record: CollectionRecord,
  slices: EventLoopYielder,
): Promise<void> {
  return slices.each(iterateCollectionDatasets(view, record), (dataset) => {
    const producer = findProducingJob(view, dataset);
    return producer && view.get('job', producer.job);
  });
}
