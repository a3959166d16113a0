/** Follows suspect results forwards through one account's jobs, datasets and collections. No I/O. */
import { getPrimaryFile } from '../../../../protocol/account/content.js';
import {
  type AccountView,
  type DatasetRecord,
  getDatasetContent,
  type JobRecord,
} from '../../../../protocol/account/records.js';
import { iterateCollectionDatasets, iterateNestedCollections } from '../../../data/collections/traversal.js';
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
  const link = (source: string | undefined, id: string) => {
    if (source === undefined || suspects.has(id)) return;
    if (suspects.has(source)) found.add(id);
    else if (dependants.get(source)?.push(id) === undefined) dependants.set(source, [id]);
  };
  for (const id of ids) {
    yield;
    const job = view.get('job', id);
    for (const copy of job ? listOperationCopies(view, job) : []) link(id, copy.id);
    for (const source of suspects.has(id) ? [] : listSources(view, id)) link(source, id);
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
  return job ? [job.copiedFrom, ...listReadInputs(job)] : [];
}

/** A collection operation only passes most of its inputs on, so one suspect element does not spoil the others. */
export function listReadInputs({ tool, inputs, valuesFrom = [] }: JobRecord): string[] {
  const operation = findCollectionOperation(tool);
  // A filter by content may have dropped an element that is wrongly empty.
  const filtered = operation?.readsSizes || operation?.looksInto ? ['input'] : [];
  const paths = operation ? [...(operation.files ?? []), ...filtered] : Object.keys(inputs);
  return [...valuesFrom, ...paths.flatMap((path) => inputs[path] ?? []).map(({ id }) => id)];
}

/** Lists the elements that a collection operation made. Their records name only their originals, not the job. */
export function listOperationCopies(view: AccountView, { tool, outputCollections = {} }: JobRecord): DatasetRecord[] {
  return (findCollectionOperation(tool) ? Object.values(outputCollections) : [])
    .flatMap((id) => view.get('collection', id) ?? [])
    .flatMap((collection) => [...iterateCollectionDatasets(view, collection)]);
}

/** The inverse of `listOperationCopies`. */
export function findCopyingOperation(
  view: AccountView,
  { id, copiedFrom, made }: DatasetRecord,
): JobRecord | undefined {
  const containers = new Set(copiedFrom && made ? view.collectionsWith?.(id) : []);
  for (const container of containers) {
    const { job = '', parent } = view.get('collection', container) ?? {};
    const producer = view.get('job', job);
    if (producer && findCollectionOperation(producer.tool)) return producer;
    if (parent !== undefined) containers.add(parent);
  }
  return undefined;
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
