/**
 * Propagates `name:` tags (`#sample1` in the client) from a tool's inputs to its outputs. Other tags, including
 * `group:` tags, describe a single dataset and are not propagated.
 *
 * A collection's tags reach the results of all its elements. A collection must therefore neither receive nor pass on a
 * tag that tells its elements apart, or each sample would get those of its siblings.
 */
import type { AccountView, JobRecord } from '../../../protocol/account/records.js';
import { iterateCollectionDatasets } from '../../data/collections/traversal.js';

const PREFIX = 'name:';
/** Maximum number of inherited tags. A dataset can have 200, and some should remain for the user. */
const TAGS_MAX = 100;

type TagList = readonly string[] | undefined;

/** Returns the distinct `name:` tags in the lists, in order. */
export function collectNameTags(given: Iterable<TagList>): string[] {
  const found = new Set<string>();
  for (const tags of given) {
    for (const tag of tags ?? []) {
      if (found.size >= TAGS_MAX) return [...found];
      if (tag.startsWith(PREFIX)) found.add(tag);
    }
  }
  return [...found];
}

/** Returns the `name:` tags that all the lists have. Given those of a mapped run's jobs, they are its collection's. */
export function getSharedNameTags(lists: readonly TagList[]): string[] {
  return collectNameTags([lists[0]]).filter((tag) => lists.every((tags) => tags?.includes(tag)));
}

/**
 * Returns the `name:` tags that a collection passes on: those that none or all of its datasets have. Up to 0.5.0, a
 * mapped run gave its collection the tags of every element. This also keeps a restricted element's tag from the others.
 */
export function getPassedNameTags(collection: TagList, datasets: readonly TagList[]): string[] {
  return collectNameTags([collection]).filter((tag) => {
    const count = datasets.filter((tags) => tags?.includes(tag)).length;
    return count === 0 || count === datasets.length;
  });
}

/** Returns the `name:` tags of all of a job's inputs, and of the datasets in its input collections. */
export function inputNameTags(view: AccountView, job: Pick<JobRecord, 'inputs'>): string[] {
  const inputs = Object.values(job.inputs).flat();
  return collectNameTags(
    inputs.flatMap(({ kind, id }) => {
      const collection = kind === 'collection' ? view.get(kind, id) : undefined;
      const datasets = collection ? [...iterateCollectionDatasets(view, collection)] : [];
      return [view.get(kind, id)?.tags, ...datasets.map(({ tags }) => tags)];
    }),
  );
}
