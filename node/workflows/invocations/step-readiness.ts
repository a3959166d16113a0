/** Determines from the account view whether a workflow step is done, waiting, ready to run, or has failed. No I/O. */

import type { JsonObject } from '../../../protocol/account/entry.js';
import type { AccountView, DatasetRecord, InvocationInput } from '../../../protocol/account/records.js';
import { getDatasetContent } from '../../../protocol/account/records.js';
import { getPopulatedState, getProducingJobIds, iterateCollectionDatasets } from '../../data/collections/traversal.js';
import { JSON_VALUE_DATATYPE } from '../../data/datasets/value-content.js';
import { findCollectionOperation } from '../../jobs/collection-ops/operations.js';
import { listJobInputDatasets } from '../../jobs/rules/job-inputs.js';
import { isInputStepType } from '../check.js';
import {
  ORDER_ONLY_CONNECTION,
  type StepConnection,
  type WorkflowDefinition,
  type WorkflowStep,
} from '../definition.js';
import { getInputConstraints } from './input-rules.js';
import {
  getAllInvocationJobs,
  getStepInputConnections,
  getStepJobsIfAllSubmitted,
  getStepProgress,
  getSubworkflowInvocation,
  type InvocationMessage,
  type ResolvedWorkflowInvocation,
  resolveStepOutput,
} from './progress.js';

/** The inputs connected to a step, by parameter path. */
export type WorkflowStepInputsByPath = Map<string, InvocationInput[]>;

export type WorkflowStepReadiness =
  | { is: 'done' }
  /** The step is waiting for these jobs to finish, or for other steps if the list is empty. */
  | { is: 'waiting'; jobs: string[] }
  /** The step is a pause that is waiting for the user's review. */
  | { is: 'review' }
  | { is: 'ready'; connected: WorkflowStepInputsByPath }
  | { is: 'failed'; message: InvocationMessage }
  | { is: 'cancelled'; message: InvocationMessage };

/**
 * Returns a step's scheduling status. `takesValue` reports whether a parameter needs a dataset's content as a plain
 * value.
 */
export function getStepReadiness(
  invocation: ResolvedWorkflowInvocation,
  step: number,
  takesValue: (path: string) => boolean,
): WorkflowStepReadiness {
  const { record, definition } = invocation;
  const found = definition.steps[step];
  switch (found?.type) {
    case 'tool':
      if (getStepJobsIfAllSubmitted(invocation, step) !== undefined) return { is: 'done' };
      break;
    case 'subworkflow': {
      const ended = getSubworkflowInvocation(invocation, step)?.record.ended;
      if (ended?.state === 'scheduled') {
        const [missing] = findMissingWorkflowOutputs(
          getSubworkflowInvocation(invocation, step) as ResolvedWorkflowInvocation,
        );
        if (missing === undefined) return { is: 'done' };
        return { is: 'failed', message: { ...missing, reason: 'output_not_found', dependent_workflow_step_id: step } };
      }
      if (ended) return { is: ended.state, message: nestMessageUnderStep(step, ended.messages?.[0]) };
      if (getSubworkflowInvocation(invocation, step) !== undefined) return { is: 'waiting', jobs: [] };
      break;
    }
    case 'pick_value':
      if (getStepProgress(record, step) !== undefined) return { is: 'done' };
      break;
    case 'pause': {
      const review = record.reviews[step];
      if (review === true) return { is: 'done' };
      if (review === false) {
        return { is: 'cancelled', message: { reason: 'cancelled_on_review', workflow_step_id: step } };
      }
      break;
    }
    default:
      return { is: 'done' };
  }
  for (const { step: source, data } of record.fetched ?? []) {
    const known = checkInputKnown(invocation, data, { step, source, isRead: true });
    if (known.is === 'failed') return known;
    if (known.jobs.length > 0) return { is: 'waiting', jobs: known.jobs };
  }
  const needsSuccess = findCollectionOperation(found.tool?.id ?? '')?.needs === 'success';
  // A picked dataset is read again for its new datatype. The failure of another one does not matter.
  const isAwaited = found.type === 'pick_value' && found.actions.some(({ type }) => type === 'ChangeDatatypeAction');
  const connected: WorkflowStepInputsByPath = new Map();
  const jobs: string[] = [];
  let isOpen = false;
  for (const [path, sources] of getStepInputConnections(definition, step)) {
    const values: InvocationInput[] = [];
    for (const { step: source, output } of sources) {
      if (path === ORDER_ONLY_CONNECTION) {
        const awaited = checkStepFinished(invocation, step, source);
        if (awaited?.is === 'failed') return awaited;
        isOpen ||= awaited === undefined;
        jobs.push(...(awaited?.jobs ?? []));
        continue;
      }
      const given = resolveStepOutput(invocation, source, output);
      if (given.is === 'missing')
        return { is: 'failed', message: createOutputNotFoundMessage(step, { step: source, output }) };
      if (given.is === 'open') {
        isOpen = true;
        continue;
      }
      values.push(given.value);
      const known = checkInputKnown(invocation, given.value, {
        step,
        source,
        isRead: needsSuccess || takesValue(path),
        isAwaited,
      });
      if (known.is === 'failed') return known;
      jobs.push(...known.jobs);
    }
    if (path !== ORDER_ONLY_CONNECTION) connected.set(path, values);
  }
  if (isOpen || jobs.length > 0) return { is: 'waiting', jobs };
  return found.type === 'pause' ? { is: 'review' } : { is: 'ready', connected };
}

