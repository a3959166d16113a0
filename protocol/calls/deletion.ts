/**
 * `/galaxy/deletion/1`: a holder asks the coordinator which of its blobs are no longer referenced. See
 * docs/design/protocol/deletion.md.
 */
import { z } from 'zod';
import { defineCall } from '../wire/rpc.js';
import { shortTextSchema, unixMillisSchema } from './shapes.js';

/** Maximum number of blobs in one request. */
export const DELETION_CHECK_BLOBS_MAX = 1000;
/** Maximum number of nodes that a response names as blocking deletion. */
export const BLOB_DELETION_BLOCKERS_LISTED_MAX = 10;

export const checkBlobDeletionCall = defineCall({
  protocol: 'deletion',
  name: 'may-delete',
  request: z.object({
    /** The calling holder's grace period before deletion. */
    graceMs: unixMillisSchema,
    /** Start time of the caller's oldest running job. */
    busySince: unixMillisSchema.optional(),
    /**
     * Present if an operator wants to delete purged blobs early. The verdicts then ignore the grace period, and the
     * response has `uses`.
     */
    early: z.object({ wantsReports: z.boolean() }).optional(),
    blobs: z.array(z.object({ blob: z.string().max(128), keptAt: unixMillisSchema })).max(DELETION_CHECK_BLOBS_MAX),
  }),
  response: z.object({
    /** One decision per blob, in request order. */
    verdicts: z
      .array(
        z.union([
          z.object({ may: z.literal('go') }),
          z.object({ may: z.literal('stay'), because: z.enum(['needed', 'work']) }),
          z.object({ may: z.literal('stay'), because: z.literal('grace'), until: unixMillisSchema }),
          /**
           * The blob cannot be deleted until certain nodes have reported their writes: the first `of` names in the
           * response's `late` list.
           */
          z.object({
            may: z.literal('stay'),
            because: z.literal('reports'),
            of: z.number().int().min(1).max(BLOB_DELETION_BLOCKERS_LISTED_MAX),
          }),
        ]),
      )
      .max(DELETION_CHECK_BLOBS_MAX),
    late: z.array(shortTextSchema).max(BLOB_DELETION_BLOCKERS_LISTED_MAX),
    /** For each blob, when its last reference ended, and the last purge of a dataset that had it. */
    uses: z
      .array(
        z.object({
          endedAt: unixMillisSchema.optional(),
          purge: z.object({ dataset: shortTextSchema, at: unixMillisSchema }).optional(),
        }),
      )
      .max(DELETION_CHECK_BLOBS_MAX)
      .optional(),
  }),
});

/** Asks which blobs are only intermediates, and which of those may go. Sent only once the release gate is open. */
export const checkIntermediateDeletionCall = defineCall({
  protocol: 'deletion',
  name: 'may-delete-intermediates',
  request: z.object({
    graceMs: unixMillisSchema,
    busySince: unixMillisSchema.optional(),
    /** Each blob with what the caller's logs say about it. See `IntermediateFileFacts`. */
    blobs: z
      .array(
        z.object({
          blob: z.string().max(128),
          keptAt: unixMillisSchema,
          endedAt: unixMillisSchema.optional(),
          isInUse: z.boolean(),
          purgedAt: unixMillisSchema.optional(),
        }),
      )
      .max(DELETION_CHECK_BLOBS_MAX),
  }),
  response: z.object({
    /** One verdict per blob, in request order. */
    verdicts: z
      .array(
        z.union([
          z.object({ is: z.enum(['ordinary', 'unknown', 'unconfirmed', 'in-use', 'free']) }),
          z.object({ is: z.literal('waiting'), until: unixMillisSchema }),
        ]),
      )
      .max(DELETION_CHECK_BLOBS_MAX),
  }),
});
