/** Lists of items of any length, read in slices so that others have their turn. */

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

/** Which items it has, and their order, are settled. What each one says is read when its turn comes. */
export interface LongPage extends Omit<ContentsPage, 'items'> {
  items: Iterable<ItemFacts>;
  /** It reads no record. */
  refs(): ItemRef[];
}

/** As `listItems`, once the tallies have caught up. Errors: `histories/bad-filter`, `histories/bad-order`. */
export async function longPage(
  view: AccountView,
  histories: readonly string[],
  query: ContentsQuery,
  activity: JobActivity,
): Promise<LongPage> {
  const tallies = talliesOf(view, activity);
  if (tallies === undefined) {
    const found = selectItems(await allItems(view, histories, activity), query, view);
    return { ...found, refs: () => found.items.map(refOf) };
  }
  const hid = relatedHid(query);
  const fields = hid === undefined ? undefined : await relatedFields(await allItems(view, histories, activity), hid);
  const wanted = compileQuery(query, fields);
  const all = histories.map((history) => tallies.of(history).now().blocks);
  const only = all.length === 1 && wanted.byHid !== undefined ? all[0] : undefined;
  const sorted = async (kept: ItemRow[]) => ({
    rows: page(await new Slices(LISTING).sorted(kept, wanted.order), wanted.offset, wanted.limit),
    total: kept.length,
    size: kept.reduce((sum, row) => sum + row.size, 0),
  });
  const { rows, total, size } = only?.select(wanted) ?? (await sorted(all.flatMap((one) => one.matching(wanted))));
  if (rows.length > ROWS_PER_TURN) await new Slices(LISTING).pause();
  const items = {
    *[Symbol.iterator]() {
      for (const row of rows) yield factsOf(view, row, activity);
    },
  };
  return { items, refs: () => rows.map(refOf), total, size };
}

const LISTING = 'listing items';
/** Choosing more rows than these has used a turn up. */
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

/** As `historyItems`. */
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

/** Reads the datasets of a collection and their jobs, so that what needs them all at once finds them in memory. */
export function readElements(view: AccountView, record: CollectionRecord, slices: Slices): Promise<void> {
  return slices.each(datasetsIn(view, record), (dataset) => {
    const maker = makerOf(view, dataset);
    return maker && view.get('job', maker.job);
  });
}
