/** A step's state with what is connected to it, as a tool's form would send it. Pure. */

import type { JsonObject, JsonValue } from '../../../protocol/account/entry.js';
import type { InvocationInput } from '../../../protocol/account/records.js';
import { isObject } from '../../toolbox/parameters/data-reference.js';
import type { ToolParameter } from '../../toolbox/tool.js';
import type { Connected } from './next.js';
import type { PartOf } from './parts.js';

/** `said`: flat, what was said of parameters at the start. `partOf`: what one job gets of a collection (parts.ts). */
export function stepState(
  state: JsonObject,
  said: JsonObject,
  connected: Connected,
  inputs: readonly ToolParameter[],
  partOf: PartOf = () => undefined,
): JsonObject {
  const whole = withoutAsked(state) as JsonObject;
  for (const [path, value] of Object.entries(said)) put(whole, path, value);
  for (const [path, values] of connected) {
    const parameter = parameterAt(inputs, path);
    if (parameter !== undefined)
      put(
        whole,
        path,
        valueFor(parameter, values, (id) => partOf(path, parameter, id)),
      );
  }
  return whole;
}

/** What is asked for at each run, and was not said at this one, is what the tool's form shows at first: its default. */
function withoutAsked(value: JsonValue): JsonValue {
  if (Array.isArray(value)) return value.map(withoutAsked);
  if (!isObject(value)) return value;
  const said = Object.entries(value).filter(([, one]) => !isObject(one) || one.__class__ !== 'RuntimeValue');
  return Object.fromEntries(said.map(([name, one]) => [name, withoutAsked(one)]));
}

function valueFor(
  parameter: ToolParameter,
  values: readonly InvocationInput[],
  partOf: (collection: string) => string | undefined,
): JsonValue {
  if (!isData(parameter)) {
    const plain = values.map((one) => (one.kind === 'value' ? one.value : null));
    return plain.length > 1 ? plain : (plain[0] ?? null);
  }
  const references = values.flatMap((one): JsonObject[] => {
    if (one.kind === 'value') return [];
    if (one.kind === 'dataset') return [{ src: 'hda', id: one.id }];
    const part = partOf(one.id);
    return [{ src: 'hdca', id: one.id, ...(part === undefined ? {} : { map_over_type: part }) }];
  });
  return references.length > 0 ? { values: references } : null;
}

export function isData({ type }: Pick<ToolParameter, 'type'>): boolean {
  return type === 'data' || type === 'hidden_data' || type === 'data_collection';
}

/** By its path, `queries_0|input2`; of a conditional in whichever case has it. */
export function parameterAt(inputs: readonly ToolParameter[], path: string): ToolParameter | undefined {
  const [name = '', ...rest] = path.split('|');
  const inner = rest.join('|');
  for (const parameter of inputs) {
    const isRepeat = parameter.type === 'repeat' && parameter.name === name.replace(/_\d+$/, '');
    if (parameter.name !== name && !isRepeat) continue;
    if (rest.length === 0) return parameter;
    const groups = [...(parameter.test ? [[parameter.test]] : []), parameter.inputs ?? []];
    for (const group of [...groups, ...(parameter.cases ?? []).map((one) => one.inputs)]) {
      const found = parameterAt(group, inner);
      if (found) return found;
    }
  }
  return undefined;
}

/** Into the nested state, where instances of repeats are items of a list; what has no place there stands flat. */
export function put(state: JsonObject, path: string, value: JsonValue): void {
  const names = path.split('|');
  const last = names.pop() as string;
  let at: JsonObject = state;
  for (const name of names) {
    const inner = groupIn(at, name);
    if (inner === undefined) {
      state[path] = value;
      return;
    }
    at = inner;
  }
  at[last] = value;
}

/** The tool's default takes its place. */
export function drop(state: JsonObject, path: string): void {
  const names = path.split('|');
  const last = names.pop() as string;
  let at: JsonObject | undefined = state;
  for (const name of names) at = at && groupIn(at, name);
  if (at) delete at[last];
  delete state[path];
}

function groupIn(at: JsonObject, name: string): JsonObject | undefined {
  const own = Object.hasOwn(at, name) ? at[name] : undefined;
  if (isObject(own)) return own;
  const repeat = /^(.+)_(\d{1,4})$/.exec(name);
  const list = repeat?.[1] !== undefined && Object.hasOwn(at, repeat[1]) ? at[repeat[1]] : undefined;
  if (!Array.isArray(list)) return undefined;
  const index = Number(repeat?.[2]);
  // A connection may name an instance that the state does not have.
  while (list.length <= index) list.push({});
  const item = list[index];
  return isObject(item) ? item : undefined;
}
