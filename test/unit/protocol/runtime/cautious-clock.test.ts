import { expect, it } from 'vitest';
import { clampFutureTimestamps, DAY_MS, decideBlobDeletion } from '../../../../protocol/deletion/decision.js';
import { formatHybridTime, HybridClock } from '../../../../protocol/log/hybrid-clock.js';
import { AccountLogJournalTimeIndex } from '../../../../protocol/log/journal-marks.js';
import { JumpResistantClock } from '../../../../protocol/runtime/cautious-clock.js';
import { systemClock } from '../../../../protocol/runtime/clock.js';

const START = Date.UTC(2026, 0, 1);
const YEAR_MS = 365 * DAY_MS;

function setUp() {
  const time = { elapsed: 0, wrongBy: 0 };
  const wall = { ...systemClock, now: () => START + time.elapsed + time.wrongBy, monotonic: () => time.elapsed };
  const clock = new JumpResistantClock(wall);
  const decision = (endedAt: number) => {
    const circumstances = { now: clock.now(), graceMs: 7 * DAY_MS, busySince: undefined, reports: [] };
    return decideBlobDeletion(
      clampFutureTimestamps({ isNeeded: false, endedAt, keptAt: endedAt }, clock),
      circumstances,
    ).may;
  };
  return { time, clock, decision };
}

it('a forward clock jump does not end a grace period until it has persisted for an hour', () => {
  const { time, decision } = setUp();
  time.wrongBy = YEAR_MS;
  expect(decision(START)).toBe('stay');
  time.elapsed += 3_600_000;
  expect(decision(START)).toBe('go');
  time.wrongBy = 0;
  expect(decision(START)).toBe('stay');
});

it('a purge that is dated next year gets one grace period from when it is first seen', () => {
  const { time, decision } = setUp();
  const decisions = [10, 16, 17].map((day) => {
    time.elapsed = day * DAY_MS;
    return decision(START + YEAR_MS);
  });
  expect(decisions).toEqual(['stay', 'stay', 'go']);
});

it('the later of two concurrent changes wins in an account whose entries are dated next year', () => {
  const { time, clock } = setUp();
  const open = () => new HybridClock({ clock }, formatHybridTime(START + YEAR_MS, 0), START);
  const busy = open();
  time.elapsed += 1000;
  for (let count = 0; count < 10; count++) busy.tick();
  time.elapsed += 1000;
  expect(open().tick() > busy.last).toBe(true);
});

it('a change dated by a fast clock is safe only once the journal is replicated up to it', () => {
  const marks = new AccountLogJournalTimeIndex();
  marks.add(START, 1);
  marks.add(START + YEAR_MS, 2);
  marks.rewind(START + 10);
  marks.add(START + 20, 3);
  expect(marks.through(START + 10)).toBe(2);
});
