/**
 * Merges a step's stored state with its requested and connected values, in the format that a tool form sends. No I/O.
 */

import type { JsonObject, JsonValue } from '../../../protocol/account/entry.js';
import {
  isObject,
  serializeDataReference,
  tryParseToolParameterJson,
} from '../../toolbox/parameters/data-reference.js';
import { createParameterFinder } from '../../toolbox/parameters/finder.js';
import type { ToolParameter } from '../../toolbox/tool.js';
import { isConnectedOrRuntimeValue } from '../step-parameters.js';
import type { MappedJobInput } from './mapping.js';
import { OMITTED_WORKFLOW_INPUT } from './progress.js';
import type { SubcollectionTypeLookup } from './subcollections.js';

type Inputs = ReadonlyMap<string, readonly MappedJobInput[]>;

/**
 * Builds a job's tool state. `requested` has the request's flat parameters; `partOf` selects the subcollection type for
 * one job.
 */
export function buildStepToolState(
  state: JsonObject,
  requested: JsonObject,
  connected: Inputs,
  inputs: readonly ToolParameter[],
  partOf: SubcollectionTypeLookup = () => undefined,
): JsonObject {
  const whole = buildStepStateWithoutDatasets(state, requested, connected, inputs);
  const finder = createParameterFinder(inputs, whole);
  for (const [path, values] of connected) {
    const parameter = finder(path).find(isDataParameter);
    if (parameter === undefined) continue;
    const references = values.flatMap((one): JsonValue[] => {
      // Pass a plain value through, so that the tool's validation rejects it with a reason.
      if (one.kind === 'value') return one.value === null ? [] : [one.value];
      const { id, kind, identifier } = one;
      const src = kind === 'dataset' ? 'hda' : identifier === undefined ? 'hdca' : 'dce';
      const reference = serializeDataReference({
        src,
        id,
        ...(identifier === undefined ? {} : { elementIdentifier: identifier }),
      });
      const part = src === 'hdca' ? partOf(path, parameter, id) : undefined;
      return [part === undefined ? reference : { ...reference, map_over_type: part }];
    });
    // An omitted optional input falls back to the step's default data, which was fetched with the request.
    putToolStateValue(
      whole,
      path,
      references.length > 0
        ? { values: references }
        : isConnectedOrRuntimeValue(requested[path])
          ? null
          : (requested[path] ?? null),
    );
  }
  return whole;
}

/**
 * Builds a step's state from its plain values only, which select the cases of conditionals. Data connections and values
 * that are not known yet (empty lists) get a placeholder.
 */
export function buildStepStateWithoutDatasets(
  state: JsonObject,
  requested: JsonObject,
  connected: Inputs,
  inputs: readonly ToolParameter[],
): JsonObject {
  const whole = withoutPlaceholders(state) as JsonObject;
  for (const [path, value] of Object.entries(withoutPlaceholders(requested) as JsonObject))
    putToolStateValue(whole, path, value);
  const inAnyCase = createParameterFinder(inputs);
  for (const [path, given] of connected) {
    const parameters = inAnyCase(path);
    const values = given.flatMap((one) => (one.kind === 'value' && one !== OMITTED_WORKFLOW_INPUT ? [one.value] : []));
    if (parameters.length === 0) continue;
    if (given.length === 0 || given.some(({ kind }) => kind !== 'value'))
      putToolStateValue(whole, path, { __class__: 'ConnectedValue' });
    else if (values.length > 0) putToolStateValue(whole, path, values.length > 1 ? values.flat() : (values[0] ?? null));
    // Create the repeat instance that the connection refers to, even though it has no value.
    else if (path.includes('|')) putToolStateValue(whole, `${path.slice(0, path.lastIndexOf('|'))}|__index__`, null);
  }
  return whole;
}

/** Returns a copy without runtime and connection placeholders, so that the tool's defaults apply. */
function withoutPlaceholders(value: JsonValue): JsonValue {
  if (Array.isArray(value)) return value.map(withoutPlaceholders);
  if (!isObject(value)) return value;
  const retained = Object.entries(value).filter(([, one]) => !isConnectedOrRuntimeValue(one));
  return Object.fromEntries(retained.map(([name, one]) => [name, withoutPlaceholders(one)]));
}

export function isDataParameter({ type }: Pick<ToolParameter, 'type'>): boolean {
  return type === 'data' || type === 'hidden_data' || type === 'data_collection';
}

/**
 * Sets a value in a nested tool state, where repeats are lists. If its group is missing, the value is stored under its
 * flat path.
 */
export function putToolStateValue(state: JsonObject, path: string, value: JsonValue): void {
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

export function readToolStateValue(state: JsonObject, path: string): JsonValue | undefined {
  const names = path.split('|');
  const last = names.pop() as string;
  let at: JsonObject | undefined = state;
  for (const name of names) at = at && groupIn(at, name);
  return state[path] ?? at?.[last];
}

/** Removes a value from a tool state, so that the tool's default applies. */
export function deleteToolStateValue(state: JsonObject, path: string): void {
  const names = path.split('|');
  const last = names.pop() as string;
  let at: JsonObject | undefined = state;
  for (const name of names) at = at && groupIn(at, name);
  if (at) delete at[last];
  delete state[path];
}

/** Returns a parameter group. Old files store it as JSON text, which is parsed in place so that it can be modified. */
function storedGroup(at: JsonObject, name: string): JsonValue | undefined {
  if (!Object.hasOwn(at, name)) return undefined;
  const parsed = typeof at[name] === 'string' ? tryParseToolParameterJson(at[name]) : undefined;
  if (typeof parsed === 'object') at[name] = withoutPlaceholders(parsed);
  return at[name];
}

function groupIn(at: JsonObject, name: string): JsonObject | undefined {
  const own = storedGroup(at, name);
  if (isObject(own)) return own;
  const repeat = /^(.+)_(\d{1,4})$/.exec(name);
  const list = repeat?.[1] === undefined ? undefined : storedGroup(at, repeat[1]);
  if (!Array.isArray(list)) return undefined;
  const index = Number(repeat?.[2]);
  // A connection may refer to a repeat instance that the state does not have yet.
  while (list.length <= index) list.push({});
  const item = list[index];
  return isObject(item) ? item : undefined;
}

/** Groups a subworkflow's flat parameters by inner step index: `1|lines` is the parameter `lines` of step 1. */
export function groupSubworkflowParameters(flat: JsonObject): JsonObject {
  const inner: { [step: string]: { [path: string]: JsonValue } } = {};
  for (const [key, value] of Object.entries(flat)) {
    const [, step, path] = /^(\d+)\|(.+)$/.exec(key) ?? [];
    if (step === undefined || path === undefined) continue;
    inner[step] ??= {};
    inner[step][path] = value;
  }
  return inner;
}
