/** Is all well? What an administrator has to know of a node's report, the worst first, each with what to do. Pure. */
import type { Reason } from '../../protocol/ops/monitor/readiness.js';
import { publicUrlMend } from '../../protocol/runtime/http/public-url.js';
import { counted, inBytes, inTime } from '../../protocol/runtime/text/amounts.js';
import { notIsolatedText } from '../jobs/isolation/job-isolation.js';
import type { IsolationProblem } from '../jobs/run-spec.js';
import type { NodeReport } from './node-status.js';

export interface Concern {
  /** `problem`: users suffer, or data may be lost. `notice`: it is worth a look. */
  level: 'problem' | 'notice';
  what: string;
  mend: string;
}

/** New data is at risk for a moment as a matter of course. */
const AT_RISK_USUAL_MS = 10 * 60_000;

/** With `replication.hours`, further copies may wait for a day. */
const AT_RISK_WITH_HOURS_MS = 24 * 3_600_000;

/** What the report does not say. Its `disk.freeBytes` is the room for copies of others, and not that of the disk. */
export interface HealthFacts {
  /** Why /readyz says no. */
  unready: readonly Reason[];
  /** What users may still write, above `minFreeBytes`. */
  roomBytes: number;
  minFreeBytes: number;
  unloadedTools: number;
  areJobsLocked: boolean;
  isolationProblem?: IsolationProblem | undefined;
  hasHours: boolean;
  /** The age of the oldest file that nobody else has. */
  lagMs: number;
  /** Institutions that have a machine of the coordinator, although `replication.maySendTo` omits them. */
  excludedSites?: string[] | undefined;
}

const CHECK_DISK = 'Check that the disk is mounted and can be written, and read the log.';
const FAULTS: Partial<Record<Reason, [what: string, mend: string]>> = {
  'disk-full': ['The disk is full, so new data is refused.', 'Free some space.'],
  'store-not-writable': ['The last write to the store failed, so changes are refused.', CHECK_DISK],
  'store-stalled': ['A write to the store hangs, so changes wait.', CHECK_DISK],
};

export function concernsOf(
  report: Pick<NodeReport, 'network' | 'copies' | 'scrub' | 'peers'>,
  more: HealthFacts,
): Concern[] {
  const { network, copies, scrub, peers } = report;
  const found: Concern[] = [];
  const note = (level: Concern['level'], what: string, mend: string) => found.push({ level, what, mend });
  for (const fault of more.unready.map((reason) => FAULTS[reason])) if (fault) note('problem', ...fault);
  if (more.roomBytes > 0 && more.roomBytes < 3 * more.minFreeBytes) {
    note('notice', `The disk has room for only ${inBytes(more.roomBytes)} more.`, 'Free some space soon.');
  }
  if (more.areJobsLocked) note('notice', 'Jobs are locked, so none starts.', "Unlock them in Galaxy's admin pages.");
  if (more.isolationProblem) note('notice', notIsolatedText(more.isolationProblem), more.isolationProblem.remedy);
  const bad = (scrub?.damaged.objects ?? 0) + (scrub?.unreadable ?? 0);
  if (bad > 0) {
    const mend = network ? 'Other nodes send them again. Check the disk.' : 'Check the disk, and restore a backup.';
    note('problem', `The disk has damaged ${counted(bad, 'file')}.`, mend);
  }
  if (more.unloadedTools > 0) {
    note('notice', `${counted(more.unloadedTools, 'tool')} could not be loaded.`, '`galaxy-node tool list` says why.');
  }
  if (network !== null) {
    if (network.problem !== null) {
      note('problem', `The coordinator refuses this node: ${network.problem}`, 'Run `galaxy-node doctor`.');
    } else if (!network.registered) {
      note('problem', 'The coordinator does not answer. Users of this node work on.', 'Run `galaxy-node doctor`.');
    }
    if (copies.paused) note('notice', 'Copying is switched off, so new data is only here.', 'Switch it on again.');
    if (network.isBehind) note('notice', 'The coordinator runs a newer version than this node.', 'Upgrade this node.');
    for (const site of more.excludedSites ?? []) {
      note(
        'notice',
        `The coordinator has a machine at ${site}, which replication.maySendTo omits. While it is the active one, it gets your users' data as the main repository.`,
        "Allow that institution, ask the network's operator to move the machine, or make the accounts local-only.",
      );
    }
    const usualMs = more.hasHours && more.lagMs <= AT_RISK_USUAL_MS ? AT_RISK_WITH_HOURS_MS : AT_RISK_USUAL_MS;
    if (copies.atRisk.objects > 0 && copies.atRisk.oldestAgeMs > usualMs) {
      note(
        'problem',
        `${inBytes(copies.atRisk.bytes)} have had too few copies for up to ${inTime(copies.atRisk.oldestAgeMs)}.`,
        'Look at the cap and the hours of copying, and at whether the other nodes are there and have room.',
      );
    }
    if (network.reachable?.ok === false) {
      const { reason } = network.reachable;
      note('notice', `The public URL failed its check: ${reason}.`, publicUrlMend(reason));
    }
    const gone = peers.filter(({ liveness, awayUntil }) => liveness === 'dead' && awayUntil === undefined);
    if (gone.length > 0) {
      const who = gone.length === 1 ? `${gone[0]?.name} does` : `${gone.length} other nodes do`;
      note('notice', `${who} not answer.`, 'Nothing is to be done here: lost copies are replaced by themselves.');
    }
  }
  return found.sort((a, b) => Number(b.level === 'problem') - Number(a.level === 'problem'));
}

export function healthText(concerns: readonly Concern[]): string {
  const problems = concerns.filter(({ level }) => level === 'problem').length;
  if (problems > 0) return `${counted(problems, 'problem')} ${problems === 1 ? 'needs' : 'need'} you.`;
  return concerns.length > 0 ? `It works, with ${counted(concerns.length, 'notice')}.` : 'All is well.';
}
