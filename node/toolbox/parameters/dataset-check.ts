/** Whether a dataset can be an input at all, and of this parameter. */

import { type FindConverter, NO_CONVERTERS } from '../conversions.js';
import { extensionOf } from '../dataset-facts.js';
import type { LoadedParameter } from '../loaded.js';
import type { ToolContext, ToolDataset } from '../tool.js';
import type { Reference } from './data-reference.js';

export type FoundDataset = { reference: Reference } | { wrong: string };
export type { FoundDataset as Dataset };

/** The sentence that says what is wrong, or undefined. */
export function wrongWith(
  dataset: ToolDataset,
  parameter: LoadedParameter,
  context: ToolContext,
  converterFor: FindConverter = NO_CONVERTERS,
): string | undefined {
  const { record, content, hid } = dataset;
  if (parameter.takesFailed) return record.purged ? `Dataset ${hid} was purged.` : undefined;
  if (context.pausesOnFailedInputs && (record.deleted || content?.state === 'error')) return undefined;
  if (record.purged || record.deleted) return `Dataset ${hid} was deleted.`;
  if (content?.state === 'error') return `Dataset ${hid} is in error and cannot be used.`;
  if (content?.state === 'discarded') return `Dataset ${hid} was discarded and cannot be used.`;
  // What the tool gets is not made yet, and validators speak of that.
  if (converterFor(parameter.formats ?? ['data'], extensionOf(dataset))) return undefined;
  for (const validate of parameter.datasetValidators ?? []) {
    const wrong = validate(dataset, context);
    if (wrong !== undefined) return `Dataset ${hid}: ${wrong}`;
  }
  return undefined;
}
