/** Builds the variables that a job's templates and output filters see, from its tool state. */
import { dirname } from 'node:path';
import type { JsonObject, JsonValue } from '../../../protocol/account/entry.js';
import { isBuiltin } from '../cheetah/template.js';
import { Dict, Float, type Value } from '../cheetah/values.js';
import { genomeBuildOf } from '../dataset-facts.js';
import type { LoadedParameter, LoadedTool } from '../loaded.js';
import { isObject, readReferences } from '../parameters/data-reference.js';
import { optionSource } from '../parameters/dynamic-options.js';
import { floatOf } from '../parameters/python-number.js';
import { nameSanitize, noSanitize } from '../parameters/sanitizer.js';
import { collectionOf, Scope } from '../parameters/scope.js';
import { chosenInputs } from '../parameters/state-map.js';
import type { ExpandedJob, ToolContext, ToolDataset, ToolElement } from '../tool.js';
import { type CollectionElement, CollectionValue, DatasetsValue, NoCollection } from './collection-value.js';
import { ParameterValue } from './parameter-text.js';
import {
  type Accepts,
  type DatasetFiles,
  DatasetValue,
  NoDataset,
  ToolValue,
  Unconverted,
  UserValue,
} from './template-values.js';

export interface NamesOptions extends DatasetFiles {
  /**
   * What is rendered. `command`: sanitised text, datasets as paths. `label`: unsanitised names. `filter`: raw Python
   * values.
   */
  purpose: 'command' | 'label' | 'filter';
  inputPath(dataset: string): string;
}

export interface NamesDeps {
  context: ToolContext;
  accepts: Accepts;
}

export function namesOf(
  tool: LoadedTool,
  job: ExpandedJob,
  deps: NamesDeps,
  options: NamesOptions,
): Map<string, Value> {
  const builder = new Builder(deps, options);
  const names = new Map<string, Value>(builder.group(tool.inputs, job.state));
  // Galaxy evaluates output filters as plain Python, where nested parameters need their full path.
  if (options.purpose !== 'filter') addShortNames(names, tool.inputs, job.state);
  const [first] = datasetsOf(job, deps.context);
  const genomeBuild = first ? genomeBuildOf(first) : '?';
  names.set('tool', new ToolValue(tool));
  names.set('on_string', onString(job, deps.context));
  // If no input has a genome build, a parameter named `dbkey` supplies it, as in data managers that fetch genomes.
  const hasDbkeyParameter = genomeBuild === '?' && tool.inputs.some(({ name }) => name === 'dbkey');
  if (!hasDbkeyParameter) names.set('dbkey', nameSanitize(genomeBuild));
  names.set('chromInfo', chromosomeLengths(genomeBuild, deps.context));
  names.set('__tool_directory__', dirname(tool.file));
  names.set('__tool_version__', nameSanitize(tool.version));
  names.set('__history_id__', deps.context.historyId);
  const user = new UserValue(deps.context.user);
  names.set('__user__', user);
  names.set('__user_email__', user.attribute('email'));
  names.set('__user_name__', user.attribute('username'));
  names.set('__user_id__', user.attribute('id'));
  // Jobs are not given the node's URL; the variable is defined only because wrappers refer to it.
  names.set('__galaxy_url__', '');
  return names;
}

/**
 * Adds the aliases that older wrappers rely on: nested parameters by their last name, and multiple datasets as
 * `input1`, `input2`, … Existing variables are never overwritten.
 */
function addShortNames(names: Map<string, Value>, inputs: readonly LoadedParameter[], state: JsonObject): void {
  const add = (name: string, value: Value) => {
    if (!names.has(name)) names.set(name, value);
  };
  const visit = (
    parameters: readonly LoadedParameter[],
    values: ReadonlyMap<string, Value>,
    stored: JsonObject,
  ): void => {
    const groups: [LoadedParameter, Dict][] = [];
    for (const parameter of parameters) {
      const value = values.get(parameter.name);
      if (value === undefined) continue;
      // An alias must not hide a Python built-in such as `$min` or `$range`.
      if (!isBuiltin(parameter.name)) add(parameter.name, value);
      if (value instanceof Dict) groups.push([parameter, value]);
      if (!(value instanceof DatasetsValue)) continue;
      for (const [index, one] of value.iterate().entries()) add(`${parameter.name}${index + 1}`, one);
    }
    for (const [group, value] of groups) {
      const inner = stored[group.name];
      const below = isObject(inner) ? inner : {};
      const members = group.type === 'conditional' ? chosenInputs(group, below) : (group.inputs ?? []);
      const within = new Map(members.map(({ name }): [string, Value] => [name, value.get(name) ?? null]));
      visit(members, within, below);
    }
  };
  visit(inputs, new Map(names), state);
}

/** Returns the path of a build's chromosome lengths file, from the user's custom builds or `__dbkeys__`, or ''. */
function chromosomeLengths(build: string, { tables, ownLengths }: ToolContext): string {
  const own = ownLengths?.(build);
  if (own !== undefined) return own;
  const table = tables?.table('__dbkeys__');
  const [value, path] = [table?.columns.get('value'), table?.columns.get('len_path')];
  if (!table || value === undefined || path === undefined) return '';
  return table.rows.find((row) => row[value] === build)?.[path] ?? '';
}

/** Lists a job's input datasets in order, without duplicates. */
export function datasetsOf(job: ExpandedJob, context: ToolContext): ToolDataset[] {
  const seen = new Map<string, ToolDataset>();
  for (const { kind, id } of Object.values(job.inputs).flat()) {
    const found =
      kind === 'dataset' ? [context.dataset(id)] : context.collection(id)?.elements.map(({ dataset }) => dataset);
    for (const dataset of found ?? []) if (dataset) seen.set(dataset.record.id, dataset);
  }
  return [...seen.values()];
}

