/** Builds the services that fetch and replicate institutions' logs on a member node. Called by member-services.ts. */

import { type AdminActionOnUser, administerUserCall } from '../../protocol/calls/administration.js';
import { institutionOfAccount, isRoleGroupQuotaLogId } from '../../protocol/trust/institution.js';
import { callPeer } from '../../protocol/wire/rpc.js';
import { handleRemoteAdminActionOnUser } from '../accounts/administration/user-actions.js';
import type { CleanupNetwork } from '../accounts/cleanup/cleanup.js';
import type { AccountHomeManager } from '../network/homes/homes.js';
import {
  InstitutionLogReplicationTracker,
  type InstitutionLogReplicationTrackerDeps,
} from '../network/institutions/custody.js';
import { InstitutionLogFollower } from '../network/institutions/follower.js';
import { InstitutionNodeIndex } from '../network/institutions/node-index.js';
import { RemoteUserAdminClient, type RemoteUserAdminClientDeps } from '../network/institutions/user-homes.js';
import type { HolderAbsenceMonitor } from '../network/replication/holder-watch.js';
import { findHolder, isHolderReachable } from '../network/replication/holders.js';
import { CourseRpcEndpoint } from '../peers/course-calls.js';
import type { NodePeerNetwork } from '../peers/network.js';
import type { JoinedNodeServicesDeps } from './member-peers.js';

export function createRoleGroupQuotaSyncServices(
  { core, record, gate }: JoinedNodeServicesDeps,
  { members, peers, lanes }: NodePeerNetwork,
  holders: HolderAbsenceMonitor,
  answerFor: InstitutionLogReplicationTrackerDeps['answerFor'],
) {
  const { institutions, log } = core;
  const { clock, logger } = core.runtime;
  const self = core.key.peerId;
  const institutionNodes = new InstitutionNodeIndex(members);
  const nodesOf = (id: string) => institutionNodes.nodesOf(id);
  const hasLeft = (peer: string) => members.get(peer) === undefined || peers.status(peer)?.state === 'drained';
  const follower = new InstitutionLogFollower({
    self,
    coordinator: record.coordinator,
    nodesOf,
    hasLeft,
    log,
    courier: lanes,
    holders: peers,
    isFrozen: () => gate.frozen,
    store: core.lineage.uncounted,
    clock,
    logger,
  });
  institutions.fetcher = {
    refresh: (id, maxAgeMs) => follower.refresh(id, maxAgeMs),
    isUnconfirmed: (id) => follower.isUnconfirmed(id),
    isUnanswered: (id) => follower.isUnanswered(id),
    isWrittenElsewhere: (id) => follower.isWrittenElsewhere(id),
    hasRegisteredNode: (id) => nodesOf(id).some((peer) => peer === self || peers.status(peer)?.version !== undefined),
    isTemporaryHome: (account) => core.guests.isOpen(account),
  };
  const custody = new InstitutionLogReplicationTracker({
    institutions,
    homed: () => core.leases.accounts(),
    leases: core.guests,
    log,
    holders,
    nodesOf,
    isGone: (peer) => peer !== self && (hasLeft(peer) || holders.get(peer)?.absence === 'gone'),
    fetch: (id) => follower.require(id),
    answerFor,
    clock,
    logger,
  });
  const fetchRightsOf = async (account: string) => {
    const id = institutions.idOf(account);
    if (id === undefined) return;
    await follower.require(id);
    await institutions.refresh(id);
  };
  return { follower, custody, fetchRightsOf };
}

/**
 * Builds the client and the handler for admin actions that run on a user's home node. `searchHome` finds the home while
 * the coordinator is down.
 */
