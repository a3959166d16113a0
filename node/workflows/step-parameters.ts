/** Matches the values and connections of a workflow step with the parameters of a tool. Pure. */

import type { JsonObject, JsonValue } from '../../protocol/account/entry.js';
import type { LoadedParameter } from '../toolbox/loaded.js';
import { isObject, parseJson } from '../toolbox/parameters/data-reference.js';
import { checkParameterValue } from '../toolbox/parameters/parameter-value.js';
import {
  findActiveCaseIndex,
  getSubmittedGroup,
  getSubmittedValue,
  indexSubmittedInputs,
  type SubmittedInputs,
} from '../toolbox/parameters/parameters.js';
import type { ToolParameter } from '../toolbox/tool.js';
import { ORDER_ONLY_CONNECTION, type WorkflowStep } from './definition.js';

/** Matches the bookkeeping keys that Galaxy stores among a step's parameters. */
const BOOKKEEPING =
  /(?:^|\|)(?:__(?:page|index|current_case|identifier|rerun_remap_job_id|workflow_invocation_uuid|when_value|POST_JOB_ACTIONS|STEP_META_STATE|workflow_resource_params)__|__input_ext|__job_resource(?:\|.*)?)$|^(?:chromInfo|dbkey)$/;

/** True for the marker of a value that is connected or requested at run time. */
export function isPlaceholder(value: JsonValue | undefined): boolean {
  return isObject(value) && (value.__class__ === 'RuntimeValue' || value.__class__ === 'ConnectedValue');
}

export function isEmptyValue(value: JsonValue): boolean {
  return value === null || value === '' || isPlaceholder(value) || (Array.isArray(value) && value.length === 0);
}

/** Finds the parameters at a path such as `queries_0|input2`. */
export type ParameterFinder = (path: string) => ToolParameter[];

/**
 * Creates a lookup of tool parameters by path. It follows the case that `state` selects in each conditional. If the
 * selection is unknown it searches all cases, so it can return several parameters.
 */
export function createParameterFinder(inputs: readonly ToolParameter[], state?: JsonObject): ParameterFinder {
  const given = state && indexSubmittedInputs(state);
  return (path) => find(inputs, path.split('|'), given);
}

function find(
  inputs: readonly ToolParameter[],
  names: readonly string[],
  given: SubmittedInputs | undefined,
): ToolParameter[] {
  const [name = '', ...rest] = names;
  const [, repeat, index] = /^(.+)_(\d{1,4})$/.exec(name) ?? [];
  return inputs.flatMap((parameter) => {
    const isInstance = parameter.type === 'repeat' && parameter.name === repeat;
    if (parameter.name !== name && !isInstance) return [];
    if (rest.length === 0) return [parameter];
    if (parameter.type === 'repeat' && !isInstance) return [];
    const stored = decoded(given && getSubmittedValue(given, parameter.name));
    const inner = given && getSubmittedGroup(given, name, Array.isArray(stored) ? stored[Number(index)] : stored);
    return find(childrenOf(parameter, inner), rest, inner);
  });
}

function childrenOf(group: ToolParameter, given: SubmittedInputs | undefined): ToolParameter[] {
  const { test, cases = [], inputs = [] } = group;
  if (test === undefined) return inputs;
  const checked = given && checkParameterValue(test as LoadedParameter, getSubmittedValue(given, test.name));
  if (checked === undefined || 'wrong' in checked) return [test, ...cases.flatMap((one) => one.inputs)];
  return [test, ...(cases[findActiveCaseIndex(group as LoadedParameter, checked.value) ?? -1]?.inputs ?? [])];
}

/** Decodes a parameter group that an old file stored as JSON text. */
function decoded(value: JsonValue | undefined): JsonValue | undefined {
  return typeof value === 'string' ? (parseJson(value) ?? value) : value;
}

/** Returns the paths of the non-empty values that match no tool parameter. */
export function findUnmatchedValues(values: JsonObject, finder: ParameterFinder, prefix = ''): string[] {
  return Object.entries(values).flatMap(([name, value]) => {
    const path = prefix + name;
    if (BOOKKEEPING.test(path) || isEmptyValue(value)) return [];
    if (finder(path).some(({ type }) => !['section', 'repeat', 'conditional'].includes(type))) return [];
    const group = decoded(value);
    if (isObject(group)) return findUnmatchedValues(group, finder, `${path}|`);
    if (!Array.isArray(group) || !group.every(isObject)) return [path];
    return group.flatMap((instance, index) => findUnmatchedValues(instance, finder, `${path}_${index}|`));
  });
}

/** True for a connection that feeds the step's condition or only orders the steps. */
export function isControlInput({ when }: Pick<WorkflowStep, 'when'>, path: string): boolean {
  if (path === ORDER_ONLY_CONNECTION || path === 'when' || containsWholeWord(when, path)) return true;
  if (when === undefined || path.includes('|')) return false;
  // An input can only be ruled out if the condition names its inputs literally, because JavaScript can compute a name.
  return !containsWholeWord(when, 'inputs') || /\binputs\b(?!\??\.\w|\[['"][^'"]*['"]\])/.test(when);
}

/**
 * Returns the input name from a condition of the simple form `$(inputs.name)`. An old version of Galaxy's editor wrote
 * braces.
 */
export function getConditionInputName(when: string): string | undefined {
  return /^\s*\$[({]inputs\.([A-Za-z_]\w*)[)}]\s*$/.exec(when)?.[1];
}

/** Whether an expression contains the name as a whole word. */
export function containsWholeWord(expression: string | undefined, name: string): boolean {
  const pieces = expression?.split(name) ?? [];
  return pieces.some((after, at) => at > 0 && !/\w/.test(`${pieces[at - 1]?.slice(-1)}${after.slice(0, 1)}`));
}

/** Returns the connected inputs that match no tool parameter and are not used by the step's condition. */
export function findUnmatchedConnections(
  step: Pick<WorkflowStep, 'connections' | 'when'>,
  finder: ParameterFinder,
): string[] {
  const takes = (path: string) => finder(path).some(({ inputs, cases }) => !inputs && !cases);
  const paths = new Set(step.connections.map(({ input }) => input));
  return [...paths].filter((path) => !takes(path) && !isControlInput(step, path));
}
