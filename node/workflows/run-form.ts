/** Builds the fields of the client's Run Workflow form: choices from a history, and values to be set at run time. */
import type { JsonObject, JsonValue } from '../../protocol/account/entry.js';
import type { Datatypes } from '../formats/datatypes/datatypes.js';
import { escapeActiveMarkup } from '../formats/markup/inert-text.js';
import type { LoadedToolParameter } from '../toolbox/loaded.js';
import { isObject } from '../toolbox/parameters/data-reference.js';
import { ToolFormParameterModelBuilder } from '../toolbox/parameters/parameter-model.js';
import { indexSubmittedInputs } from '../toolbox/parameters/parameters.js';
import type { Toolbox, ToolParameterDataLookup, ToolSelectOption } from '../toolbox/tool.js';
import type { WorkflowDefinition, WorkflowStep } from './definition.js';
import { isTrue, normalizeInputChoices, type WorkflowParameterSelectOption } from './input-state.js';
import { isFileOrCollectionDefault } from './step-defaults.js';
import { resolveStepTool, type WorkflowEditorStepModelDeps } from './step-model.js';
import { buildToolStepForm } from './tool-form.js';

interface RunFormInputDeps {
  datatypes: Pick<Datatypes, 'accepts' | 'get' | 'all'>;
  context: ToolParameterDataLookup;
  toolbox: Pick<Toolbox, 'converterFor'>;
}

/**
 * Builds the run form of an input step, which has one field named `input`. `choices` override the input's restrictions.
 */
export function buildRunFormInput(
  { steps }: Pick<WorkflowDefinition, 'steps'>,
  index: number,
  { datatypes, context, toolbox }: RunFormInputDeps,
  formats: readonly string[],
  choices?: readonly WorkflowParameterSelectOption[],
): JsonObject[] {
  const step = steps[index] as WorkflowStep;
  const inputs = new ToolFormParameterModelBuilder({ datatypes, context, converterFor: toolbox.converterFor }).group(
    [parameterOf(step, formats, choices)],
    indexSubmittedInputs({}),
  );
  // The client applies the validators while the user types.
  if (Array.isArray(step.state.validators)) for (const input of inputs) input.validators = step.state.validators;
  if (step.type !== 'parameter_input')
    for (const input of inputs) input.acceptable_extensions = listAcceptableExtensions(datatypes, toolbox, formats);
  return step.type === 'data_collection_input'
    ? inputs.map((input) => ({ ...input, ...getCollectionStructure(step) }))
    : inputs;
}

/** The datatypes by which the client filters the history when the user searches an input. None stands for all. */
function listAcceptableExtensions(
  datatypes: RunFormInputDeps['datatypes'],
  { converterFor }: RunFormInputDeps['toolbox'],
  formats: readonly string[],
): string[] {
  if (formats.length === 0 || formats.includes('data')) return [];
  return datatypes
    .all()
    .map(({ extension }) => extension)
    .filter((extension) => datatypes.accepts(formats, extension) || converterFor?.(formats, extension))
    .sort();
}

/** A connection, with the step that it leads to and that step's index. */
export type WorkflowStepConsumer = WorkflowStep['connections'][number] & { step: WorkflowStep; to: number };

const consumersBySteps = new WeakMap<readonly WorkflowStep[], WorkflowStepConsumer[][]>();

/** Lists the connections that start at a step, in the order of the steps that they lead to. */
export function listStepConsumers(steps: readonly WorkflowStep[], index: number): readonly WorkflowStepConsumer[] {
  let consumers = consumersBySteps.get(steps);
  if (consumers === undefined) {
    consumers = steps.map(() => []);
    for (const [to, step] of steps.entries()) {
      for (const one of step.connections) consumers[one.from.step]?.push({ ...one, step, to });
    }
    consumersBySteps.set(steps, consumers);
  }
  return consumers[index] ?? [];
}

type SelectOptions = WorkflowParameterSelectOption[] | undefined;

/** Reads what the run form takes from other steps' forms. Its generators yield after each form that they build. */
export class ConnectedFieldReader {
  private readonly context: ToolParameterDataLookup;
  /** Results by input step, because many connections can lead to the same input of a subworkflow, at each level. */
  private readonly options = new Map<WorkflowStep | undefined, SelectOptions>();
  private latest: { step: WorkflowStep; fields: ReadonlyMap<string, JsonObject> } | undefined;

  constructor(private readonly deps: WorkflowEditorStepModelDeps) {
    // No input has been chosen yet, so choices must not come from a dataset that happens to be in the history.
    this.context = { ...deps.context, choices: () => [], collections: () => [], awaitsDatasets: true };
  }

  /**
   * For `restrictOnConnections`: returns the options common to all selects that an input feeds, including in
   * subworkflows. Undefined if the input feeds no select whose options are known before the run.
   */
  *getSelectOptions({ steps }: WorkflowDefinition, index: number): Generator<void, SelectOptions> {
    if (this.options.has(steps[index])) return this.options.get(steps[index]);
    let common: { value: string; labels: Set<string> }[] | undefined;
    const intersect = (list: readonly WorkflowParameterSelectOption[]) => {
      const labels = new Map(list.map(({ value, label }) => [value, label ?? value]));
      common = (common ?? list.map(({ value }) => ({ value, labels: new Set<string>() }))).filter((one) =>
        labels.has(one.value),
      );
      for (const one of common) one.labels.add(labels.get(one.value) as string);
    };
    for (const { step, input, inner = -1 } of listStepConsumers(steps, index)) {
      const { type, options } = this.getFields(step).get(input) ?? {};
      const own =
        (type === 'select' || type === 'genomebuild') && Array.isArray(options)
          ? (options as [string, string][]).map(([label, value]) => ({ value, label }))
          : normalizeInputChoices(step.subworkflow?.steps[inner]?.state.restrictions);
      if (own.length > 0) intersect(own);
      const within = step.subworkflow && (yield* this.getSelectOptions(step.subworkflow, inner));
      if (within) intersect(within);
      yield;
    }
    const found = common?.map(({ value, labels }) => ({ value, label: [...labels].join(', ') }));
    this.options.set(steps[index], found);
    return found;
  }

