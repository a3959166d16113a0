/** Returns the placement rules that prevent a downgrade to 0.2.0, which would ignore them when choosing homes. */
import { latestRule, PlacementRules } from '../../protocol/placement/rules.js';
import { readJson, type Store } from '../../protocol/runtime/store/store.js';
import { counted } from '../../protocol/runtime/text/amounts.js';
import { isUpgradedVersion } from '../../protocol/wire/versions.js';
import { storedPeer } from '../members/peer.js';
import { NAMESPACES } from '../namespaces.js';

export async function placementObstacles(store: Store): Promise<string[]> {
  const rules = await PlacementRules.open(store);
  const obstacles: string[] = [];
  let localOnly = 0;
  for (const [account, signed] of rules.accounts) {
    if (latestRule(signed)?.isLocalOnly && (await store.get(NAMESPACES.accounts, account))) localOnly += 1;
  }
  if (localOnly > 0) {
    obstacles.push(
      `the older version would move ${counted(localOnly, 'local-only account')} to other institutions (see \`galaxy-node user local-only\`)`,
    );
  }
  for (const [peer, { maySendTo, mayHoldFrom, hosts }] of rules.nodes) {
    const { data: node } = storedPeer.safeParse(readJson(await store.get(NAMESPACES.peers, peer)));
    if (node === undefined || !isUpgradedVersion(node.version)) continue;
    // For a node that has left, only `maySendTo` still matters, because it protects that node's users.
    if (maySendTo ?? (['drained', 'revoked'].includes(node.state) ? null : (mayHoldFrom ?? hosts))) {
      obstacles.push(
        `the older version would ignore the placement rules of ${node.name} (undo that node's upgrade first, and start it)`,
      );
    }
  }
  return obstacles;
}
