/**
 * Reads and writes Galaxy's native workflow format, `.ga`. Old variants are accepted: step state that is JSON-encoded
 * several times, a connection without a list, outputs by name only, and missing UUIDs. Files are written in the current
 * format.
 */

import { z } from 'zod';
import type { JsonObject, JsonValue } from '../../protocol/account/entry.js';
import { parseToFirstIssue } from '../../protocol/runtime/text/schema-messages.js';
import { deriveUuidFromText, getUuidVersion, toVersion4Uuid } from '../formats/uuid.js';
import { isObject, tryParseToolParameterJson } from '../toolbox/parameters/data-reference.js';
import {
  createBadStepError,
  formatStepName,
  getSubworkflowInputs,
  isInputStepType,
  validateWorkflowSteps,
  WORKFLOW_STEPS_MAX,
} from './check.js';
import { upgradeStoredComments } from './comments.js';
import type {
  PostJobAction,
  StepConnection,
  WorkflowDefinition,
  WorkflowOutput,
  WorkflowStep,
  WorkflowStepType,
} from './definition.js';
import { getWrittenToolUuid, ORDER_ONLY_CONNECTION, readStepToolUuid } from './definition.js';
import { workflowErrors } from './errors.js';
import { normalizeInputStepState } from './input-state.js';
import { type StepRenumbering, sortStepsTopologically } from './order.js';
import { getPickState, STORED_PICK_TOOL_ID } from './pick-value.js';
import { applyStepDefaults, isFileOrCollectionDefault } from './step-defaults.js';
import { getRegistryAddress } from './subworkflow-links.js';

export const SUBWORKFLOW_DEPTH_MAX = 20;
/**
 * Maximum length of a supplied UUID when used as a hash seed. It can be any text, and is hashed for each derived UUID.
 */
const SEED_CHARS_MAX = 100;
/** Galaxy's version, and that of releases up to 0.6.0. */
const STEP_UUID_VERSIONS: ReadonlySet<number | undefined> = new Set([4, 8]);
const STEP_TYPES: readonly WorkflowStepType[] = [
  'data_input',
  'data_collection_input',
  'parameter_input',
  'tool',
  'subworkflow',
  'pause',
  'pick_value',
];

const text = z.union([z.string(), z.number()]).transform(String);
const optionalText = text.nullish().transform((value) => value ?? undefined);
/** Schema of an optional UUID. Python writes a missing one as "None". */
const uuid = optionalText.transform((value) => (value === 'None' || value === '' ? undefined : value));
const stepId = z.coerce.number().int().nonnegative();

const connection = z.looseObject({
  id: stepId,
  output_name: text,
  input_subworkflow_step_id: stepId.nullish(),
});
const connections = z.record(
  z.string(),
  z.union([z.array(connection), connection.transform((one) => [one]), z.null()]),
);

const output = z.union([
  text.transform((output_name) => ({ output_name, label: undefined, uuid: undefined })),
  z.looseObject({ output_name: text, label: optionalText, uuid }),
]);
const outputs = z.union([
  z.array(output),
  z
    .record(z.string(), z.looseObject({ label: optionalText, uuid }))
    .transform((named) => Object.entries(named).map(([output_name, one]) => ({ ...one, output_name }))),
]);

const action = z.looseObject({
  action_type: text,
  output_name: optionalText,
  // gxformat2 writes `true` for an action without arguments.
  action_arguments: z.union([z.record(z.string(), z.unknown()), z.literal(true).transform(() => ({}))]).nullish(),
});
const actions = z.union([z.array(action), z.record(z.string(), action).transform((named) => Object.values(named))]);

