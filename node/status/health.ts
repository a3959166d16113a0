/** Derives health issues from a node's status report, most severe first, each with a suggested fix. No I/O. */

import type { ServerNotReadyReason } from '../../protocol/ops/monitor/readiness.js';
import { isMissing } from '../../protocol/risk/assessment.js';
import { getRejectedPublicUrlHint } from '../../protocol/runtime/http/public-url.js';
import { formatFailingTask } from '../../protocol/runtime/logging/task-monitor.js';
import { formatBytes, formatDuration, pluralise } from '../../protocol/runtime/text/amounts.js';
import { formatIsolationWarning, type IsolationProblemReport } from '../jobs/isolation/requirement.js';
import { describeOtherNode } from '../network/node-names.js';
import type { NodeStatusReport } from './node-status.js';
import { formatLocalOnlyData, formatUnfetchedChanges } from './restricted-text.js';
import { findStorageIssues } from './storage-text.js';

export interface NodeHealthIssue {
  /** Severity. `problem`: users are affected or data may be lost. `notice`: worth checking. */
  level: 'problem' | 'notice';
  /** Description of the issue. */
  what: string;
  /** The suggested fix. */
  mend: string;
}

/** How long new data may stay at risk before that is reported as a problem. */
const AT_RISK_USUAL_MS = 10 * 60_000;

/** The at-risk threshold when `replication.hours` is set, since additional copies may then wait for a day. */
const AT_RISK_WITH_HOURS_MS = 24 * 3_600_000;

/**
 * Health inputs that the status report lacks. The report's `disk.freeBytes` is the space offered for replicas, not the
 * disk's free space.
 */
export interface LocalNodeHealthCheckFacts {
  /** The reasons why /readyz reports the node as not ready. */
  unready: readonly ServerNotReadyReason[];
  /** Free disk space available for user data, above `minFreeBytes`. */
  roomBytes: number;
  minFreeBytes: number;
  unloadedTools: number;
  areJobsLocked: boolean;
  isolationProblem?: IsolationProblemReport | undefined;
  /** Why queued e-mail could not be sent. */
  mailProblem?: string | undefined;
  /** What the last check of the LDAP directory's users could not do. */
  ldapProblems?: readonly string[] | undefined;
  /** Whether `replication.hours` is set. */
  hasHours: boolean;
  /** Age of the oldest file that has no copy on another holder. */
  lagMs: number;
  /** Institutions that host the coordinator or its standby but are not in `replication.maySendTo`. */
  excludedSites?: string[] | undefined;
}

export const LDAP_PROBLEM_REMEDY = 'Check the directory and accounts.authConf, then run `galaxy-node user recheck`.';
const CHECK_DISK = 'Check that the disk is mounted and can be written, and read the log.';
const FREE_SPACE = 'Free some space. `galaxy-node storage reclaim` deletes purged files now.';
const FAULTS: Partial<Record<ServerNotReadyReason, [what: string, mend: string]>> = {
  'disk-full': ['The disk is full, so new data is refused.', FREE_SPACE],
  'store-not-writable': ['The last write to the store failed, so changes are refused.', CHECK_DISK],
  'store-stalled': ['A write to the store has stalled, so changes are delayed.', CHECK_DISK],
};

