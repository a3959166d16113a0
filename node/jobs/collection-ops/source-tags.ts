/**
 * Keeps samples apart when an operation combines collections with different name tags, such as `#control` and
 * `#treated`. The output collection starts with all of them, and would pass both on to the results of every element.
 */

import type { AccountView, DatasetRecord, JobRecord } from '../../../protocol/account/records.js';
import { iterateCollectionDatasets } from '../../data/collections/traversal.js';
import { getPassedNameTags } from '../rules/name-tags.js';

/** For each name tag of an operation's input collections, the ids of the datasets in the collections that have it. */
export type SourceTags = ReadonlyMap<string, ReadonlySet<string>>;

export interface PlacedTags {
  collectionTags: string[];
  /** Returns the tags to add to the copy of a dataset. */
  addedTo(dataset: DatasetRecord): string[];
}

/** Lists the tags of a job's input collections. Empty unless there are several, because one cannot mix samples. */
export function listSourceTags(view: AccountView, job: Pick<JobRecord, 'inputs'>): SourceTags {
  const inputs = Object.values(job.inputs).flat();
  const collections = inputs.flatMap(({ kind, id }) => (kind === 'collection' ? (view.get(kind, id) ?? []) : []));
  const sourceTags = new Map<string, Set<string>>();
  for (const collection of collections.length > 1 ? collections : []) {
    const datasets = [...iterateCollectionDatasets(view, collection)];
    const ownTags = datasets.map(({ tags }) => tags);
    for (const tag of getPassedNameTags(collection.tags, ownTags)) {
      sourceTags.set(tag, new Set([...(sourceTags.get(tag) ?? []), ...datasets.map(({ id }) => id)]));
    }
  }
  return sourceTags;
}

/**
 * Decides where the tags of an output collection belong. One that describes only some of its datasets is added to their
 * copies, which stops the collection from passing it on. One that describes none of them is removed.
 */
export function placeSourceTags(
  sourceTags: SourceTags,
  tags: readonly string[],
  datasets: readonly DatasetRecord[],
): PlacedTags {
  const countDescribed = (tag: string) => datasets.filter(({ id }) => sourceTags.get(tag)?.has(id) ?? true).length;
  const mixed = tags.filter((tag) => countDescribed(tag) < datasets.length);
  return {
    collectionTags: tags.filter((tag) => !mixed.includes(tag) || countDescribed(tag) > 0),
    addedTo: (dataset) => mixed.filter((tag) => sourceTags.get(tag)?.has(dataset.id)),
  };
}
