/**
 * Builds the model of a step for Galaxy's editor: its name, its form, and its connectable inputs and outputs. The
 * toolbox takes precedence over the workflow file. If the tool is missing, the step is preserved unchanged, with an
 * error.
 */

import type { JsonObject } from '../../protocol/account/entry.js';
import { isDomainError } from '../../protocol/runtime/errors.js';
import { EventLoopYielder, runAtOnce } from '../../protocol/runtime/event-loop-yielder.js';
import type { Datatypes } from '../formats/datatypes/datatypes.js';
import { escapeActiveMarkup } from '../formats/markup/inert-text.js';
import { collectionTypeFromRules, parseRuleSet } from '../jobs/collection-ops/apply-rules.js';
import { createParameterFinder } from '../toolbox/parameters/finder.js';
import type { Tool, Toolbox, ToolParameterDataLookup } from '../toolbox/tool.js';
import { parseShedToolId, shortToolId } from '../toolbox/tool-address.js';
import { isInputStepType } from './check.js';
import { ABSENT_TOOL_UUID, BUILT_IN_STEP_TITLES, type WorkflowDefinition, type WorkflowStep } from './definition.js';
import { inferStepOutputTypes } from './editing/output-types.js';
import { buildInputStepForm, buildPickStepForm } from './input-form.js';
import { getPickState, sortPickInputs } from './pick-value.js';
import { getStepValueAtPath } from './step-defaults.js';
import { findValuesWithoutToolParameter, isConnectedOrRuntimeValue, isEmptyValue } from './step-parameters.js';
import { findSubstituteTool } from './substitute-tools.js';
import { buildToolStepForm, type WorkflowEditorStepInput } from './tool-form.js';
import { UNREADABLE_WORKFLOW_TOOL_ID } from './unsupported.js';

export interface WorkflowEditorStepModelDeps {
  toolbox: Toolbox;
  datatypes: Pick<Datatypes, 'all'>;
  /** Tool context without a history, because workflows are edited without data. */
  context: ToolParameterDataLookup;
  /** Looks up a user-defined tool by its UUID. */
  ownTool(uuid: string): Tool | undefined;
  /** Returns advice on tools that are not installed. */
  advise?(ids: string[]): string;
}

export type WorkflowEditorStepOutput = {
  name: string;
  /** Datatypes of the output. Absent for a parameter output, which has a `type` instead. */
  extensions?: string[];
  optional: boolean;
  type?: string;
  label?: string | null;
  collection?: true;
  collection_type?: string | null;
  collection_type_source?: string | null;
  parameter?: true;
  multiple?: boolean;
};

export interface WorkflowEditorStepModel {
  name: string;
  tool: Tool | undefined;
  state: JsonObject;
  form: JsonObject;
  inputs: (WorkflowEditorStepInput | SubworkflowInput)[];
  outputs: WorkflowEditorStepOutput[];
  /** Why the step cannot run. */
  errors: string | undefined;
  /** Warnings about tool versions that are substituted for the requested ones. */
  changes: string[];
  /** Why the tool rejects a stored value, by parameter path. */
  invalidValues?: Record<string, string>;
  /** A tool's form fields, by parameter path. */
  fields?: ReadonlyMap<string, JsonObject>;
}

/** A step's model without its form and state, which are too large to hold for every step of a long workflow. */
export type WorkflowStepOutline = Omit<WorkflowEditorStepModel, 'form' | 'fields' | 'state'>;

export type SubworkflowInput = Omit<WorkflowEditorStepInput, 'collection_types'> & {
  input_subworkflow_step_id: number;
  collection_type?: string;
};

/** Replaces the id of an embedded tool in messages about missing tools. */
export const UNNAMED_EMBEDDED_TOOL = 'an embedded tool that an administrator must import';

/** Returns the display name for a step that has no label. */
export function getDefaultStepTitle(
  { type, tool, subworkflow }: Pick<WorkflowStep, 'type' | 'tool' | 'subworkflow'>,
  deps: Pick<WorkflowEditorStepModelDeps, 'toolbox' | 'ownTool'>,
): string {
  if (type === 'subworkflow') return subworkflow?.name ?? '';
  return type === 'tool' ? (resolveStepTool({ tool }, deps).tool?.name ?? tool?.id ?? '') : BUILT_IN_STEP_TITLES[type];
}

