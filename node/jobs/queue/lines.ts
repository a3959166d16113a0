/**
 * Data structures of the fair-share job queue. Groups contain accounts, and each account's jobs are split into
 * `AccountJobSubqueue`s: sets of jobs with the same `lane` and concurrency limits.
 */
import type { FairShareParticipant, FairShareQueueLevel } from './shares.js';
import type { SortedSet } from './sorted-set.js';

export interface JobQueueEntry {
  job: string;
  order: number;
  priority: number;
  cost: number;
  line: AccountJobSubqueue;
}

export interface JobQueueFairShareGroup extends FairShareParticipant {
  members: FairShareQueueLevel<JobQueueFairShareAccount>;
}

/** An account's share within a group, covering the jobs that it queued under that group. */
export interface JobQueueFairShareAccount extends FairShareParticipant {
  group: JobQueueFairShareGroup;
  lines: Map<string, AccountJobSubqueue>;
}

/** One account's queued jobs with the same sub-queue and concurrency limits, so a limit blocks all of them or none. */
export interface AccountJobSubqueue {
  name: string;
  member: JobQueueFairShareAccount;
  lane: string;
  gates: readonly JobConcurrencyGate[];
  entries: SortedSet<JobQueueEntry>;
}

/** A concurrency limit on queued jobs. Limits with the same key share one counter, even if their `max` differs. */
export interface JobConcurrencyGate {
  name: string;
  max: number;
  count: RunningJobCounter;
}

export interface RunningJobCounter {
  key: string;
  running: number;
  /** Number of `AccountJobSubqueue`s and running jobs that use this counter. The counter is removed at zero. */
  users: number;
  /** One-shot callbacks to run when the next job under this limit finishes. */
  onRoom: Set<() => void>;
}

export function isConcurrencyLimitReached(gate: JobConcurrencyGate): boolean {
  return gate.count.running >= gate.max;
}

export function compareJobPriority(a: JobQueueEntry, b: JobQueueEntry): number {
  return b.priority - a.priority || a.order - b.order || (a.job < b.job ? -1 : Number(a.job > b.job));
}

/** Merges an account's lists of queued jobs into one sequence, in priority order (`low`) or its reverse (`high`). */
export function* mergeAccountSubqueuesByPriority(
  lines: readonly AccountJobSubqueue[],
  end: 'low' | 'high',
): Generator<JobQueueEntry, undefined> {
  const sign = end === 'low' ? 1 : -1;
  const cursors = lines.map((line) => {
    const rest = line.entries.from(end);
    return { rest, entry: rest.next().value };
  });
  for (;;) {
    let best: (typeof cursors)[number] | undefined;
    for (const cursor of cursors) {
      if (cursor.entry && (!best?.entry || sign * compareJobPriority(cursor.entry, best.entry) < 0)) best = cursor;
    }
    if (!best?.entry) return;
    yield best.entry;
    best.entry = best.rest.next().value;
  }
}
