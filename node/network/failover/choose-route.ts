/**
 * Chooses which node serves an account while the coordinator is down. Nodes with the same reports choose the same one.
 * If they choose two, no data is lost: both write failover segments, and the home merges them.
 */
import { createHash } from 'node:crypto';
import type { AccountLocationResponse } from '../../../protocol/calls/fallback-routing.js';
import type { BlobOwnerAccount } from '../../../protocol/calls/placement.js';
import type { Liveness } from '../../../protocol/membership/liveness.js';

export interface HomeNodeAtEpoch {
  epoch: number;
  /** The PeerId of the home node. */
  home: string;
}

/** One member's report on an account's location. The signature of its lease has been verified. */
export interface AccountLocationReport {
  peer: string;
  role: NonNullable<AccountLocationResponse['known']>['role'];
  isBusy?: boolean | undefined;
  lease: HomeNodeAtEpoch & { account: string; token: string; origin?: string | undefined };
  movedTo?: HomeNodeAtEpoch | undefined;
}

export interface AccountLocationSearchResult {
  words: readonly AccountLocationReport[];
  /** Whether any member can reach the coordinator, which means that only this node is cut off from it. */
  isCoordinatorHeard: boolean;
  /** Set if this node has yet to connect to some of its contacts, which may know more. */
  isPartial?: true;
}

export type OutageServingNodeDecision =
  | { to: 'home' | 'stand-in'; peer: string; reason: string }
  /**
   * No node is chosen. `wait`: retry in a few seconds; `network`: use the network's address; `nobody`: the account is
   * unavailable.
   */
  | { to: 'wait' | 'network' | 'nobody'; reason: string };

/** The remote node that serves an account, to which its requests are proxied. */
export interface AccountProxyTargetNode {
  peer: string;
  owner: BlobOwnerAccount;
  /** Whether other members can reach the coordinator, in which case the home applies the normal rules for proxies. */
  isCoordinatorHeard: boolean;
}

export interface OutageServingNodeDecisionInput {
  livenessOf(peer: string): Liveness | undefined;
}

/** Returns the home with the highest epoch in the members' reports. */
export function findNewestHome(reports: readonly AccountLocationReport[]): HomeNodeAtEpoch | undefined {
  return maxByEpoch(reports.flatMap(({ lease, movedTo }) => (movedTo ? [lease, movedTo] : [lease])));
}

export function maxByEpoch<T extends { epoch: number }>(all: readonly T[]): T | undefined {
  return all.toSorted((a, b) => b.epoch - a.epoch)[0];
}

/** Returns the account's newest known home, if that node itself reported that it serves the account. */
export function findServingHome(reports: readonly AccountLocationReport[]): string | undefined {
  const home = findNewestHome(reports)?.home;
  return reports.find(({ peer, role }) => peer === home && role === 'home')?.peer;
}

export function chooseServingNodeDuringOutage(
  { words, isCoordinatorHeard }: AccountLocationSearchResult,
  inputs: OutageServingNodeDecisionInput,
): OutageServingNodeDecision {
  if (isCoordinatorHeard) return { to: 'network', reason: 'other members can reach the coordinator' };
  const last = findNewestHome(words);
  if (last === undefined) return { to: 'nobody', reason: 'no reachable node knows the account' };
  // Prefer an active temporary home, because the home lacks its entries until the account is handed back.
  const temporaryHome = pickMember(words, 'stand-in');
  if (temporaryHome !== undefined)
    return { to: 'stand-in', peer: temporaryHome, reason: 'the node is already the temporary home' };
  if (findServingHome(words) !== undefined)
    return { to: 'home', peer: last.home, reason: "the node is the account's home" };
  const liveness = inputs.livenessOf(last.home);
  // A home that responds but does not serve the account never received the lease, and cannot until the coordinator
  // returns.
  const hasNoLease = words.some(({ peer }) => peer === last.home);
  if (liveness !== 'dead' && liveness !== 'left' && !hasNoLease) {
    return { to: 'wait', reason: 'its home node is not responding, but has not been confirmed as down' };
  }
  const ready = pickMember(words, 'ready');
  if (ready === undefined)
    return { to: 'nobody', reason: 'its home node is down, and no node with a copy can take over' };
  return { to: 'stand-in', peer: ready, reason: 'the home node is down, and this node has a copy of the account log' };
}

/**
 * Picks a member with the given role. Prefers those that know the newest lease, then those that are not busy, and
 * spreads accounts evenly among them by hash.
 */
function pickMember(
  reports: readonly AccountLocationReport[],
  wanted: AccountLocationReport['role'],
): string | undefined {
  const rank = ({ lease, peer }: AccountLocationReport) =>
    createHash('sha256').update(`${lease.account} ${peer}`).digest();
  const load = ({ isBusy }: AccountLocationReport) => (isBusy ? 1 : 0);
  return reports
    .filter(({ role }) => role === wanted)
    .sort((a, b) => b.lease.epoch - a.lease.epoch || load(a) - load(b) || rank(a).compare(rank(b)))[0]?.peer;
}

/**
 * Orders the nodes to which an open page can turn if its own node fails. Log partners come first, because they know the
 * login names of this node's users however large the network is. In each group, nodes that are not busy come first.
 */
export function rankFallbackEntrances<T extends { isLogPartner: boolean; isBusy: boolean }>(nodes: readonly T[]): T[] {
  return nodes.toSorted(
    (a, b) => Number(b.isLogPartner) - Number(a.isLogPartner) || Number(a.isBusy) - Number(b.isBusy),
  );
}
