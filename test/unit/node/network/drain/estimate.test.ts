import { expect, it } from 'vitest';
import { describeReplicationLimits, estimateReplicationTime } from '../../../../../node/network/drain/estimate.js';
import { getCompletionMsInDailyWindow } from '../../../../../node/network/replication/hours.js';

const HOUR_MS = 3_600_000;
const at = (hour: number) => new Date(2026, 0, 10, hour);
const TO_SEND = { first: 10e6, further: 30e6 };
const LIMITS = { at: at(12).getTime(), isLifted: false, maxBytesPerSecond: 1e6 };

it.each([
  [23, 2, 2],
  [12, 2, 12],
  [12, 8, 18],
  [5, 2, 18],
  [6, 17, 65],
  [12, 0, 0],
])('starting at %i:00, %i hours of night-only copying take %i hours', (hour, work, takes) => {
  expect(getCompletionMsInDailyWindow('22:00-06:00', at(hour), work * HOUR_MS)).toBe(takes * HOUR_MS);
});

it('an estimate uses the lower of the bandwidth limit and the measured rate', () => {
  expect(estimateReplicationTime(TO_SEND, undefined, LIMITS)).toMatchObject({
    ms: 40_000,
    firstMs: 10_000,
    basis: 'cap',
  });
  expect(estimateReplicationTime(TO_SEND, 9e6, LIMITS).ms).toBe(40_000);
  expect(estimateReplicationTime(TO_SEND, 0.5e6, LIMITS)).toMatchObject({ ms: 80_000, basis: 'measured' });
});

it('an estimate includes the wait for the replication hours, and reports it even if no rate is known', () => {
  const limits = { ...LIMITS, hours: '22:00-06:00' };
  expect(estimateReplicationTime(TO_SEND, undefined, limits).ms).toBe(10 * HOUR_MS + 30_000);
  const unknown = estimateReplicationTime(TO_SEND, undefined, { ...limits, maxBytesPerSecond: null });
  expect(unknown.ms).toBeNull();
  expect(describeReplicationLimits(unknown)[0]).toContain('during 22:00-06:00 (replication.hours), which adds 10.0 h');
  expect(estimateReplicationTime(TO_SEND, 1e6, { ...limits, isLifted: true })).toMatchObject({
    ms: 40_000,
    basis: 'capped-before',
  });
});
