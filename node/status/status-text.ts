/** Formats the node's status report as text for `galaxy-node status`. */

import type { BlobScrubStatus } from '../../protocol/blobs/scrub.js';
import { formatAccountRebuilds } from '../../protocol/log/rebuild-monitor.js';
import { hasData } from '../../protocol/risk/amount.js';
import { formatFinding, isMissing } from '../../protocol/risk/assessment.js';
import { describeAmount } from '../../protocol/risk/wording.js';
import { sanitiseForDisplay } from '../../protocol/runtime/errors.js';
import { getRejectedPublicUrlHint } from '../../protocol/runtime/http/public-url.js';
import { formatFailingTask } from '../../protocol/runtime/logging/task-monitor.js';
import { formatBytes, formatDuration, formatUtcDateTime, pluralise } from '../../protocol/runtime/text/amounts.js';
import type { ReplicaRepairStatus } from '../network/network-snapshot.js';
import { describeOtherNode } from '../network/node-names.js';
import { formatNodeDeletionStatus } from './deletion-status.js';
import { LDAP_PROBLEM_REMEDY } from './health.js';
import type { NodeStatusReport } from './node-status.js';
import { formatLocalOnlyData, formatUnfetchedChanges } from './restricted-text.js';
import { formatStorageFolder } from './storage-text.js';
import { formatCoordinatorVersionWarning } from './version-text.js';
import { formatVolunteerTotals } from './volunteers.js';

/** Maximum number of peers that the status report lists by name. */
const NAMED_MAX = 5;

const OWN_STATE_TEXTS: Record<NodeStatusReport['node']['state'], string> = {
  serving: 'serving',
  draining: 'draining',
  drained: 'drained',
  away: 'stopping temporarily',
  revoked: 'revoked, and serves only local-only users',
  expired: 'no longer a member, and serves only local-only users',
};

export function formatNodeStatus(
  report: NodeStatusReport,
  problems: readonly { file: string; message: string }[],
  minFreeBytes = 0,
): string[] {
  const { node, network, peers, jobs, copies, drain } = report;
  const lines = [`${node.name} (version ${node.version}) is ${OWN_STATE_TEXTS[node.state]} at ${node.url}`];
  if (network === null)
    lines.push(
      'This node is standalone: its data is on this machine only. Join a network with `galaxy-node join INVITATION`.',
    );
  else {
    const connected = peers.filter((peer) => peer.connected).length;
    const unregistered = network.problem
      ? 'not registered'
      : 'the coordinator is unreachable, but this node keeps serving';
    const registration = network.registered ? 'registered with the coordinator' : unregistered;
    lines.push(
      `Network "${network.name}" (${network.url}): ${registration}; ${connected} of ${pluralise(peers.length, 'peer')} connected`,
    );
    const by = network.registered ? 'the coordinator' : 'the members';
    const labels = { dead: `Down, according to ${by}`, silent: 'Not responding', stopped: 'Stopped' };
    for (const [wanted, label] of Object.entries(labels))
      lines.push(...listPeers(report, label, ({ kind, status }) => kind === 'node' && status === wanted));
    lines.push(...connectionText(report));
    for (const { name, awayUntil } of peers) {
      if (awayUntil !== undefined)
        lines.push(
          `${describeOtherNode(name, node.name, 'The')} is temporarily away, expected back by ${formatUtcDateTime(awayUntil)}`,
        );
    }
    if (network.guests)
      lines.push(`Temporary home for ${pluralise(network.guests, 'account')} whose home node is down`);
    if (network.problem) lines.push(`Refused by the coordinator: ${network.problem}`);
    if (network.reachable?.ok === false) {
      const { reason } = network.reachable;
      lines.push(
        `The coordinator proxies this node's users, because the public URL failed its check: ${sanitiseForDisplay(reason)}. ${getRejectedPublicUrlHint(reason)}`,
      );
    }
    lines.push(...formatCoordinatorVersionWarning(node.version, network.coordinatorVersion));
    const { safe } = copies;
    lines.push(
      `Safe (${pluralise(copies.wanted, 'other holder')}): ${pluralise(safe.objects, 'file')}, ${formatBytes(safe.bytes)}`,
      ...atRiskText(report),
    );
    lines.push(...formatLocalOnlyData(copies), ...formatUnfetchedChanges(report));
    if (report.repair) lines.push(...repairText(report.repair), ...comparisonText(report.repair));
    if (copies.paused) lines.push('Replication is paused (replication.paused).');
    else if (copies.hasSecondHolder === false)
      lines.push('No other holder responds: new changes are on this node only.');
  }
  lines.push(...report.risk.findings.filter(({ state }) => state === 'lost').map(formatFinding));
  const { transfers } = jobs;
  lines.push(
    `Jobs: ${jobs.running} running, ${jobs.queued} queued, ${jobs.paused > 0 ? `${jobs.paused} paused, ` : ''}${pluralise(jobs.slots, 'slot')}`,
    ...(transfers.running + transfers.queued > 0
      ? [`Downloads: ${transfers.running} running, ${transfers.queued} queued, at most ${transfers.limit} at a time`]
      : []),
    ...(jobs.bounds === undefined
      ? []
      : [`Job resource limits: ${jobs.bounds === 'none' ? 'walltime only' : jobs.bounds}`]),
  );
  if (report.volunteers) lines.push(`Volunteers: ${formatVolunteerTotals(report.volunteers)}`);
  const keptFree = minFreeBytes > 0 ? ` beyond the ${formatBytes(minFreeBytes)} of storage.minFreeBytes` : '';
  lines.push(
    `Disk: ${pluralise(report.disk.objects, 'file')}, ${formatBytes(report.disk.bytes)}; ${formatBytes(report.disk.freeBytes)} free${keptFree}`,
  );
  lines.push(...(report.storage?.folders ?? []).map(formatStorageFolder));
  const { files: away = 0 } = report.storage?.unavailable ?? {};
  if (away > 0) lines.push(`Not available with their storage folder: ${pluralise(away, 'file')}`);
  if (report.scrub) lines.push(...scrubText(report.scrub));
  // A revoked node deletes nothing, because it cannot ask the coordinator.
  if (report.deletion !== null && node.state !== 'revoked') lines.push(...formatNodeDeletionStatus(report.deletion));
  if (report.accountRebuilds) lines.push(formatAccountRebuilds(report.accountRebuilds));
  if (drain !== null) lines.push(...drain.text);
  if (report.ldapProblems) lines.push(`LDAP: ${report.ldapProblems.join(' ')} ${LDAP_PROBLEM_REMEDY}`);
  lines.push(...(report.failingTasks ?? []).map(formatFailingTask));
  for (const { file, message } of problems.slice(0, 20)) lines.push(`Tool not loaded: ${file}: ${message}`);
  return lines;
}

