/** Counts the jobs of a run's steps. Pages poll these counts, so they read only the jobs that may have changed. No I/O. */
import type { JobRecord } from '../../../protocol/account/records.js';
import { getJobState, type JobState } from '../../data/datasets/job-state.js';
import { listSummedBlocks } from '../../data/histories/block-memo.js';
import { findCurrentAttempt } from '../../data/provenance/attempts.js';
import { getStepIdBase, getStepJobId, getStepProgress, type ResolvedWorkflowInvocation } from './progress.js';

/** What the log says about some consecutive jobs of a step. */
export interface StepJobBlock {
  /** The id of the first job that exists. */
  first: string | undefined;
  /** The number of jobs that have finished or were cancelled, by state. */
  ended: Partial<Record<JobState, number>>;
  /** The other jobs, whose states only the node that runs them knows. */
  unfinished: JobRecord[];
}

export function listStepJobBlocks(
  { view, record, definition }: ResolvedWorkflowInvocation,
  step: number,
): StepJobBlock[] {
  if (definition.steps[step]?.type !== 'tool') return [];
  const sum = (from: number, to: number, dependOn: (id: string) => void) => {
    const block: StepJobBlock = { first: undefined, ended: {}, unfinished: [] };
    for (let number = from; number < to; number++) {
      const id = getStepJobId(record, step, number);
      dependOn(id);
      const planned = view.get('job', id);
      if (planned === undefined) continue;
      const job = findCurrentAttempt(view, planned, dependOn);
      block.first ??= job.id;
      const state = getJobState(job, undefined);
      if (job.outcome || job.cancelled) block.ended[state] = (block.ended[state] ?? 0) + 1;
      else block.unfinished.push(job);
    }
    return block;
  };
  // A step that has been planned again has other jobs, and so another name.
  const name = `${record.id} ${step} ${getStepIdBase(record, step)}`;
  const length = getStepProgress(record, step)?.jobs ?? 1;
  return listSummedBlocks(view, { name, length, version: [record.jobIds], sum }).map((block) => block.read());
}

/**
 * Yields the ids of an invocation's unfinished, uncancelled jobs. If two home nodes planned different jobs for a step,
 * both sets are included.
 */
export function* iterateUnfinishedInvocationJobs(invocation: ResolvedWorkflowInvocation): Generator<string, void> {
  const { forks, ...unforked } = invocation.record;
  for (const step of invocation.definition.steps.keys()) {
    for (const planned of forks?.[step] ? [invocation, { ...invocation, record: unforked }] : [invocation])
      for (const { unfinished } of listStepJobBlocks(planned, step)) for (const { id } of unfinished) yield id;
  }
}
