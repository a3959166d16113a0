/** A definition as format 2: what format2.ts reads, with names in the place of numbers. */

import type { JsonObject, JsonValue } from '../../protocol/account/entry.js';
import { stringifyUserYaml } from '../formats/yaml.js';
import { isInput } from './check.js';
import type { WorkflowDefinition, WorkflowStep } from './definition.js';
import { OUTPUT_ACTIONS } from './format2-actions.js';
import { writeActions } from './ga.js';

/** Fields that say by number what this format says by name. */
const NUMBERED = new Set(['name', 'inputs', 'outputs', 'errors', 'workflow_id', 'in']);

export function format2Text(definition: WorkflowDefinition): string {
  return stringifyUserYaml(toFormat2(definition));
}

export function toFormat2({
  name,
  annotation,
  tags,
  uuid,
  comments,
  report,
  rest,
  steps,
}: WorkflowDefinition): JsonObject {
  const names = steps.map(({ label }, index) => label ?? String(index));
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
    ...(report === undefined ? {} : { report: { markdown: report } }),
    inputs: Object.fromEntries(
      named.flatMap(({ step, name: key }) => (isInput(step.type) ? [[key, writeInput(step)]] : [])),
    ),
    outputs: Object.fromEntries(outputs),
    steps: Object.fromEntries(
      named.flatMap(({ step, name: key }) => (isInput(step.type) ? [] : [[key, writeStep(step, steps, names)]])),
    ),
    ...(comments.length > 0 ? { comments } : {}),
  };
}

function source({ type }: WorkflowStep, name: string, output: string): string {
  return isInput(type) ? name : `${name}/${output}`;
}

function writeInput({ type, state, annotation, position }: WorkflowStep): JsonObject {
  const { parameter_type: kind, tag, ...others } = state;
  const types: { [type: string]: JsonValue } = { data_input: 'data', data_collection_input: 'collection' };
  return {
    type: types[type] ?? (kind === 'text' ? 'string' : (kind ?? 'string')),
    ...others,
    ...(tag ? { tag } : {}),
    ...(annotation ? { doc: annotation } : {}),
    ...(position ? { position } : {}),
  };
}

function writeStep(step: WorkflowStep, steps: readonly WorkflowStep[], names: readonly string[]): JsonObject {
  const { type, tool, subworkflow, state, annotation, position, when, rest, actions } = step;
  const taken: { [input: string]: string[] } = {};
  for (const { input, from } of step.connections) {
    taken[input] ??= [];
    taken[input].push(source(steps[from.step] as WorkflowStep, names[from.step] as string, from.output));
  }
  const defaults = rest.in as { [input: string]: JsonObject } | undefined;
  const inputs = new Set([...Object.keys(taken), ...Object.keys(defaults ?? {})]);
  const out: { [output: string]: JsonObject } = {};
  const long = actions.filter(({ type: action, output, arguments: given }) => {
    const short = OUTPUT_ACTIONS.find((one) => one.type === action);
    if (short && output) out[output] = { ...out[output], [short.name]: short.write(given) };
    return !short || !output;
  });
  return {
    ...(type === 'tool' ? { tool_id: tool?.id || null, tool_version: tool?.version || null } : {}),
    ...(tool?.uuid ? { tool_uuid: tool.uuid } : {}),
    ...(type === 'pause' ? { type } : {}),
    ...(annotation ? { doc: annotation } : {}),
    in: Object.fromEntries(
      [...inputs].map((input): [string, JsonObject] => {
        const all = taken[input];
        return [
          input,
          { ...(all ? { source: all.length === 1 ? (all[0] as string) : all } : {}), ...defaults?.[input] },
        ];
      }),
    ),
    ...(Object.keys(out).length > 0 ? { out } : {}),
    ...(long.length > 0 ? { post_job_actions: writeActions(long) } : {}),
    ...(subworkflow ? { run: toFormat2(subworkflow) } : { tool_state: state }),
    ...(when === undefined ? {} : { when }),
    ...(position ? { position } : {}),
    ...Object.fromEntries(Object.entries(rest).filter(([name]) => !NUMBERED.has(name))),
  };
}
