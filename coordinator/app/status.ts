/** Status reports about the coordinator and its nodes, for the operator and for the public. */

import type { BlobScrubStatus } from '../../protocol/blobs/scrub.js';
import type { BlobGarbageCollectionStatus } from '../../protocol/deletion/deletion.js';
import type { AccountRebuildStatus } from '../../protocol/log/rebuild-monitor.js';
import { type BackupStatus, readBackupStatus } from '../../protocol/ops/backup/record.js';
import type { FailingTask } from '../../protocol/runtime/logging/task-monitor.js';
import { packageVersion } from '../../protocol/runtime/package.js';
import type { PublicPeersPageData } from '../dashboard/pages.js';
import { formatCoordinatorRestoreNotice } from '../directory/terms.js';
import type { NetworkCondition } from '../members/conditions.js';
import type { GeoDatabaseStatus } from '../members/default-geo.js';
import type { ReleaseGateStatus } from '../members/gate-blockers.js';
import { hasLeftLongAgo, toOperatorNodeList } from '../members/peer.js';
import type { StatusAudience } from '../peers/commands.js';
import type { RepositoryCompleteness } from '../repository/completeness.js';
import type { CoordinatorStorageRebuildStatus } from '../repository/rebuild.js';
import type { CoordinatorDataRepository } from '../repository/repository.js';
import type { StandbyStatus } from '../standby/status.js';
import { listNetworkConditions, type NodeFailureSource } from './conditions.js';
import type { CoordinatorCore } from './core.js';
import { getStandbyStatusSeenByActive } from './standby-services.js';

/** Maximum number of node problems listed in the status. */
const PROBLEMS_MAX = 100;

/** The coordinator's status report. The backup fields are included only for the operator. */
export interface CoordinatorStatus extends Partial<BackupStatus> {
  network: string;
  version: string;
  /** The coordinator's PeerId. */
  coordinator: string;
  networkUrl: string;
  now: number;
  /** Number of nodes, excluding those that have left. */
  nodes: number;
  serving: number;
  repository: ReturnType<CoordinatorDataRepository['usage']>;
  rebuild: CoordinatorStorageRebuildStatus | null;
  /** What the repository lacks. Included only for the operator, and not by a standby. */
  completeness?: RepositoryCompleteness;
  /** Results of the repository's integrity checks. */
  scrub: BlobScrubStatus;
  deletion: BlobGarbageCollectionStatus;
  notice: string | null;
  /** The standby's status, or null if there is no standby. Included only for the operator. */
  standby?: StandbyStatus | null;
  /** Included only for the operator, and not by a standby. */
  releaseGate?: ReleaseGateStatus;
  /** Status of the IP location database. Included only for the operator. */
  geo?: GeoDatabaseStatus;
  /** The accounts whose records are being rebuilt after a change of version. Included only for the operator. */
  accountRebuilds?: AccountRebuildStatus | undefined;
  /** This machine's background tasks that keep failing. Included only for the operator. */
  failingTasks?: FailingTask[];
  /** Everything that is wrong, the worst first. Included only for the operator, and not by a standby. */
  conditions?: NetworkCondition[];
  problems: { name: string; problem: string | null }[];
}

/**
 * Supplies the network's URL and each node's current problem for the coordinator's status report. Provided by the
 * adapters.
 */
export interface NetworkUrlAndPeerProblemSource extends NodeFailureSource {
  networkUrl(): string;
}

export function getCoordinatorStatus(
  core: CoordinatorCore,
  adapters: NetworkUrlAndPeerProblemSource,
  audience: StatusAudience,
): CoordinatorStatus {
  const { options, key, clock, registry, repository, rebuild, scrub, deletion } = core;
  const rows = registry.rows();
  return {
    network: options.networkName,
    version: packageVersion(),
    coordinator: key.peerId,
    networkUrl: adapters.networkUrl(),
    now: clock.now(),
    nodes: rows.filter((row) => row.state !== 'revoked' && row.presence !== 'left').length,
    serving: rows.filter((row) => row.status === 'serving').length,
    repository: repository.usage(),
    rebuild: rebuild.status(),
    scrub: scrub.status(),
    deletion: deletion.status(),
    ...(audience === 'operator'
      ? {
          ...readBackupStatus(core.folder.path),
          completeness: core.gapFiller.status(),
          standby: getStandbyStatusSeenByActive(core),
          releaseGate: core.gateOpener.status(),
          geo: core.geoStatus(),
          accountRebuilds: repository.accountRebuilds(),
          failingTasks: core.log.tasks?.listFailing() ?? [],
          conditions: listNetworkConditions(core, adapters),
        }
      : {}),
    notice: getRestoreNotice(core),
    problems: rows
      .map(({ peerId, name }) => ({ name, problem: adapters.problemOf(peerId, audience) }))
      .filter(({ problem }) => problem !== null)
      .slice(0, PROBLEMS_MAX),
  };
}

export interface OperatorPeerListing extends PublicPeersPageData {
  /** Everything that is wrong, the worst first. */
  conditions: NetworkCondition[];
}

export function buildOperatorPeerListing(
  core: CoordinatorCore,
  adapters: NetworkUrlAndPeerProblemSource,
  all = false,
): OperatorPeerListing {
  return { ...buildPeerListing(core, adapters, 'operator', all), conditions: listNetworkConditions(core, adapters) };
}

/** Builds the list of nodes. Nodes that left long ago are included only if `all` is set. */
export function buildPeerListing(
  core: CoordinatorCore,
  adapters: NetworkUrlAndPeerProblemSource,
  audience: StatusAudience,
  all = false,
): PublicPeersPageData {
  const { options, clock, repository, rebuild, deletion } = core;
  return {
    network: options.networkName,
    now: clock.now(),
    repository: repository.usage(),
    rebuild: rebuild.status(),
    deletion: deletion.status(),
    copies: options.copies,
    version: packageVersion(),
    notice: getRestoreNotice(core),
    ...getPeerRows(core, adapters, audience, all),
  };
}

function getPeerRows(
  { registry, directory, clock }: CoordinatorCore,
  adapters: NetworkUrlAndPeerProblemSource,
  audience: StatusAudience,
  all: boolean,
): Pick<PublicPeersPageData, 'peers' | 'leftBefore'> {
  const rows = toOperatorNodeList(registry.list(), (peerId) => directory.homes(peerId) > 0);
  const shown = all ? rows : rows.filter((row) => !hasLeftLongAgo(row, clock.now()));
  return {
    peers: shown.map((row) => ({
      ...row,
      accounts: directory.homes(row.peerId),
      problem: adapters.problemOf(row.peerId, audience),
    })),
    leftBefore: rows.length - shown.length,
  };
}

function getRestoreNotice({ terms }: CoordinatorCore): string | null {
  const restored = terms.notice();
  return restored && formatCoordinatorRestoreNotice(restored);
}
