/**
 * Translates the versions, parameter paths, values and output names that a bundled tool had in an earlier release into
 * the current ones. Old requests, workflows and jobs therefore keep working, while the wrapper and its form have only
 * Galaxy's names. The names are declared in former-names.ts. Pure.
 */
import type { JsonObject, JsonValue } from '../../../protocol/account/entry.js';
import type { LoadedTool, LoadedToolParameter } from '../loaded.js';
import type { ExpandedJobParameters, Tool, Toolbox } from '../tool.js';
import { isObject, tryParseToolParameterJson } from './data-reference.js';
import { LEGACY_TOOL_PARAMETER_NAMES, type LegacyToolParameterNames } from './former-names.js';
import { getToolParameterDefault } from './parameter-value.js';
import { findActiveCaseIndex } from './parameters.js';

type ToolIdentity = Pick<Tool, 'id' | 'bundled'> & { version?: string };

const INSTANCE_NUMBER = /_\d{1,4}(?=\|)/g;

function formerNames({ id, bundled }: ToolIdentity): LegacyToolParameterNames | undefined {
  return bundled && own(LEGACY_TOOL_PARAMETER_NAMES, id);
}

function own<T>(table: Readonly<Record<string, T>> | undefined, key: string): T | undefined {
  return table && Object.hasOwn(table, key) ? table[key] : undefined;
}

export function getLegacyToolVersions(tool: ToolIdentity): readonly string[] {
  return isOptInVersion(tool) ? [] : (formerNames(tool)?.versions ?? []);
}

export function isOptInVersion(tool: ToolIdentity): boolean {
  return tool.version !== undefined && tool.version === formerNames(tool)?.optInVersion;
}

/** Like `toolbox.tool(id)`, but includes a version that a request without a version does not get. */
export function findNewestTool(toolbox: Pick<Toolbox, 'tool'>, id: string): Tool | undefined {
  const tool = toolbox.tool(id);
  const newer = tool && formerNames(tool)?.optInVersion;
  return newer === undefined ? tool : toolbox.tool(id, newer);
}

export function isLegacyToolVersion(tool: ToolIdentity, version: string): boolean {
  return getLegacyToolVersions(tool).includes(version);
}

export function migrateLegacyToolOutputName(tool: ToolIdentity, name: string): string {
  return own(formerNames(tool)?.outputs, name) ?? name;
}

/** Translates a legacy parameter or connection path, such as `queries_0|input2`, to the current one. */
export function migrateParameterPath(tool: ToolIdentity, path: string): string {
  const renamed = own(formerNames(tool)?.paths, path.replace(INSTANCE_NUMBER, '_#'));
  const numbers = [...(path.match(INSTANCE_NUMBER) ?? [])];
  return renamed?.replaceAll('_#', () => numbers.shift() ?? '_0') ?? path;
}

function migrateValue(tool: ToolIdentity, path: string, value: JsonValue): JsonValue {
  const values = own(formerNames(tool)?.values, path.replace(INSTANCE_NUMBER, '_#'));
  if (values === undefined) return value;
  const translate = (one: JsonValue) =>
    one !== null && typeof one === 'object' ? one : (own(values, String(one).toLowerCase()) ?? one);
  if (isObject(value) && Array.isArray(value.values)) return { ...value, values: value.values.map(translate) };
  return Array.isArray(value) ? value.map(translate) : translate(value);
}

/**
 * Translates flat, nested or mixed inputs and keeps their shape. A value under a former path replaces the current one.
 */
