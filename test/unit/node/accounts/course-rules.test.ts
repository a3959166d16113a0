/** Tests the dates, places and names of courses, and the merging of tallies. */
import { expect, it } from 'vitest';
import { mergeTallies } from '../../../../node/accounts/courses/job-tally.js';
import { findJoinObstacle, getDefaultRoleName, newCourseSchema } from '../../../../node/accounts/courses/rules.js';
import type { CourseRecord } from '../../../../protocol/account/kinds/course.js';
import { courseCalls } from '../../../../protocol/calls/course.js';

const course = { startsAt: 100, endsAt: 200, endedAt: null, places: 1, participants: {} } as CourseRecord;
const endOf = (end: string) => newCourseSchema.safeParse({ name: 'a', end }).data?.end;

it.each([
  [99, {}, 'courses/not-started'],
  [100, {}, undefined],
  [199, {}, undefined],
  [200, {}, 'courses/ended'],
  // The clock of the node that ended the course may be ahead.
  [150, { endedAt: 160 }, 'courses/ended'],
  [150, { participants: { ben: 120 } }, 'courses/full'],
  [150, { participants: { ada: 120 } }, undefined],
])('at time %i with %j, joining meets the obstacle %s', (now, more, code) => {
  expect(findJoinObstacle({ ...course, ...more }, 'ada', now)?.code).toBe(code);
});

it('includes the whole last day, and honours an offset', () => {
  expect(endOf('2027-03-05')).toBe(new Date(2027, 2, 6).getTime() - 1);
  expect(endOf('2027-03-05T17:00+01:00')).toBe(Date.UTC(2027, 2, 5, 16));
});

it.each(['2027-02-30', '2027-03-05T25:00', '5 March', '1', '', '1960-01-01'])('rejects the date "%s"', (text) => {
  expect(endOf(text)).toBeUndefined();
});

it('rejects a misspelt field instead of dropping it', () => {
  expect(newCourseSchema.safeParse({ name: 'a', end: '2027-03-05', place: 3 }).success).toBe(false);
});

it('names a role as TIaaS does', () => {
  expect(['RNA-seq 2027', '?'].map(getDefaultRoleName)).toEqual(['training-rna-seq-2027', 'training-course']);
});

it('keeps every job in the counts when there are more tools than a message may list', () => {
  const tools = Array.from({ length: 300 }, (_, n) => ({ name: `tool ${n}`, counts: { ok: 1, error: n % 2 } }));
  const merged = mergeTallies([1, 2].map(() => ({ participants: [], tools, recent: [] })));
  expect(courseCalls.tally.response.safeParse(merged).success).toBe(true);
  expect(merged.tools.reduce((sum, { counts }) => sum + (counts.ok ?? 0) + (counts.error ?? 0), 0)).toBe(900);
});
