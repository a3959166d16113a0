/**
 * Writes a workflow definition in Format 2, which refers to steps by name instead of by number. The inverse of
 * format2.ts.
 */

import type { JsonObject, JsonValue } from '../../protocol/account/entry.js';
import { stringifyYamlWithJsonFallback } from '../formats/yaml.js';
import { isObject } from '../toolbox/parameters/data-reference.js';
import { isInputStepType } from './check.js';
import { writeFormat2Comments } from './comments.js';
import {
  getWrittenToolUuid,
  ORDER_ONLY_CONNECTION,
  type StepConnection,
  type WorkflowDefinition,
  type WorkflowStep,
} from './definition.js';
import { FORMAT2_OUTPUT_ACTIONS } from './format2-actions.js';
import { getUnlabelledInputKey, writePortName } from './format2-ports.js';
import { serializePostJobActions } from './ga.js';
import { reorderWorkflow } from './order.js';

/**
 * Fields of a step's `rest` that are not copied to the Format 2 output: it writes them differently, or they are left
 * over from an earlier conversion and would be applied twice.
 */
const NOT_COPIED = new Set([
  'name',
  'inputs',
  'outputs',
  'errors',
  'workflow_id',
  'in',
  'state',
  'out',
  'runtime_inputs',
  'content_id',
  'content_source',
  'tool_representation',
  'tool_uuid',
]);

export function toFormat2Yaml(definition: WorkflowDefinition): string {
  return stringifyYamlWithJsonFallback(toFormat2(definition));
}

export function toFormat2(definition: WorkflowDefinition): JsonObject {
  return writeWorkflow(reorderWorkflow(definition, listInputsFirst).definition);
}

/** Format 2 requires the inputs before the other steps. */
function listInputsFirst({ steps }: WorkflowDefinition): number[] {
  const rank = steps.map(({ type }) => Number(!isInputStepType(type)));
  return [...steps.keys()].sort((a, b) => (rank[a] ?? 0) - (rank[b] ?? 0));
}

function writeWorkflow({
  name,
  annotation,
  tags,
  uuid,
  comments,
  report,
  rest,
  steps,
}: WorkflowDefinition): JsonObject {
  const names = steps.map(
    ({ type, label }, index) =>
      label || (isInputStepType(type) ? getUnlabelledInputKey(index) : `_unlabeled_step_${index}`),
  );
  const { version: _version, ...others } = rest;
  const outputs = steps.flatMap((step, index) =>
    step.outputs.map(({ output, label }, n): [string, JsonObject] => [
      label ?? `_anonymous_output_${index}_${n}`,
      { outputSource: source(step, names[index] as string, output) },
    ]),
  );
  const named = steps.map((step, index) => ({ step, name: names[index] as string }));
  return {
    class: 'GalaxyWorkflow',
    label: name,
    ...(annotation ? { doc: annotation } : {}),
    uuid,
    ...(tags.length > 0 ? { tags } : {}),
    ...others,
    ...(report === undefined ? {} : { report: { ...(rest.report as JsonObject | undefined), markdown: report } }),
    inputs: toSection(
      named.flatMap(({ step, name: key }) => (isInputStepType(step.type) ? [[key, writeInput(step)]] : [])),
    ),
    outputs: Object.fromEntries(outputs),
    steps: toSection(
      named.flatMap(({ step, name: key }) =>
        isInputStepType(step.type) ? [] : [[key, writeStep(step, steps, names)]],
      ),
    ),
    ...(comments.length > 0 ? { comments: writeFormat2Comments(comments, names) } : {}),
  };
}

/** Returns a mapping by name, or a list if a label is a number, because JavaScript objects move such keys to the front. */
function toSection(entries: [name: string, fields: JsonObject][]): JsonValue {
  const isNumber = (name: string) => /^\d+$/.test(name);
  if (!entries.some(([name]) => isNumber(name))) return Object.fromEntries(entries);
  return entries.map(([id, fields]) => ({ id, ...(isNumber(id) && { label: id }), ...fields }));
}

function source({ type }: WorkflowStep, name: string, output: string): string {
  return isInputStepType(type) || output === ORDER_ONLY_CONNECTION ? name : `${name}/${output}`;
}

