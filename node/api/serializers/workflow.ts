/** Serialises workflows for Galaxy's API: summaries, details and the editor format. */

import type { components } from '@galaxyproject/galaxy-api-client';
import type { JsonObject } from '../../../protocol/account/entry.js';
import {
  type AccountView,
  getCreationTime,
  getLastChangeTime,
  type WorkflowVersionRecord,
} from '../../../protocol/account/records.js';
import { INLINE_BASE64_URL_SCHEME } from '../../data/datasets/origin-uri.js';
import { escapeActiveMarkup } from '../../formats/markup/inert-text.js';
import { isInputStepType } from '../../workflows/check.js';
import { getWrittenToolUuid, type WorkflowDefinition, type WorkflowStep } from '../../workflows/definition.js';
import { serializePostJobActions } from '../../workflows/ga.js';
import { parseTrsUrl } from '../../workflows/registries.js';
import {
  buildEditorStepModel,
  findMissingWorkflowTools,
  generateStepOutlines,
  type WorkflowEditorStepModel,
  type WorkflowEditorStepModelDeps,
  type WorkflowStepOutline,
} from '../../workflows/step-model.js';
import { loadWorkflowDefinition } from '../../workflows/versions.js';
import type { WorkflowWithVersions } from '../../workflows/workflows.js';
import { LazyJsonValue } from '../http/long-json.js';
import { emailHash } from './history.js';
import { formatGalaxyTime } from './time.js';

type Detailed = components['schemas']['StoredWorkflowDetailed'];

export function serializeWorkflowSummary(view: AccountView, { record, versions }: WorkflowWithVersions) {
  const owner = view.get('account', view.account);
  const latest = versions.at(-1) as WorkflowVersionRecord;
  return {
    model_class: 'StoredWorkflow' as const,
    id: record.id,
    name: record.name,
    owner: owner?.username ?? '',
    annotations: record.annotation ? [escapeActiveMarkup(record.annotation)] : [],
    tags: record.tags ?? [],
    published: record.published ?? false,
    importable: record.importable ?? false,
    deleted: record.deleted ?? false,
    hidden: record.hidden ?? false,
    slug: record.slug ?? null,
    show_in_tool_panel: record.showInToolPanel ?? false,
    creator_deleted: owner?.deleted ?? false,
    email_hash: emailHash(owner?.email),
    number_of_steps: latest.steps,
    latest_workflow_id: latest.id,
    latest_workflow_uuid: loadWorkflowDefinition(view, latest.id).uuid,
    create_time: formatGalaxyTime(getCreationTime(record)),
    update_time: formatGalaxyTime(getWorkflowUpdateTime({ record, versions })),
    source_metadata: toSourceMetadata(record.source),
    url: `/api/workflows/${record.id}`,
  };
}

export function getWorkflowUpdateTime({ record, versions }: WorkflowWithVersions): number {
  return getLastChangeTime(record, ...versions.slice(-1));
}

