/**
 * What follows for a job that the dispatcher holds when something has happened to it. Pure: dispatcher.ts and after-run.ts
 * do what this says, and decide nothing by themselves.
 *
 *   taken → prepare → noted → give → finished → take in
 *                       ↘ put back      ↘ wait for room, resubmit
 *                      not taken, lost → again
 *
 * A job that nobody wants any more leaves this way at the next event; one that is `ending` has left it already.
 */
import type { EndWithout } from '../outputs/outcome.js';
import type { RunResult } from '../run-spec.js';
import { CRASHES_MAX, crashedTooOften, type TrackedJob } from '../tracked.js';

/** `failed`: it cannot be written at the moment. `refused`: the job must not start here. */
export type StartRecord = 'recorded' | 'refused' | 'failed';

export type JobEvent =
  /** Out of the queue. `isKnown`: the log has it. */
  | { is: 'taken'; isKnown: boolean; mayRun: boolean }
  /** Its start is in the log, or is not. */
  | { is: 'noted'; start: StartRecord }
  /** Its start is in the log, and no handler took it. */
  | { is: 'not taken' }
  /** It cannot be run to an outcome of its own, for a reason that is known already. */
  | { is: 'ending'; as: EndWithout; why: string }
  /** `resubmit`: why the rules have it run again. */
  | { is: 'finished'; result: Pick<RunResult, 'state' | 'noRoom' | 'failure'>; resubmit?: string | undefined }
  /** Every process of its run is gone, and has left no word. `crashes` counts this one already. */
  | { is: 'lost'; reason: string; isHome: boolean };

export type Step = { why: string } & (
  | { do: 'prepare'; attempt: number }
  | { do: 'give' | 'take in' | 'wait for room' | 'resubmit' | 'again' | 'forget' }
  /** To where it belongs; with `pause`, not at once. */
  | { do: 'put back'; pause: boolean }
  /** Its account's home runs it again. */
  | { do: 'give up' }
  | { do: 'end'; as: EndWithout }
);

export type Held = Pick<TrackedJob, 'unwanted' | 'attempt' | 'crashes' | 'note'>;

export const NO_ROOM = 'the disk of this node is full; it goes on when there is room';
const NOT_RECORDED = 'its start could not be recorded yet';

export function next(job: Held, event: JobEvent): Step {
  const step = nextOfOwn(job, event);
  if (job.note.loan === undefined) return step;
  // The job's home has counted the attempt.
  if (step.do === 'prepare') return { ...step, attempt: job.note.loan.attempt };
  // A lent slot is good for one run. Whatever else is to be done is for the job's home, whose bounds may be wider.
  if (event.is === 'not taken') return { do: 'give up', why: 'the slot was gone' };
  const failure = event.is === 'finished' ? event.result.failure : undefined;
  if (failure === 'memory_limit_reached' || failure === 'walltime_reached') {
    return { do: 'give up', why: 'it needs more memory or time than it is given there' };
  }
  if (failure === 'unknown_error') return { do: 'give up', why: 'it failed there, and not by a word of its tool' };
  return step.do === 'give' || step.do === 'take in' ? step : { do: 'give up', why: step.why };
}

/**
 * Whether this node has to write the job's start into the log. The home of a job in a lent slot has written it. An upload of an
 * account that is elsewhere starts without a record: the home knows that its bytes are here.
 */
export function needsStartRecord({ note }: Pick<Held, 'note'>, isHome: boolean): boolean {
  return note.loan === undefined && (isHome || note.fetch === undefined);
}

function nextOfOwn(job: Held, event: JobEvent): Step {
  if (event.is === 'ending') return { do: 'end', as: event.as, why: event.why };
  // Whether it is still wanted is asked on its way back to the queue.
  if (event.is === 'not taken') return { do: 'again', why: '' };
  if (job.unwanted === 'abandoned' || job.unwanted === 'overtaken') {
    return { do: 'give up', why: 'the node that ran it gave it up because it is leaving' };
  }
  if (event.is === 'taken' && !event.isKnown) return { do: 'forget', why: 'the log does not have it' };
  if (job.unwanted === 'cancelled' || (event.is === 'finished' && event.result.state === 'stopped')) {
    const when = event.is === 'taken' || event.is === 'noted' ? 'before it started' : 'while it ran';
    return { do: 'end', as: 'deleted', why: `The job was cancelled ${when}.` };
  }
  switch (event.is) {
    case 'taken':
      return event.mayRun
        ? { do: 'prepare', attempt: job.attempt + 1, why: 'it is its turn' }
        : { do: 'put back', pause: false, why: 'it may not run at the moment' };
    case 'noted':
      return event.start === 'recorded'
        ? { do: 'give', why: 'given to a handler' }
        : { do: 'put back', pause: event.start === 'failed', why: NOT_RECORDED };
    case 'finished':
      if (event.result.noRoom) return { do: 'wait for room', why: NO_ROOM };
      if (event.resubmit !== undefined) return { do: 'resubmit', why: event.resubmit };
      return { do: 'take in', why: 'its outputs are taken in' };
    case 'lost':
      return afterLoss(job, event);
  }
}

function afterLoss(job: Held, { reason, isHome }: Extract<JobEvent, { is: 'lost' }>): Step {
  if (job.crashes >= CRASHES_MAX) return { do: 'end', as: 'error', why: crashedTooOften(job.crashes, reason) };
  // The bytes of an upload are only here, whoever is home.
  const staysHere = isHome || job.note.fetch !== undefined;
  return { do: staysHere ? 'again' : 'give up', why: `attempt ${job.attempt} was lost: ${reason}` };
}
