/**
 * Schedules each step of an invocation as soon as its inputs are known, even if the jobs that produce them are still
 * running. All state is derived from the account log, so a new home node can resume, and a step started by two home
 * nodes gets the same job ids. The scheduler is woken by log entries, and when an awaited tool or data table entry is
 * installed.
 */

import type { JsonObject } from '../../../protocol/account/entry.js';
import {
  countInvocationChanges,
  hasPendingCompletionActions,
  isInvocationInProgress,
} from '../../../protocol/account/kinds/invocation.js';
import { describeToolOrDataRequirement, type ToolOrDataRequirement } from '../../../protocol/account/needs.js';
import type { AccountView, InvocationRecord } from '../../../protocol/account/records.js';
import type {
  AccountLog,
  AccountLogEntriesAppliedEvent,
  AccountLogWriteLeaseSource,
} from '../../../protocol/log/account-log.js';
import type { Clock } from '../../../protocol/runtime/clock.js';
import { describeError, isDomainError } from '../../../protocol/runtime/errors.js';
import { BackgroundTasks, type LifecycleService } from '../../../protocol/runtime/lifecycle.js';
import type { Logger } from '../../../protocol/runtime/logging/logger.js';
import { KeyedMutex } from '../../../protocol/runtime/waiting/keyed-mutex.js';
import { Listeners } from '../../../protocol/runtime/waiting/listeners.js';
import type { NextPass } from '../../../protocol/runtime/waiting/supervised-loop.js';
import type { JobService } from '../../jobs/job.js';
import type { ToolAndDataRequirementChecker } from '../../toolbox/capabilities.js';
import type { WorkflowDefinition } from '../definition.js';
import { planIntermediateCleanup } from './cleanup.js';
import { buildCompletionNotification } from './end-notice.js';
import { findUnfinishedReplannedSteps } from './forks.js';
import { iterateUnfinishedInvocationJobs } from './job-counts.js';
import { type InvocationMessage, type ResolvedWorkflowInvocation, resolveInvocation } from './progress.js';
import { findMissingWorkflowOutputs, getStepReadiness, selectAwaitedJobs } from './step-readiness.js';
import {
  buildMissingRequirementNotification,
  getStepPlanningRequirements,
  type PinnedWorkflowRequirements,
  StepToolOrDataMissingError,
} from './step-requirements.js';
import type { WorkflowStepRunner } from './step-run.js';
import { StepAwaitsDownloadError } from './step-values.js';
import { WorkflowStepFailedError } from './when.js';

export interface InvocationSchedulerDeps {
  log: Pick<AccountLog, 'append' | 'view' | 'census' | 'onApplied'>;
  leases: AccountLogWriteLeaseSource;
  steps: WorkflowStepRunner;
  needs: PinnedWorkflowRequirements | undefined;
  capabilities: Pick<ToolAndDataRequirementChecker, 'firstLack' | 'watch'> | undefined;
  jobs: Pick<JobService, 'cancelAll'>;
  /** Returns the definition of a workflow version. Throws if it is not in the account's log. */
  definition: (view: AccountView, version: string) => WorkflowDefinition;
  clock: Clock;
  logger: Logger;
}

/** Delay before retrying after a transient disk or network error. */
const RETRY_MS = 5_000;
/** Maximum length of a failure's details, which must fit in one log entry. */
const DETAILS_CHARS_MAX = 8000;
/** Maximum number of messages that the schema of `invocation.ended` allows. */
const MESSAGES_MAX = 100;
/**
 * A pass reads all jobs of the steps that others wait for. If any of thousands of jobs may be a reason for one, a larger
 * run is therefore rechecked after a pause.
 */
const RECHECK = { immediateJobsMax: 100, msPerJob: 1, msMax: 5_000 };

interface ActiveInvocation {
  account: string;
  id: string;
  /** Indices of the steps that need no further scheduling. */
  done: Set<number>;
  /** Ids of the jobs for which the invocation is waiting. */
  jobs: Set<string>;
  /** The steps that are waiting for a tool or reference data that this node lacks, by index. */
  lacks: Map<number, { needs: ToolOrDataRequirement[]; reason: string; unwatch(): void }>;
  isPinned?: boolean;
  /** Whether the invocation is waiting for space in the job queue. */
  isCrowded: boolean;
  /** The number of jobs that the last pass may have read or planned. */
  jobCount: number;
  cancelRecheck?: (() => void) | undefined;
  isBusy: boolean;
  isWanted: boolean;
}

