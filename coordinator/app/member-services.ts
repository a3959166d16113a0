/**
 * Builds the coordinator's services for members and their accounts. core.ts calls these functions in order.
 * `later` gives access to services that are built afterwards, and must not be called during construction.
 */

import { FastLane } from '../../protocol/blobs/fast-lane.js';
import { reachCall } from '../../protocol/calls/members.js';
import { backupStatus } from '../../protocol/ops/backup/record.js';
import type { Gate, Host } from '../../protocol/runtime/p2p/host.js';
import { memberGate, openGate } from '../../protocol/trust/gater.js';
import { MemberList } from '../../protocol/trust/members.js';
import { isOrWasSeat } from '../../protocol/trust/roster.js';
import { call } from '../../protocol/wire/rpc.js';
import { Counters } from '../directory/counters.js';
import { Directory } from '../directory/directory.js';
import { Invitations } from '../directory/invitations.js';
import { Sessions } from '../directory/sessions.js';
import { SignIn } from '../directory/sign-in.js';
import { Terms } from '../directory/terms.js';
import { Drains } from '../drains/drains.js';
import { Demands } from '../homes/demands.js';
import { gapsFor } from '../homes/fit.js';
import { Homes } from '../homes/homes.js';
import { LostHomes } from '../homes/lost-homes.js';
import { Misplaced } from '../homes/misplaced.js';
import { Moves } from '../homes/moves.js';
import { Catalogs } from '../members/catalogs.js';
import { locateNode } from '../members/location.js';
import { Registry } from '../members/registry.js';
import { Witnesses } from '../members/witnesses.js';
import { NAMESPACES } from '../namespaces.js';
import { NetworkHolders } from '../peers/holders.js';
import { ReachabilityCheck } from '../peers/reachability.js';
import type { Forwarding } from '../repository/forwarding.js';
import { Heads } from '../repository/heads.js';
import { logEntries, missingOf } from '../repository/log-gaps.js';
import type { Repository } from '../repository/repository.js';
import { Authority } from '../standby/authority.js';
import type { CoreBase } from './base.js';

export type Registers = ReturnType<typeof createRegisters>;
export type HomeServices = ReturnType<typeof createHomeServices>;
export type AccessServices = ReturnType<typeof createAccessServices>;
export type Hosts = Awaited<ReturnType<typeof createHosts>>;

/** Creates the persistent registries of members and accounts. */
export function createRegisters(base: CoreBase, later: { forwarding(): Forwarding; host(): Host }) {
  const { options, live, lifecycle, network, key, store, lineage, seat, isFromKey, clock, log } = base;
  const counters = lifecycle.add('counters', new Counters({ store, seat }, { isFromKey }));
  const members = lifecycle.add(
    'members',
    new MemberList(
      { store, log },
      { network, coordinator: key.peerId, namespace: NAMESPACES.members, membersMax: options.peersMax * 2 },
    ),
  );
  const directory = lifecycle.add(
    'directory',
    new Directory({
      store,
      clock,
      signer: key,
      counters,
      isErased: base.tombstones.has,
      withNewLease: (account) => later.forwarding().mark(account, 'lease'),
    }),
  );
  const registry = lifecycle.add(
    'registry',
    new Registry(
      {
        store,
        uncounted: lineage.uncounted,
        clock,
        log,
        members,
        locate: ({ peerId, addresses }) => locateNode([later.host().remoteAddress(peerId), ...addresses], base.locate),
      },
      live.follow(() => ({
        silentMs: options['liveness.silentMs'],
        deadMs: options['liveness.deadMs'],
        redialMs: options['liveness.redialMs'],
        peersMax: options.peersMax,
      })),
    ),
  );
  base.placement.use({ members, statusOf: (peer) => registry.get(peer)?.record, standby: () => seat.partner });
  const authority = new Authority({
    seat,
    registry,
    holdsLease: () => base.election?.status().holdsLease ?? false,
    isFollowed: () => base.feeds.directory.isFollowed && base.feeds.directory.lag !== null,
    clock,
  });
  return { authority, counters, members, directory, registry };
}

