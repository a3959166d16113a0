/** Builds the parts that follow and keep institutions' logs at a member. Called by member-services.ts. */
import { isUpgradedVersion } from '../../protocol/wire/versions.js';
import { Custody, type CustodyDeps } from '../network/institutions/custody.js';
import { InstitutionFollower } from '../network/institutions/follower.js';
import { Roster } from '../network/institutions/roster.js';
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
  const roster = new Roster(members);
  const nodesOf = (id: string) => roster.nodesOf(id);
  const follower = new InstitutionFollower({
    self,
    coordinator: record.coordinator,
    nodesOf,
    log,
    courier: lanes,
    holders: peers,
    isFrozen: () => gate.frozen,
    clock,
    logger,
  });
  institutions.fetcher = {
    refresh: (id, maxAgeMs) => follower.refresh(id, maxAgeMs),
    hasUpgradedNode: (id) =>
      nodesOf(id).some((peer) => peer === self || isUpgradedVersion(peers.status(peer)?.version)),
  };
  const hasLeft = (peer: string) => members.get(peer) === undefined || peers.status(peer)?.state === 'drained';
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
