/**
 * This node's state for a job that has no outcome yet. The phases are:
 *
 * waiting (for input jobs or input content) → queued → starting → running → ending
 *
 * A job is `paused` if an input failed, and is queued again if its run is lost. It is `elsewhere` if another node has
 * the run or the uploaded files, and will report the outcome.
 */

import { capitalise } from '../../../protocol/runtime/text/text.js';
import type { InMemoryActiveJobState } from '../../data/datasets/job-state.js';
import type { JobDestination } from '../destination.js';
import { classifyUpload, type UploadTraits } from '../rules/transfers.js';
import { describeQueuePosition, type FairShareQueueEntry, type JobQueue, type JobQueueRecord } from './queue.js';

export type JobPhase = 'waiting' | 'paused' | 'queued' | 'starting' | 'running' | 'ending' | 'elsewhere';

/**
 * Reasons to stop a run early, in increasing precedence. `cancelled`: the owner cancelled the job. `abandoned`: another
 * node will run the job again. `overtaken`: another node's outcome is already in the account log.
 */
export const JOB_ABORT_REASONS = ['cancelled', 'abandoned', 'overtaken'] as const;
export type JobAbortReason = (typeof JOB_ABORT_REASONS)[number];

export interface TrackedJob extends FairShareQueueEntry {
  phase: JobPhase;
  reason: string;
  /** Whether `reason` is shown to the user as a notice, because the user can act on it or needs to know. */
  isHindered: boolean;
  /** Number of the latest attempt started on any node, or 0 before the first. */
  attempt: number;
  /** Number of attempts on this node that were lost without a result. */
  crashes: number;
  /** Number of consecutive failures to record the job's start. */
  startFailures: number;
  /** Number of unexpected errors while the job was being started. */
  startFaults?: number;
  /** Why the run is being stopped early. */
  unwanted?: JobAbortReason;
  /** Whether the job waits for the delay of a resubmission. */
  isDelayed?: boolean;
  /** Why a borrowed job that is being stopped returns to its home node. */
  returnReason?: string;
  /** Set once the home node of a borrowed job has said that volunteers may no longer run it. */
  isConsentWithdrawn?: boolean;
  /** Changed only through place.ts. */
  readonly note: JobQueueRecord;
  /** Set if the job is a transfer that this node can run. */
  transfer?: UploadTraits | undefined;
  /** Whether the account log names the uploaded and pasted files of that transfer, so that they are replicated. */
  areBytesCarried?: boolean;
  /** Whether the job's run on another node is a transfer that this node could take over. */
  isClaimable?: boolean;
  /** The tool id. Empty if the job is not in the account log. */
  tool: string;
  /** The destination that the routing rules chose when the job was queued. Undefined for uploads. */
  destination?: JobDestination | undefined;
  /** When the dispatcher last took the job from the queue, in Unix milliseconds. */
  takenAt?: number;
  /** Name of the node that runs the job in a lent slot, while the phase is `elsewhere`. */
  lender?: string | undefined;
  /** Whether the lender has yet to respond to the offer, and so cannot be queried about the job. */
  isOffered?: boolean;
  /** Explains why the job was or was not offloaded to another node at the last check. */
  lending?: string[];
  /** Explains why the job was or was not given to a volunteer at the last check. */
  volunteering?: string[];
  /** `deferred` while this node waits to hear whether the job can go to its inputs; `settled` afterwards. */
  inputFetch?: 'deferred' | 'settled';
}

/** Whether a job that the dispatcher holds computes on this machine, and not in a batch system or on a volunteer. */
export function usesLocalSlot({ lane }: Pick<TrackedJob, 'lane'>): boolean {
  return lane !== 'batch' && lane !== 'volunteer' && lane !== 'transfer';
}

export interface RemoteJob {
  account: string;
  job: string;
  /** PeerId of the node that runs the job or has its uploaded files. */
  peer: string;
  /** The remote node's boot number when this node adopted the job. Informational only, since runs survive restarts. */
  boot: number | undefined;
  /** Whether the job is an upload that has not started, and whose files exist only on the remote node. */
  isUpload: boolean;
  /** Whether the run is a transfer, which ends when its node stops and can continue on this one. */
  isTransfer?: boolean;
  /** When the remote run started, in Unix milliseconds. */
  startedAt?: number | undefined;
  /** Whether the remote node was already unreachable when this node became the home. */
  wasSilent?: boolean | undefined;
  /** Whether the job runs in a lent slot. It is then reclaimed if the lender stops responding to this node. */
  isLent?: boolean;
}

/** Number of lost attempts after which a job fails. */
export const JOB_LOST_ATTEMPTS_MAX = 3;

export function formatTooManyLostAttemptsMessage(crashes: number, reason: string): string {
  return `The job failed because its run was interrupted ${crashes} times. On the last attempt, ${reason}.`;
}

export function createTrackedJob(
  note: JobQueueRecord,
  history: { attempt: number; crashes: number; tool?: string },
): TrackedJob {
  const { account, job, order } = note;
  const fresh = { phase: 'waiting', reason: 'new', isHindered: false } as const;
  const transfer = findTransferTraits(note);
  return { account, job, order, note, tool: '', startFailures: 0, ...fresh, ...history, ...(transfer && { transfer }) };
}

export function findTransferTraits({ fetch }: JobQueueRecord): UploadTraits | undefined {
  const traits = fetch && classifyUpload(fetch);
  return traits?.isTransfer ? traits : undefined;
}

const STATES: Record<JobPhase, InMemoryActiveJobState['state']> = {
  waiting: 'waiting',
  paused: 'paused',
  queued: 'queued',
  starting: 'queued',
  running: 'running',
  ending: 'running',
  elsewhere: 'waiting',
};

export function phaseToJobState(phase: JobPhase, lender?: string): InMemoryActiveJobState['state'] {
  return lender === undefined ? STATES[phase] : 'running';
}

export function describeTrackedJob(
  job: TrackedJob,
  queue: Pick<JobQueue<TrackedJob>, 'position'>,
  now: { running: number; slots: number; slotsUsed?: number; hindrance?: string | undefined },
): InMemoryActiveJobState {
  const position = job.phase === 'queued' ? queue.position(job.job) : undefined;
  const reason =
    position === undefined
      ? job.reason
      : [describeQueuePosition(position, now.running, now.slots, now.slotsUsed), now.hindrance, job.reason]
          .filter(Boolean)
          .join('; ');
  const state = phaseToJobState(job.phase, job.lender);
  return { state, reason, ...(job.isHindered ? { notice: asSentence(job.reason) } : {}) };
}

function asSentence(reason: string): string {
  return `${capitalise(reason)}.`;
}
