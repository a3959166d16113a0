/**
 * Whether an attempt in a lent slot still counts. The log alone says it, so every home of the account says the same, also after
 * a restart. Pure.
 *
 * Among other outcomes the highest replaces the rest (outcome-rank.ts). That is not enough here: a lender that was cut off may
 * report just before the attempt that replaces it does, and the job would be seen to end twice.
 */
import type { JobRecord } from '../../../protocol/account/records.js';

type Attempts = Pick<JobRecord, 'attempts' | 'outcome' | 'cancelled'>;

/** The job's last attempt, when that is one in a lent slot. */
export function lentAttempt(
  job: Attempts | undefined,
): { attempt: number; executor: string; lender: string } | undefined {
  const attempt = lastNumber(job);
  const { executor, lender } = job?.attempts[attempt] ?? {};
  return executor === undefined || lender === undefined ? undefined : { attempt, executor, lender };
}

/** Nobody waits for this attempt any more. Once true it stays so, so any copy of the log may say it. */
export function isOver(job: Attempts | undefined, attempt: number): boolean {
  return job !== undefined && (job.outcome !== undefined || job.cancelled || lastNumber(job) > attempt);
}

/** A lender's outcome that must not be written. */
export function isFenced(job: Attempts | undefined, outcome: { attempt: number; executor: string }): boolean {
  const started = job?.attempts[outcome.attempt];
  if (job === undefined || started?.lender === undefined || started.executor !== outcome.executor) return false;
  // A cancelled job needs an end too, and may have no other.
  return job.outcome !== undefined || lastNumber(job) > outcome.attempt;
}

function lastNumber(job: Attempts | undefined): number {
  return Math.max(0, ...Object.keys(job?.attempts ?? {}).map(Number));
}
