/**
 * This folder is the coordinator: the network's node registry, account directory, gateway and main repository.
 * This file is its composition root; read it first. It starts the store, the core (app/core.ts) and then the adapters
 * (app/adapters.ts), and stops them in reverse order. A standby runs different services on the same store; app/role.ts
 * builds either set. Only the adapters (peers/, http/, dashboard/) depend on libp2p or HTTP.
 */

import { openBlobStore } from '../protocol/blobs/blob-store.js';
import { standbyErrors } from '../protocol/calls/standby.js';
import { createBackupHandlers } from '../protocol/ops/backup/service.js';
import type { HealthAndMetricsService } from '../protocol/ops/monitor/monitor.js';
import type { DuckDbRunner } from '../protocol/ops/usage/engine.js';
import type { UsageStatisticsService } from '../protocol/ops/usage/usage.js';
import { ReleaseGate } from '../protocol/releases/gate.js';
import { type Clock, systemClock } from '../protocol/runtime/clock.js';
import type { ConfigSources } from '../protocol/runtime/config/config.js';
import type { ControlCommandHandler } from '../protocol/runtime/control.js';
import type { DataFolder } from '../protocol/runtime/data-folder.js';
import type { EventLoopCpuTimeProbeFactory } from '../protocol/runtime/event-loop.js';
import { ServiceLifecycleManager } from '../protocol/runtime/lifecycle.js';
import { ensureTaskMonitor, type Logger } from '../protocol/runtime/logging/logger.js';
import { outgoingFetch } from '../protocol/runtime/outgoing/client.js';
import { createDefaultLibp2pHost, type P2pHostFactory } from '../protocol/runtime/p2p/create-host.js';
import { type Random, systemRandom } from '../protocol/runtime/random.js';
import { raiseToGatedFormat } from '../protocol/runtime/store/migrations/gated-format.js';
import { upgradeDataFolder } from '../protocol/runtime/store/migrations/upgrade.js';
import type { KeyValueStore } from '../protocol/runtime/store/store.js';
import { type KeyValueStoreFactory, levelStoreFactory } from '../protocol/runtime/store/store.js';
import { withLagMeter } from '../protocol/runtime/waiting/loop-lag.js';
import type { NodeKey } from '../protocol/trust/identity.js';
import type { CreateCoordinatorHttpServer } from './app/adapters.js';
import { type DoubtfulAffiliations, listDoubtfulAffiliations } from './app/affiliations.js';
import { type EntranceNodeListEntry, listEntrances, setEntranceApproval } from './app/entrances.js';
import { COORDINATOR_DATA_FOLDER_MIGRATIONS } from './app/migrations.js';
import {
  inviteNode,
  previewRehome,
  type RehomePreview,
  type RehomeResult,
  type RehomeSelector,
  rehomeUsers,
  setNodeLocation,
} from './app/operator.js';
import type { DashboardSignInControl } from './app/operator-page.js';
import { attestReceipt } from './app/receipt-standing.js';
import { dismissLoss, previewRevocation, type RevocationPreview, revokeNode } from './app/revocation.js';
import type { ActiveOrStandbyServices, CoordinatorListenAddresses } from './app/role.js';
import { createCoordinatorRole } from './app/role.js';
import { addStandbyToCoordinatorList, removeStandby } from './app/standby-services.js';
import { buildOperatorPeerListing, type CoordinatorStatus, type OperatorPeerListing } from './app/status.js';
import type { CoordinatorAccountDirectory } from './directory/directory.js';
import type { NodeInvitationSummary } from './directory/invitations.js';
import { CoordinatorRoleAndListTracker } from './directory/seat.js';
import type { ReceiptStandingQuery } from './drains/receipt-standing.js';
import type { HomeNodeAssigner } from './homes/homes.js';
import type { GeoIpDatabaseFileProvider } from './members/default-geo.js';
import type { ReleaseGateStatus } from './members/gate-blockers.js';
import type { MemberNodeRegistry } from './members/registry.js';
import type { CoordinatorOptions, LiveCoordinatorOptions } from './options.js';
import type { CoordinatorDataRepository } from './repository/repository.js';
import type { EtcdLeaderKeyClient } from './standby/election.js';
import { CoordinatorElection } from './standby/election.js';
import { EtcdLeaderKey } from './standby/etcd.js';
import type { StandbyPromotionResult } from './standby/roles.js';
import { CoordinatorRoleSwitcher } from './standby/roles.js';

export type { CoordinatorListenAddresses, CoordinatorStatus };

