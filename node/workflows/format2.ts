/**
 * Reads Format 2 workflows: YAML with `class: GalaxyWorkflow`. The format is equivalent to .ga but refers to steps by
 * name, so it is converted to .ga and then parsed as that.
 */

import { z } from 'zod';
import type { JsonObject } from '../../protocol/account/entry.js';
import { assertJsonWithinBudget } from '../../protocol/runtime/input/json.js';
import { UntrustedInputLimitTracker } from '../../protocol/runtime/input/limits.js';
import { validateWithSchema } from '../../protocol/runtime/text/schema-messages.js';
import { createBadStepError } from './check.js';
import { readFormat2Comments } from './comments.js';
import { ORDER_ONLY_CONNECTION } from './definition.js';
import { workflowErrors } from './errors.js';
import { FORMAT2_OUTPUT_ACTIONS } from './format2-actions.js';
import { convertFormat2Input, isFormat2InputStepType } from './format2-inputs.js';
import { readPortNames } from './format2-ports.js';
import { parseStepToolState, SUBWORKFLOW_DEPTH_MAX } from './ga.js';
import { setStepValueAtPath } from './step-defaults.js';
import { isSubworkflowUrl } from './subworkflow-links.js';

interface Fields {
  [name: string]: unknown;
}

const DEPTH_MAX = 30;
/** The number of places at which a source is tried to be split into a step and its output. */
const SEPARATORS_MAX = 10;

/** Step indices, by the name of the input or step in the file. */
type StepIndices = ReadonlyMap<string, number>;

/** The named workflows in a `$graph` that steps can use as subworkflows, and the size budget charged for each use. */
interface Graph {
  named: ReadonlyMap<string, Fields>;
  budget: UntrustedInputLimitTracker;
}

const sourceNames = z.array(z.union([z.string(), z.number().transform(String)]));

/** Fields of an entry of `out` that only describe the output. */
const OUTPUT_DESCRIPTION = ['id', 'label', 'doc', 'type'];

export function isFormat2Workflow(given: unknown): given is Fields {
  return isObject(given) && (given.class === 'GalaxyWorkflow' || Array.isArray(given.$graph));
}

/**
 * Converts a Format 2 workflow to .ga format.
 * @throws `workflows/not-a-workflow`, `workflows/bad-step`, `input/over-limit`
 */
export function convertFormat2ToGa(
  given: Fields,
  budget = new UntrustedInputLimitTracker('workflow', 'The workflow'),
): object {
  assertJsonWithinBudget(given, budget);
  if (!Array.isArray(given.$graph)) return workflow(given, { named: new Map(), budget }, 0);
  const named = new Map(given.$graph.filter(isObject).map((one) => [scalarText(one.id ?? ''), one]));
  const main = named.get('main') ?? [...named.values()].at(-1);
  if (main === undefined) throw workflowErrors('not-a-workflow', { reason: 'its "$graph" is empty' });
  return workflow(main, { named, budget }, 0);
}

function workflow(given: Fields, graph: Graph, depth: number): Fields & { steps: Fields[] } {
  const {
    class: _class,
    id: _id,
    label,
    name,
    doc,
    annotation = doc,
    inputs,
    outputs,
    steps,
    comments,
    ...rest
  } = given;
  const inputEntries = toEntries(inputs, 'type');
  const stepEntries = toEntries(steps, 'tool_id');
  graph.budget.spend('steps', inputEntries.length + stepEntries.length);
  const all = [...inputEntries, ...stepEntries];
  // A source names a step by its key, else by its label, else by its position.
  const stepIndices = new Map(all.map((_, index) => [String(index), index]));
  for (const [index, { fields }] of all.entries())
    if (fields.label != null) stepIndices.set(scalarText(fields.label), index);
  for (const [index, { key }] of all.entries()) if (key !== undefined) stepIndices.set(key, index);
  const written: Fields[] = [
    ...inputEntries.map(({ key, fields }, index) => inputStep(withNumberAsLabel(fields, key), key, index)),
    ...stepEntries.map(({ key, fields }, index) =>
      step(
        Array.isArray(steps) ? fields : withNumberAsLabel(fields, key),
        key,
        index + inputEntries.length,
        stepIndices,
        graph,
        depth,
      ),
    ),
  ];
  const anonymous = written.map(indexAnonymousOutputs);
  for (const { key, fields } of toEntries(outputs, 'outputSource')) {
    const { outputSource, source = outputSource, label: shown, uuid } = fields;
    const subject = `the output "${key}"`;
    const [first, second] = sources(source, stepIndices, subject);
    if (first === undefined) throw workflowErrors('bad-step', { step: subject, reason: 'has no source' });
    if (second) throw workflowErrors('bad-step', { step: subject, reason: 'has more than one source' });
    const { id, output_name } = first;
    const marked = written[id] as { workflow_outputs?: object[] };
    marked.workflow_outputs ??= [];
    if (!Array.isArray(marked.workflow_outputs))
      throw createBadStepError(id, undefined, 'has "workflow_outputs" that are not a list');
    const isNamed = key !== undefined && !key.startsWith('_anonymous_output_');
    marked.workflow_outputs.push({
      output_name: anonymous[id]?.get(output_name) ?? output_name,
      label: shown ?? (isNamed ? key : undefined),
      uuid,
      ...(!isNamed && { key }),
    });
  }
  return {
    ...rest,
    name: name ?? label,
    annotation: textOf(annotation),
    steps: written,
    comments: readFormat2Comments(comments, stepIndices),
  };
}

