import { describe, expect, it } from 'vitest';
import type { Clock } from '../../../../../protocol/runtime/clock.js';
import {
  getLagMs,
  getPatienceMs,
  withLagMeter,
  withPatience,
} from '../../../../../protocol/runtime/waiting/loop-lag.js';
import { ManualClock } from '../../../../support/manual-clock.js';

describe('the lag meter', () => {
  it('counts a stall once, however many timers it delays, and then forgets it', () => {
    const manual = new ManualClock();
    const clock = withLagMeter(manual);
    for (const ms of [100, 200, 300]) clock.after(ms, () => {});
    manual.stall(2150);
    expect(getLagMs(clock)).toBe(2000);
    manual.advance(10_000);
    expect(getLagMs(clock)).toBe(1000);
  });

  it('ignores the small delays of a healthy process', () => {
    const manual = new ManualClock();
    const clock = withLagMeter(manual);
    clock.every(100, () => {});
    for (let tick = 0; tick < 100; tick++) manual.stall(140);
    expect(getLagMs(clock)).toBe(0);
  });

  it('limits the patience that a peer can ask for', () => {
    expect(getPatienceMs(undefined, 500)).toBe(1000);
    expect(getPatienceMs(Number.MAX_SAFE_INTEGER)).toBe(30_000);
  });
});

describe('a patient time-out', () => {
  function startTimeout(clock: Clock, ms: number) {
    const timeout = { hasFired: false, cancel: () => {} };
    timeout.cancel = withPatience(clock).after(ms, () => {
      timeout.hasFired = true;
    });
    return timeout;
  }

  it('is punctual in a punctual process', () => {
    const manual = new ManualClock();
    const timeout = startTimeout(withLagMeter(manual), 1000);
    manual.advance(1000);
    expect(timeout.hasFired).toBe(true);
  });

  it('leaves time to read a response after a stall, but ends after four times its length', () => {
    const manual = new ManualClock();
    const clock = withLagMeter(manual);
    const [timeout, cancelled] = [startTimeout(clock, 5000), startTimeout(clock, 5000)];
    manual.stall(15_000);
    cancelled.cancel();
    manual.advance(4900);
    expect(timeout.hasFired).toBe(false);
    manual.advance(100);
    expect([timeout.hasFired, cancelled.hasFired]).toEqual([true, false]);
  });
});
