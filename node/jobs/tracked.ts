/**
 * What this node does with a job that has no outcome yet.
 *
 * waiting (inputs' jobs run, or their bytes are fetched) → queued → starting → running → ending → gone
 *        ↘ paused (an input failed)        ↖ its run was lost ↙
 * elsewhere: the run, or the uploaded bytes, are at another node, which will report.
 */

import type { LocalJobState } from '../data/datasets/job-state.js';
import type { Destination } from './destination.js';
import { describePosition, type JobNote, type JobQueue, type Queued } from './queue/queue.js';

export type Phase = 'waiting' | 'paused' | 'queued' | 'starting' | 'running' | 'ending' | 'elsewhere';

/**
 * `cancelled`: by its owner. `abandoned`: it ends without an outcome, and another node runs it again. `overtaken`: another
 * node's outcome is there. Each stands above those before it.
 */
export const UNWANTED = ['cancelled', 'abandoned', 'overtaken'] as const;
export type Unwanted = (typeof UNWANTED)[number];

export interface TrackedJob extends Queued {
  phase: Phase;
  reason: string;
  /** The reason is one that its user can do something about, or has to know. */
  isHindered: boolean;
  /** The last attempt that was started, by anyone; 0 before the first. */
  attempt: number;
  /** Attempts on this node that ended without a word. */
  crashes: number;
  /** Starts in a row that could not be recorded. */
  startFailures: number;
  /** Why its run is to end before its time. */
  unwanted?: Unwanted;
  note: JobNote;
  /** Empty when the log does not have the job. */
  tool: string;
  /** Where the rules sent it when it came into the queue. An upload has none. */
  destination?: Destination | undefined;
  /** When the dispatcher took it up last, ms since 1970. */
  takenAt?: number;
  /** While it is `elsewhere`: the name of the node that lends it a slot. */
  lender?: string | undefined;
  /** That node has yet to answer the offer, so it cannot be asked about the job. */
  isOffered?: boolean;
  /** Why it went to another node or did not, as of the last look. */
  lending?: string[];
}

/** Attempts that may be lost before the job is given up. */
export const CRASHES_MAX = 3;

export function crashedTooOften(crashes: number, reason: string): string {
  return `The job was started ${crashes} times and each time its run was lost; it was given up. The last time ${reason}.`;
}

export function newTracked(note: JobNote, history: { attempt: number; crashes: number; tool?: string }): TrackedJob {
  const { account, job, order } = note;
  const fresh = { phase: 'waiting', reason: 'new', isHindered: false } as const;
  return { account, job, order, note, tool: '', startFailures: 0, ...fresh, ...history };
}

const STATES: Record<Phase, LocalJobState['state']> = {
  waiting: 'waiting',
  paused: 'paused',
  queued: 'queued',
  starting: 'queued',
  running: 'running',
  ending: 'running',
  elsewhere: 'waiting',
};

export function stateOf(phase: Phase, lender?: string): LocalJobState['state'] {
  return lender === undefined ? STATES[phase] : 'running';
}

export function describeTracked(
  job: TrackedJob,
  queue: Pick<JobQueue<TrackedJob>, 'position'>,
  now: { running: number; slots: number; hindrance?: string | undefined },
): LocalJobState {
  const position = job.phase === 'queued' ? queue.position(job.job) : undefined;
  const reason =
    position === undefined
      ? job.reason
      : [describePosition(position, now.running, now.slots), now.hindrance, job.reason].filter(Boolean).join('; ');
  const state = stateOf(job.phase, job.lender);
  return { state, reason, ...(job.isHindered ? { notice: asSentence(job.reason) } : {}) };
}

function asSentence(reason: string): string {
  return `${reason.slice(0, 1).toUpperCase()}${reason.slice(1)}.`;
}
