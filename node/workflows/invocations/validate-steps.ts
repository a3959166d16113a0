/**
 * Validates every step when a workflow is invoked, before anything is written: each value, connection and action must
 * match the step's tool. Values that depend on data are validated when their step is scheduled. No I/O.
 */

import type { JsonObject, JsonValue } from '../../../protocol/account/entry.js';
import type { AccountView, InvocationInput } from '../../../protocol/account/records.js';
import type { LoadedToolParameter } from '../../toolbox/loaded.js';
import { createParameterFinder, formatParameterName } from '../../toolbox/parameters/finder.js';
import { createToolRequestInterpreterBudget } from '../../toolbox/parameters/scope.js';
import { buildToolInstallHint } from '../../toolbox/shed/names.js';
import type { Tool, Toolbox, ToolParameter, ToolParameterDataLookup } from '../../toolbox/tool.js';
import { parseShedToolId } from '../../toolbox/tool-address.js';
import { parseXmlBoolean } from '../../toolbox/wrapper/wrapper-xml.js';
import { formatStepName, getSubworkflowInputs, isInputStepType } from '../check.js';
import { flattenWorkflowSteps, type WorkflowDefinition, type WorkflowStep } from '../definition.js';
import { migrateRequestedParams } from '../former-steps.js';
import { getStepDefaults, isFileOrCollectionDefault } from '../step-defaults.js';
import {
  findRuntimeValuePaths,
  findUnmatchedConnections,
  findValuesWithoutToolParameter,
  isConditionOrOrderingInput,
  isConnectedOrRuntimeValue,
  isEmptyValue,
  parseInputNameFromStepCondition,
} from '../step-parameters.js';
import { isBundledWrapperOfExternalTool } from '../substitute-tools.js';
import { getPostJobActions, POST_JOB_ACTION_TYPES } from './actions.js';
import { invocationErrors } from './errors.js';
import { getStepInputConnections, OMITTED_WORKFLOW_INPUT, resolveInputStepValue } from './progress.js';
import type { WorkflowStepInputsByPath } from './step-readiness.js';
import { buildStepStateWithoutDatasets, groupSubworkflowParameters, isDataParameter } from './step-state.js';
import { findStepTool } from './step-tool.js';

const PROBLEMS_SHOWN_MAX = 200;

type StepParameters = { [step: string]: JsonObject };

/** A workflow or subworkflow, with what is known of it before it runs. */
interface Level {
  definition: WorkflowDefinition;
  parameters: StepParameters;
  /** Returns the value of a parameter input; undefined if a job will compute it. */
  inputValue(step: number): InvocationInput | undefined;
  mayBeSkipped: boolean;
}

interface Check {
  toolOf(step: WorkflowStep): Tool | undefined;
  errorsOf(tool: Tool, state: JsonObject): Record<string, string>;
  /** Whether the user allowed defaults to replace stored values that the tool no longer accepts. */
  isCorrected: boolean;
  /** Whether the request's values are known. A check of the workflow alone has none. */
  hasRequest: boolean;
  /** Whether the workflow has a data manager step, which may add reference data that is missing now. */
  fillsTables: boolean;
  /** Collects the tools whose requested version should be installed to resolve a problem. */
  toInstall: Set<string>;
}

/**
 * Validates all steps of a workflow against their tools, yielding after each. `parameters` are flat, by step index.
 * @throws `invocations/cannot-run`, listing the problems of all steps
 */
export function* generateParameterValidation(
  toolbox: Pick<Toolbox, 'tool' | 'ofUser' | 'expand'>,
  view: AccountView | undefined,
  context: ToolParameterDataLookup,
  definition: WorkflowDefinition,
  parameters: StepParameters,
  { inputs, isCorrected = false }: { inputs?: { [step: string]: JsonValue }; isCorrected?: boolean } = {},
): Generator<void, void> {
  const options = { effort: createToolRequestInterpreterBudget(), isWorkflowStep: true, keepsInvalid: true };
  const find = ({ tool }: WorkflowStep) => tool && findStepTool(toolbox, view, tool);
  const check: Check = {
    toolOf: find,
    errorsOf: (tool, state) => toolbox.expand(tool, state, context, options).errors,
    isCorrected,
    hasRequest: inputs !== undefined,
    fillsTables: flattenWorkflowSteps(definition).some((step) => find(step)?.dataManager),
    toInstall: new Set(),
  };
  const inputValue = (index: number) => {
    const [step, value] = [definition.steps[index], inputs?.[index]];
    if (inputs === undefined || step?.type !== 'parameter_input') return undefined;
    return resolveInputStepValue(step, value === undefined ? undefined : { kind: 'value', value });
  };
  const problems = yield* problemsIn({ definition, parameters, inputValue, mayBeSkipped: false }, check);
  if (problems.length === 0) return;
  const more = problems.length > PROBLEMS_SHOWN_MAX ? `; and ${problems.length - PROBLEMS_SHOWN_MAX} more` : '';
  const reason = `${problems.slice(0, PROBLEMS_SHOWN_MAX).join('; ')}${more}.${buildToolInstallHint(check.toInstall)}`;
  throw invocationErrors('cannot-run', { reason: reason.replace(/\.$/, '') });
}

