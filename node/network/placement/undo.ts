/**
 * Lists the placement-related reasons why a node cannot be downgraded to 0.2.0, which sends its whole journal to any
 * log partner.
 */
import { ACCOUNT_LOG_DB_NAMESPACES, parseSegmentKey } from '../../../protocol/log/namespaces.js';
import { accountLogJournalRowSchema, accountLogSegmentRowSchema } from '../../../protocol/log/rows.js';
import { EVICTED_ACCOUNT_LOGS_NAMESPACE } from '../../../protocol/placement/eviction.js';
import { getLatestAccountPlacementRule, SignedDataPlacementRules } from '../../../protocol/placement/rules.js';
import { type KeyValueStore, parseStoredJson } from '../../../protocol/runtime/store/store.js';
import { pluralise } from '../../../protocol/runtime/text/amounts.js';
import { verifyLogSegmentLease } from '../../../protocol/trust/temporary-home-lease.js';
import { readJoinedNetworkRecord } from '../network-record.js';

export async function findDataPlacementDowngradeBlockers(store: KeyValueStore): Promise<string[]> {
  const rules = await SignedDataPlacementRules.open(store);
  if (rules.revision === 0) return [];
  const coordinator = (await readJoinedNetworkRecord(store))?.coordinator;
  const [localOnly, hosted] = [new Set<string>(), new Set<string>()];
  for await (const [name, bytes] of store.iterate(ACCOUNT_LOG_DB_NAMESPACES.segment)) {
    const { account = '', writer = '' } = parseSegmentKey(name) ?? {};
    if (getLatestAccountPlacementRule(rules.accounts.get(account) ?? [])?.isLocalOnly) localOnly.add(account);
    if ((await store.get(ACCOUNT_LOG_DB_NAMESPACES.writer, writer)) === undefined) continue;
    const { node, lease } = accountLogSegmentRowSchema.parse(parseStoredJson(bytes));
    const { origin = node } = verifyLogSegmentLease(lease, { coordinator }).lease;
    if (origin !== node && rules.nodes.get(origin)?.maySendTo) hosted.add(account);
  }
  const obstacles: string[] = [];
  if (localOnly.size > 0) {
    obstacles.push(
      `it holds ${pluralise(localOnly.size, 'local-only account')}, which the older version would copy elsewhere (see \`galaxy-node user local-only\`)`,
    );
  }
  if (hosted.size > 0) {
    obstacles.push(
      `it has hosted ${pluralise(hosted.size, 'user')} whose replication.maySendTo the older version would ignore (drain this node instead)`,
    );
  }
  if (await hasEvictedEntries(store)) {
    obstacles.push(
      'it has erased entries of a local-only account, so the older version could not send its journal (drain this node instead)',
    );
  }
  return obstacles;
}

async function hasEvictedEntries(store: KeyValueStore): Promise<boolean> {
  const evicted = new Set<string>();
  for await (const [account] of store.iterate(EVICTED_ACCOUNT_LOGS_NAMESPACE)) evicted.add(account);
  if (evicted.size === 0) return false;
  for await (const [, bytes] of store.iterate(ACCOUNT_LOG_DB_NAMESPACES.journal)) {
    if (evicted.has(accountLogJournalRowSchema.parse(parseStoredJson(bytes)).account)) return true;
  }
  return false;
}
