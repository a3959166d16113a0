import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { MonotonicUpdateTimeClock, UPDATE_TIME_CLOCK_LEAD_MS_MAX } from '../../../../protocol/log/change-times.js';
import { ManualClock } from '../../../support/manual-clock.js';

it('stays less than a second ahead of the clock over 50,000 changes, even with a poll after each', () => {
  for (const pollEvery of [1, 7, Number.POSITIVE_INFINITY]) {
    const clock = new ManualClock();
    const times = new MonotonicUpdateTimeClock({ clock });
    let [reported, lead, missed] = [0, 0, 0];
    for (let n = 1; n <= 50_000; n++) {
      if (n % 50 === 0) clock.advance(1);
      const time = times.next();
      if (time <= reported) missed++;
      if (n % pollEvery === 0) reported = times.tell(time);
      lead = Math.max(lead, time - clock.now());
    }
    expect(missed).toBe(0);
    expect(lead).toBeLessThanOrEqual(UPDATE_TIME_CLOCK_LEAD_MS_MAX);
    // After the burst a poll receives the exact change time, so polling stops seeing changes.
    const last = times.next();
    clock.advance(1);
    expect(times.tell(last)).toBe(last);
    clock.advance(1000);
    expect(times.next()).toBe(clock.now());
  }
});

it('dates each change after every time reported to a poll, however the clocks jump', async () => {
  const step = fc.record({
    setBy: fc.oneof(fc.integer({ min: -2, max: 2 }), fc.integer({ min: -100_000, max: 100_000 })),
    seenAhead: fc.integer({ min: -100_000, max: 100_000 }),
    changes: fc.integer({ min: 1, max: 700 }),
    pollEvery: fc.integer({ min: 1, max: 5 }),
    restarts: fc.boolean(),
  });
  const holds = fc.property(fc.array(step, { maxLength: 12 }), (steps) => {
    const clock = new ManualClock();
    let times = new MonotonicUpdateTimeClock({ clock });
    let [reported, last] = [0, 0];
    for (const { setBy, seenAhead, changes, pollEvery, restarts } of steps) {
      clock.setBy(setBy);
      if (restarts) {
        times = new MonotonicUpdateTimeClock({ clock });
        times.found(last);
      }
      for (let n = 0; n < changes; n++) {
        const time = times.next(clock.now() + seenAhead);
        if (time <= reported || time < last) return false;
        last = time;
        if (n % pollEvery === 0) reported = times.tell(time);
      }
    }
    return true;
  });
  await fc.assert(holds, { seed: 53 });
});