/** The fields of a workflow step that are needed to build its editor model. */
export type WorkflowStepFieldsForEditor = Pick<
  WorkflowStep,
  'type' | 'label' | 'tool' | 'subworkflow' | 'state' | 'connections'
>;

/** What building one step's form counts as when deciding to yield. A large tool's form takes several milliseconds. */
const STEPS_PER_FORM = 10;

/** Runs a generator that yields after each form that it builds, in batches that let other requests run. */
export function runFormsInSlices<T>(work: Generator<void, T>): Promise<T> {
  return new EventLoopYielder("building a workflow's forms").run(work, STEPS_PER_FORM);
}

/** Builds the outline of each step, yielding after every form, including those within subworkflows. */
export function* generateStepOutlines(
  steps: readonly WorkflowStepFieldsForEditor[],
  deps: WorkflowEditorStepModelDeps,
): Generator<void, WorkflowStepOutline[]> {
  const outlines: WorkflowStepOutline[] = [];
  for (const step of steps) {
    if (step.type === 'subworkflow') {
      const inner = step.subworkflow as WorkflowDefinition;
      outlines.push(nestedOutline(inner, yield* generateStepOutlines(inner.steps, deps)));
    } else {
      const { form: _form, fields: _fields, state: _state, ...outline } = buildEditorStepModel(step, deps);
      outlines.push(outline);
    }
    yield;
  }
  return outlines;
}

/** Builds a step's model. Given the step's outline, it does not build the forms within a subworkflow again. */
export function buildEditorStepModel(
  step: WorkflowStepFieldsForEditor,
  deps: WorkflowEditorStepModelDeps,
  outline?: WorkflowStepOutline,
): WorkflowEditorStepModel {
  const { type, state } = step;
  const plain = { tool: undefined, state, form: {}, errors: undefined, changes: [] };
  if (type === 'tool') return toolModel(step, deps);
  if (type === 'subworkflow') {
    const nested = outline ?? (runAtOnce(generateStepOutlines([step], deps))[0] as WorkflowStepOutline);
    return { ...nested, state, form: { title: nested.name, inputs: [] } };
  }
  const name = BUILT_IN_STEP_TITLES[type];
  if (type === 'pick_value') return { ...plain, name, ...pickModel(step) };
  if (type === 'pause') {
    const input: WorkflowEditorStepInput = {
      name: 'input',
      label: 'Dataset for review',
      multiple: false,
      optional: false,
      input_type: 'dataset',
      extensions: ['input'],
    };
    const outputs = [{ name: 'output', label: 'Reviewed dataset', extensions: ['input'], optional: false }];
    return { ...plain, name, form: { title: name, inputs: [] }, inputs: [input], outputs };
  }
  const extensions = deps.datatypes.all().map(({ extension }) => extension);
  return {
    ...plain,
    name,
    form: buildInputStepForm(type, state, extensions),
    inputs: [],
    outputs: [inputOutput(step)],
  };
}

function pickModel(
  step: WorkflowStepFieldsForEditor,
): Pick<WorkflowEditorStepModel, 'state' | 'form' | 'inputs' | 'outputs'> {
  const state = getPickState(step);
  // As in Galaxy, there is one spare input.
  const declared = Array.from({ length: state.num_inputs + 1 }, (_, number) => `input_${number}`);
  const inputs = sortPickInputs([...declared, ...step.connections.map(({ input }) => input)]).map(
    (name): WorkflowEditorStepInput => ({
      name,
      label: name.replace('input_', 'Input '),
      multiple: false,
      optional: true,
      input_type: 'dataset',
      extensions: ['input'],
    }),
  );
  const output = { name: 'output', label: 'Picked value', extensions: ['input'], optional: false };
  const list = { ...output, label: 'Picked values', collection: true as const, collection_type: 'list' };
  return { state, form: buildPickStepForm(state), inputs, outputs: [state.mode === 'all_non_null' ? list : output] };
}

