import { describe, expect, it } from 'vitest';
import { getExponentialDelayMs, getJitteredBackoffMs } from '../../../../../protocol/runtime/waiting/backoff.js';
import { WakeupSignal } from '../../../../../protocol/runtime/waiting/wakeup.js';
import { ManualClock } from '../../../../support/manual-clock.js';

const never = new AbortController().signal;

async function isSettled(promise: Promise<void>): Promise<boolean> {
  let settled = false;
  void promise.then(() => {
    settled = true;
  });
  await new Promise((resolve) => setImmediate(resolve));
  return settled;
}

describe('a wake-up signal', () => {
  it('remembers wake-ups between two waits, and coalesces them into one', async () => {
    const wakeup = new WakeupSignal(new ManualClock());
    wakeup.wake();
    wakeup.wake();
    expect(await isSettled(wakeup.wait(never))).toBe(true);
    const waiting = wakeup.wait(never);
    expect(await isSettled(waiting)).toBe(false);
    wakeup.wake();
    expect(await isSettled(waiting)).toBe(true);
  });

  it('stops waiting after a timeout or on abort', async () => {
    const clock = new ManualClock();
    const wakeup = new WakeupSignal(clock);
    const waiting = wakeup.wait(never, 100);
    clock.advance(99);
    expect(await isSettled(waiting)).toBe(false);
    clock.advance(1);
    expect(await isSettled(waiting)).toBe(true);
    const end = new AbortController();
    const last = wakeup.wait(end.signal);
    end.abort();
    expect(await isSettled(last)).toBe(true);
    expect(await isSettled(wakeup.wait(end.signal))).toBe(true);
  });
});

describe('retry backoff', () => {
  it('grows with each failure up to 15 seconds, with jitter', () => {
    const least = Array.from({ length: 20 }, (_, failures) => getJitteredBackoffMs(failures, 0));
    const most = Array.from({ length: 20 }, (_, failures) => getJitteredBackoffMs(failures, 1));
    expect(most[0]).toBe(250);
    expect(most.at(-1)).toBe(15_000);
    expect([...most].sort((a, b) => a - b)).toEqual(most);
    expect(least.every((ms, index) => ms === Math.round((most[index] as number) / 2))).toBe(true);
  });

  it('respects custom limits for any number of failures', () => {
    const bounds = { firstMs: 100, mostMs: 1000 };
    expect([0, 1, 2, 3, 4, 5000].map((failures) => getExponentialDelayMs(failures, bounds))).toEqual([
      100, 200, 400, 800, 1000, 1000,
    ]);
    expect(getExponentialDelayMs(5000, { firstMs: 0, mostMs: 1000 })).toBe(0);
  });
});
