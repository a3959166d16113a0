/** What both machines report about the standby, and the sentences that `status`, `doctor` and the operator's page make of it. */

import { inTime } from '../../protocol/runtime/text/amounts.js';
import type { ElectionStatus } from './election.js';

export interface StandbyStatus {
  /** The role of the machine that answers. */
  role: 'active' | 'standby';
  term: number;
  /** Null if the standby is the machine that was the first coordinator. */
  institution: string | null;
  isConnected: boolean;
  /** The age of the oldest change that the standby lacks. Null until it has compared everything. */
  directoryLagMs: number | null;
  repositoryLagMs: number | null;
  /** Whether the active coordinator may decide on new names, invitations, receipts and deletions. */
  hasAuthority: boolean;
  /** Null without etcd. */
  etcd: ElectionStatus | null;
  /** Members whose version prevents a promotion. Only the active coordinator lists them. */
  olderMembers: string[];
  /** Institutions whose `replication.maySendTo` excludes the standby's. Only the active coordinator lists them. */
  withheldBy: string[];
  /** Why the standby cannot follow. Only the standby knows. */
  problem: string | null;
}

const LAG_MS_MAX = { directory: 60_000, repository: 15 * 60_000 };

export function standbyName({ institution }: { institution?: string | null | undefined }): string {
  return `standby ${institution ? `at ${institution}` : "on the first coordinator's machine"}`;
}

export function lagText(ms: number | null): string {
  if (ms === null) return 'being compared';
  return ms < 1000 ? 'up to date' : `${inTime(ms)} behind`;
}

export function standbyText(status: StandbyStatus): string {
  const { role, term, isConnected, directoryLagMs, repositoryLagMs, etcd } = status;
  const state = isConnected
    ? `directory ${lagText(directoryLagMs)}, repository ${lagText(repositoryLagMs)}`
    : 'not connected';
  const failover = etcd === null ? 'manual' : 'automatic';
  return `${role === 'active' ? 'The' : 'This is the'} ${standbyName(status)}: ${state}. Term ${term}, ${failover} failover.`;
}

/** The most urgent one comes first. */
export function standbyWarnings(status: StandbyStatus): { problem: string; remedy: string }[] {
  const { role, isConnected, hasAuthority, directoryLagMs, repositoryLagMs, etcd, olderMembers, withheldBy, problem } =
    status;
  const isActive = role === 'active';
  const isBehind = (directoryLagMs ?? 0) > LAG_MS_MAX.directory || (repositoryLagMs ?? 0) > LAG_MS_MAX.repository;
  const warnings: [applies: boolean, problem: string, remedy: string][] = [
    [
      !hasAuthority && (isActive || isConnected),
      'The active coordinator hears too few members, so it refuses sign-ups, invitations, receipts and deletions.',
      'Bring more than half of the members back, or revoke those that are lost.',
    ],
    [
      isActive && !isConnected,
      'The standby does not answer.',
      'Start it. If it is lost, run `galaxy-coordinator standby remove`. Until then sign-ups need more than half of the members.',
    ],
    [
      !isActive && !isConnected,
      'The active coordinator does not answer.',
      'If it is lost, run `galaxy-coordinator promote` here.',
    ],
    [problem !== null, `The standby cannot follow: ${problem}`, 'It keeps trying.'],
    [Boolean(etcd?.problem), `Automatic failover is not available: ${etcd?.problem}`, 'The coordinator keeps trying.'],
    [
      olderMembers.length > 0,
      `No promotion is possible, because of the older version of ${olderMembers.join(', ')}.`,
      'Upgrade or revoke them.',
    ],
    [isConnected && isBehind, 'The standby is far behind.', 'Check its disk and its line.'],
    [
      withheldBy.length > 0,
      `The standby gets no data of ${withheldBy.join(', ')} now, but will as the main repository after a takeover.`,
      'Ask them to allow its institution in replication.maySendTo, or move the standby.',
    ],
  ];
  return warnings.filter(([applies]) => applies).map(([, problem, remedy]) => ({ problem, remedy }));
}
