/**
 * Builds the services that read shared items from accounts on other nodes (network/sharing/). Part of the composition
 * root.
 */

import type { AccountIdOrLogin } from '../../protocol/calls/fallback-routing.js';
import { countVectorEntries } from '../../protocol/log/segment.js';
import { isRoleGroupQuotaLogId } from '../../protocol/trust/institution.js';
import type { CoordinatorOutageUserRouter } from '../network/failover/fallback-router.js';
import { searchMembersForAccount } from '../network/failover/search.js';
import { RemoteAccountReader } from '../network/homes/other-homes.js';
import { SharedItemOwnerLogRefresher } from '../network/sharing/copy-check.js';
import { NetworkSharedItemOwnerSearch } from '../network/sharing/owner-search.js';
import { RemotePeekClient, servePeeks } from '../network/sharing/remote-peeks.js';
import { confirmUnchangedLogs } from '../network/sharing/unchanged-logs.js';
import type { FallbackUserRoutingRpcEndpoint } from '../peers/fallback-calls.js';
import type { NodePeerNetwork } from '../peers/network.js';
import { SharedItemLookupRpcEndpoint } from '../peers/sharing-calls.js';
import type { JoinedNodeServicesDeps } from './member-peers.js';

export type RemoteSharingServices = ReturnType<typeof createRemoteSharingServices>;

export function createRemoteSharingServices(
  { core, domain, record: { coordinator } }: JoinedNodeServicesDeps,
  {
    network,
    detours,
    router,
    member,
  }: {
    network: NodePeerNetwork;
    detours: FallbackUserRoutingRpcEndpoint;
    router: Pick<CoordinatorOutageUserRouter, 'ownLeases' | 'verifyLease'>;
    member(node: number): string | undefined;
  },
) {
  const { host, registration, directory, detection, peers: holders, lanes: courier } = network;
  const { placement } = core;
  const { clock, logger } = core.runtime;
  const base = { self: core.key.peerId, coordinator, registration, directory, holders, courier, clock, logger };
  const isInDoubt = (account: string) => router.ownLeases.isInDoubt(account) || core.neighbours.now.isOutdated(account);
  const isServing = (account: string) => core.guests.current(account) !== undefined && !isInDoubt(account);
  const calls = new SharedItemLookupRpcEndpoint({
    host,
    coordinator,
    accountLog: core.log,
    isServing,
    async computePeeks(peer, queries) {
      if (!network.members.admits(peer, clock.now())) return queries.map(() => null);
      const mayHaveBlob = (blob: string) => courier.mayGive(blob, peer);
      const mayHaveLog = (account: string) => placement.learn(account).then(() => placement.mayPlace(account, peer));
      const { peeks } = domain.datasets;
      return servePeeks({ accountLog: core.log, blobs: core.blobs, peeks, mayHaveBlob, mayHaveLog, clock }, queries);
    },
    clock,
    log: logger,
  });
  const remotePeeks = new RemotePeekClient({
    accountLog: core.log,
    isReachable: (peer) => peer !== core.key.peerId && holders.status(peer)?.routable === true,
    mayPlace: (account, peer) => placement.mayPlace(account, peer),
    call: calls.peeks.bind(calls),
    readFirstChunk: ({ id, size }, signal) => courier.readFirstChunk({ blob: id, size }, signal),
    clock,
    logger,
  });
  const followersOf = (home: string) => detection.get(home)?.announcement?.followers;
  const queryLocation = detours.ask.bind(detours);
  const searchMembers = (query: AccountIdOrLogin, signal = new AbortController().signal) =>
    searchMembersForAccount({ ...base, ask: queryLocation, hints: detours.hints.bind(detours) }, query, signal);
  const copies = new SharedItemOwnerLogRefresher({
    ...base,
    log: core.log,
    search: searchMembers,
    whereabouts: queryLocation,
    followersOf: (home, account) => {
      // Count only the log partners that placement rules allow to hold the account, since the others receive none of
      // its entries. A local-only account has none in other institutions.
      const announced = followersOf(home) ?? (placement.isLocalOnly(account) ? [] : undefined);
      return announced?.filter((peer) => placement.mayPlace(account, peer));
    },
    syncAnnouncements: (peer) => detection.syncWith(peer),
    extent: (account, signal) => calls.extent(account, signal),
  });
  const owners = new NetworkSharedItemOwnerSearch({
    ...base,
    followersOf,
    member,
    ask: calls.owners.bind(calls),
    findLocalOnlyAccount: () => [...placement.rules.accounts.keys()].find((id) => placement.isLocalHere(id)),
  });
  const otherHomes = new RemoteAccountReader({
    ...base,
    leases: core.guests,
    isTemporaryHome: (account) => core.guests.isOpen(account),
    formerLeases: {
      isInDoubt,
      verify: async (account) => (await router.verifyLease(account)) && !core.neighbours.now.isOutdated(account),
    },
    placement,
    directory: owners,
    check: (id) => (isRoleGroupQuotaLogId(id) ? core.institutions.refresh(id).then(() => true) : copies.check(id)),
    countEntries: async (id) => countVectorEntries(await core.log.vector(id)),
    confirmUnchanged: (accounts, confirm) =>
      confirmUnchangedLogs({ ...base, log: core.log, askHome: calls.unchanged.bind(calls) }, accounts, confirm),
    named: async (login) => (await searchMembers({ login })).words[0]?.lease.account,
  });
  return { calls, copies, owners, otherHomes, remotePeeks };
}
