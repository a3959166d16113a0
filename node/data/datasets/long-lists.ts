/** Lists any number of history items, in batches that yield to other requests. */

import type { AccountView, CollectionRecord } from '../../../protocol/account/records.js';
import { Slices } from '../../../protocol/runtime/slices.js';
import { datasetsIn } from '../collections/places.js';
import { itemsIn } from '../histories/item-walk.js';
import { page } from '../histories/query.js';
import { talliesOf } from '../histories/tallies.js';
import { makerOf } from '../provenance/lineage.js';
import type { ItemRef } from './bulk.js';
import {
  type ContentsPage,
  type ContentsQuery,
  compileQuery,
  relatedHid,
  relatedTo,
  selectItems,
  withRelated,
} from './contents.js';
import { collectionFacts, datasetFacts, type ItemFacts, type JobActivity } from './facts.js';
import type { ItemRow } from './item-row.js';
import { factsOf } from './listing.js';

/** A page whose items and order are fixed, but whose item details are loaded during iteration. */
export interface LongPage extends Omit<ContentsPage, 'items'> {
  items: Iterable<ItemFacts>;
  /** Returns the kind and id of each item, without loading any record. */
  refs(): ItemRef[];
}

/**
 * Like `listItems`, but sorts in batches and loads items lazily. Call it once the history indexes are up to date.
 * @throws `histories/bad-filter`, `histories/bad-order`
 */
export async function longPage(
  view: AccountView,
  histories: readonly string[],
  query: ContentsQuery,
  activity: JobActivity,
): Promise<LongPage> {
  const indexes = talliesOf(view, activity);
  if (indexes === undefined) {
    const found = selectItems(await allItems(view, histories, activity), query, view);
    return { ...found, refs: () => found.items.map(refOf) };
  }
  const hid = relatedHid(query);
  const fields = hid === undefined ? undefined : await relatedFields(await allItems(view, histories, activity), hid);
  const compiled = compileQuery(query, fields);
  const all = histories.map((history) => indexes.of(history).now().blocks);
  const only = all.length === 1 && compiled.byHid !== undefined ? all[0] : undefined;
  const sorted = async (matching: ItemRow[]) => ({
    rows: page(await new Slices(LISTING).sorted(matching, compiled.order), compiled.offset, compiled.limit),
    total: matching.length,
    size: matching.reduce((sum, row) => sum + row.size, 0),
  });
  const { rows, total, size } = only?.select(compiled) ?? (await sorted(all.flatMap((one) => one.matching(compiled))));
  if (rows.length > ROWS_PER_TURN) await new Slices(LISTING).pause();
  const items = {
    *[Symbol.iterator]() {
      for (const row of rows) yield factsOf(view, row, activity);
    },
  };
  return { items, refs: () => rows.map(refOf), total, size };
}

const LISTING = 'listing items';
/** Number of selected rows above which the listing yields to the event loop before returning. */
const ROWS_PER_TURN = 5000;

async function relatedFields(items: readonly ItemFacts[], hid: string) {
  const related = new Set<string>();
  await new Slices(LISTING).each(relatedTo(items, hid), (ids) => {
    for (const id of ids) related.add(id);
  });
  return withRelated(hid, related);
}

function refOf({ kind, id }: ItemRef): ItemRef {
  return { kind, id };
}

/** Returns all datasets and collections of the histories, loading them in batches that yield to the event loop. */
export async function allItems(
  view: AccountView,
  histories: readonly string[],
  activity: JobActivity,
): Promise<ItemFacts[]> {
  const slices = new Slices(LISTING);
  const items: ItemFacts[] = [];
  for (const history of histories) {
    await slices.each(itemsIn(view, history, 'dataset'), (record) => items.push(datasetFacts(view, record, activity)));
    for (const record of itemsIn(view, history, 'collection')) {
      await readElements(view, record, slices);
      items.push(collectionFacts(view, record, activity));
    }
  }
  return items;
}

/** Loads a collection's datasets and their jobs in batches, so that later synchronous code finds them cached. */
export function readElements(view: AccountView, record: CollectionRecord, slices: Slices): Promise<void> {
  return slices.each(datasetsIn(view, record), (dataset) => {
    const producer = makerOf(view, dataset);
    return producer && view.get('job', producer.job);
  });
}
