/** Serialises workflow invocations for Galaxy's API. */

import type { components } from '@galaxyproject/galaxy-api-client';
import type { JsonObject, JsonValue } from '../../../protocol/account/entry.js';
import {
  type AccountView,
  getCreationTime,
  getLastChangeTime,
  type InvocationInput,
  type InvocationRecord,
} from '../../../protocol/account/records.js';
import { mapSelectedTexts } from '../../../protocol/account/url-secrets.js';
import { ReaderView } from '../../data/sharing/reader-view.js';
import { escapeActiveMarkup } from '../../formats/markup/inert-text.js';
import { deriveDatasetUuid } from '../../formats/uuid.js';
import type { JobService } from '../../jobs/job.js';
import { isObject } from '../../toolbox/parameters/data-reference.js';
import { isInputStepType } from '../../workflows/check.js';
import type { WorkflowStep } from '../../workflows/definition.js';
import { createInvocationStateReader, type InvocationStateReader } from '../../workflows/invocations/completion.js';
import { applyDefaultInputData } from '../../workflows/invocations/default-data.js';
import { getInputConstraints } from '../../workflows/invocations/input-rules.js';
import { listStepJobBlocks, type StepJobBlock } from '../../workflows/invocations/job-counts.js';
import {
  deriveInvocationStepId,
  flattenInvocations,
  getExistingStepJobs,
  getInvocationStepId,
  getStepProgress,
  getSubworkflowInvocation,
  getToolStepOutputs,
  type ResolvedWorkflowInvocation,
  resolveInvocation,
  resolveStepOutput,
} from '../../workflows/invocations/progress.js';
import { serializeSampleChanges } from '../../workflows/revisions/sample-changes.js';
import { listWorkflowVersions, loadWorkflowDefinition } from '../../workflows/versions.js';
import { serializeCompletionExports } from '../exports/export-records.js';
import { getApiJobState, serializeJobSummary } from './job.js';
import { formatGalaxyTime } from './time.js';

type Schemas = components['schemas'];
export type InvocationSummary = Schemas['WorkflowInvocationCollectionView'];
export type InvocationDetails = Schemas['WorkflowInvocationElementView'];
export type InvocationStep = Schemas['InvocationStep'];
type JobStates = Record<string, number>;
export interface StepJobsSummary {
  id: string;
  model: 'Job' | 'ImplicitCollectionJobs';
  populated_state: 'ok';
  states: JobStates;
}

type Jobs = Pick<JobService, 'local'>;

interface SummaryOptions {
  /** Whether scheduling has not started. */
  isNew?: boolean;
  /** For a list: a cache of each workflow's latest version, which all its items share. */
  newest?: Map<string, string | undefined>;
  /** For a list: the reader that all its items share. */
  readState?: InvocationStateReader;
}

export function serializeInvocationSummary(
  { view, record }: Pick<ResolvedWorkflowInvocation, 'view' | 'record'>,
  jobs: Jobs,
  { isNew = false, newest, readState = createInvocationStateReader(jobs) }: SummaryOptions = {},
): InvocationSummary {
  const actions = [...(record.told ? [{ send_notification: {} }] : []), ...serializeCompletionExports(view, record.id)];
  return {
    id: record.id,
    model_class: 'WorkflowInvocation',
    workflow_id: getInvokedWorkflowId(view, record, newest),
    history_id: record.history,
    uuid: record.uuid ?? deriveDatasetUuid(record.id),
    state: isNew ? 'new' : readState(view, record),
    create_time: formatGalaxyTime(getCreationTime(record)),
    update_time: formatGalaxyTime(getLastChangeTime(record)),
    landing_uuid: null,
    on_complete: actions.length > 0 ? actions : null,
  };
}

