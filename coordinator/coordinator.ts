/**
 * The coordinator, put together: the store, the core (app/core.ts), then the adapters (app/adapters.ts); stopping is the reverse.
 * Read this first. Core parts know neither libp2p nor HTTP; the adapters (peers/, http/, dashboard/) do.
 */

import { openBlobStore } from '../protocol/blobs/blob-store.js';
import { backupCommands } from '../protocol/ops/backup/service.js';
import { declareBackups } from '../protocol/ops/monitor/backups.js';
import { Monitor } from '../protocol/ops/monitor/monitor.js';
import type { Usage } from '../protocol/ops/usage/usage.js';
import { type Clock, systemClock } from '../protocol/runtime/clock.js';
import type { ConfigSources } from '../protocol/runtime/config/config.js';
import { LiveOptions } from '../protocol/runtime/config/live-options.js';
import type { ControlHandler } from '../protocol/runtime/control.js';
import type { DataFolder } from '../protocol/runtime/data-folder.js';
import type { OpenEventLoop } from '../protocol/runtime/event-loop.js';
import { Lifecycle } from '../protocol/runtime/lifecycle.js';
import type { Logger } from '../protocol/runtime/logging/logger.js';
import { type CreateHost, hostOnLibp2p } from '../protocol/runtime/p2p/create-host.js';
import { type Random, systemRandom } from '../protocol/runtime/random.js';
import { upgradeFolder } from '../protocol/runtime/store/migrations/upgrade.js';
import type { Store } from '../protocol/runtime/store/store.js';
import { levelStores, type Stores } from '../protocol/runtime/store/store.js';
import type { NodeKey } from '../protocol/trust/identity.js';
import { type CreateDoor, createDoors } from './app/adapters.js';
import { createCore } from './app/core.js';
import { declareCoordinator } from './app/metrics.js';
import { coordinatorMigrations } from './app/migrations.js';
import { invite, rehome, revoke } from './app/operator.js';
import type { OperatorAccess } from './app/operator-page.js';
import { type CoordinatorStatus, peerListing, statusOf } from './app/status.js';
import type { PeerListing } from './dashboard/pages.js';
import type { Directory } from './directory/directory.js';
import type { OpenInvitation } from './directory/invitations.js';
import type { Homes } from './homes/homes.js';
import type { Registry } from './members/registry.js';
import { COORDINATOR_OPTIONS, type CoordinatorOptions, type LiveCoordinatorOptions } from './options.js';
import type { Repository } from './repository/repository.js';

export type { CoordinatorStatus };

export interface CoordinatorDeps {
  /** Locked by the caller for this process. */
  folder: DataFolder;
  key: NodeKey;
  log: Logger;
  /** Where the options came from, and are read again at a reload. */
  sources?: ConfigSources;
  clock?: Clock;
  random?: Random;
  /** Without it the event loop is not watched. */
  eventLoop?: OpenEventLoop;
  fetch?: typeof fetch;
  createHost?: CreateHost;
  stores?: Stores;
  /** Keeps the repository's bytes. */
  openBlobs?: typeof openBlobStore;
  /** The usage tables follow the logs from the start on, and not only once somebody has asked. */
  followsUsage?: boolean;
  /** Users' way in. */
  createDoor?: CreateDoor;
}

/** For whoever embeds a coordinator in a program of its own. */
export interface CoordinatorParts {
  directory: Directory;
  homes: Homes;
  registry: Registry;
  repository: Repository;
  store: Store;
  monitor: Monitor;
  usage: Usage;
}

export interface CoordinatorAddresses {
  http: string;
  /** The network's address for users. */
  networkUrl: string;
  /** With `metrics.listen`. */
  metricsUrl?: string | undefined;
  lobby: string[];
  network: string[];
}

