import { expect, it } from 'vitest';
import { EarlyHeartbeats } from '../../../../node/peers/early-heartbeats.js';
import { ManualClock } from '../../../support/manual-clock.js';

it('reports a stream of jobs once a second, and any other change within 100 ms', () => {
  const clock = new ManualClock();
  let sent = 0;
  const early = new EarlyHeartbeats(clock, () => sent++);
  const countInTenSeconds = (...writes: boolean[]) => {
    sent = 0;
    for (let step = 0; step < 100; step++) {
      for (const canWait of writes) early.schedule(canWait);
      clock.advance(100);
    }
    return sent;
  };
  countInTenSeconds(true);
  expect(countInTenSeconds(true)).toBe(10);
  expect(countInTenSeconds(true, false, true)).toBe(100);
  expect(countInTenSeconds()).toBe(0);
});
