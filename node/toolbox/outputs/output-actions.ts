/**
 * `<actions>` of an output: a datatype, a build or other metadata that a wrapper gives it, often by what was chosen. All
 * of it follows from the parameters, so it is decided with the outputs, before the job runs.
 */

import type { JsonObject, JsonValue } from '../../../protocol/account/entry.js';
import { metadataOf } from '../../../protocol/account/records.js';
import { type RenderOptions, str, type Template } from '../cheetah/template.js';
import { Dict, type Value } from '../cheetah/values.js';
import { extensionOf, genomeBuildOf } from '../dataset-facts.js';
import { malformed, unsupported } from '../errors.js';
import { isObject, readReferences } from '../parameters/data-reference.js';
import { collectionOf, datasetsIn, within } from '../parameters/scope.js';
import { type Accepts, DatasetValue } from '../rendering/template-values.js';
import type { ExpandedJob, ToolContext, ToolDataset } from '../tool.js';
import { type Rendering, templateAt } from '../wrapper/source-template.js';
import { elements, type XmlElement } from '../wrapper/wrapper-xml.js';
import { type ActionFilter, parseActionFilter, type Rows } from './action-filters.js';

export type OutputAction =
  | {
      kind: 'set';
      what: 'metadata' | 'format';
      name: string;
      default: Template | undefined;
      option: ActionOption | undefined;
    }
  | { kind: 'case'; parameter: string; whens: ActionWhen[] };

interface ActionWhen {
  /** Undefined: a dataset's datatype decides. */
  value: string | undefined;
  datatype: string[] | undefined;
  actions: OutputAction[];
}

interface ActionOption {
  source:
    | { from: 'param'; name: string; attribute: string | undefined }
    | { from: 'table'; name: string }
    | { from: 'file'; name: string; separator: string };
  column: number;
  offset: number;
  filters: ActionFilter[];
}

export interface ActionFacts {
  job: ExpandedJob;
  context: ToolContext;
  accepts: Accepts;
  /** Bounds of templates in them. */
  bounds?: RenderOptions;
  /** The output with its datatype before the actions; a `<conditional>` may test it. */
  output?: { name: string; extension: string };
}

export interface ActionsResult {
  format: string | undefined;
  genomeBuild: string | undefined;
  metadata: JsonObject;
}

const DEPTH_MAX = 20;

export function parseActions(parent: XmlElement, rendering: Rendering, depth = 0): OutputAction[] {
  if (depth > DEPTH_MAX) throw malformed('<actions> are nested too deeply', parent);
  return elements(parent).map((child) => {
    if (child.name === 'action') return parseAction(child, rendering);
    if (child.name === 'conditional') return parseCase(child, rendering, depth);
    throw unsupported(`<${child.name}> in <actions>`, child);
  });
}

function parseAction(given: XmlElement, rendering: Rendering): OutputAction {
  const { type, name = '', default: otherwise } = given.attributes;
  if (type !== 'metadata' && type !== 'format') throw unsupported(`the action "${type ?? ''}"`, given);
  if (type === 'metadata' && name === '') throw malformed('an <action> on metadata without a name', given);
  const [option, more] = elements(given);
  if (more) throw malformed('an <action> with more than one <option>', more);
  if (option && option.name !== 'option') throw unsupported(`<${option.name}> in an <action>`, option);
  const place = { file: given.file, line: given.line };
  return {
    kind: 'set',
    what: type,
    name,
    default: otherwise === undefined ? undefined : templateAt(otherwise, place, rendering),
    option: option && option.attributes.type !== 'null_option' ? parseOption(option) : undefined,
  };
}

function parseCase(given: XmlElement, rendering: Rendering, depth: number): OutputAction {
  const { name } = given.attributes;
  if (!name) throw malformed('a <conditional> in <actions> without a name', given);
  const whens = elements(given).map((when): ActionWhen => {
    if (when.name !== 'when') throw unsupported(`<${when.name}> in a <conditional> of <actions>`, when);
    const { value, datatype_isinstance: datatype } = when.attributes;
    if (value === undefined && datatype === undefined) throw malformed('a <when> in <actions> without value', when);
    return {
      value,
      datatype: datatype?.split(',').map((one) => one.trim()),
      actions: parseActions(when, rendering, depth + 1),
    };
  });
  return { kind: 'case', parameter: name, whens };
}

