/**
 * `/galaxy/lending/1`, between nodes: a job's home node borrows a free job slot from another node. The outcome is
 * returned in the usual way (outcome.ts). All calls are idempotent. See docs/design/protocol/lending.md.
 */

import { z } from 'zod';
import { datasetContentSchema } from '../account/content.js';
import { logEntrySchemas } from '../account/entries.js';
import { jsonObject } from '../account/kind.js';
import { collectionElementSchema } from '../account/kinds/collection.js';
import { SITE_DATATYPES_MAX, siteDatatypeSchema } from '../account/kinds/site-datatypes.js';
import { requiredDataTableRowsSchema, toolCodeDigestSchema } from '../account/needs.js';
import { defineCall } from '../wire/rpc.js';
import { entityId, shortTextSchema, signedTokenSchema } from './shapes.js';

/** Maximum number of datasets, collections or files of a job sent to a lender. Larger jobs run on their home node. */
export const DATA_ITEMS_PER_LENT_JOB_MAX = 100_000;
/** Maximum JSON size of the records of a job sent to a lender. */
export const LENT_JOB_ACCOUNT_DATA_BYTES_MAX = 32 * 2 ** 20;
/** Maximum number of files in a query for a slot. It names the largest of a job that has more. */
export const SLOT_REQUEST_FILES_MAX = 1000;

const datasetFields = logEntrySchemas['dataset.created'].pick({
  id: true,
  history: true,
  hid: true,
  uuid: true,
  createdAt: true,
  name: true,
  extension: true,
  genomeBuild: true,
  tags: true,
} as const);
const collectionFields = logEntrySchemas['collection.created'].pick({
  id: true,
  history: true,
  hid: true,
  createdAt: true,
  name: true,
  collectionType: true,
  tags: true,
  parent: true,
  sheet: true,
} as const);

/** A datatype extension. Restricted to safe characters, because templates insert it into commands unescaped. */
const extension = z.string().regex(/^[\w.+-]{0,255}$/);

/** The versions with which the home node runs a tool in place of the pinned ones. The lender must use the same. */
const otherVersions = z
  .array(z.object({ name: z.string().max(255), found: z.string().max(255) }))
  .max(100)
  .optional();

/** The only account data that a lender receives. Inputs include their current content; outputs have none. */
export const lentJobAccountDataSchema = z.object({
  job: logEntrySchemas['job.submitted'].omit({
    copiedFrom: true,
    standIn: true,
    useCached: true,
    galaxyVersion: true,
    invocation: true,
    replaces: true,
    repeats: true,
  }),
  /** The job's owner. Absent for an anonymous user. */
  user: z.object({ email: z.string().max(255), username: z.string().max(255) }).optional(),
  datasets: z
    .array(
      datasetFields.extend({
        extension,
        metadata: jsonObject,
        /** The converter job that produced this dataset from an input. */
        conversion: entityId.optional(),
        content: datasetContentSchema
          .omit({ linked: true, deferred: true, origin: true })
          .extend({ extension })
          .optional(),
      }),
    )
    .max(DATA_ITEMS_PER_LENT_JOB_MAX),
  collections: z
    .array(collectionFields.extend({ elements: z.array(collectionElementSchema).max(DATA_ITEMS_PER_LENT_JOB_MAX) }))
    .max(DATA_ITEMS_PER_LENT_JOB_MAX),
  /** The sites' own datatypes that the job may use. */
  datatypes: z.array(siteDatatypeSchema).max(SITE_DATATYPES_MAX).optional(),
  otherVersions,
});
export type LentJobAccountData = z.output<typeof lentJobAccountDataSchema>;

/**
 * A lender's rejection and its scope: `busy` (retry shortly), `tool` (all jobs of this tool), `job` (this job) or
 * `node` (all the caller's jobs).
 */
export const lendingRejectionSchema = z.object({
  of: z.enum(['busy', 'tool', 'job', 'node']),
  reason: shortTextSchema,
  /** Set if the job's own records are the cause, so that every lender would reject it. */
  isFinal: z.boolean().optional(),
});
export type LendingRejection = z.output<typeof lendingRejectionSchema>;

/** What the home node's routing rules give a job. Null means no limit. */
export const jobResourcesSchema = z.object({
  cores: z.number().positive().max(100_000),
  /** Whether `cores` is only a number of threads, which a smaller machine may run on fewer. */
  mayShareCores: z.boolean().optional(),
  memoryMb: z.number().positive().nullable(),
  gpus: z.number().nonnegative().max(10_000),
  walltimeMs: z.number().positive().nullable(),
  outputBytesMax: z.number().nonnegative().nullable(),
});
export type JobResources = z.output<typeof jobResourcesSchema>;

/** Returns the cores that a job takes on a machine of this size. */
export function getOccupiedCores({ cores, mayShareCores }: JobResources, machineCores: number): number {
  return mayShareCores ? Math.min(Math.ceil(cores), machineCores) : Math.ceil(cores);
}

