/** What the queue is made of: groups have members, members have lines, and the jobs of a line wait for the same things. */
import type { Share, Shares } from './shares.js';
import type { SortedSet } from './sorted-set.js';

export interface Entry {
  job: string;
  order: number;
  priority: number;
  cost: number;
  line: Line;
}

export interface Group extends Share {
  members: Shares<Member>;
}

/** An account, as far as its jobs name this group. */
export interface Member extends Share {
  group: Group;
  lines: Map<string, Line>;
}

/** The jobs of one member with the same lane and limits: a limit holds all of them or none. */
export interface Line {
  name: string;
  member: Member;
  lane: string;
  gates: readonly Gate[];
  entries: SortedSet<Entry>;
}

/** One limit of a line. Limits with the same key share their count, even where their `max` differs. */
export interface Gate {
  name: string;
  max: number;
  count: Count;
}

export interface Count {
  key: string;
  running: number;
  /** The lines and running jobs that refer to it; it is forgotten with the last. */
  users: number;
  /** Each is called once, when the next of these jobs ends. */
  onRoom: Set<() => void>;
}

export function isShut(gate: Gate): boolean {
  return gate.count.running >= gate.max;
}

export function byPriority(a: Entry, b: Entry): number {
  return b.priority - a.priority || a.order - b.order || (a.job < b.job ? -1 : Number(a.job > b.job));
}

/** The jobs of several lines of one member as one sequence, from its front (`low`) or from its end. */
export function* merged(lines: readonly Line[], end: 'low' | 'high'): Generator<Entry, undefined> {
  const sign = end === 'low' ? 1 : -1;
  const cursors = lines.map((line) => {
    const rest = line.entries.from(end);
    return { rest, entry: rest.next().value };
  });
  for (;;) {
    let best: (typeof cursors)[number] | undefined;
    for (const cursor of cursors) {
      if (cursor.entry && (!best?.entry || sign * byPriority(cursor.entry, best.entry) < 0)) best = cursor;
    }
    if (!best?.entry) return;
    yield best.entry;
    best.entry = best.rest.next().value;
  }
}
