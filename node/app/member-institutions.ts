/** Builds the services that fetch and replicate institutions' logs on a member node. Called by member-services.ts. */

import { administerCall, type UserAction } from '../../protocol/calls/administration.js';
import { institutionOfAccount, isInstitutionLog } from '../../protocol/trust/institution.js';
import { call } from '../../protocol/wire/rpc.js';
import { isUpgradedVersion } from '../../protocol/wire/versions.js';
import { actForInstitution } from '../accounts/administration/user-actions.js';
import { Custody, type CustodyDeps } from '../network/institutions/custody.js';
import { InstitutionFollower } from '../network/institutions/follower.js';
import { Roster } from '../network/institutions/roster.js';
import { NetworkUserHomes, type NetworkUserHomesDeps } from '../network/institutions/user-homes.js';
import type { HolderWatch } from '../network/replication/holder-watch.js';
import type { Network } from '../peers/network.js';
import type { JoinedDeps } from './member-peers.js';

export function createInstitutionParts(
  { core, record, gate }: JoinedDeps,
  { members, peers, lanes }: Network,
  holders: HolderWatch,
  answerFor: CustodyDeps['answerFor'],
) {
  const { institutions, log } = core;
  const { clock, logger } = core.runtime;
  const self = core.key.peerId;
  const institutionNodes = new Roster(members);
  const nodesOf = (id: string) => institutionNodes.nodesOf(id);
  const hasLeft = (peer: string) => members.get(peer) === undefined || peers.status(peer)?.state === 'drained';
  const follower = new InstitutionFollower({
    self,
    coordinator: record.coordinator,
    nodesOf,
    hasLeft,
    log,
    courier: lanes,
    holders: peers,
    isFrozen: () => gate.frozen,
    clock,
    logger,
  });
  institutions.fetcher = {
    refresh: (id, maxAgeMs) => follower.refresh(id, maxAgeMs),
    isUnconfirmed: (id) => follower.isUnconfirmed(id),
    hasUpgradedNode: (id) =>
      nodesOf(id).some((peer) => peer === self || isUpgradedVersion(peers.status(peer)?.version)),
  };
  const custody = new Custody({
    institutions,
    homed: () => core.leases.accounts(),
    leases: core.guests,
    log,
    holders,
    nodesOf,
    isGone: (peer) => peer !== self && (hasLeft(peer) || holders.get(peer)?.absence === 'gone'),
    isUpgraded: () => core.neighbours.now.isUpgraded(),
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
export function createAdministration(
  { core, domain, record }: JoinedDeps,
  { host, members, peers, directory, registration }: Network,
  otherHomes: NetworkUserHomesDeps['otherHomes'],
  searchHome: NetworkUserHomesDeps['locate'],
) {
  const { institutions, accounts, log } = core;
  const institutionOf = async (account: string) => {
    if (isInstitutionLog(account)) return undefined;
    if (Object.keys(await log.vector(account)).length === 0) {
      const listed = await directory.byId(account);
      return listed && institutionOfAccount(listed, members);
    }
    await institutions.affiliations.learn(account);
    return institutions.nameOf(account);
  };
  const administer = (peer: string, account: string, action: UserAction) =>
    actForInstitution({ ...domain, accounts, institutionOf }, members.institutionOf(peer), account, action);
  const userHomes = new NetworkUserHomes({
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
      home === host.peerId ? administer(home, account, action) : call(host, home, administerCall, { account, action }),
    recall: (account) => directory.recall(account),
    isServedHere: (account) => accounts.isHome(account) && domain.homes.status(account).at === 'here',
    nameOf: (peer) => peers.nameOf(peer),
    clock: core.runtime.clock,
  });
  return { userHomes, administer };
}