/**
 * Converts a subworkflow's failure or cancellation message for its parent, by prepending `step` to the step index path.
 */
export function nestMessageUnderStep(
  step: number,
  message: JsonObject = { reason: 'user_request' },
): InvocationMessage {
  const path = Array.isArray(message.workflow_step_index_path) ? message.workflow_step_index_path : [];
  return { ...message, reason: String(message.reason), workflow_step_index_path: [step, ...path] };
}

export function createOutputNotFoundMessage(step: number, from: StepConnection['from']): InvocationMessage {
  const steps = { workflow_step_id: step, dependent_workflow_step_id: from.step };
  return { reason: 'output_not_found', output_name: from.output, ...steps };
}

/**
 * Returns Galaxy's failure message if a required input of a subworkflow has no connection. A step that reads the input
 * would otherwise use its tool's default silently.
 */
export function checkSubworkflowInputsConnected(
  step: number,
  connections: readonly StepConnection[],
  { steps }: WorkflowDefinition,
): InvocationMessage | undefined {
  const read = new Set(steps.flatMap((inner) => inner.connections.map(({ from }) => from.step)));
  const connected = new Set(connections.map(({ inner }) => inner));
  const isRequired = (input: WorkflowStep) => !getInputConstraints(input).optional && input.state.default === undefined;
  const at = steps.findIndex(
    (one, index) => isInputStepType(one.type) && read.has(index) && !connected.has(index) && isRequired(one),
  );
  if (at < 0) return undefined;
  const name = steps[at]?.label ?? String(at + 1);
  const details = `The subworkflow's required input "${name}" has no connection. Connect it in the workflow editor.`;
  return { ...createOutputNotFoundMessage(step, { step, output: name }), details };
}

/** Returns Galaxy's warning for each workflow output that its step did not produce. */
export function findMissingWorkflowOutputs(invocation: ResolvedWorkflowInvocation): InvocationMessage[] {
  return invocation.definition.steps.flatMap(({ outputs }, step) =>
    outputs
      .filter(({ output }) => resolveStepOutput(invocation, step, output).is === 'missing')
      .map(({ output }) => ({ reason: 'workflow_output_not_found', workflow_step_id: step, output_name: output })),
  );
}

/**
 * The status of a workflow step's dependency. The step is checked again when one of `jobs` finishes, and need not wait
 * if `jobs` is empty.
 */
type DependencyStatus = { is: 'failed'; message: InvocationMessage } | { is: 'known'; jobs: string[] };

/**
 * Returns the failure of the step `source`, or its jobs that are still awaited. Returns undefined until that step is
 * scheduled, its subworkflow has ended or its pause is reviewed.
 */
