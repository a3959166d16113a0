/** `/galaxy/catalog/1`: which tools and reference data nodes have, and which accounts need. See docs/protocol/catalog.md. */
import { z } from 'zod';
import { FINGERPRINT_BYTES } from '../account/catalog.js';
import { needSchema } from '../account/needs.js';
import { PEERS_MAX } from '../wire/limits.js';
import { defineCall } from '../wire/rpc.js';
import { entityId, peerId } from './shapes.js';

const protocol = 'catalog';

export const CATALOG_ENTRIES_MAX = 90_000;
/** The bound for each list of an account's needs. */
export const ACCOUNT_NEEDS_MAX = 128;
export const NEEDS_PER_CALL_MAX = 256;
export const ACCOUNTS_PER_CALL_MAX = 50;

const fingerprints = (max: number) => z.array(z.string().regex(/^(?:[0-9a-f]{16}){1,2}$/)).max(max);
const needs = fingerprints(NEEDS_PER_CALL_MAX);
const accounts = z.array(entityId).max(ACCOUNTS_PER_CALL_MAX);

const demandReport = z.object({
  account: entityId,
  /** The needs of the account's unfinished jobs and invocations. */
  open: fingerprints(ACCOUNT_NEEDS_MAX),
  /** The needs of one job or step whose inputs are ready. Empty unless the caller lacks something of `open`. */
  next: fingerprints(ACCOUNT_NEEDS_MAX),
  /** The needs of the work that was submitted since the last report. */
  used: fingerprints(ACCOUNT_NEEDS_MAX),
  /** Whether open work has fixed versions or digests that a 0.2.0 node would ignore. */
  isPinned: z.boolean(),
  /** Whether open work reads reference data, for which a 0.2.0 node would take whatever it has under the key. */
  readsReferences: z.boolean(),
});
export type DemandReport = z.output<typeof demandReport>;

export const catalogCalls = {
  /** Replaces the caller's catalog, given in base64. */
  advertise: defineCall({
    protocol,
    name: 'advertise',
    request: z.object({ catalog: z.string().max((CATALOG_ENTRIES_MAX * FINGERPRINT_BYTES * 4) / 3) }),
    response: z.object({}),
  }),
  /** The serving nodes, other than the caller, that have all of `needs`. A node answers for itself only. */
  nodesWith: defineCall({
    protocol,
    name: 'nodes-with',
    request: z.object({ needs }),
    response: z.object({ nodes: z.array(peerId).max(PEERS_MAX) }),
  }),
  /** A home to the node that accepted some work: the digest that replaces that of each need, or null. */
  newerDigests: defineCall({
    protocol,
    name: 'newer-digests',
    request: z.object({ needs: z.array(needSchema).max(NEEDS_PER_CALL_MAX) }),
    response: z.object({ digests: z.array(z.string().max(64).nullable()).max(NEEDS_PER_CALL_MAX) }),
  }),
  /** Reports for accounts that are not at home on the caller are ignored. */
  report: defineCall({
    protocol,
    name: 'report',
    request: z.object({ reports: z.array(demandReport).max(ACCOUNTS_PER_CALL_MAX) }),
    response: z.object({}),
  }),
  /** A user asked the caller for tools that it lacks. `moves`: her preferred node has one, and she can return now. */
  requested: defineCall({
    protocol,
    name: 'requested',
    request: z.object({ account: entityId, needs: fingerprints(ACCOUNT_NEEDS_MAX) }),
    response: z.object({ moves: z.boolean() }),
  }),
  /** Which accounts should leave the caller because it lacks something: `now`, or perhaps `later`. */
  moves: defineCall({
    protocol,
    name: 'moves',
    request: z.object({ accounts }),
    response: z.object({ now: accounts, later: accounts }),
  }),
  /** Which of `needs` no other serving node has. `unknown` counts the serving nodes that advertise no catalog. */
  unique: defineCall({
    protocol,
    name: 'unique',
    request: z.object({ needs }),
    response: z.object({ needs, unknown: z.number().int().nonnegative() }),
  }),
  /** The accounts that no other allowed node can serve as the caller does, with what the best of those nodes lacks. */
  unserved: defineCall({
    protocol,
    name: 'unserved',
    request: z.object({ accounts }),
    response: z.object({
      accounts: z
        .array(z.object({ account: entityId, username: z.string().max(255), needs }))
        .max(ACCOUNTS_PER_CALL_MAX),
    }),
  }),
} as const;
