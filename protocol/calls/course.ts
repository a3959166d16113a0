/** `/galaxy/course/1`, between nodes: joining a course, and its participants' jobs. See docs/design/protocol/course.md. */
import { z } from 'zod';
import { timestampSchema } from '../account/kind.js';
import { courseSecretSchema } from '../account/kinds/course.js';
import { defineCall } from '../wire/rpc.js';
import { entityId } from './shapes.js';

export const COURSE_JOB_STATES = ['new', 'paused', 'queued', 'running', 'ok', 'error', 'deleted'] as const;
export type CourseJobState = (typeof COURSE_JOB_STATES)[number];
/** These limits keep a response below the protocol's message size. */
export const COURSE_ACCOUNTS_PER_CALL = 100;
export const COURSE_TOOLS_MAX = 200;
export const COURSE_RECENT_JOBS_MAX = 100;
export const COURSE_NAME_CHARS_MAX = 255;

const name = z.string().max(COURSE_NAME_CHARS_MAX);
const state = z.enum(COURSE_JOB_STATES);
const counts = z.partialRecord(state, z.number().int().nonnegative());
export type CourseJobCounts = z.output<typeof counts>;

/** All that a trainer learns of a job. */
const job = z.object({
  participant: name,
  tool: name,
  state,
  createdAt: timestampSchema,
  startedAt: timestampSchema.nullable(),
  endedAt: timestampSchema.nullable(),
});
export type CourseJob = z.output<typeof job>;

const participant = z.discriminatedUnion('is', [
  z.object({ is: z.literal('shown'), account: entityId, name, counts, lastJobAt: timestampSchema.nullable() }),
  /** The account's log has no consent. */
  z.object({ is: z.literal('withheld'), account: entityId, name }),
  /** The callee is not the home, or placement rules exclude the caller. */
  z.object({ is: z.enum(['elsewhere', 'restricted']), account: entityId }),
]);

const tally = z.object({
  participants: z.array(participant).max(COURSE_ACCOUNTS_PER_CALL),
  tools: z.array(z.object({ name, counts })).max(COURSE_TOOLS_MAX + 1),
  recent: z.array(job).max(COURSE_RECENT_JOBS_MAX),
});
export type CourseTally = z.output<typeof tally>;

/** Without `secret`, the user leaves. */
const enrolment = z.object({ course: entityId, account: entityId, secret: courseSecretSchema.optional() });
export type EnrolmentRequest = z.output<typeof enrolment>;

const tallyRequest = z.object({
  course: entityId,
  accounts: z.array(entityId).max(COURSE_ACCOUNTS_PER_CALL),
  trainer: entityId.optional(),
});
export type CourseTallyRequest = z.output<typeof tallyRequest>;

export const courseCalls = {
  /**
   * Adds or removes a participant. The caller must be the user's home, and the callee a node of the course's institution.
   * @throws `courses/…`, `accounts/elsewhere`, `accounts/institution-frozen`
   */
  enrol: defineCall({ protocol: 'course', name: 'enrol', request: enrolment, response: z.object({}) }),
  /**
   * Returns the jobs that the callee's participants have submitted since they joined a course that is running. The caller
   * must be a node of the course's institution, or the home of `trainer`.
   * @throws `courses/not-found`
   */
  tally: defineCall({
    protocol: 'course',
    name: 'tally',
    request: tallyRequest,
    response: tally,
  }),
};
