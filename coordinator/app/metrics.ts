/**
 * Registers the coordinator's metrics. The composition root calls this after building the core and before starting it.
 */
import { registerDiskMetrics } from '../../protocol/ops/monitor/disk-metrics.js';
import { registerP2pMetrics } from '../../protocol/ops/monitor/host-metrics.js';
import type { Metrics } from '../../protocol/ops/monitor/metrics.js';
import type { LifecycleService } from '../../protocol/runtime/lifecycle.js';
import type { StandbyStatus } from '../standby/status.js';
import type { CoordinatorCore } from './core.js';
import { declareNetworkNodeMetrics } from './node-metrics.js';

type Sources = Pick<
  CoordinatorCore,
  'folder' | 'host' | 'registry' | 'directory' | 'repository' | 'rebuild' | 'scrub' | 'deletion'
> & { gapFiller: CoordinatorCore['gapFiller'] | undefined };

/** Registers the coordinator's metrics. The returned service must start after the repository. */
export function declareCoordinatorMetrics(metrics: Metrics, core: Sources): LifecycleService {
  const { folder, host, directory, repository, rebuild, scrub, deletion } = core;
  const disk = registerDiskMetrics(metrics, {
    folders: { data: folder.path },
    blobs: () => repository.blobs,
    scrub,
    deletion,
  });
  registerP2pMetrics(metrics, () => host.figures?.());
  declareNetworkNodeMetrics(metrics, core);
  const moves = metrics.counter('galaxy_network_account_moves_total', 'Accounts moved to another home node.');
  directory.onRehomed(({ from, to }) => {
    if (from !== to) moves.inc();
  });
  metrics.gauge(
    'galaxy_repository_accepting',
    '1 if the repository has free space and its bucket, if any, is working.',
    () => {
      const { freeBytes, problem, ownerProblem } = repository.usage();
      return Number(freeBytes > 0 && problem === null && ownerProblem === undefined);
    },
  );
  const rebuilding = metrics.once(() => rebuild.status());
  metrics.gauge(
    'galaxy_repository_missing_files',
    'Files that the repository has lost and still has to fetch from nodes.',
    () => rebuilding()?.filesLeft ?? 0,
  );
  metrics.gauge(
    'galaxy_repository_unavailable_files',
    'Lost files that no reachable node has.',
    () => rebuilding()?.filesNowhere ?? 0,
  );
  if (core.gapFiller !== undefined) declareCompletenessMetrics(metrics, core.gapFiller);
  return disk;
}

function declareCompletenessMetrics(metrics: Metrics, gapFiller: CoordinatorCore['gapFiller']): void {
  const completeness = metrics.once(() => gapFiller.status());
  metrics.gauge(
    'galaxy_repository_backlog_files',
    'Referenced files that are not in the repository. It has no sample while that is unknown.',
    () => completeness().missing?.files,
  );
  metrics.gauge(
    'galaxy_repository_backlog_bytes',
    'Size of the referenced files that are not in the repository. It has no sample while that is unknown.',
    () => completeness().missing?.bytes,
  );
  metrics.gauge(
    'galaxy_repository_unreported_nodes',
    'Members whose changes may reference files that the repository does not know of.',
    () => completeness().unreported.length,
  );
}

/** Registers the standby metrics, which both roles report. A network without a standby has no samples. */
export function declareStandbyMetrics(metrics: Metrics, read: () => StandbyStatus | null): void {
  const status = metrics.once(read);
  const gauge = (name: string, help: string, value: (known: StandbyStatus) => number | boolean | undefined) =>
    metrics.gauge(name, help, () => {
      const known = status();
      const found = known === null ? undefined : value(known);
      return found === undefined ? undefined : Number(found);
    });
  const seconds = (ms: number | null) => (ms === null ? undefined : ms / 1000);
  gauge('galaxy_coordinator_active', '1 on the active coordinator, 0 on its standby.', ({ role }) => role === 'active');
  gauge('galaxy_coordinator_term', 'The coordinator term, which increases with each takeover.', ({ term }) => term);
  gauge(
    'galaxy_coordinator_authority',
    '1 if the active coordinator holds the etcd lease or is in contact with a majority.',
    ({ hasAuthority }) => hasAuthority,
  );
  gauge(
    'galaxy_standby_connected',
    '1 if the standby is connected to the active coordinator.',
    ({ isConnected }) => isConnected,
  );
  gauge('galaxy_standby_directory_lag_seconds', 'Age of the oldest directory change that the standby lacks.', (known) =>
    seconds(known.directoryLagMs),
  );
  gauge('galaxy_standby_repository_lag_seconds', 'Age of the oldest entry or file that the standby lacks.', (known) =>
    seconds(known.repositoryLagMs),
  );
  gauge('galaxy_standby_election_up', '1 while this machine can take part in the election in etcd.', ({ etcd }) =>
    etcd === null ? undefined : etcd.problem === null,
  );
}
