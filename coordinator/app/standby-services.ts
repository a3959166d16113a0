/** The active coordinator's services and status reporting for its standby. Part of the composition root. */
import type { Cancel } from '../../protocol/runtime/clock.js';
import type { LifecycleService } from '../../protocol/runtime/lifecycle.js';
import { SOLE_COORDINATOR_MACHINE_NUMBER } from '../../protocol/trust/coordinator-list.js';
import type { NodeRegistrationServerDeps } from '../peers/registration.js';
import type { StandbyStatus } from '../standby/status.js';
import { pollCoordinatorLists } from '../standby/survey.js';
import type { CoordinatorCore } from './core.js';

/**
 * Creates the service that sends changes to the standby. It starts before the adapters, so that a promoted coordinator
 * serves requests only after fetching the directory changes that members stored while it was offline.
 */
export function createStandbySyncService(core: CoordinatorCore): LifecycleService {
  const { seat, feeds, repository, store, members, counters, authority, secondMachine } = core;
  const releases: Cancel[] = [];
  const noteNumbers = () => {
    if (!seat.isSole) counters.noteGiven('nodeNumber', members.list().at(-1)?.nodeNumber ?? 0);
  };
  return {
    async start() {
      releases.push(
        repository.accounts.onApplied(({ account }) => feeds.repository.add({ kind: 'log', id: account })),
        repository.blobs.onAdded(({ blob }) => feeds.repository.add({ kind: 'file', id: blob })),
        // Reset the feeds after a failed write, which may have reached the disk without being added to a feed.
        store.onFailure(() => feeds.reset()),
        members.onChange(noteNumbers),
      );
      noteNumbers();
      if (seat.partner === undefined || seat.isTermAccepted) return;
      const voters = authority.voters().map(({ record }) => record);
      await pollCoordinatorLists(core, voters, undefined, (...member) => secondMachine.collect(...member));
    },
    async stop() {
      for (const release of releases.splice(0)) release();
    },
  };
}

/**
 * Creates the hooks that run when a member registers. They check that no newer coordinator has taken over, and fetch
 * any account directory changes that the member stored while the standby was offline.
 */
export function createFailoverRegistrationHooks({
  seat,
  terms,
  host,
  secondMachine,
}: CoordinatorCore): NodeRegistrationServerDeps['rosters'] {
  return {
    current: () => (seat.isActive ? seat.roster?.token : undefined),
    async hear(peer, name, { roster: token, witness }, signal) {
      const roster = token === undefined ? undefined : seat.check(token);
      if (token !== undefined) await seat.hear(token);
      seat.requireActive();
      if (witness !== undefined) await terms.hear(witness, name, roster);
      const mayHoldDeposits =
        !seat.isSole || (roster !== undefined && roster.active !== SOLE_COORDINATOR_MACHINE_NUMBER);
      if (mayHoldDeposits) await secondMachine.collect(host, peer, signal);
    },
  };
}

/** Returns the standby's status as the active coordinator sees it, or null if the network has no standby. */
export function getStandbyStatusSeenByActive({
  seat,
  feeds,
  authority,
  placement,
  election,
}: CoordinatorCore): StandbyStatus | null {
  if (seat.partner === undefined) return null;
  const { institution = null } = seat.partner;
  const voters = authority.voters().map(({ record }) => record);
  const withholds = (name: string) =>
    institution !== null && name !== institution && placement.maySendTo(name)?.includes(institution) === false;
  return {
    role: 'active',
    term: seat.term,
    institution,
    isConnected: feeds.directory.isFollowed,
    directoryLagMs: feeds.directory.lag?.ms ?? null,
    repositoryLagMs: feeds.repository.lag?.ms ?? null,
    hasAuthority: authority.isHeld,
    etcd: election?.status() ?? null,
    withheldBy: [...new Set(voters.map(({ name }) => name))].filter(withholds),
    problem: null,
  };
}

/** Adds a standby and returns the signed coordinator list that includes it. */
export async function addStandbyToCoordinatorList(
  { seat, counters, store }: CoordinatorCore,
  institution: string,
): Promise<string> {
  counters.assertHeard();
  // Save the counters for epochs and node numbers now. If none was issued yet, there is no stored row for the standby
  // to copy.
  await store.commit([counters.sameTerm()]);
  await seat.addStandby(institution);
  return seat.token;
}

export async function removeStandby({ seat, authority, feeds, host }: CoordinatorCore): Promise<void> {
  // Require a quorum, or two coordinator machines on either side of a network partition could remove each other.
  await authority.require();
  const standby = seat.partner?.peerId;
  await seat.removeStandby();
  feeds.reset();
  if (standby !== undefined) await host.disconnect(standby);
}
