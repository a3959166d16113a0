/**
 * `/galaxy/handover/1`: the calls with which a node leaves. It announces the drain, has its accounts moved, stops
 * writing, sends its sorted inventory in pages, has it verified and requests the receipt. Verification can take hours,
 * so the coordinator runs it in the background and the node polls. All calls are idempotent. See
 * docs/design/protocol/handover.md.
 */

import { z } from 'zod';
import { defineCall } from '../wire/rpc.js';
import { entityId, peerId, sha256HexSchema, shortTextSchema, signedTokenSchema, unixMillisSchema } from './shapes.js';
import { stopReportSchema } from './stop-report.js';
// Registers the error definitions, so that callers can rebuild remote errors from their codes.
import './handover-errors.js';

const protocol = 'handover';

/** Maximum length of a temporary absence. For longer, a node must be drained so that its data is copied elsewhere. */
export const NODE_ABSENCE_MS_MAX = 24 * 3600 * 1000;

/**
 * Time that a node has to hand over its accounts after announcing a temporary absence. The coordinator keeps routing to
 * it meanwhile.
 */
export const ABSENCE_ACCOUNT_HANDOVER_TIMEOUT_MS = 30_000;

export const DRAIN_INVENTORY_PAGE_ITEMS_MAX = 5000;
/** Maximum number of items in an inventory. A node with more cannot be drained. */
export const DRAIN_INVENTORY_ITEMS_MAX = 200_000_000;
export const DRAIN_INVENTORY_PAGES_MAX = 100_000;
/** Maximum number of under-replicated items listed when a comparison has finished. */
export const DRAIN_RESULT_AT_RISK_ITEMS_MAX = 1000;
/** Maximum number of under-replicated items reported while the coordinator still checks a drain's inventory. */
export const DRAIN_PROGRESS_AT_RISK_ITEMS_MAX = 100;
export const DRAIN_INVENTORY_ITEM_KINDS = ['account', 'blob'] as const;

export const drainInventoryItemSchema = z.object({
  /** The item's kind. Inventories list accounts before blobs, each ordered by id without duplicates. */
  kind: z.enum(DRAIN_INVENTORY_ITEM_KINDS),
  id: z.string().regex(/^[0-9A-Za-z-]{1,128}$/),
  /** A blob's size; 0 for an account. */
  bytes: z.number().int().nonnegative(),
  /** For an account, the version vector of all entries that the node accepted: segment key → last seq. */
  vector: z.record(z.string().max(80), z.number().int().nonnegative()).optional(),
  /** Segment key → the start of the chain hash at that seq. It is not part of the Merkle root. */
  hashes: z.record(z.string().max(80), z.string().max(64)).optional(),
  /** The institution that a local-only item must not leave. One copy at another of its nodes is required. */
  localTo: z.string().max(200).optional(),
});
export type DrainInventoryItem = z.output<typeof drainInventoryItemSchema>;

export const underReplicatedItemSchema = z.object({
  kind: z.enum(DRAIN_INVENTORY_ITEM_KINDS),
  id: z.string().max(128),
  reason: shortTextSchema,
});

/** The kinds of leftovers whose loss the node's operator has accepted, each with the number of its items. */
export const acceptedLeftoversSchema = z
  .array(z.object({ name: z.string().regex(/^[a-z-]{1,40}$/), count: z.number().int().nonnegative() }))
  .max(64);
export type AcceptedLeftoverCount = z.output<typeof acceptedLeftoversSchema>[number];

const amount = z.object({ objects: z.number().int().nonnegative(), bytes: z.number().int().nonnegative() });

/** An account's new home node. */
const newHome = z.object({
  home: peerId,
  name: shortTextSchema,
  epoch: z.number().int().nonnegative(),
  /** The new home's public URL, or null if browsers cannot reach it directly. */
  url: z.string().max(512).nullable(),
  reasons: z.array(z.string().max(500)).max(64),
});

/** Maximum number of accounts in one failback query. */
export const FAILBACK_ACCOUNTS_PER_CALL_MAX = 200;

/** Length from which a log is copied to the next home before the account moves. Fetching it takes about a second. */
export const LONG_ACCOUNT_LOG_ENTRIES_MIN = 5000;

/**
 * Asks an account's next home to fetch its log from the holders for up to 30 s. Only the coordinator may call it.
 * @throws `handover/no-copy`
 */
export const copyAccountLogCall = defineCall({
  protocol,
  name: 'copy-log',
  request: z.object({ account: entityId, home: peerId }),
  response: z.object({
    /** The number of entries that the node gained. */
    fetched: z.number().int().nonnegative(),
    /** Whether the node has every entry that the holders announced. */
    isWhole: z.boolean(),
  }),
});