export function createRemoteUserAdmin(
  { core, domain, record }: JoinedNodeServicesDeps,
  { host, members, peers, directory, registration }: NodePeerNetwork,
  otherHomes: RemoteUserAdminClientDeps['otherHomes'],
  searchHome: RemoteUserAdminClientDeps['locate'],
) {
  const { institutions, accounts, log } = core;
  const institutionOf = async (account: string) => {
    if (isRoleGroupQuotaLogId(account)) return undefined;
    if (Object.keys(await log.vector(account)).length === 0) {
      const listed = await directory.byId(account);
      return listed && institutionOfAccount(listed, members);
    }
    await institutions.affiliations.learn(account);
    return institutions.nameOf(account);
  };
  const administer = (peer: string, account: string, action: AdminActionOnUser) =>
    handleRemoteAdminActionOnUser({ ...domain, accounts, institutionOf }, members.institutionOf(peer), account, action);
  const userHomes = new RemoteUserAdminClient({
    institution: record.name,
    institutionOf,
    hasNode: (name) => members.list().some((one) => one.name === name && peers.status(one.peerId)?.state !== 'drained'),
    listedUsers: () => directory.remoteUsers(),
    async *heldUsers() {
      for await (const account of log.accounts()) if ((await institutionOf(account)) === record.name) yield account;
    },
    otherHomes,
    async locate(account) {
      if (!registration.registered) return searchHome(account);
      const { home, serves } = await directory.locate(account);
      return serves ? home : undefined;
    },
    call: (home, account, action) =>
      home === host.peerId
        ? administer(home, account, action)
        : callPeer(host, home, administerUserCall, { account, action }),
    recall: (account) => directory.recall(account),
    isServedHere: (account) => accounts.isHome(account) && domain.homes.status(account).at === 'here',
    nameOf: (peer) => peers.nameOf(peer),
    clock: core.runtime.clock,
  });
  return { userHomes, administer };
}

/** Builds the calls with which users join another institution's course, and trainers follow users of other nodes. */
export function createCourseCalls(
  { core, domain, secondHolder }: JoinedNodeServicesDeps,
  { host, members, peers, directory }: NodePeerNetwork,
  homeOf: (account: string) => Promise<string | undefined>,
) {
  const institutionNodes = new InstitutionNodeIndex(members);
  const isWriter = (peer: string) =>
    peer !== core.key.peerId && members.get(peer) !== undefined && peers.status(peer)?.state !== 'drained';
  const isReachable = (peer: string) => {
    const holder = findHolder(peers, peer);
    return holder !== undefined && isHolderReachable(holder);
  };
  return new CourseRpcEndpoint({
    ...{ host, directory, homeOf, secondHolder },
    courses: domain.courses,
    enrolments: domain.enrolments,
    tally: domain.courseTally,
    logOfNode: (peer) => core.institutions.idOfNode(peer),
    writersOf: (log) =>
      institutionNodes
        .nodesOf(log)
        .filter(isWriter)
        .sort((a, b) => Number(isReachable(b)) - Number(isReachable(a))),
    nameOf: (peer) => peers.nameOf(peer),
    clock: core.runtime.clock,
    log: core.runtime.logger,
  });
}

export function createCleanupNetwork(
  { host, members, peers, directory, registration }: NodePeerNetwork,
  homes: Pick<AccountHomeManager, 'gatherLog'>,
  separateLogs: { listUnfetched(account: string): readonly unknown[] },
  follower: Pick<InstitutionLogFollower, 'confirm'>,
): CleanupNetwork {
  const institutionNodes = new InstitutionNodeIndex(members);
  const isSilent = (peer: string) => {
    const { state = 'serving', routable = false } = peers.status(peer) ?? {};
    return !routable && !['joined', 'drained', 'revoked'].includes(state) && peers.liveness(peer) !== 'left';
  };
  return {
    isRegistered: () => registration.registered,
    listSilentMembers: () => members.list().filter(({ peerId }) => peerId !== host.peerId && isSilent(peerId)),
    hasReachableNode: (log) => institutionNodes.nodesOf(log).some((peer) => peers.status(peer)?.routable),
    confirmRules: (log) => follower.confirm(log),
    confirm: async (account) =>
      (await directory.waiting(account)).length === 0 &&
      (await homes.gatherLog(account)) &&
      separateLogs.listUnfetched(account).length === 0,
  };
}
