/** What lending/ and volunteers/ may know of this node's unfinished jobs, and do with them. They see no tracker. */

import type { AccountView } from '../../../protocol/account/records.js';
import type { JobEndWithoutResult } from '../outputs/outcome.js';
import type { TrackedJob } from '../queue/tracked.js';
import { getLentJobAccountView } from '../rules/loan.js';
import type { DelegatedRuns } from './delegated-runs.js';
import type { InputFetcher } from './inputs/input-fetcher.js';
import { OffloadedRuns, type OffloadedRunsDeps } from './offloaded-runs.js';
import type { JobTracker } from './tracker.js';

export class PooledJobs {
  /** A job leaves this node only through a claim of these two. */
  readonly atLenders: OffloadedRuns;
  readonly atVolunteers: Pick<DelegatedRuns, 'claim' | 'list' | 'supervisor'>;
  /** Other nodes' jobs, for which this one lends slots. */
  readonly loans: ReadonlySet<TrackedJob>;
  readonly events: Pick<JobTracker, 'onChange' | 'enqueued' | 'forgotten'>;
  private readonly tracker: JobTracker;

  constructor(private readonly deps: OffloadedRunsDeps) {
    this.tracker = deps.tracker;
    this.atLenders = new OffloadedRuns(deps);
    this.atVolunteers = deps.tracker.dispatcher.delegated;
    this.loans = deps.tracker.table.loans;
    this.events = deps.tracker;
  }

  get(job: string): TrackedJob | undefined {
    return this.tracker.get(job);
  }

  all(): Iterable<TrackedJob> {
    return this.tracker.all();
  }

  isHome(account: string): boolean {
    return this.tracker.isHome(account);
  }

  /** Returns the job's account, or the few records that came with a borrowed job. */
  async viewOf({ account, note }: TrackedJob): Promise<AccountView> {
    return getLentJobAccountView(note) ?? this.deps.log.view(account);
  }

  /** Tracks a borrowed job whose record has been stored. It starts only if this node still takes jobs. */
  admit({ note, attempt, cost }: TrackedJob, view: AccountView): TrackedJob {
    const item = Object.assign(this.tracker.track(note, undefined), { attempt, cost });
    if (this.tracker.dispatcher.isTaking) this.tracker.consider(item, view);
    return item;
  }

  /** Ends a job that is not running. A borrowed job that ends as `unable` returns to its home node. */
  end(item: TrackedJob, as: JobEndWithoutResult, message: string): Promise<void> {
    this.deps.queue.remove(item.job);
    this.tracker.needs.leave(item);
    return this.tracker.dispatcher.endWithout(item, as, message);
  }

  /** Kills a borrowed job's run. Its home node is told only if there is a `returnReason`. */
  kill(item: TrackedJob, returnReason?: string): void {
    if (returnReason === undefined) this.tracker.dispatcher.overtake(item);
    else this.tracker.dispatcher.abandon(Object.assign(item, { returnReason }));
  }

  /** Lets `defer` delay the fetch of a job's missing inputs until `resumeFetch`. Returns a function that ends this. */
  deferFetches(defer: InputFetcher['onInputsMissing']): () => void {
    this.tracker.inputFetcher.onInputsMissing = defer;
    return () => {
      this.tracker.inputFetcher.onInputsMissing = undefined;
    };
  }

  resumeFetch(item: TrackedJob): void {
    item.inputFetch = 'settled';
    this.tracker.wake([item.job]);
  }
}
