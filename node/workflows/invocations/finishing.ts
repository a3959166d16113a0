/**
 * Writes the end of an invocation and what follows it. A revision or a repair may arrive at any moment, so each write
 * names the round of the run that it was decided for, and has no effect on a later one.
 */
import type { JsonObject } from '../../../protocol/account/entry.js';
import { countInvocationChanges } from '../../../protocol/account/kinds/invocation.js';
import type { InvocationRecord } from '../../../protocol/account/records.js';
import type { AccountLog } from '../../../protocol/log/account-log.js';
import type { Clock } from '../../../protocol/runtime/clock.js';
import { findCurrentAttempt } from '../../data/provenance/attempts.js';
import type { JobService } from '../../jobs/job.js';
import { iterateEarlierJobs, listEarlierSubInvocations } from '../revisions/earlier-plans.js';
import { planIntermediateCleanup } from './cleanup.js';
import { buildCompletionNotification } from './end-notice.js';
import { iterateUnfinishedInvocationJobs } from './job-counts.js';
import type { InvocationMessage, ResolvedWorkflowInvocation } from './progress.js';

export interface InvocationFinishingDeps {
  log: Pick<AccountLog, 'append'>;
  jobs: Pick<JobService, 'cancelAll'>;
  clock: Pick<Clock, 'now'>;
}

export type InvocationEndState = 'scheduled' | 'failed' | 'cancelled';

/** Returns a text that changes with each revision and repair. */
export function getInvocationRound(record: InvocationRecord | undefined): string {
  return `${record?.revision?.id}/${record?.repairs}`;
}

export async function endInvocation(
  { log, clock }: InvocationFinishingDeps,
  { view, record }: ResolvedWorkflowInvocation,
  state: InvocationEndState,
  messages: InvocationMessage[],
): Promise<void> {
  const payload: JsonObject = { id: record.id, state, endedAt: clock.now() };
  if (messages.length > 0) payload.messages = messages;
  if (state === 'failed') payload.yields = true;
  if (state === 'failed' && record.repairs) payload.repairs = record.repairs;
  if (state !== 'cancelled' && record.revision) payload.revision = record.revision.id;
  await log.append(view.account, (before) => {
    const now = before.get('invocation', record.id);
    return now?.ended || getInvocationRound(now) !== getInvocationRound(record)
      ? []
      : [{ type: 'invocation.ended', payload }];
  });
}

/**
 * Once all jobs have finished, deletes intermediate datasets and notifies the owner, if requested. Until then it returns
 * the job to wait for.
 */
export async function cleanUpInvocation(
  { log, clock }: InvocationFinishingDeps,
  invocation: ResolvedWorkflowInvocation,
): Promise<string | undefined> {
  const next = planIntermediateCleanup(invocation);
  if ('job' in next) return next.job;
  const { view, record } = invocation;
  const changes = countInvocationChanges(record);
  const drafts = [
    ...(record.tidy ? next.drafts : []),
    ...(record.told ? buildCompletionNotification(invocation, clock.now()) : []),
    { type: 'invocation.tidied', payload: { id: record.id, ...(changes > 0 && { changes }) } },
  ];
  await log.append(view.account, (before) => {
    const now = before.get('invocation', record.id);
    return now?.tidied || getInvocationRound(now) !== getInvocationRound(record) ? [] : drafts;
  });
  return undefined;
}

/** Cancels an invocation's jobs, including those of earlier plans of the steps that a revision has not reached. */
export async function cancelInvocationJobs({ jobs }: InvocationFinishingDeps, invocation: ResolvedWorkflowInvocation) {
  const { view, definition } = invocation;
  const earlier = definition.steps.flatMap(({ type }, step) => {
    if (type === 'subworkflow')
      return listEarlierSubInvocations(invocation, step).flatMap((inner) => [
        ...iterateUnfinishedInvocationJobs(inner),
      ]);
    const all = Array.from(iterateEarlierJobs(invocation, step), ({ job }) => findCurrentAttempt(view, job));
    return all.flatMap(({ id, outcome, cancelled }) => (outcome || cancelled ? [] : id));
  });
  // Cancel downstream jobs first, or they would be stopped as a consequence of their cancelled inputs.
  const unfinished = [...new Set([...iterateUnfinishedInvocationJobs(invocation), ...earlier])].reverse();
  await jobs.cancelAll(view.account, unfinished, 'The workflow was cancelled.');
}
