/**
 * `/galaxy/placement/1`: placement rules, and erasing the outside copies of local-only accounts. See
 * docs/design/protocol/placement.md.
 */
import { z } from 'zod';
import { defineErrors } from '../runtime/errors.js';
import { SIGNED_TOKEN_CHARS_MAX } from '../trust/signed.js';
import { defineCall } from '../wire/rpc.js';
import { entityId, peerId, sha256HexSchema } from './shapes.js';

export const dataPlacementErrors = defineErrors('placement', {
  forbidden: {
    kind: 'forbidden',
    say: 'Placement rules do not allow this: {reason}.',
    mend: "Use a node that the rules allow, or ask an administrator of the owner's institution.",
  },
  'not-proxied': {
    kind: 'forbidden',
    say: 'This account is local-only, so its requests may not pass through a server outside its institution.',
    mend: "Use the node's own address, which its administrator can tell you.",
  },
  'user-not-proxied': {
    kind: 'forbidden',
    say: "This user's keys and settings may not pass through the server that proxies your request; nothing was changed.",
    mend: "Use the node's own address.",
  },
  'not-own-user': {
    kind: 'forbidden',
    say: "{login} registered at another institution, and only that institution decides where this user's data may be stored; nothing was changed.",
    mend: 'Ask an administrator of that institution.',
  },
  'not-registered': {
    kind: 'conflict',
    say: 'An account can become local-only only after this node has registered with the coordinator; nothing was changed.',
    mend: 'Try again once `galaxy-node status` shows that this node is registered.',
  },
  'not-arrived': {
    kind: 'unavailable',
    say: 'The account must move to this node first, and has not arrived yet; its rule was not changed.',
    mend: 'Try again in a minute.',
  },
  'not-yet': {
    kind: 'unavailable',
    say: 'The copies cannot be erased yet: {reason}.',
    mend: 'The erasure is retried automatically.',
  },
  'too-many-rules': {
    kind: 'too-large',
    say: 'The placement rules of the network exceed 64 MiB; no rule was added.',
    mend: 'Ask the network operator to find out which member is issuing so many rules.',
  },
});

const protocol = 'placement';
export const DATA_PLACEMENT_RULES_PAGE_MAX = 500;
export const DATA_PLACEMENT_BLOBS_PAGE_MAX = 500;
/** Maximum number of owning accounts, each with different placement rules, that are listed for one blob. */
export const OWNERS_PER_BLOB_MAX = 16;

const blobs = z.array(z.string().regex(/^bafkr4i[a-z2-7]{52}$/)).max(DATA_PLACEMENT_BLOBS_PAGE_MAX);
const count = z.number().int().nonnegative();
const owner = z.object({ account: entityId, origin: peerId.optional() });
export type BlobOwnerAccount = z.output<typeof owner>;
export type LocalOnlyBlobNeeds = z.output<typeof dataPlacementCalls.needs.response>;

export const dataPlacementCalls = {
  /**
   * Sends signed placement rules for the peer to store. The response has a digest of all rules that the peer then
   * holds.
   */
  rules: defineCall({
    protocol,
    name: 'rules',
    request: z.object({ tokens: z.array(z.string().max(SIGNED_TOKEN_CHARS_MAX)).max(DATA_PLACEMENT_RULES_PAGE_MAX) }),
    response: z.object({ digest: sha256HexSchema }),
  }),
  /** Lists the accounts that reference each blob. Only the repository serves this call. */
  owners: defineCall({
    protocol,
    name: 'owners',
    request: z.object({ blobs }),
    response: z.object({ owners: z.array(z.array(owner).max(OWNERS_PER_BLOB_MAX)).max(DATA_PLACEMENT_BLOBS_PAGE_MAX) }),
  }),
  /**
   * Asks a node which of the blobs its institution's local-only accounts need: it lacks the `awaited` ones, and stores
   * the `held` ones. Only the coordinator gets `held`, and asks before it lets any holder delete the blobs.
   */
  needs: defineCall({
    protocol,
    name: 'needs',
    request: z.object({ blobs }),
    response: z.object({ awaited: blobs, held: blobs }),
  }),
  /** Erases files of a local-only account. `shared` counts those that stay because another account has them too. */
  evictFiles: defineCall({
    protocol,
    name: 'evictFiles',
    request: z.object({ account: entityId, blobs }),
    response: z.object({ shared: count }),
  }),
  /**
   * Erases a local-only account's log, if the caller's `vector` covers it.
   * @throws `placement/forbidden`, `placement/not-yet` (as does `evictFiles`)
   */
  evictLog: defineCall({
    protocol,
    name: 'evictLog',
    request: z.object({ account: entityId, vector: z.record(z.string().max(80), count) }),
    response: z.object({}),
  }),
} as const;