const stepFields = z.looseObject({
  id: stepId.optional(),
  type: optionalText,
  uuid,
  label: optionalText,
  annotation: optionalText,
  tool_id: optionalText,
  content_id: optionalText,
  tool_version: optionalText,
  tool_uuid: uuid,
  tool_state: z.union([z.string(), z.record(z.string(), z.unknown())]).nullish(),
  input_connections: connections.nullish(),
  workflow_outputs: outputs.nullish(),
  post_job_actions: actions.nullish(),
  when: optionalText,
  position: z.unknown().optional(),
  subworkflow: z.unknown().optional(),
});
type StepFields = z.output<typeof stepFields>;

const fields = z.looseObject({
  name: optionalText,
  annotation: optionalText,
  tags: z
    .union([
      z.array(text),
      z
        .string()
        .max(65_535)
        .transform((all) => all.split(',').filter((tag) => tag !== '')),
    ])
    .nullish(),
  uuid,
  steps: z.union([z.record(z.string(), z.unknown()), z.array(z.unknown())]),
  comments: z.array(z.unknown()).nullish(),
  report: z.looseObject({ markdown: z.string().nullish() }).nullish(),
});

const STEP_FIELDS = new Set(Object.keys(stepFields.shape));
/** Top-level fields that are not preserved in `rest`, because they are parsed or regenerated. */
const FIELDS = new Set([...Object.keys(fields.shape), 'a_galaxy_workflow', 'format-version']);

/** Resolves the workflow of a subworkflow step that refers to it by id instead of embedding it. */
export type SubworkflowResolver = (id: string, step: string) => WorkflowDefinition;

/**
 * Parses and validates a workflow in .ga format. Its UUIDs get version 4, which Galaxy requires; releases up to 0.6.0
 * stored and exported others.
 * @param isUpload Whether to reject a step's UUID that neither Galaxy nor a node can have written
 * @throws `workflows/not-a-workflow`, `workflows/bad-step`
 */
export function parseGaWorkflow(given: unknown, find?: SubworkflowResolver, isUpload = false): WorkflowDefinition {
  return readLevel(given, { find, isUpload, steps: 0, renumbered: new Map() }, 0);
}

interface ParseContext {
  find: SubworkflowResolver | undefined;
  isUpload: boolean;
  /** Number of steps read so far, including those of subworkflows. */
  steps: number;
  renumbered: Map<WorkflowDefinition | undefined, StepRenumbering>;
}

