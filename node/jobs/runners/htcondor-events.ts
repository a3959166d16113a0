/** Determines why an HTCondor job ended, from its event log or from the reasons in its ClassAd. No I/O. */
import type { JobFailureReason } from '../destination.js';
import type { TerminatedJobRunState } from './batch.js';

/** The reason with which the node removes a job. */
export const OWN_REMOVAL_REASON = 'no longer needed by Galaxy';

export const EVICTED: TerminatedJobRunState = {
  is: 'gone',
  why: 'HTCondor evicted the job from its machine',
  isInterrupted: true,
};

/** HTCondor's event numbers. */
const EVENT = { submitted: 0, executing: 1, evicted: 4, terminated: 5, aborted: 9, held: 12, released: 13 } as const;
/** The events in which a job loses its machine: an eviction, a failure of its shadow, and a failed reconnection. */
const INTERRUPTIONS: readonly number[] = [EVENT.evicted, 7, 24];

/** HTCondor's hold codes. */
const OUT_OF_RESOURCES = 34;
const DURATION_EXCEEDED = [46, 47];
/** The holds by a policy of the job, the machine or the schedd, whose cause only their text gives. */
const BY_POLICY = [3, 21, 26];

const REASON_CHARS_MAX = 500;

interface JobEvent {
  number: number;
  id: string;
  details: string[];
}

export function describeHold(reason: string, code: number): TerminatedJobRunState {
  let failure: JobFailureReason = 'unknown_error';
  if (DURATION_EXCEEDED.includes(code)) failure = 'walltime_reached';
  else if (code === OUT_OF_RESOURCES && !/\bdisk\b/i.test(reason)) failure = 'memory_limit_reached';
  else if (BY_POLICY.includes(code)) failure = classifyPolicy(reason);
  return { is: 'gone', why: `HTCondor held the job (${shortenReason(reason)})`, failure };
}

/** A job that has not started has no partial files. A hold for a limit is left to the rules for resubmitting. */
export function awaitsRelease(hold: TerminatedJobRunState, starts: number): boolean {
  return starts === 0 && hold.failure === 'unknown_error';
}

export function describeRemoval(reason: string): TerminatedJobRunState {
  if (reason.startsWith(OWN_REMOVAL_REASON))
    return { is: 'gone', why: 'the node removed the job from HTCondor', isInterrupted: true };
  // A reason that a person wrote, such as "memory upgrade", does not describe the job.
  const failure = /\(by user /.test(reason) ? 'unknown_error' : classifyPolicy(reason);
  return { is: 'gone', why: `it was removed from HTCondor (${shortenReason(reason)})`, failure };
}

/** Returns the id of the first job in an event log. */
export function findSubmittedId(log: string): string | undefined {
  return listEvents(log).find(({ number }) => number === EVENT.submitted)?.id;
}

/**
 * Returns how a job ended, if its event log says so. HTCondor also reports an eviction when it holds or removes a
 * running job, so these come first. An interrupted job stays so, whatever a later start of it reports.
 */
export function readLoggedEnd(log: string, id: string): TerminatedJobRunState | undefined {
  let [held, removed, exited]: (TerminatedJobRunState | undefined)[] = [];
  let [starts, isEvicted] = [0, false];
  for (const { number, details } of listEvents(log).filter((event) => event.id === id)) {
    const [first = ''] = details;
    if (number === EVENT.executing) starts += 1;
    else if (number === EVENT.released && starts === 0) held = undefined;
    else if (number === EVENT.held) held ??= describeHold(first, Number(/^Code (\d+)/.exec(details[1] ?? '')?.[1]));
    else if (number === EVENT.aborted) removed = describeRemoval(first);
    else if (number === EVENT.terminated) exited = describeExit(first);
    isEvicted ||= starts > 1 || (starts > 0 && INTERRUPTIONS.includes(number));
  }
  // The node has withdrawn a job that was only waiting.
  if (held && removed?.isInterrupted && awaitsRelease(held, starts)) return removed;
  return held ?? (removed?.failure && removed) ?? (isEvicted ? EVICTED : (removed ?? exited));
}

function describeExit(termination: string): TerminatedJobRunState {
  const code = /\(return value (\d+)\)/.exec(termination)?.[1];
  if (code === undefined)
    return { is: 'gone', why: `HTCondor reported: ${shortenReason(termination)}`, isInterrupted: true };
  // The code is usually the tool's own, which its wrapper may accept.
  return { is: 'gone', why: `HTCondor reported the exit code ${code}`, isUnsuccessful: code !== '0' };
}

/** Reads a policy's text, which may be its whole expression. One that names several limits decides nothing. */
function classifyPolicy(reason: string): JobFailureReason {
  const text = reason.replace(/^Error from \S+: /, '');
  const isMemory = /memory|ResidentSetSize|ImageSize|\bOOM\b/i.test(text);
  const isTime = /(wall|run|running|execution|cpu)[ _-]?(clock[ _-]?)?time|time limit|StartDate|too long/i.test(text);
  if (isMemory === isTime || /disk/i.test(text)) return 'unknown_error';
  return isMemory ? 'memory_limit_reached' : 'walltime_reached';
}

/** Lists the complete events. Each has a heading, indented details, and a line of three dots. */
function listEvents(log: string): JobEvent[] {
  return log
    .split(/^\.\.\.\n/m)
    .slice(0, -1)
    .flatMap((text) => {
      const [heading = '', ...details] = text.split('\n');
      const [, number, id] = /^(\d{3}) \((\d+)\./.exec(heading) ?? [];
      if (id === undefined) return [];
      return [{ number: Number(number), id: String(Number(id)), details: details.map((line) => line.trim()) }];
    });
}

export function shortenReason(reason: string): string {
  return reason.slice(0, REASON_CHARS_MAX).replace(/[.\s]+$/, '') || 'no reason was given';
}
