import { expect, it } from 'vitest';
import { formatDateTime, localiseTimes } from '../../../../coordinator/dashboard/app/format.js';
import { formatUtcDateTime } from '../../../../protocol/runtime/text/amounts.js';

it("writes the times in the coordinator's sentences as the page writes its own", () => {
  const [stop, back] = [Date.UTC(2027, 0, 9, 23, 40), Date.UTC(2027, 0, 10, 0, 10)];
  const note = (format: (ms: number) => string) => `Expected back by ${format(back)}. Stopped at ${format(stop)}.`;
  expect(localiseTimes(note(formatUtcDateTime))).toBe(note(formatDateTime));
  expect(localiseTimes('a name like 2027-99-99 99:99 UTC')).toBe('a name like 2027-99-99 99:99 UTC');
});
