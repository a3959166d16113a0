/**
 * Finds elements by their ids, and the collections that contain an item, from the indexes of an account's view. A view
 * without them, such as a lent job's, is scanned.
 */
import { deriveElementId, type ElementPosition } from '../../../protocol/account/element-ids.js';
import type { AccountView, CollectionRecord, DatasetRecord } from '../../../protocol/account/records.js';
import { runAtOnce } from '../../../protocol/runtime/event-loop-yielder.js';
import { getOwnerView } from '../sharing/owner-view.js';
import {
  COLLECTION_NESTING_MAX,
  type CollectionElementAtPosition,
  iterateCollectionDatasets,
  iterateCollectionElementRange,
} from './traversal.js';

export interface FoundCollectionElement {
  place: CollectionElementAtPosition;
  /** The collection that directly contains the element. */
  parent: CollectionRecord;
  /** The top-level collection. */
  outer: CollectionRecord;
}

/** Finds an element in any collection that the view lists. */
export function findCollectionElementById(view: AccountView, id: string): FoundCollectionElement | undefined {
  return runAtOnce(searchCollectionElement(view, id));
}

/** Does the same in steps. Use it for an id from a request, because an unknown one has all collections indexed. */
export function* searchCollectionElement(
  view: AccountView,
  id: string,
): Generator<void, FoundCollectionElement | undefined> {
  const owner = getOwnerView(view);
  // A job that is mapped over pairs names each as an element by the collection's own id, which no search could find.
  if (owner.get('collection', id) !== undefined) return undefined;
  const position = yield* owner.searchElement?.(id) ?? scanForElement(owner, id);
  const parent = position && getListedCollection(view, position.collection);
  if (position === undefined || parent === undefined) return undefined;
  const [place] = iterateCollectionElementRange(view, parent, position.index, position.index + 1);
  return place && { place, parent, outer: findOutermost(view, parent) };
}

/** Lists the collections that directly contain a dataset or collection, in the order of `view.list`. */
export function listDirectContainers(view: AccountView, item: string): CollectionRecord[] {
  const owner = getOwnerView(view);
  if (owner.collectionsWith === undefined)
    return [...view.list('collection')].filter(({ elements }) => elements.some(({ id }) => id === item));
  const ids = [...owner.collectionsWith(item), ...owner.collectionsWith(item, 'collection')];
  return ids.sort().flatMap((id) => getListedCollection(view, id) ?? []);
}

/** Whether a top-level collection that satisfies `isCounted` contains the dataset or collection at any depth. */
export function isInCollection(
  view: AccountView,
  item: string,
  isCounted: (outer: CollectionRecord) => boolean,
): boolean {
  // Iterating a `Set` also visits values added meanwhile, and deduplication stops cycles of collections.
  const ids = new Set([item]);
  for (const id of ids) {
    for (const container of listDirectContainers(view, id)) {
      if (container.parent === undefined && isCounted(container)) return true;
      ids.add(container.id);
    }
  }
  return false;
}

/**
 * Yields the datasets that are deleted or purged with a collection. A revised run shares the datasets of its unchanged
 * samples with its earlier collections, so those that a later revision still has are left out.
 */
export function* iterateOwnedDatasets(view: AccountView, record: CollectionRecord): Iterable<DatasetRecord> {
  const isLater = (other: CollectionRecord) =>
    other.isRevised === true && !other.deleted && other.id !== record.id && other.createdAt >= record.createdAt;
  for (const dataset of iterateCollectionDatasets(view, record))
    if (!isInCollection(view, dataset.id, isLater)) yield dataset;
}

function getListedCollection(view: AccountView, id: string): CollectionRecord | undefined {
  return view.isListed?.('collection', id) === false ? undefined : view.get('collection', id);
}

/** The element ids of scanned records. Records are immutable, so the ids never become stale. */
const scannedIds = new WeakMap<CollectionRecord, readonly string[]>();

function* scanForElement(view: AccountView, id: string): Generator<void, ElementPosition | undefined> {
  const deriveIds = (record: CollectionRecord) => record.elements.map((_, at) => deriveElementId(record.id, at));
  for (const record of view.list('collection')) {
    const index = scannedIds.getOrInsertComputed(record, deriveIds).indexOf(id);
    if (index >= 0) return { collection: record.id, index };
    yield;
  }
  return undefined;
}

function findOutermost(view: AccountView, record: CollectionRecord): CollectionRecord {
  let outer = record;
  for (let depth = 0; depth < COLLECTION_NESTING_MAX && outer.parent !== undefined; depth += 1) {
    const next = view.get('collection', outer.parent);
    if (next === undefined) break;
    outer = next;
  }
  return outer;
}