export class InvocationScheduler implements LifecycleService {
  /** Emits when a step starts waiting for a tool or reference data that this node lacks. No log entry records this. */
  readonly waits = new Listeners<{ account: string; id: string }>();
  /** Emits when an invocation waits for a review, and when its scheduling has ended. */
  readonly stops = new Listeners<{ account: string; id: string }>();
  private readonly table = new Map<string, ActiveInvocation>();
  private readonly historyLocks = new KeyedMutex();
  private readonly background: BackgroundTasks;
  private unsubscribe: () => void = () => {};
  private isOpen = false;

  constructor(private readonly deps: InvocationSchedulerDeps) {
    this.background = new BackgroundTasks({ log: deps.logger });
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
      if (isInvocationInProgress(record) || isCancelling || findUnfinishedReplannedSteps({ view, record }).length > 0)
        this.look(account, id);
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
      if (isTracked()) await this.advanceLocked(one, signal);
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
      if (type === 'history.updated' && payload.deleted === true) this.wakeAll(account);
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

  private async read({ account, id }: ActiveInvocation): Promise<ResolvedWorkflowInvocation | undefined> {
    const view = await this.deps.log.view(account);
    const record = view.get('invocation', id);
    return record && resolveInvocation(view, record, this.deps.definition);
  }

  /**
   * Advances an invocation under its history's lock, so that the outputs of each run in a batch get consecutive hids.
   */
  private async advanceLocked(one: ActiveInvocation, signal: AbortSignal): Promise<void> {
    const record = (await this.deps.log.view(one.account)).get('invocation', one.id);
    one.jobCount = countPlannedJobs(record);
    return this.historyLocks.take(record?.history ?? one.id, () => this.advance(one, signal));
  }

  /** Makes one scheduling pass over the invocation's steps, in dependency order. */
  private async advance(one: ActiveInvocation, signal: AbortSignal): Promise<void> {
    one.jobs = new Set();
    one.isCrowded = false;
    let left = 0;
    for (let step = 0; ; step += 1) {
      if (one.done.has(step)) continue;
      // Do not let a long workflow delay shutdown; the account's next home node resumes it.
      signal.throwIfAborted();
      const invocation = await this.read(one);
      if (invocation === undefined || invocation.record.ended || !this.isHome(one.account)) {
        const isOver =
          invocation === undefined || !this.isHome(one.account) || (await this.finalize(one, invocation, signal));
        if (isOver) this.forget(one);
        // Wake the parent invocation, which now either continues or stops for the same reason.
        if (invocation?.record.parent) this.look(one.account, invocation.record.parent.invocation);
        return;
      }
      if (step >= invocation.definition.steps.length) break;
      const { history } = invocation.record;
      if (invocation.view.get('history', history)?.deleted) {
        return this.end(one, 'cancelled', [{ reason: 'history_deleted', history_id: history }]);
      }
      this.completeNeeds(one, invocation);
      const isChecked = step === 0 && (this.deps.needs?.hasSameTools(invocation) ?? true);
      const unknown = isChecked && this.deps.steps.unknownOutput(invocation.view, invocation.definition);
      if (unknown) return this.end(one, 'failed', [unknown]);
      const next = getStepReadiness(invocation, step, this.deps.steps.takesValue(invocation, step));
      if (next.is === 'failed' || next.is === 'cancelled') return this.end(one, next.is, [next.message]);
      one.lacks.get(step)?.unwatch();
      one.lacks.delete(step);
      if (next.is === 'waiting') for (const job of selectAwaitedJobs(invocation.view, next.jobs)) one.jobs.add(job);
      if (next.is === 'review') this.stops.tell(one);
      if (next.is === 'ready') {
        one.jobCount = countPlannedJobs(invocation.record);
        const isRun = await this.run(one, invocation, step, next.connected, signal);
        if (!isRun) return;
      }
      // A subworkflow step is not done yet: its invocation has only just been created.
      const hasBegun = next.is === 'ready' && invocation.definition.steps[step]?.type === 'subworkflow';
      if (next.is === 'waiting' || next.is === 'review' || hasBegun || one.lacks.has(step)) left += 1;
      else one.done.add(step);
    }
    const after = await this.read(one);
    one.jobCount = countPlannedJobs(after?.record);
    if (left === 0)
      return this.end(one, 'scheduled', after ? findMissingWorkflowOutputs(after).slice(0, MESSAGES_MAX) : []);
    // Wake the parent invocation, whose steps may be waiting for this subworkflow's outputs.
    const parent = after?.record.parent;
    if (parent) this.look(one.account, parent.invocation);
  }

  /** Starts a ready step. Returns false if the invocation cannot advance any further for now. */
  private async run(
    one: ActiveInvocation,
    invocation: ResolvedWorkflowInvocation,
    step: number,
    connected: Parameters<WorkflowStepRunner['tool']>[2],
    signal: AbortSignal,
  ): Promise<boolean> {
    const { steps, logger } = this.deps;
    try {
      const type = invocation.definition.steps[step]?.type;
      if (type === 'tool') await steps.tool(invocation, step, connected, signal);
      else if (type === 'pick_value') await steps.pick(invocation, step, connected, signal);
      else this.look(one.account, await steps.subworkflow(invocation, step, connected, signal));
      return true;
    } catch (error) {
      signal.throwIfAborted();
      if (error instanceof StepToolOrDataMissingError) {
        await this.waitFor(one, invocation, step, error.need);
        return true;
      }
      if (error instanceof StepAwaitsDownloadError) {
        one.jobs.add(error.job);
        if (invocation.view.get('job', error.job)?.outcome) this.look(one.account, one.id);
        return false;
      }
      if (error instanceof WorkflowStepFailedError) {
        await this.end(one, 'failed', [error.told]);
        return false;
      }
      if (isDomainError(error, 'jobs/queue-full')) {
        one.isCrowded = true;
        one.jobCount += Number(error.data.wanted);
        return false;
      }
      if (isTransientError(error)) throw error;
      const isInternal = !isDomainError(error);
      if (isInternal) logger.error({ invocation: one.id, step, err: error }, 'failed to plan a workflow step');
      const details = isInternal
        ? "An internal error occurred on this node. Ask the administrator to check the node's log."
        : describeError(error).slice(0, DETAILS_CHARS_MAX);
      await this.end(one, 'failed', [{ reason: 'unexpected_failure', workflow_step_id: step, details }]);
      return false;
    }
  }

  private completeNeeds(one: ActiveInvocation, invocation: ResolvedWorkflowInvocation): void {
    if (one.isPinned) return;
    one.isPinned = true;
    this.background.run('recording the requirements of a workflow', async (signal) => {
      await this.deps.needs?.complete(invocation, signal).catch((error: unknown) => {
        one.isPinned = false;
        if (!isDomainError(error)) throw error;
      });
    });
  }

  /**
   * Suspends a step until a missing tool or reference data is available, and notifies the owner. Independent steps
   * continue.
   */
  private async waitFor(
    one: ActiveInvocation,
    invocation: ResolvedWorkflowInvocation,
    step: number,
    need: ToolOrDataRequirement,
  ): Promise<void> {
    const { capabilities, log, clock } = this.deps;
    const lack = capabilities?.firstLack([need]);
    const look = () => this.look(one.account, one.id);
    // Watch for the missing tool or reference data. If it already arrived while the step was being planned, retry after
    // a delay instead.
    const unwatch = (lack && capabilities?.watch(lack, look)) ?? clock.after(RETRY_MS, look);
    const needs = getStepPlanningRequirements(need, this.deps.needs?.ofStep(invocation, step));
    one.lacks.set(step, { needs, reason: `waiting for ${lack?.text ?? describeToolOrDataRequirement(need)}`, unwatch });
    this.waits.tell(one);
    await log.append(one.account, (view) =>
      buildMissingRequirementNotification({ ...invocation, view }, need, clock.now()),
    );
  }

  /**
   * Does the work that remains once an invocation has its final state: cancels its jobs if it was cancelled, schedules
   * unfinished steps that a new home node replanned, deletes intermediate datasets and notifies the owner if requested.
   * Returns false while it must wait.
   */
  private async finalize(
    one: ActiveInvocation,
    invocation: ResolvedWorkflowInvocation,
    signal: AbortSignal,
  ): Promise<boolean> {
    if (invocation.record.ended?.state === 'cancelled') await this.cancelJobs(invocation);
    const isDeleted = invocation.view.get('history', invocation.record.history)?.deleted;
    for (const step of isDeleted ? [] : findUnfinishedReplannedSteps(invocation)) {
      if (one.done.has(step)) continue;
      one.lacks.get(step)?.unwatch();
      one.lacks.delete(step);
      const next = getStepReadiness(invocation, step, this.deps.steps.takesValue(invocation, step));
      if (next.is === 'ready') await this.run(one, invocation, step, next.connected, signal);
      if (next.is === 'waiting') for (const job of selectAwaitedJobs(invocation.view, next.jobs)) one.jobs.add(job);
      if (one.isCrowded || one.lacks.has(step) || one.jobs.size > 0) return false;
      // Try a replanned step only once. The invocation already has its final state and cannot fail, so a failing step
      // would be retried forever.
      one.done.add(step);
    }
    return !hasPendingCompletionActions(invocation.record) || this.cleanUp(one, invocation);
  }

  /**
   * Once all jobs have finished, deletes intermediate datasets and notifies the owner, if requested. Returns false
   * until then.
   */
  private async cleanUp(one: ActiveInvocation, invocation: ResolvedWorkflowInvocation): Promise<boolean> {
    const next = planIntermediateCleanup(invocation);
    if ('job' in next) {
      one.jobs = new Set([next.job]);
      return false;
    }
    const changes = countInvocationChanges(invocation.record);
    const payload = { id: one.id, ...(changes > 0 && { changes }) };
    const { tidy, told } = invocation.record;
    const drafts = [
      ...(tidy ? next.drafts : []),
      ...(told ? buildCompletionNotification(invocation, this.deps.clock.now()) : []),
      { type: 'invocation.tidied', payload },
    ];
    await this.deps.log.append(one.account, (before) => (before.get('invocation', one.id)?.tidied ? [] : drafts));
    return true;
  }

  private async cancelJobs(invocation: ResolvedWorkflowInvocation): Promise<void> {
    // Cancel downstream jobs first, or they would be stopped as a consequence of their cancelled inputs.
    const jobs = [...iterateUnfinishedInvocationJobs(invocation)].reverse();
    await this.deps.jobs.cancelAll(invocation.view.account, jobs, 'The workflow was cancelled.');
  }

  private async end(
    one: ActiveInvocation,
    state: 'scheduled' | 'failed' | 'cancelled',
    messages: InvocationMessage[],
  ): Promise<void> {
    const { log, clock } = this.deps;
    const payload: JsonObject = { id: one.id, state, endedAt: clock.now() };
    if (messages.length > 0) payload.messages = messages;
    if (state === 'failed') payload.yields = true;
    const repairs = (await log.view(one.account)).get('invocation', one.id)?.repairs;
    if (repairs && state === 'failed') payload.repairs = repairs;
    await log.append(one.account, (before) =>
      before.get('invocation', one.id)?.ended ? [] : [{ type: 'invocation.ended', payload }],
    );
    this.stops.tell(one);
    // Request another scheduling pass, for the follow-up work of the finished invocation.
    one.isWanted = true;
  }
}

function countPlannedJobs(record: InvocationRecord | undefined): number {
  return Object.values(record?.steps ?? {}).reduce((count, { jobs = 1 }) => count + jobs, 0);
}

const WAKING_ENTRY_TYPES: ReadonlySet<string> = new Set([
  'invocation.created',
  'invocation.pinned',
  'invocation.repaired',
  'invocation.reviewed',
  'invocation.ended',
]);

/** Error kinds for which a retry would not help. */
const PERMANENT_ERROR_KINDS: ReadonlySet<string> = new Set([
  'bad-request',
  'malformed-id',
  'forbidden',
  'not-owner',
  'admin-required',
  'not-found',
  'conflict',
  'too-large',
  'not-implemented',
]);

function isTransientError(error: unknown): boolean {
  return isDomainError(error) && !PERMANENT_ERROR_KINDS.has(error.kind);
}
