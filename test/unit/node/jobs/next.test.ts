import { describe, expect, it } from 'vitest';
import type { JobFailureReason } from '../../../../node/jobs/destination.js';
import {
  type DispatchedJobState,
  decideNextDispatchStep,
  type JobDispatchEvent,
  mustRecordJobStart,
} from '../../../../node/jobs/dispatch/next.js';
import type { AcceptedLentJob } from '../../../../node/jobs/rules/loan.js';

const note = { account: 'a', job: 'j', order: 1, epoch: 1, forgiven: 0 };
const job = (overrides: Partial<DispatchedJobState> = {}): DispatchedJobState => ({
  attempt: 1,
  crashes: 0,
  note,
  ...overrides,
});

const TAKEN: JobDispatchEvent = { is: 'taken', isKnown: true, mayRun: true };
const NOTED: JobDispatchEvent = { is: 'noted', start: 'recorded' };
const FINISHED: JobDispatchEvent = { is: 'finished', result: { state: 'ok' } };
const ENDING: JobDispatchEvent = { is: 'ending', as: 'unable', why: 'its tool is missing' };
const LOST: JobDispatchEvent = { is: 'lost', reason: 'its process is gone', isHome: true };

describe('the next dispatch step', () => {
  it.each<[JobDispatchEvent, object]>([
    [TAKEN, { do: 'prepare', attempt: 2 }],
    [{ is: 'not taken' }, { do: 'again' }],
    [ENDING, { do: 'end', as: 'unable', why: 'its tool is missing' }],
    [{ ...TAKEN, isKnown: false }, { do: 'forget' }],
    [
      { ...TAKEN, mayRun: false },
      { do: 'put back', pause: false },
    ],
    [NOTED, { do: 'give' }],
    [
      { is: 'noted', start: 'refused' },
      { do: 'put back', pause: false },
    ],
    [
      { is: 'noted', start: 'failed' },
      { do: 'put back', pause: true },
    ],
    [FINISHED, { do: 'take in' }],
    [{ is: 'finished', result: { state: 'error', noRoom: true } }, { do: 'wait for room' }],
    [
      { is: 'finished', result: { state: 'stopped' } },
      { do: 'end', as: 'deleted' },
    ],
    [LOST, { do: 'again', why: 'attempt 1 was lost: its process is gone' }],
    [{ ...LOST, isHome: false }, { do: 'give up' }],
  ])('is correct for an active job after %j', (event, step) => {
    expect(decideNextDispatchStep(job(), event)).toMatchObject(step);
  });

  it.each([TAKEN, NOTED, FINISHED, LOST])('stops a cancelled, abandoned or superseded job after %j', (event) => {
    expect(decideNextDispatchStep(job({ unwanted: 'cancelled', crashes: 3 }), event)).toMatchObject({
      do: 'end',
      as: 'deleted',
    });
    expect(decideNextDispatchStep(job({ unwanted: 'abandoned' }), event).do).toBe('give up');
    expect(decideNextDispatchStep(job({ unwanted: 'overtaken' }), event).do).toBe('give up');
  });

  it('returns a lent job to its home node after a failure that the tool did not report', () => {
    const lent = job({ note: { ...note, loan: {} as AcceptedLentJob } });
    const decideStep = (failure: JobFailureReason) =>
      decideNextDispatchStep(lent, { is: 'finished', result: { state: 'error', failure } }).do;
    expect([decideStep('unknown_error'), decideStep('tool_detected_failure')]).toEqual(['give up', 'take in']);
  });

  it("uses the home node's attempt number for a lent job, and returns the job if it cannot run", () => {
    const lent = job({ note: { ...note, loan: { attempt: 7 } as AcceptedLentJob } });
    expect(decideNextDispatchStep(lent, TAKEN)).toMatchObject({ do: 'prepare', attempt: 7 });
    expect(decideNextDispatchStep(lent, { is: 'not taken' })).toEqual({
      do: 'give up',
      why: 'the slot was no longer free',
    });
    expect(decideNextDispatchStep(lent, ENDING)).toEqual({ do: 'give up', why: 'its tool is missing' });
  });

  it('records the start, except for a lent job or an upload whose account has moved', () => {
    const needs = (overrides: object) =>
      [true, false].map((isHome) => mustRecordJobStart({ note: { ...note, ...overrides } }, isHome));
    expect(needs({})).toEqual([true, true]);
    expect(needs({ fetch: [] })).toEqual([true, false]);
    expect(needs({ loan: {} })).toEqual([false, false]);
  });

  it('fails a job whose run was lost too often', () => {
    expect(decideNextDispatchStep(job({ crashes: 3 }), LOST)).toMatchObject({ do: 'end', as: 'error' });
  });

  it('retries a lost upload on this node even if the account has moved', () => {
    expect(decideNextDispatchStep(job({ note: { ...note, fetch: [] } }), { ...LOST, isHome: false }).do).toBe('again');
  });
});