/** Returns the `step:output` of a subworkflow's unlabelled outputs, by the generated keys that Galaxy's downloads use. */
function indexAnonymousOutputs({ subworkflow }: Fields): Map<unknown, string> {
  const found = new Map<unknown, string>();
  if (!isObject(subworkflow) || !Array.isArray(subworkflow.steps)) return found;
  for (const [index, step] of subworkflow.steps.entries()) {
    const outputs: unknown[] = isObject(step) && Array.isArray(step.workflow_outputs) ? step.workflow_outputs : [];
    for (const { key, output_name: name } of outputs.filter(isObject))
      if (!found.has(key)) found.set(key, `${index}:${name}`);
  }
  return found;
}

/**
 * Normalises a map, or a list of objects with ids, to keyed entries. A non-object value is shorthand for the field
 * `short`.
 */
function toEntries(given: unknown, short: string): { key: string | undefined; fields: Fields }[] {
  const fieldsOf = (value: unknown): Fields => (isObject(value) ? value : value == null ? {} : { [short]: value });
  if (Array.isArray(given)) {
    return given.map((one) => {
      const fields = fieldsOf(one);
      const key = fields.id ?? fields.label;
      return { key: key == null ? undefined : localName(scalarText(key)), fields };
    });
  }
  return Object.entries(isObject(given) ? given : {}).map(([key, value]) => ({ key, fields: fieldsOf(value) }));
}

function inputStep(fields: Fields, key: string | undefined, id: number): Fields {
  const {
    id: _id,
    label: given,
    doc,
    annotation = doc,
    position,
    uuid,
    in: defaults,
    state,
    tool_state = state,
    ...accepted
  } = fields;
  const label = given ?? labelFrom(key);
  const typed = convertFormat2Input({ ...parseStepToolState(tool_state), ...accepted }, stepName(id, label));
  return { id, label, uuid, annotation: textOf(annotation), position, ...typed, ...(defaults ? { in: defaults } : {}) };
}

