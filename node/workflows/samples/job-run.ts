/** Finds the run that a job belongs to. No I/O. */
import { loadRecordGroup } from '../../../protocol/account/record-groups.js';
import type { AccountView, JobRecord } from '../../../protocol/account/records.js';
import { EventLoopYielder } from '../../../protocol/runtime/event-loop-yielder.js';
import { findCurrentAttempt } from '../../data/provenance/attempts.js';
import { stripToolIdVersion } from '../../toolbox/tool-address.js';
import { BY_REFERENCE } from '../invocations/invocations.js';
import { flattenInvocations, iterateStepJobs, type ResolvedWorkflowInvocation } from '../invocations/progress.js';
import { resolveStoredRun } from '../storage/needed-items.js';

/**
 * Returns the id of the invocation, perhaps that of a subworkflow, in which the job or its replacement has a place.
 * A job of a release up to 0.6.0 names none, so the runs of its history are searched.
 */
export async function findJobInvocation(view: AccountView, id: string): Promise<string | undefined> {
  const job = view.get('job', id);
  if (job === undefined || job.invocation !== undefined) return job?.invocation;
  const current = findCurrentAttempt(view, job);
  const slices = new EventLoopYielder("finding a job's run");
  for (const record of await loadRecordGroup(view, BY_REFERENCE, job.history, slices)) {
    const run = record.parent ? undefined : resolveStoredRun(view, record);
    const found = run && (await slices.run(searchRun(run, current)));
    if (found) return found;
  }
  return undefined;
}

function* searchRun(run: ResolvedWorkflowInvocation, sought: JobRecord): Generator<void, string | undefined> {
  const tool = stripToolIdVersion(sought.tool);
  for (const invocation of flattenInvocations(run)) {
    for (const step of invocation.definition.steps.keys()) {
      for (const job of iterateStepJobs(invocation, step)) {
        if (job.id === sought.id) return invocation.record.id;
        yield;
        if (stripToolIdVersion(job.tool) !== tool) break;
      }
    }
  }
  return undefined;
}
