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

/** Renames the entries of `ports` that have an unlabelled input's key. `keys` and `steps` are the subworkflow's. */
export function readPortNames<T>(
  ports: Record<string, T>,
  keys: readonly (string | undefined)[],
  steps: readonly unknown[],
): Record<string, T> {
  const names = new Map<string | undefined, string>();
  for (const [index, key] of keys.entries()) {
    const step = steps[index];
    if (isObject(step) && isDataInput(step.type) && step.label == null)
      names.set(key, `${index}:${BUILT_IN_STEP_TITLES[step.type]}`);
  }
  return Object.fromEntries(Object.entries(ports).map(([name, value]) => [names.get(name) ?? name, value]));
}