export interface CoordinatorDeps {
  /** The data folder, which the caller has locked for this process. */
  folder: DataFolder;
  key: NodeKey;
  log: Logger;
  /** The configuration sources, which are read again on reload. */
  sources?: ConfigSources;
  clock?: Clock;
  random?: Random;
  /** Creates the event loop monitor. If omitted, the event loop is not monitored. */
  eventLoop?: EventLoopCpuTimeProbeFactory;
  fetch?: typeof fetch;
  createHost?: P2pHostFactory;
  /** Opens the store. With `sharedStoreFactory`, the repository applies log entries on a worker thread. */
  stores?: KeyValueStoreFactory;
  /** Opens the repository's blob store. */
  openBlobs?: typeof openBlobStore;
  /** Whether to keep the usage tables up to date from startup, instead of from the first query. */
  followsUsage?: boolean;
  /** Executes DuckDB requests for the usage tables. Defaults to child processes. */
  runDuckDb?: DuckDbRunner;
  /** Creates the HTTP server for users. */
  createDoor?: CreateCoordinatorHttpServer;
  /** Provides the default location database. Without it, only `locations` and `geo.database` are used. */
  geoSource?: GeoIpDatabaseFileProvider;
  /** A custom leader election backend, used instead of etcd. */
  leaderKey?: EtcdLeaderKeyClient | undefined;
}

/** Internal services exposed to programs that embed a coordinator. */
export interface ExposedCoordinatorServices {
  directory: CoordinatorAccountDirectory;
  homes: HomeNodeAssigner;
  registry: MemberNodeRegistry;
  repository: CoordinatorDataRepository;
  store: KeyValueStore;
  monitor: HealthAndMetricsService;
  usage: UsageStatisticsService;
}

/** A coordinator instance. On a standby, `parts` and all member and invitation methods throw `standby/passive`. */
export interface Coordinator {
  /** Allows options to be changed at runtime. */
  readonly live: LiveCoordinatorOptions;
  start(): Promise<void>;
  stop(): Promise<void>;
  /** Returns the listening addresses. Call it after `start`. */
  addresses(): CoordinatorListenAddresses;
  /** Creates an invitation and returns the text that a node needs to join. `at` is the location as 'LAT,LON'. */
  invite(invitation: { name: string; at?: string; days?: number }): Promise<{ line: string; expiresAt: number }>;
  invitations(): Promise<NodeInvitationSummary[]>;
  withdraw(id: string): Promise<NodeInvitationSummary>;
  /** Manages sign-in to the operator dashboard. */
  readonly dashboard: DashboardSignInControl;
  /** Lists the nodes. Nodes that left long ago are included only if `all` is set. */
  peers(all?: boolean): OperatorPeerListing;
  /**
   * Permanently revokes a node, given its PeerId or name. One that may have the only copy of any data needs `acceptsLoss`.
   * @throws `coordinator/loss-not-accepted`, and the errors of `previewRevocation`
   */
  revoke(who: string, reason: string, acceptsLoss?: boolean): Promise<RevocationPreview>;
  /**
   * Describes what revoking a node would lose.
   * @throws `coordinator/no-such-peer`, `coordinator/peer-ambiguous`
   */
  previewRevocation(who: string): RevocationPreview;
  /**
   * Stops reporting the data that was lost with the revoked nodes of this name or PeerId.
   * @throws `coordinator/not-revoked`
   */
  dismissLoss(who: string): Promise<{ name: string }>;
  /**
   * Grants or withdraws a node's approval as an entrance.
   * @throws `coordinator/no-entrance`, and the errors of `previewRevocation`
   */
  setEntrance(who: string, isApproved: boolean): Promise<EntranceNodeListEntry>;
  entrances(): EntranceNodeListEntry[];
  /**
   * Moves one user, or all users of a node or an e-mail domain, to a new home node, which becomes their preferred node.
   * @throws `coordinator/no-such-user`, `…/no-such-peer`, `…/peer-ambiguous`, `…/takes-nobody`
   */
  rehome(who: RehomeSelector, to: string): Promise<RehomeResult>;
  /** Lists the accounts that `rehome` would move, and throws as it would. */
  previewRehome(who: RehomeSelector, to: string): Promise<RehomePreview>;
  /**
   * Corrects a node's location, given as 'LAT,LON'.
   * @throws `coordinator/bad-location`, and the errors of `previewRevocation`
   */
  locate(who: string, at: string): ReturnType<typeof setNodeLocation>;
  /** Lists the accounts whose e-mail domain only another institution names. */
  affiliations(): Promise<DoubtfulAffiliations>;
  /** Returns the signed statement on whether a drain receipt still stands. */
  attestReceipt(query: ReceiptStandingQuery): { standing: string };
  status(): CoordinatorStatus;
  releaseGate(): ReleaseGateStatus;
  /**
   * Opens the release gate despite absent machines.
   * @throws `release/still-running`, `standby/no-authority`
   */
  openReleaseGate(): Promise<ReleaseGateStatus>;
  /**
   * Adds a standby and returns the signed coordinator list for its data folder.
   * @throws `standby/exists`
   */
  addStandby(institution: string): Promise<{ roster: string }>;
  /**
   * Removes the standby from the network.
   * @throws `standby/none`, `standby/no-authority`
   */
  removeStandby(): Promise<void>;
  /**
   * Promotes this standby to active coordinator.
   * @throws `standby/not-enrolled`, `standby/no-copy`
   */
  promote(): Promise<StandbyPromotionResult>;
  /** Resolves when no switch between the active and standby roles is in progress. */
  settled(): Promise<void>;
  /** Control socket handlers used by the `backup` command. */
  readonly backupCommands: Record<string, ControlCommandHandler>;
  readonly parts: ExposedCoordinatorServices;
}

