/** The unfinished jobs that this node tracks, with the subsets and counts that are asked for too often to scan. */

import { getJobPlace } from '../../queue/place.js';
import type { JobPhase, RemoteJob, TrackedJob } from '../../queue/tracked.js';

export class JobTable {
  /** Other nodes' jobs, for which this one lends slots. */
  readonly loans = new Set<TrackedJob>();
  /** The transfers that this node runs or has queued. */
  readonly transfers = new Set<TrackedJob>();
  runningCount = 0;
  pausedCount = 0;
  private readonly jobs = new Map<string, TrackedJob>();
  /** Remote jobs, each with the PeerId of the node that has its run or its uploaded files. */
  private readonly remoteJobs = new Map<TrackedJob, string>();

  get(job: string): TrackedJob | undefined {
    return this.jobs.get(job);
  }

  /** Returns the jobs in order of acceptance. */
  values(): Iterable<TrackedJob> {
    return this.jobs.values();
  }

  add(item: TrackedJob): void {
    this.jobs.set(item.job, item);
    if (item.note.loan !== undefined) this.loans.add(item);
    if (item.transfer) this.transfers.add(item);
  }

  /** Returns false if the job was not tracked. A loan stays in `loans` until the tracker ends it. */
  remove(item: TrackedJob): boolean {
    if (!this.jobs.delete(item.job)) return false;
    this.remoteJobs.delete(item);
    this.transfers.delete(item);
    this.count(item.phase, -1);
    return true;
  }

  setPhase(item: TrackedJob, phase: JobPhase): void {
    this.count(item.phase, -1);
    item.phase = phase;
    this.count(phase, 1);
    if (phase !== 'elsewhere') this.remoteJobs.delete(item);
  }

  setRemote(item: TrackedJob, peer: string): void {
    this.remoteJobs.set(item, peer);
  }

  accountsWithQueuedJobs(): Set<string> {
    const accounts = new Set<string>();
    for (const { account, phase, transfer } of this.jobs.values())
      if (phase === 'queued' && !transfer) accounts.add(account);
    return accounts;
  }

  /** Returns the jobs whose run or uploaded files are on another node. */
  jobsElsewhere(): RemoteJob[] {
    const known = [...this.remoteJobs].filter(([item]) => !item.isOffered);
    return known.map(([{ account, job, note, lender, isClaimable }, peer]) => {
      const place = getJobPlace(note);
      if (place.at !== 'node') return { account, job, peer, boot: undefined, isUpload: true };
      return {
        account,
        job,
        peer,
        boot: place.boot,
        isUpload: false,
        ...(lender !== undefined && { isLent: true }),
        ...(isClaimable && { isTransfer: true }),
        ...place.run,
      };
    });
  }

  /** Number of unfinished uploads, without the transfers whose files all exist elsewhere. */
  get uploads(): number {
    let count = 0;
    for (const { note, transfer, areBytesCarried } of this.jobs.values())
      if (transfer ? transfer.hasLocalBytes && !areBytesCarried : note.fetch !== undefined) count += 1;
    return count;
  }

  /** Counts the jobs that need or have a slot, given the imports of histories, which do not. */
  countForSlots(imports: Iterable<TrackedJob>): { queued: number; running: number } {
    let lent = 0;
    for (const { lender } of this.remoteJobs.keys()) if (lender !== undefined) lent += 1;
    const slotless = countByPhase([...this.transfers, ...imports]);
    const queued = this.jobs.size - this.runningCount - this.pausedCount - lent - slotless.queued;
    return { queued, running: this.runningCount - slotless.running };
  }

  private count(phase: JobPhase, change: 1 | -1): void {
    if (isRunning(phase)) this.runningCount += change;
    if (phase === 'paused') this.pausedCount += change;
  }
}

function isRunning(phase: JobPhase): boolean {
  return phase === 'starting' || phase === 'running' || phase === 'ending';
}

export function countByPhase(items: readonly TrackedJob[]): { running: number; queued: number } {
  const running = items.filter(({ phase }) => isRunning(phase)).length;
  return { running, queued: items.length - running };
}