function inputOutput({ type, label, state }: WorkflowStepFieldsForEditor): WorkflowEditorStepOutput {
  const optional = state.optional === true;
  if (type === 'parameter_input') {
    const kind = String(state.parameter_type ?? 'text');
    return {
      name: 'output',
      label: label ?? null,
      type: kind,
      optional,
      multiple: state.multiple === true,
      parameter: true,
    };
  }
  const extensions = Array.isArray(state.format) ? state.format.map(String) : ['input'];
  const plain = { name: 'output', extensions, optional };
  if (type === 'data_input') return plain;
  return { ...plain, collection: true, collection_type: String(state.collection_type ?? 'list') };
}

/**
 * Resolves a step's tool, which is undefined if not installed. `change` is a warning if another version is substituted.
 */
export function resolveStepTool(
  { tool: named }: Pick<WorkflowStep, 'tool'>,
  { toolbox, ownTool }: { toolbox: Pick<Toolbox, 'tool'>; ownTool: WorkflowEditorStepModelDeps['ownTool'] },
): { tool: Tool | undefined; change?: string } {
  if (named === undefined || named.uuid === ABSENT_TOOL_UUID) return { tool: undefined };
  const own = named.uuid === undefined ? undefined : (ownTool(named.uuid) ?? toolbox.tool(named.uuid));
  if (own) return { tool: own };
  const address = parseShedToolId(named.id);
  // Users choose the ids and versions of their own tools freely, so an installed tool with both may do something else.
  if (named.uuid !== undefined && address === undefined) return { tool: undefined };
  const wanted = named.version || address?.version;
  const exact = wanted ? toolbox.tool(named.id, wanted) : toolbox.tool(named.id);
  const installed = exact ?? toolbox.tool(named.id);
  const tool = findSubstituteTool(named, installed, toolbox) ?? installed;
  if (tool === undefined || !wanted || tool === exact || tool.version === wanted) return { tool };
  const change = `${shortToolId(named.id)}: version ${tool.version} is used, because version ${wanted} is not installed on this node.`;
  return { tool, change };
}

function toolModel(step: WorkflowStepFieldsForEditor, deps: WorkflowEditorStepModelDeps): WorkflowEditorStepModel {
  const { tool, change } = resolveStepTool(step, deps);
  if (tool === undefined) {
    const id = step.tool?.id ?? '';
    const errors =
      id === UNREADABLE_WORKFLOW_TOOL_ID ? 'Cannot be read. Download the workflow.' : 'Tool is not installed';
    return { name: id, tool, state: step.state, form: {}, inputs: [], outputs: [], errors, changes: [] };
  }
  const connected = new Set(step.connections.map(({ input }) => input));
  const { form, state, inputs, fields, errors } = buildToolStepForm(
    deps.toolbox,
    tool,
    deps.context,
    step.state,
    connected,
  );
  const outputs = toolOutputs(tool, state, deps);
  // Saving from the editor drops the values that this tool version lacks, so warn the user first.
  const lost = change ? findValuesWithoutToolParameter(step.state, createParameterFinder(tool.inputs, step.state)) : [];
  const warning =
    lost.length > 0
      ? ` The installed version has no parameter for these stored values: ${lost.slice(0, 100).join(', ')}.`
      : '';
  const changes = change ? [change + warning] : [];
  const invalid = [...fields].flatMap(([path, { label, value, is_dynamic: needsData }]) => {
    const stored = getStepValueAtPath(step.state, path) ?? null;
    const isSetLater =
      isEmptyValue(stored) || isConnectedOrRuntimeValue(value) || JSON.stringify(stored).includes('${');
    return errors[path] && !needsData && !isSetLater
      ? [[path, escapeActiveMarkup(`${label || path}: ${errors[path]}`)]]
      : [];
  });
  const invalidValues = Object.fromEntries(invalid);
  return { name: tool.name, tool, state, form, inputs, outputs, errors: undefined, changes, invalidValues, fields };
}

