/**
 * This folder orders the jobs that are ready to run by fair share, and estimates their wait.
 *
 * This file adds the durable queue record of each unfinished job. `record` and `forget` return store operations, which
 * the caller commits together with the matching log entries. The fair-share order (fair-share.ts) is in memory only: a
 * restart resets it, but preserves the order within each account. Callers wake the dispatcher after a push.
 */

import type { StoredRowSealer } from '../../../protocol/account/url-secrets.js';
import type { JobResources } from '../../../protocol/calls/lending.js';
import type { VolunteerShortage } from '../../../protocol/calls/volunteer.js';
import { type KeyValueStore, type KeyValueWriteOp, parseStoredJson } from '../../../protocol/runtime/store/store.js';
import { pluralise } from '../../../protocol/runtime/text/amounts.js';
import { jobErrors } from '../errors.js';
import type { SpooledUploadItem } from '../job.js';
import { JOB_DB_NAMESPACES } from '../namespaces.js';
import type { ResubmissionState } from '../routing/routing.js';
import type { AcceptedLentJob } from '../rules/loan.js';
import type { ComparedRun } from '../rules/result-comparison.js';
import { FairShareQueue, type FairShareQueueEntry } from './fair-share.js';

/** This node's durable record of a job, stored until the job's outcome is recorded. */
export interface JobQueueRecord {
  account: string;
  job: string;
  /** Order of acceptance on this node. */
  order: number;
  /** The epoch of the lease under which this node accepted or adopted the job. */
  epoch: number;
  /** Number of attempts that do not count as crashes, for example because the node was stopped. */
  forgiven: number;
  /** PeerId of the other node that is running the job and will report it. Earlier releases stored only `true`. */
  elsewhere?: string | true;
  /** The remote node's boot number when this node adopted the job, if known. Informational only. */
  elsewhereBoot?: number;
  /**
   * When the remote run started (Unix milliseconds), and whether its node was unreachable when this node adopted the
   * job.
   */
  elsewhereRun?: { startedAt: number; wasSilent: boolean };
  /** Whether the job has failed in a lent slot. It is then not offloaded again while this node can run it. */
  hasFailedAtLender?: boolean;
  /** Resubmission state, if the routing rules have retried the job after failures. */
  resubmitted?: ResubmissionState;
  /** The items of an upload job, whose sources are stored on this node. */
  fetch?: SpooledUploadItem[];
  /** For the import of a history: how often this node has begun to unpack the archive without an orderly end. */
  unpackings?: number;
  /** Set if the job belongs to another node and runs in a slot lent by this node. */
  loan?: AcceptedLentJob;
  /** Set while a volunteer runs the job, or while its result is held back. */
  volunteer?: VolunteerRun | undefined;
  /** Set while this node runs the job again to check a volunteer's result. */
  check?: VolunteerCheck | undefined;
  /** The same, for a check that began before the volunteer had finished. */
  earlyCheck?: VolunteerCheck | undefined;
  /** The volunteer of each attempt that ran on one. */
  volunteerNames?: Record<number, string>;
  /** What was not enough for the job on volunteers. */
  shortage?: VolunteerShortage;
  /** Number of times that a volunteer has been given the job. */
  volunteerAttempts?: number;
  /** Id of the request that created the job. Used only in this node's log output. */
  request?: string;
}

export interface VolunteerRun {
  /** The volunteer's PeerId. */
  peer: string;
  name: string;
  /** When the job was assigned, in Unix milliseconds. */
  startedAt: number;
  /** Identifies the tool's code. */
  tool: string;
  resources: JobResources;
  /** Digest of the inputs' names and other properties. A check whose inputs have changed since gives no verdict. */
  inputsDigest: string | undefined;
  /** Whether the tool declares outputs that are discovered after the run. */
  mayDiscover: boolean;
  /** Input dataset id → the blob of its content, for the outcome. */
  inputBlobs: Record<string, string>;
  /** The only files that the volunteer may read for this job. */
  files: { blob: string; size: number }[];
  /** The validated result. Its files are stored on this node. */
  result?: ComparedRun | undefined;
}

export interface VolunteerCheck extends Pick<VolunteerRun, 'peer' | 'name' | 'tool' | 'resources' | 'inputsDigest'> {
  /** Undefined while the volunteer is still running the job. */
  theirs?: ComparedRun | undefined;
  /** This node's first run, if it differed from the volunteer's. */
  ours?: ComparedRun | undefined;
}

export type { FairShareQueueEntry };

export class JobQueue<T extends FairShareQueueEntry = FairShareQueueEntry> extends FairShareQueue<T> {
  private unfinished = 0;
  private lastOrder = 0;

  constructor(
    private readonly deps: { store: KeyValueStore; secrets: StoredRowSealer | undefined },
    private readonly options: { queueMax: number },
  ) {
    super();
  }

  /** Loads the stored queue records, in order of acceptance. */
  async load(): Promise<JobQueueRecord[]> {
    const notes: JobQueueRecord[] = [];
    for await (const [, bytes] of this.deps.store.iterate(JOB_DB_NAMESPACES.queue)) {
      const note = parseStoredJson<JobQueueRecord>(bytes);
      if (note) notes.push(this.deps.secrets?.openRow(note) ?? note);
    }
    notes.sort((a, b) => a.order - b.order);
    this.lastOrder = Math.max(this.lastOrder, notes.at(-1)?.order ?? 0);
    return notes;
  }

  /**
   * Reserves capacity for `count` jobs. Release it with `finished`, or with the returned function for jobs that were
   * not accepted.
   * @throws `jobs/queue-full`
   */
  reserve(count: number): (unused: number) => void {
    if (this.unfinished + count > this.options.queueMax) {
      throw jobErrors('queue-full', { waiting: this.unfinished, max: this.options.queueMax, wanted: count });
    }
    this.unfinished += count;
    return (unused) => {
      this.unfinished -= unused;
    };
  }

  /** Counts recovered or adopted jobs against the queue's capacity, even if that exceeds it. */
  admit(count: number): void {
    this.unfinished += count;
  }

  finished(count = 1): void {
    this.unfinished -= count;
  }

  nextOrder(): number {
    this.lastOrder += 1;
    return this.lastOrder;
  }

  record(note: JobQueueRecord): KeyValueWriteOp {
    const value = this.deps.secrets?.sealRow(note) ?? JSON.stringify(note);
    return { ns: JOB_DB_NAMESPACES.queue, key: note.job, value };
  }

  forget(job: string): KeyValueWriteOp {
    return { ns: JOB_DB_NAMESPACES.queue, key: job, delete: true };
  }
}

const ORDINALS = ['first', 'second', 'third', 'fourth', 'fifth', 'sixth', 'seventh', 'eighth', 'ninth', 'tenth'];

/** Formats a queue position, such as "second in the queue; 2 jobs running, 2 slots". */
export function describeQueuePosition(position: number, running: number, slots: number, slotsUsed = running): string {
  const place = ORDINALS[position - 1] ?? `number ${position}`;
  const runs = `${pluralise(running, 'job')} running`;
  return `${place} in the queue; ${runs}${slotsUsed > running ? ` in ${slotsUsed} of` : ','} ${pluralise(slots, 'slot')}`;
}
