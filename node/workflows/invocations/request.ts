/**
 * Normalises a request to run a workflow, in any form that Galaxy's clients have used: inputs and flat parameters by
 * step index, and one run for each value of a batch. No I/O.
 */
import type { JsonObject, JsonValue } from '../../../protocol/account/entry.js';
import { toVersion4Uuid } from '../../formats/uuid.js';
import { isObject } from '../../toolbox/parameters/data-reference.js';
import { assertCompiledRegexSizeWithinLimit } from '../../toolbox/parameters/pattern-limit.js';
import { createToolRequestInterpreterBudget } from '../../toolbox/parameters/scope.js';
import { isInputStepType } from '../check.js';
import type { WorkflowDefinition, WorkflowStep } from '../definition.js';
import { isFileOrCollectionDefault } from '../step-defaults.js';
import { invocationErrors } from './errors.js';
import { getInputConstraints } from './input-rules.js';
import { createWorkflowInputValidator } from './input-value.js';

export interface InvocationRequest {
  /** The workflow's inputs, keyed as `inputsBy` specifies; undefined if the request has none. */
  inputs?: JsonObject | undefined;
  inputsBy?: string | undefined;
  parameters?: JsonObject | undefined;
  /** Whether `parameters` is keyed only by step index. */
  isNormalized?: boolean | undefined;
}

export interface NormalizedInvocationRequest {
  /** Inputs by step index: a value, or a reference to a dataset or collection. */
  inputs: { [step: string]: JsonValue };
  parameters: { [step: string]: JsonObject };
  /** The values selected for this workflow run from the request's batch inputs, which expand into several runs. */
  chosen: JsonValue[];
}

const RUNS_MAX = 1000;
const DEFAULT_INPUTS_BY = 'step_index|step_uuid';

/**
 * Validates an invocation request and expands it into one run for each batch value.
 * @throws `invocations/cannot-run`, `invocations/rejected-value`
 */
export function expandInvocationRequest(
  definition: WorkflowDefinition,
  request: InvocationRequest,
): NormalizedInvocationRequest[] {
  if (definition.steps.length === 0) throw cannotRun('it does not have any steps');
  const withCurrentUuids = createStepUuidUpdater(definition);
  const parameters = parametersByStep(
    definition,
    withCurrentUuids(request.parameters ?? {}),
    request.isNormalized ?? false,
  );
  assertCompiledRegexSizeWithinLimit(
    definition.steps.map((step) => getInputConstraints(step).validators ?? []),
    'The workflow',
  );
  const effort = createToolRequestInterpreterBudget();
  const checkers = definition.steps.map((step, index) =>
    step.type === 'parameter_input'
      ? createWorkflowInputValidator(getInputConstraints(step), nameOf(index, step), effort, step.label)
      : undefined,
  );
  return expandBatches(withCurrentUuids(request.inputs ?? {}), parameters).map(
    ({ inputs: given, parameters: params, chosen }) => {
      const inputs = inputsByStep(definition, given, request.inputsBy || DEFAULT_INPUTS_BY);
      for (const [index, step] of definition.steps.entries()) {
        if (!isInputStepType(step.type)) continue;
        // The run form sends a workflow's inputs as parameters of their input steps.
        const own = params[index];
        if (own !== undefined && inputs[index] === undefined) inputs[index] = inputAmong(own, index, step);
        delete params[index];
        const value = step.type === 'parameter_input' ? unwrapParameterValue(inputs[index]) : inputs[index];
        const check = checkers[index];
        if (value === undefined || value === null) {
          const { optional, default: fallback } = getInputConstraints(step);
          if (fallback === undefined && !optional) {
            const label = step.label ? ` (${step.label})` : '';
            throw cannotRun(`the input of step ${index + 1}${label} is not optional and no input provided`);
          }
          if (value === undefined) delete inputs[index];
          else inputs[index] = value;
        } else if (check) inputs[index] = check(value);
      }
      return { inputs, parameters: params, chosen };
    },
  );
}

