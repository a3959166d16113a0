/**
 * This folder implements a node: one institution's Galaxy server. This file is its composition root, and the place to
 * start reading. It builds each service once and contains no policy. Services start in the order in which they are
 * added to the lifecycle, and stop in reverse:
 *
 * - core: data folder, store, account log, blobs, accounts (app/core.ts)
 * - replication: copies on other nodes (app/network-services.ts)
 * - domain: tools, jobs, workflows, users' data (app/services.ts)
 * - HTTP server: Galaxy's API and web client (app/http.ts)
 * - network client: libp2p, for members only (app/member.ts)
 * - control socket: the commands of `galaxy-node` (app/control.ts)
 *
 * A lower layer never imports an adapter: it declares a small interface, and the root passes the adapter in.
 * network/startup.ts decides when the node starts serving, and network/shutdown.ts how it shuts down.
 */

import { HealthAndMetricsService } from '../protocol/ops/monitor/monitor.js';
import type { Clock } from '../protocol/runtime/clock.js';
import type { ConfigReloadResult } from '../protocol/runtime/config/live-options.js';
import { type ControlCommandHandler, ControlSocketServer } from '../protocol/runtime/control.js';
import { type DataFolder, dataFolderErrors } from '../protocol/runtime/data-folder.js';
import type { LifecycleService } from '../protocol/runtime/lifecycle.js';
import { ensureTaskMonitor } from '../protocol/runtime/logging/logger.js';
import type { ApiServer } from './api/server.js';
import { createNodeControlCommands } from './app/control.js';
import { type NodeCore, type NodeSystemInterfaces, openNodeCore, systemRuntime } from './app/core.js';
import { createNodeAccountErasureServices } from './app/erasure.js';
import { followFileSourceConf, listOptionSources } from './app/file-source-catalog.js';
import { createNodeHttpServer, type NodeHttpServerDeps } from './app/http.js';
import { createGalaxyImportCommands } from './app/import.js';
import { joinNetworkAndSaveRecord } from './app/join-command.js';
import { registerNodeMetrics } from './app/metrics.js';
import {
  createReplication,
  createRiskReporter,
  type NodeServices,
  openNodeDrainService,
  startMemberNetworkClient,
} from './app/network-services.js';
import { createOfflineUserCommands } from './app/offline-commands.js';
import { createOfflineReclaimCommand } from './app/reclaim-services.js';
import { createNodeFeatureServices, type NodeFeatureServices } from './app/services.js';
import { NodeHttpUrlsAndActivity } from './app/site.js';
import { createStatusReports, type NodeStatusDetails } from './app/status.js';
import { addFileMoving, createNodeStorageCommands } from './app/storage.js';
import { createUserExportCommand } from './app/user-export.js';
import { type AuditCommands, withAudit } from './commands/audit.js';
import type { GalaxyImportCommands } from './commands/import.js';
import type { StorageCommands } from './commands/storage.js';
import { rejectDataFolderOverlap } from './data/file-sources/source-folder.js';
import { JOB_DB_NAMESPACES } from './jobs/namespaces.js';
import { isBlobDeletionPaused } from './network/deletion/pause.js';
import type { JoinedNetworkRecord } from './network/network-record.js';
import { NodeShutdownController } from './network/shutdown.js';
import { startServingAfterHomeCheck } from './network/startup.js';
import type { NodeOptions } from './options.js';
import type { NetworkJoinResult } from './peers/join.js';

export { systemRuntime };

export interface GalaxyNode extends LifecycleService {
  start(): Promise<void>;
  stop(): Promise<void>;
  /** Handles SIGTERM. A member either leaves temporarily or drains first, depending on `network.onTerminate`. */
  terminate(): Promise<void>;
  /** Precedes `stop` on Ctrl+C in a terminal. A serving member acts as on `away`, and returns that command's text. */
  handOver: NodeShutdownController['handOver'];
  /** Handles SIGHUP: reloads the configuration, the tools and the other files that the options refer to. */
  reload(): Promise<ConfigReloadResult>;
  describe(): NodeStatusDetails;
  /** Resolves when the process should exit, after a `stop` command or a completed drain. */
  readonly done: Promise<void>;
  /** The node's internal services, for programs that embed a node, such as `tool test`. */
  readonly parts: EmbeddedNodeServices;
}

export interface EmbeddedNodeServices
  extends Pick<NodeCore, 'accounts' | 'blobs' | 'log' | 'neighbours'>,
    Pick<
      NodeFeatureServices,
      'histories' | 'datasets' | 'collections' | 'jobs' | 'uploads' | 'toolbox' | 'tables' | 'homes'
    >,
    Pick<NodeServices, 'ledger' | 'replication' | 'secondHolder'> {
  clock: Clock;
  monitor: HealthAndMetricsService;
}

