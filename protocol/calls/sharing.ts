/**
 * `/galaxy/sharing/1`: calls for reading shared items while the owner's home or the coordinator is down. See
 * docs/design/protocol/sharing.md.
 */
import { z } from 'zod';
import { defineCall } from '../wire/rpc.js';
import { ownerPageSchema, ownerSearchFields } from './directory.js';
import { entityId, sha256HexSchema } from './shapes.js';

const protocol = 'sharing';

export const COMPARED_LOGS_PER_CALL_MAX = 500;
export const PEEKS_PER_CALL_MAX = 100;

const ownerQuery = z.discriminatedUnion('of', [
  z.object({ of: z.literal('item'), id: entityId }),
  z.object({ of: z.literal('shared'), with: entityId, ...ownerSearchFields }),
  z.object({ of: z.literal('published'), ...ownerSearchFields }),
  /** The logs of institutions that record an imported Galaxy server. */
  z.object({ of: z.literal('imported'), after: ownerSearchFields.after }),
]);
export type SharedItemOwnerQuery = z.output<typeof ownerQuery>;

const logExtent = z.object({
  /** The last seq of each segment, as the repository has it or the home has announced it. */
  segments: z.record(z.string().max(80), z.number().int().nonnegative()),
  /** False if the home node may have written more entries while the coordinator could not reach it. */
  isComplete: z.boolean(),
});
export type ExpectedAccountLogPositions = z.output<typeof logExtent>;

const peekQuery = z.object({
  /** The id of a blob or of a linked file. */
  file: z.string().max(128),
  extension: z.string().max(255),
  /** For a linked file: datasets that have it, of which the called node must know one. */
  linkedBy: z.array(entityId).max(2).optional(),
});
export type PeekQuery = z.output<typeof peekQuery>;

export const sharedItemFailoverCalls = {
  /** Lists the matching owners according to the called node's logs. The caller verifies each owner's log itself. */
  owners: defineCall({
    protocol,
    name: 'owners',
    request: ownerQuery,
    response: ownerPageSchema,
  }),
  /** Returns those of the accounts that the called node serves, and whose log has the given digest. */
  unchanged: defineCall({
    protocol,
    name: 'unchanged',
    request: z.object({
      logs: z.array(z.object({ account: entityId, digest: sha256HexSchema })).max(COMPARED_LOGS_PER_CALL_MAX),
    }),
    response: z.object({ accounts: z.array(entityId).max(COMPARED_LOGS_PER_CALL_MAX) }),
  }),
  /** Returns each file's first lines, or null. A busy node ends the list early. */
  peeks: defineCall({
    protocol,
    name: 'peeks',
    request: z.object({ files: z.array(peekQuery).max(PEEKS_PER_CALL_MAX) }),
    response: z.object({ peeks: z.array(z.string().max(4096).nullable()).max(PEEKS_PER_CALL_MAX) }),
  }),
  /** Asks the coordinator which entries an up-to-date copy of the account log must contain. */
  extent: defineCall({ protocol, name: 'extent', request: z.object({ account: entityId }), response: logExtent }),
} as const;
