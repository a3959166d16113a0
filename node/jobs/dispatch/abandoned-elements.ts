/** Finds the unfinished elements that the deletion of collections has put out of their owner's sight. No I/O. */

import type { AccountView, CollectionRecord } from '../../../protocol/account/records.js';
import type { EventLoopYielder } from '../../../protocol/runtime/event-loop-yielder.js';
import { isInCollection } from '../../data/collections/lookup.js';
import { iterateCollectionDatasets, iterateNestedCollections } from '../../data/collections/traversal.js';
import type { DeletedHistoryItemRef } from '../../data/datasets/deletion-listener.js';

export interface AbandonedElements {
  /** The unfinished jobs that produce elements of the deleted collections. */
  jobs: ReadonlySet<string>;
  /** Whether a dataset or nested collection is an output of one of `jobs`, hidden, and in no remaining collection. */
  has(id: string): boolean;
}

export async function findAbandonedElements(
  view: AccountView,
  items: readonly DeletedHistoryItemRef[],
  slices: EventLoopYielder,
): Promise<AbandonedElements> {
  const open = new Set(items.some(({ kind }) => kind === 'collection') ? view.openJobs().map(({ id }) => id) : []);
  /** The deleted collection through which each job was found. */
  const causes = new Map<string, string>();
  for (const { kind, id } of open.size === 0 ? [] : items) {
    const collection = kind === 'collection' ? view.get('collection', id) : undefined;
    if (!collection?.deleted) continue;
    await slices.each(iterateParts(view, collection), ({ job }) => {
      if (job !== undefined && open.has(job)) causes.set(job, id);
    });
  }

  const hidden = new Map<string, string>();
  await slices.each(causes, ([job, cause]) => {
    for (const id of listHiddenOutputs(view, job)) hidden.set(id, cause);
  });
  const remains = ({ deleted, history }: CollectionRecord) => !deleted && !view.get('history', history)?.purged;
  await slices.each(hidden.keys(), (id) => {
    if (isInCollection(view, id, remains)) hidden.delete(id);
  });
  // Cancelling thousands of jobs takes a while, and restoring the collection meanwhile keeps the remaining ones.
  const has = (id: string) => hidden.has(id) && view.get('collection', hidden.get(id) as string)?.deleted === true;
  return { jobs: new Set(causes.keys()), has };
}

function* iterateParts(view: AccountView, collection: CollectionRecord): Iterable<{ job?: string | undefined }> {
  yield* iterateNestedCollections(view, collection);
  yield* iterateCollectionDatasets(view, collection);
}

/** Lists a job's hidden datasets, their hidden copies, and its collections that are nested in others. */
function listHiddenOutputs(view: AccountView, id: string): string[] {
  const { outputs = {}, outputCollections = {} } = view.get('job', id) ?? {};
  return [
    ...[...Object.values(outputs), ...view.madeBy(id)].filter((one) => view.get('dataset', one)?.visible === false),
    ...Object.values(outputCollections).filter((one) => view.get('collection', one)?.parent !== undefined),
  ];
}
