/** Is all well? What an administrator has to know of a node's report, the worst first, each with what to do. Pure. */
import { counted, inBytes, inTime } from '../../protocol/runtime/amounts.js';
import type { NodeReport } from '../node-status.js';
import { publicUrlMend } from '../public-url.js';

export interface Concern {
  /** `problem`: users suffer, or data may be lost. `notice`: it is worth a look. */
  level: 'problem' | 'notice';
  what: string;
  mend: string;
}

/** New data is at risk for a moment as a matter of course. */
const AT_RISK_USUAL_MS = 10 * 60_000;

export function concernsOf(report: NodeReport, more: { minFreeBytes: number; unloadedTools: number }): Concern[] {
  const { network, copies, disk, scrub, peers } = report;
  const found: Concern[] = [];
  const note = (level: Concern['level'], what: string, mend: string) => found.push({ level, what, mend });
  const free = `The disk has ${inBytes(disk.freeBytes)} left`;
  if (disk.freeBytes < more.minFreeBytes) note('problem', `${free}, so new data is refused.`, 'Free some space.');
  else if (disk.freeBytes < 4 * more.minFreeBytes) note('notice', `${free}.`, 'Free some space soon.');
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
    if (copies.atRisk.objects > 0 && copies.atRisk.oldestAgeMs > AT_RISK_USUAL_MS) {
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
