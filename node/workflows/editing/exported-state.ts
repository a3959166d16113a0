/** Writes a tool step's state as Galaxy exports it: nested, with its connections and chosen cases marked. Pure. */
import type { JsonObject, JsonValue } from '../../../protocol/account/entry.js';
import type { LoadedToolParameter } from '../../toolbox/loaded.js';
import { isObject } from '../../toolbox/parameters/data-reference.js';
import { decodeJsonParameterGroup } from '../../toolbox/parameters/group-values.js';
import { checkParameterValue } from '../../toolbox/parameters/parameter-value.js';
import { findActiveCaseIndex } from '../../toolbox/parameters/parameters.js';
import type { ToolParameter } from '../../toolbox/tool.js';
import type { StepConnection, WorkflowStep } from '../definition.js';
import { isConnectedOrRuntimeValue } from '../step-parameters.js';

/** The values that belong to a group of parameters, by their paths below it. */
type ValuesByPath = [path: string, value: JsonValue][];

/** The mark of a connection that may bring no value. A run then uses the step's own, so the mark does not replace it. */
const OPTIONAL_CONNECTION = { __class__: 'ConnectedValue' };

/**
 * Values that the step does not set stay unset, and those without a parameter stay as they are.
 * @param optional The connections whose source is a parameter that a run may omit
 */
export function buildExportedToolState(
  inputs: readonly ToolParameter[],
  { state, connections }: Pick<WorkflowStep, 'state' | 'connections'>,
  optional: ReadonlySet<StepConnection>,
): JsonObject {
  const flat = Object.entries(state).filter(([path]) => path.includes('|'));
  const connected: ValuesByPath = connections.map((one) => [
    one.input,
    optional.has(one) ? OPTIONAL_CONNECTION : { __class__: 'ConnectedValue' },
  ]);
  const placed = new Set<string>();
  const nested = completeGroup(inputs, state, [...flat, ...connected], '', placed);
  // A connection that only feeds the step's condition has no value, and Galaxy would take its mark for null.
  const connectedPaths = new Set(connections.map(({ input }) => input));
  const isStray = (path: string) => !placed.has(path) && connectedPaths.has(path);
  const isLeftOver = ([path, value]: ValuesByPath[number]) =>
    path.includes('|') ? placed.has(path) : isConnectedOrRuntimeValue(value) && isStray(path);
  return Object.fromEntries(Object.entries(nested).filter((entry) => !isLeftOver(entry)));
}

function completeGroup(
  inputs: readonly ToolParameter[],
  given: JsonValue | undefined,
  values: ValuesByPath,
  prefix: string,
  placed: Set<string>,
): JsonObject {
  const state: JsonObject = isObject(given) ? { ...given } : {};
  const byName = Map.groupBy(values, ([path]) => path.slice(prefix.length).split('|', 1)[0]);
  for (const parameter of inputs) {
    const { name, type } = parameter;
    const path = prefix + name;
    const own = byName.get(name) ?? [];
    const stored = Object.hasOwn(state, name) ? state[name] : undefined;
    if (type === 'repeat') {
      const instances = decodeJsonParameterGroup(stored) ?? [];
      if (!Array.isArray(instances)) continue;
      const completed: JsonObject[] = [];
      for (let index = 0; index < instances.length || byName.has(`${name}_${index}`); index++) {
        const inner = byName.get(`${name}_${index}`) ?? [];
        const instance = completeGroup(parameter.inputs ?? [], instances[index], inner, `${path}_${index}|`, placed);
        completed.push({ ...instance, __index__: index });
      }
      if (completed.length > 0) state[name] = completed;
    } else if (type === 'section' || type === 'conditional') {
      const group = decodeJsonParameterGroup(stored);
      if (group == null ? own.length === 0 : !isObject(group)) continue;
      state[name] = parameter.test
        ? completeConditional(parameter, parameter.test, group, own, `${path}|`, placed)
        : completeGroup(parameter.inputs ?? [], group, own, `${path}|`, placed);
    } else {
      const found = own.findLast(([one]) => one === path);
      if (found === undefined) continue;
      const value = own.findLast(([one, mark]) => one === path && mark !== OPTIONAL_CONNECTION)?.[1] ?? stored;
      const isFallback = found[1] === OPTIONAL_CONNECTION && value != null && !isConnectedOrRuntimeValue(value);
      state[name] = isFallback ? value : found[1];
      placed.add(path);
    }
  }
  return state;
}

function completeConditional(
  conditional: ToolParameter,
  test: ToolParameter,
  given: JsonValue | undefined,
  values: ValuesByPath,
  prefix: string,
  placed: Set<string>,
): JsonObject {
  const state = completeGroup([test], given, values, prefix, placed);
  const checked = checkParameterValue(test as LoadedToolParameter, state[test.name]);
  const index = 'wrong' in checked ? undefined : findActiveCaseIndex(conditional as LoadedToolParameter, checked.value);
  if (index === undefined || 'wrong' in checked) return state;
  const inputs = conditional.cases?.[index]?.inputs ?? [];
  // Galaxy finds the case from the selector's value, so the default must be written too.
  return {
    [test.name]: checked.value,
    ...completeGroup(inputs, state, values, prefix, placed),
    __current_case__: index,
  };
}