/**
 * Factories of the HTTP server and the control socket. The simulator replaces them to run many nodes in one process.
 */
export interface HttpAndControlServerFactories {
  createDoors(deps: NodeHttpServerDeps): Promise<Pick<ApiServer, 'start' | 'stop' | 'httpServer'>>;
  createControl(core: NodeCore, commands: Record<string, ControlCommandHandler>): LifecycleService;
}

const DEFAULT_ADAPTERS: HttpAndControlServerFactories = {
  createDoors: createNodeHttpServer,
  createControl: ({ folder, runtime }, commands) =>
    new ControlSocketServer({ folder, log: runtime.logger, clock: runtime.clock }, commands),
};

export async function createNode(
  options: NodeOptions,
  folder: DataFolder,
  system: NodeSystemInterfaces = systemRuntime(options),
  adapters: HttpAndControlServerFactories = DEFAULT_ADAPTERS,
): Promise<GalaxyNode> {
  if (folder.info.isVolunteer) throw dataFolderErrors('volunteer', { folder: folder.path });
  const runtime = { ...system, logger: ensureTaskMonitor(system.logger) };
  const { clock, logger: log, eventLoop } = runtime;
  const monitor = await HealthAndMetricsService.create({ program: 'node', clock, log, eventLoop }, options);
  const core = await openNodeCore(options, folder, runtime, monitor);
  try {
    core.live.warnOfRetiredOptions();
    return await assemble(core, adapters, monitor);
  } catch (error) {
    await core.lifecycle.stop();
    throw error;
  }
}

async function assemble(
  core: NodeCore,
  adapters: HttpAndControlServerFactories,
  monitor: HealthAndMetricsService,
): Promise<GalaxyNode> {
  const { options, live, lifecycle, log, blobs, accounts, membership, neighbours } = core;
  const { clock } = core.runtime;
  const site = new NodeHttpUrlsAndActivity({ neighbours, clock }, options);
  const services = await createServices(core, site, (): Promise<void> => shutdown.disconnect());
  const { domain, ledger, replication, secondHolder, drain } = services;
  registerNodeMetrics(monitor, services);
  const { identity, describe, ...reports } = createStatusReports(services, monitor, site.nodeUrl);
  const api = await adapters.createDoors({
    core,
    domain,
    identity,
    ...reports,
    secondHolder,
    siteUrl: site.siteUrl,
    opening: site.opening.ended,
    onRequest: site.onRequest,
    acceptVolunteer: domain.acceptVolunteer,
  });
  const awayMs = () => options['network.awayMinutes'] * 60_000;
  const shutdown = new NodeShutdownController(
    { drain, neighbours, lifecycle, clock },
    { awayMs, onTerminate: () => options['network.onTerminate'], folderDefault: core.info.onTerminate },
  );
  const takePart = (record: JoinedNetworkRecord) =>
    startMemberNetworkClient(services, { identity, api, onClone: (error) => shutdown.fail(error) }, record);

  // The server listens before the node registers, because the network may need its port.
  // Requests wait until the first attempt to register has ended.
  lifecycle.add('api', { start: async () => site.onListening((await api.start()).url), stop: () => api.stop() });
  lifecycle.add('taking part', {
    start: async () => {
      if (membership.record) await takePart(membership.record);
      const queues = [
        domain.jobs,
        domain.scheduler,
        domain.changes,
        domain.archiveExports,
        domain.intermediates.purger,
        domain.intermediates.missingOutputs,
      ];
      await startServingAfterHomeCheck({ neighbours, clock, queues, openRequests: site.opening.end });
    },
    stop: () => shutdown.flush(),
  });
  lifecycle.add('readiness', monitor.running);
  live.onChange(['replication.paused'], () => neighbours.now.setPaused(options['replication.paused']));
  lifecycle.add('options', live);
  const commands = createNodeControlCommands({
    core,
    domain,
    drain,
    ...reports,
    takePart,
    eraseUser: services.erasure.command,
    awayMs,
    url: () => site.listenUrl,
    siteUrl: site.siteUrl,
    end: () => shutdown.exitAfterResponse(),
    stop: async () => {
      await monitor.running.stop?.();
      await shutdown.stopAfterFlush();
    },
  });
  // `stop` has its own wait for the holders, with its own time limit.
  for (const [name, handler] of Object.entries(commands))
    if (name !== 'stop') commands[name] = shutdown.track(name, secondHolder.wrap(handler));
  lifecycle.add('control', adapters.createControl(core, withAudit(core, commands)));

  return {
    start: () => lifecycle.start(),
    stop: () => shutdown.stop(),
    terminate: () => shutdown.terminate(),
    handOver: (report) => shutdown.handOver(report),
    reload: () => live.reload(),
    describe,
    done: shutdown.done,
    parts: { ...domain, accounts, blobs, log, clock, ledger, replication, secondHolder, neighbours, monitor },
  };
}

