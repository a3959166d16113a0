import fc from 'fast-check';
import { expect, it } from 'vitest';
import { ChangeTimestampSource, TIMESTAMP_LEAD_MS_MAX } from '../../../../protocol/log/change-times.js';
import { ManualClock } from '../../../support/manual-clock.js';

it('50,000 changes lead the clock by less than a second, also with a poll after each', () => {
  for (const pollEvery of [1, 7, Number.POSITIVE_INFINITY]) {
    const clock = new ManualClock();
    const times = new ChangeTimestampSource({ clock });
    let [told, lead, missed] = [0, 0, 0];
    for (let n = 1; n <= 50_000; n++) {
      if (n % 50 === 0) clock.advance(1);
      const time = times.next();
      if (time <= told) missed++;
      if (n % pollEvery === 0) told = times.tell(time);
      lead = Math.max(lead, time - clock.now());
    }
    expect(missed).toBe(0);
    expect(lead).toBeLessThanOrEqual(TIMESTAMP_LEAD_MS_MAX);
    // Once the burst is over, a poll is told the time itself and comes to rest.
    const last = times.next();
    clock.advance(1);
    expect(times.tell(last)).toBe(last);
    clock.advance(1000);
    expect(times.next()).toBe(clock.now());
  }
});

it('a change is later than all that a poll was told, whatever the clocks do', () => {
  const step = fc.record({
    setBy: fc.oneof(fc.integer({ min: -2, max: 2 }), fc.integer({ min: -100_000, max: 100_000 })),
    seenAhead: fc.integer({ min: -100_000, max: 100_000 }),
    changes: fc.integer({ min: 1, max: 700 }),
    pollEvery: fc.integer({ min: 1, max: 5 }),
    restarts: fc.boolean(),
  });
  const holds = fc.property(fc.array(step, { maxLength: 12 }), (steps) => {
    const clock = new ManualClock();
    let times = new ChangeTimestampSource({ clock });
    let [told, last] = [0, 0];
    for (const { setBy, seenAhead, changes, pollEvery, restarts } of steps) {
      clock.setBy(setBy);
      if (restarts) {
        times = new ChangeTimestampSource({ clock });
        times.found(last);
      }
      for (let n = 0; n < changes; n++) {
        const time = times.next(clock.now() + seenAhead);
        if (time <= told || time < last) return false;
        last = time;
        if (n % pollEvery === 0) told = times.tell(time);
      }
    }
    return true;
  });
  fc.assert(holds, { seed: 53 });
});
