/** Galaxy's workflow refactoring actions. The editor uses them for upgrades, and scripts for other changes. */
import { z } from 'zod';
import type { JsonObject } from '../../protocol/account/entry.js';
import { createBadStepError, formatStepName } from './check.js';
import { readStepToolUuid, type WorkflowDefinition, type WorkflowStep } from './definition.js';
import { WorkflowStepRefactorer } from './editing/step-changes.js';
import { workflowErrors } from './errors.js';
import { convertFormat2Input } from './format2-inputs.js';
import type { WorkflowEditorStepModelDeps } from './step-model.js';

const position = z.object({ left: z.number(), top: z.number() }).nullish();
const step = z.union([z.object({ order_index: z.number().int().nonnegative() }), z.object({ label: z.string() })]);
const input = step.and(z.object({ input_name: z.string() }));
const output = step.and(z.object({ output_name: z.string().nullish() }));
const state = z.record(z.string(), z.json()).nullish();

export const workflowRefactorActionSchema = z.discriminatedUnion('action_type', [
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
  z.object({ action_type: z.literal('extract_input'), input, label: z.string().max(1024).nullish(), position }),
  z.object({
    action_type: z.literal('extract_untyped_parameter'),
    name: z.string().max(1024),
    label: z.string().max(1024).nullish(),
    position,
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
export type WorkflowRefactorAction = z.output<typeof workflowRefactorActionSchema>;

export interface WorkflowRefactorDeps {
  /** Access to the toolbox. If absent, the values and connections of tool steps are not adjusted. */
  tools?: WorkflowEditorStepModelDeps;
  /** Charges a value that an action reads or produces to the request's size budget. */
  count?(value: unknown): void;
  /** Called after each action, with messages about its side effects. */
  report?(action: WorkflowRefactorAction, messages: JsonObject[]): void;
  /** Returns the newest version of a tool that this node offers. */
  newestVersion(tool: string): string | undefined;
  /** Returns a workflow's latest version, given the id stored in a subworkflow step. */
  newestWorkflow(id: string): { id: string; definition: WorkflowDefinition } | undefined;
  /** Returns the id of the stored version that is identical to an embedded subworkflow. */
  findOrigin?(subworkflow: WorkflowDefinition): string | undefined;
  /** Returns the exact workflow version with the given id. */
  namedWorkflow?: WorkflowRefactorDeps['newestWorkflow'];
}

/**
 * Applies refactoring actions to a .ga file, yielding after each step that it examines. The result must be parsed and
 * validated like any other file.
 * @throws `workflows/bad-step`, `workflows/not-found`
 */
export function* generateRefactoredFile(
  file: JsonObject,
  before: WorkflowDefinition,
  actions: readonly WorkflowRefactorAction[],
  deps: WorkflowRefactorDeps,
): Generator<void, JsonObject> {
  const steps = Object.values(file.steps as JsonObject) as JsonObject[];
  const done = { ...file };
  const changes = new WorkflowStepRefactorer(deps.tools, steps, deps.count);
  const indexOf = (wanted: z.output<typeof step>): number => {
    const index = 'label' in wanted ? steps.findIndex(({ label }) => label === wanted.label) : wanted.order_index;
    if (steps[index]) return index;
    throw workflowErrors('bad-step', {
      step: 'label' in wanted ? `the step "${wanted.label.slice(0, 200)}"` : formatStepName(wanted.order_index),
      reason: 'does not exist',
    });
  };
  const at = (wanted: z.output<typeof step>) => steps[indexOf(wanted)] as JsonObject;
  const isOwnTool = (one: JsonObject) => {
    const uuid = readStepToolUuid(one);
    return uuid !== undefined && !deps.tools?.toolbox.tool(uuid);
  };
  const upgrade = (one: JsonObject, to?: string | null, content?: string | null) => {
    if (one.type === 'subworkflow') {
      const embedded = before.steps[Number(one.id)]?.subworkflow;
      const newest = content
        ? (deps.namedWorkflow ?? deps.newestWorkflow)(content)
        : deps.newestWorkflow(String(one.workflow_id ?? (embedded && deps.findOrigin?.(embedded)) ?? ''));
      if (!newest && content) throw workflowErrors('not-found', { what: 'workflow', id: content });
      if (!newest) return;
      one.content_id = newest.id;
      one.workflow_id = newest.id;
      delete one.subworkflow;
      changes.subworkflowUpgraded(one, newest.definition);
    } else if (one.type === 'tool' && !isOwnTool(one)) {
      const version = to ?? deps.newestVersion(String(one.tool_id));
      if (version === undefined) return;
      // A full Tool Shed id ends with the tool's version, so update that too.
      const id = String(one.tool_id).replace(/(\/repos\/[^/]+\/[^/]+\/[^/]+\/)[^/]+$/, `$1${version}`);
      // The recorded Tool Shed revision belongs to the old version.
      if (version !== one.tool_version) delete one.tool_shed_repository;
      Object.assign(one, { tool_id: id, content_id: id, tool_version: version });
      changes.toolUpgraded(one);
    }
  };
  const add = (fields: JsonObject) => {
    steps.push({ id: steps.length, input_connections: {}, workflow_outputs: [], ...fields });
  };
  const connections = (one: JsonObject, name: string): JsonObject[] => {
    const given = (one.input_connections as JsonObject)[name];
    return (Array.isArray(given) ? given : given ? [given] : []) as JsonObject[];
  };
  const addInput = (settings: Record<string, unknown>, label?: string | null, place?: z.output<typeof position>) => {
    const given = Object.fromEntries(Object.entries(settings).filter(([, value]) => value != null));
    add({
      ...(convertFormat2Input(given, 'the new input') as JsonObject),
      label: label ?? null,
      position: place ?? null,
    });
  };
  const connectNewest = (one: JsonObject, path: string) => {
    one.input_connections = {
      ...(one.input_connections as JsonObject),
      [path]: { id: steps.length - 1, output_name: 'output' },
    };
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
        const {
          action_type: _,
          type,
          label,
          position: place,
          restrict_on_connections: restrictOnConnections,
          ...given
        } = action;
        addInput({ restrictOnConnections, ...given, type: type.replace(/^dataset/, 'data') }, label, place);
        break;
      }
      case 'extract_input': {
        const one = at(action.input);
        addInput(changes.inputFor(one, action.input.input_name), action.label, action.position);
        connectNewest(one, action.input.input_name);
        break;
      }
      case 'extract_untyped_parameter': {
        const label = action.label || action.name;
        const { type, uses } = yield* changes.extractVariable(action.name, label);
        addInput({ type }, label, action.position);
        for (const use of uses) connectNewest(use.step, use.path);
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
          throw createBadStepError(
            index,
            before.steps[index] as WorkflowStep | undefined,
            `does not have the specified connection at its input "${action.input.input_name}"`,
          );
        }
        const all = action.action_type === 'connect' ? [...others, from] : others;
        one.input_connections = { ...(one.input_connections as JsonObject), [action.input.input_name]: all };
        break;
      }
      case 'upgrade_tool':
        if (isOwnTool(at(action.step))) {
          const index = indexOf(action.step);
          throw createBadStepError(index, before.steps[index], 'runs a user-defined tool, which has no other versions');
        }
        upgrade(at(action.step), action.tool_version);
        break;
      case 'upgrade_subworkflow':
        upgrade(at(action.step), undefined, action.content_id);
        break;
      case 'upgrade_all_steps':
        for (const one of steps) yield upgrade(one);
        break;
      case 'remove_unlabeled_workflow_outputs':
        for (const one of steps) {
          one.workflow_outputs = (one.workflow_outputs as JsonObject[]).filter(({ label }) => label);
        }
        break;
      case 'fill_defaults':
        for (const one of steps) yield changes.fillDefaults(one);
        break;
      case 'fill_step_defaults':
        changes.fillDefaults(at(action.step));
        break;
    }
    const messages = changes.finish();
    deps.report?.(action, messages);
    yield;
  }
  return { ...done, steps: Object.fromEntries(steps.entries()) };
}
