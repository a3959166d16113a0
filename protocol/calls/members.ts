/**
 * `/galaxy/members/1`: synchronises the member lists of two peers. See docs/design/protocol/register.md, "The member
 * list".
 */
import { z } from 'zod';
import { defineCall } from '../wire/rpc.js';
import { peerId, sha256HexSchema, signedTokenSchema } from './shapes.js';

export const memberListDigestSchema = z.object({
  /** SHA-256 over all items, hex: equal lists have equal digests. */
  digest: sha256HexSchema,
  members: z.number().int().nonnegative(),
  revocation: z.number().int().nonnegative(),
});

/** Maximum total length of the tokens in one response. */
export const MEMBER_NODE_LIST_PAGE_CHARS_MAX = 512 * 1024;

export const fetchMemberListCall = defineCall({
  protocol: 'members',
  name: 'members',
  request: z.object({
    version: memberListDigestSchema,
    /** Paging cursor: the `next` value of the previous response. */
    after: signedTokenSchema.optional(),
  }),
  response: z.object({
    version: memberListDigestSchema,
    /**
     * Members' credentials and revocations, each verified by its own signature. Empty if both peers' member lists have
     * the same version.
     */
    tokens: z.array(signedTokenSchema).max(10_000),
    next: signedTokenSchema.optional(),
  }),
});

/**
 * Asks a node whether it can reach another member. The node sends a fresh probe, because a cut connection can look
 * open.
 */
export const indirectProbeCall = defineCall({
  protocol: 'members',
  name: 'reach',
  request: z.object({ peer: peerId }),
  response: z.object({ reached: z.boolean() }),
});
