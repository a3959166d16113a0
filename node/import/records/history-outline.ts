/**
 * Reads the narrow columns of all items in some histories, and decides what depends on a whole history: the items'
 * numbers, and the hidden copies of collection elements that are not in the owner's account.
 */
import { deriveEntityId } from '../../../protocol/wire/ids.js';
import { COLLECTION_NESTING_MAX } from '../../data/collections/traversal.js';
import type { GalaxyImportContext } from '../context.js';
import type { GalaxyDatabase, GalaxyRow } from '../source/database.js';
import type { GalaxyDatasetTable } from './dataset-rows.js';
import { getNumber, groupRows, indexRows, listNumbers } from './row-values.js';

export const HDA = 'history_dataset_association';
export const HDCA = 'history_dataset_collection_association';
export const LDDA = 'library_dataset_dataset_association';
export const COPIED_FROM_HDA = 'copied_from_history_dataset_association_id';

const HID_MAX = 1_000_000_000;
const HDA_COLUMNS = ['id', 'history_id', 'hid', 'visible', COPIED_FROM_HDA];

export interface PlacedRow {
  row: GalaxyRow;
  /** The `history` row that the record is in. */
  history: number;
  hid: number;
}

/** A hidden copy of a collection's element that belongs to another user, to a library or to no history. */
export interface ElementCopy extends PlacedRow {
  table: GalaxyDatasetTable;
  id: string;
}

/** The `dataset_collection` rows at every level, and the elements of each in their order. */
export interface CollectionStructure {
  collections: Map<number, GalaxyRow>;
  elements: Map<number, GalaxyRow[]>;
}

export interface HistoryOutline {
  histories: readonly GalaxyRow[];
  /** In the order of their rows, so that new items come last. */
  datasets: PlacedRow[];
  collections: PlacedRow[];
  structure: CollectionStructure;
  /** Keyed by `getElementCopyKey`. */
  elementCopies: Map<string, ElementCopy>;
  /** The rows of the elements that are in the owner's histories. */
  ownElements: Set<number>;
  nextHids: Map<number, number>;
}

export function getElementCopyKey(history: number, table: GalaxyDatasetTable, row: unknown): string {
  return `${history}/${table}/${row}`;
}

/** `owned` has the rows of all histories of the owner. */
export async function readHistoryOutline(
  { database, idOf }: Pick<GalaxyImportContext, 'database' | 'idOf'>,
  histories: readonly GalaxyRow[],
  owned: ReadonlySet<number>,
): Promise<HistoryOutline> {
  const filter = { history_id: listNumbers(histories, 'id') };
  const place = (row: GalaxyRow): PlacedRow => ({ row, history: Number(row.history_id), hid: 0 });
  const datasets = (await database.select(HDA, filter, HDA_COLUMNS)).map(place);
  const collectionRows = await database.select(HDCA, filter);
  const collections = collectionRows.map(place);
  const nextHids = numberItems(histories, [...collections, ...datasets]);
  const structure: CollectionStructure = { collections: new Map(), elements: new Map() };
  await extendCollectionStructure(database, structure, listNumbers(collectionRows, 'collection_id'));

  const elements = [...structure.elements.values()].flat();
  const ownElements = new Set(elements.length > 0 ? datasets.map(({ row }) => row.id) : []);
  const outside = listNumbers(elements, 'hda_id').filter((row) => !ownElements.has(row));
  const rows = {
    [HDA]: indexRows(await selectByIds(database, HDA, outside, HDA_COLUMNS)),
    [LDDA]: indexRows(await selectByIds(database, LDDA, listNumbers(elements, 'ldda_id'), ['id'])),
  };
  for (const row of rows[HDA].values()) if (owned.has(Number(row.history_id))) ownElements.add(row.id);
  const elementCopies = new Map<string, ElementCopy>();
  for (const { row: collection, history } of rows[HDA].size + rows[LDDA].size > 0 ? collections : []) {
    for (const element of iterateElements(structure, Number(collection.collection_id))) {
      const table = element.hda_id == null ? LDDA : HDA;
      const row = rows[table].get(Number(element.hda_id ?? element.ldda_id));
      const key = getElementCopyKey(history, table, row?.id);
      if (row === undefined || (table === HDA && ownElements.has(row.id)) || elementCopies.has(key)) continue;
      const hid = nextHids.get(history) as number;
      nextHids.set(history, hid + 1);
      const id = deriveEntityId(idOf(table, row.id), 'copied into', idOf('history', history));
      elementCopies.set(key, { table, row, id, history, hid });
    }
  }
  return { histories, datasets, collections, structure, elementCopies, ownElements, nextHids };
}

/**
 * Sets each item's `hid`, and returns the next number of each history. Galaxy gives a conversion the number of its
 * source, and some hidden items none, whereas numbers must be unique here.
 */
