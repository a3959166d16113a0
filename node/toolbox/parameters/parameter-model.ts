/**
 * Builds parameter models (`model_class`, `value`, `options`, …) for Galaxy's client and BioBlend. Used for the tool
 * form, which offers a history's datasets, and for the tool description, which does not.
 */
import type { JsonObject, JsonValue } from '../../../protocol/account/entry.js';
import type { Datatypes } from '../../formats/datatypes/datatypes.js';
import { type FindConverter, NO_CONVERTERS } from '../conversions.js';
import { toolErrors } from '../errors.js';
import type { LoadedToolParameter } from '../loaded.js';
import type { ToolParameterDataLookup } from '../tool.js';
import { parseXmlBoolean } from '../wrapper/wrapper-xml.js';
import { toCollectionFormOption, toDatasetFormOption } from './data-model.js';
import { type DataOfferFinder, getDataOfferFinder, groupDataOptions } from './data-offers.js';
import { type DataInputReference, isObject, parseDataReferences, serializeDataReference } from './data-reference.js';
import { validateInputDataset } from './dataset-check.js';
import {
  createDynamicOptionsContext,
  type DynamicOptionsContext,
  explainMissingChoices,
  selectsGenome,
} from './dynamic-options.js';
import { buildColumnSelectModel, buildDrillDownModel, buildSelectOptionsModel } from './option-model.js';
import { checkParameterValue, getToolParameterDefault } from './parameter-value.js';
import {
  findActiveCaseIndex,
  getDefaultRepeatCount,
  getRepeatInstances,
  getSubmittedNestedParameters,
  getSubmittedValue,
  indexSubmittedInputs,
  listRepeatGaps,
  type SubmittedToolParameterValues,
} from './parameters.js';
import { resolveCollectionReference, ToolParameterScope } from './scope.js';

/** One short path such as `a_999|b_999|c` stands for many blank entries, so a form limits their total. */
const REPEAT_GAPS_MAX = 1000;

const MODEL_CLASSES: Record<LoadedToolParameter['type'], string> = {
  data: 'DataToolParameter',
  data_collection: 'DataCollectionToolParameter',
  text: 'TextToolParameter',
  integer: 'IntegerToolParameter',
  float: 'FloatToolParameter',
  boolean: 'BooleanToolParameter',
  select: 'SelectToolParameter',
  hidden: 'HiddenToolParameter',
  data_column: 'ColumnListParameter',
  color: 'ColorToolParameter',
  directory_uri: 'DirectoryUriToolParameter',
  conditional: 'Conditional',
  repeat: 'Repeat',
  section: 'Section',
  baseurl: 'BaseURLToolParameter',
  hidden_data: 'HiddenDataToolParameter',
  genomebuild: 'GenomeBuildParameter',
  drill_down: 'DrillDownSelectToolParameter',
  group_tag: 'SelectTagParameter',
  rules: 'RulesListToolParameter',
};

export interface ToolFormParameterModelDeps {
  datatypes: Pick<Datatypes, 'accepts' | 'get'>;
  /** Finds implicit conversions. If absent, only directly compatible datasets are offered. */
  converterFor?: FindConverter;
  /** The history to offer datasets from. Absent when building a tool description. */
  context?: ToolParameterDataLookup;
}

/** Form values by flat parameter path (`queries_0|input2`), as the client posts them. */
export type FlatFormState = Record<string, JsonValue>;

export class ToolFormParameterModelBuilder {
  /** Error messages for invalid user input, by parameter path. */
  errors: Record<string, string> = {};
  private readonly offers: DataOfferFinder;
  private readonly scope = new ToolParameterScope();
  private referencedNames: ReadonlySet<string> | undefined;
  private repeatGaps = 0;

  constructor(private readonly deps: ToolFormParameterModelDeps) {
    this.offers = getDataOfferFinder(deps.context);
  }

  group(parameters: readonly LoadedToolParameter[], given: SubmittedToolParameterValues, prefix = ''): JsonObject[] {
    this.referencedNames ??= findReferencedNames(parameters);
    const state: JsonObject = {};
    this.scope.enter(state, (name) => getSubmittedValue(given, name));
    const models = parameters.map((parameter) => this.one(parameter, given, prefix, state));
    this.scope.leave();
    return models;
  }

