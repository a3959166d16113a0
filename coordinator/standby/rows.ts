/**
 * The rows of the store that a standby copies, and how the active coordinator merges rows that its other machine wrote.
 */

import { z } from 'zod';
import type { CoordinatorDirectoryRow } from '../../protocol/calls/standby.js';
import { ERASED_ACCOUNT_BLOBS_DB_NAMESPACE } from '../../protocol/erasure/erased-files.js';
import { ACCOUNT_TOMBSTONES_DB_NAMESPACE, type AccountTombstoneStore } from '../../protocol/erasure/tombstones.js';
import type { DataPlacementPolicy } from '../../protocol/placement/policy.js';
import { DATA_PLACEMENT_RULES_DB_NAMESPACE } from '../../protocol/placement/rules.js';
import { isDomainError } from '../../protocol/runtime/errors.js';
import type { KeyValueStore, StoreKeyRange } from '../../protocol/runtime/store/store.js';
import { verifyAccountTombstone } from '../../protocol/trust/erasure.js';
import type { Signer } from '../../protocol/trust/identity.js';
import type { NodeMembershipList } from '../../protocol/trust/members.js';
import { accountDirectoryApiKeySchema, accountDirectoryEntrySchema } from '../directory/account-rows.js';
import type { CoordinatorSerialNumberCounters } from '../directory/counters.js';
import type { CoordinatorAccountDirectory } from '../directory/directory.js';
import { verifyReceipt } from '../drains/receipts.js';
import { peerRecordSchema } from '../members/peer.js';
import type { MemberNodeRegistry } from '../members/registry.js';
import { COORDINATOR_STORE_NAMESPACES } from '../namespaces.js';
import { countsTowardCoordinatorQuorum } from './authority.js';

/**
 * Namespaces whose rows may exist only on the other machine and must be merged. Tombstones come first, so that no
 * erased account returns.
 */
export const STANDBY_MERGED_NAMESPACES: readonly string[] = [
  ACCOUNT_TOMBSTONES_DB_NAMESPACE,
  ERASED_ACCOUNT_BLOBS_DB_NAMESPACE,
  COORDINATOR_STORE_NAMESPACES.members,
  COORDINATOR_STORE_NAMESPACES.peers,
  DATA_PLACEMENT_RULES_DB_NAMESPACE,
  COORDINATOR_STORE_NAMESPACES.accounts,
  COORDINATOR_STORE_NAMESPACES.keys,
  COORDINATOR_STORE_NAMESPACES.receipts,
];

export const STANDBY_REPLICATED_NAMESPACES: readonly string[] = [
  ...STANDBY_MERGED_NAMESPACES,
  COORDINATOR_STORE_NAMESPACES.emails,
  COORDINATOR_STORE_NAMESPACES.usernames,
  COORDINATOR_STORE_NAMESPACES.homes,
  COORDINATOR_STORE_NAMESPACES.invitations,
  COORDINATOR_STORE_NAMESPACES.demands,
  COORDINATOR_STORE_NAMESPACES.spent,
  COORDINATOR_STORE_NAMESPACES.erasures,
  COORDINATOR_STORE_NAMESPACES.events,
  COORDINATOR_STORE_NAMESPACES.meta,
];

/**
 * The `meta` rows that are replicated; the rest are machine-specific. `rebuild` holds the old store id, so a takeover
 * triggers a rebuild.
 */
const COPIED_META = ['counters', 'networkKey', 'rebuild'];

export type StoreRowKey = Pick<CoordinatorDirectoryRow, 'ns' | 'key'>;

export function isRowReplicatedToStandby({ ns, key }: StoreRowKey): boolean {
  return ns === COORDINATOR_STORE_NAMESPACES.meta
    ? COPIED_META.includes(key)
    : STANDBY_REPLICATED_NAMESPACES.includes(ns);
}

export function toStandbyReplicatedRow(
  ns: string,
  key: string,
  value: Uint8Array | string | undefined,
): CoordinatorDirectoryRow {
  return { ns, key, value: value instanceof Uint8Array ? Buffer.from(value).toString('utf8') : (value ?? null) };
}

export async function* iterateReplicatedRows(
  store: Pick<KeyValueStore, 'iterate'>,
  ns: string,
  range: StoreKeyRange,
): AsyncIterable<CoordinatorDirectoryRow> {
  for await (const [key, value] of store.iterate(ns, range))
    if (isRowReplicatedToStandby({ ns, key })) yield toStandbyReplicatedRow(ns, key, value);
}

export interface TombstoneAndDataRuleMergeDeps {
  tombstones: AccountTombstoneStore;
  placement: Pick<DataPlacementPolicy, 'rules'>;
  key: Pick<Signer, 'peerId'>;
}

