/**
 * This folder parses tool parameters, validates their values and builds their forms and schemas. This file expands a
 * request's inputs into one complete state per job. It accepts Galaxy's flat (`queries_0|input2`) and nested formats,
 * also mixed. Batches and mapped-over collections yield several jobs (map-over.ts).
 */

import type { JsonObject, JsonValue } from '../../../protocol/account/entry.js';
import type { PythonInterpreterStepBudget } from '../cheetah/pattern.js';
import { type FindConverter, NO_CONVERTERS } from '../conversions.js';
import type { LoadedToolParameter } from '../loaded.js';
import type {
  ExpandedJobParameters,
  ToolParameterDataLookup,
  ToolRequestExpansion,
  ToolRequestExpansionOptions,
} from '../tool.js';
import { getAcceptedCollectionTypes, lacksUnpairedLevel } from './collection-type.js';
import { countColumns } from './column-choices.js';
import {
  type DataInputReference,
  isObject,
  parseDataReferences,
  serializeDataReference,
  tryParseToolParameterJson,
} from './data-reference.js';
import { type ToolInputDatasetLookupResult, validateInputDataset } from './dataset-check.js';
import { createDynamicOptionsContext } from './dynamic-options.js';
import { decodeJsonParameterGroup, findGroupShapeProblem } from './group-values.js';
import {
  type BatchInputDimension,
  combineBatchInputs,
  getBatchInputDimension,
  JOBS_PER_EXPANSION,
} from './map-over.js';
import { checkParameterValue, quoteValueForMessage } from './parameter-value.js';
import {
  createToolRequestInterpreterBudget,
  resolveCollectionReference,
  resolveParameterDatasets,
  ToolParameterScope,
} from './scope.js';

/** A repeat can have an entry for each element of a collection. */
const REPEATS_MAX = 10_000;
/**
 * Maximum number of parameter values across the jobs that are expanded at once. It allows that many jobs of a tool with
 * 250 parameters (more than any wrapper has), which takes a few hundred milliseconds.
 */
const VALUES_MAX = 250_000;

/** The submitted values of one parameter group, either nested in an object or flat under a key prefix. */
export interface SubmittedToolParameterValues {
  nested: JsonObject | undefined;
  flat: JsonObject;
  /** All group prefixes that occur in the flat keys, such as `queries_0|`. */
  groups: ReadonlySet<string>;
  /** The highest number that those prefixes give each repeat's path, such as `queries`. */
  lastEntries: ReadonlyMap<string, number>;
  prefix: string;
}

const DEPTH_MAX = 100;

/** Wraps a request's inputs for lookup, indexing the group prefixes of its flat keys. */
export function indexSubmittedInputs(inputs: JsonObject): SubmittedToolParameterValues {
  const groups = new Set<string>();
  for (const key of Object.keys(inputs)) {
    let depth = 0;
    for (let at = key.indexOf('|'); at >= 0 && depth < DEPTH_MAX; at = key.indexOf('|', at + 1)) {
      groups.add(key.slice(0, at + 1));
      depth += 1;
    }
  }
  const lastEntries = new Map<string, number>();
  for (const group of groups) {
    const [, number] = /_(\d{1,9})\|$/.exec(group.slice(-11)) ?? [];
    if (number === undefined) continue;
    const repeat = group.slice(0, -number.length - 2);
    lastEntries.set(repeat, Math.max(Number(number), lastEntries.get(repeat) ?? 0));
  }
  return { nested: undefined, flat: inputs, groups, lastEntries, prefix: '' };
}

/** Returns the submitted value of a parameter, nested or flat, or undefined if there is none. */
export function getSubmittedValue(given: SubmittedToolParameterValues, name: string): JsonValue | undefined {
  if (given.nested && Object.hasOwn(given.nested, name)) return given.nested[name];
  const key = given.prefix + name;
  return Object.hasOwn(given.flat, key) ? given.flat[key] : undefined;
}

/** Returns the submitted values of a conditional, a section or one repeat instance. */
export function getSubmittedNestedParameters(
  given: SubmittedToolParameterValues,
  name: string,
  raw: JsonValue | undefined,
): SubmittedToolParameterValues {
  const nested = typeof raw === 'string' ? tryParseToolParameterJson(raw) : raw;
  return { ...given, nested: isObject(nested) ? nested : undefined, prefix: `${given.prefix}${name}|` };
}

