/** Finds what the collection elements in jobs' parameters (`dce`) are here, where an element is no record. */
import { deriveNestedCollectionId } from '../../data/collections/collection-drafts.js';
import { COLLECTION_NESTING_MAX } from '../../data/collections/traversal.js';
import type { ImportedCollectionElement } from '../../data/model-store/archive-ids.js';
import type { ImportedIdLookup } from '../../data/model-store/imported-jobs.js';
import type { GalaxyDatabase, GalaxyRow } from '../source/database.js';
import { HDCA, selectByIds } from './history-outline.js';
import { LIBRARY_KEY_PREFIX } from './job-parameters.js';
import { groupRows, indexRows, listNumbers } from './row-values.js';

const ELEMENTS = 'dataset_collection_element';

/** Resolves an element's row for a job in a history, whose other references `ids` translates. */
export type ElementResolver = (
  row: number,
  history: number,
  ids: ImportedIdLookup,
) => ImportedCollectionElement | undefined;

export async function readElementResolver(
  database: Pick<GalaxyDatabase, 'select'>,
  rows: readonly number[],
): Promise<ElementResolver> {
  const elements = indexRows(await selectByIds(database, ELEMENTS, rows));
  let enclosing: GalaxyRow[] = [];
  let level = [...elements.values()].filter((element) => element.child_collection_id != null);
  const collections = new Set<number>();
  for (let depth = 0; depth < COLLECTION_NESTING_MAX && level.length > 0; depth += 1) {
    const ids = listNumbers(level, 'dataset_collection_id').filter((id) => !collections.has(id));
    for (const id of ids) collections.add(id);
    level = await selectByIds(database, ELEMENTS, ids, undefined, 'child_collection_id');
    enclosing = enclosing.concat(level);
  }
  const columns = ['id', 'collection_id', 'history_id'];
  const itemsOf = groupRows(
    await selectByIds(database, HDCA, [...collections], columns, 'collection_id'),
    'collection_id',
  );
  const enclosingOf = groupRows(enclosing, 'child_collection_id');

  /** Yields each history item that contains the element, with the identifiers that lead to it. */
  function* findItems(element: GalaxyRow, inner: string[]): Iterable<{ item: GalaxyRow; path: string[] }> {
    const path = [String(element.element_identifier ?? element.element_index), ...inner];
    for (const item of itemsOf(element.dataset_collection_id)) yield { item, path };
    if (path.length >= COLLECTION_NESTING_MAX) return;
    for (const outer of enclosingOf(element.dataset_collection_id)) yield* findItems(outer, path);
  }

  return (row, history, ids) => {
    const element = elements.get(row);
    if (element === undefined) return undefined;
    const identifier = String(element.element_identifier ?? element.element_index);
    if (element.child_collection_id == null) {
      const id = ids.datasets.get(String(element.hda_id ?? `${LIBRARY_KEY_PREFIX}${element.ldda_id}`));
      return id === undefined ? undefined : { kind: 'dataset', id, identifier };
    }
    // Several items can share the rows of a collection, but each has nested collections of its own here.
    const found = [...findItems(element, [])];
    for (const { item, path } of [...found.filter(({ item }) => item.history_id === history), ...found]) {
      const outermost = ids.collections.get(String(item.id));
      if (outermost === undefined) continue;
      return {
        kind: 'collection',
        id: path.reduce((id, name) => deriveNestedCollectionId(id, name), outermost),
        identifier,
      };
    }
    return undefined;
  };
}
