/**
 * Separates the jobs that two home nodes plan for the same step. Job ids are derived from positions, so if the nodes
 * saw different lists or values, one id would refer to two jobs, and one sample's result would appear under another's
 * name. A later home node therefore forks such a step: it derives the ids from a hash of its plan. See decision 073. No
 * I/O.
 */
import { hash } from 'node:crypto';
import { createDraftEntry } from '../../../protocol/account/entries.js';
import type { DraftLogEntry } from '../../../protocol/account/entry.js';
import type { RevisedStepPlan } from '../../../protocol/account/kinds/invocation.js';
import type { AccountView, InvocationInput, InvocationRecord } from '../../../protocol/account/records.js';
import { deriveEntityId } from '../../../protocol/wire/ids.js';
import { iterateJobProducedParts } from '../../data/collections/traversal.js';
import { isUploadJob } from '../../data/datasets/job-state.js';
import { JSON_VALUE_DATATYPE } from '../../data/datasets/value-content.js';
import { findCollectionOperation } from '../../jobs/collection-ops/operations.js';
import {
  deriveStepJobId,
  deriveSubInvocationId,
  flattenInvocations,
  getAllInvocationJobs,
  getStepJobsIfAllSubmitted,
  type ResolvedWorkflowInvocation,
} from './progress.js';
import type { WorkflowStepInputsByPath } from './step-readiness.js';
import { WorkflowStepFailedError } from './when.js';

export interface WorkflowStepWithJobPlan {
  step: number;
  connected: WorkflowStepInputsByPath;
  /** Names of the output datasets of the step's first job. */
  outputs: readonly string[];
  /** All data that distinguishes this plan from another plan for the same step. */
  plan: unknown;
}

/**
 * Chooses the id from which a step's job ids are derived: normally the invocation's id, or a hash of the step's plan if
 * an earlier home node or an earlier revision may have planned different jobs.
 */
export function chooseJobIdBase(
  invocation: ResolvedWorkflowInvocation,
  { step, connected, outputs, plan }: WorkflowStepWithJobPlan,
  { hasMoved, takesValue }: { hasMoved: boolean; takesValue: (path: string) => boolean },
): string {
  const { view, record, definition } = invocation;
  const revision = record.revision?.steps[step];
  const fork = () => deriveEntityId(revision ?? record.id, `fork/${hash('sha256', JSON.stringify(plan))}`);
  if (revision !== undefined) return fork();
  const first = deriveStepJobId(record.id, step, 0);
  const isBegun =
    record.steps[step] !== undefined || outputs.some((one) => view.get('dataset', deriveEntityId(first, one)));
  if (record.forks?.[step]) return fork();
  const forked = relatedRecords(invocation).filter(({ forks }) => forks);
  // Complete a partly submitted step with the same ids, unless the data that it was planned with may have changed.
  if (isBegun && contestedJobs(invocation).length === 0 && !forked.some((one) => hasReplacedStep(view, one)))
    return record.id;
  // If an earlier step was forked (replanned under new job ids after a change of home node), this step's input ids have
  // changed, so fork it too.
  if (forked.length > 0) return fork();
  if (!isBegun && !hasMoved) return record.id;
  const hasCondition = definition.steps[step]?.when !== undefined;
  const mayDiffer = [...connected].some(([path, inputs]) =>
    inputs.some((input) => isDecidedByJob(view, input, hasCondition || takesValue(path))),
  );
  return mayDiffer ? fork() : record.id;
}

/** Returns the records of the invocation, its subworkflow invocations and its parent invocations. */
function relatedRecords(invocation: ResolvedWorkflowInvocation): InvocationRecord[] {
  const records = flattenInvocations(invocation).map(({ record }) => record);
  for (let { parent } = invocation.record; parent !== undefined;) {
    const outer = invocation.view.get('invocation', parent.invocation);
    if (outer) records.push(outer);
    parent = outer?.parent;
  }
  return records;
}

