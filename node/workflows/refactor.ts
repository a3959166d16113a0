/** Single changes to a workflow by what they mean, as Galaxy's editor asks for upgrades and scripts for everything else. */
import { z } from 'zod';
import type { JsonObject } from '../../protocol/account/entry.js';
import { badStep, nameOfStep } from './check.js';
import type { WorkflowDefinition, WorkflowStep } from './definition.js';
import { workflowErrors } from './errors.js';

const position = z.object({ left: z.number(), top: z.number() }).nullish();
const step = z.union([z.object({ order_index: z.number().int().nonnegative() }), z.object({ label: z.string() })]);
const input = step.and(z.object({ input_name: z.string() }));
const output = step.and(z.object({ output_name: z.string().nullish() }));
const state = z.record(z.string(), z.json()).nullish();

export const refactorAction = z.discriminatedUnion('action_type', [
  z.object({ action_type: z.literal('update_name'), name: z.string().trim().min(1).max(1024) }),
  z.object({ action_type: z.literal('update_annotation'), annotation: z.string().max(65_535) }),
  z.object({ action_type: z.literal('update_license'), license: z.string().max(255).nullable() }),
  z.object({ action_type: z.literal('update_creator'), creator: z.json() }),
  z.object({ action_type: z.literal('update_report'), report: z.object({ markdown: z.string() }) }),
  z.object({ action_type: z.literal('update_step_label'), step, label: z.string().max(1024) }),
  z.object({
    action_type: z.literal('update_step_position'),
    step,
    position_shift: z.object({ left: z.number(), top: z.number() }),
  }),
  z.object({ action_type: z.literal('update_output_label'), output, output_label: z.string().max(1024) }),
  z.looseObject({
    action_type: z.literal('add_input'),
    type: z.string().max(100),
    label: z.string().max(1024).nullish(),
    position,
  }),
  z.object({
    action_type: z.literal('add_step'),
    type: z.string().max(100),
    label: z.string().max(1024).nullish(),
    position,
    tool_state: state,
  }),
  z.object({ action_type: z.literal('connect'), input, output }),
  z.object({ action_type: z.literal('disconnect'), input, output }),
  z.object({ action_type: z.literal('upgrade_tool'), step, tool_version: z.string().max(255).nullish() }),
  z.object({ action_type: z.literal('upgrade_subworkflow'), step, content_id: z.string().max(64).nullish() }),
  z.object({ action_type: z.literal('upgrade_all_steps') }),
  z.object({ action_type: z.literal('fill_step_defaults'), step }),
  z.object({ action_type: z.literal('fill_defaults') }),
  z.object({ action_type: z.literal('remove_unlabeled_workflow_outputs') }),
]);
export type RefactorAction = z.output<typeof refactorAction>;

export interface RefactorDeps {
  /** The version of a tool that is used here for a step. */
  newestVersion(tool: string): string | undefined;
  /** The newest version of a workflow, by the id that a step has of it. */
  newestWorkflow(id: string): { id: string; definition: WorkflowDefinition } | undefined;
}

