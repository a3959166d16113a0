/** Returns the placement rules that prevent a downgrade to 0.2.0, which would ignore them when choosing homes. */
import { getLatestAccountPlacementRule, SignedDataPlacementRules } from '../../protocol/placement/rules.js';
import { type KeyValueStore, parseStoredJson } from '../../protocol/runtime/store/store.js';
import { pluralise } from '../../protocol/runtime/text/amounts.js';
import { isAtLeastVersion030 } from '../../protocol/wire/versions.js';
import { peerRecordSchema } from '../members/peer.js';
import { COORDINATOR_STORE_NAMESPACES } from '../namespaces.js';

export async function findDataRulesBlockingDowngrade(store: KeyValueStore): Promise<string[]> {
  const rules = await SignedDataPlacementRules.open(store);
  const obstacles: string[] = [];
  let localOnly = 0;
  for (const [account, signed] of rules.accounts) {
    if (
      getLatestAccountPlacementRule(signed)?.isLocalOnly &&
      (await store.get(COORDINATOR_STORE_NAMESPACES.accounts, account))
    )
      localOnly += 1;
  }
  if (localOnly > 0) {
    obstacles.push(
      `the older version would move ${pluralise(localOnly, 'local-only account')} to other institutions (see \`galaxy-node user local-only\`)`,
    );
  }
  for (const [peer, { maySendTo, mayHoldFrom, hosts }] of rules.nodes) {
    const { data: node } = peerRecordSchema.safeParse(
      parseStoredJson(await store.get(COORDINATOR_STORE_NAMESPACES.peers, peer)),
    );
    if (node === undefined || !isAtLeastVersion030(node.version)) continue;
    // For a node that has left, only `maySendTo` still matters, because it limits which institutions may hold its
    // users' data.
    if (maySendTo ?? (['drained', 'revoked'].includes(node.state) ? null : (mayHoldFrom ?? hosts))) {
      obstacles.push(
        `the older version would ignore the placement rules of ${node.name} (undo that node's upgrade first, and start it)`,
      );
    }
  }
  return obstacles;
}
