/**
 * Fencing for attempts in lent slots. It depends only on the account log, so every home node decides the same way, also
 * after a restart.
 *
 * Outcome ranking (outcome-rank.ts) is not sufficient: a lender that was disconnected may report just before the
 * replacement attempt does, and the job would appear to finish twice.
 */
import type { JobRecord } from '../../../protocol/account/records.js';

type Attempts = Pick<JobRecord, 'attempts' | 'outcome' | 'cancelled'>;

/** Returns the job's latest attempt if it ran in a lent slot. */
export function getLatestLentAttempt(
  job: Attempts | undefined,
): { attempt: number; executor: string; lender: string } | undefined {
  const attempt = lastNumber(job);
  const { executor, lender } = job?.attempts[attempt] ?? {};
  return executor === undefined || lender === undefined ? undefined : { attempt, executor, lender };
}

/**
 * Whether the job has finished, been cancelled or started a later attempt. Stays true, so any log replica can be used.
 */
export function isAttemptObsolete(job: Attempts | undefined, attempt: number): boolean {
  return job !== undefined && (job.outcome !== undefined || job.cancelled || lastNumber(job) > attempt);
}

/** Whether a lender's outcome is stale and must not be written. */
export function isLentJobOutcomeStale(
  job: Attempts | undefined,
  outcome: { attempt: number; executor: string },
): boolean {
  const started = job?.attempts[outcome.attempt];
  if (job === undefined || started?.lender === undefined || started.executor !== outcome.executor) return false;
  // Accept the lender's outcome of a cancelled job, because the job still needs an outcome to finish.
  return job.outcome !== undefined || lastNumber(job) > outcome.attempt;
}

function lastNumber(job: Attempts | undefined): number {
  return Math.max(0, ...Object.keys(job?.attempts ?? {}).map(Number));
}
