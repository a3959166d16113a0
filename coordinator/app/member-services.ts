/**
 * Builds the coordinator's services for members and their accounts. core.ts calls these functions in order.
 * `later` gives access to services that are built afterwards, and must not be called during construction.
 */

import { FastTransferChannel } from '../../protocol/blobs/fast-channel.js';
import { copyAccountLogCall } from '../../protocol/calls/handover.js';
import { indirectProbeCall } from '../../protocol/calls/members.js';
import { readBackupStatus } from '../../protocol/ops/backup/record.js';
import { ReleaseCheck } from '../../protocol/releases/check.js';
import type { P2pHost, PeerConnectionGate } from '../../protocol/runtime/p2p/host.js';
import { isOrWasCoordinatorMachine } from '../../protocol/trust/coordinator-list.js';
import { allowAllPeersGate, createMembersOnlyGate } from '../../protocol/trust/gater.js';
import { NodeMembershipList } from '../../protocol/trust/members.js';
import { callPeer } from '../../protocol/wire/rpc.js';
import { CoordinatorSerialNumberCounters } from '../directory/counters.js';
import { CoordinatorAccountDirectory } from '../directory/directory.js';
import { NodeInvitationService } from '../directory/invitations.js';
import { GatewayBrowserSessions } from '../directory/sessions.js';
import { SignInPasswordVerifier } from '../directory/sign-in.js';
import { CoordinatorRestoreDetector } from '../directory/terms.js';
import { CoordinatorDrainManager } from '../drains/drains.js';
import { restoreForgottenReceipts } from '../drains/forgotten-receipts.js';
import { AccountToolAndReferenceNeedsStore } from '../homes/demands.js';
import { createUnmetRequirementCounter } from '../homes/fit.js';
import { HomeNodeAssigner } from '../homes/homes.js';
import { AccountLogCopier } from '../homes/log-copies.js';
import { LostNodeFailover } from '../homes/lost-homes.js';
import { MisplacedAccountMover } from '../homes/misplaced.js';
import { AccountMoveDecider } from '../homes/moves.js';
import { ToolAndReferenceCatalogsByNode } from '../members/catalogs.js';
import { DepartureTracker } from '../members/departures.js';
import { locateNode } from '../members/location.js';
import { MemberNodeRegistry } from '../members/registry.js';
import { IndirectNodeProber } from '../members/witnesses.js';
import { COORDINATOR_STORE_NAMESPACES } from '../namespaces.js';
import { DrainHolderQueryClient } from '../peers/holders.js';
import { NodeReachabilityChecker } from '../peers/reachability.js';
import type { AccountLogToHomeForwarder } from '../repository/forwarding.js';
import { NodeAccountLogPositionTracker } from '../repository/heads.js';
import { countChangesOnUnreachableNodes, countLogEntriesAtCoordinator } from '../repository/log-gaps.js';
import type { CoordinatorDataRepository } from '../repository/repository.js';
import { CoordinatorWriteQuorumGuard } from '../standby/authority.js';
import type { CoordinatorSharedResources } from './base.js';

export type NodeAndAccountRegistries = ReturnType<typeof createNodeAndAccountRegistries>;
export type HomeAssignmentServices = ReturnType<typeof createHomeAssignmentServices>;
export type SignInAndInvitationServices = ReturnType<typeof createSignInAndInvitationServices>;
export type CoordinatorLibp2pHosts = Awaited<ReturnType<typeof createCoordinatorLibp2pHosts>>;

