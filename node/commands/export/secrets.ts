/** Removes credentials from exported records, which an administrator reads and another server stores. Pure. */
import type { JsonObject, JsonValue } from '../../../protocol/account/entry.js';
import type { AccountView, JobRecord } from '../../../protocol/account/records.js';
import type { ComputedDatasetState } from '../../data/datasets/item-info.js';
import { withholdJobText } from '../../data/provenance/job-references.js';
import { withoutUrlSecrets } from '../../data/sharing/url-secrets.js';
import { toSharedDataset } from '../../data/sharing/withheld.js';
import { isObject } from '../../toolbox/parameters/data-reference.js';
import { createParameterFinder } from '../../toolbox/parameters/finder.js';
import type { Tool, ToolParameter } from '../../toolbox/tool.js';
import { withholdLinks } from '../../workflows/withheld-links.js';

/**
 * Wrappers have no parameter type for credentials, so only the name shows that a text is one. ClustalW's `PWDNAMATRIX` is
 * a list of choices, also where the tool is not installed.
 */
const SECRET_PARAMETER =
  /passw(?:or)?d|passphrase|secrets?(?![a-z])|(?:api|access|secret|private)[_-]?key|(?:^|_)pwd(?!namatrix$)|(?:ftp|ssh|smtp|db|user|login|proxy)_?pass$|token(?:_?(?:value|string|text|\d+))?$/i;
/** The parts of a data reference and of a workflow's connection, and Galaxy's markers such as `__class__`. */
const STRUCTURAL_FIELD = /^(?:src$|id$|output_name$|__)/;
const OPENED_STATE = '__opened_state__';

/** Finds exactly this version of a tool, because another may give a parameter another type. */
export interface ExportToolLookup {
  tool(id: string, version: string): Pick<Tool, 'inputs'> | undefined;
}

/** Whether the tool's wrapper shows that the value at a path, such as `sites_0|kind`, is not free text. */
type FixedValueCheck = (path: string, value: string) => boolean;

const NO_TOOLS: ExportToolLookup = { tool: () => undefined };

function createFixedValueCheck(
  tools: ExportToolLookup,
  id: unknown,
  version: unknown,
  state: unknown,
): FixedValueCheck {
  return (path, value) => {
    const tool = typeof id === 'string' && typeof version === 'string' ? tools.tool(id, version) : undefined;
    const found = tool ? createParameterFinder(tool.inputs, state as JsonObject | undefined)(path) : [];
    return found.length > 0 && found.every((parameter) => isFixedValue(parameter, value));
  };
}

/** A workflow's file can have any text for any parameter, so the value must fit the type where that can be checked. */
function isFixedValue({ type, options = [], attributes }: ToolParameter, value: string): boolean {
  switch (type) {
    case 'integer':
    case 'float':
    case 'data_column':
      return Number.isFinite(Number(value));
    case 'boolean':
      return value === attributes.truevalue || value === attributes.falsevalue;
    case 'color':
      return /^#[0-9a-f]{3,8}$/i.test(value);
    case 'select':
      return (
        options.length === 0 ||
        value.split(',').every((one) => options.some((option) => [one, value].includes(option.value)))
      );
    default:
      return type === 'drill_down' || type === 'genomebuild' || type === 'group_tag';
  }
}

/** Returns the path of a field in Galaxy's flat notation. The values of a multiple choice share their parameter's path. */
function extendPath(path: string, parent: object, name: string, value: unknown): string {
  if (Array.isArray(parent)) return typeof value === 'object' ? `${path}_${name}` : path;
  return path === '' ? name : `${path}|${name}`;
}

/** Empties the texts that `isFixed` does not clear of a suspicious name. Returns the same object if there is none. */
function blankSecretParameters<T>(value: T, isFixed: FixedValueCheck, path = '', isInSecret = false): T {
  return mapFields(value, (name, one) => {
    const isSecret = (isInSecret && !STRUCTURAL_FIELD.test(name)) || SECRET_PARAMETER.test(name);
    const at = extendPath(path, value as object, name, one);
    if (typeof one !== 'string') return blankSecretParameters(one, isFixed, at, isSecret);
    // A switch such as `use_token` selects a branch of the form.
    return isSecret && !/^(true|false|yes|no)$/i.test(one) && !isFixed(at, one) ? '' : one;
  });
}

/** Maps the fields of an object or array. Returns the same object if none changes, and any other value as it is. */
function mapFields<T>(value: T, map: (name: string, field: unknown) => unknown): T {
  if (typeof value !== 'object' || value === null) return value;
  const entries = Object.entries(value);
  const mapped = entries.map(([name, one]) => [name, map(name, one)] as const);
  if (mapped.every(([, one], index) => one === entries[index]?.[1])) return value;
  return (Array.isArray(value) ? mapped.map(([, one]) => one) : Object.fromEntries(mapped)) as T;
}