function writeInput({ type, state, annotation, position, uuid }: WorkflowStep): JsonObject {
  const { parameter_type: kind, tag, ...others } = state;
  const types: { [type: string]: JsonValue } = { data_input: 'data', data_collection_input: 'collection' };
  const name = types[type] ?? (kind === 'text' ? 'string' : (kind ?? 'string'));
  return {
    type: type === 'parameter_input' && state.multiple === true ? [name] : name,
    uuid,
    ...withRangeFields(others),
    ...(tag ? { tag } : {}),
    ...(annotation ? { doc: annotation } : {}),
    ...(position ? { position } : {}),
  };
}

/** Galaxy reads a number's range only from `min` and `max`. Like its writer, this gives them the first plain range. */
function withRangeFields(state: JsonObject): JsonObject {
  const { validators, ...others } = state;
  if (!Array.isArray(validators)) return state;
  const range = validators.find((one) => isObject(one) && one.type === 'in_range' && !one.negate);
  if (!isObject(range)) return state;
  const { type: _type, negate: _negate, min = null, max = null, ...settings } = range;
  // A range with further settings, such as a message, also stays among the validators.
  const isPlain = (min !== null || max !== null) && Object.values(settings).every((value) => !value);
  const rest = validators.filter((one) => !isPlain || one !== range);
  return {
    ...others,
    ...(min !== null && { min }),
    ...(max !== null && { max }),
    ...(rest.length > 0 && { validators: rest }),
  };
}

/** Returns a connection's input name in Format 2, where the name alone must identify a subworkflow's input. */
function inputName({ subworkflow, when }: WorkflowStep, { input, inner }: StepConnection): string {
  if (inner === undefined) return input === ORDER_ONLY_CONNECTION ? '$step' : input;
  const isOwnName = input.startsWith(`${inner}:`) || (input === getUnlabelledInputKey(inner) && when?.includes(input));
  return subworkflow?.steps[inner]?.label ?? (isOwnName ? input : String(inner));
}

function writeStep(step: WorkflowStep, steps: readonly WorkflowStep[], names: readonly string[]): JsonObject {
  const { type, tool, subworkflow, state, annotation, position, when, rest, actions } = step;
  const sources: { [input: string]: string[] } = Object.create(null);
  for (const connection of step.connections) {
    const { from } = connection;
    const input = writePortName(step, inputName(step, connection));
    sources[input] ??= [];
    sources[input].push(source(steps[from.step] as WorkflowStep, names[from.step] as string, from.output));
  }
  // A step that embeds no workflow may give the address of one, or a tool's definition.
  const run = subworkflow ? undefined : (rest.content_id ?? rest.tool_representation);
  const defaults = new Map(
    Object.entries((rest.in ?? {}) as Record<string, JsonObject>).map(([name, one]) => [
      writePortName(step, name),
      one,
    ]),
  );
  const inputs = new Set([...Object.keys(sources), ...defaults.keys()]);
  const out: { [output: string]: JsonObject } = {};
  const counts = new Map<string, number>();
  for (const one of actions) counts.set(one.type + one.output, (counts.get(one.type + one.output) ?? 0) + 1);
  const long = actions.filter(({ type: action, output, arguments: given }) => {
    const short = FORMAT2_OUTPUT_ACTIONS.find((one) => one.type === action);
    if (!short || !output || counts.get(action + output) !== 1) return true;
    out[output] = { ...out[output], [short.name]: short.write(given) };
    return false;
  });
  return {
    ...(type === 'tool' && !run ? { tool_id: tool?.id || null, tool_version: tool?.version || null } : {}),
    ...(run ? { run } : {}),
    ...(tool?.uuid && getWrittenToolUuid(step) ? { tool_uuid: tool.uuid } : {}),
    ...(type === 'pause' || type === 'pick_value' ? { type } : {}),
    ...(annotation ? { doc: annotation } : {}),
    uuid: step.uuid,
    in: Object.fromEntries(
      [...inputs].map((input): [string, JsonObject] => {
        const all = sources[input];
        return [
          input,
          { ...(all ? { source: all.length === 1 ? (all[0] as string) : all } : {}), ...defaults.get(input) },
        ];
      }),
    ),
    ...(Object.keys(out).length > 0 ? { out } : {}),
    ...(long.length > 0 ? { post_job_actions: serializePostJobActions(long) } : {}),
    // Galaxy reads the mode of a `pick_value` step only from `state`.
    ...(subworkflow
      ? { run: writeWorkflow(subworkflow) }
      : { [type === 'pick_value' ? 'state' : 'tool_state']: state }),
    ...(when === undefined ? {} : { when }),
    ...(position ? { position } : {}),
    ...Object.fromEntries(Object.entries(rest).filter(([name]) => !NOT_COPIED.has(name))),
  };
}
