/** The standby status that both machines report, and its text for `status`, `doctor` and the dashboard. */

import { formatDuration } from '../../protocol/runtime/text/amounts.js';
import type { CoordinatorElectionStatus } from './election.js';

export interface StandbyStatus {
  /** The role of the reporting machine. */
  role: 'active' | 'standby';
  term: number;
  /** The institution that hosts the standby. Null if the standby is the original coordinator's machine. */
  institution: string | null;
  isConnected: boolean;
  /** Age of the oldest directory change that the standby lacks. Null until the full comparison has finished. */
  directoryLagMs: number | null;
  repositoryLagMs: number | null;
  /**
   * Whether the active coordinator has the quorum to register user names, issue invitations and receipts, and allow
   * deletions.
   */
  hasAuthority: boolean;
  /** The leader election status, or null if etcd is not configured. */
  etcd: CoordinatorElectionStatus | null;
  /**
   * Institutions whose `replication.maySendTo` excludes the standby's institution. Only the active coordinator lists
   * them.
   */
  withheldBy: string[];
  /** The reason why replication is failing. Reported only by the standby. */
  problem: string | null;
}

const LAG_MS_MAX = { directory: 60_000, repository: 15 * 60_000 };

export function formatStandbyName({ institution }: { institution?: string | null | undefined }): string {
  return `standby ${institution ? `at ${institution}` : "on the first coordinator's machine"}`;
}

export function formatReplicationLag(ms: number | null): string {
  if (ms === null) return 'being compared';
  return ms < 1000 ? 'up to date' : `${formatDuration(ms)} behind`;
}

export function formatStandbyStatus(status: StandbyStatus): string {
  const { role, term, isConnected, directoryLagMs, repositoryLagMs, etcd } = status;
  const state = isConnected
    ? `directory ${formatReplicationLag(directoryLagMs)}, repository ${formatReplicationLag(repositoryLagMs)}`
    : 'not connected';
  const failover = etcd === null ? 'manual' : 'automatic';
  return `${role === 'active' ? 'The' : 'This is the'} ${formatStandbyName(status)}: ${state}. Term ${term}, ${failover} failover.`;
}

/** Returns the warnings for a standby status, most urgent first. */
export function getStandbyWarnings(status: StandbyStatus): { problem: string; remedy: string }[] {
  const { role, isConnected, hasAuthority, directoryLagMs, repositoryLagMs, etcd, withheldBy, problem } = status;
  const isActive = role === 'active';
  const isBehind = (directoryLagMs ?? 0) > LAG_MS_MAX.directory || (repositoryLagMs ?? 0) > LAG_MS_MAX.repository;
  const warnings: [applies: boolean, problem: string, remedy: string][] = [
    [
      !hasAuthority && (isActive || isConnected),
      'The active coordinator is in contact with too few members, so it is rejecting sign-ups, invitations, drain receipts and deletions.',
      'Bring more than half of the members back, or revoke those that are lost.',
    ],
    [
      isActive && !isConnected,
      'The standby is not responding.',
      'Start the standby. If it is permanently lost, run `galaxy-coordinator standby remove`. Until then, sign-ups need more than half of the members to be online.',
    ],
    [
      !isActive && !isConnected,
      'The active coordinator is not responding.',
      'If the active coordinator is lost, run `galaxy-coordinator promote` on this machine.',
    ],
    [
      problem !== null,
      `The standby cannot replicate from the active coordinator: ${problem}`,
      'The standby retries automatically.',
    ],
    [
      Boolean(etcd?.problem),
      `Automatic failover is not available: ${etcd?.problem}`,
      'The coordinator retries automatically.',
    ],
    [isConnected && isBehind, 'The standby is far behind.', "Check the standby's disk and network connection."],
    [
      withheldBy.length > 0,
      `The standby receives no data from ${withheldBy.join(', ')} now, but will receive it as the main repository after a takeover.`,
      "Ask these institutions to add the standby's institution to replication.maySendTo, or move the standby.",
    ],
  ];
  return warnings.filter(([applies]) => applies).map(([, problem, remedy]) => ({ problem, remedy }));
}