/** Returns a repeat's instances up to the last submitted one, nested or flat, or undefined if there are none. */
export function getSubmittedRepeats(
  given: SubmittedToolParameterValues,
  name: string,
): SubmittedToolParameterValues[] | undefined {
  const raw = decodeJsonParameterGroup(getSubmittedValue(given, name));
  const listed = Array.isArray(raw) ? raw : undefined;
  const last = given.lastEntries.get(given.prefix + name);
  if (listed === undefined && last === undefined) return undefined;
  const length = Math.min(Math.max(listed?.length ?? 0, (last ?? -1) + 1), REPEATS_MAX + 1);
  return Array.from({ length }, (_, index) => getSubmittedNestedParameters(given, `${name}_${index}`, listed?.[index]));
}

/** Returns the default number of instances of a repeat. */
export function getDefaultRepeatCount({ min = 0, attributes }: LoadedToolParameter): number {
  return Math.max(min, Number(attributes.default ?? 0) || 0);
}

/** Returns the submitted instances of a repeat, or else the default number of empty ones. */
export function getRepeatInstances(
  given: SubmittedToolParameterValues,
  parameter: LoadedToolParameter,
): SubmittedToolParameterValues[] {
  const count = Math.min(getDefaultRepeatCount(parameter), REPEATS_MAX + 1);
  const blank = (index: number) => getSubmittedNestedParameters(given, `${parameter.name}_${index}`, undefined);
  return getSubmittedRepeats(given, parameter.name) ?? Array.from({ length: count }, (_, index) => blank(index));
}

/** Returns the numbers of the instances that exist only because a later one was submitted. */
export function listRepeatGaps(
  instances: readonly SubmittedToolParameterValues[],
  parameter: LoadedToolParameter,
): number[] {
  const defaults = getDefaultRepeatCount(parameter);
  return instances.flatMap(({ nested, groups, prefix }, index) =>
    index < defaults || nested || groups.has(prefix) ? [] : [index],
  );
}

/** Returns the index of the `<when>` that matches the conditional's test value, or undefined. */
export function findActiveCaseIndex(conditional: LoadedToolParameter, value: JsonValue): number | undefined {
  const test = conditional.test;
  const texts = [String(value ?? (test?.type === 'boolean' ? false : ''))];
  if (test?.type === 'boolean')
    texts.push((value === true ? test.attributes.truevalue : test.attributes.falsevalue) ?? '');
  const index = (conditional.cases ?? []).findIndex((one) => texts.includes(one.value));
  return index < 0 ? undefined : index;
}

export function expandToolRequest(
  parameters: readonly LoadedToolParameter[],
  inputs: JsonObject,
  context: ToolParameterDataLookup,
  converterFor: FindConverter = NO_CONVERTERS,
  {
    effort = createToolRequestInterpreterBudget(),
    keepsInvalid = false,
    firstJob,
    isWorkflowStep = false,
  }: ToolRequestExpansionOptions = {},
): ToolRequestExpansion {
  const given = indexSubmittedInputs(inputs);
  const request: RequestContext = { context, effort, converterFor, isWorkflowStep };
  const axes: BatchInputDimension[] = [];
  const first = new Resolver(request, (path, parameter, raw) => {
    const axis = getBatchInputDimension(path, parameter, raw, context);
    if (!axis) return raw;
    axes.push(axis);
    return axis.values[0];
  });
  const state = first.group(parameters, given, '');
  if (first.values > VALUES_MAX) return tooMany(first.last, 1, first.values);
  for (const { path, values, shape } of axes) {
    if (values.length > 0) continue;
    if (shape) delete first.errors[path];
    else first.errors[path] = 'Select at least one input for the batch.';
  }
  if (Object.keys(first.errors).length > 0) {
    return { jobs: keepsInvalid ? [{ state, inputs: first.inputs }] : [], errors: first.errors };
  }
  if (axes.length === 0) return { jobs: [{ state, inputs: first.inputs, ...first.labels }], errors: {} };
  const combined = combineBatchInputs(axes);
  if ('wrong' in combined) return { jobs: [], errors: { [combined.path]: combined.wrong } };
  const { mapOver } = combined;
  const nextJob = firstJob === undefined ? combined.chosen.length : firstJob + JOBS_PER_EXPANSION;
  const chosen = combined.chosen.slice(firstJob, nextJob);
  if (mapOver && chosen.length === 0)
    return { jobs: [], errors: {}, mapOver, pattern: { state, inputs: first.inputs } };
  // Estimate the total from the first job, to fail early. `resolveAll` counts exactly, since cases may differ by job.
  if (first.values * chosen.length > VALUES_MAX) {
    return tooMany(axes[0]?.path ?? first.last, chosen.length, first.values);
  }
  const expansion = resolveAll(parameters, given, request, chosen);
  if (nextJob < combined.chosen.length) expansion.nextJob = nextJob;
  return mapOver && expansion.jobs.length > 0 ? { ...expansion, mapOver } : expansion;
}