/** Creates the services that assign each account its home node. */
export function createHomeServices(
  base: CoreBase,
  { directory, registry }: Registers,
  later: { host(): Host; repository(): Repository },
) {
  const { options, live, lifecycle, clock, log } = base;
  const heads = new Heads();
  const witnesses = lifecycle.add(
    'witnesses',
    new Witnesses({
      ask: async (witness, peer, signal) => (await call(later.host(), witness, reachCall, { peer }, signal)).reached,
      registry,
      clock,
      log,
    }),
  );
  const catalogs = new Catalogs({ registry });
  // Nodes repeat their requirement reports, so these writes are excluded from restore detection.
  const demands = new Demands({ store: base.lineage.uncounted, isErased: base.tombstones.has, clock });
  const homes = new Homes(
    {
      directory,
      registry,
      witnesses,
      async fit(account) {
        const demand = await demands.of(account);
        return { demand, gapOf: gapsFor(demand, catalogs) };
      },
      placement: base.placement,
      // The repository has no log of a local-only account, so the missing entries are unknown.
      missing: async (account) =>
        base.placement.isLocalOnly(account)
          ? undefined
          : missingOf({ heads, registry, repository: later.repository() }, account),
      logEntries: (account) => logEntries({ repository: later.repository() }, account),
      clock,
      log,
    },
    live.follow(() => ({
      wellMs: options['liveness.wellMs'],
      thresholds: {
        deadMs: options['liveness.deadMs'],
        massWindowMs: options['liveness.massWindowMs'],
        massHoldMs: options['liveness.massHoldMs'],
        loopLateMs: options['liveness.loopLateMs'],
        startGraceMs: options['liveness.startGraceMs'],
      },
    })),
  );
  const moves = new Moves(
    { homes, registry, demands, catalogs, clock },
    live.follow(() => ({ wellMs: options['liveness.wellMs'], graceMs: options['liveness.graceMinutes'] * 60_000 })),
  );
  return { heads, witnesses, homes, catalogs, demands, moves };
}

/** Creates the services for user sign-in, node invitations and coordinator terms. */
export function createAccessServices(base: CoreBase, { counters, members, directory, registry, authority }: Registers) {
  const { options, lifecycle, network, networkKey, folder, key, store, lineage, clock, random, log } = base;
  const sessions = lifecycle.add('sessions', new Sessions({ store, clock, random, signer: key, directory }, options));
  const signIn = new SignIn({ directory, clock });
  const invitations = lifecycle.add(
    'invitations',
    new Invitations(
      {
        store,
        clock,
        random,
        signer: key,
        counters,
        members,
        memberOps: (member) => registry.memberOps(member),
        requireAuthority: () => authority.require(),
      },
      { network },
    ),
  );

  const terms = lifecycle.add(
    'terms',
    new Terms(
      { store, lineage, counters, invitations, networkKey, seat: base.seat, signer: key, clock, log },
      { network, storeId: folder.info.storeId, isRestored: backupStatus(folder.path).restoredFrom !== null },
    ),
  );
  return { sessions, signIn, invitations, terms };
}

/** Creates two libp2p hosts: one for members, and the lobby for joining nodes. adapters.ts starts both. */
export async function createHosts(base: CoreBase, { members }: Registers) {
  const { options, createHost, key, clock, random, log } = base;
  const hostDeps = { key, log, clock };
  const membersOnly = memberGate({ members, clock });
  const gate: Gate = { admits: (peer) => membersOnly.admits(peer) || isOrWasSeat(base.seat.roster, peer) };
  const host = await createHost(
    { ...hostDeps, gate },
    {
      listen: options['network.listen'],
      announce: options['network.announce'],
      fastLane: options['network.fastLane'],
      gossip: true,
      dht: true,
      peersMax: options.peersMax,
    },
  );
  const fastLane = new FastLane({ host, clock, random, log });
  const lobby = await createHost(
    { ...hostDeps, gate: openGate },
    { listen: options['lobby.listen'], announce: options['lobby.announce'], gossip: false, dht: false },
  );
  return { host, fastLane, lobby };
}

/** Creates the services that react when a member is lost, unreachable or draining. */
export function createSupervision(base: CoreBase, services: Registers & HomeServices & Hosts, repository: Repository) {
  const { options, live, lifecycle, network, key, store, fetch: fetcher, clock, random, log } = base;
  const { counters, directory, registry, homes, witnesses, host } = services;
  lifecycle.add(
    'lost homes',
    new LostHomes(
      { directory, registry, homes, witnesses, clock, log },
      live.follow(() => ({ graceMs: options['liveness.graceMinutes'] * 60_000 })),
    ),
  );

  lifecycle.add(
    'misplaced accounts',
    new Misplaced({ placement: base.placement, directory, registry, homes, clock, log }),
  );
  const reachability = new ReachabilityCheck({ clock, random, fetch: fetcher }, options);
  const drains = lifecycle.add(
    'drains',
    new Drains(
      {
        registry,
        directory,
        counters,
        store,
        isErased: base.tombstones.has,
        queries: new NetworkHolders({ host, repository, clock }),
        signer: key,
        clock,
        random,
        log,
      },
      live.follow(() => ({ network, copies: options.copies, startGraceMs: options['liveness.startGraceMs'] })),
    ),
  );
  return { reachability, drains };
}
