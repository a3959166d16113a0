/** Decides what a `pick_value` step picks, once or for each element of the collections that it is mapped over. No I/O. */
import { type AccountView, getDatasetContent, type InvocationInput } from '../../../protocol/account/records.js';
import { JSON_NULL_TEXT, JSON_VALUE_DATATYPE } from '../../data/datasets/value-content.js';
import { isObject } from '../../toolbox/parameters/data-reference.js';
import type { WorkflowStep } from '../definition.js';
import { getPickState, sortPickInputs } from '../pick-value.js';
import { getStepDefaults, isFileOrCollectionDefault } from '../step-defaults.js';
import type { StepInputsForCollectionElement } from './mapping.js';
import type { ResolvedWorkflowInvocation } from './progress.js';
import type { WorkflowStepInputsByPath } from './step-readiness.js';
import { WorkflowStepFailedError } from './when.js';

/** Adds the step's default values, and the default data that was fetched when the request was accepted. */
export function withPickDefaults(
  { record, definition }: ResolvedWorkflowInvocation,
  index: number,
  connected: WorkflowStepInputsByPath,
): WorkflowStepInputsByPath {
  const inputs = new Map(connected);
  for (const [name, value] of getStepDefaults(definition.steps[index] as WorkflowStep)) {
    const data = record.parameters?.[index]?.[name];
    if (!isFileOrCollectionDefault(value)) inputs.set(name, connected.get(name) ?? [{ kind: 'value', value }]);
    else if (isObject(data) && typeof data.id === 'string')
      inputs.set(name, [{ kind: data.src === 'hdca' ? 'collection' : 'dataset', id: data.id }]);
  }
  return inputs;
}

/**
 * Returns the picked inputs: any number in the mode `all_non_null`, and otherwise one, or none for a skipped output.
 * @throws `WorkflowStepFailedError` if the mode does not allow the number of inputs with a value
 */
export function pickInputs(
  { view, definition }: ResolvedWorkflowInvocation,
  index: number,
  inputs: StepInputsForCollectionElement['inputs'],
): InvocationInput[] {
  const { mode } = getPickState(definition.steps[index] as WorkflowStep);
  const all = sortPickInputs(inputs.keys()).flatMap((name) => inputs.get(name) ?? []);
  const elements = all.filter(({ identifier }) => identifier !== undefined);
  // Beside collections, Galaxy ignores a single dataset. It is used only where Galaxy would fail for lack of a value.
  let found = (elements.length > 0 ? elements : all).filter((one) => !isNullInput(view, one));
  if (mode === 'all_non_null') return found;
  if (mode === 'first_or_skip') return found.slice(0, 1);
  if (found.length === 0) found = all.filter((one) => !isNullInput(view, one));
  if (found.length === 1 || (found.length > 1 && mode === 'first_non_null')) return found.slice(0, 1);
  const place = elements[0] ? ` for the element "${elements[0].identifier}"` : '';
  const details =
    found.length === 0
      ? `No input has a value${place}. Check the conditions of the earlier steps, or let this step skip.`
      : `${found.length} inputs have a value${place}, but only one may. Check the conditions of the earlier steps.`;
  throw new WorkflowStepFailedError({ reason: 'expression_evaluation_failed', workflow_step_id: index, details });
}

/** Whether an input is omitted, skipped or a computed null. A failed dataset is not, so that its failure shows. */
function isNullInput(view: AccountView, input: InvocationInput): boolean {
  if (input.kind === 'value') return input.value === null;
  const dataset = view.get('dataset', input.id);
  const content = dataset && getDatasetContent(view, dataset);
  if (content?.state !== 'ok' || ![dataset?.extension, content.extension].includes(JSON_VALUE_DATATYPE)) return false;
  // The log retains this one peek; see `withoutPeek`.
  return content.blurb === 'skipped' || content.peek.trim() === JSON_NULL_TEXT;
}
