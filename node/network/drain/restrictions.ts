/** Explains how placement rules and missing connections prevent a drain from completing. */
import type { BlobPlacementRule, BlobPlacementRules } from '../../../protocol/placement/blob-rules.js';
import type { DataPlacementPolicy } from '../../../protocol/placement/policy.js';
import { pluralise } from '../../../protocol/runtime/text/amounts.js';
import { describeOtherNode } from '../node-names.js';
import { isHolderReachable, listServingHolders, type ReplicaHolderList } from '../replication/holders.js';

export interface DrainPlacementRules extends Pick<BlobPlacementRules, 'of' | 'ruleFor'> {
  policy: Pick<DataPlacementPolicy, 'isUnused' | 'learn' | 'whyNotHome'>;
}

interface DrainPlacementBlockerDeps {
  blobRules: DrainPlacementRules;
  holders: ReplicaHolderList;
  nameAccount: (account: string) => Promise<string>;
}

const NAMED_MAX = 5;

/** Names the serving holders that this node cannot reach, as a clause. Returns undefined if there are none. */
export function explainUnreachableHolders(holders: ReplicaHolderList): string | undefined {
  const unreachable = listServingHolders({ list: () => holders.list() }).filter((one) => !isHolderReachable(one));
  const names = [...new Set(unreachable.map(({ domain }) => describeOtherNode(domain, holders.domain ?? '')))];
  if (names.length === 0) return undefined;
  const more = names.length > NAMED_MAX ? ` and ${names.length - NAMED_MAX} more` : '';
  return `no connection to ${names.slice(0, NAMED_MAX).join(', ')}${more}, directly or through a relay`;
}

export function explainTooFewAllowedHolders(
  rule: BlobPlacementRule | undefined,
  holders: ReplicaHolderList,
  copies: number,
): string | undefined {
  if (rule === undefined) return undefined;
  const isAllowed = ({ peer }: { peer: string }) => rule.whyNot(peer) === undefined;
  if (rule.localTo !== undefined) {
    if (listServingHolders({ list: () => holders.list() }).some(isAllowed)) return undefined;
    return `local-only data needs another serving node of ${rule.localTo}`;
  }
  const serving = listServingHolders(holders);
  const allowed = new Set(serving.filter(isAllowed).map(({ domain }) => domain)).size;
  const refused = serving.find((holder) => !isAllowed(holder));
  if (allowed >= copies || refused === undefined) return undefined;
  return `placement rules allow ${allowed} of ${copies} copies, because ${rule.whyNot(refused.peer)}`;
}

/**
 * Lists the placement rules that would block a drain, each with the affected accounts. For `drain --dry-run`.
 */
export async function findDrainPlacementBlockers(
  { blobRules, holders, nameAccount }: DrainPlacementBlockerDeps,
  accounts: { all: AsyncIterable<string>; isHome(account: string): boolean },
  copies: number,
): Promise<string[]> {
  if (blobRules.policy.isUnused) return [];
  const { policy } = blobRules;
  const nodes = listServingHolders({ list: () => holders.list() }).filter(({ kind }) => kind === 'node');
  const obstacles = new Map<string, { count: number; names: string[] }>();
  for await (const account of accounts.all) {
    await policy.learn(account);
    const refusals = accounts.isHome(account) ? nodes.map(({ peer }) => policy.whyNotHome(account, peer)) : [];
    const noHome =
      refusals.length > 0 && refusals.every(Boolean)
        ? `no other node may be the home, because ${refusals[0]}`
        : undefined;
    const reason = noHome ?? explainTooFewAllowedHolders(blobRules.ruleFor([{ account }]), holders, copies);
    if (reason === undefined) continue;
    const { count = 0, names = [] } = obstacles.get(reason) ?? {};
    if (count < NAMED_MAX) names.push(await nameAccount(account));
    obstacles.set(reason, { count: count + 1, names });
  }
  return Array.from(obstacles, ([reason, { count, names }]) => {
    const more = count > names.length ? ` and ${count - names.length} more` : '';
    return `for ${pluralise(count, 'account')}, ${reason} (${names.join(', ')}${more})`;
  });
}
