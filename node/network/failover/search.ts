/**
 * Queries the members for an account's location. No node has a map of all accounts, but each segment carries the lease
 * that the coordinator signed for its home, so every holder of a log knows that account's home.
 * Contacts are queried first; in a network of up to 51 nodes these are all members. In a larger one, the search
 * continues with the homes named by hints and responses, and with their likely log partners.
 */

import type { AccountIdOrLogin, AccountLocationResponse } from '../../../protocol/calls/fallback-routing.js';
import type { Clock } from '../../../protocol/runtime/clock.js';
import type { Logger } from '../../../protocol/runtime/logging/logger.js';
import { runWithTimeout } from '../../../protocol/runtime/waiting/deadline.js';
import { checkLease } from '../../../protocol/trust/lease.js';
import { isHolderReachable, listConnectedNodeIds, type ReplicaHolderList } from '../replication/holders.js';
import { rankLikelyHolders } from '../replication/placement.js';
import {
  type AccountLocationReport,
  type AccountLocationSearchResult,
  findNewestHome,
  maxByEpoch,
} from './choose-route.js';

export interface AccountLocationSearchDeps {
  /** PeerIds of this node and of the coordinator. */
  self: string;
  coordinator: string;
  /** Queries one member, or this node itself, for what it knows of an account's location. */
  ask(peer: string, target: AccountIdOrLogin, signal: AbortSignal): Promise<AccountLocationResponse>;
  /** Returns nodes that are or were a home of the account. Never rejects. */
  hints(account: string, signal: AbortSignal): Promise<string[]>;
  holders: Pick<ReplicaHolderList, 'list'>;
  clock: Clock;
  logger: Logger;
}

const RESPONSE_TIMEOUT_MS = 2000;
const PARTNERS_MAX = 6;
const ROUNDS_MAX = 6;

export async function searchMembersForAccount(
  deps: AccountLocationSearchDeps,
  target: AccountIdOrLogin,
  signal: AbortSignal,
): Promise<AccountLocationSearchResult> {
  const { clock, coordinator } = deps;
  const nodes = deps.holders.list().filter((holder) => holder.kind === 'node' && isHolderReachable(holder));
  const unasked = new Set([deps.self, ...nodes.map(({ peer }) => peer)]);
  const awaited = new Set(nodes.filter(({ isPostponed }) => isPostponed).map(({ peer }) => peer));
  const reports: AccountLocationReport[] = [];
  let isCoordinatorHeard = false;

  const queryOne = async (peer: string) => {
    try {
      const { hearsCoordinator, known } = await runWithTimeout(clock, RESPONSE_TIMEOUT_MS, signal, (end) =>
        deps.ask(peer, target, end),
      );
      awaited.delete(peer);
      isCoordinatorHeard ||= hearsCoordinator;
      if (known === undefined) return;
      const { account, epoch, node: home, origin } = checkLease(known.lease, { coordinator });
      if (epoch > 0) reports.push({ ...known, peer, lease: { account, epoch, home, origin, token: known.lease } });
    } catch (error) {
      signal.throwIfAborted();
      deps.logger.debug({ peer, err: error }, 'account location query to a member failed');
    }
  };
  const queryAll = (peers: string[]) => Promise.all(peers.filter((peer) => unasked.delete(peer)).map(queryOne));
  const withLikelyPartners = (home: string) => [
    home,
    ...rankLikelyHolders(home, nodes, PARTNERS_MAX).map(({ peer }) => peer),
  ];

  // A lagging node dials only a few at a time, and its log partners are the first to know that its account has moved.
  const partners = awaited.size > 0 ? withLikelyPartners(deps.self).filter((peer) => awaited.has(peer)) : [];
  await queryAll([deps.self, ...partners, ...listConnectedNodeIds(nodes)]);
  const account = 'account' in target ? target.account : resolveAccount(reports);
  if (account === undefined) return { words: [], isCoordinatorHeard };
  const accountReports = () => reports.filter(({ lease }) => lease.account === account);
  if (unasked.size > 0 && !isCoordinatorHeard) {
    await queryAll(
      (await runWithTimeout(clock, RESPONSE_TIMEOUT_MS, signal, (end) => deps.hints(account, end))).flatMap(
        withLikelyPartners,
      ),
    );
    for (let round = 0; round < ROUNDS_MAX; round++) {
      const home = findNewestHome(accountReports())?.home;
      if (home === undefined || (await queryAll(withLikelyPartners(home))).length === 0) break;
    }
  }
  // A handshake can use up the time for a response.
  const isPartial = awaited.size > 0 || deps.holders.list().some(({ isPostponed }) => isPostponed);
  return { words: accountReports(), isCoordinatorHeard, ...(isPartial && { isPartial }) };
}

/**
 * Resolves a login name to an account from the members' reports. Prefers a serving node, because a stale copy may show
 * a reassigned name.
 */
function resolveAccount(reports: readonly AccountLocationReport[]): string | undefined {
  const serving = reports.find(({ role }) => role === 'home' || role === 'stand-in');
  return (serving?.lease ?? maxByEpoch(reports.map(({ lease }) => lease)))?.account;
}
