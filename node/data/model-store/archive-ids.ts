/** Maps the keys by which an archive's jobs refer to datasets, collections and elements to new ids. No I/O. */
import { deriveNestedCollectionId } from '../collections/collection-drafts.js';
import type { HistoryItemKind } from '../provenance/lineage.js';
import type { ModelStoreCollection, ModelStoreCollectionTree, ModelStoreDataset } from './attributes.js';

type Key = string | number | null | undefined;

export interface ImportedCollectionElement {
  kind: HistoryItemKind;
  id: string;
  identifier: string;
}

/**
 * New ids by the archive's keys. Galaxy numbers each table separately, so the same key can occur in all of these maps.
 */
export interface ImportedIdsByModelStoreKey {
  datasets: ReadonlyMap<string, string>;
  collections: ReadonlyMap<string, string>;
  /** New ids of nested collections, by archive key. */
  inner?: ReadonlyMap<string, string>;
  elements?: ReadonlyMap<string, ImportedCollectionElement>;
}

/** Returns a dataset's archive key, followed by those of its originals. Galaxy 19.01 refers to a dataset by its hid. */
export function getDatasetArchiveKeys(one: ModelStoreDataset): Key[] {
  if (one.encoded_id == null) return [one.hid, one.uuid];
  return [one.encoded_id, ...(one.all_originals ?? one.copied_from_history_dataset_association_id_chain ?? [])];
}

export function getCollectionArchiveKeys(one: ModelStoreCollection): Key[] {
  return [one.encoded_id, ...(one.copied_from_history_dataset_collection_association_id_chain ?? [])];
}

/**
 * Builds the maps from archive keys to new ids, given the items by new id. Yields after each item so the caller can
 * pause.
 */
export function* mapArchiveKeysToIds(
  datasets: ReadonlyMap<string, { keys: Key[] }>,
  collections: ReadonlyMap<string, ModelStoreCollection>,
): Generator<undefined, Required<ImportedIdsByModelStoreKey>> {
  const ids = {
    datasets: yield* byKey(datasets, ({ keys }) => keys),
    collections: yield* byKey(collections, getCollectionArchiveKeys),
    inner: new Map<string, string>(),
    elements: new Map<string, ImportedCollectionElement>(),
  };
  function* visit({ elements }: ModelStoreCollectionTree, parent: string): Generator<undefined> {
    for (const { encoded_id: key, element_identifier: identifier, hda, child_collection: child } of elements ?? []) {
      const id = child ? deriveNestedCollectionId(parent, identifier) : ids.datasets.get(String(hda?.encoded_id));
      if (id === undefined) continue;
      if (key != null) ids.elements.set(String(key), { kind: child ? 'collection' : 'dataset', id, identifier });
      if (child?.encoded_id != null) ids.inner.set(String(child.encoded_id), id);
      if (child) yield* visit(child, id);
      yield;
    }
  }
  for (const [id, { collection }] of collections) if (collection) yield* visit(collection, id);
  return ids;
}

/** Maps archive keys to new ids. An original that is not in the archive resolves to its closest copy. */
function* byKey<T>(
  items: ReadonlyMap<string, T>,
  keysOf: (item: T) => Key[],
): Generator<undefined, Map<string, string>> {
  const ids = new Map<string, string>();
  const distances = new Map<string, number>();
  for (const [id, item] of items) {
    for (const [distance, key] of keysOf(item).entries()) {
      if (key == null || distance >= (distances.get(String(key)) ?? Infinity)) continue;
      ids.set(String(key), id);
      distances.set(String(key), distance);
    }
    yield;
  }
  return ids;
}
