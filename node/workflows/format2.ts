/**
 * Workflows as people write them: "format 2", YAML with `class: GalaxyWorkflow`. It says the same as Galaxy's own file with
 * names in the place of numbers, so it is turned into one and read as that.
 */

import { z } from 'zod';
import { checkJsonValue } from '../../protocol/runtime/input/json.js';
import { Budget } from '../../protocol/runtime/input/limits.js';
import { check } from '../../protocol/runtime/text/schema-words.js';
import { badStep } from './check.js';
import { workflowErrors } from './errors.js';
import { OUTPUT_ACTIONS } from './format2-actions.js';

interface Fields {
  [name: string]: unknown;
}

const DEPTH_MAX = 30;

/** An input or step by its name here. */
type Places = ReadonlyMap<string, { index: number; isInput: boolean }>;

/** The workflows that a step may run by name, and the budget that each such use is charged to. */
interface Graph {
  named: ReadonlyMap<string, Fields>;
  budget: Budget;
}

const sourceNames = z.union([z.string(), z.number().transform(String), z.array(z.string())]);

const INPUT_TYPES: { [type: string]: string } = {
  data: 'data_input',
  File: 'data_input',
  data_input: 'data_input',
  collection: 'data_collection_input',
  data_collection: 'data_collection_input',
  data_collection_input: 'data_collection_input',
};
const PARAMETER_TYPES: { [type: string]: string } = {
  string: 'text',
  int: 'integer',
  long: 'integer',
  double: 'float',
};

export function isFormat2(given: unknown): given is Fields {
  return isObject(given) && (given.class === 'GalaxyWorkflow' || Array.isArray(given.$graph));
}

/** As Galaxy's own file. Errors: `workflows/not-a-workflow`, `workflows/bad-step`, `input/over-limit`. */
export function fromFormat2(given: Fields, budget = new Budget('workflow', 'The workflow')): object {
  checkJsonValue(given, budget);
  if (!Array.isArray(given.$graph)) return workflow(given, { named: new Map(), budget }, 0);
  const named = new Map(given.$graph.filter(isObject).map((one) => [scalarText(one.id ?? ''), one]));
  const main = named.get('main') ?? [...named.values()].at(-1);
  if (main === undefined) throw workflowErrors('not-a-workflow', { reason: 'its "$graph" is empty' });
  return workflow(main, { named, budget }, 0);
}

function workflow(given: Fields, graph: Graph, depth: number): object {
  const { class: _class, id: _id, label, name, doc, inputs, outputs, steps, ...rest } = given;
  const asked = listed(inputs, 'type');
  const done = listed(steps, 'tool_id');
  graph.budget.spend('steps', asked.length + done.length);
  const places = new Map<string, { index: number; isInput: boolean }>();
  for (const [index, { key }] of [...asked, ...done].entries()) {
    places.set(key ?? String(index), { index, isInput: index < asked.length });
  }
  const written: Fields[] = [
    ...asked.map(({ key, fields }, index) => inputStep(fields, key, index)),
    ...done.map(({ key, fields }, index) => step(fields, key, index + asked.length, places, graph, depth)),
  ];
  for (const { key, fields } of listed(outputs, 'outputSource')) {
    const { outputSource, source = outputSource, label: shown } = fields;
    const who = `the output "${key}"`;
    const [first] = sources(source, places, who);
    if (first === undefined) throw workflowErrors('bad-step', { step: who, reason: 'has no source' });
    const { id, output_name } = first;
    const marked = written[id] as { workflow_outputs?: object[] };
    marked.workflow_outputs ??= [];
    if (!Array.isArray(marked.workflow_outputs))
      throw badStep(id, undefined, 'has "workflow_outputs" that are not a list');
    const isNamed = key !== undefined && !key.startsWith('_anonymous_output_');
    marked.workflow_outputs.push({ output_name, label: shown ?? (isNamed ? key : undefined) });
  }
  return { ...rest, name: name ?? label, annotation: textOf(doc), steps: written };
}

/** Lists with an `id` each, and maps: `short` is the field that a plain text stands for. */
function listed(given: unknown, short: string): { key: string | undefined; fields: Fields }[] {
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
    type: said,
    doc,
    position,
    label,
    id: _id,
    optional,
    format,
    collection_type,
    default: value,
    ...others
  } = fields;
  const types = (Array.isArray(said) ? said : [said ?? 'data']).map(scalarText);
  const [named = 'data'] = types.filter((type) => type !== 'null');
  const type = named.replace(/\?$/, '');
  const isOptional = optional === true || types.includes('null') || named.endsWith('?');
  const common = {
    id,
    label: label ?? labelFrom(key),
    annotation: textOf(doc),
    position,
    type: INPUT_TYPES[type] ?? 'parameter_input',
  };
  const state = { ...others, optional: isOptional, ...(value === undefined ? {} : { default: value }) };
  if (common.type === 'parameter_input') {
    return { ...common, tool_state: { ...state, parameter_type: PARAMETER_TYPES[type] ?? type } };
  }
  return { ...common, tool_state: { ...state, format, ...(collection_type ? { collection_type } : {}) } };
}

