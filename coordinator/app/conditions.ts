/** Assembles the one list of what is wrong in the network (members/conditions.ts) from the coordinator's services. */

import { readBackupStatus } from '../../protocol/ops/backup/record.js';
import { findReleaseRefusal } from '../../protocol/releases/refusal.js';
import { formatFailingTask } from '../../protocol/runtime/logging/task-monitor.js';
import { listNodeConditions, type NetworkCondition, sortConditions } from '../members/conditions.js';
import { type CoordinatorPeerView, toOperatorNodeListEntry } from '../members/peer.js';
import type { StatusAudience } from '../peers/commands.js';
import { describeCompleteness, type RepositoryCompleteness } from '../repository/completeness.js';
import { getStandbyWarnings } from '../standby/status.js';
import type { CoordinatorCore } from './core.js';
import { getStandbyStatusSeenByActive } from './standby-services.js';

/** What fails at each node, which only the adapters know. */
export interface NodeFailureSource {
  problemOf(peer: string, audience: StatusAudience): string | null;
  /** When that failure began, if it is known. */
  problemSince(peer: string): number | undefined;
}

/** The same age as in the supplied alert rules. */
const BACKUP_AGE_MS_MAX = 2 * 86_400_000;

/** `completeness` takes a pass over all members, so a caller that has it passes it in. */
export function listNetworkConditions(
  core: CoordinatorCore,
  failures: NodeFailureSource,
  completeness = core.gapFiller.status(),
): NetworkCondition[] {
  const ofNodes = core.registry.list().flatMap((peer) => listPeerConditions(core, peer, failures));
  return sortConditions([...ofNodes, ...listCoordinatorConditions(core, completeness)]);
}

/** Judges the version of the node's latest connection or, if it has made none, of its last registration. */
function findVersionRefusal({ releaseCheck, releaseGate }: CoordinatorCore, { record }: CoordinatorPeerView) {
  const { version, oldest } = releaseGate.statement;
  const known = releaseCheck.get(record.peerId);
  if (known?.refusal !== undefined || (known === undefined && record.version === '')) return known?.refusal;
  const node = { name: record.name, version: known?.version ?? record.version };
  return findReleaseRefusal({ name: 'The coordinator', version, oldest }, node);
}

function listPeerConditions(
  core: CoordinatorCore,
  peer: CoordinatorPeerView,
  failures: NodeFailureSource,
): NetworkCondition[] {
  const { peerId, joinedAt } = peer.record;
  const { failedAt, hasStopped = false } = peer.url;
  const withheldAgeMs = peer.load?.withheldAgeMs;
  const text = failures.problemOf(peerId, 'operator');
  return listNodeConditions({
    row: toOperatorNodeListEntry(peer, core.directory.homes(peerId) > 0),
    joinedAt,
    fullSince: peer.fullSince,
    withheldSince: withheldAgeMs === undefined ? undefined : (peer.lastHeardAt ?? 0) - withheldAgeMs,
    urlFailure: failedAt === undefined ? undefined : { since: failedAt, hasStopped },
    failure: text === null ? undefined : { text, since: failures.problemSince(peerId) },
    refusal: peer.presence === 'alive' ? undefined : findVersionRefusal(core, peer),
  });
}

function listCoordinatorConditions(core: CoordinatorCore, completeness: RepositoryCompleteness): NetworkCondition[] {
  const found: NetworkCondition[] = [];
  const add = (code: NetworkCondition['code'], cause: string, remedy: string, sinceMs: number | null = null) =>
    found.push({ code, severity: 'warning', node: null, cause, sinceMs, remedy });

  const { problem, ownerProblem } = core.repository.usage();
  if (problem) {
    const remedy = 'Free up space for the repository, or fix its bucket.';
    add('repository-refuses', `The repository is not accepting new data: ${problem}`, remedy);
  }
  if (ownerProblem)
    add('repository-refuses', ownerProblem, 'A rehearsal needs no change. After a takeover, restart the coordinator.');
  if (completeness.lacksSpace || completeness.unavailableFiles > 0) {
    const remedy =
      'Its backups lack these files too. Back up again once `galaxy-coordinator status` says that nothing is missing.';
    add('repository-incomplete', `Missing from the repository: ${describeCompleteness(completeness)}.`, remedy);
  }
  const { lastBackupAt, lastSeparateBackupAt } = readBackupStatus(core.folder.path);
  const backUp = 'Run `galaxy-coordinator backup FOLDER` with a folder on another disk, and schedule it daily.';
  if (lastBackupAt === null) add('no-backup', 'The coordinator has no backup.', backUp);
  else if (lastSeparateBackupAt === null)
    add('no-backup', "The coordinator's backups are on the same disk as its data.", backUp);
  else if (core.clock.now() - lastSeparateBackupAt > BACKUP_AGE_MS_MAX) {
    const since = lastSeparateBackupAt + BACKUP_AGE_MS_MAX;
    add('no-backup', 'The coordinator has no recent backup on another disk.', backUp, since);
  }
  for (const task of core.log.tasks?.listFailing() ?? [])
    add('task-failing', formatFailingTask(task), "See the coordinator's log.", task.since);
  const standby = getStandbyStatusSeenByActive(core);
  for (const warning of standby === null ? [] : getStandbyWarnings(standby))
    add('standby', warning.problem, warning.remedy);
  const geoProblem = core.geoStatus().problem;
  if (geoProblem !== undefined) add('no-geolocation', 'The location database is not available.', geoProblem);
  return found;
}