function step(
  given: Fields,
  key: string | undefined,
  id: number,
  stepIndices: StepIndices,
  graph: Graph,
  depth: number,
): Fields {
  if (isFormat2InputStepType(given.type)) return inputStep(given, key, id);
  const {
    id: _id,
    in: stepInputs,
    outputs,
    out = outputs,
    state,
    tool_state,
    run,
    doc,
    annotation = doc,
    connect,
    runtime_inputs,
    label,
    ...rest
  } = given;
  const name = label ?? labelFrom(key);
  const subject = stepName(id, name);
  const connections = new Map<string, Source[]>();
  const defaults: Fields = {};
  const link = (input: string, source: unknown) => {
    // Count the parameter's path against the workflow's size limits, because a nested parameter's path repeats the
    // names of all enclosing sections.
    graph.budget.check('nameLength', input.length);
    graph.budget.spend('characters', input.length);
    const target = input === '$step' ? ORDER_ONLY_CONNECTION : input;
    const known = connections.get(target) ?? [];
    for (const one of sources(source, stepIndices, subject))
      known.push(target === ORDER_ONLY_CONNECTION ? { ...one, output_name: ORDER_ONLY_CONNECTION } : one);
    connections.set(target, known);
  };
  for (const { key: input = '', fields } of toEntries(stepInputs, 'source')) {
    const unknown = Object.keys(fields).find((field) => !['id', 'label', 'doc', 'source', 'default'].includes(field));
    if (unknown !== undefined) {
      const reason = `has the unknown field "${unknown.slice(0, 100)}" in its input "${input.slice(0, 200)}"; use "source" or "default"`;
      throw workflowErrors('bad-step', { step: subject, reason });
    }
    if (fields.source != null) link(input, fields.source);
    if (fields.default !== undefined) defaults[input] = { default: fields.default };
  }
  for (const [input, source] of Object.entries(isObject(connect) ? connect : {})) link(input, source);
  const written = parseStepToolState(tool_state);
  const linked = written && withLinks(state == null || isObject(state) ? { ...written, ...state } : state, '', link);
  if (!isObject(linked))
    throw workflowErrors('bad-step', { step: subject, reason: 'has a state that is not a mapping' });
  for (const input of Array.isArray(runtime_inputs) ? runtime_inputs : []) {
    setStepValueAtPath(linked as JsonObject, scalarText(input), { __class__: 'RuntimeValue' });
  }
  for (const input of connections.keys()) {
    const isParameter = input !== ORDER_ONLY_CONNECTION && !(input === 'when' && rest.when != null);
    if (isParameter && !input.includes('|')) linked[input] ??= { __class__: 'ConnectedValue' };
  }
  const common = {
    ...rest,
    id,
    label: name,
    annotation: textOf(annotation),
    input_connections: {
      ...(isObject(rest.input_connections) ? rest.input_connections : {}),
      ...Object.fromEntries(connections),
    },
    tool_state: linked,
    ...(Object.keys(defaults).length > 0 ? { in: defaults } : {}),
    post_job_actions: {
      ...(typeof rest.post_job_actions === 'object' ? rest.post_job_actions : {}),
      ...actions(out, subject),
    },
  };
  if (run == null) return { ...common, type: rest.type ?? 'tool' };
  if (depth >= DEPTH_MAX)
    throw createBadStepError(
      id,
      { label: name === undefined ? undefined : scalarText(name) },
      `is nested more than ${SUBWORKFLOW_DEPTH_MAX} subworkflows deep`,
    );
  if (typeof run === 'string' && isSubworkflowUrl(run)) return { ...common, type: 'subworkflow', content_id: run };
  const inner = typeof run === 'string' ? graph.named.get(localName(run)) : run;
  if (typeof run === 'string') assertJsonWithinBudget(inner, graph.budget);
  if (isObject(inner) && ('@import' in inner || '$import' in inner)) {
    const reason = 'imports another file ("@import"), which a server cannot read: put its content under "run"';
    throw workflowErrors('bad-step', { step: subject, reason });
  }
  if (isObject(inner) && (inner.class === 'GalaxyUserTool' || inner.class === 'GalaxyTool'))
    return { ...common, type: 'tool', tool_representation: inner };
  if (!isObject(inner)) {
    const reason = `runs "${scalarText(run).slice(0, 200)}", which is not in this file`;
    throw createBadStepError(id, { label: name === undefined ? undefined : scalarText(name) }, reason);
  }
  if ((inner.class ?? 'GalaxyWorkflow') !== 'GalaxyWorkflow') {
    const reason = `has the unknown class "${scalarText(inner.class).slice(0, 100)}" under "run"`;
    throw workflowErrors('bad-step', { step: subject, reason });
  }
  const subworkflow = workflow(inner, graph, depth + 1);
  const keys = toEntries(inner.inputs, 'type').map(({ key }) => key);
  return { ...common, type: 'subworkflow', subworkflow, ...readPortNames(common, keys, subworkflow.steps) };
}

interface Source {
  id: number;
  output_name: string;
}