/** Opens the store and builds a coordinator. Call `start` to run it. */
export async function createCoordinator(options: CoordinatorOptions, deps: CoordinatorDeps): Promise<Coordinator> {
  const log = ensureTaskMonitor(deps.log);
  const clock = withLagMeter(deps.clock ?? systemClock);
  const { folder, key, random = systemRandom, fetch: fetcher = outgoingFetch } = deps;
  const { createHost = createDefaultLibp2pHost, stores = levelStoreFactory, openBlobs = openBlobStore } = deps;

  await upgradeDataFolder({ folder, migrations: COORDINATOR_DATA_FOLDER_MIGRATIONS, stores, clock, log });
  const storeFolder = folder.file('store');
  const opened = await stores.open(storeFolder, clock);
  const lifecycle = new ServiceLifecycleManager({ log });
  lifecycle.add('store', { stop: () => opened.close() });

  try {
    return await compose();
  } catch (error) {
    await opened.close();
    throw error;
  }

  async function compose(): Promise<Coordinator> {
    const seat = await CoordinatorRoleAndListTracker.open({ store: opened, signer: key, clock, random }, folder.info);
    const releaseGate = new ReleaseGate({
      stored: folder.info.releaseGate,
      persist: (gate) => raiseToGatedFormat({ folder, clock, logger: log }, gate),
      isStandalone: () => false,
    });
    const commonDeps = { seat, key, releaseGate, network: options.networkName, createHost, clock, log };
    const build = (): Promise<ActiveOrStandbyServices> =>
      createCoordinatorRole(options, {
        ...deps,
        ...commonDeps,
        random,
        fetch: fetcher,
        openBlobs,
        opened,
        storeFolder,
        election,
      });
    const roles = lifecycle.add('role', new CoordinatorRoleSwitcher({ ...commonDeps, store: opened, build }));
    const hasEtcd = options['etcd.endpoints'].length > 0;
    const leaderKey =
      deps.leaderKey ?? (hasEtcd ? new EtcdLeaderKey({ coordinator: key.peerId, clock }, options) : undefined);
    const election: CoordinatorElection | undefined =
      leaderKey &&
      new CoordinatorElection(
        {
          seat,
          leaderKey,
          shouldTakeOver: (signal) => roles.shouldTakeOver(signal),
          takeOver: () => roles.takeOver(),
          clock,
          log,
        },
        { leaseMs: options['etcd.leaseSeconds'] * 1000 },
      );
    if (election) lifecycle.add('election', election);
    await roles.open();
    const active = () => {
      if (!seat.isActive || roles.current.active === undefined) throw standbyErrors('passive');
      return roles.current.active;
    };
    return {
      get live() {
        return roles.current.live;
      },
      start: () => lifecycle.start(),
      stop: () => lifecycle.stop(),
      addresses: () => roles.current.addresses(),
      invite: async (invitation) => inviteNode(active().core, invitation),
      invitations: async () => active().core.invitations.list(),
      withdraw: async (id) => active().core.invitations.withdraw(id),
      get dashboard() {
        return active().doors.page;
      },
      peers: (all) => buildOperatorPeerListing(active().core, active().doors, all),
      revoke: async (who, reason, acceptsLoss = false) => revokeNode(active().core, who, reason, acceptsLoss),
      dismissLoss: async (who) => dismissLoss(active().core, who),
      previewRevocation: (who) => previewRevocation(active().core, who),
      setEntrance: async (who, isApproved) => setEntranceApproval(active().core, who, isApproved),
      entrances: () => listEntrances(active().core),
      rehome: async (who, to) => rehomeUsers(active().core, who, to),
      previewRehome: async (who, to) => previewRehome(active().core, who, to),
      locate: async (who, at) => setNodeLocation(active().core, who, at),
      affiliations: async () => listDoubtfulAffiliations(active().core),
      attestReceipt: (query) => attestReceipt(active().core, query),
      status: () => roles.current.status(),
      releaseGate: () => active().core.gateOpener.status(),
      openReleaseGate: async () => active().core.gateOpener.force(),
      addStandby: async (institution) => ({ roster: await addStandbyToCoordinatorList(active().core, institution) }),
      removeStandby: async () => removeStandby(active().core),
      promote: () => roles.promote(),
      settled: () => roles.settled(),
      backupCommands: createBackupHandlers({
        folder,
        store: opened,
        blobs: () => roles.current.repository.blobs,
        clock,
        log,
      }),
      get parts() {
        const { directory, homes, registry, repository, usage, store } = active().core;
        return { directory, homes, registry, repository, usage, store, monitor: roles.current.monitor };
      },
    };
  }
}
