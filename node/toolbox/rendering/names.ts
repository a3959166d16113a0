/** A job's state → the names that its templates and filters see. */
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
  /** `command`: sanitized, datasets are paths. `label`: names as the user wrote them. `filter`: bare Python values. */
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
  // An output's filter is Python of Galaxy's own, which knows the whole paths only.
  if (options.purpose !== 'filter') addShortNames(names, tool.inputs, job.state);
  const [first] = datasetsOf(job, deps.context);
  const genomeBuild = first ? genomeBuildOf(first) : '?';
  names.set('tool', new ToolValue(tool));
  names.set('on_string', onString(job, deps.context));
  // A parameter of that name says the build where no dataset does, as in the data managers that fetch genomes.
  const isAsked = genomeBuild === '?' && tool.inputs.some(({ name }) => name === 'dbkey');
  if (!isAsked) names.set('dbkey', nameSanitize(genomeBuild));
  names.set('chromInfo', chromosomeLengths(genomeBuild, deps.context));
  names.set('__tool_directory__', dirname(tool.file));
  names.set('__tool_version__', nameSanitize(tool.version));
  names.set('__history_id__', deps.context.historyId);
  const user = new UserValue(deps.context.user);
  names.set('__user__', user);
  names.set('__user_email__', user.attribute('email'));
  names.set('__user_name__', user.attribute('username'));
  names.set('__user_id__', user.attribute('id'));
  // Where this Galaxy is reached is no business of a command line; the name exists because wrappers mention it.
  names.set('__galaxy_url__', '');
  return names;
}

/**
 * What stands in a conditional or a section is known by its last name too, and the datasets of a parameter that takes
 * several as `input1`, `input2`, …: older wrappers say nothing else. What has the name by right keeps it.
 */
function addShortNames(names: Map<string, Value>, inputs: readonly LoadedParameter[], state: JsonObject): void {
  const add = (name: string, value: Value) => {
    if (!names.has(name)) names.set(name, value);
  };
  const visit = (
    parameters: readonly LoadedParameter[],
    values: ReadonlyMap<string, Value>,
    held: JsonObject,
  ): void => {
    const groups: [LoadedParameter, Dict][] = [];
    for (const parameter of parameters) {
      const value = values.get(parameter.name);
      if (value === undefined) continue;
      // `$min` and `$range` are functions of Python's to a template that does not say where they stand.
      if (!isBuiltin(parameter.name)) add(parameter.name, value);
      if (value instanceof Dict) groups.push([parameter, value]);
      if (!(value instanceof DatasetsValue)) continue;
      for (const [index, one] of value.iterate().entries()) add(`${parameter.name}${index + 1}`, one);
    }
    for (const [group, value] of groups) {
      const inner = held[group.name];
      const below = isObject(inner) ? inner : {};
      const members = group.type === 'conditional' ? chosenInputs(group, below) : (group.inputs ?? []);
      const within = new Map(members.map(({ name }): [string, Value] => [name, value.get(name) ?? null]));
      visit(members, within, below);
    }
  };
  visit(inputs, new Map(names), state);
}

/** The file of a genome's chromosome lengths, as its line in the table of builds says. */
function chromosomeLengths(build: string, { tables, ownLengths }: ToolContext): string {
  const own = ownLengths?.(build);
  if (own !== undefined) return own;
  const table = tables?.table('__dbkeys__');
  const [value, path] = [table?.columns.get('value'), table?.columns.get('len_path')];
  if (!table || value === undefined || path === undefined) return '';
  return table.rows.find((row) => row[value] === build)?.[path] ?? '';
}

/** The datasets of a job in order, each once. */
export function datasetsOf(job: ExpandedJob, context: ToolContext): ToolDataset[] {
  const seen = new Map<string, ToolDataset>();
  for (const { kind, id } of Object.values(job.inputs).flat()) {
    const found =
      kind === 'dataset' ? [context.dataset(id)] : context.collection(id)?.elements.map(({ dataset }) => dataset);
    for (const dataset of found ?? []) if (dataset) seen.set(dataset.record.id, dataset);
  }
  return [...seen.values()];
}

