/**
 * Prepares the submission of a step that a revision plans again: it adopts the jobs that the run already has, and takes
 * the other earlier jobs out of the run. Every write can be repeated, and the step's new plan is written after them.
 */
import { createDraftEntry } from '../../../protocol/account/entries.js';
import type { DraftLogEntry } from '../../../protocol/account/entry.js';
import type { JobStretch } from '../../../protocol/account/invocation-revisions.js';
import type { AccountView, InvocationRecord, JobRecord } from '../../../protocol/account/records.js';
import type { AccountLog } from '../../../protocol/log/account-log.js';
import { EventLoopYielder } from '../../../protocol/runtime/event-loop-yielder.js';
import { deriveEntityId } from '../../../protocol/wire/ids.js';
import { findCurrentAttempt } from '../../data/provenance/attempts.js';
import type {
  ImplicitCollection,
  ImplicitCollectionPlan,
  ImplicitCollectionPlanner,
  JobService,
  JobSubmission,
} from '../../jobs/job.js';
import {
  type JobAndOutputIds,
  planImplicitCollections,
  resumeImplicitCollections,
} from '../../jobs/submit/submission.js';
import {
  deriveStepJobId,
  expandJobStretches,
  getProducedOutputs,
  getRevisedPlan,
  isRevisedStep,
  type ResolvedWorkflowInvocation,
} from '../invocations/progress.js';
import type { WorkflowStepInputsByPath } from '../invocations/step-readiness.js';
import { planAdoption } from './adoption.js';
import { iterateEarlierJobs, listEarlierPlans } from './earlier-plans.js';
import { GivenFiles } from './given-files.js';
import {
  buildAdoptedOutputDrafts,
  buildSupersededDrafts,
  generateUndeletionDrafts,
  listJobOutputs,
  SUPERSEDED_JOB_REASON,
} from './superseded.js';

export interface RevisedStepDeps {
  log: Pick<AccountLog, 'append'>;
  jobs: Pick<JobService, 'cancelAll'>;
}

export interface PlannedStep {
  step: number;
  base: string;
  submissions: readonly JobSubmission[];
  implicit: readonly ImplicitCollection[];
}

export interface StepAdoption {
  stretches: JobStretch[];
  /** The positions of the jobs that must be submitted. */
  missing: number[];
  /** Plans the step's collections, which have the outputs of both the adopted and the missing jobs. */
  collections: ImplicitCollectionPlanner;
}

const ENTRIES_PER_APPEND = 500;

export async function adoptEarlierJobs(
  deps: RevisedStepDeps,
  invocation: ResolvedWorkflowInvocation,
  planned: PlannedStep,
): Promise<StepAdoption> {
  const { view, record } = invocation;
  const { step, base, submissions, implicit } = planned;
  const slices = new EventLoopYielder('planning a revised step');
  const begun = getRevisedPlan(record, step);
  const given = new GivenFiles(view, findRootInvocation(view, record));
  // The collections of a partly submitted plan already name its jobs.
  const stretches =
    (begun?.base === base ? begun.stretches : undefined) ??
    (await slices.run(planAdoption(view, given, iterateEarlierJobs(invocation, step), submissions, base)));
  const ids = expandJobStretches(stretches, step);
  const adopted = ids.map((id, position) => {
    const job = id === deriveStepJobId(base, step, position) ? undefined : view.get('job', id);
    return job && findCurrentAttempt(view, job);
  });
  const wanted = new Set(ids);
  const obsolete: JobRecord[] = [];
  await slices.each(iterateEarlierJobs(invocation, step), ({ job }) => {
    if (!wanted.has(job.id)) obsolete.push(findCurrentAttempt(view, job));
  });
  const unfinished = obsolete.flatMap(({ id, outcome, cancelled }) => (outcome || cancelled ? [] : id));
  await deps.jobs.cancelAll(view.account, unfinished, SUPERSEDED_JOB_REASON);
  const drafts: DraftLogEntry[] = [];
  await slices.each(obsolete, (job) => {
    for (const output of listJobOutputs(view, job)) drafts.push(...buildSupersededDrafts(output));
  });
  await slices.each(submissions.entries(), ([position, submission]) => {
    const job = adopted[position];
    for (const draft of job ? buildAdoptedOutputDrafts(view, job, submission, implicit.length > 0) : [])
      drafts.push(draft);
  });
  await appendInBatches(deps, view, drafts);
  const missing = [...ids.keys()].filter((position) => adopted[position] === undefined);
  return { stretches, missing, collections: createCollectionPlanner(view, planned, adopted, missing) };
}

