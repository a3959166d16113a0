/**
 * Output `<actions>`, which set an output's datatype, genome build or other metadata. They depend only on the
 * parameters, so they are evaluated while outputs are planned, before the job runs.
 */

import type { JsonObject, JsonValue } from '../../../protocol/account/entry.js';
import { type CompiledCheetahTemplate, str, type TemplateRenderOptions } from '../cheetah/template.js';
import { PyDict, type PyValue } from '../cheetah/values.js';
import { getEffectiveExtension, getEffectiveGenomeBuild, getEffectiveMetadatum } from '../dataset-attributes.js';
import { invalidWrapperError, unsupportedFeatureError } from '../errors.js';
import { isObject, parseDataReferences } from '../parameters/data-reference.js';
import { followToolStatePath, resolveCollectionReference, resolveParameterDatasets } from '../parameters/scope.js';
import { type DatatypeMatcher, TemplateInputDataset } from '../rendering/template-values.js';
import type { ExpandedJobParameters, ToolInputDataset, ToolParameterDataLookup } from '../tool.js';
import { compileAttributeTemplate, type ToolTemplateCompileOptions } from '../wrapper/source-template.js';
import { childElements, type XmlElement } from '../wrapper/wrapper-xml.js';
import { type OutputActionFilter, type OutputActionOptionRows, parseOutputActionFilter } from './action-filters.js';

export type ToolOutputMetadataAction =
  | {
      kind: 'set';
      what: 'metadata' | 'format';
      name: string;
      default: CompiledCheetahTemplate | undefined;
      option: ActionOption | undefined;
    }
  | { kind: 'case'; parameter: string; whens: ActionWhen[] };

interface ActionWhen {
  /** The parameter value to match. Undefined if the case matches on `datatype` instead. */
  value: string | undefined;
  datatype: string[] | undefined;
  actions: ToolOutputMetadataAction[];
}

interface ActionOption {
  source:
    | { from: 'param'; name: string; attribute: string | undefined }
    | { from: 'table'; name: string }
    | { from: 'file'; name: string; separator: string };
  column: number;
  offset: number;
  filters: OutputActionFilter[];
}

export interface ToolOutputActionContext {
  job: ExpandedJobParameters;
  context: ToolParameterDataLookup;
  accepts: DatatypeMatcher;
  /** Resource limits for rendering the actions' templates. */
  bounds?: TemplateRenderOptions;
  /** The output with its datatype before the actions; a `<conditional>` may test it. */
  output?: { name: string; extension: string };
}

export interface ToolOutputActionsResult {
  format: string | undefined;
  genomeBuild: string | undefined;
  metadata: JsonObject;
}

const DEPTH_MAX = 20;

export function parseOutputActions(
  parent: XmlElement,
  rendering: ToolTemplateCompileOptions,
  depth = 0,
): ToolOutputMetadataAction[] {
  if (depth > DEPTH_MAX) throw invalidWrapperError('<actions> are nested too deeply', parent);
  return childElements(parent).map((child) => {
    if (child.name === 'action') return parseAction(child, rendering);
    if (child.name === 'conditional') return parseCase(child, rendering, depth);
    throw unsupportedFeatureError(`<${child.name}> in <actions>`, child);
  });
}

function parseAction(given: XmlElement, rendering: ToolTemplateCompileOptions): ToolOutputMetadataAction {
  const { type, name = '', default: otherwise } = given.attributes;
  if (type !== 'metadata' && type !== 'format') throw unsupportedFeatureError(`the action "${type ?? ''}"`, given);
  if (type === 'metadata' && name === '') throw invalidWrapperError('a metadata <action> has no name', given);
  const [option, more] = childElements(given);
  if (more) throw invalidWrapperError('an <action> has more than one <option>', more);
  if (option && option.name !== 'option') throw unsupportedFeatureError(`<${option.name}> in an <action>`, option);
  const place = { file: given.file, line: given.line };
  return {
    kind: 'set',
    what: type,
    name,
    default: otherwise === undefined ? undefined : compileAttributeTemplate(otherwise, place, rendering),
    option: option && option.attributes.type !== 'null_option' ? parseOption(option) : undefined,
  };
}

