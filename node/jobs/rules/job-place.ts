/** Describes for users where a job runs or ran, and whether a volunteer's result was checked. */

import type { JsonObject } from '../../../protocol/account/entry.js';
import type { JobRecord } from '../../../protocol/account/records.js';
import { capitalise, withoutControlCharacters } from '../../../protocol/runtime/text/text.js';
import type { InMemoryActiveJobState } from '../../data/datasets/job-state.js';
import { describeReusedResult } from '../../data/provenance/reused-result.js';

/** Explanations of the values of the metric `volunteer_check`. */
const VOLUNTEER_CHECKS = new Map([
  ['unchecked', 'The result was not checked: a node repeats only a sample of the jobs of a volunteer.'],
  ['passed', 'The result was checked: a node ran the job again and got the same result.'],
  ['inconclusive', "The check gave no verdict, usually because the tool's output varies. A node's result is used."],
  [
    'failed',
    "The result failed its check: a node ran the job again and got a different one. The node's result is used.",
  ],
]);

export interface JobPlaceDescription {
  /** One or two sentences. */
  text: string;
  /** Whether a lender or a volunteer has the job. */
  isPooled: boolean;
}

/** Returns undefined for a value that this release does not know. */
export function describeVolunteerCheck({ volunteer_check: check, tool_varies }: JsonObject = {}): string | undefined {
  if (check === 'unchecked' && tool_varies)
    return "The result could not be checked, because the tool's output varies from run to run.";
  return typeof check === 'string' ? VOLUNTEER_CHECKS.get(check) : undefined;
}

const REASONS_SHOWN_MAX = 5;

/** Returns undefined for a job that is waiting or has ended without a result. `here` is this node's name. */
export function describeJobPlace(
  job: JobRecord,
  local: InMemoryActiveJobState | undefined,
  here: string,
  reusedHistoryName?: string,
): JobPlaceDescription | undefined {
  const origin = job.outcome?.reusedFrom;
  if (origin)
    return { text: withoutControlCharacters(describeReusedResult(origin, reusedHistoryName)), isPooled: false };
  const place = job.outcome === undefined ? describeCurrentRun(job, local, here) : describeFinishedRun(job);
  const reasons = job.notReused ? ['It reused no earlier result.', ...job.notReused.slice(0, REASONS_SHOWN_MAX)] : [];
  // Other nodes wrote the names.
  return place && { ...place, text: withoutControlCharacters([place.text, ...reasons].join(' ')) };
}

function describeCurrentRun(
  { cancelled }: JobRecord,
  local: InMemoryActiveJobState | undefined,
  here: string,
): JobPlaceDescription | undefined {
  if (cancelled || local?.state !== 'running') return undefined;
  const { reason } = local;
  if (/^running (at|on) /.test(reason)) return { text: `The job is ${reason}.`, isPooled: true };
  // The run has ended, and its outputs are in transfer or held back for a check.
  if (reason.includes('volunteer')) return { text: `${capitalise(reason)}.`, isPooled: true };
  return { text: `The job is running at ${here}.`, isPooled: false };
}

function describeFinishedRun({ outcome, attempts, copiedFrom }: JobRecord): JobPlaceDescription | undefined {
  const { node, volunteer, volunteer_check: check } = outcome?.metrics ?? {};
  if (outcome === undefined || typeof node !== 'string') return undefined;
  const subject = copiedFrom === undefined ? 'The job' : 'The job reused the result of an earlier job, which';
  if (volunteer === undefined && check === undefined) {
    const isPooled = attempts[outcome.attempt]?.lender !== undefined;
    return { text: `${subject} ran at ${node}${isPooled ? ', which lent a job slot' : ''}.`, isPooled };
  }
  const machine = typeof volunteer === 'string' ? `the volunteer ${volunteer}` : 'a volunteer';
  const ran = `${subject} ran on ${machine}, a computer that works for ${node}.`;
  return { text: `${ran} ${describeVolunteerCheck(outcome.metrics) ?? ''}`.trimEnd(), isPooled: true };
}

/** Hides a volunteer's name in a job's state, for a reader other than the job's owner. */
export function withoutVolunteerName(local: InMemoryActiveJobState): InMemoryActiveJobState {
  if (!local.reason.includes('volunteer')) return local;
  return { state: local.state, reason: local.state === 'running' ? 'running on a volunteer' : '' };
}
