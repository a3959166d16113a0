/**
 * Finds the datasets that a user has discarded: the deleted ones, the hidden elements of deleted collections, and the
 * originals that were hidden when such a collection was built. It is derived on each request, so it holds however and
 * whenever a collection was deleted, and ends when that is restored. No I/O.
 */
import { type RecordGrouping, refreshRecordGroups } from '../../../protocol/account/record-groups.js';
import { type AccountView, listUnpurged } from '../../../protocol/account/records.js';
import type { EventLoopYielder } from '../../../protocol/runtime/event-loop-yielder.js';
import { isUploadJob } from '../datasets/job-state.js';
import { OuterCollections, readStoredDataset, type StoredDataset } from './stored-datasets.js';

/** Groups the deleted and unpurged items of a kind by their history. */
function groupDeletedItems<K extends 'dataset' | 'collection'>(kind: K): RecordGrouping<K> {
  return {
    kind,
    keyOf: (item) => (item.deleted && !('purged' in item && item.purged) ? item.history : undefined),
    keyOfEntry: ({ purged, traits, history }) => {
      if (purged || traits?.purged || traits?.deleted === false) return undefined;
      return traits === undefined ? null : history;
    },
  };
}

const DELETED_DATASETS = groupDeletedItems('dataset');
const DELETED_COLLECTIONS = groupDeletedItems('collection');

/** Leaves out the elements of collections that remain, and archived histories, which cannot be changed. */
export async function findDiscardedDatasets(view: AccountView, slices: EventLoopYielder): Promise<StoredDataset[]> {
  const datasets = await refreshRecordGroups(view, DELETED_DATASETS, slices);
  const collections = await refreshRecordGroups(view, DELETED_COLLECTIONS, slices);
  const outer = new OuterCollections(view);
  const found: StoredDataset[] = [];
  function* search(): Generator<void> {
    for (const { id: history, archived } of listUnpurged(view, 'history')) {
      yield;
      if (archived) continue;
      for (const id of datasets?.idsOf(history) ?? []) {
        const dataset = outer.isInLiveCollection(id) ? undefined : readStoredDataset(view, id);
        if (dataset?.deleted && !dataset.purged) found.push(dataset);
        yield;
      }
      if (!collections?.countOf(history)) continue;
      for (const dataset of yield* findHiddenRemains(view, history, outer)) found.push(dataset);
    }
  }
  await slices.run(search());
  return found;
}

/** Returns a history's hidden, undeleted datasets that exist only for the sake of deleted collections. */
function* findHiddenRemains(
  view: AccountView,
  history: string,
  outer: OuterCollections,
): Generator<void, StoredDataset[]> {
  const remains: StoredDataset[] = [];
  const loose: StoredDataset[] = [];
  /** The copies in deleted collections, purged ones too, by their original. */
  const discardedCopies = new Map<string, string[]>();
  const liveOriginals = new Set<string>();
  for (const id of view.itemIds(history, 'dataset')) {
    yield;
    const dataset = readStoredDataset(view, id);
    if (dataset === undefined) continue;
    const around = outer.of(id);
    const isHidden = !dataset.visible && !dataset.deleted;
    if (around.length === 0) {
      if (isHidden) loose.push(dataset);
    } else if (around.some(({ isDiscarded }) => !isDiscarded)) liveOriginals.add(dataset.original);
    else {
      if (isHidden) remains.push(dataset);
      if (dataset.original !== id) discardedCopies.getOrInsert(dataset.original, []).push(id);
    }
  }
  for (const dataset of loose) {
    const copies = liveOriginals.has(dataset.original) ? [] : (discardedCopies.get(dataset.original) ?? []);
    if (copies.some((copy) => wasHiddenFor(view, dataset.id, copy, outer))) remains.push(dataset);
    yield;
  }
  return remains;
}

/**
 * Whether "Hide original elements" hid a dataset when a user built a collection with this copy of it. The log does not
 * say so, but the order of its entries excludes a dataset that a tool made hidden, or that the user hid afterwards.
 */
function wasHiddenFor(view: AccountView, id: string, copy: string, outer: OuterCollections): boolean {
  const isBuiltByUser = outer.of(copy).some((one) => {
    const collection = view.get('collection', one.id);
    return collection !== undefined && collection.job === undefined && !collection.implicit;
  });
  const record = isBuiltByUser ? view.get('dataset', id) : undefined;
  if (record === undefined || record.derivedFrom !== undefined) return false;
  const [hiddenAt = '', copiedAt = ''] = [view.stampOf?.('dataset', id, 'visible'), view.stampOf?.('dataset', copy)];
  if (hiddenAt >= copiedAt) return false;
  if (hiddenAt !== view.stampOf?.('dataset', id)) return true;
  // In a history that was copied or imported, the originals have been hidden from the start.
  const job = view.get('job', record.job ?? '');
  return job === undefined || isUploadJob(job);
}
