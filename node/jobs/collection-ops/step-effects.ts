/** Applies the actions of a workflow step, or the fact that it is skipped, to the result of an operation. Pure. */

import type { Content, Inspected } from '../../../protocol/account/entries.js';
import type { DatasetRecord, JobRecord } from '../../../protocol/account/records.js';
import { isDomainError } from '../../../protocol/runtime/errors.js';
import { VALUE_TYPE } from '../../data/datasets/value-content.js';
import type { Element, Inputs, Made } from './elements.js';

/** The datatypes that the step sets. The inputs must then be finished and on this node, to read their metadata again. */
export function newDatatypes({ outputChanges = {} }: Pick<JobRecord, 'outputChanges'>): string[] {
  return Object.values(outputChanges).flatMap(({ extension }) => extension ?? []);
}

/** `inspect` returns the metadata of a dataset under another datatype. A skipped dataset keeps its type, as in Galaxy. */
export function withOutputChanges(
  made: Made,
  { outputChanges = {} }: Pick<JobRecord, 'outputChanges'>,
  inputs: Inputs,
  inspect: (dataset: DatasetRecord, extension: string) => Inspected | undefined,
): Made {
  const changed = withDatasets(made, (dataset, output) => {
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

/** The structure that the operation gives, filled with nulls. It is empty if the inputs, often nulls too, allow none. */
export function skippedResult(make: () => Made, content: Content): Made {
  try {
    return withNulls(make(), content);
  } catch (error) {
    if (!isDomainError(error, 'operations/impossible')) throw error;
    return {};
  }
}

/** Replaces the datasets of the output `only`, or of all outputs, by nulls. */
export function withNulls(made: Made, content: Content, only?: string): Made {
  return withDatasets(made, (dataset, output) =>
    only === undefined || output === only
      ? { ...dataset, extension: VALUE_TYPE, content, metadata: {}, moreFiles: [] }
      : dataset,
  );
}

function withDatasets(made: Made, change: (dataset: DatasetRecord, output: string) => DatasetRecord): Made {
  const within = (elements: readonly Element[], output: string): Element[] =>
    elements.map((one) =>
      'elements' in one
        ? { ...one, elements: within(one.elements, output) }
        : { ...one, dataset: change(one.dataset, output) },
    );
  const collections = Object.entries(made.collections ?? {}).map(([output, all]) => [output, within(all, output)]);
  const datasets = Object.entries(made.datasets ?? {}).map(([output, one]) => [
    output,
    { ...one, dataset: change(one.dataset, output) },
  ]);
  return { ...made, collections: Object.fromEntries(collections), datasets: Object.fromEntries(datasets) };
}