function atRiskText({ risk: { atRisk, findings }, copies }: NodeStatusReport): string[] {
  if (!hasData(atRisk)) return ['At risk: nothing'];
  const age = atRisk.objects > 0 ? `; the oldest file for ${formatDuration(copies.atRisk.oldestAgeMs)}` : '';
  const places = findings.filter(({ state }) => state !== 'lost');
  return [
    `At risk: ${describeAmount(atRisk)}${age}`,
    ...places.map((finding) => `  ${isMissing(finding) ? formatFinding(finding) : finding.text}`),
  ];
}

type PeerFilter = (peer: NodeStatusReport['peers'][number]) => boolean;

/** Returns one line that names the matching peers, or none. */
function listPeers({ node, peers }: NodeStatusReport, label: string, matches: PeerFilter): string[] {
  const names = peers.filter(matches).map(({ name }) => describeOtherNode(name, node.name));
  return names.length === 0 ? [] : [`${label}: ${formatNames(names)}`];
}

function connectionText(report: NodeStatusReport): string[] {
  const { network, copies } = report;
  const line = (label: string, matches: PeerFilter) => listPeers(report, label, matches);
  const isWaiting = copies.atRisk.objects > 0 || copies.logEntriesAtRisk > 0;
  const { circuits = 0, bytes = 0 } = network?.relay ?? {};
  return [
    ...line('Connected by WebSocket', ({ route }) => route === 'web-socket'),
    ...line('Connected through a relay', ({ route }) => route === 'relay'),
    ...line(
      `${isWaiting ? 'Copies may be waiting for nodes that are up' : 'Up'}, but reachable neither directly nor through a relay`,
      ({ status, liveness, connected, onDemand }) =>
        status !== 'unknown' && liveness === 'alive' && !connected && !onDemand,
    ),
    ...(network?.relay ? [`Relaying ${pluralise(circuits, 'connection')}; ${formatBytes(bytes)} since the start`] : []),
  ];
}

function repairText({ awaited, due, missing, queuedForRepository }: ReplicaRepairStatus): string[] {
  const lines = due.objects > 0 ? [`Repair: lost copies of ${files(due)} are to be replaced`] : [];
  const expected = missing.filter(({ repairInMs }) => repairInMs > 0);
  if (awaited.objects > 0 && expected.length > 0) {
    const inMs = Math.min(...expected.map(({ repairInMs }) => repairInMs));
    const names = formatNames(expected.map(({ name }) => name));
    lines.push(
      `Repair: starts in ${formatDuration(inMs)} for ${files(awaited)}; waiting until then for ${names} to return`,
    );
  }
  if (queuedForRepository)
    lines.push(`Repair: at least ${pluralise(queuedForRepository, 'file')} to send to the repository`);
  return lines.length > 0 ? lines : ['Repair: nothing to do'];
}

function comparisonText({ comparedAgoMs }: ReplicaRepairStatus): string[] {
  return [
    `Last check of a holder's copies: ${comparedAgoMs === null ? 'none yet' : `${formatDuration(comparedAgoMs)} ago`}`,
  ];
}

function scrubText({ damaged, unreadable, healed, checkedAgoMs }: BlobScrubStatus): string[] {
  const lines = [
    checkedAgoMs === null
      ? 'Scrub: the first pass is in progress'
      : `Scrub: the last pass finished ${formatDuration(checkedAgoMs)} ago`,
  ];
  if (damaged.objects > 0)
    lines.push(`Damaged on this disk: ${files(damaged)}; will be repaired when another holder has a copy`);
  if (unreadable > 0)
    lines.push(`Unreadable on this disk: ${pluralise(unreadable, 'file')}; reading will be retried, see the log`);
  if (healed > 0) lines.push(`Repaired since the node started: ${pluralise(healed, 'file')}`);
  return lines;
}

function files({ objects, bytes }: { objects: number; bytes: number }): string {
  return `${pluralise(objects, 'file')}, ${formatBytes(bytes)}`;
}

function formatNames(names: readonly string[]): string {
  const more = names.length > NAMED_MAX ? ` and ${names.length - NAMED_MAX} more` : '';
  return `${names.slice(0, NAMED_MAX).join(', ')}${more}`;
}
