/** Follows suspect results forwards through one account's jobs, datasets and collections. No I/O. */
import { getPrimaryFile } from '../../../../protocol/account/content.js';
import {
  type AccountView,
  type DatasetRecord,
  getDatasetContent,
  type JobRecord,
} from '../../../../protocol/account/records.js';
import { iterateNestedCollections } from '../../../data/collections/traversal.js';
import { findContentSources } from '../../../data/sharing/content-sources.js';
import { findCollectionOperation } from '../../collection-ops/operations.js';

/** Generates the steps that find what was made from the `suspects`, among the records `ids`. Returns only new ids. */
export function* traceSuspects(
  view: AccountView,
  ids: Iterable<string>,
  suspects: ReadonlySet<string>,
): Generator<void, Set<string>> {
  const dependants = new Map<string, string[]>();
  const found = new Set<string>();
  for (const id of ids) {
    yield;
    if (suspects.has(id)) continue;
    for (const source of listSources(view, id)) {
      if (source === undefined) continue;
      if (suspects.has(source)) found.add(id);
      else if (dependants.get(source)?.push(id) === undefined) dependants.set(source, [id]);
    }
  }
  // Iterating a set also visits the values that are added meanwhile.
  for (const id of found) {
    yield;
    // A collection's record does not change when one of its elements becomes suspect, so it may not be among `ids`.
    const containers = [...(view.collectionsWith?.(id) ?? []), view.get('collection', id)?.parent];
    for (const next of [...(dependants.get(id) ?? []), ...containers])
      if (next !== undefined && !suspects.has(next)) found.add(next);
  }
  return found;
}

function listSources(view: AccountView, id: string): (string | undefined)[] {
  const dataset = view.get('dataset', id);
  if (dataset)
    return [dataset.job, dataset.copiedFrom, ...findContentSources(view, dataset), ...findExtracted(view, dataset)];
  const collection = view.get('collection', id);
  if (collection) return [collection.job, ...collection.elements.map((element) => element.id)];
  const job = view.get('job', id);
  return job ? [job.copiedFrom, ...(job.valuesFrom ?? []), ...listReadInputs(job)] : [];
}

/** A collection operation only passes most of its inputs on, so one suspect element does not spoil the others. */
function listReadInputs({ tool, inputs }: JobRecord): string[] {
  const operation = findCollectionOperation(tool);
  const paths = operation ? (operation.files ?? []) : Object.keys(inputs);
  return paths.flatMap((path) => inputs[path] ?? []).map(({ id }) => id);
}

/** Returns the elements that a collection operation may have turned into this dataset. It stores no link to them. */
function findExtracted(view: AccountView, dataset: DatasetRecord): string[] {
  const job = view.get('job', dataset.job ?? '');
  const fileOf = (record: DatasetRecord | undefined) => record && getPrimaryFile(getDatasetContent(view, record))?.id;
  const file = job && findCollectionOperation(job.tool) && dataset.copiedFrom === undefined && fileOf(dataset);
  if (!job || !file) return [];
  const equal = Object.values(job.inputs)
    .flat()
    .flatMap(({ id }) => {
      const collection = view.get('collection', id);
      return collection
        ? [...iterateNestedCollections(view, collection)].flatMap(({ elements }) => elements)
        : [{ id, identifier: '' }];
    })
    .filter(({ id }) => fileOf(view.get('dataset', id)) === file);
  const named = equal.filter(({ identifier }) => identifier === dataset.output || identifier === dataset.name);
  return (named.length > 0 ? named : equal).map(({ id }) => id);
}
