/** Defaults that a workflow file gives under the `in` of a step. They take precedence over the step's state. */
import type { JsonObject, JsonValue } from '../../protocol/account/entry.js';
import { isObject } from '../toolbox/parameters/data-reference.js';
import { getSubworkflowInputs, isInputStepType } from './check.js';
import type { WorkflowStep } from './definition.js';

/** Whether a default names data that must be fetched when the workflow is invoked. */
export function isFileOrCollectionDefault(
  value: JsonValue | undefined,
): value is JsonObject & { class: 'File' | 'Collection' } {
  return isObject(value) && (value.class === 'File' || value.class === 'Collection');
}

/** Returns a step's default values, each with the path of its parameter. */
export function getStepDefaults({ rest }: Pick<WorkflowStep, 'rest'>): [string, JsonValue][] {
  return Object.entries(isObject(rest.in) ? rest.in : {}).flatMap(([path, given]): [string, JsonValue][] =>
    isObject(given) && given.default !== undefined ? [[path, given.default]] : [],
  );
}

/**
 * Moves a step's defaults into its state, so that forms, validation and jobs see the same values. Only a tool's default
 * data stays under `in`, because a tool's state cannot hold it.
 */
export function applyStepDefaults(step: WorkflowStep): WorkflowStep {
  const defaults = getStepDefaults(step);
  if (defaults.length === 0 || step.type === 'pick_value') return step;
  const { in: _in, ...rest } = step.rest;
  const withDefault = (input: WorkflowStep, value: JsonValue) => ({
    ...input,
    state: { ...input.state, default: value },
  });
  if (isInputStepType(step.type)) return withDefault({ ...step, rest }, defaults[0]?.[1] ?? null);
  if (step.subworkflow) {
    const inputs = getSubworkflowInputs(step.subworkflow);
    const values = new Map(defaults.map(([name, value]) => [inputs.get(name), value]));
    const steps = step.subworkflow.steps.map((inner, index) =>
      values.has(index) ? withDefault(inner, values.get(index) ?? null) : inner,
    );
    return { ...step, subworkflow: { ...step.subworkflow, steps } };
  }
  const state = structuredClone(step.state);
  for (const [path, value] of defaults) if (!isFileOrCollectionDefault(value)) setStepValueAtPath(state, path, value);
  return { ...step, state };
}

/** Sets a parameter in a nested state. If the state lacks its group, the value is stored under its whole path. */
export function setStepValueAtPath(state: JsonObject, path: string, value: JsonValue): void {
  const { group, name } = resolvePath(state, path);
  if (name !== '__proto__') group[name] = value;
}

export function getStepValueAtPath(state: JsonObject, path: string): JsonValue | undefined {
  const { group, name } = resolvePath(state, path);
  return own(group, name);
}

function resolvePath(state: JsonObject, path: string): { group: JsonObject; name: string } {
  const names = path.split('|');
  const last = names.pop() as string;
  const group = names.reduce<JsonValue | undefined>((outer, name) => {
    const cut = name.lastIndexOf('_');
    const instances = own(outer, name.slice(0, cut));
    return own(outer, name) ?? (Array.isArray(instances) ? instances[Number(name.slice(cut + 1))] : undefined);
  }, state);
  return isObject(group) ? { group, name: last } : { group: state, name: path };
}

function own(group: JsonValue | undefined, name: string): JsonValue | undefined {
  return isObject(group) && Object.hasOwn(group, name) ? group[name] : undefined;
}