/**
 * Whether a step has both its original jobs and forked ones, which a later home node planned under different ids. This
 * never happens after an orderly handover.
 */
function hasReplacedStep(view: AccountView, { id, steps, forks = {} }: InvocationRecord): boolean {
  return Object.keys(forks)
    .map(Number)
    .some(
      (step) =>
        steps[step] ??
        view.get('job', deriveStepJobId(id, step, 0)) ??
        view.get('invocation', deriveSubInvocationId(id, step)),
    );
}

/**
 * Whether the input's value, datatype or elements depend on a job's result, and so could differ between two runs of
 * that job.
 */
function isDecidedByJob(view: AccountView, input: InvocationInput, isRead: boolean): boolean {
  if (input.kind === 'value') return false;
  const item = view.get(input.kind, input.id);
  if (item === undefined) return false;
  return [...('elements' in item ? iterateJobProducedParts(view, item) : [item])].some((part) => {
    const job = view.get('job', part.job ?? '');
    if (job === undefined || isUploadJob(job)) return false;
    if (isRead || findCollectionOperation(job.tool)) return true;
    return 'elements' in part ? part.discovered === true : part.extension === JSON_VALUE_DATATYPE;
  });
}

/**
 * Returns the forked steps (replanned under new job ids after a change of home node) that were only partly submitted
 * when another home node, unaware of them, finished scheduling.
 */
export function findUnfinishedReplannedSteps({
  view,
  record,
}: Pick<ResolvedWorkflowInvocation, 'view' | 'record'>): number[] {
  if (record.ended?.state !== 'scheduled') return [];
  return Object.entries(record.forks ?? {}).flatMap(([step, { jobs }]) =>
    jobs !== undefined && getStepJobsIfAllSubmitted({ view, record }, Number(step)) === undefined ? [Number(step)] : [],
  );
}

function contestedJobs(invocation: ResolvedWorkflowInvocation): string[] {
  const contested = invocation.view.jobsWithRivals?.();
  return contested?.size ? getAllInvocationJobs(invocation).filter((job) => contested.has(job)) : [];
}

/**
 * Fails a step whose input lists have different elements after two home nodes ran an earlier step. Lists are paired by
 * position, so samples could be mismatched.
 */
export function rejectListsDivergedAcrossHomes(
  invocation: ResolvedWorkflowInvocation,
  step: number,
  connected: WorkflowStepInputsByPath,
): void {
  const { view } = invocation;
  if (!contestedJobs(invocation).some((job) => view.get('job', job)?.outputCollections)) return;
  const seen = new Map<string, string>();
  for (const input of [...connected.values()].flat()) {
    const list = input.kind === 'collection' ? view.get('collection', input.id) : undefined;
    if (list === undefined) continue;
    const shape = `${list.collectionType.split(':')[0]} ${list.elements.length}`;
    const names = JSON.stringify(list.elements.map(({ identifier }) => identifier));
    if ((seen.get(shape) ?? names) !== names) {
      const details =
        'An earlier step ran on two nodes with different results, and the lists that this step would pair have different ' +
        'elements. Run the workflow again.';
      throw new WorkflowStepFailedError({ reason: 'unexpected_failure', workflow_step_id: step, details });
    }
    seen.set(shape, names);
  }
}

export function buildStepProgressDraft(
  { id, revision: current }: Pick<InvocationRecord, 'id' | 'revision'>,
  step: number,
  base: string,
  progress: Omit<RevisedStepPlan, 'base'>,
): DraftLogEntry {
  const revision = current?.steps[step];
  if (revision) return createDraftEntry('invocation.replanned', { id, revision, step, plan: { ...progress, base } });
  return base === id
    ? createDraftEntry('invocation.advanced', { id, steps: { [step]: progress } })
    : createDraftEntry('invocation.forked', { id, steps: { [step]: { ...progress, base } } });
}
