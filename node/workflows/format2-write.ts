/**
 * Writes a workflow definition in Format 2, which refers to steps by name instead of by number. The inverse of
 * format2.ts.
 */

import type { JsonObject, JsonValue } from '../../protocol/account/entry.js';
import { stringifyYamlWithJsonFallback } from '../formats/yaml.js';
import { isInputStepType } from './check.js';
import {
  ORDER_ONLY_CONNECTION,
  type StepConnection,
  type WorkflowDefinition,
  type WorkflowStep,
} from './definition.js';
import { FORMAT2_OUTPUT_ACTIONS } from './format2-actions.js';
import { serializePostJobActions } from './ga.js';
import { type StepRenumbering, sortStepsTopologically } from './order.js';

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
  return writeWorkflow(inputsFirst(definition).definition);
}

/** Moves the inputs before the other steps, as Format 2 requires, and renumbers frames and subworkflow connections. */
function inputsFirst(definition: WorkflowDefinition): { definition: WorkflowDefinition; indexOf: StepRenumbering } {
  const numbered = definition.steps.map((step, key) => {
    const inner = step.subworkflow && inputsFirst(step.subworkflow);
    return inner ? { key, step: { ...step, subworkflow: inner.definition }, within: inner.indexOf } : { key, step };
  });
  numbered.sort((a, b) => Number(isInputStepType(b.step.type)) - Number(isInputStepType(a.step.type)));
  const { indexOf, ...ordered } = sortStepsTopologically(numbered, definition.comments);
  return { definition: { ...definition, ...ordered }, indexOf };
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
  // A numeric label cannot be a key, because JavaScript objects move such keys to the front.
  const names = steps.map(({ type, label }, index) =>
    label && !/^\d+$/.test(label) ? label : `_unlabeled_${isInputStepType(type) ? 'input' : 'step'}_${index}`,
  );
  const labelled = ({ label }: WorkflowStep, key: string, fields: JsonObject) =>
    label && label !== key ? { label, ...fields } : fields;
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
    inputs: Object.fromEntries(
      named.flatMap(({ step, name: key }) =>
        isInputStepType(step.type) ? [[key, labelled(step, key, writeInput(step))]] : [],
      ),
    ),
    outputs: Object.fromEntries(outputs),
    steps: Object.fromEntries(
      named.flatMap(({ step, name: key }) =>
        isInputStepType(step.type) ? [] : [[key, labelled(step, key, writeStep(step, steps, names))]],
      ),
    ),
    ...(comments.length > 0 ? { comments } : {}),
  };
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
    ...others,
    ...(tag ? { tag } : {}),
    ...(annotation ? { doc: annotation } : {}),
    ...(position ? { position } : {}),
  };
}

/** Returns a connection's input name in Format 2, where the name alone must identify a subworkflow's input. */
function inputName({ subworkflow }: WorkflowStep, { input, inner }: StepConnection): string {
  if (inner === undefined) return input === ORDER_ONLY_CONNECTION ? '$step' : input;
  return subworkflow?.steps[inner]?.label ?? (input.startsWith(`${inner}:`) ? input : String(inner));
}

function writeStep(step: WorkflowStep, steps: readonly WorkflowStep[], names: readonly string[]): JsonObject {
  const { type, tool, subworkflow, state, annotation, position, when, rest, actions } = step;
  const sources: { [input: string]: string[] } = Object.create(null);
  for (const connection of step.connections) {
    const { from } = connection;
    const input = inputName(step, connection);
    sources[input] ??= [];
    sources[input].push(source(steps[from.step] as WorkflowStep, names[from.step] as string, from.output));
  }
  // A step that embeds no workflow may give the address of one, or a tool's definition.
  const run = subworkflow ? undefined : (rest.content_id ?? rest.tool_representation);
  const defaults = rest.in as { [input: string]: JsonObject } | undefined;
  const inputs = new Set([...Object.keys(sources), ...Object.keys(defaults ?? {})]);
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
    ...(tool?.uuid ? { tool_uuid: tool.uuid } : {}),
    ...(type === 'pause' || type === 'pick_value' ? { type } : {}),
    ...(annotation ? { doc: annotation } : {}),
    uuid: step.uuid,
    in: Object.fromEntries(
      [...inputs].map((input): [string, JsonObject] => {
        const all = sources[input];
        return [
          input,
          { ...(all ? { source: all.length === 1 ? (all[0] as string) : all } : {}), ...defaults?.[input] },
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
