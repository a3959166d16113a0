/**
 * The lender's cluster: each institution's budget of cores, and the wait in the cluster's queue. A borrowed job counts
 * against the budget from its acceptance until it ends.
 */

import { LruCache } from '../../../protocol/runtime/lru-cache.js';
import { pluralise } from '../../../protocol/runtime/text/amounts.js';
import type { JobDestination } from '../destination.js';
import type { TrackedJob } from '../queue/tracked.js';
import type { JobPoolSide } from './job-side.js';

export interface ClusterLendingOptions {
  /** The cores that an institution may use at a time, unless it is in `budgets`. */
  cores: number;
  budgets: readonly { institution: string; cores: number }[];
  /** How long a borrowed job may wait in the cluster's queue. */
  waitMs: number;
}

/** How long a borrowed job may keep its place in the cluster's queue while own jobs wait for such a place. */
const YIELD_AFTER_MS = 20_000;
const REMEMBERED_ENVIRONMENTS_MAX = 1000;

export class LentCluster {
  /** After a restart, a recovered job looks as if it were waiting until its handler reports, so waits start here. */
  private readonly startedAt: number;
  /** Environment → the time until which it is not lent, because a job waited there for too long. */
  private readonly congested = new LruCache<string, number>(REMEMBERED_ENVIRONMENTS_MAX);

  constructor(
    private readonly deps: {
      side: JobPoolSide;
      nameOf(peer: string): string;
      /** Returns the borrowed jobs, including those that are being accepted. */
      loans(): TrackedJob[];
    },
    private readonly options: { cluster?: ClusterLendingOptions | undefined },
  ) {
    this.startedAt = deps.side.clock.now();
  }

  budgetOf(institution: string): number {
    const { cores = 0, budgets = [] } = this.options.cluster ?? {};
    return budgets.find((one) => one.institution === institution)?.cores ?? cores;
  }

  /** Returns the largest budget that is not used up, or 0 while no job would be accepted. It rarely changes. */
  spareCores(): number {
    const { cores = 0, budgets = [] } = this.options.cluster ?? {};
    const open = budgets.filter((one) => this.usedBy(one.institution) < one.cores);
    const most = Math.max(cores, ...open.map((one) => one.cores));
    return most === 0 || this.whyFull() !== undefined ? 0 : most;
  }

  /** Returns why a job of the institution cannot be accepted at the moment, if so. */
  whyBusy(institution: string, cores: number, environment?: string): string | undefined {
    const budget = this.budgetOf(institution);
    if (this.usedBy(institution) + cores > budget)
      return `its cluster lends ${institution} at most ${pluralise(budget, 'core')} at a time`;
    const isCongested = environment !== undefined && this.waitMs(environment) >= (this.options.cluster?.waitMs ?? 0);
    return this.whyFull() ?? (isCongested ? "jobs wait too long in its cluster's queue" : undefined);
  }

  /** Estimates a new job's wait in the cluster's queue: as long as the oldest job of the environment has waited. */
  waitMs(environment: JobDestination['environment']): number {
    const { dispatcher, clock } = this.deps.side;
    if ((this.congested.get(environment) ?? 0) > clock.now()) return this.options.cluster?.waitMs ?? 0;
    const alike = dispatcher.running().filter(({ destination }) => destination?.environment === environment);
    return alike.reduce((most, item) => Math.max(most, this.waitedMs(item)), 0);
  }

  /** Returns a borrowed job to its home node if it has waited too long, or takes the place of an own job. */
  returnIfWaiting(item: TrackedJob): void {
    const { jobs, queue, clock } = this.deps.side;
    const [waitedMs, limitMs] = [this.waitedMs(item), this.options.cluster?.waitMs ?? 0];
    if (waitedMs < YIELD_AFTER_MS || item.unwanted !== undefined) return;
    if (waitedMs >= limitMs) {
      this.congested.set(item.destination?.environment ?? '', clock.now() + limitMs);
      jobs.kill(item, "the job waited too long in the queue of that node's cluster");
    } else if (queue.peek(['batch']) !== undefined) {
      jobs.kill(item, "that node's own users are waiting for its cluster");
    }
  }

  private waitedMs({ lane, phase, takenAt = 0 }: TrackedJob): number {
    if (lane !== 'batch' || phase !== 'starting') return 0;
    return Math.max(0, this.deps.side.clock.now() - Math.max(takenAt, this.startedAt));
  }

  private whyFull(): string | undefined {
    const { dispatcher, queue } = this.deps.side;
    if (!dispatcher.isTaking) return 'it is not starting jobs at the moment';
    if (queue.peek(['batch']) !== undefined) return 'its own users have jobs waiting for its cluster';
    const unstarted = this.deps.loans().filter((item) => isClusterLoan(item) && !dispatcher.holds(item.job));
    return dispatcher.freeBatchSlots > unstarted.length
      ? undefined
      : 'it has reached its limit of jobs in the batch system (jobs.batchSlots)';
  }

  private usedBy(institution: string): number {
    const loans = this.deps.loans().flatMap(({ note }) => note.loan ?? []);
    const theirs = loans.filter(({ home }) => this.deps.nameOf(home) === institution);
    return theirs.reduce((sum, { clusterCores = 0 }) => sum + clusterCores, 0);
  }
}

export function isClusterLoan({ note }: Pick<TrackedJob, 'note'>): boolean {
  return note.loan?.clusterCores !== undefined;
}