function parseCase(given: XmlElement, rendering: ToolTemplateCompileOptions, depth: number): ToolOutputMetadataAction {
  const { name } = given.attributes;
  if (!name) throw invalidWrapperError('a <conditional> in <actions> has no name', given);
  const whens = childElements(given).map((when): ActionWhen => {
    if (when.name !== 'when') throw unsupportedFeatureError(`<${when.name}> in a <conditional> of <actions>`, when);
    const { value, datatype_isinstance: datatype } = when.attributes;
    if (value === undefined && datatype === undefined)
      throw invalidWrapperError('a <when> in <actions> has no value', when);
    return {
      value,
      datatype: datatype?.split(',').map((one) => one.trim()),
      actions: parseOutputActions(when, rendering, depth + 1),
    };
  });
  return { kind: 'case', parameter: name, whens };
}

function parseOption(given: XmlElement): ActionOption {
  const { type, name = '', param_attribute: attribute, column, offset } = given.attributes;
  const numbers = { column: Number(column ?? 0), offset: Number(offset ?? -1) };
  if (!Number.isInteger(numbers.column) || !Number.isInteger(numbers.offset)) {
    throw invalidWrapperError('column and offset of an <option> must be integers', given);
  }
  const filters = childElements(given).map(parseOutputActionFilter);
  switch (type) {
    case 'from_param':
      return { source: { from: 'param', name, attribute }, ...numbers, filters };
    case 'from_file':
      return { source: { from: 'file', name, separator: given.attributes.separator ?? '\t' }, ...numbers, filters };
    case 'from_data_table':
      return { source: { from: 'table', name }, ...numbers, filters };
    default:
      throw unsupportedFeatureError(`<option type="${type ?? ''}"> in an <action>`, given);
  }
}

/**
 * Runs output actions in order; later ones override earlier ones. `names` supplies the variables for `default`
 * templates.
 */
export function runOutputActions(
  actions: readonly ToolOutputMetadataAction[],
  actionContext: ToolOutputActionContext,
  names: () => Map<string, PyValue>,
  into: ToolOutputActionsResult = { format: undefined, genomeBuild: undefined, metadata: {} },
): ToolOutputActionsResult {
  for (const action of actions) {
    if (action.kind === 'case') {
      // Apply every matching case: a dataset can be an instance of several datatypes.
      for (const when of action.whens) {
        if (matchesWhen(when, action.parameter, actionContext, names, into.format))
          runOutputActions(when.actions, actionContext, names, into);
      }
      continue;
    }
    const value =
      (action.option && optionValue(action.option, actionContext, names)) ??
      action.default?.render(names(), actionContext.bounds);
    if (value === undefined || value === '') continue;
    if (action.what === 'format') into.format = value;
    else if (action.name === 'dbkey') into.genomeBuild = value;
    else into.metadata[action.name] = parseMetadataValue(action.name, value);
  }
  return into;
}

function matchesWhen(
  when: ActionWhen,
  parameter: string,
  actionContext: ToolOutputActionContext,
  names: () => Map<string, PyValue>,
  format: string | undefined,
): boolean {
  if (when.datatype !== undefined) {
    if (parameter === actionContext.output?.name)
      return actionContext.accepts(when.datatype, format ?? actionContext.output.extension);
    const dataset = datasetNamed(parameter, actionContext);
    return dataset !== undefined && actionContext.accepts(when.datatype, getEffectiveExtension(dataset));
  }
  if (booleanText(parameter, actionContext, names) === when.value) return true;
  const current = getToolStateValueAtPath(parameter, actionContext.job.state);
  const text = pythonText(current);
  // Old wrappers spell booleans as in Python (`True`), newer ones as in XML (`true`).
  return text === when.value || (typeof current === 'boolean' && String(current) === when.value?.toLowerCase());
}

function optionValue(
  option: ActionOption,
  actionContext: ToolOutputActionContext,
  names: () => Map<string, PyValue>,
): string | undefined {
  const { source } = option;
  const { tables } = actionContext.context;
  const lookup = (name: string, attribute?: string) =>
    (attribute ? undefined : booleanText(name, actionContext, names)) ?? namedValue(name, attribute, actionContext);
  let rows: OutputActionOptionRows;
  if (source.from === 'table') rows = tables?.table(source.name)?.rows ?? [];
  else if (source.from === 'file') rows = tables?.file?.(source.name, source.separator) ?? [];
  else {
    const value = lookup(source.name, source.attribute);
    rows = value === undefined ? [] : [[value]];
  }
  for (const filter of option.filters) rows = filter(rows, lookup);
  return rows.at(option.offset)?.at(option.column);
}