function tooMany(path: string, jobs: number, values: number): ToolRequestExpansion {
  const requested = jobs === 1 ? `more than ${VALUES_MAX} values` : `${jobs} jobs of ${values} values each`;
  return {
    jobs: [],
    errors: {
      [path]: `A request can have at most ${VALUES_MAX} parameter values across all its jobs; this one has ${requested}. Split it into smaller requests.`,
    },
  };
}

function resolveAll(
  parameters: readonly LoadedToolParameter[],
  given: SubmittedToolParameterValues,
  request: RequestContext,
  combinations: readonly ReadonlyMap<string, JsonValue>[],
): ToolRequestExpansion {
  const jobs: ExpandedJobParameters[] = [];
  const errors: Record<string, string> = {};
  let values = 0;
  for (const chosen of combinations) {
    const resolver = new Resolver(request, (path, _parameter, raw) => (chosen.has(path) ? chosen.get(path) : raw));
    jobs.push({ state: resolver.group(parameters, given, ''), inputs: resolver.inputs, ...resolver.labels });
    Object.assign(errors, resolver.errors);
    values += resolver.values;
    if (values > VALUES_MAX) return tooMany(resolver.last, 1, values);
  }
  return Object.keys(errors).length > 0 ? { jobs: [], errors } : { jobs, errors };
}

/** The context shared by all jobs of a request. */
interface RequestContext {
  context: ToolParameterDataLookup;
  effort: PythonInterpreterStepBudget;
  converterFor: FindConverter;
  isWorkflowStep: boolean;
}

type ValuePicker = (path: string, parameter: LoadedToolParameter, raw: JsonValue | undefined) => JsonValue | undefined;

/** Resolves and validates the parameters of one job. */
class Resolver {
  readonly errors: Record<string, string> = {};
  readonly inputs: ExpandedJobParameters['inputs'] = {};
  readonly labels: Pick<ExpandedJobParameters, 'collectionTags'> = {};
  /** Number of values resolved so far, counting each dataset separately. `last` is the path of the latest one. */
  values = 0;
  last = '';
  private readonly context: ToolParameterDataLookup;

  constructor(
    private readonly request: RequestContext,
    private readonly pick: ValuePicker,
    private readonly scope = new ToolParameterScope(request.effort),
  ) {
    this.context = request.context;
  }

  group(parameters: readonly LoadedToolParameter[], given: SubmittedToolParameterValues, prefix: string): JsonObject {
    const state: JsonObject = {};
    this.scope.enter(state, (name) => getSubmittedValue(given, name));
    for (const parameter of parameters) this.one(parameter, given, prefix, state);
    this.scope.leave();
    return state;
  }

  private one(
    parameter: LoadedToolParameter,
    given: SubmittedToolParameterValues,
    prefix: string,
    state: JsonObject,
  ): void {
    const { name } = parameter;
    const path = prefix + name;
    // Stop once the value limit is exceeded; the request will be rejected.
    if (this.values > VALUES_MAX) return;
    this.values += 1;
    this.last = path;
    const misshapen = findGroupShapeProblem(parameter, getSubmittedValue(given, name), path);
    if (misshapen !== undefined) this.errors[path] = misshapen;
    switch (parameter.type) {
      case 'conditional':
        state[name] = this.conditional(
          parameter,
          getSubmittedNestedParameters(given, name, getSubmittedValue(given, name)),
          path,
        );
        return;
      case 'section':
        state[name] = this.group(
          parameter.inputs ?? [],
          getSubmittedNestedParameters(given, name, getSubmittedValue(given, name)),
          `${path}|`,
        );
        return;
      case 'repeat':
        state[name] = this.repeat(parameter, given, path);
        return;
      case 'data':
      case 'hidden_data':
      case 'data_collection':
        state[name] = this.data(parameter, this.pick(path, parameter, getSubmittedValue(given, name)), path);
        return;
      default:
        state[name] = this.plain(parameter, this.pick(path, parameter, getSubmittedValue(given, name)), path);
    }
  }