function checkStepFinished(
  invocation: ResolvedWorkflowInvocation,
  step: number,
  source: number,
): DependencyStatus | undefined {
  const { view, record, definition } = invocation;
  const inner = getSubworkflowInvocation(invocation, source);
  const type = definition.steps[source]?.type;
  if ((type === 'subworkflow' && !inner?.record.ended) || (type === 'pause' && !record.reviews[source]))
    return undefined;
  if (type === 'pick_value' && getStepProgress(record, source) === undefined) return undefined;
  const jobs =
    type === 'tool' ? getStepJobsIfAllSubmitted(invocation, source) : inner ? getAllInvocationJobs(inner) : [];
  if (jobs === undefined) return undefined;
  const failed = jobs.find(cannotSucceed(view));
  if (failed === undefined) return { is: 'known', jobs: jobs.filter((id) => !view.get('job', id)?.outcome).slice(-1) };
  const steps = { workflow_step_id: step, dependent_workflow_step_id: source };
  return { is: 'failed', message: { reason: 'job_failed', job_id: failed, ...steps } };
}

const AWAITED_JOBS_MAX = 20;

/**
 * Returns the jobs whose success wakes a waiting step; any failure also does. The step needs all its jobs, and each pass
 * reads them all, so a pass for every job of a long list would cost the square of its length.
 */
export function selectAwaitedJobs(view: AccountView, jobs: readonly string[]): string[] {
  const unfinished = jobs.filter((id) => view.get('job', id)?.outcome === undefined);
  return (unfinished.length > 0 ? unfinished : jobs).slice(-AWAITED_JOBS_MAX);
}

/** Checks whether enough is known about an input to plan jobs: a collection's elements, a value, or a datatype. */
function checkInputKnown(
  { view }: ResolvedWorkflowInvocation,
  value: InvocationInput,
  { step, source, isRead, isAwaited = false }: { step: number; source: number; isRead: boolean; isAwaited?: boolean },
): DependencyStatus {
  if (value.kind === 'value') return { is: 'known', jobs: [] };
  const steps = { workflow_step_id: step, dependent_workflow_step_id: source };
  const collection = view.get('collection', value.id);
  const population = collection && getPopulatedState(view, collection);
  if (collection && population?.is === 'new') return { is: 'known', jobs: [...getProducingJobIds(view, collection)] };
  if (population?.is === 'failed') {
    return { is: 'failed', message: { reason: 'collection_failed', hdca_id: value.id, ...steps } };
  }
  const isHopeless = cannotSucceed(view);
  let awaited: string[] = [];
  for (const dataset of collection ? iterateCollectionDatasets(view, collection) : [view.get('dataset', value.id)]) {
    if (dataset === undefined || !(isRead || isAwaited || isProvisional(view, dataset))) continue;
    const state = getDatasetContent(view, dataset)?.state;
    // Waiting for one job is enough: all must finish anyway, and the scheduler checks again after any failure.
    if (state === undefined && dataset.job !== undefined && !isHopeless(dataset.job)) awaited = [dataset.job];
    else if (isRead && state !== 'ok' && state !== 'empty') {
      return { is: 'failed', message: { reason: 'dataset_failed', hda_id: dataset.id, ...steps } };
    }
  }
  return { is: 'known', jobs: awaited };
}

/** Whether the dataset's job still determines its datatype, name or tags, which the next step's outputs inherit. */
function isProvisional(view: AccountView, { extension, job }: DatasetRecord): boolean {
  return (
    [JSON_VALUE_DATATYPE, 'data'].includes(extension) ||
    findCollectionOperation(view.get('job', job ?? '')?.tool ?? '') !== undefined
  );
}

/** Returns a test for jobs that have failed, or are paused because an input has failed. */
function cannotSucceed(view: AccountView): (job: string) => boolean {
  const known = new Map<string, boolean>();
  const isFailed = (dataset: DatasetRecord) => {
    const state = getDatasetContent(view, dataset)?.state;
    return state === undefined ? test(dataset.job ?? '') : state === 'error' || state === 'discarded';
  };
  const test = (id: string): boolean => {
    const job = view.get('job', id);
    if (job?.outcome) return job.outcome.state !== 'ok' && job.outcome.state !== 'skipped';
    // A collection operation can succeed with failed inputs, for example to filter them out.
    if (job === undefined || findCollectionOperation(job.tool)) return false;
    if (!known.has(id))
      known.set(
        id,
        listJobInputDatasets(view, job).some(({ dataset }) => dataset && isFailed(dataset)),
      );
    return known.get(id) === true;
  };
  return test;
}