/** Converts a stored import source (`trs:SERVER:TOOL:VERSION` or a URL) to `source_metadata`, without credentials. */
export function toSourceMetadata(source: string | undefined): { [key: string]: string } | null {
  if (source === undefined) return null;
  if (source.startsWith(INLINE_BASE64_URL_SCHEME)) return { url: source };
  const parts = /^trs:([^:]*):(.*):([^:]*)$/.exec(source);
  if (!parts) {
    const url = source.replace(/^([^:]*:[\s/\\]*)[^/?#]*@/, '$1').replace(/\?(?!(?:version|format)=[\w.-]*$).*/s, '');
    const address = parseTrsUrl(url);
    if (address === undefined) return { url };
    return { url, trs_url: url, trs_server: '', trs_tool_id: address.tool, trs_version_id: address.version };
  }
  const [, trs_server = '', trs_tool_id = '', trs_version_id = ''] = parts;
  return { trs_server, trs_tool_id, trs_version_id };
}

/** Adds the address from which the workflow was imported. */
export function withImportSource(
  definition: WorkflowDefinition,
  { source }: WorkflowWithVersions['record'],
): WorkflowDefinition {
  return source === undefined
    ? definition
    : { ...definition, rest: { ...definition.rest, source_metadata: toSourceMetadata(source) } };
}

export function serializeWorkflowDetails(
  view: AccountView,
  workflow: WorkflowWithVersions,
  { version, definition }: { version: number; definition: WorkflowDefinition },
): Detailed {
  const { rest, steps } = definition;
  const text = (name: string) => (typeof rest[name] === 'string' ? rest[name] : null);
  const inputs = steps.flatMap((step, index) => (isInputStepType(step.type) ? [[index, inputOf(step)]] : []));
  return {
    ...serializeWorkflowSummary(view, workflow),
    name: definition.name,
    number_of_steps: steps.length,
    annotation: escapeActiveMarkup(definition.annotation || null),
    license: text('license'),
    readme: text('readme'),
    help: text('help'),
    creator: (rest.creator ?? null) as Detailed['creator'],
    doi: (rest.doi ?? null) as Detailed['doi'],
    inputs: Object.fromEntries(inputs),
    steps: Object.fromEntries(steps.map((step, index) => [index, stepDetails(step, index)])) as Detailed['steps'],
    version,
  };
}

const INPUT_LABELS: { [type: string]: string } = {
  data_input: 'Input Dataset',
  data_collection_input: 'Input Dataset Collection',
  parameter_input: 'Input Parameter',
};

function inputOf({ type, label, uuid }: WorkflowStep) {
  return { label: label ?? INPUT_LABELS[type] ?? '', value: '', uuid };
}

function stepDetails(step: WorkflowStep, id: number): JsonObject {
  const { type, tool, annotation, state, when, connections } = step;
  const common = {
    id,
    type,
    annotation: escapeActiveMarkup(annotation || null),
    when: when ?? null,
    input_steps: Object.fromEntries(
      connections.map(({ input, from }) => [input, { source_step: from.step, step_output: from.output }]),
    ),
  };
  if (type === 'subworkflow') return { ...common, workflow_id: getSubworkflowContentId(step) };
  return {
    ...common,
    tool_id: tool?.id || null,
    tool_version: tool?.version || null,
    tool_uuid: getWrittenToolUuid(step) ?? null,
    tool_inputs: state,
  };
}

/** Returns a subworkflow step's content id: the id of the version that it was copied from, or else its UUID. */
export function getSubworkflowContentId({ subworkflow, rest }: WorkflowStep): string {
  return typeof rest.workflow_id === 'string' ? rest.workflow_id : (subworkflow?.uuid ?? '');
}

/**
 * Serialises a workflow for the client's editor (`download?style=editor`), yielding after each form. The steps of the
 * result are lazy, because each has a tool's whole form.
 */
export function* generateWorkflowForEditor(
  { version, definition }: { version: number; definition: WorkflowDefinition },
  deps: WorkflowEditorStepModelDeps,
): Generator<void, { steps: Record<string, LazyJsonValue<JsonObject>>; [field: string]: unknown }> {
  const { name, annotation, tags, comments, report, rest, steps } = definition;
  const outlines = yield* generateStepOutlines(steps, deps);
  const upgrades: { [index: string]: JsonObject } = {};
  const shown = steps.map((step, index) => {
    const outline = outlines[index] as WorkflowStepOutline;
    const messages = { ...outline.invalidValues };
    if (outline.changes.length > 0) messages[outline.name] = escapeActiveMarkup(outline.changes.join(' '));
    const missing = findMissingWorkflowTools({ ...definition, steps: [step] }, deps).map(({ id }) => id);
    if (deps.advise && missing.length > 0) messages.missing_tools = escapeActiveMarkup(deps.advise(missing));
    if (Object.keys(messages).length > 0) upgrades[index] = messages;
    return [index, new LazyJsonValue(() => editorStep(step, index, buildEditorStepModel(step, deps, outline)))];
  });
  return {
    name,
    annotation,
    tags,
    version,
    steps: Object.fromEntries(shown),
    comments,
    report: report === undefined ? {} : { markdown: report },
    upgrade_messages: upgrades,
    license: rest.license ?? null,
    creator: rest.creator ?? null,
    doi: rest.doi ?? null,
    readme: rest.readme ?? null,
    help: rest.help ?? null,
    logo_url: rest.logo_url ?? null,
    source_metadata: rest.source_metadata ?? null,
  };
}

function editorStep(step: WorkflowStep, id: number, model: WorkflowEditorStepModel): JsonObject {
  const { type, tool, label, annotation, uuid, when, position, outputs, actions } = step;
  const toolId = model.tool?.declaredId ?? model.tool?.id ?? tool?.id ?? null;
  const kinds = new Map(model.inputs.map((one) => [one.name, one.input_type]));
  const connections: { [input: string]: JsonObject[] } = {};
  for (const { input, from, inner } of step.connections) {
    connections[input] ??= [];
    connections[input].push({
      id: from.step,
      output_name: from.output,
      input_type: kinds.get(input) ?? 'dataset',
      ...(inner === undefined ? {} : { input_subworkflow_step_id: inner }),
    });
  }
  return {
    id,
    type,
    label: label ?? null,
    content_id: type === 'subworkflow' ? getSubworkflowContentId(step) : toolId,
    tool_id: toolId,
    tool_version: model.tool?.version ?? tool?.version ?? null,
    ...(tool?.uuid ? { tool_uuid: tool.uuid } : {}),
    name: model.name,
    tool_state: model.state,
    errors: model.errors ?? null,
    inputs: model.inputs,
    outputs: model.outputs,
    config_form: model.form,
    annotation,
    post_job_actions: serializePostJobActions(actions),
    uuid,
    when: when ?? null,
    workflow_outputs: outputs.map((one) => ({ output_name: one.output, label: one.label ?? null, uuid: one.uuid })),
    tooltip: null,
    input_connections: connections,
    position: position ?? { left: 0, top: id * 100 },
  };
}