/** Returns the paths of the texts that `after` has emptied, or whose links it withholds. */
export function listEmptiedParameters(before: unknown, after: unknown, path = ''): string[] {
  if (before === after) return [];
  if (typeof after === 'string') return [path];
  if (typeof before !== 'object' || before === null || typeof after !== 'object' || after === null) return [];
  const paths = Object.entries(before).flatMap(([name, one]) =>
    listEmptiedParameters(one, Reflect.get(after, name), extendPath(path, before, name, one)),
  );
  return [...new Set(paths)];
}

function blankJobParameters({ tool, toolVersion, params }: JobRecord, tools: ExportToolLookup): JsonObject {
  return blankSecretParameters(params, createFixedValueCheck(tools, tool, toolVersion, params));
}

export function withoutJobSecrets(job: JobRecord, tools = NO_TOOLS): JobRecord {
  const params = blankJobParameters(job, tools);
  // A tool that was given a credential may have printed it.
  return withholdJobText({ ...job, params }, params === job.params);
}

export function withoutDatasetSecrets(
  view: AccountView,
  dataset: ComputedDatasetState,
  tools = NO_TOOLS,
): ComputedDatasetState {
  const { job } = dataset;
  const showsConsole = job === undefined || blankJobParameters(job, tools) === job.params;
  const record = toSharedDataset(view, dataset.record, { job, showsConsole });
  return {
    ...dataset,
    record: { ...record, annotation: withholdLinks(record.annotation) },
    content: dataset.content && record.content,
    info: withoutUrlSecrets(showsConsole ? dataset.info : (record.info ?? '')),
  };
}

/** Cleans a `.ga` document, whose steps have their parameters as JSON within it. Returns the same object if it is clean. */
export function withoutWorkflowSecrets(document: JsonValue, tools = NO_TOOLS): JsonValue {
  const opened = openToolStates(document);
  const isFixed: FixedValueCheck = (path, value) => {
    const { steps, parameter } = parseWorkflowPath(path);
    const outer = { subworkflow: opened } as JsonValue | undefined;
    const step = steps.reduce((one, key) => getField(one, 'subworkflow', 'steps', key), outer);
    // A tool with a UUID or an embedded definition may be a user's own, with any id.
    if (parameter === undefined || !isObject(step) || step.tool_uuid || step.tool_representation) return false;
    const state = getField(step, 'tool_state', OPENED_STATE);
    return createFixedValueCheck(
      tools,
      step.tool_id,
      step.tool_version,
      isObject(state) ? state : undefined,
    )(parameter, value);
  };
  const clean = withholdLinks(blankSecretParameters(opened, isFixed));
  if (clean === opened) return document;
  const text = JSON.stringify(clean, (name, value) =>
    name === 'tool_state' && value?.[OPENED_STATE] !== undefined ? JSON.stringify(value[OPENED_STATE]) : value,
  );
  return JSON.parse(text);
}

/** Names what `withoutWorkflowSecrets` has emptied. `step` has the steps' numbers in the editor, from the outermost. */
export function listEmptiedWorkflowParameters(document: JsonValue, clean: JsonValue): { step: string; name: string }[] {
  return listEmptiedParameters(openToolStates(document), openToolStates(clean)).map((path) => {
    const { steps, field, parameter = field } = parseWorkflowPath(path);
    return { step: steps.map((key) => Number(key) + 1).join('.'), name: parameter };
  });
}

function openToolStates(document: JsonValue): JsonValue {
  return JSON.parse(JSON.stringify(document), (name, value) => {
    if (name !== 'tool_state' || typeof value !== 'string') return value;
    try {
      return { [OPENED_STATE]: JSON.parse(value) };
    } catch {
      return value;
    }
  });
}

/** Splits a path in a document into the keys of its steps and the step's field, which may be a parameter or its default. */
function parseWorkflowPath(path: string): { steps: string[]; field: string; parameter: string | undefined } {
  const [prefix = ''] = /^steps\|\d+\|(?:subworkflow\|steps\|\d+\|)*/.exec(path) ?? [];
  const field = path.slice(prefix.length);
  const statePrefix = `tool_state|${OPENED_STATE}|`;
  const parameter = field.startsWith(statePrefix)
    ? field.slice(statePrefix.length)
    : /^in\|(.+)\|default$/.exec(field)?.[1];
  return { steps: prefix.match(/\d+/g) ?? [], field, parameter };
}

function getField(value: JsonValue | undefined, ...names: string[]): JsonValue | undefined {
  return names.reduce((one, name) => (isObject(one) ? one[name] : undefined), value);
}