function step(given: Fields, key: string | undefined, id: number, places: Places, graph: Graph, depth: number): Fields {
  const {
    id: _id,
    in: taken,
    outputs,
    out = outputs,
    state,
    tool_state,
    run,
    doc,
    connect,
    runtime_inputs,
    label,
    ...rest
  } = given;
  const name = label ?? labelFrom(key);
  const say = `step ${id + 1}${name ? ` ("${scalarText(name)}")` : ''}`;
  const connections = new Map<string, Source[]>();
  const defaults: Fields = {};
  const link = (input: string, source: unknown) => {
    // The name of a nested parameter repeats the names of all sections around it.
    graph.budget.check('nameLength', input.length);
    graph.budget.spend('characters', input.length);
    const known = connections.get(input) ?? [];
    for (const one of sources(source, places, say)) known.push(one);
    connections.set(input, known);
  };
  for (const { key: input = '', fields } of listed(taken, 'source')) {
    if (fields.source != null) link(input, fields.source);
    if (fields.default !== undefined) defaults[input] = { default: fields.default };
  }
  for (const [input, source] of Object.entries(isObject(connect) ? connect : {})) link(input, source);
  const given_ = state ?? (typeof tool_state === 'string' ? undefined : tool_state);
  const linked = withLinks(given_ ?? {}, '', link);
  if (!isObject(linked)) throw workflowErrors('bad-step', { step: say, reason: 'has a state that is not a mapping' });
  for (const input of Array.isArray(runtime_inputs) ? runtime_inputs : []) {
    linked[scalarText(input)] = { __class__: 'RuntimeValue' };
  }
  for (const input of connections.keys()) if (!input.includes('|')) linked[input] ??= { __class__: 'ConnectedValue' };
  const common = {
    ...rest,
    id,
    label: name,
    annotation: textOf(doc),
    input_connections: Object.fromEntries(connections),
    tool_state: typeof tool_state === 'string' && state === undefined ? tool_state : linked,
    ...(Object.keys(defaults).length > 0 ? { in: defaults } : {}),
    post_job_actions: { ...(isObject(rest.post_job_actions) ? rest.post_job_actions : {}), ...actions(out) },
  };
  if (run == null) return { ...common, type: rest.type ?? 'tool' };
  if (depth >= DEPTH_MAX)
    throw badStep(id, { label: name === undefined ? undefined : scalarText(name) }, 'is nested too deeply');
  const inner = typeof run === 'string' ? graph.named.get(localName(run)) : run;
  if (typeof run === 'string') checkJsonValue(inner, graph.budget);
  if (isObject(inner) && ('@import' in inner || '$import' in inner)) {
    const reason = 'imports another file ("@import"), which a server cannot read: put its content under "run"';
    throw workflowErrors('bad-step', { step: say, reason });
  }
  if (isObject(inner) && inner.class === 'GalaxyUserTool')
    return { ...common, type: 'tool', tool_representation: inner };
  if (!isObject(inner)) {
    const reason = `runs "${scalarText(run).slice(0, 200)}", which is not in this file`;
    throw badStep(id, { label: name === undefined ? undefined : scalarText(name) }, reason);
  }
  return { ...common, type: 'subworkflow', subworkflow: workflow(inner, graph, depth + 1) };
}

interface Source {
  id: number;
  output_name: string;
}

/** `step/output`, or `step#output` as it was once; an input alone. */
function sources(given: unknown, places: Places, who: string): Source[] {
  const named = check(sourceNames, given);
  if (named.problem !== undefined)
    throw workflowErrors('bad-step', { step: who, reason: 'does not say from where it takes its input' });
  return [named.data].flat().map((text) => {
    const whole = text.replace(/^#(main\/)?/, '');
    const known = places.get(whole);
    if (known) return { id: known.index, output_name: 'output' };
    // A label may hold slashes itself.
    const cut = Math.max(whole.lastIndexOf('/'), whole.lastIndexOf('#'));
    const place = cut > 0 ? places.get(whole.slice(0, cut)) : undefined;
    if (place) return { id: place.index, output_name: whole.slice(cut + 1) };
    throw workflowErrors('bad-step', { step: who, reason: `takes something from "${text}", which is not there` });
  });
}

/** `{$link: step/output}` anywhere in a state is a connection of that parameter. */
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
  // The value of a parameter for rules has lists that are no repeats.
  if (Array.isArray(value.rules) && Array.isArray(value.mapping)) return value;
  if ('$link' in value) {
    link(path, value.$link);
    return { __class__: 'ConnectedValue' };
  }
  return Object.fromEntries(
    Object.entries(value).map(([name, one]) => [name, withLinks(one, `${inner}${name}`, link)]),
  );
}

/** What is done with outputs. */
function actions(out: unknown): Fields {
  const found: Fields = {};
  for (const { key: output = '', fields } of listed(out, 'id')) {
    for (const [name, value] of Object.entries(fields)) {
      const action = OUTPUT_ACTIONS.find((one) => one.name === name);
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

/** `#main/step` is `step`. */
function localName(id: string): string {
  return id.replace(/^#(main\/)?/, '');
}

/** A number stands where there is no name. */
function labelFrom(key: string | undefined): string | undefined {
  return key === undefined || /^(\d+|_unlabeled_step_\d+)$/.test(key) ? undefined : key;
}

function textOf(doc: unknown): string {
  return Array.isArray(doc) ? doc.map((line) => scalarText(line ?? '')).join('\n') : scalarText(doc ?? '');
}

/** `String` would throw for a mapping that has the key `toString`. */
function scalarText(value: unknown): string {
  return typeof value === 'object' ? JSON.stringify(value) : String(value);
}

function isObject(value: unknown): value is Fields {
  return typeof value === 'object' && value !== null && !Array.isArray(value);
}