export function migrateToolState(tool: ToolIdentity, state: JsonObject): JsonObject {
  const { paths = {}, values = {} } = formerNames(tool) ?? {};
  const declared = [...Object.keys(paths), ...Object.keys(values)];
  if (declared.length === 0) return state;
  const moved: { names: string[]; value: JsonValue }[] = [];

  const translateGroup = (group: JsonObject, prefix: string): JsonObject => {
    const entries = Object.entries(group).flatMap(([name, value]): [string, JsonValue][] => {
      const path = migrateParameterPath(tool, prefix + name);
      if (path === prefix + name) return [[name, translateEntry(path, value)]];
      moved.push({ names: name.includes('|') ? [path] : path.split('|'), value: migrateValue(tool, path, value) });
      return [];
    });
    return Object.fromEntries(entries);
  };
  const translateEntry = (path: string, value: JsonValue): JsonValue => {
    const pattern = path.replace(INSTANCE_NUMBER, '_#');
    const isGroup = declared.some((one) => one.startsWith(`${pattern}|`) || one.startsWith(`${pattern}_#|`));
    const group = isGroup ? decoded(value) : undefined;
    if (isObject(group)) return translateGroup(group, `${path}|`);
    if (!Array.isArray(group)) return migrateValue(tool, path, value);
    return group.map((one, index) => (isObject(one) ? translateGroup(one, `${path}_${index}|`) : one));
  };

  const kept = translateGroup(state, '');
  return moved.reduce((result, { names, value }) => withValue(result, names, value), kept);
}

/** Returns the tool's parameters, with any legacy select options that `state` still uses added back. */
export function getInputsWithLegacyOptions(
  tool: ToolIdentity & Pick<LoadedTool, 'inputs'>,
  state: JsonObject,
): LoadedToolParameter[] {
  const choices = formerNames(tool)?.choices;
  if (choices === undefined) return tool.inputs;
  return tool.inputs.map((parameter) => {
    const choice = own(choices, parameter.name);
    if (choice === undefined || ![state[parameter.name]].flat().includes(choice.value)) return parameter;
    return { ...parameter, options: [...(parameter.options ?? []), { ...choice, selected: false }] };
  });
}

/** Parses a string value as JSON, because old workflow files store parameter groups as JSON text. */
function decoded(value: JsonValue | undefined): JsonValue | undefined {
  return typeof value === 'string' ? tryParseToolParameterJson(value) : value;
}

/** Sets a value in `group`. Inner groups are copied first, because they may belong to the caller. */
function withValue(group: JsonObject, [name = '', ...rest]: string[], value: JsonValue): JsonObject {
  const [, repeat, index] = /^(.+)_(\d+)$/.exec(name) ?? [];
  const inner = (existing: JsonValue | undefined) => withValue(isObject(existing) ? { ...existing } : {}, rest, value);
  if (rest.length === 0) group[name] = value;
  else if (repeat === undefined) group[name] = inner(decoded(group[name]));
  else {
    const existing = decoded(group[repeat]);
    const instances = Array.isArray(existing) ? [...existing] : [];
    while (instances.length < Number(index)) instances.push({});
    instances[Number(index)] = inner(instances[Number(index)]);
    group[repeat] = instances;
  }
  return group;
}

/** Migrates a job that may have been queued before an upgrade. Parameters added since then get their defaults. */
export function migrateLegacyToolJobParameters(
  tool: ToolIdentity & Pick<LoadedTool, 'inputs'>,
  job: ExpandedJobParameters,
): ExpandedJobParameters {
  if (formerNames(tool) === undefined) return job;
  const inputs = Object.entries(job.inputs).map(([path, given]) => [migrateParameterPath(tool, path), given]);
  return { state: fillDefaults(tool.inputs, migrateToolState(tool, job.state)), inputs: Object.fromEntries(inputs) };
}

function fillDefaults(parameters: readonly LoadedToolParameter[], given: JsonValue | undefined): JsonObject {
  const state = isObject(given) ? { ...given } : {};
  for (const parameter of parameters) state[parameter.name] = fillDefault(parameter, state[parameter.name]);
  return state;
}

function fillDefault(parameter: LoadedToolParameter, existing: JsonValue | undefined): JsonValue {
  const { type, test, cases, inputs = [] } = parameter;
  if (type === 'repeat') return Array.isArray(existing) ? existing.map((one) => fillDefaults(inputs, one)) : [];
  if (type === 'section') return fillDefaults(inputs, existing);
  if (test === undefined) return existing === undefined ? (getToolParameterDefault(parameter) ?? null) : existing;
  const state = fillDefaults([test], existing);
  const index = findActiveCaseIndex(parameter, state[test.name] ?? null);
  return { ...fillDefaults(cases?.[index ?? -1]?.inputs ?? [], state), __current_case__: index ?? null };
}