/** Every step in the order of `flattenWorkflowSteps`, with its state as far as that is known before any job has run. */
export function getStepStatesBeforeRun(
  definition: WorkflowDefinition,
  run: { inputs: { [step: string]: InvocationInput }; parameters?: StepParameters | undefined },
): { step: WorkflowStep; stateFor(tool: Tool): JsonObject }[] {
  const within = (level: Level): ReturnType<typeof getStepStatesBeforeRun> =>
    level.definition.steps.flatMap((step, index) => {
      const stateFor = ({ inputs }: Tool) =>
        buildStepStateWithoutDatasets(
          step.state,
          migrateRequestedParams(step, level.parameters[index]),
          knownConnections(level, index),
          inputs,
        );
      return [{ step, stateFor }, ...(step.subworkflow ? within(innerLevel(level, index, step.subworkflow)) : [])];
    });
  const inputValue = (index: number) => {
    const step = definition.steps[index];
    return step?.type === 'parameter_input' ? resolveInputStepValue(step, run.inputs[index]) : undefined;
  };
  return within({ definition, parameters: run.parameters ?? {}, inputValue, mayBeSkipped: false });
}

function innerLevel(outer: Level, index: number, definition: WorkflowDefinition): Level {
  const step = outer.definition.steps[index] as WorkflowStep;
  const parameters = groupSubworkflowParameters(outer.parameters[index] ?? {}) as StepParameters;
  const inputValue = (inner: number) => {
    const input = definition.steps[inner];
    const source = step.connections.find((one) => one.inner === inner)?.from.step;
    const value = source === undefined ? undefined : outer.inputValue(source);
    return value && input?.type === 'parameter_input' ? resolveInputStepValue(input, value) : undefined;
  };
  const mayBeSkipped = outer.mayBeSkipped || step.when !== undefined;
  return { definition, parameters, inputValue, mayBeSkipped };
}

/**
 * Returns the connected values of a step that are known before the run. A value that a job will compute is an empty
 * list.
 */
function knownConnections(level: Level, index: number): WorkflowStepInputsByPath {
  const connected: WorkflowStepInputsByPath = new Map();
  for (const [path, sources] of getStepInputConnections(level.definition, index)) {
    const values = sources.map((from) => level.inputValue(from.step));
    connected.set(
      path,
      values.every((value) => value !== undefined)
        ? values.map((one) => (one.kind === 'value' && one.value === null ? OMITTED_WORKFLOW_INPUT : one))
        : [],
    );
  }
  return connected;
}

function* problemsIn(level: Level, check: Check): Generator<void, string[]> {
  const found: string[] = [];
  for (const [index, step] of level.definition.steps.entries()) {
    const tool = check.toolOf(step);
    const problems = tool ? toolProblems(level, index, tool, check) : yield* subworkflowProblems(level, index, check);
    for (const problem of problems) found.push(`${formatStepName(index, step)} ${problem.replace(/\.$/, '')}`);
    yield;
  }
  return found;
}

