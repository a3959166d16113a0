/**
 * Data structures of the fair-share queue. Groups contain accounts, and each account has lines: sets of jobs with the
 * same lane and limits.
 */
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

/** An account's share within a group, covering the jobs that it queued under that group. */
export interface Member extends Share {
  group: Group;
  lines: Map<string, Line>;
}

/** One account's queued jobs with the same lane and limits, so a limit blocks all of them or none. */
export interface Line {
  name: string;
  member: Member;
  lane: string;
  gates: readonly Gate[];
  entries: SortedSet<Entry>;
}

/** A concurrency limit on queued jobs. Limits with the same key share one counter, even if their `max` differs. */
export interface Gate {
  name: string;
  max: number;
  count: Count;
}

export interface Count {
  key: string;
  running: number;
  /** Reference count of the lines and running jobs that use this counter. The counter is removed at zero. */
  users: number;
  /** One-shot callbacks to run when the next job under this limit finishes. */
  onRoom: Set<() => void>;
}

export function isShut(gate: Gate): boolean {
  return gate.count.running >= gate.max;
}

export function byPriority(a: Entry, b: Entry): number {
  return b.priority - a.priority || a.order - b.order || (a.job < b.job ? -1 : Number(a.job > b.job));
}

/** Merges an account's lines into one sequence of jobs in priority order (`low`) or its reverse (`high`). */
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
