/** Registers the node's readiness and metrics sources with the monitor. Called by node.ts before the services start. */
import { registerBackupMetrics } from '../../protocol/ops/monitor/backups.js';
import { registerDiskMetrics } from '../../protocol/ops/monitor/disk-metrics.js';
import type { HealthAndMetricsService } from '../../protocol/ops/monitor/monitor.js';
import type { NodeReadinessInputs } from '../../protocol/ops/monitor/readiness.js';
import type { NetworkClientRef, NodeDepartureControl, PeerNetworkStatusReader } from '../network/network-client.js';
import { registerJobMetrics } from '../status/job-metrics.js';
import { type NetworkMetricSources, registerNetworkMetrics } from '../status/network-metrics.js';
import { registerStorageMetrics } from '../status/storage-metrics.js';
import { registerVolunteerMetrics } from '../status/volunteers.js';
import type { NodeCore } from './core.js';
import type { NodeFeatureServices } from './services.js';

export interface NodeMetricsSources {
  core: Pick<NodeCore, 'options' | 'runtime' | 'folder' | 'log' | 'blobs' | 'lifecycle'> & {
    neighbours: NetworkClientRef<PeerNetworkStatusReader & NodeDepartureControl>;
  };
  domain: Pick<NodeFeatureServices, 'jobs' | 'scrub' | 'deletion'> & Partial<Pick<NodeFeatureServices, 'volunteers'>>;
  replication: NetworkMetricSources['replication'];
  drain: { readonly state: NodeReadinessInputs['drain'] };
}

export function registerNodeMetrics(
  monitor: HealthAndMetricsService,
  { core, domain, replication, drain }: NodeMetricsSources,
): void {
  const { options, folder, log, blobs, neighbours } = core;
  const { jobs, scrub, deletion } = domain;
  const roomBytes = () => {
    try {
      return blobs.room();
    } catch {
      return undefined;
    }
  };
  monitor.watchNode(() => ({
    drain: drain.state,
    isGoingAway: neighbours.now.absence?.isGoing ?? false,
    roomBytes: roomBytes(),
  }));

  const { metrics } = monitor;
  if (metrics === undefined) return;
  const shared = options['storage.sharedFolder'];
  const folders = { data: folder.path, ...(shared === null ? {} : { shared }) };
  core.lifecycle.add('disk metrics', registerDiskMetrics(metrics, { folders, blobs: () => blobs, scrub, deletion }));
  registerStorageMetrics(metrics, () => blobs.folders?.statusOfSeveral());
  registerBackupMetrics(metrics, folder.path);
  registerJobMetrics(metrics, {
    ...jobs.watched,
    log,
    isLocked: () => jobs.isLocked,
    queueMax: () => options['jobs.queueMax'],
    clock: core.runtime.clock,
  });
  if (domain.volunteers) registerVolunteerMetrics(metrics, domain.volunteers);
  registerNetworkMetrics(metrics, { neighbours, replication });
}