  private one(
    parameter: LoadedToolParameter,
    given: SubmittedToolParameterValues,
    prefix: string,
    group: JsonObject,
  ): JsonObject {
    const { name } = parameter;
    const base = {
      model_class: MODEL_CLASSES[parameter.type],
      name,
      type: parameter.type,
      help: parameter.help,
    };
    const path = prefix + name;
    switch (parameter.type) {
      case 'conditional':
        return {
          ...base,
          ...this.conditional(
            parameter,
            getSubmittedNestedParameters(given, name, getSubmittedValue(given, name)),
            path,
          ),
        };
      case 'section':
        return {
          ...base,
          title: parameter.label,
          expanded: parseXmlBoolean(parameter.attributes.expanded, false),
          inputs: this.group(
            parameter.inputs ?? [],
            getSubmittedNestedParameters(given, name, getSubmittedValue(given, name)),
            `${path}|`,
          ),
        };
      case 'repeat':
        return { ...base, ...this.repeat(parameter, given, path) };
      default: {
        const submitted = getSubmittedValue(given, name);
        const { state, model } = this.simple(parameter, submitted, path);
        group[name] = state;
        return { ...base, ...model };
      }
    }
  }

  private conditional(parameter: LoadedToolParameter, given: SubmittedToolParameterValues, path: string): JsonObject {
    const { test, cases = [] } = parameter;
    if (!test) return {};
    const state: JsonObject = {};
    this.scope.enter(state);
    const testModel = this.one(test, given, `${path}|`, state);
    const current = findActiveCaseIndex(parameter, state[test.name] ?? null);
    const models = cases.map(({ value, inputs }, index) => ({
      model_class: 'ConditionalWhen',
      value,
      // Only the active case receives the user's values and reports errors.
      inputs: index === current ? this.group(inputs, given, `${path}|`) : this.blank(inputs, `${path}|`),
    }));
    this.scope.leave();
    return { test_param: { ...testModel, refresh_on_change: true }, cases: models };
  }

  private repeat(parameter: LoadedToolParameter, given: SubmittedToolParameterValues, path: string): JsonObject {
    const { min = 0, max, inputs = [] } = parameter;
    const instances = getRepeatInstances(given, parameter);
    this.repeatGaps += listRepeatGaps(instances, parameter).length;
    if (this.repeatGaps > REPEAT_GAPS_MAX) throw toolErrors('repeat-gaps', { max: REPEAT_GAPS_MAX });
    return {
      title: parameter.label,
      min,
      max: max ?? null,
      default: getDefaultRepeatCount(parameter),
      inputs: this.blank(inputs, `${path}_0|`),
      cache: instances.map((instance, index) => this.group(inputs, instance, `${path}_${index}|`)),
    };
  }

  /** Builds parameter models with default values, discarding errors: the user did not enter those values. */
  private blank(parameters: readonly LoadedToolParameter[], prefix: string): JsonObject[] {
    const before = this.errors;
    this.errors = {};
    const models = this.group(parameters, indexSubmittedInputs({}), prefix);
    this.errors = before;
    return models;
  }

  private simple(
    parameter: LoadedToolParameter,
    submitted: JsonValue | undefined,
    path: string,
  ): { state: JsonValue; model: JsonObject } {
    const source = createDynamicOptionsContext(this.deps.context, this.scope);
    const common: JsonObject = {
      argument: parameter.attributes.argument ?? null,
      label: parameter.label,
      help_format: 'html',
      refresh_on_change:
        parseXmlBoolean(parameter.attributes.refresh_on_change, false) ||
        (this.referencedNames?.has(parameter.name) ?? false),
      optional: parameter.optional,
      hidden: ['hidden', 'hidden_data', 'baseurl'].includes(parameter.type),
      is_dynamic: parameter.dynamic !== undefined || DEPENDENT_TYPES.has(parameter.type),
    };
    if (parameter.type === 'data' || parameter.type === 'hidden_data' || parameter.type === 'data_collection') {
      return this.data(parameter, submitted, path, common, source);
    }
    const checked = submitted === undefined ? undefined : checkParameterValue(parameter, submitted, source);
    if (checked && 'wrong' in checked) this.errors[path] = checked.wrong;
    const fallback = getToolParameterDefault(parameter, source) ?? null;
    const value = checked && 'value' in checked ? checked.value : checked ? (submitted ?? null) : fallback;
    const shown = this.typeSpecificFields(parameter, value, path, source);
    const effective = shown.value ?? value;
    const text_value = textValue(effective, shown.options);
    const values = { value: formValue(parameter, value), default_value: formValue(parameter, fallback), text_value };
    return { state: effective, model: { ...common, ...values, ...shown } };
  }

