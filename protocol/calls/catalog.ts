/**
 * `/galaxy/catalog/1`: the tools and reference data that nodes have and that accounts require. See
 * docs/design/protocol/catalog.md.
 */
import { z } from 'zod';
import { ADVERTISED_TOOL_HASH_BYTES } from '../account/catalog.js';
import { toolOrDataRequirementSchema } from '../account/needs.js';
import { TRACKED_PEERS_MAX } from '../wire/limits.js';
import { defineCall } from '../wire/rpc.js';
import { entityId, peerId } from './shapes.js';

const protocol = 'catalog';

export const TOOLS_AND_REFERENCE_DATA_PER_NODE_MAX = 90_000;
/** Maximum length of each list of an account's required tools and reference data. */
export const ACCOUNT_TOOL_AND_DATA_NEEDS_MAX = 128;
export const TOOLS_AND_REFERENCES_PER_RPC_MAX = 256;
export const TOOL_NEEDS_ACCOUNTS_PER_RPC_MAX = 50;

const fingerprints = (max: number) => z.array(z.string().regex(/^(?:[0-9a-f]{16}){1,2}$/)).max(max);
const needs = fingerprints(TOOLS_AND_REFERENCES_PER_RPC_MAX);
const accounts = z.array(entityId).max(TOOL_NEEDS_ACCOUNTS_PER_RPC_MAX);

const demandReport = z.object({
  account: entityId,
  /** Requirements of the account's unfinished jobs and workflow invocations. */
  open: fingerprints(ACCOUNT_TOOL_AND_DATA_NEEDS_MAX),
  /**
   * The tools and reference data required by one job or step that is ready to run. Empty unless the calling node lacks
   * a requirement of the account's unfinished work.
   */
  next: fingerprints(ACCOUNT_TOOL_AND_DATA_NEEDS_MAX),
  /** Requirements of the work submitted since the last report. */
  used: fingerprints(ACCOUNT_TOOL_AND_DATA_NEEDS_MAX),
  /** Whether unfinished work has pinned tool versions or digests. */
  isPinned: z.boolean(),
  /** Whether unfinished work reads reference data. */
  readsReferences: z.boolean(),
});
export type AccountToolAndDataNeedsReport = z.output<typeof demandReport>;

export const ADMITTING_INSTITUTIONS_MAX = 10;

export const toolAndReferenceCatalogCalls = {
  /** Replaces the caller's catalog, given in base64. */
  advertise: defineCall({
    protocol,
    name: 'advertise',
    request: z.object({
      catalog: z.string().max((TOOLS_AND_REFERENCE_DATA_PER_NODE_MAX * ADVERTISED_TOOL_HASH_BYTES * 4) / 3),
    }),
    response: z.object({}),
  }),
  /** Lists the other serving nodes that meet all of `needs`. When sent to a node, it reports only on itself. */
  nodesWith: defineCall({
    protocol,
    name: 'nodes-with',
    request: z.object({ needs }),
    response: z.object({ nodes: z.array(peerId).max(TRACKED_PEERS_MAX) }),
  }),
  /**
   * Asks the node at which a job or workflow was submitted whether the digests that it pinned for tools or reference
   * data have been replaced. Returns each new digest, or null.
   */
  newerDigests: defineCall({
    protocol,
    name: 'newer-digests',
    request: z.object({ needs: z.array(toolOrDataRequirementSchema).max(TOOLS_AND_REFERENCES_PER_RPC_MAX) }),
    response: z.object({ digests: z.array(z.string().max(64).nullable()).max(TOOLS_AND_REFERENCES_PER_RPC_MAX) }),
  }),
  /** Reports accounts' requirements to the coordinator. Accounts whose home is not the caller are ignored. */
  report: defineCall({
    protocol,
    name: 'report',
    request: z.object({ reports: z.array(demandReport).max(TOOL_NEEDS_ACCOUNTS_PER_RPC_MAX) }),
    response: z.object({}),
  }),
  /**
   * Reports that a user requested tools that the calling node lacks. `moves` is true if the account can now return to
   * its preferred node, which has one of them.
   */
  requested: defineCall({
    protocol,
    name: 'requested',
    request: z.object({ account: entityId, needs: fingerprints(ACCOUNT_TOOL_AND_DATA_NEEDS_MAX) }),
    response: z.object({ moves: z.boolean() }),
  }),
  /**
   * Returns the accounts that should move because the caller lacks a requirement: `now`, or possibly `later`. `queued`
   * names those whose jobs wait for a slot, which also move if their preferred node has idle volunteers.
   */
  moves: defineCall({
    protocol,
    name: 'moves',
    request: z.object({ accounts, queued: accounts.optional() }),
    response: z.object({ now: accounts, later: accounts }),
  }),
  /**
   * Returns the account's preferred node, and a node that is clearly nearer to the user's IP address, if there is one.
   * `needs` are the requirements of the account's open and recent work that only that node lacks.
   */
  nearer: defineCall({
    protocol,
    name: 'nearer',
    request: z.object({ account: entityId, address: z.string().max(64) }),
    response: z.object({
      preferred: peerId.optional(),
      nearer: z.object({ node: peerId, km: z.number(), homeKm: z.number(), needs }).optional(),
    }),
  }),
  /** Lists other institutions that admit an address at this domain, those that name it first. */
  admitting: defineCall({
    protocol,
    name: 'admitting',
    request: z.object({ domain: z.string().max(255) }),
    response: z.object({
      institutions: z.array(z.object({ name: z.string().max(255), node: peerId })).max(ADMITTING_INSTITUTIONS_MAX),
    }),
  }),
  /** Returns the members' free slots as of their last heartbeats, which broadcasts do not keep current. */
  freeSlots: defineCall({
    protocol,
    name: 'free-slots',
    request: z.object({}),
    response: z.object({
      nodes: z.array(z.object({ node: peerId, free: z.number().int().nonnegative() })).max(TRACKED_PEERS_MAX),
    }),
  }),
  /** Which of `needs` no other serving node has. `unknown` counts the serving nodes that advertise no catalog. */
  unique: defineCall({
    protocol,
    name: 'unique',
    request: z.object({ needs }),
    response: z.object({ needs, unknown: z.number().int().nonnegative() }),
  }),
  /**
   * Lists the accounts that would lose tools or reference data if the caller left, with what the best other node lacks.
   */
  unserved: defineCall({
    protocol,
    name: 'unserved',
    request: z.object({ accounts }),
    response: z.object({
      accounts: z
        .array(z.object({ account: entityId, username: z.string().max(255), needs }))
        .max(TOOL_NEEDS_ACCOUNTS_PER_RPC_MAX),
    }),
  }),
} as const;