  /** Returns the form fields for the runtime values of a subworkflow's tools, named as in a request: `2|lines`. */
  *getRuntimeFields(
    { subworkflow }: WorkflowStep,
    prefix = '',
    found: JsonObject[] = [],
  ): Generator<void, JsonObject[]> {
    for (const [index, step] of (subworkflow?.steps ?? []).entries()) {
      for (const [path, field] of this.getFields(step)) {
        const isRuntimeValue = isObject(field.value) && field.value.__class__ === 'RuntimeValue';
        if (!isRuntimeValue || field.extensions !== undefined) continue;
        const label = `${step.label ?? `Step ${index + 1}`}: ${field.label || path}`;
        found.push({ ...field, name: `${prefix}${index}|${path}`, label, value: field.default_value ?? null });
      }
      yield;
      yield* this.getRuntimeFields(step, `${prefix}${index}|`, found);
    }
    return found;
  }

  /** Returns a tool step's form fields by path. For a conditional, only the selected case's fields are included. */
  private getFields(step: WorkflowStep): ReadonlyMap<string, JsonObject> {
    if (this.latest?.step === step) return this.latest.fields;
    const { tool } = resolveStepTool(step, this.deps);
    if (tool === undefined) return new Map();
    const connected = new Set(step.connections.map(({ input }) => input));
    const { fields } = buildToolStepForm(this.deps.toolbox, tool, this.context, step.state, connected);
    this.latest = { step, fields };
    return fields;
  }
}

/** Returns what the client needs to build a matching collection: a sample sheet's columns, or a record's fields. */
function getCollectionStructure({ state: { column_definitions: columns, fields } }: WorkflowStep): JsonObject {
  return { column_definitions: columns ?? null, fields: fields ?? null };
}

/**
 * Converts an input step to a tool parameter. `formats` come from the connected steps, and apply if the input declares
 * none.
 */
function parameterOf(
  { type, label, state, annotation }: WorkflowStep,
  formats: readonly string[],
  choices?: readonly WorkflowParameterSelectOption[],
): LoadedToolParameter {
  const common = {
    name: 'input',
    label: label ?? '',
    help: escapeActiveMarkup(annotation),
    optional: state.optional === true || isFileOrCollectionDefault(state.default),
    attributes: (typeof state.tag === 'string' ? { tag: state.tag } : {}) as Record<string, string>,
    spot: { file: 'workflow', line: 1 },
    validators: [],
    sanitize: (text: string) => text,
  };
  if (type === 'data_input' || type === 'data_collection_input') {
    const accepted = Array.isArray(state.format)
      ? state.format.map(String)
      : formats.length > 0
        ? [...formats]
        : ['data'];
    if (type === 'data_input') return { ...common, type: 'data', formats: accepted };
    return {
      ...common,
      type: 'data_collection',
      formats: accepted,
      collectionTypes: [String(state.collection_type ?? 'list')],
      sheetColumns: state.column_definitions,
    };
  }
  return { ...common, ...valueField(state, choices) };
}

function valueField(
  state: JsonObject,
  choices: readonly WorkflowParameterSelectOption[] | undefined,
): Pick<LoadedToolParameter, 'type' | 'value' | 'options' | 'multiple' | 'min' | 'max'> {
  const value = state.default ?? null;
  const initial = value === null ? {} : { value };
  switch (state.parameter_type) {
    case 'integer':
    case 'float': {
      const { min, max } = rangeOf(state);
      return {
        type: state.parameter_type,
        ...initial,
        ...(typeof min === 'number' ? { min } : {}),
        ...(typeof max === 'number' ? { max } : {}),
      };
    }
    case 'boolean':
      return { type: 'boolean', value: isTrue(value) };
    case 'color':
    case 'directory_uri':
      return { type: state.parameter_type, ...initial };
    default: {
      const options = optionsOf(choices ?? normalizeInputChoices(state.restrictions), value);
      if (choices || options.length > 0)
        return { type: 'select', options, multiple: state.multiple === true, ...initial };
      return { type: 'text', options: optionsOf(normalizeInputChoices(state.suggestions), value), ...initial };
    }
  }
}

function rangeOf({ validators }: JsonObject): JsonObject {
  const all = Array.isArray(validators) ? (validators as JsonObject[]) : [];
  return all.find((one) => one?.type === 'in_range') ?? {};
}

function optionsOf(choices: readonly WorkflowParameterSelectOption[], chosen: JsonValue): ToolSelectOption[] {
  const selected = new Set((Array.isArray(chosen) ? chosen : chosen === null ? [] : [chosen]).map(String));
  return choices.map(({ value, label }) => ({
    value,
    label: label || value,
    selected: selected.has(value),
  }));
}