/** Returns a boolean parameter's `truevalue` or `falsevalue`, as templates see it. Undefined for other types. */
function booleanText(
  path: string,
  { job }: ToolOutputActionContext,
  names: () => Map<string, PyValue>,
): string | undefined {
  if (typeof getToolStateValueAtPath(path, job.state) !== 'boolean') return undefined;
  const [first = '', ...rest] = path.split(/[.|]/);
  let value = names().get(first);
  for (const key of rest) value = value instanceof PyDict ? value.get(key) : undefined;
  return value === undefined ? undefined : str(value);
}

/** Returns a parameter's value as text, or an attribute of its dataset. */
function namedValue(
  name: string,
  attribute: string | undefined,
  actionContext: ToolOutputActionContext,
): string | undefined {
  const current = getToolStateValueAtPath(name, actionContext.job.state);
  const { value, left } = descend(current, attribute === undefined ? [] : attribute.split('.'));
  if (left.length === 0) return value === undefined || value === null ? undefined : pythonText(value);
  // A path such as `forward.ext` names an attribute of a collection element.
  const [first = '', ...rest] = left;
  const element = rest.length > 0 ? elementNamed(value, first, actionContext) : undefined;
  if (element) return attributeOf(element, rest.join('.'), actionContext);
  const dataset = datasetOf(value, actionContext);
  return dataset && attributeOf(dataset, left.join('.'), actionContext);
}

/**
 * Follows a path into conditionals and repeats, as in `first.input.ext`. `left` is the remainder: a dataset attribute.
 */
function descend(
  current: JsonValue | undefined,
  path: readonly string[],
): { value: JsonValue | undefined; left: string[] } {
  let value = current;
  let at = 0;
  for (; at < path.length; at++) {
    const key = path[at] ?? '';
    if (Array.isArray(value) && (key === 'first' || /^\d+$/.test(key)))
      value = value[key === 'first' ? 0 : Number(key)];
    else if (isObject(value) && !('references' in parseDataReferences(value)) && Object.hasOwn(value, key))
      value = value[key];
    else break;
  }
  return { value, left: path.slice(at) };
}

function attributeOf(
  dataset: ToolInputDataset,
  attribute: string,
  actionContext: ToolOutputActionContext,
): string | undefined {
  if (attribute === 'dbkey' || attribute === 'metadata.dbkey') return getEffectiveGenomeBuild(dataset);
  const value = new TemplateInputDataset(dataset, '', undefined, actionContext.accepts, (text) => text);
  const direct = attribute.startsWith('metadata.') ? undefined : value.attribute(attribute);
  if (direct !== undefined && direct !== null) return String(direct);
  const metadata = getEffectiveMetadatum(dataset, attribute.replace(/^metadata\./, ''));
  return metadata === undefined ? undefined : pythonText(metadata);
}

/** Returns the value in a tool state at a path such as `a|b_0|c` or `a.b_0.c`. */
export function getToolStateValueAtPath(path: string, state: JsonObject): JsonValue | undefined {
  return followToolStatePath(state, path.split(/[.|]/));
}

/** Returns a parameter's first dataset, looking inside collections too. */
function datasetNamed(name: string, actionContext: ToolOutputActionContext): ToolInputDataset | undefined {
  return datasetOf(getToolStateValueAtPath(name, actionContext.job.state), actionContext);
}

function datasetOf(current: JsonValue | undefined, { context }: ToolOutputActionContext): ToolInputDataset | undefined {
  return isObject(current) || Array.isArray(current) ? resolveParameterDatasets(current, context)[0] : undefined;
}

function elementNamed(
  current: JsonValue | undefined,
  identifier: string,
  { context }: ToolOutputActionContext,
): ToolInputDataset | undefined {
  const read = isObject(current) ? parseDataReferences(current) : undefined;
  const [reference] = read && 'references' in read ? read.references : [];
  const elements = (reference && resolveCollectionReference(reference, context)?.elements) ?? [];
  return elements.find((element) => element.identifier === identifier)?.dataset;
}

function pythonText(value: JsonValue | undefined): string {
  if (typeof value === 'boolean') return value ? 'True' : 'False';
  if (value === null || value === undefined) return 'None';
  if (Array.isArray(value)) return value.map(pythonText).join(',');
  return typeof value === 'object' ? JSON.stringify(value) : String(value);
}

const LISTS = new Set(['column_names', 'column_types']);

function parseMetadataValue(name: string, value: string): JsonValue {
  if (LISTS.has(name)) return value.split(',').map((one) => one.trim());
  return /^\d{1,15}$/.test(value) && (name === 'columns' || name.endsWith('Col')) ? Number(value) : value;
}
