/** What Galaxy's editor sends when it saves: steps with all that it shows of them, of which a file holds only a part. */

import type { JsonObject } from '../../protocol/account/entry.js';
import type { AccountView } from '../../protocol/account/records.js';
import type { WorkflowDefinition } from './definition.js';
import { workflowErrors } from './errors.js';
import type { FindWorkflow } from './ga.js';
import { isDataDefault, stepDefaults } from './step-defaults.js';
import { definitionOf, versionsOf } from './versions.js';

/** Made anew each time a workflow is opened. */
const SHOWN = ['config_form', 'errors', 'inputs', 'input_terminals', 'outputs', 'tooltip', 'tool_representation'];

/** As a file has it; what did not come from the editor stays as it is. */
export function withoutShown(given: unknown): unknown {
  const sent = given as { steps?: unknown } | null;
  if (typeof sent?.steps !== 'object' || sent.steps === null) return given;
  const steps = Object.entries(sent.steps).map(([index, step]) => [index, isShown(step) ? kept(step) : step]);
  return { ...sent, steps: Object.fromEntries(steps) };
}

/** The editor neither shows nor returns some fields of a file, so a save takes them from the version that was opened. */
export function withUnshown(saved: WorkflowDefinition, before: WorkflowDefinition): WorkflowDefinition {
  const opened = new Map(before.steps.map((step) => [step.uuid, step]));
  const steps = saved.steps.map((step) => {
    const old = opened.get(step.uuid);
    if (old === undefined || old.type !== step.type) return step;
    const rest: JsonObject = {};
    for (const name of old.tool?.id === step.tool?.id ? ['tool_shed_repository', 'tool_representation'] : []) {
      if (old.rest[name]) rest[name] = old.rest[name];
    }
    const defaults = stepDefaults(old).filter(([, value]) => step.subworkflow || isDataDefault(value));
    if (defaults.length > 0) rest.in = Object.fromEntries(defaults.map(([path, value]) => [path, { default: value }]));
    const state = isDataDefault(old.state.default) ? { ...step.state, default: old.state.default } : step.state;
    return { ...step, state, rest: { ...rest, ...step.rest } };
  });
  const { release, report } = before.rest;
  return { ...saved, steps, rest: { ...(release ? { release } : {}), ...(report ? { report } : {}), ...saved.rest } };
}

export function isFromEditor({ steps }: Record<string, unknown>): boolean {
  return typeof steps === 'object' && Object.values(steps ?? {}).some(isShown);
}

/** By the id of a workflow or a version, or by the UUID of one in `before`: the version that was opened. */
export function findIn(view: AccountView, before?: WorkflowDefinition): FindWorkflow {
  return (id, step) => {
    const inside = before?.steps.find(({ subworkflow }) => subworkflow?.uuid === id)?.subworkflow;
    if (inside) return inside;
    const found = versionFor(view, id);
    if (found) return definitionOf(view, found);
    throw workflowErrors('bad-step', { step, reason: `names a workflow that is not here, ${id}` });
  };
}

/** Errors: `workflows/not-found`. */
export function definitionFor(view: AccountView, id: string): WorkflowDefinition {
  return definitionOf(view, versionFor(view, id) ?? id);
}

/** The newest version. `id` is a workflow, or a version of one. */
export function newestOf(view: AccountView, id: string): { id: string; definition: WorkflowDefinition } | undefined {
  const newest = versionsOf(view, view.get('workflowVersion', id)?.workflow ?? id).at(-1);
  return newest && { id: newest.id, definition: definitionOf(view, newest.id) };
}

function versionFor(view: AccountView, id: string): string | undefined {
  return (view.get('workflowVersion', id) ?? versionsOf(view, id).at(-1))?.id;
}

function isShown(step: unknown): step is { [field: string]: unknown } {
  return typeof step === 'object' && step !== null && 'config_form' in step;
}

function kept(step: { [field: string]: unknown }): object {
  const fields = Object.entries(step).filter(([name]) => !SHOWN.includes(name));
  const origin = step.type === 'subworkflow' && /^[0-9a-f]{16}$/.test(String(step.content_id));
  return { ...Object.fromEntries(fields), ...(origin ? { workflow_id: step.content_id } : {}) };
}
