/** Routes the jobs whose inputs are ready, and puts them into the queue. */

import type { AccountView, JobRecord } from '../../../../protocol/account/records.js';
import { yieldToEventLoop } from '../../../../protocol/runtime/clock.js';
import { isJobAt } from '../../queue/place.js';
import type { TrackedJob } from '../../queue/tracked.js';
import { getLentJobAccountView } from '../../rules/loan.js';
import type { JobTracker, JobTrackerDeps } from '../tracker.js';

/** Number of jobs that are routed again before yielding to the event loop. */
const REROUTE_BATCH_SIZE = 200;

export class JobEnqueuer {
  constructor(
    private readonly deps: Pick<JobTrackerDeps, 'queue' | 'background' | 'clock' | 'log'>,
    private readonly tracker: Pick<JobTracker, 'dispatcher' | 'table' | 'enqueued' | 'move' | 'consider'>,
  ) {}

  /** Routes and queues a job whose inputs are ready. */
  enqueue(item: TrackedJob, view: AccountView, why: string): void {
    const { queue, background } = this.deps;
    const { router } = this.tracker.dispatcher;
    const record = view.get('job', item.job) as JobRecord;
    if (item.isDelayed) {
      this.tracker.move(item, 'waiting', why || item.reason);
      return;
    }
    if (!queue.has(item.job)) {
      const route = item.note.fetch === undefined ? router.route(view, record, item.note) : undefined;
      if (route?.is === 'waits') {
        this.tracker.move(item, 'waiting', route.reason.replace(/\.$/, ''), true);
        return;
      }
      if (route?.is === 'fails') {
        const end = item.note.loan === undefined ? 'error' : 'unable';
        background.run('finishing a job', () => this.tracker.dispatcher.endWithout(item, end, route.reason));
        return;
      }
      item.tool = record.tool;
      router.place(item, route?.destination);
      if (item.note.loan !== undefined && !isJobAt(item, 'check')) {
        this.startLoan(item);
        return;
      }
      queue.push(item);
      this.tracker.enqueued.tell();
    }
    this.tracker.move(item, 'queued', why);
    this.tracker.dispatcher.pump();
  }

  /**
   * Starts another node's job immediately or returns it. It is never left queued, so it cannot overtake local users.
   */
  private startLoan(item: TrackedJob): void {
    const { queue, background } = this.deps;
    const { supervisor } = this.tracker.dispatcher.delegated;
    if (item.note.loan?.isForVolunteer && supervisor !== undefined) {
      supervisor.placeLoan(item);
      return;
    }
    const isBatch = item.lane === 'batch';
    // The rules may have changed since the job was accepted for a budget of cores.
    const isAgreed = !isBatch || (item.cost ?? 1) <= (item.note.loan?.clusterCores ?? 0);
    if (isAgreed && queue.peek(isBatch ? ['batch'] : ['local', 'upload']) === undefined) {
      queue.push(item);
      this.tracker.dispatcher.pump();
      if (!queue.remove(item.job)) return;
    }
    background.run('returning a job to its home node', () =>
      this.tracker.dispatcher.endWithout(item, 'unable', 'that node no longer has a free slot'),
    );
  }

  /** Routes waiting jobs again after the rules or slots change. Otherwise a job could need more slots than exist. */
  rerouteAll(): void {
    this.deps.background.retry('rerouting jobs', {
      clock: this.deps.clock,
      attempt: async (signal) => {
        for (const [index, item] of [...this.tracker.table.values()].entries()) {
          if (index % REROUTE_BATCH_SIZE === REROUTE_BATCH_SIZE - 1) await yieldToEventLoop();
          if (signal.aborted) return;
          if (item.phase !== 'waiting' && !this.deps.queue.has(item.job)) continue;
          const view = getLentJobAccountView(item.note) ?? (await this.deps.log.view(item.account));
          if (this.deps.queue.remove(item.job) || item.phase === 'waiting') this.tracker.consider(item, view);
        }
      },
    });
  }
}