/** Builds Galaxy's `on_string` for output labels: `data 1`, `data 1 and data 2`, `data 1, data 2, and others`. */
export function onString(job: ExpandedJob, context: ToolContext): string {
  const names = new Set<string>();
  for (const { kind, id } of Object.values(job.inputs).flat()) {
    const hid = kind === 'dataset' ? context.dataset(id)?.hid : context.collection(id)?.hid;
    if (hid !== undefined) names.add(`${kind === 'dataset' ? 'data' : 'collection'} ${hid}`);
  }
  const [first = '', second = '', third = ''] = names;
  if (names.size <= 1) return first;
  if (names.size === 2) return `${first} and ${second}`;
  return `${first}, ${second}, and ${names.size === 3 ? third : 'others'}`;
}

class Builder {
  private readonly scope = new Scope();

  constructor(
    private readonly deps: NamesDeps,
    private readonly options: NamesOptions,
  ) {}

  group(parameters: readonly LoadedParameter[], state: JsonObject): [string, Value][] {
    this.scope.enter(state);
    const names = parameters.flatMap((parameter): [string, Value][] => {
      const value = this.one(parameter, state[parameter.name] ?? null);
      return [[parameter.name, value], ...this.converted(parameter, value)];
    });
    this.scope.leave();
    return names;
  }

  private one(parameter: LoadedParameter, stored: JsonValue): Value {
    switch (parameter.type) {
      case 'conditional': {
        const state = isObject(stored) ? stored : {};
        const current = typeof state.__current_case__ === 'number' ? state.__current_case__ : undefined;
        return new Dict([...this.group(chosenInputs(parameter, state), state), ['__current_case__', current ?? null]]);
      }
      case 'section':
        return new Dict(this.group(parameter.inputs ?? [], isObject(stored) ? stored : {}));
      case 'repeat':
        return (Array.isArray(stored) ? stored : []).map((instance, index) => {
          const state = isObject(instance) ? instance : {};
          return new Dict([...this.group(parameter.inputs ?? [], state), ['__index__', index]]);
        });
      case 'data':
      case 'hidden_data':
        return this.data(parameter, stored);
      case 'data_collection':
        return this.collection(stored);
      default:
        return this.options.purpose === 'filter' ? bare(parameter, stored) : this.plain(parameter, stored);
    }
  }

  private data(parameter: LoadedParameter, stored: JsonValue): Value {
    const read = readReferences(stored);
    const references = 'references' in read ? read.references : [];
    const values = references.flatMap(({ id, elementIdentifier }) => {
      const dataset = this.deps.context.dataset(id);
      return dataset ? [this.dataset(dataset, elementIdentifier)] : [];
    });
    if (parameter.multiple && (values.length > 0 || Array.isArray(stored) || this.options.purpose === 'filter'))
      return new DatasetsValue(values);
    // In Galaxy, an unset multiple-dataset parameter holds one None; templates compare it with "None" or test each
    // item.
    if (parameter.multiple) return new DatasetsValue([new NoDataset()]);
    return values[0] ?? (this.options.purpose === 'filter' ? null : new NoDataset());
  }

  /**
   * Builds the variables for `<conversion>` elements: an existing index, or the dataset itself if it has the target
   * datatype.
   */
  private converted({ conversions = [] }: LoadedParameter, value: Value): [string, Value][] {
    return conversions.map(({ name, formats }) => {
      if (!(value instanceof DatasetValue)) return [name, new NoDataset()];
      return [name, value.converted(formats) ?? new Unconverted(formats.join(', '))];
    });
  }

  private plain(parameter: LoadedParameter, stored: JsonValue): ParameterValue {
    const { context } = this.deps;
    return new ParameterValue(parameter, stored, optionSource(context, this.scope.copy()));
  }

  private dataset(dataset: ToolDataset, identifier: string | undefined): DatasetValue {
    const { inputPath } = this.options;
    const { accepts } = this.deps;
    return new DatasetValue(dataset, inputPath(dataset.record.id), identifier, accepts, this.clean, this.options);
  }

  private get clean() {
    return this.options.purpose === 'command' ? nameSanitize : noSanitize;
  }

  private collection(stored: JsonValue): Value {
    const read = readReferences(stored);
    const [reference] = 'references' in read ? read.references : [];
    const collection = reference && collectionOf(reference, this.deps.context);
    if (!collection) return this.options.purpose === 'filter' ? null : new NoCollection();
    const { name, hid, collectionType: type, sheet } = collection;
    const info = { name, hid, type, sheet, identifier: reference?.elementIdentifier };
    return new CollectionValue(info, this.elements(collection.tree ?? collection.elements, hid), this.clean);
  }

  private elements(elements: readonly ToolElement[], hid: number): CollectionElement[] {
    return elements.map((element) => {
      const { identifier } = element;
      if ('dataset' in element) return { identifier, value: this.dataset(element.dataset, identifier) };
      const info = { name: identifier, hid, type: element.collectionType, identifier };
      return { identifier, value: new CollectionValue(info, this.elements(element.elements, hid), this.clean) };
    });
  }
}

/** Returns a parameter's raw value for output filters. It needs no sanitising, because no shell reads it. */
function bare(parameter: LoadedParameter, stored: JsonValue): Value {
  if (Array.isArray(stored)) return stored.map((item) => String(item ?? ''));
  if (stored === null || typeof stored === 'object') return null;
  return parameter.type === 'float' ? new Float(floatOf(stored)) : stored;
}