function createCollectionPlanner(
  view: AccountView,
  { step, base, submissions, implicit }: PlannedStep,
  adopted: readonly (JobRecord | undefined)[],
  missing: readonly number[],
): ImplicitCollectionPlanner {
  const identities = adopted.map((job, position): JobAndOutputIds => {
    const id = deriveStepJobId(base, step, position);
    const collections = Object.entries(job?.outputCollections ?? {}).map(([name, one]) => [`collection/${name}`, one]);
    const outputs = new Map([...Object.entries(job?.outputs ?? {}), ...collections] as [string, string][]);
    return { job: id, output: (name) => outputs.get(name) ?? deriveEntityId(id, name) };
  });
  const ofMissing = (plan: ImplicitCollectionPlan) => ({
    ...plan,
    around: missing.flatMap((position) => plan.around[position] ?? []),
  });
  return {
    plan(hid, now) {
      const plan = planImplicitCollections(implicit, submissions, identities, hid, now);
      const outermost = new Set(Object.values(plan.ids));
      const created = plan.drafts.map(({ type, payload }) => {
        const isOutermost = type === 'collection.created' && outermost.has(String(payload.id));
        return { type, payload: isOutermost ? { ...payload, isRevised: true } : payload };
      });
      // A nested collection is deleted with its parent, which must not remain the superseded one.
      const moved = adopted.flatMap((job, position) =>
        Object.entries(job?.outputCollections ?? {}).flatMap(([name, id]) => {
          const parent = plan.around[position]?.get(name)?.id;
          return parent ? createDraftEntry('collection.updated', { id, parent }) : [];
        }),
      );
      return ofMissing({ ...plan, drafts: [...created, ...moved] });
    },
    resume: () => ofMissing(resumeImplicitCollections(view, implicit, submissions, identities)),
  };
}

/**
 * Readies the history for the planning of a revised step. It restores the intermediate datasets that the step reads and
 * that the workflow has deleted, until the run's new end.
 */
export async function prepareRevisedStep(
  deps: Pick<RevisedStepDeps, 'log'>,
  invocation: ResolvedWorkflowInvocation,
  step: number,
  connected: WorkflowStepInputsByPath,
): Promise<void> {
  const { view, record } = invocation;
  if (!isRevisedStep(record, step)) return;
  // The revision could not mark the collections of a plan that was being written at the time, or by another home node.
  const earlier = listEarlierPlans(invocation, step).flatMap((plan) => [
    ...(getProducedOutputs(plan, step)?.values() ?? []),
  ]);
  const collections = new Set(earlier.flatMap((output) => (output.kind === 'collection' ? output.id : [])));
  await appendInBatches(
    deps,
    view,
    [...collections].flatMap((id) => buildSupersededDrafts(view.get('collection', id))),
  );
  const root = findRootInvocation(view, record);
  if (!root.tidy) return;
  const given = new Set(Object.values(root.inputs).flatMap((input) => (input.kind === 'value' ? [] : input.id)));
  for (const input of [...connected.values()].flat()) {
    const item = input.kind === 'value' || given.has(input.id) ? undefined : view.get(input.kind, input.id);
    if (item) await appendInBatches(deps, view, generateUndeletionDrafts(view, item));
  }
}

function findRootInvocation(view: AccountView, record: InvocationRecord): InvocationRecord {
  const outer = record.parent && view.get('invocation', record.parent.invocation);
  return outer ? findRootInvocation(view, outer) : record;
}

async function appendInBatches(
  { log }: Pick<RevisedStepDeps, 'log'>,
  view: AccountView,
  drafts: Iterable<DraftLogEntry>,
) {
  let batch: DraftLogEntry[] = [];
  for (const draft of drafts) {
    if (batch.push(draft) < ENTRIES_PER_APPEND) continue;
    await log.append(view.account, () => batch);
    batch = [];
  }
  if (batch.length > 0) await log.append(view.account, () => batch);
}