export function findNodeHealthIssues(
  report: Pick<
    NodeStatusReport,
    'network' | 'copies' | 'risk' | 'scrub' | 'peers' | 'failingTasks' | 'unfetched' | 'storage'
  > & {
    node?: { name: string };
  },
  inputs: LocalNodeHealthCheckFacts,
): NodeHealthIssue[] {
  const { network, copies, risk, scrub, peers } = report;
  const found: NodeHealthIssue[] = [];
  const note = (level: NodeHealthIssue['level'], what: string, hint: string) => found.push({ level, what, mend: hint });
  for (const { text, remedy } of risk.findings.filter(isMissing)) note('problem', text, remedy);
  for (const fault of inputs.unready.map((reason) => FAULTS[reason])) if (fault) note('problem', ...fault);
  if (report.storage) found.push(...findStorageIssues(report.storage));
  for (const task of report.failingTasks ?? [])
    note('problem', formatFailingTask(task), 'The node retries. If this lasts, read the log.');
  if (inputs.roomBytes > 0 && inputs.roomBytes < 3 * inputs.minFreeBytes) {
    note('notice', `The disk has room for only ${formatBytes(inputs.roomBytes)} more.`, FREE_SPACE);
  }
  if (inputs.areJobsLocked)
    note('notice', 'The job lock is on, so no jobs start.', "Turn off the job lock in Galaxy's admin pages.");
  if (inputs.isolationProblem)
    note('notice', formatIsolationWarning(inputs.isolationProblem), inputs.isolationProblem.remedy);
  for (const what of inputs.ldapProblems ?? []) note('problem', what, LDAP_PROBLEM_REMEDY);
  if (inputs.mailProblem)
    note(
      'notice',
      `E-mail is delayed: "${inputs.mailProblem}".`,
      'The node retries. If this lasts, check the mail options.',
    );
  const bad = (scrub?.damaged.objects ?? 0) + (scrub?.unreadable ?? 0);
  if (bad > 0) {
    const hint = network
      ? 'Damaged files are fetched again from other nodes. Check the disk.'
      : 'Check the disk, and restore a backup.';
    note('problem', `Damaged or unreadable on this disk: ${pluralise(bad, 'file')}.`, hint);
  }
  if (inputs.unloadedTools > 0) {
    note(
      'notice',
      `${pluralise(inputs.unloadedTools, 'tool')} could not be loaded.`,
      '`galaxy-node tool list` says why.',
    );
  }
  if (network !== null) {
    if (network.problem !== null) {
      note('problem', `The coordinator refuses this node: ${network.problem}`, 'Run `galaxy-node doctor`.');
    } else if (!network.registered) {
      note(
        'problem',
        'The coordinator is not responding. Users of this node can keep working.',
        'Run `galaxy-node doctor`.',
      );
    }
    if (copies.paused)
      note(
        'notice',
        'Replication is paused, so new data is stored only on this node.',
        'Resume it with `galaxy-node config set replication.paused false`.',
      );
    if (copies.institutionsNeeded) {
      const who =
        copies.wanted === 2 ? 'a second institution' : pluralise(copies.institutionsNeeded, 'more institution');
      note(
        'notice',
        `The network needs ${who}, or no new data can become safe.`,
        "Ask the network's operator to invite another institution, or lower replication.copies.",
      );
    }
    if (network.isBehind) note('notice', 'The coordinator runs a newer version than this node.', 'Upgrade this node.');
    for (const site of inputs.excludedSites ?? []) {
      note(
        'notice',
        `The coordinator has a machine at ${site}, which replication.maySendTo omits. While it is the active one, it gets your users' data as the main repository.`,
        "Allow that institution, ask the network's operator to move the machine, or make the accounts local-only.",
      );
    }
    const usualMs = inputs.hasHours && inputs.lagMs <= AT_RISK_USUAL_MS ? AT_RISK_WITH_HOURS_MS : AT_RISK_USUAL_MS;
    const waiting = risk.findings.filter((finding) => !isMissing(finding) && finding.amount.objects > 0);
    if (waiting.length > 0 && copies.atRisk.objects > 0 && copies.atRisk.oldestAgeMs > usualMs) {
      note(
        'problem',
        `${waiting.map(({ text }) => text).join(' ')} Files have had too few copies for up to ${formatDuration(copies.atRisk.oldestAgeMs)}.`,
        'Check replication.maxBytesPerSecond and replication.hours, and that other nodes are reachable and have free space.',
      );
    }
    for (const text of formatLocalOnlyData(copies))
      note('notice', text, 'Add nodes to the institution, or keep backups.');
    for (const text of formatUnfetchedChanges(report))
      note('problem', text, 'The node retries. If this lasts, read the log here and at that holder.');
    if (network.reachable?.ok === false) {
      const { reason } = network.reachable;
      note('notice', `The public URL failed its check: ${reason}.`, getRejectedPublicUrlHint(reason));
    }
    // A peer that is only suspected may be reconnecting, as all do after the coordinator's restart.
    const gone = peers.filter(
      ({ status, liveness }) => status === 'dead' || (status === 'silent' && liveness === 'dead'),
    );
    if (gone.length > 0) {
      const subject =
        gone.length === 1
          ? `${describeOtherNode(gone[0]?.name ?? '', report.node?.name, 'The')} is`
          : `${gone.length} other nodes are`;
      note(
        'notice',
        `${subject} not responding.`,
        'No action is needed on this node: lost copies are replaced automatically.',
      );
    }
  }
  return found.sort((a, b) => Number(b.level === 'problem') - Number(a.level === 'problem'));
}

export function formatHealthSummary(concerns: readonly NodeHealthIssue[]): string {
  const problems = concerns.filter(({ level }) => level === 'problem').length;
  if (problems > 0) return `${pluralise(problems, 'problem')} ${problems === 1 ? 'needs' : 'need'} attention.`;
  return concerns.length > 0
    ? `The node is working, with ${pluralise(concerns.length, 'notice')}.`
    : 'The node is healthy.';
}
