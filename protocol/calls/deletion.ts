/** `/galaxy/deletion/1`: a holder asks the coordinator which of its blobs nothing refers to any more. See docs/protocol/deletion.md. */
import { z } from 'zod';
import { defineCall } from '../wire/rpc.js';
import { time, words } from './shapes.js';

/** Blobs in one question. */
export const JUDGED_MAX = 1000;
/** So many of those that hold deletions up are named. */
export const NAMED_MAX = 10;

export const mayDeleteCall = defineCall({
  protocol: 'deletion',
  name: 'may-delete',
  request: z.object({
    /** The asking holder's own grace period. */
    graceMs: time,
    /** Since when its oldest run under way has been running. */
    busySince: time.optional(),
    blobs: z.array(z.object({ blob: z.string().max(128), keptAt: time })).max(JUDGED_MAX),
  }),
  response: z.object({
    /** In the order of the blobs. */
    verdicts: z
      .array(
        z.union([
          z.object({ may: z.literal('go') }),
          z.object({ may: z.literal('stay'), because: z.enum(['needed', 'work']) }),
          z.object({ may: z.literal('stay'), because: z.literal('grace'), until: time }),
          /** The first so many of `late` have to report first. */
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
