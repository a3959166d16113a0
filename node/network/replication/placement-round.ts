/** The holders and settings with which one batch of blobs is replicated, and the copy that each blob needs under them. */
import type { BlobPlacementRule } from '../../../protocol/placement/blob-rules.js';
import type { CopyKind } from './copy-order.js';
import type { FailureDomainLookup } from './holder-sets.js';
import {
  excludeOfflineHolders,
  explainUncountedHolderCopies,
  isHolderReachable,
  listHoldersWithinInstitution,
  type ReplicaHolder,
  type ReplicaHolderList,
} from './holders.js';
import {
  type BlobReplicationNeed,
  type BlobReplicationNeedInputs,
  type ConfirmedBlobHolders,
  getBlobReplicationNeed,
  needsMoreCopiesNow,
} from './repair.js';

/** A blob with a placement rule gets its own adjusted round. */
export interface PlacementRound extends BlobReplicationNeedInputs {
  /** The serving holders that may get a copy. */
  allowed: ReplicaHolder[];
  domainOf: FailureDomainLookup;
  /** The repository, while it also gets the blobs that have enough copies elsewhere. */
  repository: string | undefined;
  rule?: BlobPlacementRule;
}

export type DueCopy<T> = T & { kind: CopyKind; need: BlobReplicationNeed; round: PlacementRound };

export function createPlacementRound(
  holderList: ReplicaHolderList,
  { copies, isLeaving, refills }: { copies: number; isLeaving: boolean; refills: boolean },
): PlacementRound {
  const ownDomain = holderList.domain;
  const all = (isLeaving ? excludeOfflineHolders(holderList) : holderList).list();
  const allowed = all.filter((holder) => explainUncountedHolderCopies(holder, ownDomain) === undefined);
  const domains = new Map(allowed.map(({ peer, domain }) => [peer, domain]));
  const repository = allowed.find(
    (holder) => refills && holder.kind === 'repository' && isHolderReachable(holder),
  )?.peer;
  const holders = new Map(all.map((holder) => [holder.peer, holder]));
  return { holders, allowed, repository, ownDomain, copies, isLeaving, domainOf: (peer) => domains.get(peer) };
}

/** Returns the next copy of a blob, or of a group of blobs with the same holders, if one is due now. */
export function findDueCopy<T extends ConfirmedBlobHolders>(
  held: T,
  common: PlacementRound,
  rule: BlobPlacementRule | undefined,
): DueCopy<T> | undefined {
  const round = rule === undefined ? common : applyRule(common, rule);
  const need = getBlobReplicationNeed(held, round);
  if (needsMoreCopiesNow(need)) return { ...held, kind: need.is, need, round };
  if (round.repository === undefined || held.peers.includes(round.repository)) return undefined;
  return { ...held, kind: 'refill', need, round };
}

function applyRule(common: PlacementRound, rule: BlobPlacementRule): PlacementRound {
  const round = rule.localTo === undefined ? common : restrictToInstitution(common, rule.localTo);
  const allowed = round.allowed.filter(({ peer }) => rule.whyNot(peer) === undefined);
  return { ...round, rule, allowed, repository: allowed.find(({ peer }) => peer === round.repository)?.peer };
}

/** The only holders of a local-only blob are its institution's nodes. */
function restrictToInstitution(round: PlacementRound, institution: string): PlacementRound {
  const nodes = listHoldersWithinInstitution(institution, [...round.holders.values()]);
  const allowed = nodes.filter((node) => explainUncountedHolderCopies(node, undefined) === undefined);
  const domainOf = (peer: string) => allowed.find((node) => node.peer === peer)?.domain;
  return { ...round, allowed, domainOf, holders: new Map(nodes.map((node) => [node.peer, node])) };
}