export function serializeInvocationDetails(
  invocation: ResolvedWorkflowInvocation,
  jobs: Jobs,
  options: SummaryOptions & { withJobs?: boolean } = {},
): InvocationDetails {
  const { record, definition } = invocation;
  const inputs: InvocationDetails['inputs'] = {};
  const parameters: InvocationDetails['input_step_parameters'] = {};
  for (const [index, step] of definition.steps.entries()) {
    if (!isInputStepType(step.type)) continue;
    const given = record.inputs[index];
    const place = { workflow_step_id: workflowStepId(record, index) };
    if (given && given.kind !== 'value') {
      inputs[index] = { id: given.id, src: srcOf(given), label: step.label ?? null, ...place };
    } else if (step.type === 'parameter_input') {
      const value = given?.kind === 'value' ? given.value : (getInputConstraints(step).default ?? null);
      // A rerun sends these values back, and null would clear a parameter that an omitted input leaves at its default.
      if (given === undefined && value === null) continue;
      const label = step.label ?? String(index);
      // The client draws the value as HTML. The owner's scripts compare it, so only other readers get it escaped.
      const shown = invocation.view.unfiltered
        ? mapSelectedTexts(value, true, (text) => escapeActiveMarkup(text))
        : value;
      parameters[label] = { parameter_value: shown, label, ...place };
    }
  }
  return {
    ...serializeInvocationSummary(invocation, jobs, options),
    steps: options.isNew ? [] : serializeInvocationSteps(invocation, jobs, options.withJobs ?? false),
    inputs,
    input_step_parameters: parameters,
    ...markedOutputs(invocation),
    ...serializeSampleChanges(record),
    messages: (record.ended?.messages ?? []) as (JsonObject & InvocationDetails['messages'][number])[],
  };
}

/**
 * Returns the id by which clients fetch the invoked workflow: the UUID for a subworkflow, the version id if a newer
 * version exists, or else the workflow id.
 */
function getInvokedWorkflowId(
  view: AccountView,
  record: InvocationRecord,
  newest = new Map<string, string | undefined>(),
): string {
  const { workflow, version, parent } = record;
  if (view.get('workflow', workflow) === undefined) return workflow;
  const inner = parent && resolveInvocation(view, record, loadWorkflowDefinition)?.definition.uuid;
  if (inner) return inner;
  const latest = newest.getOrInsertComputed(workflow, () => listWorkflowVersions(view, workflow).at(-1)?.id);
  return (latest ?? version) === version ? workflow : version;
}

/** Whether the reader of a shared run may not read an item. The client fails to draw a run that names such an item. */
function isWithheld(view: AccountView, item: InvocationInput): boolean {
  return view instanceof ReaderView && item.kind !== 'value' && !view.mayRead(item.kind, item.id);
}

/** Serialises the workflow's marked outputs that are available so far. */
function markedOutputs(invocation: ResolvedWorkflowInvocation) {
  const { record, definition } = invocation;
  const outputs: InvocationDetails['outputs'] = {};
  const collections: InvocationDetails['output_collections'] = {};
  const values: { [label: string]: JsonValue } = {};
  // Unlabelled outputs often share a name. The name refers to the output with that label, or else to the last one, and
  // the others get Galaxy's longer name.
  const marked = definition.steps.flatMap((step) => step.outputs);
  const byName = new Map(marked.flatMap((one) => (one.label ? [] : [[one.output, one] as const])));
  for (const one of marked) if (one.label) byName.set(one.label, one);
  for (const [index, step] of definition.steps.entries()) {
    for (const one of step.outputs) {
      const { output, label } = one;
      const produced = resolveStepOutput(invocation, index, output);
      if (produced.is !== 'known' || isWithheld(invocation.view, produced.value)) continue;
      const name = label ?? (byName.get(output) === one ? output : `${output} (Step ${index + 1})`);
      const place = { workflow_step_id: workflowStepId(record, index) };
      if (produced.value.kind === 'value') values[name] = produced.value.value;
      else if (produced.value.kind === 'dataset') outputs[name] = { id: produced.value.id, src: 'hda', ...place };
      else collections[name] = { id: produced.value.id, src: 'hdca', ...place };
    }
  }
  return { outputs, output_collections: collections, output_values: values };
}

/** Serialises the steps that have been scheduled, including pause steps that await review. */
export function serializeInvocationSteps(
  invocation: ResolvedWorkflowInvocation,
  jobs: Jobs,
  withJobs: boolean,
): InvocationStep[] {
  return invocation.definition.steps.flatMap(
    (_, index) => serializeInvocationStep(invocation, index, jobs, withJobs) ?? [],
  );
}

/** For `legacy_job_state`: a step is listed once for each of its jobs, with the state of that job. */
export function serializeStepsPerJob(
  invocation: ResolvedWorkflowInvocation,
  jobs: Jobs,
  withJobs: boolean,
): InvocationStep[] {
  return serializeInvocationSteps(invocation, jobs, true).flatMap((step): InvocationStep[] =>
    step.jobs.length === 0
      ? [{ ...step, state: null }]
      : step.jobs.map((job) => ({ ...step, state: job.state, job_id: job.id, jobs: withJobs ? [job] : [] })),
  );
}

