/** Registers the node's readiness and metrics sources with the monitor. Called by node.ts before the services start. */
import { declareBackups } from '../../protocol/ops/monitor/backups.js';
import { declareDisk } from '../../protocol/ops/monitor/disk-metrics.js';
import type { Monitor } from '../../protocol/ops/monitor/monitor.js';
import type { NodeFacts } from '../../protocol/ops/monitor/readiness.js';
import type { Current, NetworkShutdown, NetworkStatus } from '../network/neighbours.js';
import { declareJobs } from '../status/job-metrics.js';
import { declareNetwork, type NetworkSources } from '../status/network-metrics.js';
import type { NodeCore } from './core.js';
import type { Domain } from './services.js';

export interface WatchedNode {
  core: Pick<NodeCore, 'options' | 'runtime' | 'folder' | 'log' | 'blobs' | 'lifecycle'> & {
    neighbours: Current<NetworkStatus & NetworkShutdown>;
  };
  domain: Pick<Domain, 'jobs' | 'scrub' | 'deletion'>;
  replication: NetworkSources['replication'];
  drain: { readonly state: NodeFacts['drain'] };
}

export function watchNode(monitor: Monitor, { core, domain, replication, drain }: WatchedNode): void {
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
  core.lifecycle.add('disk metrics', declareDisk(metrics, { folders, blobs: () => blobs, scrub, deletion }));
  declareBackups(metrics, folder.path);
  declareJobs(metrics, {
    ...jobs.watched,
    log,
    isLocked: () => jobs.isLocked,
    queueMax: () => options['jobs.queueMax'],
    clock: core.runtime.clock,
  });
  declareNetwork(metrics, { neighbours, replication });
}
