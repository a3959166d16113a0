/** Wakes, stops and announces tracked jobs when entries of the account log concern them. */

import { wasJobUnableToRun } from '../../../../protocol/account/outcome-rank.js';
import type { AccountLogEntriesAppliedEvent } from '../../../../protocol/log/account-log.js';
import type { WaitingJobIndex } from '../../queue/waiters.js';
import type { JobTracker } from '../tracker.js';

type WatchingTracker = Pick<
  JobTracker,
  'dispatcher' | 'table' | 'restedLenders' | 'isHome' | 'wake' | 'announce' | 'removeQueueRecord' | 'recomputer'
>;

export class JobLogWatcher {
  constructor(
    private readonly tracker: WatchingTracker,
    private readonly waiters: WaitingJobIndex,
    private readonly options: { executor: string },
  ) {}

  onApplied({ account, entries, own }: AccountLogEntriesAppliedEvent): void {
    const woken = new Set<string>();
    const foreign: string[] = [];
    for (const { type, payload } of entries) {
      if (type.startsWith('dataset.') || type === 'collection.created') {
        for (const waiter of this.waiters.of('dataset', String(payload.id))) woken.add(waiter);
      }
      const job = payload.id;
      if (typeof job !== 'string') continue;
      const isForeignOutcome = type === 'job.outcome' && payload.executor !== this.options.executor;
      if (isForeignOutcome || (!own && (type === 'job.outcome' || type === 'job.inputs'))) foreign.push(job);
      if (type === 'job.outcome') {
        this.tracker.restedLenders.ended(job, payload.state === 'ok');
        const waiters = payload.state === 'ok' ? this.waiters.settle('job', job) : this.waiters.of('job', job);
        for (const waiter of waiters) woken.add(waiter);
        if (this.tracker.dispatcher.holds(job) && !wasJobUnableToRun(payload)) this.yieldTo(job, payload.executor);
        else woken.add(job);
        if (this.tracker.isHome(account)) this.tracker.announce(account, job);
      } else if (type === 'job.transfer_claimed' && !this.tracker.isHome(account)) {
        if (this.tracker.dispatcher.holds(job)) this.yieldTo(job, payload.node);
        else woken.add(job);
      } else if (type === 'job.pinned' || (type === 'job.inputs' && !own)) {
        woken.add(job);
      } else if (type === 'job.cancelled') {
        const item = this.tracker.table.get(job);
        if (item !== undefined && this.tracker.dispatcher.holds(job) && item.phase !== 'ending')
          this.tracker.dispatcher.cancel(item);
        else if (!own) woken.add(job);
      }
    }
    if (foreign.length > 0 && this.tracker.isHome(account)) this.tracker.recomputer.checkOutcomes(account, foreign);
    this.tracker.wake(woken);
  }

  /** Kills the local run and removes the queue record of a job that another node has finished or taken over. */
  private yieldTo(job: string, executor: unknown): void {
    const item = this.tracker.table.get(job);
    // Skip a job that is already finishing on this node: it finds the other node's outcome when it records its own.
    if (item === undefined || executor === this.options.executor || item.phase === 'ending') return;
    this.tracker.dispatcher.overtake(item);
    this.tracker.removeQueueRecord(item);
  }
}