function readLevel(given: unknown, context: ParseContext, depth: number): WorkflowDefinition {
  const parsed = parseToFirstIssue(fields, given);
  if (parsed.issue !== undefined) throw workflowErrors('not-a-workflow', { reason: issueText(parsed.issue) });
  const { name, annotation, tags, comments, report, steps: given_, ...others } = parsed.data;
  const id = others.uuid ? toVersion4Uuid(others.uuid) : deriveUuidFromText(`workflow:${JSON.stringify(given)}`);
  const entries = Object.entries(given_).sort(([a], [b]) => Number(a) - Number(b));
  const uuids = new Set<string>();
  const givenUuids = new Set<string>();
  const keys = new Set<number>();
  const read = entries.map(([place, one], index) => {
    context.steps += 1;
    if (context.steps > WORKFLOW_STEPS_MAX)
      throw createBadStepError(
        index,
        getRawLabel(one),
        `exceeds the limit of ${WORKFLOW_STEPS_MAX} steps (workflow.steps)`,
      );
    const parsed = parseToFirstIssue(stepFields, one);
    if (parsed.issue !== undefined)
      throw createBadStepError(index, getRawLabel(one), `is malformed: ${issueText(parsed.issue)}`);
    const step = readStep(parsed.data, index, context, depth);
    const key = parsed.data.id ?? Number(place);
    if (keys.has(key)) throw createBadStepError(index, step, `has the same id as another step (${key})`);
    keys.add(key);
    if (givenUuids.has(step.uuid))
      throw createBadStepError(index, step, `has the same UUID as another step (${step.uuid})`);
    if (step.uuid !== '') {
      if (context.isUpload && !STEP_UUID_VERSIONS.has(getUuidVersion(step.uuid))) {
        const reason = `has "${step.uuid.slice(0, 100)}" instead of a UUID of version 4. Remove it to get a new one`;
        throw createBadStepError(index, step, reason);
      }
      givenUuids.add(step.uuid);
      step.uuid = toVersion4Uuid(step.uuid);
    }
    for (let n = 0; step.uuid === '' || uuids.has(step.uuid); n += 1)
      step.uuid = deriveUuidFromText(`step:${id}:${index}:${n}`);
    uuids.add(step.uuid);
    return { key, step, within: context.renumbered.get(step.subworkflow) };
  });
  const names = new Map(read.map(({ key }) => [String(key), key]));
  for (const { key, step } of read) if (step.label) names.set(step.label, key);
  const drawn = upgradeStoredComments((comments ?? []) as JsonValue[], names);
  const { steps: ordered, comments: moved, indexOf } = sortStepsTopologically(read, drawn);
  for (const [index, step] of ordered.entries()) if (step.subworkflow) connectInside(step, step.subworkflow, index);
  const steps = ordered.map(applyStepDefaults);
  validateWorkflowSteps(steps);
  const { markdown: _markdown, ...reportSettings } = (report ?? {}) as JsonObject;
  const definition = {
    name: name?.trim() || 'Unnamed workflow',
    annotation: annotation ?? '',
    tags: tags ?? [],
    uuid: id,
    steps,
    comments: moved,
    ...(report?.markdown ? { report: report.markdown } : {}),
    rest: {
      ...without(parsed.data, FIELDS),
      ...(Object.keys(reportSettings).length > 0 ? { report: reportSettings } : {}),
    },
  };
  context.renumbered.set(definition, indexOf);
  return definition;
}

function readStep(given: StepFields, index: number, context: ParseContext, depth: number): WorkflowStep {
  const isStoredPick = (given.tool_id || given.content_id) === STORED_PICK_TOOL_ID;
  const type = (isStoredPick ? 'pick_value' : (given.type ?? 'tool')) as WorkflowStepType;
  if (!STEP_TYPES.includes(type)) throw createBadStepError(index, getRawLabel(given), `has the unknown type "${type}"`);
  const state = parseStepToolState(given.tool_state);
  if (state === undefined)
    throw createBadStepError(index, getRawLabel(given), 'has a tool_state that is not a JSON object');
  const step: WorkflowStep = {
    type,
    uuid: given.uuid ?? '',
    label: given.label || (isInputStepType(type) ? getFormerInputLabel(state) : undefined),
    annotation: given.annotation ?? '',
    state: normalizeInputStepState(type, state),
    connections: Object.entries(given.input_connections ?? {}).flatMap(([input, all]) =>
      (all ?? []).map((one): StepConnection => {
        const inner = one.input_subworkflow_step_id;
        return { input, from: { step: one.id, output: one.output_name }, ...(inner == null ? {} : { inner }) };
      }),
    ),
    outputs: (given.workflow_outputs ?? []).map(
      ({ output_name, label, uuid }, n): WorkflowOutput => ({
        output: output_name,
        label: label || undefined,
        uuid: uuid
          ? toVersion4Uuid(uuid)
          : deriveUuidFromText(`output:${given.uuid?.slice(0, SEED_CHARS_MAX) ?? index}:${output_name}:${n}`),
      }),
    ),
    actions: (given.post_job_actions ?? []).map(
      (one): PostJobAction => ({
        type: one.action_type,
        output: one.output_name ?? '',
        arguments: (one.action_arguments ?? {}) as JsonObject,
      }),
    ),
    when: given.when || undefined,
    position: (given.position ?? null) as JsonValue,
    rest: without(given, STEP_FIELDS),
  };
  if (type === 'pick_value') step.state = getPickState(step);
  if (type === 'tool') {
    const id = given.tool_id || given.content_id || given.tool_uuid;
    const isWritten = given.rest !== undefined || given.tool_representation !== undefined;
    if (!id && !isWritten) throw createBadStepError(index, getRawLabel(given), 'does not specify a tool');
    const toolUuid = readStepToolUuid(given);
    step.tool = { id: id ?? '', version: given.tool_version ?? '', ...(toolUuid ? { uuid: toolUuid } : {}) };
  }
  if (type === 'subworkflow') {
    if (depth >= SUBWORKFLOW_DEPTH_MAX)
      throw createBadStepError(index, step, `is nested more than ${SUBWORKFLOW_DEPTH_MAX} subworkflows deep`);
    const id = given.content_id ?? given.tool_id ?? getRegistryAddress(given);
    if (given.subworkflow != null) step.subworkflow = readLevel(given.subworkflow, context, depth + 1);
    else if (id && context.find) {
      step.subworkflow = context.find(id, formatStepName(index, step));
      // The subworkflow is stored as a copy, so it must pass the step and depth limits that apply when that copy is
      // read.
      readLevel(serializeGaWorkflow(step.subworkflow), context, depth + 1);
    } else throw createBadStepError(index, step, 'is a subworkflow step without a workflow');
  }
  return step;
}

