/** What the coordinator says of itself and of its nodes, to its operator and to the public. */

import type { ScrubStatus } from '../../protocol/blobs/scrub.js';
import type { DeletionStatus } from '../../protocol/deletion/deletion.js';
import { type BackupStatus, backupStatus } from '../../protocol/ops/backup/record.js';
import { packageVersion } from '../../protocol/runtime/package.js';
import type { PeerListing } from '../dashboard/pages.js';
import { restoredText } from '../directory/terms.js';
import type { GeoStatus } from '../members/default-geo.js';
import { hasLeftLongAgo } from '../members/peer.js';
import type { Audience } from '../peers/commands.js';
import type { RebuildStatus } from '../repository/rebuild.js';
import type { Repository } from '../repository/repository.js';
import type { StandbyStatus } from '../standby/status.js';
import type { CoordinatorCore } from './core.js';
import { standbyStatusOf } from './standby-services.js';

/** The status shows so many problems of nodes. */
const PROBLEMS_MAX = 100;

/** Only the operator is told of backups. */
export interface CoordinatorStatus extends Partial<BackupStatus> {
  network: string;
  version: string;
  /** Its PeerId. */
  coordinator: string;
  networkUrl: string;
  now: number;
  /** Without those that left. */
  nodes: number;
  serving: number;
  repository: ReturnType<Repository['usage']>;
  rebuild: RebuildStatus | null;
  /** Damage in the repository. An older coordinator does not say it. */
  scrub?: ScrubStatus;
  deletion: DeletionStatus;
  notice: string | null;
  /** Only the operator is told. Null in a network without a standby. */
  standby?: StandbyStatus | null;
  /** The location database. Only the operator is told. */
  geo?: GeoStatus;
  problems: { name: string; problem: string | null }[];
}

/** What only the doors know. */
export interface DoorFacts {
  networkUrl(): string;
  problemOf(peer: string, audience: Audience): string | null;
}

export function statusOf(core: CoordinatorCore, doors: DoorFacts, audience: Audience): CoordinatorStatus {
  const { options, key, clock, registry, repository, rebuild, scrub, deletion } = core;
  const rows = registry.rows();
  return {
    network: options.networkName,
    version: packageVersion(),
    coordinator: key.peerId,
    networkUrl: doors.networkUrl(),
    now: clock.now(),
    nodes: rows.filter((row) => row.state !== 'revoked' && row.presence !== 'left').length,
    serving: rows.filter((row) => row.state === 'serving' && row.presence === 'alive').length,
    repository: repository.usage(),
    rebuild: rebuild.status(),
    scrub: scrub.status(),
    deletion: deletion.status(),
    ...(audience === 'operator'
      ? { ...backupStatus(core.folder.path), standby: standbyStatusOf(core), geo: core.geoStatus() }
      : {}),
    notice: noticeOf(core),
    problems: rows
      .map(({ peerId, name }) => ({ name, problem: doors.problemOf(peerId, audience) }))
      .filter(({ problem }) => problem !== null)
      .slice(0, PROBLEMS_MAX),
  };
}

/** Nodes that left long ago are listed only when `all` is asked for. */
export function peerListing(core: CoordinatorCore, doors: DoorFacts, audience: Audience, all = false): PeerListing {
  const { options, clock, repository, rebuild, deletion } = core;
  return {
    network: options.networkName,
    now: clock.now(),
    repository: repository.usage(),
    rebuild: rebuild.status(),
    deletion: deletion.status(),
    copies: options.copies,
    version: packageVersion(),
    notice: noticeOf(core),
    ...rowsOf(core, doors, audience, all),
  };
}

function rowsOf(
  { registry, directory, clock }: CoordinatorCore,
  doors: DoorFacts,
  audience: Audience,
  all: boolean,
): Pick<PeerListing, 'peers' | 'leftBefore'> {
  const rows = registry.rows();
  const shown = all ? rows : rows.filter((row) => !hasLeftLongAgo(row, clock.now()));
  return {
    peers: shown.map((row) => ({
      ...row,
      accounts: directory.homes(row.peerId),
      problem: doors.problemOf(row.peerId, audience),
    })),
    leftBefore: rows.length - shown.length,
  };
}

function noticeOf({ terms }: CoordinatorCore): string | null {
  const restored = terms.notice();
  return restored && restoredText(restored);
}