  /** Returns the model fields that are specific to the parameter's type. */
  private typeSpecificFields(
    parameter: LoadedToolParameter,
    value: JsonValue,
    path: string,
    source: DynamicOptionsContext,
  ): JsonObject {
    switch (parameter.type) {
      case 'integer':
      case 'float':
        return { min: parameter.min ?? null, max: parameter.max ?? null, datalist: [] };
      case 'text':
        return {
          area: parseXmlBoolean(parameter.attributes.area, false),
          datalist: (parameter.options ?? []).map((option) => ({ value: option.value, label: option.label })),
        };
      case 'boolean':
        return {
          truevalue: parameter.attributes.truevalue ?? 'true',
          falsevalue: parameter.attributes.falsevalue ?? 'false',
        };
      case 'select':
      case 'group_tag':
      case 'genomebuild': {
        const { model, missing } = buildSelectOptionsModel(parameter, value, source);
        if (missing !== undefined && !parameter.optional) this.errors[path] ??= missing;
        // The client replaces the error of an empty select with a text of its own, but always shows the help.
        const advice = this.deps.context && selectsGenome(parameter) && explainMissingChoices(parameter, source);
        return advice ? { ...model, help: `<b>${advice}</b> ${parameter.help ?? ''}`.trim() } : model;
      }
      case 'drill_down':
        return buildDrillDownModel(parameter);
      case 'data_column':
        return buildColumnSelectModel(parameter, value, source);
      case 'rules': {
        // The client's rule builder previews the rules on this collection. A workflow's editor has none.
        const chosen = source.scope.find(parameter.attributes.data_ref ?? '');
        const [first] = isObject(chosen) && Array.isArray(chosen.values) ? chosen.values : [];
        return { target: isObject(first) && first.src === 'hdca' ? { src: 'hdca', id: first.id ?? null } : null };
      }
      default:
        return {};
    }
  }

  private data(
    parameter: LoadedToolParameter,
    submitted: JsonValue | undefined,
    path: string,
    common: JsonObject,
    source: DynamicOptionsContext,
  ): { state: JsonValue; model: JsonObject } {
    const formats = parameter.formats ?? ['data'];
    const isCollection = parameter.type === 'data_collection';
    const { datatypes, converterFor = NO_CONVERTERS, context } = this.deps;
    const offer = this.offers.find(parameter, { datatypes, converterFor }, source, context?.choicePages?.[path]);
    const first = isCollection ? offer.preferred : offer.datasets[0];
    const values = this.chosen(parameter, submitted, path) ?? (parameter.optional || !first ? [] : [first]);
    const batch = batchKeys(submitted);
    const value: JsonValue = values.length > 0 ? { ...batch, values } : null;
    return {
      state: value,
      model: {
        ...common,
        refresh_on_change: true,
        value,
        default_value: null,
        extensions: formats,
        edam: this.edam(formats),
        multiple: parameter.multiple ?? false,
        tag: parameter.attributes.tag ?? null,
        ...groupDataOptions(offer, values),
        options_meta: offer.meta,
        min: parameter.min ?? null,
        max: parameter.max ?? null,
        ...(isCollection ? { collection_types: parameter.collectionTypes ?? [] } : {}),
      },
    };
  }

  /** Returns the user's selected datasets and collections as form options, or undefined if there is no selection. */
  private chosen(
    parameter: LoadedToolParameter,
    submitted: JsonValue | undefined,
    path: string,
  ): JsonObject[] | undefined {
    if (submitted === undefined) return undefined;
    // A library dataset is only checked and copied into the history when the tool is run.
    const items = [(isObject(submitted) && submitted.values) || submitted].flat().filter(isObject);
    if (items.some(({ src }) => src === 'ldda')) {
      return items.flatMap((item) =>
        item.src === 'ldda'
          ? { name: 'Library dataset', tags: [], ...item }
          : (this.chosen(parameter, item, path) ?? []),
      );
    }
    const read = parseDataReferences(submitted);
    if ('wrong' in read) {
      this.errors[path] = read.wrong;
      return undefined;
    }
    const values = read.references
      .map((reference) => this.choice(parameter, reference, path))
      .filter((choice) => choice !== undefined);
    return values.length > 0 || parameter.optional ? values : undefined;
  }

  private choice(parameter: LoadedToolParameter, reference: DataInputReference, path: string): JsonObject | undefined {
    const { context } = this.deps;
    const dataset = reference.src === 'hda' ? context?.dataset(reference.id) : undefined;
    if (dataset && context) {
      const wrong = validateInputDataset(dataset, parameter, context, this.deps.converterFor);
      if (wrong !== undefined) this.errors[path] = wrong;
      return { ...toDatasetFormOption(dataset), ...serializeDataReference(reference) };
    }
    const { src, id, mapOver = null } = reference;
    if (src === 'hda' || !context) return this.reportMissing(path);
    const element = src === 'dce' ? context.element?.(id) : undefined;
    if (element && 'dataset' in element) {
      const option = { ...toDatasetFormOption(element.dataset), id, name: element.identifier, src };
      return { ...option, is_dataset: true, map_over_type: mapOver };
    }
    const collection = resolveCollectionReference(reference, context);
    if (!collection) return this.reportMissing(path);
    return { ...toCollectionFormOption({ ...collection, id }, mapOver, src), keep: true };
  }

