/** `/galaxy/sharing/1`: what a reader's node asks while an owner's home or the coordinator is down. See docs/protocol/sharing.md. */
import { z } from 'zod';
import { defineCall } from '../wire/rpc.js';
import { OWNERS_MAX } from './directory.js';
import { entityId } from './shapes.js';

const protocol = 'sharing';

const ownerQuestion = z.discriminatedUnion('of', [
  z.object({ of: z.literal('item'), id: entityId }),
  z.object({ of: z.literal('shared'), with: entityId }),
  z.object({ of: z.literal('published') }),
]);
export type OwnerQuestion = z.output<typeof ownerQuestion>;

const logExtent = z.object({
  /** The last seq of each segment, as the repository has it or the home has announced it. */
  segments: z.record(z.string().max(80), z.number().int().nonnegative()),
  /** False if the home may have written more while the coordinator did not hear it. */
  isComplete: z.boolean(),
});
export type LogExtent = z.output<typeof logExtent>;

export const sharingCalls = {
  /** A node answers from the logs that it has. The caller checks each owner's log itself. */
  owners: defineCall({
    protocol,
    name: 'owners',
    request: ownerQuestion,
    response: z.object({ owners: z.array(entityId).max(OWNERS_MAX) }),
  }),
  /** The coordinator says how far a current copy of the account's log reaches. */
  extent: defineCall({ protocol, name: 'extent', request: z.object({ account: entityId }), response: logExtent }),
} as const;
