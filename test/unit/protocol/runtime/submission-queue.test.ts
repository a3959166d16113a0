import { describe, expect, it } from 'vitest';
import { PerClientConcurrencyLimiter } from '../../../../coordinator/http/client-limiter.js';
import { yieldToEventLoop } from '../../../../protocol/runtime/clock.js';
import {
  isJobSubmission,
  SUBMISSION_WAIT_MS_MAX,
  SubmissionQueue,
} from '../../../../protocol/runtime/http/submission-queue.js';
import { KeyedSemaphore } from '../../../../protocol/wire/http-tunnel.js';
import { ManualClock } from '../../../support/manual-clock.js';

const PACE = { groupMs: 20, idleShare: 0.5, pauseMsMax: 80 };

describe('job submissions', () => {
  it('are the requests that run a tool or a workflow', () => {
    const is = (url: string, method = 'POST', type = 'application/json') =>
      isJobSubmission({ method, url, headers: { 'content-type': type } });
    expect([is('/api/tools'), is('/api/jobs/?key=a'), is('/api/workflows/a/invocations')]).not.toContain(false);
    expect([
      is('/api/tools', 'GET'),
      is('/api/tools/a/build'),
      is('/api/tools', 'POST', 'multipart/form-data'),
    ]).not.toContain(true);
  });

  it('start in order, one in each turn of the event loop, until they are overdue', async () => {
    const clock = new ManualClock();
    const queue = new SubmissionQueue({ clock }, PACE);
    const started: number[] = [];
    for (let number = 0; number < 100; number++) void queue.turn().then(() => started.push(number));
    await yieldToEventLoop();
    await yieldToEventLoop();
    expect(started).toEqual([0, 1, 2]);
    clock.advance(SUBMISSION_WAIT_MS_MAX);
    await yieldToEventLoop();
    expect(started).toHaveLength(100);
  });

  it.each([
    ['leave idle time between them', 2, 40],
    ['still start if the event loop is never idle', 20, PACE.pauseMsMax],
  ])('%s while other requests arrive', async (_, turnMs, pauseMs) => {
    const clock = new ManualClock();
    const queue = new SubmissionQueue({ clock }, PACE);
    queue.noteOtherRequest();
    const starts: number[] = [];
    const submit = async () => {
      await queue.turn();
      starts.push(clock.monotonic());
      clock.advance(20);
    };
    for (let number = 0; number < 40; number++) void submit();
    while (starts.length < 40) {
      for (let turn = 0; turn < 3; turn++) await yieldToEventLoop();
      clock.advance(turnMs);
    }
    expect(Number(starts[8]) - Number(starts[3])).toBe(5 * pauseMs);
  });

  it.each([
    ['its time is over', 6, 4],
    ['it is full', 0, 32],
  ])('start in a group that ends when %s', async (_, costMs, size) => {
    const clock = new ManualClock();
    const queue = new SubmissionQueue({ clock }, PACE);
    let started = 0;
    for (let number = 0; number < 100; number++) {
      void queue.turn(true).then(() => clock.advance(started++ === 0 ? 6 : costMs));
    }
    while (clock.timersLeft === 0) await yieldToEventLoop();
    expect(started).toBe(size);
  });

  it('count as crowded only while many different users wait long', () => {
    const clock = new ManualClock();
    const queue = new SubmissionQueue({ clock }, PACE);
    const accept = (users: number, tookMs: number) =>
      Array.from({ length: 40 }, (_, number) => queue.noteAccepted(`user ${number % users}`, tookMs)).at(-1);
    expect([accept(40, 100), accept(1, 2000), accept(40, 2000)]).toEqual([false, false, true]);
    clock.advance(5000);
    expect(accept(1, 2000)).toBe(false);
  });

  it.each([
    ['a client', new PerClientConcurrencyLimiter({ clock: new ManualClock() }, { streamsPerClientMax: 2 })],
    ['a node', new KeyedSemaphore({ placesMax: 2, waitingMax: 10 })],
  ])('leave slots of %s to other requests, and return theirs when abandoned', async (_, slots) => {
    const release = await slots.takeForSubmission('a');
    const gone = new AbortController();
    const [abandoned, last] = [slots.takeForSubmission('a', gone.signal), slots.takeForSubmission('a')];
    await slots.take('a');
    const secondRead = slots.take('a');
    release();
    const releaseRead = await secondRead;
    gone.abort(new Error('gone'));
    await expect(abandoned).rejects.toThrow('gone');
    releaseRead();
    await last;
  });
});