  private plain(parameter: LoadedToolParameter, raw: JsonValue | undefined, path: string): JsonValue {
    if (raw === undefined && parameter.isNoneInFilters) return null;
    const checked = checkParameterValue(parameter, raw, createDynamicOptionsContext(this.context, this.scope));
    if ('wrong' in checked) {
      this.errors[path] = checked.wrong;
      return null;
    }
    if (parameter.type === 'data_column') this.checkColumns(parameter, checked.value, path);
    return checked.value;
  }

  private conditional(parameter: LoadedToolParameter, given: SubmittedToolParameterValues, path: string): JsonObject {
    const { test } = parameter;
    if (!test) return {};
    const state: JsonObject = {};
    this.one(test, given, `${path}|`, state);
    // A selector is never optional in Galaxy.
    if (test.type === 'boolean') state[test.name] ??= false;
    const index = findActiveCaseIndex(parameter, state[test.name] ?? null);
    const chosen = index === undefined ? undefined : parameter.cases?.[index];
    this.scope.enter(state);
    Object.assign(state, this.group(chosen?.inputs ?? [], given, `${path}|`));
    this.scope.leave();
    state.__current_case__ = index ?? null;
    return state;
  }

  private repeat(parameter: LoadedToolParameter, given: SubmittedToolParameterValues, path: string): JsonValue[] {
    const { min = 0, max = REPEATS_MAX } = parameter;
    const instances = getRepeatInstances(given, parameter);
    // A workflow stores no entry whose values are all defaults, but in a request a gap is a mistake in the numbers.
    const [gap] = this.request.isWorkflowStep ? [] : listRepeatGaps(instances, parameter);
    if (gap !== undefined) {
      this.errors[path] ??= `There is no value for ${path}_${gap}. Number the entries from 0, without a gap.`;
      return [];
    }
    if (instances.length < min)
      this.errors[path] = `Too few entries: the minimum is ${min}, and this has ${instances.length}.`;
    else if (instances.length > Math.min(max, REPEATS_MAX)) {
      this.errors[path] = `Too many entries: the maximum is ${Math.min(max, REPEATS_MAX)}.`;
      return [];
    }
    return instances.map((instance, index) => ({
      __index__: index,
      ...this.group(parameter.inputs ?? [], instance, `${path}_${index}|`),
    }));
  }

  private data(parameter: LoadedToolParameter, raw: JsonValue | undefined, path: string): JsonValue {
    const read = parseDataReferences(raw);
    if ('wrong' in read) return this.fail(path, read.wrong);
    if (read.references.length === 0) {
      if (parameter.optional) return null;
      const what = parameter.type === 'data_collection' ? 'dataset collection' : 'dataset';
      return this.fail(path, `Choose a ${what} for “${parameter.label || parameter.name}”.`);
    }
    if (parameter.type === 'data_collection') return this.collection(parameter, read.references, path);
    const references = parameter.multiple ? read.references.flatMap((one) => this.reduced(one)) : read.references;
    if (!parameter.multiple && references.length > 1) return this.fail(path, 'Select exactly one dataset.');
    const { min, max } = parameter;
    if (min !== undefined && references.length < min)
      return this.fail(path, `Too few datasets: select at least ${min}.`);
    if (max !== undefined && references.length > max)
      return this.fail(path, `Too many datasets: select at most ${max}.`);
    this.values += references.length;
    const states: JsonObject[] = [];
    for (const reference of references) {
      const dataset = this.dataset(parameter, reference);
      if ('wrong' in dataset) return this.fail(path, dataset.wrong);
      states.push(serializeDataReference({ ...dataset.reference, isUnpaired: false }));
    }
    this.inputs[path] = states.map(({ id }) => ({ kind: 'dataset', id: String(id) }));
    return parameter.multiple ? states : (states[0] ?? null);
  }