/** Resolves source references: `step/output`, the legacy `step#output`, or an input's name. */
function sources(given: unknown, stepIndices: StepIndices, subject: string): Source[] {
  const named = validateWithSchema(sourceNames, [given].flat());
  if (named.problem !== undefined)
    throw workflowErrors('bad-step', { step: subject, reason: 'has a source that is not a step or input name' });
  return named.data.map((text) => {
    const whole = text.replace(/^#(main\/)?/, '');
    const known = stepIndices.get(whole);
    if (known !== undefined) return { id: known, output_name: 'output' };
    // The labels of a step and of a subworkflow's output may both contain separators. The longest step name wins.
    let cut = whole.length;
    for (let tried = 0; tried < SEPARATORS_MAX && cut > 0; tried++) {
      cut = Math.max(whole.lastIndexOf('/', cut - 1), whole.lastIndexOf('#', cut - 1));
      const stepIndex = cut > 0 ? stepIndices.get(whole.slice(0, cut)) : undefined;
      if (stepIndex !== undefined) return { id: stepIndex, output_name: whole.slice(cut + 1) };
    }
    throw workflowErrors('bad-step', { step: subject, reason: `refers to the source "${text}", which does not exist` });
  });
}

/** Converts each `{$link: step/output}` in a step's state to a connection of that parameter. */
function withLinks(value: unknown, path: string, link: (input: string, source: unknown) => void): unknown {
  const inner = path === '' ? '' : `${path}|`;
  if (Array.isArray(value)) {
    const isLinks = value.length > 0 && value.every((one) => isObject(one) && '$link' in one);
    if (!isLinks) {
      return value.map((one, index) =>
        isObject(one) ? { __index__: index, ...(withLinks(one, `${path}_${index}`, link) as object) } : one,
      );
    }
    for (const one of value as Fields[]) link(path, one.$link);
    return { __class__: 'ConnectedValue' };
  }
  if (!isObject(value)) return value;
  // The lists in a rules parameter are not repeats, so leave its value unchanged.
  if (Array.isArray(value.rules) && Array.isArray(value.mapping)) return value;
  if ('$link' in value) {
    link(path, value.$link);
    return { __class__: 'ConnectedValue' };
  }
  return Object.fromEntries(
    Object.entries(value).map(([name, one]) => [name, withLinks(one, `${inner}${name}`, link)]),
  );
}

/** Converts a step's `out` section to post-job actions. */
function actions(out: unknown, subject: string): Fields {
  const found: Fields = {};
  for (const { key: output = '', fields } of toEntries(out, 'id')) {
    for (const [name, value] of Object.entries(fields)) {
      const action = FORMAT2_OUTPUT_ACTIONS.find((one) => one.name === name);
      if (!action && !OUTPUT_DESCRIPTION.includes(name)) {
        const known = FORMAT2_OUTPUT_ACTIONS.map((one) => one.name).join(', ');
        throw workflowErrors('bad-step', {
          step: subject,
          reason: `has the unknown action "${name.slice(0, 100)}"; use ${known}`,
        });
      }
      if (!action || value === false || value == null) continue;
      found[`${action.type}${output}`] = {
        action_type: action.type,
        output_name: output,
        action_arguments: action.read(value),
      };
    }
  }
  return found;
}

/** Strips the graph prefix from an id: `#main/step` gives `step`. */
function localName(id: string): string {
  return id.replace(/^#(main\/)?/, '');
}

/** As in Galaxy, a number is a label where it names an input or is the key of a mapping. In a list, it is a position. */
function withNumberAsLabel(fields: Fields, key: string | undefined): Fields {
  return /^\d+$/.test(key ?? '') ? { label: key, ...fields } : fields;
}

/** Returns the label for a step's key, or undefined if the key is a number or a generated name. */
function labelFrom(key: string | undefined): string | undefined {
  return key === undefined || /^(\d+|_unlabeled_(step|input)_\d+)$/.test(key) ? undefined : key;
}

function stepName(index: number, label: unknown): string {
  return `step ${index + 1}${label ? ` ("${scalarText(label).slice(0, 200)}")` : ''}`;
}

function textOf(doc: unknown): string {
  return Array.isArray(doc) ? doc.map((line) => scalarText(line ?? '')).join('\n') : scalarText(doc ?? '');
}

/** Converts a YAML value to text. `String` would throw for a mapping that has the key `toString`. */
function scalarText(value: unknown): string {
  return typeof value === 'object' ? JSON.stringify(value) : String(value);
}

function isObject(value: unknown): value is Fields {
  return typeof value === 'object' && value !== null && !Array.isArray(value);
}
