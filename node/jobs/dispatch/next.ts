/**
 * The state machine of a dispatched job: a pure function from an event to the next step. dispatcher.ts and after-run.ts
 * carry out the steps. The normal path is:
 *
 * `taken` → `prepare` → `noted` (start recorded) → `give` (to a handler) → `finished` → `take in` (store outputs)
 *
 * `taken` and `noted` may lead to `put back`, `finished` to `wait for room` or `resubmit`, and `not taken` and `lost`
 * to `again`. An aborted job leaves the path at its next event; an `ending` job has already left it.
 */
import type { JobEndWithoutResult } from '../outputs/outcome.js';
import { formatTooManyLostAttemptsMessage, JOB_LOST_ATTEMPTS_MAX, type TrackedJob } from '../queue/tracked.js';
import type { JobRunResult } from '../run-spec.js';

/**
 * Result of writing `job.started`. `failed`: a temporary write error. `refused`: the job must not start on this node.
 */
export type JobStartedLogWriteResult = 'recorded' | 'refused' | 'failed';

export type JobDispatchEvent =
  /** The job was taken from the queue. `isKnown` tells whether it is in the account log. */
  | { is: 'taken'; isKnown: boolean; mayRun: boolean }
  /** The attempt to record the job's start has completed. */
  | { is: 'noted'; start: JobStartedLogWriteResult }
  /** The files of the data tables have not been read in time. */
  | { is: 'tables late' }
  /** An unexpected error prevented the job's start, for the `count`th time. */
  | { is: 'faulted'; count: number }
  /** The job's start was recorded, but no handler accepted the run. */
  | { is: 'not taken' }
  /** The job must finish without a run result, for the reason in `why`. */
  | { is: 'ending'; as: JobEndWithoutResult; why: string }
  /** The run has finished. `resubmit` is the reason, if the routing rules resubmit the job. */
  | { is: 'finished'; result: Pick<JobRunResult, 'state' | 'noRoom' | 'failure'>; resubmit?: string | undefined }
  /** The run's processes are gone without a result. The job's `crashes` already includes this loss. */
  | { is: 'lost'; reason: string; isHome: boolean };

export type JobDispatchStep = { why: string } & (
  | { do: 'prepare'; attempt: number }
  | { do: 'give' | 'take in' | 'wait for room' | 'resubmit' | 'again' | 'forget' }
  /** Return the job to the job tracker, after a delay if `pause` is set. */
  | { do: 'put back'; pause: boolean }
  /** Drop the job, so that the account's home node runs it again. */
  | { do: 'give up' }
  | { do: 'end'; as: JobEndWithoutResult }
);

export type DispatchedJobState = Pick<TrackedJob, 'unwanted' | 'returnReason' | 'attempt' | 'crashes' | 'note'>;

/** After this many unexpected errors, a job fails instead of waiting for ever. */
const START_FAULTS_MAX = 8;
const NEVER_STARTED =
  'The job could not be started because of an internal error. Ask an administrator, who finds the cause in the log of this node.';

export const WAITING_FOR_SPACE_MESSAGE = 'the disk of this node is full; the job will resume when there is free space';
const NOT_RECORDED = 'the start of the job could not be recorded yet';

export function decideNextDispatchStep(job: DispatchedJobState, event: JobDispatchEvent): JobDispatchStep {
  const step = nextStepForOwnJob(job, event);
  if (job.note.loan === undefined) return step;
  if (job.returnReason !== undefined) return { do: 'give up', why: job.returnReason };
  // Use the attempt number that the job's home node assigned.
  if (step.do === 'prepare') return { ...step, attempt: job.note.loan.attempt };
  // A returned job would be offered again and fail in the same way, without its owner ever seeing the error.
  if (job.note.loan.isRemoteOnly && step.do === 'end' && step.as === 'error') return step;
  // A lent slot covers a single run. Retries are left to the job's home node, whose resource limits may be higher.
  if (event.is === 'not taken') return { do: 'give up', why: 'the slot was no longer free' };
  const failure = event.is === 'finished' && !job.note.loan.isRemoteOnly ? event.result.failure : undefined;
  if (failure === 'memory_limit_reached' || failure === 'walltime_reached') {
    return { do: 'give up', why: 'the job exceeded the memory or time limit of that node' };
  }
  if (failure === 'unknown_error')
    return { do: 'give up', why: 'the job failed on that node for a reason that the tool did not report' };
  return step.do === 'give' || step.do === 'take in' ? step : { do: 'give up', why: step.why };
}

/**
 * Whether this node must write `job.started`. For a job in a lent slot, the home node has written it. An upload of an
 * account that has moved needs no entry, because the home node knows which node has the files.
 */
export function mustRecordJobStart({ note }: Pick<DispatchedJobState, 'note'>, isHome: boolean): boolean {
  return note.loan === undefined && (isHome || note.fetch === undefined);
}

function nextStepForOwnJob(job: DispatchedJobState, event: JobDispatchEvent): JobDispatchStep {
  if (event.is === 'ending') return { do: 'end', as: event.as, why: event.why };
  // Requeue a job that no handler accepted even if it was cancelled, because requeuing checks for cancellation.
  if (event.is === 'not taken') return { do: 'again', why: '' };
  if (job.unwanted === 'abandoned' || job.unwanted === 'overtaken') {
    return { do: 'give up', why: 'the node that was running the job is leaving the network' };
  }
  if (event.is === 'taken' && !event.isKnown) return { do: 'forget', why: 'the job is not in the account log' };
  if (job.unwanted === 'cancelled' || (event.is === 'finished' && event.result.state === 'stopped')) {
    const when = ['taken', 'noted', 'tables late', 'faulted'].includes(event.is)
      ? 'before it started'
      : 'while it was running';
    return { do: 'end', as: 'deleted', why: `The job was cancelled ${when}.` };
  }
  switch (event.is) {
    case 'taken':
      return event.mayRun
        ? { do: 'prepare', attempt: job.attempt + 1, why: 'the job is next in the queue' }
        : { do: 'put back', pause: false, why: 'the job is not ready to run' };
    case 'noted':
      return event.start === 'recorded'
        ? { do: 'give', why: 'sent to a job handler' }
        : { do: 'put back', pause: event.start === 'failed', why: NOT_RECORDED };
    case 'tables late':
      return { do: 'put back', pause: true, why: "the files of this node's data tables are slow to respond" };
    case 'faulted':
      // An upload keeps waiting, because its end would delete the only copy of its files.
      return event.count < START_FAULTS_MAX || job.note.fetch !== undefined
        ? { do: 'put back', pause: true, why: 'the job could not be started because of an internal error; retrying' }
        : { do: 'end', as: 'error', why: NEVER_STARTED };
    case 'finished':
      if (event.result.noRoom) return { do: 'wait for room', why: WAITING_FOR_SPACE_MESSAGE };
      if (event.resubmit !== undefined) return { do: 'resubmit', why: event.resubmit };
      return { do: 'take in', why: 'saving the outputs' };
    case 'lost':
      return afterLoss(job, event);
  }
}

function afterLoss(
  job: DispatchedJobState,
  { reason, isHome }: Extract<JobDispatchEvent, { is: 'lost' }>,
): JobDispatchStep {
  if (job.crashes >= JOB_LOST_ATTEMPTS_MAX)
    return { do: 'end', as: 'error', why: formatTooManyLostAttemptsMessage(job.crashes, reason) };
  // An upload must be retried on this node, which has the only copy of its files.
  const staysHere = isHome || job.note.fetch !== undefined;
  return { do: staysHere ? 'again' : 'give up', why: `attempt ${job.attempt} was lost: ${reason}` };
}