function* subworkflowProblems(outer: Level, index: number, check: Check): Generator<void, string[]> {
  const step = outer.definition.steps[index] as WorkflowStep;
  const { subworkflow: definition, connections } = step;
  if (definition === undefined) return [];
  const requested = outer.parameters[index] ?? {};
  const lost = connections.filter(({ input, inner }, position) => {
    if (inner === undefined) return !isConditionOrOrderingInput(step, input);
    return (
      !isInputStepType(definition.steps[inner]?.type ?? 'tool') ||
      connections.findIndex((one) => one.inner === inner) < position
    );
  });
  const unplaced = Object.entries(requested).filter(([path, value]) => {
    const inner = definition.steps[Number(/^(\d+)\|./.exec(path)?.[1])];
    // A path of step numbers alone names no parameter. BioBlend sends one, and Galaxy and 0.2.0 accept it.
    const namesOnlySteps = inner !== undefined && /^\d+\|\d+$/.test(path);
    return !inner?.tool && !inner?.subworkflow && !isEmptyValue(value) && !namesOnlySteps;
  });
  const named = getSubworkflowInputs(definition);
  const isUnconnected = (name: string) =>
    named.has(name) && !connections.some(({ inner }) => inner === named.get(name));
  return [
    ...listed(
      'has a default value for the unknown input',
      getStepDefaults(step).flatMap(([name]) =>
        named.has(name) || isConditionOrOrderingInput(step, name) ? [] : [name],
      ),
    ),
    ...listed(
      'is a subworkflow, and needs a connection or a default instead of a stored value for',
      Object.entries(step.state).flatMap(([name, value]) =>
        isUnconnected(name) && !isEmptyValue(value) ? [name] : [],
      ),
    ),
    // Ignore hide actions: the editor adds one to every unmarked output, and skipping them loses no result.
    ...listed(
      'is a subworkflow, so only a step inside it can have the action',
      step.actions.map(({ type }) => type).filter((type) => type !== 'HideDatasetAction'),
    ),
    ...listed(
      'has a connection to the unknown or already connected input',
      lost.map(({ input }) => input),
    ),
    ...listed(
      'was given a value for the unknown parameter',
      unplaced.map(([path]) => path),
    ),
    ...(yield* problemsIn(innerLevel(outer, index, definition), check)).map((problem) => `> ${problem}`),
  ];
}

function toolProblems(level: Level, index: number, tool: Tool, check: Check): string[] {
  const step = level.definition.steps[index] as WorkflowStep;
  const requested = migrateRequestedParams(step, level.parameters[index]);
  const sources = getStepInputConnections(level.definition, index);
  const open: WorkflowStepInputsByPath = new Map([...sources.keys()].map((path) => [path, []]));
  const finder = createParameterFinder(
    tool.inputs,
    buildStepStateWithoutDatasets(step.state, requested, open, tool.inputs),
  );
  const wanted = step.tool?.version || parseShedToolId(step.tool?.id ?? '')?.version || tool.version;
  // Like Galaxy, ignore unmatched values as leftovers of earlier tool versions, but only if the requested tool is
  // installed. With a substitute version or wrapper, they could be real settings.
  const ignoresLeftovers = (wanted === tool.version && !isBundledWrapperOfExternalTool(tool)) || check.isCorrected;
  const stored = createParameterFinder(tool.inputs, wanted === tool.version ? undefined : step.state);
  const actions = getPostJobActions(step, requested);
  const lacksOutput = (name: string) => name !== '' && !tool.outputs.some((output) => output.name === name);
  const lostActions = actions.filter(
    (action) => lacksOutput(action.output) && !(ignoresLeftovers && step.actions.includes(action)),
  );
  const takesOnlyData = (path: string) => finder(path).length > 0 && finder(path).every(isDataParameter);
  const isValue = (from: { step: number }) => level.definition.steps[from.step]?.type === 'parameter_input';
  const problems = [
    ...listed(
      'has a stored value for the unknown parameter',
      ignoresLeftovers ? [] : findValuesWithoutToolParameter(step.state, stored),
    ),
    ...listed('was given a value for the unknown parameter', findValuesWithoutToolParameter(requested, finder)),
    ...listed(
      'has default data for the unknown data parameter',
      getStepDefaults(step).flatMap(([path, value]) =>
        isFileOrCollectionDefault(value) &&
        !finder(path).some(isDataParameter) &&
        !isConditionOrOrderingInput(step, path)
          ? [path]
          : [],
      ),
    ),
    ...listed('has a connection to the unknown parameter', findUnmatchedConnections(step, finder)),
    ...listed(
      'has both a connection and a run-time value for',
      [...sources.keys()].filter((path) => Object.hasOwn(requested, path) && !isEmptyValue(requested[path] ?? null)),
    ),
    ...listed(
      'has a parameter input connected to the data input',
      [...sources].filter(([path, from]) => takesOnlyData(path) && from.some(isValue)).map(([path]) => path),
    ),
    ...listed(
      'has the unknown action',
      actions.map(({ type }) => type).filter((type) => !POST_JOB_ACTION_TYPES.has(type)),
    ),
    ...listed(
      'has an action for the missing output',
      lostActions.map(({ output }) => output),
    ),
    ...valueProblems(level, index, tool, check),
  ];
  if (problems.length === 0 || wanted === tool.version) return problems;
  check.toInstall.add(step.tool?.id ?? '');
  return [`was written for version ${wanted} of ${tool.name}, but this node has ${tool.version}`, ...problems];
}

