/**
 * Builds the services that read shared items from accounts on other nodes (network/sharing/). Part of the composition
 * root.
 */
import type { Whom } from '../../protocol/calls/detour.js';
import { isInstitutionLog } from '../../protocol/trust/institution.js';
import { search } from '../network/failover/search.js';
import { OtherHomes } from '../network/homes/other-homes.js';
import { CopyCheck } from '../network/sharing/copy-check.js';
import { OwnerSearch } from '../network/sharing/owner-search.js';
import type { DetourCalls } from '../peers/detour-calls.js';
import type { Network } from '../peers/network.js';
import { SharingCalls } from '../peers/sharing-calls.js';
import type { JoinedDeps } from './member-peers.js';

export type SharedReads = ReturnType<typeof createSharedReads>;

export function createSharedReads(
  { core, record: { coordinator } }: JoinedDeps,
  { network, detours, member }: { network: Network; detours: DetourCalls; member(node: number): string | undefined },
) {
  const { host, registration, directory, detection, peers: holders, lanes: courier } = network;
  const { placement } = core;
  const { clock, logger } = core.runtime;
  const base = { self: core.key.peerId, coordinator, registration, directory, holders, courier, clock, logger };
  const calls = new SharingCalls({ host, coordinator, accountLog: core.log, clock, log: logger });
  const followersOf = (home: string) => detection.get(home)?.announcement?.followers;
  const queryLocation = detours.ask.bind(detours);
  const searchMembers = (query: Whom, signal = new AbortController().signal) =>
    search({ ...base, ask: queryLocation, hints: detours.hints.bind(detours) }, query, signal);
  const copies = new CopyCheck({
    ...base,
    log: core.log,
    search: searchMembers,
    whereabouts: queryLocation,
    followersOf: (home, account) => {
      // Followers receive no entries of accounts that they may not hold, and other institutions never see a local-only
      // account.
      const announced = followersOf(home) ?? (placement.isLocalOnly(account) ? [] : undefined);
      return announced?.filter((peer) => placement.mayPlace(account, peer));
    },
    extent: (account, signal) => calls.extent(account, signal),
  });
  const otherHomes = new OtherHomes({
    ...base,
    leases: core.guests,
    placement,
    directory: new OwnerSearch({ ...base, followersOf, member, ask: calls.owners.bind(calls) }),
    check: (id) => (isInstitutionLog(id) ? core.institutions.refresh(id).then(() => true) : copies.check(id)),
    named: async (login) => (await searchMembers({ login })).words[0]?.lease.account,
  });
  return { calls, copies, otherHomes };
}
