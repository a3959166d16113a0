/** Formats the idle members for `pool status` and `job explain`. Members with the same obstacle share one entry. */

import { pluralise } from '../../protocol/runtime/text/amounts.js';
import { capitalise, withoutControlCharacters } from '../../protocol/runtime/text/text.js';
import type { IdleMember, IdleMemberReport } from '../jobs/lending/idle-members.js';
import type { PoolingRemedy } from '../jobs/lending/obstacles.js';

const LINE_CHARS_MAX = 110;
const PLACES = { here: 'Here', member: 'There', owner: "At the owner's institution" };

export function formatIdleMembers({ members, waitingJobs, examinedJobs, gaps }: IdleMemberReport): string[] {
  if (members.length === 0) return ['No other member has a free slot.'];
  const nameOf = ({ name, peer }: IdleMember) =>
    members.some((other) => other.name === name && other.peer !== peer) ? `${name} [${peer.slice(-6)}]` : name;
  const share = (jobs: number | null) => (jobs === null || waitingJobs < 2 ? '' : ` (${pluralise(jobs, 'job')})`);
  // An entry's lines are its key, so that equal entries are merged.
  const entries = new Map<string, { lines: string[]; names: string[] }>();
  const add = (member: IdleMember, lines: string[]) => {
    const entry = entries.get(lines.join('\n')) ?? { lines, names: [] };
    entries.set(lines.join('\n'), { lines, names: [...entry.names, nameOf(member)] });
  };
  for (const member of members) {
    for (const { reason, jobs, remedies } of member.obstacles)
      add(member, [`${capitalise(reason)}${share(jobs)}.`, ...remedies.map(formatRemedy)]);
    if (member.acceptableJobs > 0)
      add(member, [
        `No obstacle${share(member.acceptableJobs)}. A job goes there if that is faster, within 5 minutes of a remedy.`,
      ]);
    else if (member.obstacles.length === 0) add(member, ['It lends its slots to this node.']);
  }
  const sections = new Map<string, string[]>();
  for (const { lines, names } of [...entries.values()].sort((a, b) => b.names.length - a.names.length)) {
    const isEveryMember = names.length === members.length && names.length > 1;
    const heading = isEveryMember ? '  Each of them:' : wrapList('  ', names, ':').join('\n');
    sections.set(heading, [...(sections.get(heading) ?? []), ...lines]);
  }
  const described = members.map((member) => `${nameOf(member)} (${describeRoom(member)})`);
  const examined = examinedJobs < waitingJobs ? `, of which ${examinedJobs} were examined` : '';
  return [
    ...wrapList('Members with free slots: ', described, '.'),
    ...(waitingJobs > 1 ? [`${waitingJobs} jobs are waiting here${examined}.`] : []),
    ...[...sections].flatMap(([heading, lines]) => [...heading.split('\n'), ...lines.map((line) => `    ${line}`)]),
    ...gaps,
  ].map(withoutControlCharacters);
}

function describeRoom({ freeSlots, spareCores }: IdleMember): string {
  return spareCores > 0 ? `${freeSlots}, and ${pluralise(spareCores, 'other core')}` : String(freeSlots);
}

/** A note follows its command as a comment, so that the line can be pasted into a shell. */
function formatRemedy({ at, command, note }: PoolingRemedy): string {
  return `  ${PLACES[at]}: ${[command, note].filter((part) => part !== null).join('  # ')}`;
}

function wrapList(start: string, items: string[], end: string): string[] {
  const lines: string[] = [];
  let line = start;
  for (const [index, item] of items.entries()) {
    if (index > 0 && line.length + item.length >= LINE_CHARS_MAX) {
      lines.push(line.trimEnd());
      line = '  ';
    }
    line += index < items.length - 1 ? `${item}, ` : `${item}${end}`;
  }
  return [...lines, line];
}