/** Returns a function that replaces the keys which name a step by its UUID in another version, as up to 0.6.0. */
function createStepUuidUpdater({ steps }: WorkflowDefinition): (given: JsonObject) => JsonObject {
  const uuids = new Set(steps.map(({ uuid }) => uuid));
  const names = new Set(steps.flatMap(({ uuid, label, tool }, index) => [uuid, label, tool?.id, String(index)]));
  const update = (key: string) => (!names.has(key) && uuids.has(toVersion4Uuid(key)) ? toVersion4Uuid(key) : key);
  return (given) => Object.fromEntries(Object.entries(given).map(([key, value]) => [update(key), value]));
}

/** Accepts an entry of `input_step_parameters`, as older BioBlend reruns send, and a batch that is switched off. */
function unwrapParameterValue(sent: JsonValue | undefined): JsonValue | undefined {
  if (!isObject(sent)) return sent;
  if (sent.parameter_value !== undefined) return sent.parameter_value;
  return sent.batch === false && Array.isArray(sent.values) && sent.values.length === 1 ? sent.values[0] : sent;
}

function inputAmong(own: JsonObject, index: number, step: WorkflowStep): JsonValue {
  if (Object.hasOwn(own, 'input')) return own.input as JsonValue;
  throw cannotRun(
    `the input ${nameOf(index, step)} must be given in "inputs", or as "input" in the parameters of its step`,
  );
}

function inputsByStep({ steps }: WorkflowDefinition, given: JsonObject, by: string): { [step: string]: JsonValue } {
  const inputs: { [step: string]: JsonValue } = {};
  const schemes = by.split('|');
  const known = new Set<string>();
  for (const [index, step] of steps.entries()) {
    for (const scheme of schemes) {
      const key = keyOf(step, index, scheme);
      if (!isInputStepType(step.type) || key === undefined || !Object.hasOwn(given, key)) continue;
      known.add(key);
      inputs[index] = given[key] as JsonValue;
    }
  }
  const unknown = Object.keys(given).find((key) => !known.has(key));
  if (unknown !== undefined) {
    const labels = steps.flatMap((step, index) => (isInputStepType(step.type) ? [nameOf(index, step)] : []));
    const possible = labels.length > 0 ? `its inputs are ${labels.join(', ').slice(0, 500)}` : 'it has no inputs';
    throw cannotRun(
      `a value was given for "${unknown.slice(0, 100)}", which is not an input of the workflow; ${possible}`,
    );
  }
  return inputs;
}

function keyOf(step: WorkflowStep, index: number, scheme: string): string | undefined {
  switch (scheme) {
    case 'step_index':
    case 'step_id':
      return String(index);
    case 'step_uuid':
      return step.uuid;
    case 'name':
      return step.label;
    default:
      throw cannotRun(`"${scheme.slice(0, 40)}" is not a valid value for inputs_by; use step_index, step_uuid or name`);
  }
}

/**
 * Collects each step's parameters, which may be keyed by tool id, step index or step UUID, in increasing precedence.
 */
function parametersByStep(
  { steps }: WorkflowDefinition,
  given: JsonObject,
  isNormalized: boolean,
): { [step: string]: JsonObject } {
  const found: { [step: string]: JsonObject } = {};
  const known = new Set<string>();
  for (const [index, step] of steps.entries()) {
    const keys = isNormalized ? [String(index)] : [step.tool?.id ?? '', String(index), step.uuid];
    for (const key of keys) if (key !== '') known.add(key);
    const params: JsonObject = {};
    for (const key of keys) {
      const values = key !== '' && Object.hasOwn(given, key) ? (given[key] ?? {}) : {};
      if (!isObject(values))
        throw cannotRun(`the parameters for "${key.slice(0, 200)}" must be an object of names and values`);
      Object.assign(params, values);
    }
    if (step.type === 'pause' && Object.keys(params).length > 0)
      throw cannotRun(`step ${index + 1} is a pause, which has no parameters`);
    if (step.type === 'pick_value' && Object.keys(params).length > 0)
      throw cannotRun(`step ${index + 1} picks a value, and has no parameters`);
    // Accept the legacy form for a single parameter, `{param, value}`.
    if (typeof params.param === 'string' && Object.hasOwn(params, 'value')) {
      const { param, value, ...rest } = params;
      found[index] = flat({ ...rest, [param as string]: value as JsonValue });
    } else if (Object.keys(params).length > 0) found[index] = flat(params);
    if (found[index] && step.type === 'subworkflow' && !isNormalized) {
      throw cannotRun('parameters for the steps of a subworkflow require "parameters_normalized"');
    }
  }
  const unknown = Object.keys(given).find((key) => !known.has(key));
  if (unknown !== undefined) {
    throw cannotRun(
      `parameters were given for "${unknown.slice(0, 200)}", which is not a step or tool of the workflow`,
    );
  }
  return found;
}

