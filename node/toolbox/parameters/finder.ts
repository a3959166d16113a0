/** Finds a tool's parameters by path, and names them in messages. Pure. */
import type { JsonObject } from '../../../protocol/account/entry.js';
import type { LoadedToolParameter } from '../loaded.js';
import type { ToolParameter } from '../tool.js';
import { decodeJsonParameterGroup } from './group-values.js';
import { checkParameterValue } from './parameter-value.js';
import {
  findActiveCaseIndex,
  getSubmittedNestedParameters,
  getSubmittedValue,
  indexSubmittedInputs,
  type SubmittedToolParameterValues,
} from './parameters.js';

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
  given: SubmittedToolParameterValues | undefined,
): ToolParameter[] {
  const [name = '', ...rest] = names;
  const [, repeat, index] = /^(.+)_(\d{1,4})$/.exec(name) ?? [];
  return inputs.flatMap((parameter) => {
    const isInstance = parameter.type === 'repeat' && parameter.name === repeat;
    if (parameter.name !== name && !isInstance) return [];
    if (rest.length === 0) return [parameter];
    if (parameter.type === 'repeat' && !isInstance) return [];
    const stored = decodeJsonParameterGroup(given && getSubmittedValue(given, parameter.name));
    const inner =
      given && getSubmittedNestedParameters(given, name, Array.isArray(stored) ? stored[Number(index)] : stored);
    return find(childrenOf(parameter, inner), rest, inner);
  });
}

function childrenOf(group: ToolParameter, given: SubmittedToolParameterValues | undefined): ToolParameter[] {
  const { test, cases = [], inputs = [] } = group;
  if (test === undefined) return inputs;
  const checked = given && checkParameterValue(test as LoadedToolParameter, getSubmittedValue(given, test.name));
  if (checked === undefined || 'wrong' in checked) return [test, ...cases.flatMap((one) => one.inputs)];
  return [test, ...(cases[findActiveCaseIndex(group as LoadedToolParameter, checked.value) ?? -1]?.inputs ?? [])];
}

/** Names a parameter by its label in the form, followed by the path that scripts use. */
export function formatParameterName(path: string, parameter: ToolParameter | undefined): string {
  return parameter?.label && parameter.label !== parameter.name ? `"${parameter.label}" (${path})` : path;
}