function valueProblems(level: Level, index: number, tool: Tool, check: Check): string[] {
  const step = level.definition.steps[index] as WorkflowStep;
  const requested = migrateRequestedParams(step, level.parameters[index]);
  const connected = knownConnections(level, index);
  const [condition] = connected.get(parseInputNameFromStepCondition(step.when ?? '') ?? '') ?? [];
  const isWanted = step.when === undefined || (condition?.kind === 'value' && condition.value === true);
  const isCertain = isWanted && !level.mayBeSkipped;
  const state = buildStepStateWithoutDatasets(step.state, requested, connected, tool.inputs);
  const finder = createParameterFinder(tool.inputs, state);
  // Find the conditionals whose selector value comes from a job that has yet to run. Their validation errors may belong
  // to a case that is never used.
  const undecided = [...connected].flatMap(([path, values]) => {
    const group = path.slice(0, path.lastIndexOf('|') + 1);
    const isTest = finder(group.slice(0, -1)).some(({ test }) => test && group + test.name === path);
    return isTest && values.length === 0 ? [group] : [];
  });
  const unset = (check.hasRequest && isCertain ? findRuntimeValuePaths(step.state) : []).flatMap((path) => {
    const [parameter] = finder(path);
    const isGiven =
      connected.has(path) || (Object.hasOwn(requested, path) && !isConnectedOrRuntimeValue(requested[path]));
    if (parameter === undefined || isGiven || undecided.some((group) => path.startsWith(group))) return [];
    return hasNoOwnDefault(parameter) ? [`needs a value at run time for ${formatParameterName(path, parameter)}`] : [];
  });
  const invalid = Object.entries(check.errorsOf(tool, state)).flatMap(([path, reason]) => {
    const [parameter] = finder(path);
    const isRequested = Object.hasOwn(requested, path);
    const isStored = !isRequested && (connected.get(path)?.every((value) => value === OMITTED_WORKFLOW_INPUT) ?? true);
    if (
      parameter === undefined ||
      undecided.some((group) => path.startsWith(group)) ||
      connected.get(path)?.length === 0
    )
      return [];
    if (
      isDataParameter(parameter) ? isRequested || connected.has(path) || step.rest.in : dependsOnData(parameter, check)
    )
      return [];
    if ((isStored && check.isCorrected) || (!isCertain && !isRequested)) return [];
    const label =
      parameter.label && parameter.label !== parameter.name ? `"${parameter.label}" (${path})` : `"${path}"`;
    return [`has an invalid value for ${label}: ${reason}`];
  });
  return [...unset, ...invalid];
}

/** Whether a required choice would fall on whichever genome, column or group comes first, since the wrapper names none. */
function hasNoOwnDefault(parameter: ToolParameter): boolean {
  const { type, optional, dynamic, options = [], value, attributes } = parameter as LoadedToolParameter;
  if (optional) return false;
  if (type === 'data_column') return value === undefined && !parseXmlBoolean(attributes.accept_default, false);
  return type === 'group_tag' || (dynamic !== undefined && options.length === 0);
}

function dependsOnData(parameter: ToolParameter, { fillsTables }: Check): boolean {
  const { dynamic } = parameter as LoadedToolParameter;
  if (dynamic === undefined) return parameter.type === 'data_column' || parameter.type === 'group_tag';
  return fillsTables || dynamic.source.kind !== 'table' || dynamic.filters.some(({ depends }) => depends !== undefined);
}

function listed(problem: string, names: readonly string[]): string[] {
  const all = [...new Set(names)];
  const shown = all.slice(0, PROBLEMS_SHOWN_MAX).map((name) => `"${name.slice(0, 200)}"`);
  return all.length === 0 ? [] : [`${problem} ${shown.join(', ')}${all.length > shown.length ? ' and more' : ''}`];
}
