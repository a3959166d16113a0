/** Matches the values and connections of a workflow step with the parameters of a tool. Pure. */

import type { JsonObject, JsonValue } from '../../protocol/account/entry.js';
import { isObject } from '../toolbox/parameters/data-reference.js';
import type { ParameterFinder } from '../toolbox/parameters/finder.js';
import { decodeJsonParameterGroup } from '../toolbox/parameters/group-values.js';
import { ORDER_ONLY_CONNECTION, type WorkflowStep } from './definition.js';

/** Matches the bookkeeping keys that Galaxy stores among a step's parameters. */
const BOOKKEEPING =
  /(?:^|\|)(?:__(?:page|index|current_case|identifier|rerun_remap_job_id|workflow_invocation_uuid|when_value|POST_JOB_ACTIONS|STEP_META_STATE|workflow_resource_params)__|__input_ext|__job_resource(?:\|.*)?)$|^(?:chromInfo|dbkey)$/;

/** True for the marker of a value that is connected or requested at run time. */
export function isConnectedOrRuntimeValue(value: JsonValue | undefined): boolean {
  return isObject(value) && (value.__class__ === 'RuntimeValue' || value.__class__ === 'ConnectedValue');
}

export function isEmptyValue(value: JsonValue): boolean {
  return (
    value === null || value === '' || isConnectedOrRuntimeValue(value) || (Array.isArray(value) && value.length === 0)
  );
}

/** Returns the paths of the non-empty values that match no tool parameter. */
export function findValuesWithoutToolParameter(values: JsonObject, finder: ParameterFinder, prefix = ''): string[] {
  return Object.entries(values).flatMap(([name, value]) => {
    const path = prefix + name;
    if (BOOKKEEPING.test(path) || isEmptyValue(value)) return [];
    if (finder(path).some(({ type }) => !['section', 'repeat', 'conditional'].includes(type))) return [];
    const group = decodeJsonParameterGroup(value);
    if (isObject(group)) return findValuesWithoutToolParameter(group, finder, `${path}|`);
    if (!Array.isArray(group) || !group.every(isObject)) return [path];
    return group.flatMap((instance, index) => findValuesWithoutToolParameter(instance, finder, `${path}_${index}|`));
  });
}

/** Returns the paths of the values that a step leaves to be set at run time. */
export function findRuntimeValuePaths(values: JsonObject, prefix = ''): string[] {
  return Object.entries(values).flatMap(([name, value]) => {
    const [path, group] = [prefix + name, decodeJsonParameterGroup(value)];
    if (isObject(group)) return group.__class__ === 'RuntimeValue' ? [path] : findRuntimeValuePaths(group, `${path}|`);
    if (!Array.isArray(group)) return [];
    return group.flatMap((one, index) => (isObject(one) ? findRuntimeValuePaths(one, `${path}_${index}|`) : []));
  });
}

/** True for a connection that feeds the step's condition or only orders the steps. */
export function isConditionOrOrderingInput({ when }: Pick<WorkflowStep, 'when'>, path: string): boolean {
  if (path === ORDER_ONLY_CONNECTION || path === 'when' || containsWholeWord(when, path)) return true;
  if (when === undefined || path.includes('|')) return false;
  // JavaScript can compute an input's name, so assume that the condition uses this input unless it names all its inputs
  // literally.
  return !containsWholeWord(when, 'inputs') || /\binputs\b(?!\??\.\w|\[['"][^'"]*['"]\])/.test(when);
}

/**
 * Returns the input name from a condition of the simple form `$(inputs.name)`. An old version of Galaxy's editor wrote
 * braces.
 */
export function parseInputNameFromStepCondition(when: string): string | undefined {
  return /^\s*\$[({]inputs\.([A-Za-z_]\w*)[)}]\s*$/.exec(when)?.[1];
}

/** Whether an expression contains the name as a whole word. */
export function containsWholeWord(expression: string | undefined, name: string): boolean {
  const pieces = expression?.split(name) ?? [];
  return pieces.some((after, at) => at > 0 && !/\w/.test(`${pieces[at - 1]?.slice(-1)}${after.slice(0, 1)}`));
}

/**
 * Returns the connected inputs that match no tool parameter, except those for the step's condition or only for
 * ordering.
 */
export function findUnmatchedConnections(
  step: Pick<WorkflowStep, 'connections' | 'when'>,
  finder: ParameterFinder,
): string[] {
  const takes = (path: string) => finder(path).some(({ inputs, cases }) => !inputs && !cases);
  const paths = new Set(step.connections.map(({ input }) => input));
  return [...paths].filter((path) => !takes(path) && !isConditionOrOrderingInput(step, path));
}
