/** Traverses the elements of nested collections. */
import { deriveElementId } from '../../../protocol/account/element-ids.js';
import type { AccountView, CollectionRecord, DatasetRecord } from '../../../protocol/account/records.js';
import { isUploadJob } from '../datasets/job-state.js';

/** One position in a collection, with the dataset or nested collection at that position. */
export interface CollectionElementAtPosition {
  /** The element's id. It is a hash, computed on access because few callers need it. */
  readonly id: string;
  index: number;
  identifier: string;
  /** The element's dataset. If `collection` is undefined too, the element's record has not reached this node. */
  dataset?: DatasetRecord;
  collection?: CollectionRecord;
}

/** Maximum depth to which nested collections are traversed. */
export const COLLECTION_NESTING_MAX = 8;

export function listPositionedCollectionElements(
  view: AccountView,
  record: CollectionRecord,
): CollectionElementAtPosition[] {
  return [...iterateCollectionElementRange(view, record)];
}

/** Lazily iterates over a collection's elements from index `from` to `to` (exclusive). */
export function* iterateCollectionElementRange(
  view: AccountView,
  record: CollectionRecord,
  from = 0,
  to?: number,
): Iterable<CollectionElementAtPosition> {
  for (const [at, { identifier, kind, id }] of record.elements.slice(from, to).entries()) {
    const index = from + at;
    const place: CollectionElementAtPosition = {
      get id() {
        return deriveElementId(record.id, index);
      },
      index,
      identifier,
    };
    if (kind === 'dataset') {
      const dataset = view.get('dataset', id);
      if (dataset) place.dataset = dataset;
    } else {
      const collection = view.get('collection', id);
      if (collection) place.collection = collection;
    }
    yield place;
  }
}

/** Iterates over all datasets of a collection in order, including nested ones. Duplicates are not removed. */
export function* iterateCollectionDatasets(
  view: AccountView,
  record: CollectionRecord,
  depth = 0,
): Iterable<DatasetRecord> {
  for (const { kind, id } of record.elements) {
    if (kind === 'dataset') {
      const dataset = view.get('dataset', id);
      if (dataset) yield dataset;
    } else if (depth < COLLECTION_NESTING_MAX) {
      const inner = view.get('collection', id);
      if (inner) yield* iterateCollectionDatasets(view, inner, depth + 1);
    }
  }
}

/** Yields the collection itself, then all its nested collections. */
export function* iterateNestedCollections(
  view: AccountView,
  record: CollectionRecord,
  depth = 0,
): Iterable<CollectionRecord> {
  yield record;
  if (depth >= COLLECTION_NESTING_MAX) return;
  for (const { kind, id } of record.elements) {
    const inner = kind === 'collection' ? view.get('collection', id) : undefined;
    if (inner) yield* iterateNestedCollections(view, inner, depth + 1);
  }
}

/** Returns the id and identifier that a nested collection has as an element of its parent. */
export function findPlaceInParent(
  view: Pick<AccountView, 'get'>,
  id: string,
): { id: string; identifier: string } | undefined {
  const parent = view.get('collection', view.get('collection', id)?.parent ?? '');
  const index = parent?.elements.findIndex((element) => element.id === id) ?? -1;
  const element = parent?.elements[index];
  return parent && element && { id: deriveElementId(parent.id, index), identifier: element.identifier };
}

/**
 * Returns the ids of the jobs that produce a collection: the elements' jobs for an implicit collection, one job for a
 * tool output, and none for a user-built collection.
 */
export function getProducingJobIds(view: AccountView, record: CollectionRecord): Set<string> {
  return new Set(Array.from(iterateJobProducedParts(view, record), ({ job }) => job as string));
}

/**
 * Yields the outermost parts of a collection that a job produced. Datasets inside such a part may be copies from
 * earlier jobs.
 */
export function* iterateJobProducedParts(
  view: AccountView,
  record: CollectionRecord,
  isMapped = record.implicit ?? false,
  depth = 0,
): Iterable<DatasetRecord | CollectionRecord> {
  if (record.job !== undefined) {
    yield record;
    return;
  }
  for (const { kind, id } of record.elements) {
    const dataset = kind === 'dataset' && isMapped ? view.get(kind, id) : undefined;
    if (dataset?.job !== undefined) yield dataset;
    const inner = kind === 'collection' && depth < COLLECTION_NESTING_MAX ? view.get(kind, id) : undefined;
    if (inner) yield* iterateJobProducedParts(view, inner, isMapped, depth + 1);
  }
}

export type CollectionPopulatedState = { is: 'ok' } | { is: 'new' } | { is: 'failed'; reason: string };

/**
 * Returns Galaxy's populated state: whether the collection's elements are known. Discovered elements are known once
 * their job has finished. Missing element records may still arrive while any of the collection's jobs is unfinished;
 * afterwards they count as a failure.
 */
export function getPopulatedState(view: AccountView, record: CollectionRecord): CollectionPopulatedState {
  if (record.failure) return { is: 'failed', reason: record.failure };
  let failed: CollectionPopulatedState | undefined;
  if (countMissingSheetRows(record) > 0) {
    failed = {
      is: 'failed',
      reason: `${countMissingSheetRows(record)} of its ${record.rowCount} rows have not reached this node yet.`,
    };
  }
  let isInProgress: boolean | undefined;
  for (const one of iterateNestedCollections(view, record)) {
    const missing = countMissingElements(view, one);
    if (missing > 0) {
      isInProgress ??= [...getProducingJobIds(view, record)].some((id) => {
        const job = view.get('job', id);
        return job === undefined || (job.outcome === undefined && !job.cancelled);
      });
      if (isInProgress) return { is: 'new' };
      const reason = `${missing} of its ${one.elements.length} elements are missing: their jobs were not accepted, or have not reached this node yet.`;
      failed ??= { is: 'failed', reason };
    }
    if (!one.discovered || one.job === undefined) continue;
    const job = view.get('job', one.job);
    // Elements without a job outcome come from a run whose entries have only partly arrived.
    if (job !== undefined && job.outcome === undefined && !job.cancelled) return { is: 'new' };
    // A failed tool may have written only some elements, whereas an upload lists its failed files too.
    if (one.elements.length > 0 && (job?.outcome?.state !== 'error' || isUploadJob(job))) continue;
    if (job === undefined) return { is: 'new' };
    if (job.outcome?.state === 'ok' || job.outcome?.state === 'skipped') continue;
    failed ??= {
      is: 'failed',
      reason:
        job.outcome?.message || 'The job that should have created the elements of this collection did not succeed.',
    };
  }
  return failed ?? { is: 'ok' };
}

/** Counts the rows of a large sample sheet whose log entries have not reached this node. */
export function countMissingSheetRows({ rowCount = 0, rows = [] }: CollectionRecord): number {
  return Math.max(0, rowCount - rows.length);
}

/** Cache of the collections whose elements all have records. Records never disappear, so it stays valid. */
const completeCollections = new WeakSet<CollectionRecord>();

function countMissingElements(view: AccountView, record: CollectionRecord): number {
  if (completeCollections.has(record)) return 0;
  const missing = record.elements.filter(({ kind, id }) => view.get(kind, id) === undefined).length;
  if (missing === 0) completeCollections.add(record);
  return missing;
}
