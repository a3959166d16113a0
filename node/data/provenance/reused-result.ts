/** Tells users where a result came from that a job took from another (jobs/reuse/). */
import type { JobOutcome } from '../../../protocol/account/entries.js';

/** `historyName` is known only while the history is published. */
export function describeReusedResult(origin: NonNullable<JobOutcome['reusedFrom']>, historyName?: string): string {
  const history = historyName === undefined ? 'a published history' : `the published history "${historyName}"`;
  const date = new Date(origin.endedAt).toLocaleDateString('en-GB', { dateStyle: 'long', timeZone: 'UTC' });
  return `This result was reused from ${history}. It was computed at ${origin.institution} on ${date}.`;
}

export const RUN_AFRESH_ADVICE = 'To compute it afresh, choose "Run Job Again" and leave "Attempt to re-use jobs" off.';

export const CACHED_RESULT_NOTE = 'This result was reused from an earlier, equal job by the job cache.';