function parseOption(given: XmlElement): ActionOption {
  const { type, name = '', param_attribute: attribute, column, offset } = given.attributes;
  const numbers = { column: Number(column ?? 0), offset: Number(offset ?? -1) };
  if (!Number.isInteger(numbers.column) || !Number.isInteger(numbers.offset)) {
    throw malformed('column and offset of an <option> are whole numbers', given);
  }
  const filters = elements(given).map(parseActionFilter);
  switch (type) {
    case 'from_param':
      return { source: { from: 'param', name, attribute }, ...numbers, filters };
    case 'from_file':
      return { source: { from: 'file', name, separator: given.attributes.separator ?? '\t' }, ...numbers, filters };
    case 'from_data_table':
      return { source: { from: 'table', name }, ...numbers, filters };
    default:
      throw unsupported(`<option type="${type ?? ''}"> in an <action>`, given);
  }
}

/** In order: a later action overrides an earlier one. `names`: what defaults, which are templates, may say. */
export function runActions(
  actions: readonly OutputAction[],
  facts: ActionFacts,
  names: () => Map<string, Value>,
  into: ActionsResult = { format: undefined, genomeBuild: undefined, metadata: {} },
): ActionsResult {
  for (const action of actions) {
    if (action.kind === 'case') {
      // Every case that fits applies: a dataset is an instance of several datatypes.
      for (const when of action.whens) {
        if (fits(when, action.parameter, facts, names, into.format)) runActions(when.actions, facts, names, into);
      }
      continue;
    }
    const value =
      (action.option && optionValue(action.option, facts, names)) ?? action.default?.render(names(), facts.bounds);
    if (value === undefined || value === '') continue;
    if (action.what === 'format') into.format = value;
    else if (action.name === 'dbkey') into.genomeBuild = value;
    else into.metadata[action.name] = typed(action.name, value);
  }
  return into;
}

function fits(
  when: ActionWhen,
  parameter: string,
  facts: ActionFacts,
  names: () => Map<string, Value>,
  format: string | undefined,
): boolean {
  if (when.datatype !== undefined) {
    if (parameter === facts.output?.name) return facts.accepts(when.datatype, format ?? facts.output.extension);
    const dataset = datasetNamed(parameter, facts);
    return dataset !== undefined && facts.accepts(when.datatype, extensionOf(dataset));
  }
  if (booleanText(parameter, facts, names) === when.value) return true;
  const held = stateAt(parameter, facts.job.state);
  const text = pythonText(held);
  // Old wrappers write a truth value as Python prints it, newer ones as XML does.
  return text === when.value || (typeof held === 'boolean' && String(held) === when.value?.toLowerCase());
}

function optionValue(option: ActionOption, facts: ActionFacts, names: () => Map<string, Value>): string | undefined {
  const { source } = option;
  const { tables } = facts.context;
  const lookup = (name: string, attribute?: string) =>
    (attribute ? undefined : booleanText(name, facts, names)) ?? namedValue(name, attribute, facts);
  let rows: Rows;
  if (source.from === 'table') rows = tables?.table(source.name)?.rows ?? [];
  else if (source.from === 'file') rows = tables?.file?.(source.name, source.separator) ?? [];
  else {
    const value = lookup(source.name, source.attribute);
    rows = value === undefined ? [] : [[value]];
  }
  for (const filter of option.filters) rows = filter(rows, lookup);
  return rows.at(option.offset)?.at(option.column);
}

