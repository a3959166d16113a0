/**
 * Finds the members that have a stored receipt, but a record that still says `draining`. Versions up to 0.3.0 could
 * overwrite the `drained` record, and a standby may have copied the result.
 */
import { isDomainError } from '../../protocol/runtime/errors.js';
import type { Logger } from '../../protocol/runtime/logging/logger.js';
import { type KeyValueStore, parseStoredJson } from '../../protocol/runtime/store/store.js';
import { applyReceiptToRecord, type PeerRecord, peerRecordSchema } from '../members/peer.js';
import { COORDINATOR_STORE_NAMESPACES } from '../namespaces.js';
import { drainInventoryStatusSchema } from './inventories.js';
import { type DrainReceipt, verifyReceipt } from './receipts.js';

type StoreReader = Pick<KeyValueStore, 'iterate'>;

/** Returns the corrected records, by PeerId. */
export async function findForgottenReceipts(store: StoreReader): Promise<Map<string, PeerRecord>> {
  const corrected = new Map<string, PeerRecord>();
  const draining: PeerRecord[] = [];
  for await (const [, bytes] of store.iterate(COORDINATOR_STORE_NAMESPACES.peers)) {
    const record = peerRecordSchema.parse(parseStoredJson(bytes));
    if (record.state === 'draining') draining.push(record);
  }
  if (draining.length === 0) return corrected;
  const receipts = await loadLatestReceipts(store);
  const roots = await loadInventoryRoots(store);
  for (const record of draining) {
    const latest = receipts.get(record.peerId);
    if (latest === undefined || latest.boot !== record.last?.boot) continue;
    const receipt = String(latest.number);
    // Older versions do not mark a receipt as void, but a drain that was reopened has another inventory.
    if (record.voidReceipt === receipt || (roots.get(record.peerId) ?? latest.root) !== latest.root) continue;
    corrected.set(record.peerId, applyReceiptToRecord(record, { receipt, leftAt: latest.issuedAt, boot: latest.boot }));
  }
  return corrected;
}

/** Saves the corrected records. Must run before the registry loads them. */
export async function restoreForgottenReceipts(deps: { store: KeyValueStore; log: Logger }): Promise<void> {
  for (const [peer, record] of await findForgottenReceipts(deps.store)) {
    await deps.store.commit([{ ns: COORDINATOR_STORE_NAMESPACES.peers, key: peer, value: JSON.stringify(record) }]);
    deps.log.warn({ peer, name: record.name, receipt: record.receipt }, 'marked a node that has a receipt as drained');
  }
}

async function loadLatestReceipts(store: StoreReader): Promise<Map<string, DrainReceipt>> {
  const latest = new Map<string, DrainReceipt>();
  for await (const [, bytes] of store.iterate(COORDINATOR_STORE_NAMESPACES.receipts)) {
    try {
      const { receipt } = verifyReceipt(Buffer.from(bytes).toString('utf8'));
      if (receipt.number > (latest.get(receipt.node)?.number ?? 0)) latest.set(receipt.node, receipt);
    } catch (error) {
      // A damaged receipt proves nothing, and must not keep the coordinator from starting.
      if (!isDomainError(error, 'handover/receipt-invalid')) throw error;
    }
  }
  return latest;
}

/** Returns the inventory's root for each drain in progress, which is empty until the whole inventory has arrived. */
async function loadInventoryRoots(store: StoreReader): Promise<Map<string, string>> {
  const roots = new Map<string, string>();
  for await (const [peer, bytes] of store.iterate(COORDINATOR_STORE_NAMESPACES.drains)) {
    const { start, root } = drainInventoryStatusSchema.parse(parseStoredJson(bytes));
    // A drain without a start is over, and is only waiting to be deleted.
    if (start !== '') roots.set(peer, root);
  }
  return roots;
}
