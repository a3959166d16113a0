/**
 * The tracker's side of runs in other nodes' slots. The attempt is written to the account log, with the lender as
 * executor, before the offer is sent. handover/remote-runs.ts then polls and reclaims the job, and fence.ts rejects a
 * late outcome. lending/ chooses the lender.
 */

import type { AccountLog, AccountLogWriteLeaseSource } from '../../../protocol/log/account-log.js';
import type { Clock } from '../../../protocol/runtime/clock.js';
import { buildJobStartEntry, changeJobRecord, HERE, isJobAt } from '../queue/place.js';
import type { JobQueue } from '../queue/queue.js';
import type { TrackedJob } from '../queue/tracked.js';
import type { JobTracker } from './tracker.js';

/** A job that is being offered to a lender. The lender is not polled for it until `close` is called. */
export interface LenderClaim {
  /** Proves to the lender that this node is the account's home. */
  readonly lease: string;
  isOpen(): boolean;
  /** Lets the job wait at this node again. Does nothing if the claim has ended. */
  release(why: string): Promise<void>;
  close(): void;
}

export interface OffloadedRunsDeps {
  tracker: JobTracker;
  across: { reclaim(account: string, jobs: string[], cause: string): Promise<void> };
  queue: JobQueue<TrackedJob>;
  log: AccountLog;
  leases: AccountLogWriteLeaseSource;
  clock: Clock;
}

/** Whether this node may offload the job. Only the home node may; a temporary home runs its jobs itself. */
export function canOffloadJob({ leases }: Pick<OffloadedRunsDeps, 'leases'>, { account }: TrackedJob): boolean {
  const lease = leases.current(account);
  return lease !== undefined && lease.standIn === undefined;
}

export class OffloadedRuns {
  /** Offloaded jobs, which still count against this node's concurrency limits. */
  private readonly lent = new Map<string, TrackedJob>();

  constructor(private readonly deps: OffloadedRunsDeps) {}

  /** Keeps the count of offloaded jobs, including those from before a restart. Returns a function that ends this. */
  async watch(): Promise<() => void> {
    const { tracker } = this.deps;
    const releases = [
      tracker.onChange(({ job, state }) => state !== 'running' && this.uncount(job)),
      // The jobs of an account that moves away are forgotten one by one, and none must start in between.
      tracker.forgotten.add(({ job }) => this.lent.has(job) && queueMicrotask(() => this.uncount(job))),
    ];
    for (const { job } of tracker.table.jobsElsewhere()) await this.countAgain(tracker.get(job));
    return () => {
      for (const release of releases) release();
    };
  }

  /** Takes a waiting job and durably records its start at the lender. Undefined if the job no longer waits. */
  async claim(item: TrackedJob, to: { peer: string; name: string }): Promise<LenderClaim | undefined> {
    const { tracker, across } = this.deps;
    let lease: string | undefined;
    item.isOffered = true;
    try {
      lease = await this.recordStart(item, to);
    } finally {
      item.isOffered = lease !== undefined;
    }
    if (lease === undefined) return undefined;
    const { attempt } = item;
    const isOpen = () => tracker.get(item.job) === item && item.phase === 'elsewhere' && item.attempt === attempt;
    return {
      lease,
      isOpen,
      release: async (why) => {
        if (isOpen()) await across.reclaim(item.account, [item.job], why);
      },
      close: () => {
        item.isOffered = false;
      },
    };
  }

  /** Returns the lease token, or undefined if nothing was recorded. */
  private async recordStart(item: TrackedJob, to: { peer: string; name: string }): Promise<string | undefined> {
    const { log, queue, tracker, leases, clock } = this.deps;
    let lease: string | undefined;
    try {
      const { view } = await log.append(item.account, (view) => {
        const job = view.get('job', item.job);
        const isOpen = job !== undefined && job.outcome === undefined && !job.cancelled;
        if (!isOpen || !canOffloadJob(this.deps, item) || !tracker.dispatcher.isTaking) return [];
        const awaitsLender =
          tracker.needs.waiting.has(item) || (item.inputFetch === 'deferred' && item.phase === 'waiting');
        if (isJobAt(item, 'check') || (!queue.remove(item.job) && !awaitsLender)) return [];
        lease = leases.current(item.account)?.token;
        const startedAt = clock.now();
        // The place changes before the write completes, so that the job is not queued again in the meantime.
        const note = changeJobRecord(item, {
          place: { at: 'node', peer: to.peer, run: { startedAt, wasSilent: false } },
        });
        item.attempt += 1;
        this.count(item);
        const start = { attempt: item.attempt, executor: to.peer, startedAt, lender: to.name };
        return { drafts: [buildJobStartEntry(item.job, start)], also: [queue.record(note)] };
      });
      if (lease !== undefined) tracker.consider(item, view);
      return lease;
    } catch (error) {
      if (lease === undefined) throw error;
      // The entry may have been written despite the error, so the attempt number is not reused.
      changeJobRecord(item, { place: HERE });
      this.uncount(item.job);
      tracker.wake([item.job]);
      throw error;
    }
  }

  private count(item: TrackedJob): void {
    this.lent.set(item.job, item);
    this.deps.queue.occupy(item);
  }

  private uncount(job: string): void {
    const { queue, tracker } = this.deps;
    if (!this.lent.delete(job)) return;
    queue.vacate({ job });
    tracker.dispatcher.pump();
  }

  /** Counts a job that was offloaded before the node restarted against the concurrency limits. */
  private async countAgain(item: TrackedJob | undefined): Promise<void> {
    if (item?.lender === undefined) return;
    const { log, tracker } = this.deps;
    const view = await log.view(item.account);
    const job = view.get('job', item.job);
    const route = job && tracker.dispatcher.router.route(view, job, item.note);
    if (route?.is !== 'placed' || item.lender === undefined) return;
    tracker.dispatcher.router.place(item, route.destination);
    this.count(item);
  }
}
