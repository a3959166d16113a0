/**
 * What follows for a job that the dispatcher holds when something has happened to it. Pure: the dispatcher does what this
 * says, and decides nothing by itself.
 *
 *   taken → prepare → noted → give → finished → take in
 *                       ↘ put back      ↘ wait for room, resubmit
 *                                 lost → again
 *
 * A job that nobody wants any more leaves this way at the next event, whichever it is.
 */
import type { EndWithout } from './outcome.js';
import type { RunResult } from './run-spec.js';
import { CRASHES_MAX, crashedTooOften, type TrackedJob } from './tracked.js';

/** `failed`: it cannot be written at the moment. `refused`: the job must not start here. */
export type StartRecord = 'recorded' | 'refused' | 'failed';

export type JobEvent =
  /** Out of the queue. `isKnown`: the log has it. */
  | { is: 'taken'; isKnown: boolean; mayRun: boolean }
  /** Its start is in the log, or is not. */
  | { is: 'noted'; start: StartRecord }
  /** `resubmit`: why the rules have it run again. */
  | { is: 'finished'; result: Pick<RunResult, 'state' | 'noRoom' | 'failure'>; resubmit?: string | undefined }
  /** Every process of its run is gone, and has left no word. `crashes` counts this one already. */
  | { is: 'lost'; reason: string; isHome: boolean };

export type Step = { why: string } & (
  | { do: 'prepare' | 'give' | 'take in' | 'wait for room' | 'resubmit' | 'again' | 'forget' }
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
  // A lent slot is good for one run. Whatever else is to be done is for the job's home, whose bounds may be wider.
  const failure = event.is === 'finished' ? event.result.failure : undefined;
  if (failure === 'memory_limit_reached' || failure === 'walltime_reached') {
    return { do: 'give up', why: 'it needs more memory or time than it is given there' };
  }
  if (failure === 'unknown_error') return { do: 'give up', why: 'it failed there, and not by a word of its tool' };
  return ['prepare', 'give', 'take in'].includes(step.do) ? step : { do: 'give up', why: step.why };
}

function nextOfOwn(job: Held, event: JobEvent): Step {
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
        ? { do: 'prepare', why: 'it is its turn' }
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