/** Flattens nested parameters: `{cond: {moo: 4}}` becomes `cond|moo`. Data references and batches are not flattened. */
function flat(params: JsonObject, prefix = '', depth = 0): JsonObject {
  const all: JsonObject = {};
  for (const [name, value] of Object.entries(params)) {
    const isWhole =
      !isObject(value) ||
      'src' in value ||
      'values' in value ||
      isFileOrCollectionDefault(value) ||
      Array.isArray(value.rules) ||
      '__class__' in value ||
      depth > 20;
    if (isWhole || name === '__POST_JOB_ACTIONS__') all[prefix + name] = value as JsonValue;
    else Object.assign(all, flat(value, `${prefix}${name}|`, depth + 1));
  }
  return all;
}

interface Batch {
  values: JsonValue[];
  isLinked: boolean;
  put(run: Unbatched, value: JsonValue): void;
}

interface Unbatched {
  inputs: JsonObject;
  parameters: { [step: string]: JsonObject };
  chosen: JsonValue[];
}

/** Expands batch values into runs. Linked batches are paired by position; the others form a Cartesian product. */
function expandBatches(inputs: JsonObject, parameters: { [step: string]: JsonObject }): Unbatched[] {
  const batches: Batch[] = [];
  const find = (value: JsonValue | undefined, put: Batch['put']) => {
    if (!isObject(value) || !Array.isArray(value.values) || value.batch !== true) return;
    batches.push({ values: value.values, isLinked: value.product !== true, put });
  };
  for (const [key, value] of Object.entries(inputs)) {
    find(value, (run, one) => {
      run.inputs[key] = one;
    });
  }
  for (const [step, params] of Object.entries(parameters)) {
    for (const [key, value] of Object.entries(params)) {
      find(value, (run, one) => {
        run.parameters[step] = { ...run.parameters[step], [key]: one };
      });
    }
  }
  const linked = batches.filter(({ isLinked }) => isLinked);
  const count = linked[0]?.values.length ?? 1;
  if (linked.some(({ values }) => values.length !== count)) {
    throw cannotRun('the linked batch inputs must all have the same number of values');
  }
  let runs = Array.from({ length: count }, (_, at) =>
    linked.map((batch) => ({ batch, value: batch.values[at] ?? null })),
  );
  for (const batch of batches.filter(({ isLinked }) => !isLinked)) {
    if (runs.length * batch.values.length > RUNS_MAX)
      throw cannotRun(`one request can start at most ${RUNS_MAX} runs (run.invocations)`);
    runs = runs.flatMap((run) => batch.values.map((value) => [...run, { batch, value }]));
  }
  if (runs.length > RUNS_MAX) throw cannotRun(`one request can start at most ${RUNS_MAX} runs (run.invocations)`);
  return runs.map((choices) => {
    const run: Unbatched = {
      inputs: { ...inputs },
      parameters: { ...parameters },
      chosen: choices.map(({ value }) => value),
    };
    for (const { batch, value } of choices) batch.put(run, value);
    return run;
  });
}

function nameOf(index: number, { label }: Pick<WorkflowStep, 'label'>): string {
  return label ? `"${label}"` : `of step ${index + 1}`;
}

function cannotRun(reason: string): Error {
  return invocationErrors('cannot-run', { reason });
}