export function serializeInvocationStep(
  invocation: ResolvedWorkflowInvocation,
  index: number,
  jobs: Jobs,
  withJobs = true,
): InvocationStep | undefined {
  const { view, record, definition } = invocation;
  const step = definition.steps[index];
  if (step === undefined) return undefined;
  const produced =
    step.type === 'tool' ? getToolStepOutputs(invocation, index) : passedOutputs(invocation, index, step);
  const inner = step.type === 'subworkflow' ? getSubworkflowInvocation(invocation, index) : undefined;
  if ((step.type === 'tool' && produced === undefined) || (step.type === 'subworkflow' && inner === undefined)) {
    return undefined;
  }
  if (step.type === 'pause' && !isReached(invocation, index)) return undefined;
  if (step.type === 'pick_value' && getStepProgress(record, index) === undefined) return undefined;
  const implicit = getStepProgress(record, index)?.implicit;
  // Two jobs are enough to show that the step has several.
  const ids = getExistingStepJobs(invocation, index, withJobs ? undefined : 2);
  const first = view.get('job', ids[0] ?? '');
  const found = [...(produced ?? [])].filter(([, value]) => !isWithheld(view, value));
  const isOpen = step.type === 'pause' && record.reviews[index] === undefined;
  return {
    model_class: 'WorkflowInvocationStep',
    id: getInvocationStepId(record, index),
    order_index: index,
    workflow_step_id: workflowStepId(record, index),
    workflow_step_label: step.label ?? null,
    workflow_step_uuid: step.uuid || null,
    action: record.reviews[index] ?? null,
    state: isOpen || (inner && !inner.record.ended) ? 'new' : 'scheduled',
    update_time: formatGalaxyTime(first?.createdAt ?? record.createdAt),
    job_id: ids.length === 1 && !implicit?.length ? (ids[0] ?? null) : null,
    implicit_collection_jobs_id: implicitJobs(invocation, index) ?? null,
    subworkflow_invocation_id: inner?.record.id ?? null,
    jobs: withJobs
      ? ids.flatMap((id) => {
          const job = view.isListed?.('job', id) === false ? undefined : view.get('job', id);
          return job ? [serializeJobSummary({ view, record: job, local: jobs.local(id) })] : [];
        })
      : [],
    outputs: Object.fromEntries(
      found.flatMap(([name, value]) =>
        value.kind === 'dataset'
          ? [[name, { id: value.id, src: 'hda' as const, uuid: view.get('dataset', value.id)?.uuid ?? null }]]
          : [],
      ),
    ),
    output_collections: Object.fromEntries(
      found.flatMap(([name, value]) =>
        value.kind === 'collection' ? [[name, { id: value.id, src: 'hdca' as const }]] : [],
      ),
    ),
  };
}

/** Returns the known outputs of a step without jobs of its own: an input, a pause or a subworkflow. */
function passedOutputs(
  invocation: ResolvedWorkflowInvocation,
  index: number,
  { subworkflow }: WorkflowStep,
): Map<string, InvocationInput> {
  const names = subworkflow?.steps.flatMap(({ outputs }, inner) =>
    outputs.map(({ label, output }) => label ?? `${inner}:${output}`),
  );
  return new Map(
    (names ?? ['output']).flatMap((name) => {
      const given = resolveStepOutput(invocation, index, name);
      return given.is === 'known' ? [[name, given.value]] : [];
    }),
  );
}

/** Whether all inputs of the step have been resolved. */
function isReached(invocation: ResolvedWorkflowInvocation, index: number): boolean {
  const connections = invocation.definition.steps[index]?.connections ?? [];
  return connections.every(({ from }) => resolveStepOutput(invocation, from.step, from.output).is !== 'open');
}

function implicitJobs(invocation: ResolvedWorkflowInvocation, index: number): string | undefined {
  const [name] = getStepProgress(invocation.record, index)?.implicit ?? [];
  const implicitOutput = name === undefined ? undefined : getToolStepOutputs(invocation, index)?.get(name);
  return implicitOutput && implicitOutput.kind !== 'value' ? implicitOutput.id : undefined;
}