/** Creates the persistent registries of members and accounts. */
export function createNodeAndAccountRegistries(
  base: CoordinatorSharedResources,
  later: { forwarding(): AccountLogToHomeForwarder; host(): P2pHost },
) {
  const { options, live, lifecycle, network, key, store, lineage, seat, isFromKey, clock, log } = base;
  const counters = lifecycle.add('counters', new CoordinatorSerialNumberCounters({ store, seat }, { isFromKey }));
  const members = lifecycle.add(
    'members',
    new NodeMembershipList(
      { store, log },
      {
        network,
        coordinator: key.peerId,
        namespace: COORDINATOR_STORE_NAMESPACES.members,
        membersMax: options.peersMax * 2,
      },
    ),
  );
  const directory = lifecycle.add(
    'directory',
    new CoordinatorAccountDirectory({
      store,
      clock,
      signer: key,
      counters,
      isErased: base.tombstones.has,
      withNewLease: (account) => later.forwarding().mark(account, 'lease'),
    }),
  );
  lifecycle.add('forgotten receipts', { start: () => restoreForgottenReceipts({ store, log }) });
  const registry = lifecycle.add(
    'registry',
    new MemberNodeRegistry(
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
  const authority = new CoordinatorWriteQuorumGuard({
    seat,
    registry,
    holdsLease: () => base.election?.status().holdsLease ?? false,
    isFollowed: () => base.feeds.directory.isFollowed && base.feeds.directory.lag !== null,
    clock,
  });
  return { authority, counters, members, directory, registry };
}

/** Creates the services that assign each account its home node. */
export function createHomeAssignmentServices(
  base: CoordinatorSharedResources,
  { directory, registry }: NodeAndAccountRegistries,
  later: { host(): P2pHost; repository(): CoordinatorDataRepository },
) {
  const { options, live, lifecycle, clock, log } = base;
  const heads = new NodeAccountLogPositionTracker();
  const witnesses = lifecycle.add(
    'witnesses',
    new IndirectNodeProber({
      ask: async (witness, peer, signal) =>
        (await callPeer(later.host(), witness, indirectProbeCall, { peer }, signal)).reached,
      registry,
      clock,
      log,
    }),
  );
  const catalogs = new ToolAndReferenceCatalogsByNode({ registry });
  // Nodes resend their accounts' tool and reference data requirements, so losing them is harmless. Saving them
  // therefore does not advance the write counter that detects a restore from backup.
  const demands = new AccountToolAndReferenceNeedsStore({
    store: base.lineage.uncounted,
    isErased: base.tombstones.has,
    clock,
  });
  const logEntries = (account: string) => countLogEntriesAtCoordinator({ repository: later.repository() }, account);
  const copier = lifecycle.add(
    'log copies',
    new AccountLogCopier({
      copy: (to, { account, home }, signal) =>
        callPeer(later.host(), to, copyAccountLogCall, { account, home }, signal),
      logEntries: async (account) => (base.placement.isLocalOnly(account) ? undefined : logEntries(account.account)),
      clock,
      log,
    }),
  );
  const homes = new HomeNodeAssigner(
    {
      directory,
      registry,
      witnesses,
      fit: async (account) => createUnmetRequirementCounter(await demands.of(account), catalogs),
      placement: base.placement,
      // The repository has no log of a local-only account, so the missing entries are unknown.
      missing: async (account) =>
        base.placement.isLocalOnly(account)
          ? undefined
          : countChangesOnUnreachableNodes({ heads, registry, repository: later.repository() }, account),
      logEntries,
      copier,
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
  const moves = new AccountMoveDecider(
    { homes, registry, demands, catalogs, clock },
    live.follow(() => ({ wellMs: options['liveness.wellMs'], graceMs: options['liveness.graceMinutes'] * 60_000 })),
  );
  return { heads, witnesses, homes, catalogs, demands, moves };
}

/** Creates the services for user sign-in, node invitations, coordinator terms and departures. */
export function createSignInAndInvitationServices(
  base: CoordinatorSharedResources,
  { counters, members, directory, registry, authority }: NodeAndAccountRegistries,
) {
  const { options, lifecycle, network, networkKey, folder, key, store, lineage, clock, random, log } = base;
  const sessions = lifecycle.add(
    'sessions',
    new GatewayBrowserSessions({ store, clock, random, signer: key, directory }, options),
  );
  const signIn = new SignInPasswordVerifier({ directory, clock });
  const invitations = lifecycle.add(
    'invitations',
    new NodeInvitationService(
      {
        store,
        clock,
        random,
        log: base.log,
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
    new CoordinatorRestoreDetector(
      { store, lineage, counters, invitations, networkKey, seat: base.seat, signer: key, clock, log },
      { network, storeId: folder.info.storeId, isRestored: readBackupStatus(folder.path).restoredFrom !== null },
    ),
  );
  const departures = lifecycle.add(
    'departures',
    new DepartureTracker(
      {
        registry,
        members,
        noteReceipt: (receipt) => counters.noteGiven('receipt', receipt),
        hasAccounts: (peer) => directory.homes(peer) > 0,
        isBeforeRestore: (at) => terms.isBeforeRestore(at),
        signer: key,
        clock,
        log,
      },
      { startGraceMs: options['liveness.startGraceMs'] },
    ),
  );
  return { sessions, signIn, invitations, terms, departures };
}

/**
 * Creates two libp2p hosts: one for members, and one (`lobby`) for non-members that ask to join. adapters.ts starts
 * both.
 */
export async function createCoordinatorLibp2pHosts(
  base: CoordinatorSharedResources,
  { members }: NodeAndAccountRegistries,
) {
  const { options, createHost, key, clock, random, log } = base;
  const hostDeps = { key, log, clock };
  const membersOnly = createMembersOnlyGate({ members, clock });
  const gate: PeerConnectionGate = {
    admits: (peer) => membersOnly.admits(peer) || isOrWasCoordinatorMachine(base.seat.roster, peer),
  };
  const relay = options['network.relay']
    ? { admits: membersOnly.admits, bytesPerSecond: () => options['network.relayBytesPerSecond'] }
    : undefined;
  const nameOf = (peer: string) => members.get(peer)?.credential.name;
  const releaseCheck = new ReleaseCheck(
    { gate: base.releaseGate, host: (): P2pHost => host, nameOf, clock, log },
    { network: base.network, coordinator: key.peerId },
  );
  const host = await createHost(
    { ...hostDeps, gate, check: releaseCheck, relay },
    {
      listen: options['network.listen'],
      announce: options['network.announce'],
      fastLane: options['network.fastLane'],
      gossip: true,
      dht: true,
      keptPorts: undefined,
      peersMax: options.peersMax,
    },
  );
  const fastLane = new FastTransferChannel({ host, clock, random, log });
  const lobby = await createHost(
    { ...hostDeps, gate: allowAllPeersGate, check: undefined },
    {
      listen: options['lobby.listen'],
      announce: options['lobby.announce'],
      keptPorts: undefined,
      gossip: false,
      dht: false,
    },
  );
  return { host, releaseCheck, fastLane, lobby };
}

/** Creates the services that react when a member is lost, unreachable or draining. */
export function createNodeLossAndDrainServices(
  base: CoordinatorSharedResources,
  services: NodeAndAccountRegistries & HomeAssignmentServices & CoordinatorLibp2pHosts,
  repository: CoordinatorDataRepository,
) {
  const { options, live, lifecycle, network, key, store, fetch: fetcher, clock, random, log } = base;
  const { counters, directory, registry, homes, witnesses, host } = services;
  lifecycle.add(
    'lost homes',
    new LostNodeFailover(
      { directory, registry, homes, witnesses, clock, log },
      live.follow(() => ({ graceMs: options['liveness.graceMinutes'] * 60_000 })),
    ),
  );

  lifecycle.add(
    'misplaced accounts',
    new MisplacedAccountMover({ placement: base.placement, directory, registry, homes, clock, log }),
  );
  const reachability = new NodeReachabilityChecker({ clock, random, fetch: fetcher }, options);
  const drains = lifecycle.add(
    'drains',
    new CoordinatorDrainManager(
      {
        registry,
        directory,
        counters,
        store,
        isErased: base.tombstones.has,
        queries: new DrainHolderQueryClient({ host, repository, clock }),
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