/** Actions see a boolean as templates do: as its `truevalue` or `falsevalue`. */
function booleanText(path: string, { job }: ActionFacts, names: () => Map<string, Value>): string | undefined {
  if (typeof stateAt(path, job.state) !== 'boolean') return undefined;
  const [first = '', ...rest] = path.split(/[.|]/);
  let value = names().get(first);
  for (const key of rest) value = value instanceof Dict ? value.get(key) : undefined;
  return value === undefined ? undefined : str(value);
}

/** A parameter's text, or an attribute of the dataset that it names. */
function namedValue(name: string, attribute: string | undefined, facts: ActionFacts): string | undefined {
  const held = stateAt(name, facts.job.state);
  const { value, left } = below(held, attribute === undefined ? [] : attribute.split('.'));
  if (left.length === 0) return value === undefined || value === null ? undefined : pythonText(value);
  // `forward.ext`: of an element of a collection.
  const [first = '', ...rest] = left;
  const element = rest.length > 0 ? elementNamed(value, first, facts) : undefined;
  if (element) return attributeOf(element, rest.join('.'), facts);
  const dataset = datasetOf(value, facts);
  return dataset && attributeOf(dataset, left.join('.'), facts);
}

/** Into groups: `choice` of a conditional, `first.input.ext` of a repeat. What is left is asked of a dataset. */
function below(held: JsonValue | undefined, path: readonly string[]): { value: JsonValue | undefined; left: string[] } {
  let value = held;
  let at = 0;
  for (; at < path.length; at++) {
    const key = path[at] ?? '';
    if (Array.isArray(value) && (key === 'first' || /^\d+$/.test(key)))
      value = value[key === 'first' ? 0 : Number(key)];
    else if (isObject(value) && !('references' in readReferences(value)) && Object.hasOwn(value, key))
      value = value[key];
    else break;
  }
  return { value, left: path.slice(at) };
}

function attributeOf(dataset: ToolDataset, attribute: string, facts: ActionFacts): string | undefined {
  if (attribute === 'dbkey' || attribute === 'metadata.dbkey') return genomeBuildOf(dataset);
  const value = new DatasetValue(dataset, '', undefined, facts.accepts, (text) => text);
  const direct = attribute.startsWith('metadata.') ? undefined : value.attribute(attribute);
  if (direct !== undefined && direct !== null) return String(direct);
  const metadata = metadataOf(dataset.content, dataset.record)[attribute.replace(/^metadata\./, '')];
  return metadata === undefined ? undefined : pythonText(metadata);
}

/** `a|b_0|c`, as the form has it, or `a.b_0.c`. */
export function stateAt(path: string, state: JsonObject): JsonValue | undefined {
  return within(state, path.split(/[.|]/));
}

/** The first that the parameter holds, be it in a collection. */
function datasetNamed(name: string, facts: ActionFacts): ToolDataset | undefined {
  return datasetOf(stateAt(name, facts.job.state), facts);
}

function datasetOf(held: JsonValue | undefined, { context }: ActionFacts): ToolDataset | undefined {
  return isObject(held) || Array.isArray(held) ? datasetsIn(held, context)[0] : undefined;
}

function elementNamed(
  held: JsonValue | undefined,
  identifier: string,
  { context }: ActionFacts,
): ToolDataset | undefined {
  const read = isObject(held) ? readReferences(held) : undefined;
  const [reference] = read && 'references' in read ? read.references : [];
  const elements = (reference && collectionOf(reference, context)?.elements) ?? [];
  return elements.find((element) => element.identifier === identifier)?.dataset;
}

function pythonText(value: JsonValue | undefined): string {
  if (typeof value === 'boolean') return value ? 'True' : 'False';
  if (value === null || value === undefined) return 'None';
  if (Array.isArray(value)) return value.map(pythonText).join(',');
  return typeof value === 'object' ? JSON.stringify(value) : String(value);
}

const LISTS = new Set(['column_names', 'column_types']);

function typed(name: string, value: string): JsonValue {
  if (LISTS.has(name)) return value.split(',').map((one) => one.trim());
  return /^\d{1,15}$/.test(value) && (name === 'columns' || name.endsWith('Col')) ? Number(value) : value;
}
