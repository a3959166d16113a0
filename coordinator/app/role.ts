/** Builds the services for this machine's current role: the active coordinator's core and adapters, or a standby. */

import { registerBackupMetrics } from '../../protocol/ops/monitor/backups.js';
import { HealthAndMetricsService } from '../../protocol/ops/monitor/monitor.js';
import type { ConfigSources } from '../../protocol/runtime/config/config.js';
import { ReloadableConfig } from '../../protocol/runtime/config/live-options.js';
import type { EventLoopCpuTimeProbeFactory } from '../../protocol/runtime/event-loop.js';
import { ServiceLifecycleManager } from '../../protocol/runtime/lifecycle.js';
import type { CoordinatorOptions, LiveCoordinatorOptions } from '../options.js';
import { COORDINATOR_OPTIONS } from '../options.js';
import type { CoordinatorDataRepository } from '../repository/repository.js';
import { StandbyChangeFeeds } from '../standby/feed.js';
import { wrapStoreForActiveOrStandbyRole } from '../standby/role-store.js';
import type { RunningCoordinatorRole } from '../standby/roles.js';
import type { CoordinatorServers, CreateCoordinatorHttpServer } from './adapters.js';
import { createCoordinatorServers } from './adapters.js';
import type { CoordinatorCoreDeps } from './base.js';
import { listNetworkConditions } from './conditions.js';
import type { CoordinatorCore } from './core.js';
import { createCoordinatorCore } from './core.js';
import { declareCoordinatorMetrics, declareStandbyMetrics } from './metrics.js';
import { declareConditionMetrics } from './node-metrics.js';
import { createStandbyCoordinatorServices } from './standby-role.js';
import { getStandbyStatusSeenByActive } from './standby-services.js';
import type { CoordinatorStatus } from './status.js';
import { getCoordinatorStatus } from './status.js';

export interface CoordinatorListenAddresses {
  http: string;
  /** The network's address for users. */
  networkUrl: string;
  /** URL of the metrics endpoint, if `metrics.listen` is set. */
  metricsUrl?: string | undefined;
  lobby: string[];
  network: string[];
}

export interface ActiveOrStandbyServices extends RunningCoordinatorRole {
  live: LiveCoordinatorOptions;
  monitor: HealthAndMetricsService;
  repository: CoordinatorDataRepository;
  /** The active coordinator's core and adapters. Undefined on a standby. */
  active: { core: CoordinatorCore; doors: CoordinatorServers } | undefined;
  addresses(): CoordinatorListenAddresses;
  status(): CoordinatorStatus;
}

export interface ActiveOrStandbyServicesDeps
  extends Omit<CoordinatorCoreDeps, 'live' | 'lifecycle' | 'feeds' | 'onRenewed'> {
  sources?: ConfigSources | undefined;
  eventLoop?: EventLoopCpuTimeProbeFactory | undefined;
  createDoor?: CreateCoordinatorHttpServer | undefined;
}

type RoleServices = Omit<ActiveOrStandbyServices, 'live' | 'monitor' | 'lifecycle'>;
type ServiceDeps = ActiveOrStandbyServicesDeps & Omit<CoordinatorCoreDeps, 'onRenewed'>;

export async function createCoordinatorRole(
  options: CoordinatorOptions,
  deps: ActiveOrStandbyServicesDeps,
): Promise<ActiveOrStandbyServices> {
  const { folder, storeFolder, eventLoop, clock, log } = deps;
  const isStandby = !deps.seat.isActive;
  const lifecycle = new ServiceLifecycleManager({ log });
  const feeds = new StandbyChangeFeeds(deps);
  const opened = wrapStoreForActiveOrStandbyRole(deps.opened, storeFolder, (ops) => feeds.record(ops));
  lifecycle.add('use of the store', { stop: () => opened.close() });
  const live = new ReloadableConfig({ log, clock }, COORDINATOR_OPTIONS, options, deps.sources);
  const monitor = lifecycle.add(
    'monitor',
    await HealthAndMetricsService.create({ program: 'coordinator', isStandby, clock, log, eventLoop }, options),
  );
  lifecycle.add('store watch', { start: async () => monitor.watchStore(opened, storeFolder) });
  if (monitor.metrics) registerBackupMetrics(monitor.metrics, folder.path);
  const parts = await (isStandby ? createStandbyServices : createActiveServices)(
    options,
    { ...deps, live, lifecycle, feeds, opened },
    monitor,
  );
  lifecycle.add('readiness', monitor.running);
  lifecycle.add('options', live);
  return {
    ...parts,
    live,
    monitor,
    lifecycle,
    addresses: () => ({ ...parts.addresses(), metricsUrl: monitor.metricsUrl }),
  };
}

async function createActiveServices(
  options: CoordinatorOptions,
  deps: ServiceDeps,
  monitor: HealthAndMetricsService,
): Promise<RoleServices> {
  const { lifecycle, createDoor } = deps;
  const core = await createCoordinatorCore(options, {
    ...deps,
    onRenewed: (): void => doors.registrations.welcomeAgain(),
  });
  if (monitor.metrics) {
    lifecycle.add('metrics', declareCoordinatorMetrics(monitor.metrics, core));
    declareStandbyMetrics(monitor.metrics, () => getStandbyStatusSeenByActive(core));
    declareConditionMetrics(monitor.metrics, () => listNetworkConditions(core, doors));
  }
  const doors = createCoordinatorServers({ core, lifecycle, createDoor, monitor, reports: core.usage });
  return {
    active: { core, doors },
    standbyStatus: undefined,
    repository: core.repository,
    status: () => getCoordinatorStatus(core, doors, 'operator'),
    addresses: () => ({
      http: doors.http.address ?? '',
      networkUrl: doors.networkUrl(),
      lobby: core.lobby.addresses(),
      network: core.host.addresses(),
    }),
  };
}

async function createStandbyServices(
  options: CoordinatorOptions,
  deps: ServiceDeps,
  monitor: HealthAndMetricsService,
): Promise<RoleServices> {
  // Open no port if the embedding program supplies its own HTTP adapter.
  const standby = await createStandbyCoordinatorServices(
    options,
    { ...deps, onRenewed: () => {} },
    monitor,
    deps.createDoor === undefined,
  );
  return { ...standby, active: undefined };
}
