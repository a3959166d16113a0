import { expect, it } from 'vitest';
import {
  raceWithAbortSignal,
  runWithTimeout,
  startDeadline,
  waitAtMost,
} from '../../../../../protocol/runtime/waiting/deadline.js';
import { ManualClock } from '../../../../support/manual-clock.js';

/** Returns a promise that rejects with the signal's reason when the signal aborts. */
const untilAborted = (signal: AbortSignal) =>
  new Promise<never>((_, reject) => signal.addEventListener('abort', () => reject(signal.reason), { once: true }));

it('aborts work exactly at the deadline of the injected clock', async () => {
  const clock = new ManualClock();
  let given: AbortSignal | undefined;
  const waits = runWithTimeout(clock, 1000, undefined, (limit) => {
    given = limit;
    return untilAborted(limit);
  });
  clock.advance(999);
  expect(given?.aborted).toBe(false);
  clock.advance(1);
  await expect(waits).rejects.toMatchObject({ name: 'TimeoutError', message: 'no response within 1000 ms' });
});

it("aborts work with the reason of the caller's signal, even if it is already aborted", async () => {
  const clock = new ManualClock();
  const given = new AbortController();
  const waits = runWithTimeout(clock, 1000, given.signal, untilAborted);
  const reason = new Error('the client went away');
  given.abort(reason);
  await expect(waits).rejects.toBe(reason);
  await expect(runWithTimeout(clock, 1000, given.signal, async (limit) => limit.throwIfAborted())).rejects.toBe(reason);
});

it('leaves no timer behind, however the work finishes', async () => {
  const clock = new ManualClock();
  const limits: AbortSignal[] = [];
  expect(await runWithTimeout(clock, 1000, undefined, async (limit) => limits.push(limit))).toBe(1);
  await expect(
    runWithTimeout(clock, 1000, undefined, async (limit) => {
      limits.push(limit);
      throw new Error('refused');
    }),
  ).rejects.toThrow('refused');
  const ended = startDeadline(clock, 1000);
  ended.cancel();
  expect(clock.timersLeft).toBe(0);
  clock.advance(5000);
  expect([...limits, ended.signal].map(({ aborted }) => aborted)).toEqual([false, false, false]);
});

it('raceWithAbortSignal stops waiting on abort while the work continues', async () => {
  const end = new AbortController();
  let finish = (_: string) => {};
  const work = new Promise<string>((resolve) => {
    finish = resolve;
  });
  expect(await raceWithAbortSignal(Promise.resolve('soon'), end.signal)).toBe('soon');
  const waits = raceWithAbortSignal(work, end.signal);
  end.abort(new Error('stopping'));
  await expect(waits).rejects.toThrow('stopping');
  await expect(raceWithAbortSignal(work, end.signal, () => new Error('in other words'))).rejects.toThrow(
    'in other words',
  );
  finish('late');
  expect(await work).toBe('late');
});

it('waitAtMost returns when the work settles or the time is up', async () => {
  const clock = new ManualClock();
  await waitAtMost(clock, 1000, Promise.resolve());
  await expect(waitAtMost(clock, 1000, Promise.reject(new Error('refused')))).rejects.toThrow('refused');
  expect(clock.timersLeft).toBe(0);
  const waits = waitAtMost(clock, 1000, new Promise(() => {}));
  clock.advance(1000);
  await waits;
});
