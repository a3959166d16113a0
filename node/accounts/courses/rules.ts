/** What a course's dates and places allow, and the fields that an administrator can give. Pure. */
import { z } from 'zod';
import {
  COURSE_HISTORIES_MAX,
  COURSE_PARTICIPANTS_MAX,
  COURSE_TRAINERS_MAX,
  type CourseRecord,
} from '../../../protocol/account/kinds/course.js';
import type { DomainError } from '../../../protocol/runtime/errors.js';
import { hasControlCharacters } from '../../../protocol/runtime/text/text.js';
import { courseErrors } from './errors.js';

export type CourseState = 'planned' | 'running' | 'ended';
type CourseDates = Pick<CourseRecord, 'startsAt' | 'endsAt' | 'endedAt'>;

export function getCourseState({ startsAt, endsAt, endedAt }: CourseDates, now: number): CourseState {
  if (endedAt !== null || now >= endsAt) return 'ended';
  return now < startsAt ? 'planned' : 'running';
}

export function getCourseEnd({ endsAt, endedAt }: CourseDates): number {
  return Math.min(endsAt, endedAt ?? endsAt);
}

export function isParticipant({ participants }: Pick<CourseRecord, 'participants'>, account: string): boolean {
  return Object.hasOwn(participants, account);
}

/** Returns the error for a course that is not running. */
export function findDateObstacle(course: CourseDates, now: number): DomainError | undefined {
  const state = getCourseState(course, now);
  if (state === 'planned') return courseErrors('not-started', { start: formatCourseTime(course.startsAt) });
  return state === 'ended' ? courseErrors('ended', { end: formatCourseTime(getCourseEnd(course)) }) : undefined;
}

/** Returns why a user cannot join now. A participant keeps a place in a full course. */
export function findJoinObstacle(course: CourseRecord, account: string, now: number): DomainError | undefined {
  const isFull = Object.keys(course.participants).length >= (course.places ?? COURSE_PARTICIPANTS_MAX);
  return (
    findDateObstacle(course, now) ?? (isFull && !isParticipant(course, account) ? courseErrors('full') : undefined)
  );
}

/** Returns a role name that the usual TPV rule for courses, `training.*`, matches. */
export function getDefaultRoleName(course: string): string {
  const words = course.toLowerCase().match(/[\p{L}\p{N}]+/gu) ?? ['course'];
  return `training-${words.join('-')}`.slice(0, 255);
}

/** Formats a time in this machine's time zone, in which dates without a zone are also read. */
export function formatCourseTime(time: number): string {
  const date = { day: 'numeric', month: 'long', year: 'numeric' } as const;
  return new Date(time).toLocaleString('en-GB', { ...date, hour: '2-digit', minute: '2-digit', timeZoneName: 'short' });
}

/** `timeOfDay` completes a date that has no time. */
const createTimeSchema = (timeOfDay: string) =>
  z
    .string()
    .max(40)
    .transform((text, context) => {
      const [, day = '', time = timeOfDay] =
        /^(\d{4}-\d\d-\d\d)(?:[T ](\d\d:\d\d(?::\d\d(?:\.\d+)?)?(?:Z|[+-]\d\d:\d\d)?))?$/.exec(text) ?? [];
      const parsed = Date.parse(`${day}T${time}`);
      // Date.parse would take 30 February for a day in March.
      if (parsed >= 0 && z.iso.date().safeParse(day).success) return parsed;
      context.addIssue('must be a date such as 2027-03-01, or a time such as 2027-03-01T09:00+01:00');
      return z.NEVER;
    });

const name = z
  .string()
  .trim()
  .min(1)
  .max(255)
  .refine((text) => !hasControlCharacters(text), 'must not contain control characters');
const logins = z.array(z.string().trim().min(1).max(255)).max(COURSE_TRAINERS_MAX);

export const historyIdSchema = z
  .string()
  .regex(/^[0-9a-f]{16}$/, 'must be the id of a history: the 16 characters after "id=" in its address');

/** The same for the API and the command. */
export const newCourseSchema = z.strictObject({
  name,
  role: name.optional(),
  grants_access: z.boolean().optional(),
  trainers: logins.optional(),
  start: createTimeSchema('00:00').optional(),
  end: createTimeSchema('23:59:59.999'),
  places: z.number().int().min(1).max(COURSE_PARTICIPANTS_MAX).nullish(),
  reuse_histories: z.array(historyIdSchema).max(COURSE_HISTORIES_MAX).optional(),
});
export type NewCourse = z.output<typeof newCourseSchema>;

export const courseChangeSchema = newCourseSchema
  .partial()
  .extend({ new_link: z.boolean().optional(), remove_participants: logins.optional() });
export type CourseChange = z.output<typeof courseChangeSchema>;