/** Resolves connections to a subworkflow's input steps by name (label, index, or both) where no step id is given. */
function connectInside(step: WorkflowStep, subworkflow: WorkflowDefinition, index: number): void {
  const inputs = getSubworkflowInputs(subworkflow);
  for (const connection of step.connections) {
    if (connection.inner !== undefined || connection.input === ORDER_ONLY_CONNECTION) continue;
    const inner = inputs.get(connection.input) ?? inputs.get(connection.input.split(':')[0] as string);
    if (inner !== undefined) connection.inner = inner;
    else if (step.when === undefined && connection.input !== 'when') {
      throw createBadStepError(
        index,
        step,
        `has a connection to "${connection.input}", which is not an input of its subworkflow`,
      );
    }
  }
}

/**
 * Parses a step's `tool_state`: an object, its JSON, or empty. Returns undefined for anything else.
 * @throws `json/too-deep`
 */
export function parseStepToolState(given: unknown): JsonObject | undefined {
  if (given == null || given === '' || given === 'null') return {};
  const state = typeof given === 'string' ? tryParseToolParameterJson(given) : given;
  if (!isObject(state)) return undefined;
  const own = Object.entries(state).filter(([name]) => !name.startsWith('__'));
  const isDoubleEncoded =
    own.length > 0 &&
    own.every(([, value]) => typeof value === 'string' && tryParseToolParameterJson(value) !== undefined);
  const values = Object.entries(state).map(([name, value]) => {
    const once = isDoubleEncoded && typeof value === 'string' ? decodeValue(value) : value;
    return [name, unwrapUnvalidated(once as JsonValue)];
  });
  return Object.fromEntries(values) as JsonObject;
}

/**
 * Decodes a JSON-encoded value. A number whose spelling would change, such as `1.0`, stays a string; tools accept both.
 */
function decodeValue(value: string): JsonValue {
  const parsed = tryParseToolParameterJson(value);
  return parsed === undefined || (typeof parsed === 'number' && String(parsed) !== value) ? value : parsed;
}

/** Unwraps the `UnvalidatedValue` objects found in old workflow files. */
function unwrapUnvalidated(value: JsonValue): JsonValue {
  if (Array.isArray(value)) return value.map(unwrapUnvalidated);
  if (!isObject(value)) return value;
  if (value.__class__ === 'UnvalidatedValue') return unwrapUnvalidated(value.value ?? null);
  return Object.fromEntries(Object.entries(value).map(([key, one]) => [key, unwrapUnvalidated(one as JsonValue)]));
}

