/**
 * `/galaxy/deletion/1`: a holder asks the coordinator which of its blobs are no longer referenced. See
 * docs/protocol/deletion.md.
 */
import { z } from 'zod';
import { defineCall } from '../wire/rpc.js';
import { time, words } from './shapes.js';

/** Maximum number of blobs in one request. */
export const JUDGED_MAX = 1000;
/** Maximum number of nodes that a response names as blocking deletion. */
export const NAMED_MAX = 10;

export const mayDeleteCall = defineCall({
  protocol: 'deletion',
  name: 'may-delete',
  request: z.object({
    /** The calling holder's grace period before deletion. */
    graceMs: time,
    /** Start time of the caller's oldest running job. */
    busySince: time.optional(),
    blobs: z.array(z.object({ blob: z.string().max(128), keptAt: time })).max(JUDGED_MAX),
  }),
  response: z.object({
    /** One decision per blob, in request order. */
    verdicts: z
      .array(
        z.union([
          z.object({ may: z.literal('go') }),
          z.object({ may: z.literal('stay'), because: z.enum(['needed', 'work']) }),
          z.object({ may: z.literal('stay'), because: z.literal('grace'), until: time }),
          /** The blob must stay until the first `of` nodes in `late` have reported. */
          z.object({
            may: z.literal('stay'),
            because: z.literal('reports'),
            of: z.number().int().min(1).max(NAMED_MAX),
          }),
        ]),
      )
      .max(JUDGED_MAX),
    late: z.array(words).max(NAMED_MAX),
  }),
});
