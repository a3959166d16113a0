/**
 * The rows of the store that a standby copies, and how the active coordinator merges rows that its other machine wrote.
 */

import { z } from 'zod';
import type { DirectoryRow } from '../../protocol/calls/standby.js';
import { ERASED_FILES_NAMESPACE } from '../../protocol/erasure/erased-files.js';
import { type AccountTombstoneStore, TOMBSTONES_NAMESPACE } from '../../protocol/erasure/tombstones.js';
import type { PlacementPolicy } from '../../protocol/placement/policy.js';
import { PLACEMENT_RULES_NAMESPACE } from '../../protocol/placement/rules.js';
import { isDomainError } from '../../protocol/runtime/errors.js';
import type { Store, StoreKeyRange } from '../../protocol/runtime/store/store.js';
import { checkTombstone } from '../../protocol/trust/erasure.js';
import type { Signer } from '../../protocol/trust/identity.js';
import type { MemberList } from '../../protocol/trust/members.js';
import { directoryAccountSchema, directoryApiKeySchema } from '../directory/account-rows.js';
import type { CoordinatorCounters } from '../directory/counters.js';
import type { Directory } from '../directory/directory.js';
import { verifyReceipt } from '../drains/receipts.js';
import { peerRecordSchema } from '../members/peer.js';
import type { MemberNodeRegistry } from '../members/registry.js';
import { COORDINATOR_STORE_NAMESPACES } from '../namespaces.js';
import { isVoter } from './authority.js';

/**
 * Namespaces whose rows may exist only on the other machine and must be merged. Tombstones come first, so that no
 * erased account returns.
 */
export const STANDBY_MERGED_NAMESPACES: readonly string[] = [
  TOMBSTONES_NAMESPACE,
  ERASED_FILES_NAMESPACE,
  COORDINATOR_STORE_NAMESPACES.members,
  COORDINATOR_STORE_NAMESPACES.peers,
  PLACEMENT_RULES_NAMESPACE,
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

export type StoreRowKey = Pick<DirectoryRow, 'ns' | 'key'>;

export function isRowReplicatedToStandby({ ns, key }: StoreRowKey): boolean {
  return ns === COORDINATOR_STORE_NAMESPACES.meta
    ? COPIED_META.includes(key)
    : STANDBY_REPLICATED_NAMESPACES.includes(ns);
}

export function toDirectoryRow(ns: string, key: string, value: Uint8Array | string | undefined): DirectoryRow {
  return { ns, key, value: value instanceof Uint8Array ? Buffer.from(value).toString('utf8') : (value ?? null) };
}

export async function* iterateReplicatedRows(
  store: Pick<Store, 'iterate'>,
  ns: string,
  range: StoreKeyRange,
): AsyncIterable<DirectoryRow> {
  for await (const [key, value] of store.iterate(ns, range))
    if (isRowReplicatedToStandby({ ns, key })) yield toDirectoryRow(ns, key, value);
}

export interface SignedDirectoryRowMergeDeps {
  tombstones: AccountTombstoneStore;
  placement: Pick<PlacementPolicy, 'rules'>;
  key: Pick<Signer, 'peerId'>;
}

/** Merges a tombstone or placement rule, which each machine enforces itself. Returns false for any other row. */
export async function mergeSignedRow(deps: SignedDirectoryRowMergeDeps, { ns, value }: DirectoryRow): Promise<boolean> {
  if (ns !== TOMBSTONES_NAMESPACE && ns !== PLACEMENT_RULES_NAMESPACE) return false;
  if (value === null) return true;
  if (ns === PLACEMENT_RULES_NAMESPACE) await deps.placement.rules.merge([value]);
  else {
    const { token } = z.object({ token: z.string() }).parse(JSON.parse(value));
    await deps.tombstones.add([checkTombstone(token, deps.key.peerId)]);
  }
  return true;
}

export interface DirectoryRowMergeDeps extends SignedDirectoryRowMergeDeps {
  store: Store;
  directory: Directory;
  members: Pick<MemberList, 'merge'>;
  registry: MemberNodeRegistry;
  counters: CoordinatorCounters;
}

/** Merges rows written by the other coordinator machine. Idempotent; outdated rows are ignored. */
export async function mergeDirectoryRows(deps: DirectoryRowMergeDeps, rows: readonly DirectoryRow[]): Promise<void> {
  for (const row of rows) {
    const { ns, key, value } = row;
    if (value === null) continue;
    if (await mergeSignedRow(deps, row)) {
      // Erase the account immediately, because the next row may be a new account with the same name.
      const isErased = ns === TOMBSTONES_NAMESPACE && deps.tombstones.has(key);
      if (isErased && deps.directory.homeOf(key) !== undefined) await deps.directory.erase(key);
    } else if (ns === COORDINATOR_STORE_NAMESPACES.accounts)
      await deps.directory.merge(directoryAccountSchema.parse(JSON.parse(value)));
    else if (ns === COORDINATOR_STORE_NAMESPACES.keys) await mergeKey(deps, key, value);
    else if (ns === COORDINATOR_STORE_NAMESPACES.members) await deps.members.merge([value]);
    else if (ns === COORDINATOR_STORE_NAMESPACES.peers)
      await deps.registry.registeredElsewhere(peerRecordSchema.parse(JSON.parse(value)));
    else if (ns === COORDINATOR_STORE_NAMESPACES.receipts) await mergeReceipt(deps, value);
    else if (ns === ERASED_FILES_NAMESPACE) await deps.store.commit([{ ns, key, value }]);
  }
}

async function mergeKey({ directory, tombstones }: DirectoryRowMergeDeps, hash: string, value: string): Promise<void> {
  const key = directoryApiKeySchema.parse(JSON.parse(value));
  if (tombstones.has(key.account)) return;
  await directory.putKey({ ...key, hash }).catch((error: unknown) => {
    if (!isDomainError(error, 'directory/key-revoked')) throw error;
  });
}

/** Merges a drain receipt and marks its node drained, so that the node does not count as a missing member for ever. */
async function mergeReceipt(
  { store, registry, counters, key: signer }: DirectoryRowMergeDeps,
  value: string,
): Promise<void> {
  const { number, node, boot } = verifyReceipt(value, signer.peerId).receipt;
  const key = String(number);
  if ((await store.get(COORDINATOR_STORE_NAMESPACES.receipts, key)) !== undefined) return;
  counters.noteGiven('receipt', number);
  const peer = registry.get(node);
  const hasLeft = peer !== undefined && isVoter(peer.record) && !peer.routable && (peer.record.last?.boot ?? 0) <= boot;
  if (hasLeft) registry.draining(node);
  const drained = hasLeft ? registry.drainedOp(node, key) : undefined;
  await store.commit([
    counters.sameTerm(),
    { ns: COORDINATOR_STORE_NAMESPACES.receipts, key, value },
    ...(drained ? [drained.op] : []),
  ]);
  drained?.done();
}
