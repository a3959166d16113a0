/**
 * Converts what Galaxy's workflow editor sends on save. Its steps include display data that a workflow file does not
 * store.
 */

import { isDeepStrictEqual } from 'node:util';
import type { JsonObject } from '../../protocol/account/entry.js';
import type { AccountView } from '../../protocol/account/records.js';
import { findSubworkflows, toWorkflowUuidKey, type WorkflowDefinition } from './definition.js';
import { workflowErrors } from './errors.js';
import { type SubworkflowResolver, serializeGaWorkflow } from './ga.js';
import { getStepDefaults, isFileOrCollectionDefault } from './step-defaults.js';
import { hasAllDefinitionParts, listWorkflowVersions, loadWorkflowDefinition } from './versions.js';

/** Display-only step fields, which are regenerated each time a workflow is opened. */
const DISPLAY_FIELDS = [
  'config_form',
  'errors',
  'inputs',
  'input_terminals',
  'outputs',
  'tooltip',
  'tool_representation',
];

/** Removes display-only fields from the editor's steps, and makes their output labels unique. Other input is unchanged. */
export function stripEditorFields(given: unknown): unknown {
  const sent = given as { steps?: unknown } | null;
  if (typeof sent?.steps !== 'object' || sent.steps === null) return given;
  const saved = findSavedOutputs(Object.values(sent.steps));
  const taken = new Set(Array.from(saved, (output) => output?.label));
  const steps = Object.entries(sent.steps).map(([index, step]) => [
    index,
    isEditorStep(step) ? toStoredStep(withUniqueOutputLabels(step, Number(index), saved, taken)) : step,
  ]);
  return { ...sent, steps: Object.fromEntries(steps) };
}

/** Restores the fields that the editor neither shows nor returns, taking them from the version that was opened. */
export function restoreNonEditorFields(saved: WorkflowDefinition, before: WorkflowDefinition): WorkflowDefinition {
  const opened = new Map(before.steps.map((step) => [step.uuid, step]));
  const steps = saved.steps.map((step) => {
    const old = opened.get(step.uuid);
    if (old === undefined || old.type !== step.type) return step;
    const rest: JsonObject = {};
    // An edited user-defined tool keeps its id, but has another UUID and definition.
    const isSameTool = old.tool?.id === step.tool?.id && old.tool?.uuid === step.tool?.uuid;
    for (const name of isSameTool ? ['tool_shed_repository', 'tool_representation'] : []) {
      if (old.rest[name]) rest[name] = old.rest[name];
    }
    const defaults = getStepDefaults(old).filter(
      ([, value]) => step.type !== 'tool' || isFileOrCollectionDefault(value),
    );
    if (defaults.length > 0) rest.in = Object.fromEntries(defaults.map(([path, value]) => [path, { default: value }]));
    const state = isFileOrCollectionDefault(old.state.default)
      ? { ...step.state, default: old.state.default }
      : step.state;
    return { ...step, state, rest: { ...rest, ...step.rest } };
  });
  const { release, report } = before.rest;
  return { ...saved, steps, rest: { ...(release ? { release } : {}), ...(report ? { report } : {}), ...saved.rest } };
}

export function isWorkflowEditorPayload({ steps }: Record<string, unknown>): boolean {
  return typeof steps === 'object' && Object.values(steps ?? {}).some(isEditorStep);
}

/**
 * Creates a subworkflow resolver for a workflow id, a version id, or the UUID of a subworkflow. The opened version
 * `before` is searched first. "Save As" has none, so all of the account's workflows are searched.
 */
export function createSubworkflowResolver(view: AccountView, before?: WorkflowDefinition): SubworkflowResolver {
  return (id, step) => {
    const inside = before?.steps.find(
      ({ subworkflow }) => subworkflow?.uuid.toLowerCase() === toWorkflowUuidKey(id),
    )?.subworkflow;
    if (inside) return inside;
    const found = versionFor(view, id);
    if (found) return loadWorkflowDefinition(view, found);
    const embedded = findEmbeddedWorkflow(view, id);
    if (embedded) return embedded;
    throw workflowErrors('bad-step', {
      step,
      reason: `refers to the workflow ${id}, which is not among your workflows`,
    });
  };
}