/** Identifies the release and the tool's files. */
const toolDigest = z.string().max(64).optional();

/** Set if the rules of the job's owners allow the callee's volunteers to run it. */
const mayUseVolunteers = z.boolean().optional();

export const slotRequestSchema = z.object({
  tool: z.string().max(255),
  toolVersion: z.string().max(255),
  toolDigest,
  toolCode: toolCodeDigestSchema.optional(),
  otherVersions,
  references: requiredDataTableRowsSchema.optional(),
  resources: jobResourcesSchema.optional(),
  mayUseVolunteers,
  needsDatatypes: z.boolean().optional(),
  files: z
    .array(z.object({ blob: z.string().max(128), size: z.number().int().nonnegative() }))
    .max(SLOT_REQUEST_FILES_MAX),
});
export type JobSlotAvailabilityRequest = z.output<typeof slotRequestSchema>;

const slotResponse = z.union([
  z.object({ refusal: lendingRejectionSchema }),
  z.object({
    lackingBytes: z.number().nonnegative(),
    toolDigest,
    /** Confirms that the lender accepts a job only with its `resources`. */
    hasResources: z.boolean().optional(),
    /** Confirms that the lender reads the `datatypes` of a job that `needsDatatypes`. */
    readsDatatypes: z.boolean().optional(),
    /** Confirms that the lender runs only pinned programs or `otherVersions`, and detects those that fail. */
    checksPrograms: z.boolean().optional(),
    /** The expected wait in the queue of the lender's cluster. Absent if the job would start at once. */
    waitMs: z.number().nonnegative().optional(),
  }),
]);
export type JobSlotAvailabilityResponse = z.output<typeof slotResponse>;

/** Asks a peer, without commitment, whether it would accept such a job now and how many input bytes it lacks. */
export const queryJobSlotAvailabilityCall = defineCall({
  protocol: 'lending',
  name: 'slot',
  request: slotRequestSchema,
  response: slotResponse,
});

const attemptRef = z.object({ account: entityId, job: entityId, attempt: z.number().int().positive() });
export type LentJobAttemptRef = z.output<typeof attemptRef>;

export const jobOfferSchema = z.object({
  account: entityId,
  /** The lease that proves that the caller is the account's home, and in which epoch. */
  lease: signedTokenSchema,
  attempt: z.number().int().positive(),
  records: lentJobAccountDataSchema,
  /**
   * Set if the home node lacks the job's tool or reference data, and so could not check that the records sent to the
   * lender suffice to render the same command line.
   */
  isUnchecked: z.boolean().optional(),
  toolDigest,
  resources: jobResourcesSchema.optional(),
  mayUseVolunteers,
  /** Set if the job never runs at its home. The lender then reports every failure as an outcome, and not as a return. */
  isRemoteOnly: z.boolean().optional(),
});
export type JobOfferToLender = z.output<typeof jobOfferSchema>;

/** Asks a peer to run a job. Unless it rejects the job, the peer has fsynced it before responding. */
export const offerJobCall = defineCall({
  protocol: 'lending',
  name: 'offer',
  request: jobOfferSchema,
  response: z.object({ refusal: lendingRejectionSchema.optional() }),
});

/** Tells the lender to cancel a job attempt. */
export const cancelLentJobCall = defineCall({
  protocol: 'lending',
  name: 'recall',
  request: attemptRef,
  response: z.object({}),
});

export const LENT_JOB_CONSOLE_CHARS_MAX = 128 * 1024;

const consoleRequest = attemptRef.extend({
  log: z.enum(['stdout', 'stderr']),
  /** The range, in UTF-16 code units. */
  position: z.number().int().nonnegative(),
  length: z.number().int().nonnegative().max(LENT_JOB_CONSOLE_CHARS_MAX),
});
export type LentJobConsoleRequest = z.output<typeof consoleRequest>;

/**
 * Asks the lender for a part of a running job's console output. `text` is absent if the attempt is not running there,
 * or if the caller is neither the account's home nor the node that offered the job.
 */
export const readLentJobConsoleCall = defineCall({
  protocol: 'lending',
  name: 'console',
  request: consoleRequest,
  response: z.object({ text: z.string().max(LENT_JOB_CONSOLE_CHARS_MAX).optional() }),
});

const renewalResponse = z.object({
  isOver: z.boolean(),
  /** The owners' current consent, if asked for. Absent if the callee does not know it. */
  mayUseVolunteers: z.boolean().optional(),
});
export type LentJobRenewal = z.output<typeof renewalResponse>;

/** Sent by the lender to ask the home node whether this attempt's outcome is still wanted. */
export const askHomeIfJobStillWantedCall = defineCall({
  protocol: 'lending',
  name: 'renew',
  request: attemptRef.extend({ isForVolunteer: z.boolean().optional() }),
  response: renewalResponse,
});