/** Returns an input's label from its state, where old files stored it before steps had labels. */
export function getFormerInputLabel({ name }: JsonObject): string | undefined {
  const isNamed = typeof name === 'string' && !/^(input dataset( collection)?)?$/i.test(name.trim());
  return isNamed ? name : undefined;
}

/** Serialises a workflow in .ga format, including the fields preserved from its import. */
export function serializeGaWorkflow(definition: WorkflowDefinition): JsonObject {
  const { name, annotation, tags, uuid, comments, report, rest } = definition;
  return {
    a_galaxy_workflow: 'true',
    annotation,
    comments,
    'format-version': '0.1',
    name,
    ...rest,
    ...(report === undefined ? {} : { report: { ...(rest.report as JsonObject | undefined), markdown: report } }),
    steps: Object.fromEntries(definition.steps.map((step, index) => [index, writeStep(step, index)])),
    tags,
    uuid,
  };
}

function writeStep(step: WorkflowStep, id: number): JsonObject {
  const { type, tool, subworkflow, label, annotation, uuid, position, rest, when } = step;
  const toolId = tool?.id || null;
  return {
    annotation,
    ...(type === 'subworkflow' ? {} : { content_id: toolId, errors: null }),
    id,
    input_connections: writeConnections(step.connections),
    inputs: [],
    label: label ?? null,
    name: label ?? subworkflow?.name ?? toolId ?? type,
    outputs: [],
    position,
    ...(type === 'tool' || step.actions.length > 0 ? { post_job_actions: serializePostJobActions(step.actions) } : {}),
    ...rest,
    // Galaxy reads the default of a data input only from the `in` field.
    ...(isInputStepType(type) && isFileOrCollectionDefault(step.state.default)
      ? { in: { input: { default: step.state.default } } }
      : {}),
    ...(subworkflow ? { subworkflow: serializeGaWorkflow(subworkflow) } : {}),
    tool_id: toolId,
    ...(tool?.uuid && getWrittenToolUuid(step) ? { tool_uuid: tool.uuid } : {}),
    tool_state: JSON.stringify(step.state),
    tool_version: tool?.version || null,
    type,
    uuid,
    when: when ?? null,
    workflow_outputs: step.outputs.map(({ output, label, uuid }) => ({
      label: label ?? null,
      output_name: output,
      uuid,
    })),
  };
}

/** Serialises a step's connections. A single connection is written without a list, which every Galaxy version reads. */
function writeConnections(connections: readonly StepConnection[]): JsonObject {
  const named: { [input: string]: JsonObject[] } = Object.create(null);
  for (const { input, from, inner } of connections) {
    const written = { id: from.step, output_name: from.output };
    named[input] ??= [];
    named[input].push(inner === undefined ? written : { ...written, input_subworkflow_step_id: inner });
  }
  return Object.fromEntries(
    Object.entries(named).map(([input, all]) => [input, all.length === 1 ? (all[0] ?? null) : all]),
  );
}

export function serializePostJobActions(actions: readonly PostJobAction[]): JsonObject {
  const written = new Map<string, JsonObject>();
  for (const [index, { type, output, arguments: given }] of actions.entries()) {
    // An output can have several actions of one type, such as two sets of tags.
    const key = written.has(type + output) ? `${type}${output}#${index}` : type + output;
    written.set(key, { action_type: type, output_name: output, action_arguments: given });
  }
  return Object.fromEntries(written);
}

/** Extracts a label from an unparsed step, for error messages. */
function getRawLabel(given: unknown): { label: string | undefined } {
  const { label, name } = isObject(given) ? given : {};
  return { label: [label, name].find((one): one is string => typeof one === 'string' && one !== '') };
}

function issueText({ path, message }: z.core.$ZodIssue): string {
  return `${path.length > 0 ? `"${path.join('.')}"` : 'it'}: ${message}`;
}

function without(given: object, known: ReadonlySet<string>): JsonObject {
  return Object.fromEntries(Object.entries(given).filter(([name]) => !known.has(name))) as JsonObject;
}
