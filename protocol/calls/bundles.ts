/**
 * `/galaxy/bundles/1`, between nodes: lists a node's bundles and offers bundles to it. See
 * docs/design/protocol/bundles.md.
 */
import { z } from 'zod';
import { signedToolOrDataBundleSchema, toolOrDataBundleIdSchema } from '../trust/bundle.js';
import { nodeOrInstitutionNameSchema } from '../trust/credential.js';
import { TOOL_AND_DATA_BUNDLES_PER_MESSAGE } from '../wire/limits.js';
import { defineCall } from '../wire/rpc.js';
import { shortTextSchema } from './shapes.js';

const bundles = z.array(signedToolOrDataBundleSchema).max(TOOL_AND_DATA_BUNDLES_PER_MESSAGE);
const cursor = z.string().max(200);

export const toolAndDataBundleListCall = defineCall({
  protocol: 'bundles',
  name: 'list',
  request: z.object({ institution: nodeOrInstitutionNameSchema.optional(), after: cursor.optional() }),
  response: z.object({ bundles, next: cursor.optional() }),
});

/**
 * How bundles are offered: `preview` changes nothing, `offer` makes a subscriber re-evaluate each, and `poll` repeats
 * an offer.
 */
const offerMode = z.enum(['preview', 'offer', 'poll']);
export type ToolOrDataBundleOfferMode = z.output<typeof offerMode>;

const offerResponse = z.object({
  /** The state of each offered bundle. Bundles that the node neither has nor subscribes to are omitted. */
  bundles: z
    .array(
      z.object({
        id: toolOrDataBundleIdSchema,
        state: z.enum(['held', 'wanted', 'refused']),
        reason: shortTextSchema.optional(),
      }),
    )
    .max(TOOL_AND_DATA_BUNDLES_PER_MESSAGE),
  /** Bytes received so far of the bundle being fetched. A drain waits only while this changes. */
  receivedBytes: z.number().int().nonnegative(),
});
export type ToolOrDataBundleOfferResponse = z.output<typeof offerResponse>;

export const toolOrDataBundleOfferCall = defineCall({
  protocol: 'bundles',
  name: 'offer',
  request: z.object({ bundles, mode: offerMode }),
  response: offerResponse,
});
