/**
 * Derives the state that the API reports for an invocation. The log records only the end of scheduling, so `completed`
 * is read from the jobs, and holds equally for imported runs and those of earlier releases. No I/O.
 */

import { countRecordGroup } from '../../../protocol/account/record-groups.js';
import type { AccountView, InvocationRecord } from '../../../protocol/account/records.js';
import { groupOpenJobsBy } from '../../data/datasets/job-state.js';
import type { JobService } from '../../jobs/job.js';
import { loadWorkflowDefinition } from '../versions.js';
import { findUnfinishedReplannedSteps } from './forks.js';
import { iterateUnfinishedInvocationJobs } from './job-counts.js';
import { flattenInvocations, resolveInvocation } from './progress.js';

export type InvocationState = 'ready' | 'scheduled' | 'completed' | 'cancelled' | 'failed';
export type InvocationStateReader = (view: AccountView, record: InvocationRecord) => InvocationState;

const OPEN_BY_HISTORY = groupOpenJobsBy(({ history }) => history);

/**
 * Returns a reader for one request. As in Galaxy, a scheduled invocation is completed once none of its jobs, nor those
 * of its subworkflows, can advance without the user: each has ended, whether well or not, or is paused.
 */
export function createInvocationStateReader(jobs: Pick<JobService, 'local'>): InvocationStateReader {
  const isActive = (job: string) => jobs.local(job)?.state !== 'paused';
  // With this, a list reads the jobs of only those invocations that may still have an active one.
  const mayBeActive = (view: AccountView, { history, forks }: InvocationRecord) =>
    forks !== undefined || countRecordGroup(view, OPEN_BY_HISTORY, history) > 0;
  return (shown, record) => {
    const state = record.ended?.state ?? 'ready';
    if (state !== 'scheduled') return state;
    // A reader of a shared run must also wait for the jobs that are hidden from them.
    const view = shown.unfiltered ?? shown;
    const invocation = mayBeActive(view, record) ? resolveInvocation(view, record, loadWorkflowDefinition) : undefined;
    const hasWork = (invocation ? flattenInvocations(invocation) : []).some(
      (one) => findUnfinishedReplannedSteps(one).length > 0 || iterateUnfinishedInvocationJobs(one).some(isActive),
    );
    return hasWork ? 'scheduled' : 'completed';
  };
}