/** Returns the outputs that a tool produces with these parameters, as far as that is known without data. */
function toolOutputs(
  tool: Tool,
  state: JsonObject,
  { toolbox, context }: WorkflowEditorStepModelDeps,
): WorkflowEditorStepOutput[] {
  const extensions = new Map<string, string>();
  try {
    const { outputs, collections } = toolbox.outputPlan(tool, { state, inputs: {} }, context);
    for (const { name, extension } of [...outputs, ...collections]) extensions.set(name, extension);
  } catch {
    // Planning fails if an output's label refers to a dataset. Fall back to all declared outputs.
    for (const { name, format } of tool.outputs) extensions.set(name, format);
  }
  return tool.outputs
    .filter(({ name }) => extensions.has(name))
    .map(({ name, kind, format, formatSource, collectionType, typeSource, structuredLike, valueType }) => {
      if (valueType !== undefined) return { name, type: valueType, optional: false, parameter: true, multiple: false };
      const follows = formatSource !== undefined || format === 'input' || kind === 'collection';
      const plain = { name, extensions: [follows ? 'input' : (extensions.get(name) ?? format)], optional: false };
      if (kind === 'data') return { ...plain, type: 'data' };
      const source = typeSource ?? structuredLike ?? null;
      return {
        ...plain,
        type: 'collection',
        collection: true,
        collection_type: (tool.id === '__APPLY_RULES__' ? findTypeFromRules(state) : collectionType) ?? null,
        collection_type_source: source,
      };
    });
}

/** Returns the collection type that a step's rules produce, or undefined while the rules are incomplete. */
function findTypeFromRules({ rules = null }: JsonObject): string | undefined {
  try {
    return collectionTypeFromRules(parseRuleSet(rules));
  } catch (error) {
    if (!isDomainError(error)) throw error;
    return undefined;
  }
}

/** Builds the outline of a subworkflow step from the nested workflow's input steps and workflow outputs. */
function nestedOutline(
  { name, steps }: WorkflowDefinition,
  models: readonly WorkflowStepOutline[],
): WorkflowStepOutline {
  const inputs = steps.flatMap((step, index): SubworkflowInput[] => {
    if (!isInputStepType(step.type)) return [];
    const named = step.label ?? `${index}:${models[index]?.name}`;
    const [output] = models[index]?.outputs ?? [];
    const common = {
      input_subworkflow_step_id: index,
      name: named,
      label: named,
      multiple: false,
      optional: output?.optional ?? false,
      extensions: output?.extensions ?? ['data'],
    };
    if (step.type === 'parameter_input') return [{ ...common, input_type: 'parameter', type: output?.type ?? 'text' }];
    if (step.type === 'data_input') return [{ ...common, input_type: 'dataset' }];
    return [{ ...common, input_type: 'dataset_collection', collection_type: output?.collection_type ?? 'list' }];
  });
  const resolved = inferStepOutputTypes(steps, models);
  const outputs = steps.flatMap((step, index) =>
    step.outputs.flatMap(({ output, label }) => {
      const found = resolved[index]?.find((one) => one.name === output);
      return found ? [{ ...found, name: label ?? `${index}:${output}` }] : [];
    }),
  );
  const missing = steps.flatMap((step, index) => (models[index]?.errors ? [step.tool?.id ?? step.label ?? ''] : []));
  return {
    name,
    tool: undefined,
    inputs,
    outputs,
    errors: missing.length > 0 ? `Not installed: ${missing.join(', ')}` : undefined,
    changes: models.flatMap(({ changes }) => changes),
  };
}

/** Returns the tools that a workflow or its subworkflows need and that are not installed on this node. */
export function findMissingWorkflowTools(
  { steps }: Pick<WorkflowDefinition, 'steps'>,
  deps: Pick<WorkflowEditorStepModelDeps, 'toolbox' | 'ownTool'>,
): { id: string; version: string }[] {
  const missing = new Map<string, { id: string; version: string }>();
  for (const { tool, subworkflow, ...step } of steps) {
    for (const one of subworkflow ? findMissingWorkflowTools(subworkflow, deps) : [])
      missing.set(JSON.stringify(one), one);
    if (step.type !== 'tool' || tool === undefined || resolveStepTool({ tool }, deps).tool) continue;
    if (tool.id === UNREADABLE_WORKFLOW_TOOL_ID) continue;
    const one = { id: tool.id || (tool.uuid ?? UNNAMED_EMBEDDED_TOOL), version: tool.version };
    missing.set(JSON.stringify(one), one);
  }
  return [...missing.values()];
}
