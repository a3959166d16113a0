/**
 * `/galaxy/volunteer/1`, between a volunteer and the node that sponsors it. All calls are idempotent. See
 * docs/design/protocol/volunteer.md.
 */

import { z } from 'zod';
import { logEntrySchemas } from '../account/entries.js';
import { defineCall } from '../wire/rpc.js';
import { jobOfferSchema, lendingRejectionSchema, slotRequestSchema } from './lending.js';
import { entityId, shortTextSchema, version } from './shapes.js';

/** The path, below a node's web address, at which volunteers open their WebSocket. */
export const VOLUNTEER_SOCKET_PATH = '/api/network/volunteer';
/** A volunteer reports this often, and also as soon as its offer changes. */
export const VOLUNTEER_REPORT_INTERVAL_MS = 3000;
export const VOLUNTEER_SLOTS_MAX = 1024;
/** Maximum number of files that a volunteer reports. It names those that it used last. */
export const VOLUNTEER_REPORTED_FILES_MAX = 10_000;

/** The account of the short jobs with which a sponsor tests a machine. It belongs to no user. */
export const PROBE_ACCOUNT = '0'.repeat(16);

export const volunteerNameSchema = z.string().regex(/^[\p{L}\p{N}][\p{L}\p{N} ._-]{0,63}$/u);

const runRef = z.object({ job: entityId, attempt: z.number().int().positive() });
export type VolunteerRunRef = z.output<typeof runRef>;
const runRefs = z.array(runRef).max(4 * VOLUNTEER_SLOTS_MAX);
const refusalResponse = z.object({ refusal: lendingRejectionSchema.optional() });

/** From a volunteer: redeems an invitation. The sponsor may change the name to make it unique. */
export const enrolVolunteerCall = defineCall({
  protocol: 'volunteer',
  name: 'enrol',
  request: z.object({
    secret: z.string().max(128),
    name: volunteerNameSchema,
    /** Volunteers up to 0.6.0 omit it. */
    release: version.optional(),
  }),
  response: z.object({ name: volunteerNameSchema }),
});

const report = z.object({
  release: version,
  /** What its program can do. A volunteer without this list gets no jobs. */
  features: z.array(z.string().max(64)).max(256).optional(),
  /** Random for each start of the program, so that copies of one folder can be told apart. */
  instance: z.string().max(64).optional(),
  /** Why the volunteer takes no new jobs, as a clause: "its owner has paused it". Absent if it takes them. */
  pause: shortTextSchema.optional(),
  /** The cores and memory that its owner allows for all jobs together. */
  slots: z.number().int().min(1).max(VOLUNTEER_SLOTS_MAX),
  memoryMb: z.number().positive(),
  /** Space for further inputs, counting the files that it could drop. */
  roomBytes: z.number().nonnegative(),
  /** Every job that it has accepted and whose result the sponsor has not acknowledged. */
  runs: runRefs,
  /** The runs whose processes are stopped until the owner allows jobs again. The sponsor may start them elsewhere. */
  paused: runRefs.optional(),
  /** All files that it has. Sent in the first report of a connection, and after it has dropped files. */
  files: z.array(z.string().max(128)).max(VOLUNTEER_REPORTED_FILES_MAX).optional(),
  /** Changes when it has installed something or failed to, so that the sponsor asks about rejected tools again. */
  toolsRevision: z.number().int().nonnegative(),
});
export type VolunteerReport = z.output<typeof report>;

export const volunteerStandingSchema = z.enum(['active', 'suspended', 'revoked']);
export type VolunteerStanding = z.output<typeof volunteerStandingSchema>;