/** `data 1`, `data 1 and data 2`, `data 1, data 2, and data 3`, `data 1, data 2, and others`. */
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

  private one(parameter: LoadedParameter, held: JsonValue): Value {
    switch (parameter.type) {
      case 'conditional': {
        const state = isObject(held) ? held : {};
        const current = typeof state.__current_case__ === 'number' ? state.__current_case__ : undefined;
        return new Dict([...this.group(chosenInputs(parameter, state), state), ['__current_case__', current ?? null]]);
      }
      case 'section':
        return new Dict(this.group(parameter.inputs ?? [], isObject(held) ? held : {}));
      case 'repeat':
        return (Array.isArray(held) ? held : []).map((instance, index) => {
          const state = isObject(instance) ? instance : {};
          return new Dict([...this.group(parameter.inputs ?? [], state), ['__index__', index]]);
        });
      case 'data':
      case 'hidden_data':
        return this.data(parameter, held);
      case 'data_collection':
        return this.collection(held);
      default:
        return this.options.purpose === 'filter' ? bare(parameter, held) : this.plain(parameter, held);
    }
  }

  private data(parameter: LoadedParameter, held: JsonValue): Value {
    const read = readReferences(held);
    const references = 'references' in read ? read.references : [];
    const values = references.flatMap(({ id, elementIdentifier }) => {
      const dataset = this.deps.context.dataset(id);
      return dataset ? [this.dataset(dataset, elementIdentifier)] : [];
    });
    if (parameter.multiple && (values.length > 0 || Array.isArray(held) || this.options.purpose === 'filter'))
      return new DatasetsValue(values);
    // In Galaxy a parameter that was left unset holds one None: templates ask for the text "None", or of each whether it is there.
    if (parameter.multiple) return new DatasetsValue([new NoDataset()]);
    return values[0] ?? (this.options.purpose === 'filter' ? null : new NoDataset());
  }

  /** `<conversion>`: an index that is there, or the dataset itself where it has the format already. */
  private converted({ conversions = [] }: LoadedParameter, value: Value): [string, Value][] {
    return conversions.map(({ name, formats }) => {
      if (!(value instanceof DatasetValue)) return [name, new NoDataset()];
      return [name, value.converted(formats) ?? new Unconverted(formats.join(', '))];
    });
  }

  private plain(parameter: LoadedParameter, held: JsonValue): ParameterValue {
    const { context } = this.deps;
    return new ParameterValue(parameter, held, optionSource(context, this.scope.copy()));
  }

  private dataset(dataset: ToolDataset, identifier: string | undefined): DatasetValue {
    const { inputPath } = this.options;
    const { accepts } = this.deps;
    return new DatasetValue(dataset, inputPath(dataset.record.id), identifier, accepts, this.clean, this.options);
  }

  private get clean() {
    return this.options.purpose === 'command' ? nameSanitize : noSanitize;
  }

  private collection(held: JsonValue): Value {
    const read = readReferences(held);
    const [reference] = 'references' in read ? read.references : [];
    const collection = reference && collectionOf(reference, this.deps.context);
    if (!collection) return this.options.purpose === 'filter' ? null : new NoCollection();
    const { name, hid, collectionType: type, sheet } = collection;
    const facts = { name, hid, type, sheet, identifier: reference?.elementIdentifier };
    return new CollectionValue(facts, this.elements(collection.tree ?? collection.elements, hid), this.clean);
  }

  private elements(elements: readonly ToolElement[], hid: number): CollectionElement[] {
    return elements.map((element) => {
      const { identifier } = element;
      if ('dataset' in element) return { identifier, value: this.dataset(element.dataset, identifier) };
      const facts = { name: identifier, hid, type: element.collectionType, identifier };
      return { identifier, value: new CollectionValue(facts, this.elements(element.elements, hid), this.clean) };
    });
  }
}

/** What an output's filter sees: no wrapping, no sanitizing, because no shell reads it. */
function bare(parameter: LoadedParameter, held: JsonValue): Value {
  if (Array.isArray(held)) return held.map((item) => String(item ?? ''));
  if (held === null || typeof held === 'object') return null;
  return parameter.type === 'float' ? new Float(floatOf(held)) : held;
}
