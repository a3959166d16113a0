/**
 * Names a subworkflow's unlabelled data inputs in Format 2. Galaxy's import labels such an input with its key. It still
 * accepts a connection to `0:Input dataset`, but then does not map the step over a collection, so files use the key.
 */
import { isObject } from '../toolbox/parameters/data-reference.js';
import { BUILT_IN_STEP_TITLES, type WorkflowStep } from './definition.js';

const isDataInput = (type: unknown) => type === 'data_input' || type === 'data_collection_input';

export const getUnlabelledInputKey = (index: number) => `_unlabeled_input_${index}`;

/** Returns the name in a file for an input of a step. One that the step's condition reads keeps its name. */
export function writePortName({ subworkflow, when }: WorkflowStep, name: string): string {
  const index = Number(/^\d+(?=:|$)/.exec(name)?.[0]);
  const input = subworkflow?.steps[index];
  if (input === undefined || input.label || !isDataInput(input.type) || when?.includes(name)) return name;
  return subworkflow?.steps.some(({ label }) => label === name) ? name : getUnlabelledInputKey(index);
}

/**
 * Renames the inputs of a subworkflow step that have an unlabelled input's key. `keys` and `steps` are the subworkflow's.
 * One that the step's condition reads keeps its name, and its connections get the input's number instead.
 */
export function readPortNames(
  step: { input_connections: Record<string, unknown>; in?: Record<string, unknown>; when?: unknown },
  keys: readonly (string | undefined)[],
  steps: readonly unknown[],
): Record<string, unknown> {
  const ports = new Map<string | undefined, { index: number; name: string }>();
  for (const [index, key] of keys.entries()) {
    const input = steps[index];
    if (isObject(input) && isDataInput(input.type) && input.label == null)
      ports.set(key, { index, name: `${index}:${BUILT_IN_STEP_TITLES[input.type]}` });
  }
  const connections = Object.entries(step.input_connections).map(([key, sources]) => {
    const port = ports.get(key);
    if (port === undefined || !String(step.when ?? '').includes(key)) return [port?.name ?? key, sources];
    return [key, [sources].flat().map((one) => ({ ...(one as object), input_subworkflow_step_id: port.index }))];
  });
  const defaults = Object.entries(step.in ?? {}).map(([key, value]) => [ports.get(key)?.name ?? key, value]);
  return { input_connections: Object.fromEntries(connections), ...(step.in && { in: Object.fromEntries(defaults) }) };
}