function numberItems(histories: readonly GalaxyRow[], items: readonly PlacedRow[]): Map<number, number> {
  const toHid = (value: GalaxyRow[string]) => {
    const hid = getNumber(value) ?? 0;
    return Number.isInteger(hid) && hid > 0 && hid <= HID_MAX ? hid : 0;
  };
  const next = new Map(histories.map(({ id, hid_counter: counter }) => [id, toHid(counter) || 1]));
  const taken = new Map(histories.map(({ id }) => [id, new Set<number>()]));
  const isHidden = ({ row }: PlacedRow) => row.visible === false;
  for (const item of [...items.filter((one) => !isHidden(one)), ...items.filter(isHidden)]) {
    const hid = toHid(item.row.hid);
    const numbers = taken.get(item.history) as Set<number>;
    if (hid === 0 || numbers.has(hid)) continue;
    numbers.add(hid);
    item.hid = hid;
    next.set(item.history, Math.max(next.get(item.history) as number, hid + 1));
  }
  for (const item of items) {
    if (item.hid > 0) continue;
    item.hid = next.get(item.history) as number;
    next.set(item.history, item.hid + 1);
  }
  return next;
}

/** Adds collections and everything in them, with two queries for each level. */
export async function extendCollectionStructure(
  database: Pick<GalaxyDatabase, 'select'>,
  { collections, elements }: CollectionStructure,
  roots: readonly number[],
): Promise<void> {
  let level = roots;
  for (let depth = 0; depth <= COLLECTION_NESTING_MAX; depth += 1) {
    const wanted = level.filter((id) => !collections.has(id));
    if (wanted.length === 0) return;
    const rows = await database.select('dataset_collection_element', { dataset_collection_id: wanted });
    const elementsOf = groupRows(rows, 'dataset_collection_id');
    for (const row of await database.select('dataset_collection', { id: wanted })) {
      collections.set(row.id, row);
      const position = ({ element_index: index }: GalaxyRow) => getNumber(index) ?? 0;
      elements.set(
        row.id,
        elementsOf(row.id).sort((a, b) => position(a) - position(b)),
      );
    }
    level = listNumbers(rows, 'child_collection_id');
  }
}

/** Returns those of the dataset rows that a collection in one of the user's unpurged histories has, at any depth. */
export async function findElementsInUse(
  database: Pick<GalaxyDatabase, 'select'>,
  datasets: readonly number[],
  user: number,
): Promise<Set<number>> {
  const readElements = (by: string, ids: readonly number[]) =>
    selectByIds(database, 'dataset_collection_element', ids, ['id', 'dataset_collection_id', by], by);
  const inUse = new Set<number>();
  let level = await readElements('hda_id', datasets);
  for (let depth = 0; depth <= COLLECTION_NESTING_MAX && level.length > 0; depth += 1) {
    const collections = listNumbers(level, 'dataset_collection_id');
    const items = await selectByIds(
      database,
      HDCA,
      collections,
      ['id', 'collection_id', 'history_id'],
      'collection_id',
    );
    const histories = await selectByIds(database, 'history', listNumbers(items, 'history_id'), [
      'id',
      'user_id',
      'purged',
    ]);
    const kept = new Set<unknown>(histories.flatMap((one) => (one.user_id === user && !one.purged ? one.id : [])));
    const used = new Set(items.filter((one) => kept.has(one.history_id)).map((one) => one.collection_id));
    for (const one of level) if (used.has(one.dataset_collection_id)) inUse.add(Number(one.hda_id));
    const parentsOf = groupRows(await readElements('child_collection_id', collections), 'child_collection_id');
    level = level
      .filter((one) => !inUse.has(Number(one.hda_id)))
      .flatMap((one) =>
        parentsOf(one.dataset_collection_id).map((parent) => ({ ...parent, hda_id: Number(one.hda_id) })),
      );
  }
  return inUse;
}

/** Yields the elements that are not collections, at any depth. */
function* iterateElements(
  structure: CollectionStructure,
  collection: number,
  seen = new Set<number>(),
): Iterable<GalaxyRow> {
  if (seen.has(collection)) return;
  seen.add(collection);
  for (const element of structure.elements.get(collection) ?? []) {
    if (element.child_collection_id == null) yield element;
    else yield* iterateElements(structure, Number(element.child_collection_id), seen);
  }
}

/** Like `select`, but makes no query for an empty list. `by` is the column that has one of the `ids`. */
export async function selectByIds(
  database: Pick<GalaxyDatabase, 'select'>,
  table: string,
  ids: readonly number[],
  columns?: readonly string[],
  by = 'id',
): Promise<GalaxyRow[]> {
  return ids.length === 0 ? [] : database.select(table, { [by]: ids }, columns);
}
