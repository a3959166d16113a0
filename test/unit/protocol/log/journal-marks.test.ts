import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { AccountLogJournalTimeIndex } from '../../../../protocol/log/journal-marks.js';

it('returns the journal position that covers all entries applied up to a given time', () => {
  const marks = new AccountLogJournalTimeIndex();
  expect(marks.through(5)).toBe(0);
  marks.add(10, 2);
  marks.add(12, 3);
  expect([9, 10, 11, 12, Number.POSITIVE_INFINITY].map((time) => marks.through(time))).toEqual([0, 2, 2, 3, 3]);
});

it('never returns too early a position when marks are dropped, and returns 0 for times before the journal', async () => {
  await fc.assert(
    fc.property(fc.array(fc.integer({ min: 1, max: 5 }), { minLength: 1, maxLength: 200 }), (sizes) => {
      const marks = new AccountLogJournalTimeIndex({ marksMax: 8 });
      const ends: number[] = [];
      for (const [time, size] of sizes.entries()) {
        ends.push((ends.at(-1) ?? 0) + size);
        marks.add(time, ends.at(-1) as number);
      }
      expect(marks.through(-1)).toBe(0);
      for (const [time, end] of ends.entries()) expect(marks.through(time)).toBeGreaterThanOrEqual(end);
      expect(marks.last).toBe(ends.at(-1));
    }),
  );
});
