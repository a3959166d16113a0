/**
 * Schedules each step of an invocation as soon as its inputs are known, even if the jobs that produce them are still
 * running. All state is derived from the account log, so a new home node can resume, and a step started by two home
 * nodes gets the same job ids. The scheduler is woken by log entries, and when an awaited tool or data table entry is
 * installed.
 */

import { isInvocationInProgress } from '../../../protocol/account/kinds/invocation.js';
import type { ToolOrDataRequirement } from '../../../protocol/account/needs.js';
import type {
  AccountLog,
  AccountLogEntriesAppliedEvent,
  AccountLogWriteLeaseSource,
} from '../../../protocol/log/account-log.js';
import { isDomainError } from '../../../protocol/runtime/errors.js';
import { BackgroundTasks, type LifecycleService } from '../../../protocol/runtime/lifecycle.js';
import { Listeners } from '../../../protocol/runtime/waiting/listeners.js';
import type { NextPass } from '../../../protocol/runtime/waiting/supervised-loop.js';
import { findDisplacedChange, mayNeedRepairRevision } from '../revisions/revision.js';
import { findUnfinishedReplannedSteps } from './forks.js';
import { type ActiveInvocation, RETRY_MS, type SchedulingPassDeps, SchedulingPasses } from './scheduling-pass.js';

export interface InvocationSchedulerDeps extends SchedulingPassDeps {
  log: Pick<AccountLog, 'append' | 'view' | 'census' | 'onApplied'>;
  leases: AccountLogWriteLeaseSource;
}

/**
 * A pass reads all jobs of the steps that others wait for. If any of thousands of jobs may be a reason for one, a larger
 * run is therefore rechecked after a pause.
 */
const RECHECK = { immediateJobsMax: 100, msPerJob: 1, msMax: 5_000 };

export class InvocationScheduler implements LifecycleService {
  /** Emits when a step starts waiting for a tool or reference data that this node lacks. No log entry records this. */
  readonly waits = new Listeners<{ account: string; id: string }>();
  /** Emits when an invocation waits for a review, and when its scheduling has ended. */
  readonly stops = new Listeners<{ account: string; id: string }>();
  private readonly table = new Map<string, ActiveInvocation>();
  private readonly passes: SchedulingPasses;
  private readonly background: BackgroundTasks;
  private unsubscribe: () => void = () => {};
  private isOpen = false;

  constructor(private readonly deps: InvocationSchedulerDeps) {
    this.background = new BackgroundTasks({ log: deps.logger });
    this.passes = new SchedulingPasses(deps, {
      look: (account, id) => this.look(account, id),
      forget: (one) => this.forget(one),
      isHome: (account) => this.isHome(account),
      isTemporaryHome: (account) => this.isTemporaryHome(account),
      waits: this.waits,
      stops: this.stops,
      background: this.background,
    });
  }

  async start(): Promise<void> {
    this.unsubscribe = this.deps.log.onApplied((applied) => this.onApplied(applied));
  }

  /**
   * Starts scheduling and resumes unfinished invocations. Call this once the node knows for which accounts it is the
   * home node.
   */
  open(): void {
    this.isOpen = true;
    this.background.retry('resuming workflow invocations', {
      clock: this.deps.clock,
      attempt: async (signal) => {
        const { log, logger } = this.deps;
        const busy = log.census.where((has) => has.openInvocations > 0 || (has.openJobs > 0 && has.invocations > 0));
        for await (const account of busy) {
          signal.throwIfAborted();
          if (!this.isHome(account)) continue;
          await this.adopt(account).catch((err: unknown) => {
            if (!isDomainError(err, 'log/corrupt')) throw err;
            logger.error({ account, err }, 'cannot resume the workflows of an account with a corrupt log');
          });
        }
      },
    });
  }

  async stop(): Promise<void> {
    this.unsubscribe();
    await this.background.stop();
    for (const one of this.table.values()) this.forget(one);
  }

  /** Resumes an account's unfinished invocations, after this node became its home or received more of its log. */
  async adopt(account: string): Promise<void> {
    if (this.isTemporaryHome(account)) return;
    const view = await this.deps.log.view(account);
    const isBusy = view.openJobs().length > 0;
    for (const record of view.list('invocation')) {
      const { id, ended } = record;
      // A cancelled invocation may still have jobs that need to be cancelled.
      const isCancelling = isBusy && ended?.state === 'cancelled';
      const isContested = findUnfinishedReplannedSteps({ view, record }).length > 0 || findDisplacedChange({ record });
      // The former home may have stopped between a repair and the revision that it needs.
      const isRepairing = isBusy && mayNeedRepairRevision(record);
      if (isInvocationInProgress(record) || isCancelling || isContested || isRepairing) this.look(account, id);
    }
  }

