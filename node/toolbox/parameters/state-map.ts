/** Maps the values of a job's tool state while preserving its nesting. Only active conditional cases are included. */
import type { JsonObject, JsonValue } from '../../../protocol/account/entry.js';
import type { LoadedToolParameter } from '../loaded.js';
import { isObject } from './data-reference.js';

/** Maps the value of a non-group parameter. Returning undefined omits the parameter. */
export type ParameterValueMapper<T> = (parameter: LoadedToolParameter, stored: JsonValue) => T | undefined;

export interface TransformedToolState<T> {
  [name: string]: T | TransformedToolState<T> | TransformedToolState<T>[];
}

export function transformToolStateValues<T>(
  parameters: readonly LoadedToolParameter[],
  state: JsonObject,
  leaf: ParameterValueMapper<T>,
): TransformedToolState<T> {
  const one = (parameter: LoadedToolParameter, stored: JsonValue): TransformedToolState<T>[string] | undefined => {
    const inner = isObject(stored) ? stored : {};
    switch (parameter.type) {
      case 'conditional':
        return transformToolStateValues(getActiveCaseInputs(parameter, inner), inner, leaf);
      case 'section':
        return transformToolStateValues(parameter.inputs ?? [], inner, leaf);
      case 'repeat':
        return listOf(stored).map((item) =>
          transformToolStateValues(parameter.inputs ?? [], isObject(item) ? item : {}, leaf),
        );
      default:
        return leaf(parameter, stored);
    }
  };
  const mapped: [string, TransformedToolState<T>[string]][] = [];
  for (const parameter of parameters) {
    const value = one(parameter, state[parameter.name] ?? null);
    if (value !== undefined) mapped.push([parameter.name, value]);
  }
  return Object.fromEntries(mapped);
}

/** Returns a conditional's test parameter and the parameters of its active case. */
export function getActiveCaseInputs(parameter: LoadedToolParameter, state: JsonObject): LoadedToolParameter[] {
  const index = state.__current_case__;
  const inner = typeof index === 'number' ? (parameter.cases?.[index]?.inputs ?? []) : [];
  return [...(parameter.test ? [parameter.test] : []), ...inner];
}

function listOf(stored: JsonValue): JsonValue[] {
  return Array.isArray(stored) ? stored : [];
}
