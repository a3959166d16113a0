/**
 * Courses, which are records of an institution's log, and enrolments, which record a user's consent in the user's own
 * log. See docs/design/decisions/116-courses.md.
 */
import { z } from 'zod';
import {
  type AccountLogRecordBase,
  createUpsertPatch,
  defineLogEntryType,
  defineRecordKind,
  entityId,
  timestampSchema,
} from '../kind.js';

export const COURSE_TRAINERS_MAX = 100;
export const COURSE_HISTORIES_MAX = 20;
export const COURSE_PARTICIPANTS_MAX = 10_000;
export const courseSecretSchema = z.string().regex(/^[0-9a-f]{32}$/);

const courseFields = z.object({
  name: z.string().max(255),
  role: entityId,
  /** Whether the role also opens data and file sources to participants. Otherwise only job routing sees it. */
  grantsAccess: z.boolean(),
  trainers: z.array(entityId).max(COURSE_TRAINERS_MAX),
  startsAt: timestampSchema,
  endsAt: timestampSchema,
  /** When an administrator ended the course. It is separate from `endsAt`, so that a concurrent extension loses. */
  endedAt: timestampSchema.nullable(),
  places: z.number().int().positive().nullable(),
  secret: courseSecretSchema,
  /** The published histories whose results the participants' jobs may reuse. Absent up to 0.4.0. */
  reusedHistories: z.array(entityId).max(COURSE_HISTORIES_MAX).optional(),
});
export type CourseFields = z.output<typeof courseFields>;

export interface CourseRecord extends AccountLogRecordBase, CourseFields {
  /** The time at which each participant joined, by account id. */
  participants: { [account: string]: number };
}

export const courseRecordKind = defineRecordKind<CourseRecord, CourseFields>()({
  defaults: { participants: {} },
  entries: {
    'course.created': defineLogEntryType({
      said: 'creates a course of an institution',
      schema: courseFields.extend({ id: entityId }),
      patches: (payload) => [createUpsertPatch('course', payload, { creates: true })],
      thing: 'settings',
      blobs: 'none',
    }),
    'course.updated': defineLogEntryType({
      said: 'changes or ends a course',
      schema: courseFields.partial().extend({ id: entityId }),
      patches: (payload) => [createUpsertPatch('course', payload)],
      thing: 'settings',
      blobs: 'none',
    }),
    'course.participant': defineLogEntryType({
      said: 'adds a participant to a course, or removes one if `joinedAt` is null',
      schema: z.object({ id: entityId, account: entityId, joinedAt: timestampSchema.nullable() }),
      patches: ({ id, account, joinedAt }) => [{ kind: 'course', id, keys: { participants: { [account]: joinedAt } } }],
      thing: 'settings',
      blobs: 'none',
    }),
  },
});

/** Has the id of its course. */
export interface EnrolmentRecord extends AccountLogRecordBase {
  /** The time from which the course's trainers may see the user's jobs. Null once the user has left. */
  joinedAt: number | null;
  /** How often the user has left the course. */
  departures?: number;
}

export const enrolmentRecordKind = defineRecordKind<EnrolmentRecord, Pick<EnrolmentRecord, 'joinedAt'>>()({
  defaults: {},
  entries: {
    'enrolment.saved': defineLogEntryType({
      said: "gives or withdraws the user's consent that a course's trainers see the states of jobs",
      schema: z.object({
        id: entityId,
        joinedAt: timestampSchema.nullable(),
        departures: z.number().int().nonnegative().optional(),
      }),
      patches: (payload) => [createUpsertPatch('enrolment', payload, { creates: true })],
      thing: 'settings',
      blobs: 'none',
    }),
  },
});