/** As Galaxy's own file, to be read and checked as any other. Errors: `workflows/bad-step`, `workflows/not-found`. */
export function refactored(
  file: JsonObject,
  before: WorkflowDefinition,
  actions: readonly RefactorAction[],
  deps: RefactorDeps,
): JsonObject {
  const steps = Object.values(file.steps as JsonObject) as JsonObject[];
  const done = { ...file };
  const indexOf = (wanted: z.output<typeof step>): number => {
    const index = 'label' in wanted ? steps.findIndex(({ label }) => label === wanted.label) : wanted.order_index;
    if (steps[index]) return index;
    throw workflowErrors('not-found', {
      what: 'step',
      id: 'label' in wanted ? wanted.label : nameOfStep(wanted.order_index),
    });
  };
  const at = (wanted: z.output<typeof step>) => steps[indexOf(wanted)] as JsonObject;
  const upgrade = (one: JsonObject, to?: string | null, content?: string | null) => {
    if (one.type === 'subworkflow') {
      const newest = deps.newestWorkflow(content ?? String(one.workflow_id ?? ''));
      if (!newest) return;
      one.content_id = newest.id;
      one.workflow_id = newest.id;
      delete one.subworkflow;
    } else if (one.type === 'tool') {
      const version = to ?? deps.newestVersion(String(one.tool_id));
      if (version === undefined) return;
      // The version is a part of a whole address.
      const id = String(one.tool_id).replace(/(\/repos\/[^/]+\/[^/]+\/[^/]+\/)[^/]+$/, `$1${version}`);
      Object.assign(one, { tool_id: id, content_id: id, tool_version: version });
    }
  };
  const add = (fields: JsonObject) => {
    steps.push({ id: steps.length, input_connections: {}, workflow_outputs: [], ...fields });
  };
  const connections = (one: JsonObject, name: string): JsonObject[] => {
    const given = (one.input_connections as JsonObject)[name];
    return (Array.isArray(given) ? given : given ? [given] : []) as JsonObject[];
  };
  for (const action of actions) {
    switch (action.action_type) {
      case 'update_name':
        done.name = action.name;
        break;
      case 'update_annotation':
        done.annotation = action.annotation;
        break;
      case 'update_license':
        done.license = action.license;
        break;
      case 'update_creator':
        done.creator = action.creator;
        break;
      case 'update_report':
        done.report = { markdown: action.report.markdown };
        break;
      case 'update_step_label':
        at(action.step).label = action.label;
        break;
      case 'update_step_position': {
        const one = at(action.step);
        const { left = 0, top = 0 } = (one.position ?? {}) as { left?: number; top?: number };
        one.position = { left: left + action.position_shift.left, top: top + action.position_shift.top };
        break;
      }
      case 'update_output_label': {
        const one = at(action.output);
        const name = action.output.output_name ?? 'output';
        const others = (one.workflow_outputs as JsonObject[]).filter(({ output_name }) => output_name !== name);
        one.workflow_outputs = [...others, { output_name: name, label: action.output_label }];
        break;
      }
      case 'add_input': {
        const { action_type: _, type, label, position: place, ...given } = action;
        const isData = ['data', 'data_input', 'data_collection', 'collection', 'data_collection_input'].includes(type);
        const kind = !isData ? 'parameter_input' : /collection/.test(type) ? 'data_collection_input' : 'data_input';
        const said = Object.entries(given).filter(([, value]) => value != null);
        const asked = Object.fromEntries(said) as JsonObject;
        const parameter: JsonObject = isData ? {} : { parameter_type: type === 'string' ? 'text' : type };
        add({ type: kind, label: label ?? null, position: place ?? null, tool_state: { ...asked, ...parameter } });
        break;
      }
      case 'add_step':
        add({
          type: action.type,
          label: action.label ?? null,
          position: action.position ?? null,
          tool_state: (action.tool_state ?? {}) as JsonObject,
        });
        break;
      case 'connect':
      case 'disconnect': {
        const one = at(action.input);
        const from = { id: indexOf(action.output), output_name: action.output.output_name ?? 'output' };
        const known = connections(one, action.input.input_name);
        const others = known.filter(({ id, output_name }) => id !== from.id || output_name !== from.output_name);
        if (action.action_type === 'disconnect' && others.length === known.length) {
          const index = indexOf(action.input);
          throw badStep(
            index,
            before.steps[index] as WorkflowStep | undefined,
            `has no such connection of "${action.input.input_name}"`,
          );
        }
        const all = action.action_type === 'connect' ? [...others, from] : others;
        one.input_connections = { ...(one.input_connections as JsonObject), [action.input.input_name]: all };
        break;
      }
      case 'upgrade_tool':
        upgrade(at(action.step), action.tool_version);
        break;
      case 'upgrade_subworkflow':
        upgrade(at(action.step), undefined, action.content_id);
        break;
      case 'upgrade_all_steps':
        for (const one of steps) upgrade(one);
        break;
      case 'remove_unlabeled_workflow_outputs':
        for (const one of steps) {
          one.workflow_outputs = (one.workflow_outputs as JsonObject[]).filter(({ label }) => label);
        }
        break;
      // A parameter that says nothing has its default whenever its form is made.
      case 'fill_defaults':
      case 'fill_step_defaults':
        break;
    }
  }
  return { ...done, steps: Object.fromEntries(steps.entries()) };
}
