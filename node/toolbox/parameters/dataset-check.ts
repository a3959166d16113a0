/** Checks whether a dataset is a valid input for a parameter. */

import { isPurgedIntermediate } from '../../../protocol/account/intermediates.js';
import { type FindConverter, NO_CONVERTERS } from '../conversions.js';
import { getEffectiveExtension } from '../dataset-attributes.js';
import type { LoadedToolParameter } from '../loaded.js';
import type { ToolInputDataset, ToolParameterDataLookup } from '../tool.js';
import type { DataInputReference } from './data-reference.js';

export type ToolInputDatasetLookupResult = { reference: DataInputReference } | { wrong: string };
export type { ToolInputDatasetLookupResult as Dataset };

/** Returns an error message if the dataset is not a valid input for the parameter, otherwise undefined. */
export function validateInputDataset(
  dataset: ToolInputDataset,
  parameter: LoadedToolParameter,
  context: ToolParameterDataLookup,
  converterFor: FindConverter = NO_CONVERTERS,
): string | undefined {
  const { record, content, hid } = dataset;
  // A purged intermediate is computed again, and checked before the job starts.
  if (isPurgedIntermediate(record) && (context.pausesOnFailedInputs || !record.deleted)) return undefined;
  if (parameter.takesFailed) return record.purged ? `Dataset ${hid} was purged.` : undefined;
  if (context.pausesOnFailedInputs && (record.deleted || record.purged || content?.state === 'error')) return undefined;
  if (record.purged || record.deleted) return `Dataset ${hid} was deleted.`;
  if (content?.state === 'error') return `Dataset ${hid} is in an error state and cannot be used.`;
  if (content?.state === 'discarded') return `Dataset ${hid} was discarded and cannot be used.`;
  // Skip the validators: they apply to the converted dataset, which does not exist yet.
  if (converterFor(parameter.formats ?? ['data'], getEffectiveExtension(dataset))) return undefined;
  for (const validate of parameter.datasetValidators ?? []) {
    const problem = validate(dataset, context);
    if (problem !== undefined) return `Dataset ${hid}: ${problem}`;
  }
  return undefined;
}