function workflowStepId({ version }: InvocationRecord, index: number): string {
  return deriveInvocationStepId(version, index);
}

function srcOf({ kind }: { kind: 'dataset' | 'collection' }): 'hda' | 'hdca' {
  return kind === 'dataset' ? 'hda' : 'hdca';
}

/** How many jobs are in each state, those of subworkflows included. */
export function summarizeInvocationJobs(
  invocation: ResolvedWorkflowInvocation,
  jobs: Jobs,
): Schemas['InvocationJobsResponse'] {
  const blocks = flattenInvocations(invocation).flatMap((one) =>
    one.definition.steps.flatMap((_, index) => listStepJobBlocks(one, index)),
  );
  const states = statesOf(blocks, jobs);
  return { id: invocation.record.id, model: 'WorkflowInvocation', populated_state: 'ok', states };
}

/** Returns the job state counts of each step that has jobs, including steps of subworkflows. */
export function summarizeStepJobs(invocation: ResolvedWorkflowInvocation, jobs: Jobs): StepJobsSummary[] {
  return flattenInvocations(invocation).flatMap((one) =>
    one.definition.steps.flatMap((_, index): StepJobsSummary[] => {
      const blocks = listStepJobBlocks(one, index);
      const first = blocks.find((block) => block.first !== undefined)?.first;
      if (first === undefined) return [];
      const implicitOutput = implicitJobs(one, index);
      const states = statesOf(blocks, jobs);
      const [id, model] = implicitOutput
        ? ([implicitOutput, 'ImplicitCollectionJobs'] as const)
        : ([first, 'Job'] as const);
      return [{ id, model, populated_state: 'ok', states }];
    }),
  );
}

function statesOf(blocks: readonly StepJobBlock[], jobs: Jobs): JobStates {
  const states: JobStates = {};
  const add = (state: string, count: number) => {
    states[state] = (states[state] ?? 0) + count;
  };
  for (const { ended, unfinished } of blocks) {
    for (const [state, count] of Object.entries(ended)) add(state, count);
    for (const record of unfinished) add(getApiJobState({ record, local: jobs.local(record.id) }), 1);
  }
  return states;
}

/** Returns the invocation's parameters without fetched default data, which a rerun must fetch again itself. */
function withoutDefaultData(
  { parameters = {}, fetched = [], inputs }: InvocationRecord,
  definition: ResolvedWorkflowInvocation['definition'],
) {
  const given = Object.entries(inputs).flatMap(([index, one]) =>
    one.kind === 'value' ? [] : [[index, { src: srcOf(one), id: one.id }]],
  );
  const defaults = applyDefaultInputData(definition, {
    inputs: Object.fromEntries(given),
    parameters: {},
    chosen: [],
  }).parameters;
  const ids = new Set<unknown>(fetched.flatMap(({ data }) => (data.kind === 'value' ? [] : data.id)));
  return Object.fromEntries(
    Object.entries(parameters).map(([index, values]) => [
      index,
      Object.fromEntries(
        Object.entries(values).filter(
          ([path, value]) => !(defaults[index]?.[path] && isObject(value) && ids.has(value.id)),
        ),
      ),
    ]),
  );
}

/**
 * Builds the request that reruns an invocation. Inputs are keyed by label or step index, as the client's form expects.
 */
export function buildInvocationRerunRequest({
  view,
  record,
  definition,
}: ResolvedWorkflowInvocation): Schemas['WorkflowInvocationRequestModel'] {
  const inputs: { [name: string]: unknown } = {};
  for (const [index, step] of definition.steps.entries()) {
    const given = record.inputs[index];
    if (!isInputStepType(step.type) || given === undefined) continue;
    inputs[step.label ?? index] = given.kind === 'value' ? given.value : { src: srcOf(given), id: given.id };
  }
  return {
    workflow_id: getInvokedWorkflowId(view, record),
    history_id: record.history,
    instance: true,
    inputs,
    inputs_by: 'name|step_index',
    parameters: record.parameters ? withoutDefaultData(record, definition) : null,
    parameters_normalized: true,
    replacement_params: record.replacements ?? null,
    resource_params: {},
    use_cached_job: record.useCached ?? false,
    ...(record.keepsOnlyMarked && { keep_only_marked_outputs: true }),
    preferred_object_store_id: null,
    preferred_intermediate_object_store_id: null,
    preferred_outputs_object_store_id: null,
  };
}