  private dataset(parameter: LoadedToolParameter, given: DataInputReference): ToolInputDatasetLookupResult {
    const element = given.src === 'dce' ? this.context.element?.(given.id) : undefined;
    // Resolve a collection element to the dataset that it contains.
    const reference: DataInputReference =
      element && 'dataset' in element
        ? {
            src: 'hda',
            id: element.dataset.record.id,
            elementIdentifier: given.elementIdentifier ?? element.identifier,
          }
        : given;
    if (reference.src !== 'hda')
      return { wrong: `The dataset collection ${quoteValueForMessage(reference.id)} was not found.` };
    const dataset = this.context.dataset(reference.id);
    if (!dataset) return { wrong: `The dataset ${quoteValueForMessage(reference.id)} was not found.` };
    const wrong = validateInputDataset(dataset, parameter, this.context, this.request.converterFor);
    return wrong === undefined ? { reference } : { wrong };
  }

  private fail(path: string, sentence: string): null {
    this.errors[path] = sentence;
    return null;
  }

  /** Expands a collection passed to a multiple-dataset parameter into its datasets. */
  private reduced(reference: DataInputReference): DataInputReference[] {
    const collection = reference.src === 'hda' ? undefined : resolveCollectionReference(reference, this.context);
    if (!collection) return [reference];
    if (collection.tags?.length)
      this.labels.collectionTags = [...(this.labels.collectionTags ?? []), ...collection.tags];
    return collection.elements.map(({ identifier, dataset }) => ({
      src: 'hda',
      id: dataset.record.id,
      elementIdentifier: identifier,
    }));
  }

  private collection(
    parameter: LoadedToolParameter,
    references: readonly DataInputReference[],
    path: string,
  ): JsonValue {
    const [only] = references;
    if (!only || references.length > 1) return this.fail(path, 'Select exactly one dataset collection.');
    const accepted = getAcceptedCollectionTypes(parameter.collectionTypes);
    const collection = only.src === 'hda' ? undefined : resolveCollectionReference(only, this.context);
    if (!collection && only.src !== 'hdca' && accepted.includes('paired_or_unpaired')) {
      const single = this.dataset(parameter, only);
      if ('wrong' in single) return this.fail(path, single.wrong);
      this.inputs[path] = [{ kind: 'dataset', id: single.reference.id }];
      return serializeDataReference({ ...single.reference, isUnpaired: true });
    }
    if (!collection) return this.fail(path, `The dataset collection ${quoteValueForMessage(only.id)} was not found.`);
    const type = collection.collectionType;
    // Galaxy passes any collection that a workflow connects. This list is the only kind that works like a pair.
    const [first, second, ...more] = type === 'list' && this.context.isWorkflowStep ? collection.elements : [];
    const isPair = first?.identifier === 'forward' && second?.identifier === 'reverse' && more.length === 0;
    if (accepted.length > 0 && !accepted.includes(type) && !(isPair && accepted.includes('paired'))) {
      return this.fail(
        path,
        `Select a collection of type ${accepted.join(' or ')}; ${quoteValueForMessage(collection.name)} has the type ${collection.sheetType ?? type}.`,
      );
    }
    for (const { dataset } of collection.elements) {
      const wrong = validateInputDataset(dataset, parameter, this.context, this.request.converterFor);
      if (wrong !== undefined) return this.fail(path, wrong);
    }
    this.inputs[path] = [{ kind: 'collection', id: collection.id }];
    const element = only.id === collection.id ? undefined : this.context.element?.(only.id);
    return serializeDataReference({
      ...(element && { elementIdentifier: element.identifier }),
      ...only,
      id: collection.id,
      isUnpaired: lacksUnpairedLevel(type, parameter.collectionTypes),
    });
  }

  private checkColumns(parameter: LoadedToolParameter, value: JsonValue, path: string): void {
    const reference = parameter.attributes.data_ref ?? '';
    for (const dataset of resolveParameterDatasets(this.scope.find(reference), this.context)) {
      const columns = countColumns(dataset);
      if (columns === 0) continue;
      const missing = (Array.isArray(value) ? value : [value]).find((column) => Number(column) > columns);
      if (missing === undefined) continue;
      this.errors[path] =
        `There is no column ${String(missing)}: the last column of dataset ${dataset.hid} is ${columns}.`;
      return;
    }
  }
}