const reportResponse = z.object({
  standing: volunteerStandingSchema,
  /** The sponsor's release. */
  release: version.optional(),
  /** Why it gets no jobs, as a clause. */
  reason: shortTextSchema.optional(),
  /** Set while the sponsor drains. It will then stop responding. */
  isDraining: z.boolean().optional(),
  /** The reported runs that are no longer wanted. */
  obsolete: runRefs,
  /** When this changes, the volunteer deletes every user's file that none of its current runs needs. */
  filesRevision: z.number().int().nonnegative(),
  given: z.object({ jobs: z.number().nonnegative(), coreSeconds: z.number().nonnegative() }),
});
export type VolunteerReportResponse = z.output<typeof reportResponse>;

/** From a volunteer: its heartbeat. */
export const reportVolunteerCall = defineCall({
  protocol: 'volunteer',
  name: 'report',
  request: report,
  response: reportResponse,
});

/**
 * From a volunteer: a run's outcome. The sponsor reads the files over `/galaxy/volunteer-files/1`, and sets `isDone`
 * once it has stored them or does not want them. Until then, the volunteer keeps them and repeats the call at once.
 */
export const volunteerResultCall = defineCall({
  protocol: 'volunteer',
  name: 'result',
  request: z.object({
    outcome: logEntrySchemas['job.outcome'],
    /** The volunteer's own folders, which a check ignores wherever they appear in an output. */
    folders: z.array(z.string().startsWith('/').min(4).max(1024)).max(16),
    /** Its host's name, which a check ignores where the node's result has the node's. */
    host: z.string().max(255).optional(),
  }),
  response: z.object({ isDone: z.boolean() }),
});

/** What a job had when it was returned for lack of memory or space. It needs more than that. */
const shortage = z.object({
  memoryMb: z.number().nonnegative().optional(),
  diskBytes: z.number().nonnegative().optional(),
});
export type VolunteerShortage = z.output<typeof shortage>;

/** From a volunteer: it will not finish a job that it accepted. */
export const volunteerGaveUpCall = defineCall({
  protocol: 'volunteer',
  name: 'gave-up',
  request: z.object({ job: entityId, reason: shortTextSchema, shortage: shortage.optional() }),
  response: z.object({}),
});

const jobKind = slotRequestSchema.omit({ files: true, mayUseVolunteers: true });
export type VolunteerJobKind = z.output<typeof jobKind>;

/**
 * From the sponsor: whether the volunteer could run such a job, given a free slot. It names no user's data. A volunteer
 * that lacks the tool, its programs or reference data starts to install them, and rejects with the scope `tool`.
 */
export const probeVolunteerCall = defineCall({
  protocol: 'volunteer',
  name: 'probe',
  request: jobKind,
  response: refusalResponse,
});

const assignment = jobOfferSchema
  .omit({ lease: true, isUnchecked: true, isRemoteOnly: true, mayUseVolunteers: true })
  .required({ resources: true })
  .extend({
    /** The memory that the tool is told of, as at the sponsor, unless the owner allows less. It is no limit. */
    announcedMemoryMb: z.number().nonnegative().optional(),
    /** Sent to a volunteer of another release, which must build the same command and outputs. */
    workDigest: z.string().max(64).optional(),
  });
export type VolunteerAssignment = z.output<typeof assignment>;

/** From the sponsor: a job to run with exactly the given resources. Unless it rejects, the volunteer has fsynced it. */
export const assignVolunteerJobCall = defineCall({
  protocol: 'volunteer',
  name: 'assign',
  request: assignment,
  response: refusalResponse,
});

/** From the sponsor: kills a run. */
export const recallVolunteerJobCall = defineCall({
  protocol: 'volunteer',
  name: 'recall',
  request: runRef,
  response: z.object({}),
});

/** From the sponsor: a part of a running job's console output. `text` is absent if the job is not running. */
export const readVolunteerConsoleCall = defineCall({
  protocol: 'volunteer',
  name: 'console',
  request: z.object({
    job: entityId,
    log: z.enum(['stdout', 'stderr']),
    position: z.number().int().nonnegative(),
    length: z
      .number()
      .int()
      .nonnegative()
      .max(128 * 1024),
  }),
  response: z.object({
    text: z
      .string()
      .max(256 * 1024)
      .optional(),
  }),
});