/**
 * Returns the definition of a workflow version, or of a workflow's latest version.
 * @throws `workflows/not-found`
 */
export function resolveWorkflowDefinition(view: AccountView, id: string): WorkflowDefinition {
  return findEmbeddedWorkflow(view, id) ?? loadWorkflowDefinition(view, versionFor(view, id) ?? id);
}

/**
 * Finds a subworkflow of any of the account's workflows by its UUID.
 * @throws `workflows/bad-step` if subworkflows with different content share the UUID, as edited files can
 */
function findEmbeddedWorkflow(view: AccountView, uuid: string): WorkflowDefinition | undefined {
  const sought = toWorkflowUuidKey(uuid);
  const found = [...view.list('workflowVersion')]
    .filter((one) => one.uuids?.map(toWorkflowUuidKey).includes(sought, 1) && hasAllDefinitionParts(one))
    .filter((one) => !view.get('workflow', one.workflow)?.deleted)
    .flatMap(({ id }) => findSubworkflows(loadWorkflowDefinition(view, id), uuid));
  const first = found[0] && serializeGaWorkflow(found[0]);
  if (found.every((one) => isDeepStrictEqual(serializeGaWorkflow(one), first))) return found[0];
  throw workflowErrors('bad-step', {
    step: `the subworkflow ${uuid}`,
    reason: 'differs between your workflows, so copy the whole workflow from the workflow list and edit the copy',
  });
}

/** Returns a workflow's latest version, given the id of the workflow or of any of its versions. */
export function getLatestWorkflowVersion(
  view: AccountView,
  id: string,
): { id: string; definition: WorkflowDefinition } | undefined {
  const newest = listWorkflowVersions(view, view.get('workflowVersion', id)?.workflow ?? id).at(-1);
  return newest && { id: newest.id, definition: loadWorkflowDefinition(view, newest.id) };
}

function versionFor(view: AccountView, id: string): string | undefined {
  return (view.get('workflowVersion', id) ?? listWorkflowVersions(view, id).at(-1))?.id;
}

function isEditorStep(step: unknown): step is { [field: string]: unknown } {
  return typeof step === 'object' && step !== null && 'config_form' in step;
}

type EditorOutput = { label?: unknown; uuid?: unknown } | null;

/**
 * Saved outputs have a UUID, which the editor does not give to one that has just been ticked. Its Duplicate copies the
 * UUIDs into a later step, so only the first output with each counts.
 */
function findSavedOutputs(steps: unknown[]): Set<EditorOutput> {
  const outputs: EditorOutput[] = steps
    .filter(isEditorStep)
    .flatMap((step) => (Array.isArray(step.workflow_outputs) ? step.workflow_outputs : []));
  const byUuid = new Map<unknown, EditorOutput>();
  for (const output of outputs) if (output?.uuid && !byUuid.has(output.uuid)) byUuid.set(output.uuid, output);
  return new Set(byUuid.values());
}

/**
 * Adds the step's number to each new output's label that is already `taken`, and records the label there. The editor
 * labels a ticked output with its name, so two steps of one tool get the same label, and it offers to save them so.
 */
function withUniqueOutputLabels(
  step: { [field: string]: unknown },
  index: number,
  saved: Set<EditorOutput>,
  taken: Set<unknown>,
) {
  if (!Array.isArray(step.workflow_outputs)) return step;
  const outputs = step.workflow_outputs.map((sent: EditorOutput) => {
    // Reports and scripts may refer to a saved label, so it stays with its output.
    if (saved.has(sent)) return sent;
    const output = sent?.uuid ? { ...sent, uuid: undefined } : sent;
    if (typeof output?.label !== 'string' || output.label === '') return output;
    let label = output.label;
    while (taken.has(label)) label += ` (step ${index + 1})`;
    taken.add(label);
    return { ...output, label };
  });
  return { ...step, workflow_outputs: outputs };
}

function toStoredStep(step: { [field: string]: unknown }): object {
  const fields = Object.entries(step).filter(([name]) => !DISPLAY_FIELDS.includes(name));
  const origin = step.type === 'subworkflow' && /^[0-9a-f]{16}$/.test(String(step.content_id));
  return { ...Object.fromEntries(fields), ...(origin ? { workflow_id: step.content_id } : {}) };
}
