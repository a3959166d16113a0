/** Applies a workflow step's post-job actions, or its being skipped, to the result of a collection operation. */

import type { DatasetContent, RecomputedMetadata } from '../../../protocol/account/entries.js';
import type { DatasetRecord, JobRecord } from '../../../protocol/account/records.js';
import { isDomainError } from '../../../protocol/runtime/errors.js';
import { JSON_VALUE_DATATYPE } from '../../data/datasets/value-content.js';
import type { CollectionOpElement, CollectionOpInputs, CollectionOpResult } from './elements.js';

/**
 * Returns the datatypes that a workflow step sets on a collection operation's outputs. If there are any, the inputs
 * must be finished and on this node, so that their metadata can be read again.
 */
export function getDatatypeOverrides({ outputChanges = {} }: Pick<JobRecord, 'outputChanges'>): string[] {
  return Object.values(outputChanges).flatMap(({ extension }) => extension ?? []);
}

/**
 * Applies a step's datatype, name and tag changes. `inspect` returns a dataset's metadata under another datatype. A
 * skipped dataset keeps its type, as in Galaxy.
 */
export function withOutputChanges(
  result: CollectionOpResult,
  { outputChanges = {} }: Pick<JobRecord, 'outputChanges'>,
  inputs: CollectionOpInputs,
  inspect: (dataset: DatasetRecord, extension: string) => RecomputedMetadata | undefined,
): CollectionOpResult {
  const changed = withDatasets(result, (dataset, output) => {
    const { extension = dataset.extension } = outputChanges[output] ?? {};
    if (extension === dataset.extension || inputs.content(dataset)?.blurb === 'skipped') return dataset;
    const inspected = inspect(dataset, extension);
    return { ...dataset, extension: inspected?.extension ?? extension, ...(inspected && { inspected }) };
  });
  for (const [output, copy] of Object.entries(changed.datasets ?? {})) {
    const { name, addedTags = [], removedTags = [] } = outputChanges[output] ?? {};
    if (name !== undefined) copy.name = name;
    if (addedTags.length + removedTags.length === 0) continue;
    const kept = (copy.dataset.tags ?? []).filter((tag) => !removedTags.includes(tag));
    copy.dataset = { ...copy.dataset, tags: [...new Set([...kept, ...addedTags])] };
  }
  return changed;
}

/**
 * Returns the result of a skipped step: the usual structure filled with nulls, or nothing if the inputs are invalid.
 */
export function buildSkippedStepResult(make: () => CollectionOpResult, content: DatasetContent): CollectionOpResult {
  try {
    return replaceDatasetsWithNulls(make(), content);
  } catch (error) {
    if (!isDomainError(error, 'operations/impossible')) throw error;
    return {};
  }
}

/** Replaces the datasets of the output `only`, or of all outputs, by nulls. */
export function replaceDatasetsWithNulls(
  result: CollectionOpResult,
  content: DatasetContent,
  only?: string,
): CollectionOpResult {
  return withDatasets(result, (dataset, output) =>
    only === undefined || output === only
      ? { ...dataset, extension: JSON_VALUE_DATATYPE, content, metadata: {}, moreFiles: [] }
      : dataset,
  );
}

function withDatasets(
  result: CollectionOpResult,
  change: (dataset: DatasetRecord, output: string) => DatasetRecord,
): CollectionOpResult {
  const within = (elements: readonly CollectionOpElement[], output: string): CollectionOpElement[] =>
    elements.map((one) =>
      'elements' in one
        ? { ...one, elements: within(one.elements, output) }
        : { ...one, dataset: change(one.dataset, output) },
    );
  const collections = Object.entries(result.collections ?? {}).map(([output, all]) => [output, within(all, output)]);
  const datasets = Object.entries(result.datasets ?? {}).map(([output, one]) => [
    output,
    { ...one, dataset: change(one.dataset, output) },
  ]);
  return { ...result, collections: Object.fromEntries(collections), datasets: Object.fromEntries(datasets) };
}