export const nodeDrainCalls = {
  /** Announces a drain. From then on the caller gets no new users and does not count as a holder. */
  announce: defineCall({
    protocol,
    name: 'announce',
    request: z.object({
      /** A lower number of required copies, set by the operator's `--accept-copies`. */
      acceptCopies: z.number().int().min(1).max(10).optional(),
    }),
    response: z.object({
      copies: z.number().int().positive(),
      /** Number of serving failure domains other than the caller's. */
      domains: z.number().int().nonnegative(),
      accounts: z.number().int().nonnegative(),
    }),
  }),
  /** Dry run of a drain announcement: returns the required number of copies and the available failure domains. */
  terms: defineCall({
    protocol,
    name: 'terms',
    request: z.object({}),
    response: z.object({
      copies: z.number().int().positive(),
      domains: z.number().int().nonnegative(),
      itemsMax: z.number().int().positive().optional(),
    }),
  }),
  /**
   * Announces a temporary absence. The caller gets no users and may hand over its accounts with `rehome`. Its copies
   * still count as replicas, except when another node's drain is verified.
   */
  away: defineCall({
    protocol,
    name: 'away',
    request: z.object({ forMs: z.number().int().positive().max(NODE_ABSENCE_MS_MAX) }),
    response: z.object({ until: unixMillisSchema }),
  }),
  /** Reports that the caller's process ends in order, and what exists only on its disk. */
  stopped: defineCall({
    protocol,
    name: 'stopped',
    request: z.object({ boot: z.number().int().positive(), waiting: stopReportSchema }),
    response: z.object({}),
  }),
  /**
   * Has the likely next home copy the log of an account that the caller still serves. Repeat it until `isReady`.
   * @throws `handover/not-draining`, `handover/no-new-home`
   */
  prepare: defineCall({
    protocol,
    name: 'prepare',
    request: z.object({ account: entityId }),
    response: z.object({ isReady: z.boolean() }),
  }),
  /**
   * Assigns a new home node to an account whose log the caller has closed for writing and replicated.
   * @throws `handover/no-new-home`, `directory/not-home`
   */
  rehome: defineCall({
    protocol,
    name: 'rehome',
    request: z.object({ account: entityId }),
    response: newHome,
  }),
  /** Returns which of the caller's idle accounts may fail back to their preferred node. */
  mayGoHome: defineCall({
    protocol,
    name: 'mayGoHome',
    request: z.object({ accounts: z.array(entityId).max(FAILBACK_ACCOUNTS_PER_CALL_MAX) }),
    response: z.object({ accounts: z.array(entityId).max(FAILBACK_ACCOUNTS_PER_CALL_MAX) }),
  }),
  /**
   * Moves an account back to its preferred node, after the caller has closed its log for writing. No drain is required.
   * @throws `handover/stays`, `directory/not-home`
   */
  goHome: defineCall({
    protocol,
    name: 'goHome',
    request: z.object({ account: entityId }),
    response: newHome,
  }),
  /**
   * Sends one inventory page. Page 0 starts a new inventory.
   * @throws `handover/inventory-order`
   */
  inventory: defineCall({
    protocol,
    name: 'inventory',
    request: z.object({
      page: z.number().int().nonnegative(),
      items: z.array(drainInventoryItemSchema).max(DRAIN_INVENTORY_PAGE_ITEMS_MAX),
      last: z.boolean(),
    }),
    response: z.object({ items: z.number().int().nonnegative() }),
  }),
  /**
   * Starts verifying the inventory and returns the progress; poll it until it finishes. Under-replicated items are
   * listed, not treated as an error.
   * @throws `handover/inventory-order`, `handover/accounts-left`
   */
  compare: defineCall({
    protocol,
    name: 'compare',
    request: z.object({
      /** The Merkle root that the draining node computed over the inventory that it sent. */
      root: sha256HexSchema,
      /** The comparison round. Increase it to recheck the items that lacked copies. */
      round: z.number().int().positive(),
    }),
    response: z.object({
      state: z.enum(['comparing', 'safe', 'unsafe']),
      checked: amount,
      total: amount,
      /** The under-replicated items found so far. */
      missing: amount.extend({ first: z.array(underReplicatedItemSchema).max(DRAIN_RESULT_AT_RISK_ITEMS_MAX) }),
    }),
  }),
  /**
   * Requests the drain receipt, the signed proof that the caller's data is stored elsewhere. All items must have been
   * verified, and their holders must still be serving.
   * @throws `handover/not-compared`
   */
  receipt: defineCall({
    protocol,
    name: 'receipt',
    // Nodes before 0.7.0 do not look for leftovers, and omit `accepted`.
    request: z.object({ root: sha256HexSchema, accepted: acceptedLeftoversSchema.optional() }),
    response: z.object({ receipt: z.string().max(65_536) }),
  }),
  /** Cancels the drain, provided that no receipt has been issued. */
  cancel: defineCall({ protocol, name: 'cancel', request: z.object({}), response: z.object({}) }),
} as const;

export const DRAIN_RECEIPT_TOKEN_KIND = 'receipt';
/** The name that a node gives its receipt's file when it starts again. */
export const OUTDATED_DRAIN_RECEIPT_FILE = 'receipt-no-longer-valid.txt';
export { signedTokenSchema as receiptToken };

export type DrainTerms = z.output<typeof nodeDrainCalls.terms.response>;
export type DrainInventoryComparisonResponse = z.output<typeof nodeDrainCalls.compare.response>;

/**
 * Serialises an item as a leaf of the inventory's Merkle tree (protocol/blobs/inventory.ts). Lines sort like their
 * items, because no id character sorts before the space.
 */
export function toInventoryMerkleLeaf({ kind, id, bytes, vector }: DrainInventoryItem): string {
  const segments = Object.entries(vector ?? {})
    .sort(([a], [b]) => (a < b ? -1 : 1))
    .map(([segment, seq]) => ` ${segment}=${seq}`);
  return `${kind} ${id} ${bytes}${segments.join('')}`;
}
