/**
 * Stores the inventories of draining nodes and their comparison results, page by page, so that a large inventory is
 * never fully in memory and a restarted coordinator can resume. The namespaces hold JSON:
 * - drains: peer → `DrainInventoryStatus`
 * - inventories: peer/page → the page's items
 * - comparisons: peer/page → `DrainInventoryPageComparison` and the items that lack copies
 */
import { z } from 'zod';
import {
  DRAIN_INVENTORY_ITEM_KINDS,
  DRAIN_RESULT_AT_RISK_ITEMS_MAX,
  type DrainInventoryItem,
  drainInventoryItemSchema,
} from '../../protocol/calls/handover.js';
import { type KeyValueStore, type KeyValueWriteOp, parseStoredJson } from '../../protocol/runtime/store/store.js';
import { COORDINATOR_STORE_NAMESPACES } from '../namespaces.js';
import type { UnderReplicatedItem } from './receipts.js';

const count = z.number().int().nonnegative();

export const drainInventoryStatusSchema = z.object({
  /**
   * Identifies the process start in which the node announced its drain. A restart invalidates the inventory (the list
   * of its account logs and blobs).
   */
  start: z.string(),
  copies: z.number().int().positive(),
  /** Number of pages received of the draining node's list of account logs and blobs. */
  pages: count,
  complete: z.boolean(),
  /** Merkle root of the draining node's list of account logs and blobs, or '' until the whole list has arrived. */
  root: z.string(),
  accounts: count,
  blobs: count,
  bytes: count,
  last: drainInventoryItemSchema.optional(),
  /**
   * Number of the current round of checking the draining node's data against its holders. Inventory pages that lacked
   * copies in an earlier round are checked again.
   */
  round: count,
  /** Holder → the chunk and round of its failed spot check. None of its copies count until it passes. */
  wrong: z.record(z.string(), z.object({ id: z.string(), chunk: count, round: count })),
});
export type DrainInventoryStatus = z.output<typeof drainInventoryStatusSchema>;

const amount = z.object({ objects: count, bytes: count });

const pageResult = z.object({
  round: count,
  copies: z.number().int().positive(),
  size: amount,
  missing: amount,
  /** The lowest number of copies of any account log or blob in this page of the draining node's inventory. */
  copiesLeast: count,
  /** The holders whose confirmations were counted, with their store ids. */
  holders: z.array(z.object({ peerId: z.string(), storeId: z.string() })),
  sampled: count,
});
export type DrainInventoryPageComparison = z.output<typeof pageResult>;

const unsafe = z.object({ kind: z.enum(DRAIN_INVENTORY_ITEM_KINDS), id: z.string(), bytes: count, reason: z.string() });
const storedResult = pageResult.extend({ unsafe: z.array(unsafe).max(DRAIN_RESULT_AT_RISK_ITEMS_MAX) });

const DELETES_PER_BATCH = 1000;

export class DrainInventoryStore {
  constructor(private readonly deps: { store: Pick<KeyValueStore, 'get' | 'iterate' | 'commit'> }) {}

  async *all(): AsyncIterable<[string, DrainInventoryStatus]> {
    for await (const [peer, bytes] of this.deps.store.iterate(COORDINATOR_STORE_NAMESPACES.drains)) {
      yield [peer, drainInventoryStatusSchema.parse(parseStoredJson(bytes))];
    }
  }

  async save(peer: string, record: DrainInventoryStatus): Promise<void> {
    await this.deps.store.commit([recordOp(peer, record)]);
  }

  /** Atomically saves one page of a draining node's list of logs and blobs, and the drain's updated status. */
  async addPage(
    peer: string,
    page: number,
    items: readonly DrainInventoryItem[],
    record: DrainInventoryStatus,
  ): Promise<void> {
    const value = JSON.stringify(items);
    await this.deps.store.commit([
      { ns: COORDINATOR_STORE_NAMESPACES.inventories, key: pageKey(peer, page), value },
      recordOp(peer, record),
    ]);
  }

  async page(peer: string, page: number): Promise<DrainInventoryItem[]> {
    const found = parseStoredJson<unknown>(
      await this.deps.store.get(COORDINATOR_STORE_NAMESPACES.inventories, pageKey(peer, page)),
    );
    return z.array(drainInventoryItemSchema).parse(found);
  }

  async saveResult(
    peer: string,
    page: number,
    result: DrainInventoryPageComparison,
    unsafe: readonly UnderReplicatedItem[],
  ): Promise<void> {
    const value = JSON.stringify({ ...result, unsafe: unsafe.slice(0, DRAIN_RESULT_AT_RISK_ITEMS_MAX) });
    await this.deps.store.commit([{ ns: COORDINATOR_STORE_NAMESPACES.comparisons, key: pageKey(peer, page), value }]);
  }

  /** Iterates over the saved results of checking a draining node's copies, one per inventory page, in page order. */
  async *results(peer: string): AsyncIterable<[number, DrainInventoryPageComparison]> {
    for await (const [key, bytes] of this.deps.store.iterate(COORDINATOR_STORE_NAMESPACES.comparisons, rangeOf(peer))) {
      yield [Number(key.slice(peer.length + 1)), pageResult.parse(parseStoredJson(bytes))];
    }
  }

  async unsafe(peer: string, page: number): Promise<UnderReplicatedItem[]> {
    const found = parseStoredJson<unknown>(
      await this.deps.store.get(COORDINATOR_STORE_NAMESPACES.comparisons, pageKey(peer, page)),
    );
    return found === undefined ? [] : storedResult.parse(found).unsafe;
  }

  /**
   * Deletes a draining node's list of logs and blobs and the results of checking their copies, but not the drain's
   * status.
   */
  async clear(peer: string): Promise<void> {
    for (const ns of [COORDINATOR_STORE_NAMESPACES.inventories, COORDINATOR_STORE_NAMESPACES.comparisons]) {
      for (;;) {
        const keys: string[] = [];
        for await (const [key] of this.deps.store.iterate(ns, { ...rangeOf(peer), limit: DELETES_PER_BATCH })) {
          keys.push(key);
        }
        if (keys.length === 0) break;
        await this.deps.store.commit(keys.map((key) => ({ ns, key, delete: true as const })));
      }
    }
  }

  async forget(peer: string): Promise<void> {
    // Invalidate the drain's status first, so that after a crash the next start finishes deleting its inventory pages
    // instead of using the remaining ones.
    const over = { pages: 0, complete: false, root: '', accounts: 0, blobs: 0, bytes: 0, round: 0, wrong: {} };
    await this.save(peer, { start: '', copies: 1, ...over });
    await this.clear(peer);
    await this.deps.store.commit([{ ns: COORDINATOR_STORE_NAMESPACES.drains, key: peer, delete: true }]);
  }
}

function recordOp(peer: string, record: DrainInventoryStatus): KeyValueWriteOp {
  return { ns: COORDINATOR_STORE_NAMESPACES.drains, key: peer, value: JSON.stringify(record) };
}

function pageKey(peer: string, page: number): string {
  return `${peer}/${String(page).padStart(6, '0')}`;
}

/** Returns the key range of a peer's pages. '0' is the character after '/'. */
function rangeOf(peer: string): { gt: string; lt: string } {
  return { gt: `${peer}/`, lt: `${peer}0` };
}