/** Merges a tombstone or placement rule, which each machine enforces itself. Returns false for any other row. */
export async function mergeTombstoneOrDataPlacementRule(
  deps: TombstoneAndDataRuleMergeDeps,
  { ns, value }: CoordinatorDirectoryRow,
): Promise<boolean> {
  if (ns !== ACCOUNT_TOMBSTONES_DB_NAMESPACE && ns !== DATA_PLACEMENT_RULES_DB_NAMESPACE) return false;
  if (value === null) return true;
  if (ns === DATA_PLACEMENT_RULES_DB_NAMESPACE) await deps.placement.rules.merge([value]);
  else {
    const { token } = z.object({ token: z.string() }).parse(JSON.parse(value));
    await deps.tombstones.add([verifyAccountTombstone(token, deps.key.peerId)]);
  }
  return true;
}

export interface CoordinatorDbRowMergeDeps extends TombstoneAndDataRuleMergeDeps {
  store: KeyValueStore;
  directory: CoordinatorAccountDirectory;
  members: Pick<NodeMembershipList, 'merge'>;
  registry: MemberNodeRegistry;
  counters: CoordinatorSerialNumberCounters;
}

/** Merges rows written by the other coordinator machine. Idempotent; outdated rows are ignored. */
export async function mergeOtherCoordinatorRows(
  deps: CoordinatorDbRowMergeDeps,
  rows: readonly CoordinatorDirectoryRow[],
): Promise<void> {
  for (const row of rows) {
    const { ns, key, value } = row;
    if (value === null) continue;
    if (await mergeTombstoneOrDataPlacementRule(deps, row)) {
      // Erase the account immediately, because the next row may be a new account with the same name.
      const isErased = ns === ACCOUNT_TOMBSTONES_DB_NAMESPACE && deps.tombstones.has(key);
      if (isErased && deps.directory.homeOf(key) !== undefined) await deps.directory.erase(key);
    } else if (ns === COORDINATOR_STORE_NAMESPACES.accounts)
      await deps.directory.merge(accountDirectoryEntrySchema.parse(JSON.parse(value)));
    else if (ns === COORDINATOR_STORE_NAMESPACES.keys) await mergeKey(deps, key, value);
    else if (ns === COORDINATOR_STORE_NAMESPACES.members) await deps.members.merge([value]);
    else if (ns === COORDINATOR_STORE_NAMESPACES.peers)
      await deps.registry.registeredElsewhere(peerRecordSchema.parse(JSON.parse(value)));
    else if (ns === COORDINATOR_STORE_NAMESPACES.receipts) await mergeReceipt(deps, value);
    else if (ns === ERASED_ACCOUNT_BLOBS_DB_NAMESPACE) await deps.store.commit([{ ns, key, value }]);
  }
}

async function mergeKey(
  { directory, tombstones }: CoordinatorDbRowMergeDeps,
  hash: string,
  value: string,
): Promise<void> {
  const key = accountDirectoryApiKeySchema.parse(JSON.parse(value));
  if (tombstones.has(key.account)) return;
  await directory.putKey({ ...key, hash }).catch((error: unknown) => {
    if (!isDomainError(error, 'directory/key-revoked')) throw error;
  });
}

/** Merges a drain receipt and marks its node drained, so that the node does not count as a missing member for ever. */
async function mergeReceipt(
  { store, registry, counters, key: signer }: CoordinatorDbRowMergeDeps,
  value: string,
): Promise<void> {
  const { number, node, boot } = verifyReceipt(value, signer.peerId).receipt;
  const key = String(number);
  if ((await store.get(COORDINATOR_STORE_NAMESPACES.receipts, key)) !== undefined) return;
  counters.noteGiven('receipt', number);
  const peer = registry.get(node);
  // A node that is still connected has left too, if it is draining in the start that the receipt describes.
  const isLeaving = peer?.record.state === 'draining' && peer.record.last?.boot === boot;
  const hasLeft =
    peer !== undefined &&
    countsTowardCoordinatorQuorum(peer.record) &&
    (!peer.routable || isLeaving) &&
    (peer.record.last?.boot ?? 0) <= boot;
  if (hasLeft) registry.draining(node);
  const drained = hasLeft ? registry.drainedOp(node, key, boot) : undefined;
  const ops = [counters.sameTerm(), { ns: COORDINATOR_STORE_NAMESPACES.receipts, key, value }];
  await store.commit(drained ? [...ops, drained.op] : ops).catch((error: unknown) => {
    drained?.abandon();
    throw error;
  });
  drained?.done();
}