export interface Coordinator {
  /** Changes options while it runs. */
  readonly live: LiveCoordinatorOptions;
  start(): Promise<void>;
  stop(): Promise<void>;
  /** After `start`. */
  addresses(): CoordinatorAddresses;
  /** The line to paste. `at`: 'LAT,LON'. */
  invite(invitation: { name: string; at?: string; days?: number }): Promise<{ line: string; expiresAt: number }>;
  invitations(): Promise<OpenInvitation[]>;
  withdraw(id: string): Promise<OpenInvitation>;
  /** The way into the operator's page. */
  readonly dashboard: OperatorAccess;
  /** Nodes that left long ago only when `all` is asked for. */
  peers(all?: boolean): PeerListing;
  /** By PeerId or name. Final. Errors: `coordinator/no-such-peer`, `coordinator/peer-ambiguous`. */
  revoke(who: string, reason: string): Promise<{ peerId: string; name: string }>;
  /**
   * Gives a user, or everybody at home on a node, another home at once, which they prefer from then on. Errors:
   * `coordinator/no-such-user`, `…/no-such-peer`, `…/peer-ambiguous`, `…/takes-nobody`.
   */
  rehome(who: { login: string } | { from: string }, to: string): Promise<{ moved: number; to: string }>;
  status(): CoordinatorStatus;
  /** What `backup` asks through the control socket. */
  readonly backupCommands: Record<string, ControlHandler>;
  readonly parts: CoordinatorParts;
}

/** Opens the store; `start` does the rest. */
export async function createCoordinator(options: CoordinatorOptions, deps: CoordinatorDeps): Promise<Coordinator> {
  const { folder, key, log, clock = systemClock, random = systemRandom, fetch: fetcher = fetch } = deps;
  const { createHost = hostOnLibp2p, stores = levelStores, openBlobs = openBlobStore } = deps;

  await upgradeFolder({ folder, migrations: coordinatorMigrations(options), stores, clock, log });
  const storeFolder = folder.file('store');
  const opened = await stores.open(storeFolder);
  const lifecycle = new Lifecycle({ log });
  lifecycle.add('store', { stop: () => opened.close() });

  try {
    return await compose();
  } catch (error) {
    await opened.close();
    throw error;
  }

  async function compose(): Promise<Coordinator> {
    const live = new LiveOptions({ log, clock }, COORDINATOR_OPTIONS, options, deps.sources);
    const watched = { program: 'coordinator', clock, log, eventLoop: deps.eventLoop } as const;
    const monitor = lifecycle.add('monitor', await Monitor.create(watched, options));
    lifecycle.add('store watch', { start: async () => monitor.watchStore(opened, storeFolder) });
    const core = await createCore(options, {
      live,
      ...{ folder, key, log, clock, random, fetch: fetcher, createHost, openBlobs, opened, storeFolder, lifecycle },
      followsUsage: deps.followsUsage ?? false,
      onRenewed: (): void => doors.registrations.welcomeAgain(),
    });
    if (monitor.metrics) declareBackups(monitor.metrics, folder.path);
    if (monitor.metrics) lifecycle.add('metrics', declareCoordinator(monitor.metrics, core));
    const doors = createDoors({ core, lifecycle, createDoor: deps.createDoor, monitor, reports: core.usage });
    lifecycle.add('readiness', monitor.running);
    lifecycle.add('options', live);
    const { host, lobby, invitations, directory, homes, registry, repository } = core;
    return {
      live,
      start: () => lifecycle.start(),
      stop: () => lifecycle.stop(),
      addresses: () => ({
        http: doors.http.address ?? '',
        networkUrl: doors.networkUrl(),
        metricsUrl: monitor.metricsUrl,
        lobby: lobby.addresses(),
        network: host.addresses(),
      }),
      invite: (invitation) => invite(core, invitation),
      invitations: () => invitations.list(),
      withdraw: (id) => invitations.withdraw(id),
      dashboard: doors.page,
      peers: (all) => peerListing(core, doors, 'operator', all),
      revoke: (who, reason) => revoke(core, who, reason),
      rehome: (who, to) => rehome(core, who, to),
      status: () => statusOf(core, doors, 'operator'),
      backupCommands: backupCommands({ folder, store: opened, blobs: () => repository.blobs, clock, log }),
      parts: { directory, homes, registry, repository, monitor, usage: core.usage, store: core.store },
    };
  }
}
