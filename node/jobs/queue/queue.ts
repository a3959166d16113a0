/**
 * The queue of jobs that could run now, and the durable note of each job that this node has not ended.
 *
 * Durable: `record` and `forget` give store operations, which the caller commits in one batch with the log entries they
 * go with. In memory: whose turn it is, which fair-share.ts decides; whoever pushes wakes the dispatcher, so nothing here
 * polls. The turn order is not saved: after a restart it starts anew, the order within an account stays.
 */

import { readJson, type Store, type StoreOp } from '../../../protocol/runtime/store/store.js';
import { counted } from '../../../protocol/runtime/text/amounts.js';
import { jobErrors } from '../errors.js';
import type { Loan } from '../lending/loan.js';
import { JOB_NAMESPACES } from '../namespaces.js';
import type { Resubmitted } from '../routing/routing.js';
import type { FetchFile } from '../submit/spool.js';
import { FairShare, type Queued } from './fair-share.js';

/** What this node remembers of a job until its outcome is recorded. */
export interface JobNote {
  account: string;
  job: string;
  /** Order of acceptance on this node. */
  order: number;
  /** The epoch of the lease under which this node accepted or adopted it. */
  epoch: number;
  /** Starts that ended because the node was stopped, not because the job failed it. */
  forgiven: number;
  /** PeerId of the account's former home, where it runs on and which will report; `true` in notes of earlier versions. */
  elsewhere?: string | true;
  /** The boot of that node when this one took the job up, if known. It decides nothing; `AcrossHomes.elsewhere` tells it. */
  elsewhereBoot?: number;
  /** When it began there, ms since 1970, and whether that node was out of reach when this one took the job up. */
  elsewhereRun?: { startedAt: number; wasSilent: boolean };
  /** The job has failed in a lent slot, so it is not lent again while this node can run it. */
  hasFailedAtLender?: boolean;
  /** The rules had it run again, after so many failures. */
  resubmitted?: Resubmitted;
  /** An upload: every source is a file of this node. */
  fetch?: FetchFile[];
  /** It is another node's, and runs in a slot that this one lends. */
  loan?: Loan;
  /** The id of the request that made it. It is for this node's log, and does not go to other nodes. */
  request?: string;
}

export type { Queued };

export class JobQueue<T extends Queued = Queued> extends FairShare<T> {
  private unfinished = 0;
  private lastOrder = 0;

  constructor(
    private readonly deps: { store: Store },
    private readonly options: { queueMax: number },
  ) {
    super();
  }

  /** Every job noted by an earlier start, in order of acceptance. */
  async load(): Promise<JobNote[]> {
    const notes: JobNote[] = [];
    for await (const [, bytes] of this.deps.store.iterate(JOB_NAMESPACES.queue)) {
      const note = readJson<JobNote>(bytes);
      if (note) notes.push(note);
    }
    notes.sort((a, b) => a.order - b.order);
    this.lastOrder = Math.max(this.lastOrder, notes.at(-1)?.order ?? 0);
    return notes;
  }

  /**
   * Makes room for `count` jobs or throws `jobs/queue-full`. Each is given back by `finished`, or by calling what this
   * returns when they were not accepted after all.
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

  /** Counts jobs that are there already: recovered or adopted ones are never refused. */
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

  record(note: JobNote): StoreOp {
    return { ns: JOB_NAMESPACES.queue, key: note.job, value: JSON.stringify(note) };
  }

  forget(job: string): StoreOp {
    return { ns: JOB_NAMESPACES.queue, key: job, delete: true };
  }
}

const ORDINALS = ['first', 'second', 'third', 'fourth', 'fifth', 'sixth', 'seventh', 'eighth', 'ninth', 'tenth'];

/** "second in the queue; 2 jobs run, 2 slots" */
export function describePosition(position: number, running: number, slots: number): string {
  const place = ORDINALS[position - 1] ?? `number ${position}`;
  const runs = `${counted(running, 'job')} ${running === 1 ? 'runs' : 'run'}`;
  return `${place} in the queue; ${runs}, ${counted(slots, 'slot')}`;
}
