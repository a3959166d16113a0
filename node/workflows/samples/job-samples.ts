/** Finds the run and the samples of a job, for callers that have only the job. No I/O. */

import type { AccountView, JobRecord } from '../../../protocol/account/records.js';
import { type ResolvedWorkflowInvocation, resolveInvocation } from '../invocations/progress.js';
import { loadWorkflowDefinition } from '../versions.js';
import { loadIndexedRun } from './job-index.js';
import type { SampleNames } from './lineage.js';
import { describeRunStep } from './table.js';

/** Returns the id of the run that contains an invocation, which may be that of a subworkflow. */
export function findOutermostRunId(view: AccountView, invocation: string): string {
  const parent = view.get('invocation', invocation)?.parent;
  return parent ? findOutermostRunId(view, parent.invocation) : invocation;
}

/** Returns undefined if the run or its workflow has not reached this node. */
export function findRun(view: AccountView, id: string): ResolvedWorkflowInvocation | undefined {
  const record = view.get('invocation', id);
  const isKnown = record && view.get('workflowVersion', record.version) !== undefined;
  return isKnown ? resolveInvocation(view, record, loadWorkflowDefinition) : undefined;
}

/** Returns a function for one request, which reads each run once. A job of release 0.6.0 names no run. */
export function createJobSampleFinder(view: AccountView): (job: string) => Promise<SampleNames> {
  const runs = new Map<string, Promise<Map<string, SampleNames>>>();
  const load = async (id: string) => {
    const run = findRun(view, id);
    const jobs = run ? (await loadIndexedRun(run)).steps.flatMap((step) => step.jobs) : [];
    return new Map(jobs.flatMap((job) => [job.id, ...job.earlierAttempts].map((one) => [one, job.samples] as const)));
  };
  return async (job) => {
    const invocation = view.get('job', job)?.invocation;
    if (invocation === undefined) return [];
    return (await runs.getOrInsertComputed(findOutermostRunId(view, invocation), load)).get(job) ?? [];
  };
}

/** Names a job for a message, as in `step 2 (Trim reads) for the sample "A"`. Undefined if it is not in a run's table. */
export async function describeRunJob(
  view: AccountView,
  job: JobRecord,
  findToolName: Parameters<typeof describeRunStep>[1],
): Promise<string | undefined> {
  const run = job.invocation === undefined ? undefined : findRun(view, findOutermostRunId(view, job.invocation));
  for (const step of run ? (await loadIndexedRun(run)).steps : []) {
    const samples = step.jobs.find(({ id }) => id === job.id)?.samples;
    if (samples === undefined) continue;
    const { number, label } = describeRunStep(step, findToolName);
    const names = samples.map((name) => `"${name}"`).join(' and ');
    return `step ${number} (${label})${names && ` for the ${samples.length > 1 ? 'samples' : 'sample'} ${names}`}`;
  }
  return undefined;
}