  /**
   * Stops tracking an account's invocations. One that is being scheduled removes itself later, so it never runs twice
   * concurrently.
   */
  release(account: string): void {
    for (const one of this.table.values()) if (one.account === account && !one.isBusy) this.forget(one);
  }

  /** Returns the reason why a step has no jobs although its inputs are known. */
  whyWaiting(invocation: string, step: number): string | undefined {
    return this.table.get(invocation)?.lacks.get(step)?.reason;
  }

  /** Returns the tools and reference data that a node needs to plan the invocation's first blocked step. */
  awaitedBy(invocation: string): ToolOrDataRequirement[] {
    return this.table.get(invocation)?.lacks.values().next().value?.needs ?? [];
  }

  private forget(one: ActiveInvocation): void {
    for (const { unwatch } of one.lacks.values()) unwatch();
    one.cancelRecheck?.();
    this.table.delete(one.id);
  }

  /** Requests a scheduling pass for an invocation. The pass runs in the background. */
  look(account: string, id: string): void {
    if (!this.isOpen || !this.isHome(account)) return;
    const fresh = {
      done: new Set<number>(),
      jobs: new Set<string>(),
      lacks: new Map(),
      isCrowded: false,
      jobCount: 0,
      isBusy: false,
      isWanted: false,
    };
    const one = this.table.get(id) ?? { account, id, ...fresh };
    this.table.set(id, one);
    one.isWanted = true;
    if (one.isBusy) return;
    one.isBusy = true;
    this.background.repeat('scheduling a workflow', {
      clock: this.deps.clock,
      retryMs: () => RETRY_MS,
      failureMessage: 'failed to advance a workflow invocation; will retry',
      details: { invocation: id },
      pass: (signal) => this.schedule(one, signal),
    });
  }

  private async schedule(one: ActiveInvocation, signal: AbortSignal): Promise<NextPass> {
    const isTracked = () => this.table.get(one.id) === one;
    one.isWanted = false;
    try {
      if (isTracked()) await this.passes.advanceLocked(one, signal);
    } catch (error) {
      // Do not retry if the account has moved away: its next home node resumes the invocation.
      if (this.isHome(one.account)) {
        // The log is sealed during a handover, which may be cancelled.
        if (isDomainError(error, 'log/sealed')) return RETRY_MS;
        throw error;
      }
    }
    if (one.isWanted && isTracked()) return 'again';
    one.isBusy = false;
    if (!this.isHome(one.account) && isTracked()) this.forget(one);
    return 'done';
  }

  private isHome(account: string): boolean {
    return this.deps.leases.current(account) !== undefined;
  }

  /**
   * Whether this node is the account's temporary home. If so, it schedules only invocations requested on this node;
   * others wait for the home node.
   */
  private isTemporaryHome(account: string): boolean {
    return this.deps.leases.current(account)?.standIn !== undefined;
  }

  private onApplied({ account, entries, own }: AccountLogEntriesAppliedEvent): void {
    const ended = new Set<string>();
    let hasFailure = false;
    for (const { type, payload } of entries) {
      const { id } = payload;
      if (typeof id !== 'string') continue;
      // A revision also concerns the invocations of the subworkflows that it discards.
      const isRevision = type === 'invocation.revised' && payload.cause !== undefined;
      if (isRevision || (type === 'history.updated' && payload.deleted === true)) this.wakeAll(account);
      if (type === 'job.outcome' && payload.state !== 'ok' && payload.state !== 'skipped') hasFailure = true;
      if (type === 'job.outcome') ended.add(id);
      else if (WAKING_ENTRY_TYPES.has(type) && (own || !this.isTemporaryHome(account))) this.look(account, id);
    }
    if (ended.size === 0) return;
    for (const one of this.table.values()) {
      const isAwaited = one.account === account && [...ended].some((job) => one.jobs.has(job));
      if (isAwaited) this.look(one.account, one.id);
      // A failure can pause another job that a step is waiting for.
      else if (one.isCrowded || (hasFailure && one.account === account)) this.recheck(one);
    }
  }

  private recheck(one: ActiveInvocation): void {
    const look = () => {
      one.cancelRecheck = undefined;
      this.look(one.account, one.id);
    };
    if (one.cancelRecheck !== undefined) return;
    if (one.jobCount <= RECHECK.immediateJobsMax) look();
    else one.cancelRecheck = this.deps.clock.after(Math.min(RECHECK.msMax, one.jobCount * RECHECK.msPerJob), look);
  }

  /**
   * Rechecks all of an account's invocations, for example to cancel those in a deleted history even if they are paused.
   */
  private wakeAll(account: string): void {
    for (const one of [...this.table.values()]) if (one.account === account) this.look(account, one.id);
  }
}

const WAKING_ENTRY_TYPES: ReadonlySet<string> = new Set([
  'invocation.created',
  'invocation.pinned',
  'invocation.repaired',
  'invocation.revised',
  'invocation.reviewed',
  'invocation.ended',
]);