async function createServices(
  core: NodeCore,
  site: NodeHttpUrlsAndActivity,
  disconnect: () => Promise<void>,
): Promise<NodeServices> {
  const { options, folder, lifecycle, membership, neighbours } = core;
  await rejectDataFolderOverlap(listOptionSources(options), folder.path);
  const sharedFolder = options['storage.sharedFolder'];
  if (sharedFolder !== null) await rejectDataFolderOverlap(listOptionSources(options), sharedFolder);
  for (const added of core.blobs.folders?.paths ?? []) await rejectDataFolderOverlap(listOptionSources(options), added);

  await followFileSourceConf(core);

  const untracked = (): number => domain.jobs.uploadsLeft + domain.jobs.undelivered;
  const { ledger, replication, secondHolder } = createReplication(core, untracked, () => domain.missingFiles);
  // Services that write are added after this one and so stop before it, which lets their last changes reach the peers.
  lifecycle.add('network', { stop: disconnect });
  const isPaused = (): boolean =>
    isBlobDeletionPaused({
      drain: drain.state,
      isMember: membership.record !== undefined,
      isAlone: neighbours.isAlone,
    });
  const domain: NodeFeatureServices = await createNodeFeatureServices({
    core,
    ledger,
    siteUrl: site.siteUrl,
    isDeletionPaused: isPaused,
  });
  const { gate } = core;
  const drain = await openNodeDrainService(core, ledger, site, domain.volunteerHost);
  return {
    core,
    domain,
    ledger,
    replication,
    risk: createRiskReporter(core, domain, replication),
    secondHolder,
    gate,
    drain,
    erasure: createNodeAccountErasureServices(core, domain, isPaused),
  };
}

/** A stopped node's data folder, opened so that commands can run against it. */
export interface OpenedOfflineNodeDataFolder {
  commands: ReturnType<typeof createOfflineUserCommands> & AuditCommands;
  /** Only `import-status` and `import-release` work for a member, because the others need its network. */
  importCommands: GalaxyImportCommands['handlers'];
  /** Exports a member only with `includeUnconfirmed`, because it cannot ask its network. */
  exportUsers: ControlCommandHandler;
  /** Also starts moving files between storage folders, until `close`. */
  openStorageCommands(): Promise<StorageCommands | undefined>;
  /** Rejects a member, because that needs its network. */
  reclaimSpace: ControlCommandHandler | undefined;
  isMember: boolean;
  hasUnfinishedJobs(): Promise<boolean>;
  join(line: string, onProgress: (progress: Record<string, unknown>) => void): Promise<NetworkJoinResult>;
  close(): Promise<void>;
}

export async function openCore(
  options: NodeOptions,
  folder: DataFolder,
  runtime: NodeSystemInterfaces = systemRuntime(options),
): Promise<OpenedOfflineNodeDataFolder> {
  const core = await openNodeCore(options, folder, runtime);
  const imports = createGalaxyImportCommands(core);
  const reclaim = createOfflineReclaimCommand(core);
  return {
    commands: withAudit(core, createOfflineUserCommands(core)),
    importCommands: withAudit(core, imports.handlers),
    exportUsers: withAudit(core, { export: createUserExportCommand(core) }).export,
    async openStorageCommands() {
      addFileMoving(core);
      await core.lifecycle.start();
      const commands = createNodeStorageCommands(core);
      return commands && withAudit(core, commands);
    },
    reclaimSpace: reclaim && withAudit(core, { 'storage-reclaim': reclaim })['storage-reclaim'],
    isMember: core.membership.record !== undefined,
    async hasUnfinishedJobs() {
      for await (const _ of core.store.iterate(JOB_DB_NAMESPACES.queue, { limit: 1 })) return true;
      return false;
    },
    async join(line, onProgress) {
      if (core.membership.record === undefined) await imports.assertFinished('join a network');
      return joinNetworkAndSaveRecord(core, line, onProgress);
    },
    close: () => core.lifecycle.stop(),
  };
}