  private reportMissing(path: string): undefined {
    this.errors[path] = 'The selected dataset or collection is no longer available.';
    return undefined;
  }

  private edam(formats: readonly string[]): JsonObject {
    const types = formats.map((format) => this.deps.datatypes.get(format));
    return {
      edam_formats: types.map((type) => type?.edamFormat ?? null),
      edam_data: types.map((type) => type?.edamData ?? null),
    };
  }
}

/** Parameter types whose options depend on other parameters. */
const DEPENDENT_TYPES: ReadonlySet<string> = new Set(['data_column', 'group_tag']);

/** Returns the names of the parameters that others depend on. Changing one of them rebuilds the form. */
function findReferencedNames(parameters: readonly LoadedToolParameter[]): Set<string> {
  const names = new Set<string>();
  const note = (reference: string | undefined) => {
    const name = reference?.split('|').at(-1);
    if (name) names.add(name);
  };
  for (const { attributes, dynamic, inputs = [], cases = [], test } of parameters) {
    note(attributes.data_ref);
    for (const reference of dynamic?.depends ?? []) note(reference);
    const inner = [...inputs, ...(test ? [test] : []), ...cases.flatMap((one) => one.inputs)];
    for (const name of findReferencedNames(inner)) names.add(name);
  }
  return names;
}

/** Returns the batch flags of a submitted value, so that the rebuilt form stays in batch mode. */
function batchKeys(submitted: JsonValue | undefined): JsonObject {
  if (!isObject(submitted) || submitted.batch !== true) return {};
  return { batch: true, product: submitted.product === true };
}

/** Converts a value for the form: the client expects numbers as strings. */
function formValue(parameter: LoadedToolParameter, value: JsonValue): JsonValue {
  if (parameter.type === 'integer' || parameter.type === 'float') return value === null ? '' : String(value);
  return value;
}

/** Formats the read-only text that the workflow run form shows for a parameter. */
function textValue(value: JsonValue, options: JsonValue | undefined): string {
  if (value === null) return 'Not available.';
  if (Array.isArray(value)) return value.map((one) => textValue(one, options)).join(', ');
  if (typeof value === 'boolean') return value ? 'Yes' : 'No';
  if (isObject(value)) return JSON.stringify(value);
  const chosen = Array.isArray(options) ? options.find((one) => Array.isArray(one) && one[1] === value) : undefined;
  return String(Array.isArray(chosen) ? chosen[0] : value);
}

/** Flattens a form's values into a map by parameter path (`queries_0|input2`). */
export function flattenFormState(models: readonly JsonObject[]): FlatFormState {
  const state: FlatFormState = {};
  buildNestedFormState(models, (model, path) => {
    state[path] = model.value ?? null;
    return null;
  });
  return state;
}

/**
 * Builds the nested tool state of a form, with only the active case of each conditional. `valueFor` supplies each
 * parameter's value.
 */
export function buildNestedFormState(
  models: readonly JsonObject[],
  valueFor: (model: JsonObject, path: string) => JsonValue,
  prefix = '',
): JsonObject {
  const state: JsonObject = {};
  const within = (inner: JsonValue | undefined, path: string) =>
    buildNestedFormState(listOf(inner) as JsonObject[], valueFor, `${path}|`);
  for (const model of models) {
    const name = String(model.name);
    const path = `${prefix}${name}`;
    if (isObject(model.test_param)) {
      const current = currentCase(model, model.test_param);
      const chosen = listOf(model.cases)[current];
      state[name] = {
        ...within([model.test_param], path),
        __current_case__: current,
        ...(isObject(chosen) ? within(chosen.inputs, path) : {}),
      };
    } else if (model.type === 'repeat') {
      state[name] = listOf(model.cache).map((instance, index) => ({
        __index__: index,
        ...within(instance, `${path}_${index}`),
      }));
    } else if (model.type === 'section') state[name] = within(model.inputs, path);
    else state[name] = valueFor(model, path);
  }
  return state;
}

/** As in Galaxy, a value that the tool does not offer leaves the default case in place, so that connections stay. */
function currentCase(model: JsonObject, test: JsonObject): number {
  const isUnknown =
    typeof test.value === 'string' &&
    Array.isArray(test.options) &&
    !test.options.some((option) => listOf(option)[1] === test.value);
  const submitted = isUnknown ? test.default_value : test.value;
  const texts = [String(submitted ?? '')];
  if (submitted === true) texts.push(String(test.truevalue ?? ''));
  if (submitted === false) texts.push(String(test.falsevalue ?? ''));
  return listOf(model.cases).findIndex((one) => isObject(one) && texts.includes(String(one.value)));
}

function listOf(value: JsonValue | undefined): JsonValue[] {
  return Array.isArray(value) ? value : [];
}
