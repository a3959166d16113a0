/** Makes one pass over an invocation's steps: starts those that are ready, and notes what the others wait for. */

import { hasPendingCompletionActions } from '../../../protocol/account/kinds/invocation.js';
import { describeToolOrDataRequirement, type ToolOrDataRequirement } from '../../../protocol/account/needs.js';
import type { AccountView } from '../../../protocol/account/records.js';
import type { AccountLog } from '../../../protocol/log/account-log.js';
import type { ReleaseGate } from '../../../protocol/releases/gate.js';
import type { Clock } from '../../../protocol/runtime/clock.js';
import { isDomainError } from '../../../protocol/runtime/errors.js';
import { EventLoopYielder } from '../../../protocol/runtime/event-loop-yielder.js';
import type { BackgroundTasks } from '../../../protocol/runtime/lifecycle.js';
import type { Logger } from '../../../protocol/runtime/logging/logger.js';
import { KeyedMutex } from '../../../protocol/runtime/waiting/keyed-mutex.js';
import type { Listeners } from '../../../protocol/runtime/waiting/listeners.js';
import type { JobService } from '../../jobs/job.js';
import type { ToolAndDataRequirementChecker } from '../../toolbox/capabilities.js';
import type { WorkflowDefinition } from '../definition.js';
import { isSupersededInvocation } from '../revisions/earlier-plans.js';
import { listOutdatedSteps } from '../revisions/outdated-steps.js';
import { prepareRevisedStep } from '../revisions/revised-step.js';
import {
  buildRepairRevision,
  buildRepeatedRevision,
  findDisplacedChange,
  mayNeedRepairRevision,
} from '../revisions/revision.js';
import {
  cancelInvocationJobs,
  cleanUpInvocation,
  endInvocation,
  getInvocationRound,
  type InvocationEndState,
} from './finishing.js';
import { findUnfinishedReplannedSteps } from './forks.js';
import {
  countPlannedJobs,
  type InvocationMessage,
  type ResolvedWorkflowInvocation,
  resolveInvocation,
} from './progress.js';
import { isInternalError, isTransientError, toStepFailureMessage } from './step-errors.js';
import { findMissingWorkflowOutputs, getStepReadiness, selectAwaitedJobs } from './step-readiness.js';
import {
  buildMissingRequirementNotification,
  getStepPlanningRequirements,
  type PinnedWorkflowRequirements,
  StepToolOrDataMissingError,
} from './step-requirements.js';
import type { WorkflowStepRunner } from './step-run.js';
import { StepAwaitsDownloadError } from './step-values.js';

export interface SchedulingPassDeps {
  log: Pick<AccountLog, 'append' | 'view'>;
  steps: WorkflowStepRunner;
  needs: PinnedWorkflowRequirements | undefined;
  capabilities: Pick<ToolAndDataRequirementChecker, 'firstLack' | 'watch'> | undefined;
  jobs: Pick<JobService, 'cancelAll'>;
  releaseGate: Pick<ReleaseGate, 'isAvailable' | 'require'>;
  /** Returns the definition of a workflow version. Throws if it is not in the account's log. */
  definition: (view: AccountView, version: string) => WorkflowDefinition;
  clock: Clock;
  logger: Logger;
}

/** Delay before retrying after a transient disk or network error. */
export const RETRY_MS = 5_000;
/** Maximum number of messages that the schema of `invocation.ended` allows. */
const MESSAGES_MAX = 100;

export interface ActiveInvocation {
  account: string;
  id: string;
  /** Indices of the steps that need no further scheduling. */
  done: Set<number>;
  /** The round of the run to which `done` applies. */
  round?: string;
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

/** The part of the scheduler that a pass uses. */
interface PassScheduler {
  look(account: string, id: string): void;
  forget(one: ActiveInvocation): void;
  isHome(account: string): boolean;
  isTemporaryHome(account: string): boolean;
  waits: Pick<Listeners<{ account: string; id: string }>, 'tell'>;
  stops: Pick<Listeners<{ account: string; id: string }>, 'tell'>;
  background: Pick<BackgroundTasks, 'run'>;
}

export class SchedulingPasses {
  private readonly historyLocks = new KeyedMutex();

  constructor(
    private readonly deps: SchedulingPassDeps,
    private readonly scheduler: PassScheduler,
  ) {}

  private async read({ account, id }: ActiveInvocation): Promise<ResolvedWorkflowInvocation | undefined> {
    const view = await this.deps.log.view(account);
    const record = view.get('invocation', id);
    return record && resolveInvocation(view, record, this.deps.definition);
  }

  /**
   * Advances an invocation under its history's lock, so that the outputs of each run in a batch get consecutive hids.
   */
  async advanceLocked(one: ActiveInvocation, signal: AbortSignal): Promise<void> {
    const record = (await this.deps.log.view(one.account)).get('invocation', one.id);
    one.jobCount = countPlannedJobs(record);
    return this.historyLocks.take(record?.history ?? one.id, async () => {
      await this.beginRound(one);
      await this.advance(one, signal);
    });
  }

  /** Forgets which steps are done if the run has been revised or repaired since the last pass. */
  private async beginRound(one: ActiveInvocation): Promise<void> {
    const { log, clock } = this.deps;
    let invocation = await this.read(one);
    if (invocation && findDisplacedChange(invocation) && !this.scheduler.isTemporaryHome(one.account)) {
      const { record, definition } = invocation;
      await log.append(one.account, (view) =>
        buildRepeatedRevision({ view, definition, record: view.get('invocation', one.id) ?? record }, clock.now()),
      );
      invocation = await this.read(one);
    }
    const round = getInvocationRound(invocation?.record);
    if (one.round === round) return;
    one.done.clear();
    // If this revises the run, the pass notices the new round at its first step, and starts again.
    if (invocation) await this.replanOutdatedSteps(invocation);
    one.round = round;
  }

  /** Has the steps planned again that finished with a failure which has since been repaired. */
  private async replanOutdatedSteps(run: ResolvedWorkflowInvocation): Promise<void> {
    const { log, clock, releaseGate } = this.deps;
    const { view, record } = run;
    if (!mayNeedRepairRevision(record) || !releaseGate.isAvailable) return;
    if (this.scheduler.isTemporaryHome(view.account) || view.get('history', record.history)?.deleted) return;
    const outdated = await new EventLoopYielder('checking a repaired run').run(listOutdatedSteps(run));
    if (outdated.length === 0) return;
    await releaseGate.require('Repeating the collection operations of a repaired run');
    await log.append(view.account, (now) => {
      const current = now.get('invocation', record.id);
      return current && getInvocationRound(current) === getInvocationRound(record) && mayNeedRepairRevision(current)
        ? buildRepairRevision({ ...run, view: now, record: current }, outdated, clock.now())
        : [];
    });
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
      if (invocation && getInvocationRound(invocation.record) !== one.round) {
        one.isWanted = true;
        return;
      }
      if (invocation === undefined || invocation.record.ended || !this.scheduler.isHome(one.account)) {
        const isOver =
          invocation === undefined ||
          !this.scheduler.isHome(one.account) ||
          (await this.finalize(one, invocation, signal));
        if (isOver && !one.isWanted) this.scheduler.forget(one);
        // Wake the parent invocation, which now either continues or stops for the same reason.
        if (invocation?.record.parent) this.scheduler.look(one.account, invocation.record.parent.invocation);
        return;
      }
      // The jobs stay, because the invocation that takes this one's place may adopt them.
      if (isSupersededInvocation(invocation.view, invocation.record)) return this.end(one, invocation, 'scheduled', []);
      if (step >= invocation.definition.steps.length) return this.endPass(one, invocation, left);
      const { history } = invocation.record;
      if (invocation.view.get('history', history)?.deleted) {
        return this.end(one, invocation, 'cancelled', [{ reason: 'history_deleted', history_id: history }]);
      }
      this.completeNeeds(one, invocation);
      const isChecked = step === 0 && (this.deps.needs?.hasSameTools(invocation) ?? true);
      const unknown = isChecked && this.deps.steps.unknownOutput(invocation.view, invocation.definition);
      if (unknown) return this.end(one, invocation, 'failed', [unknown]);
      const next = getStepReadiness(invocation, step, this.deps.steps.takesValue(invocation, step));
      if (next.is === 'failed' || next.is === 'cancelled') return this.end(one, invocation, next.is, [next.message]);
      one.lacks.get(step)?.unwatch();
      one.lacks.delete(step);
      if (next.is === 'waiting') for (const job of selectAwaitedJobs(invocation.view, next.jobs)) one.jobs.add(job);
      if (next.is === 'review') this.scheduler.stops.tell(one);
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
  }

  private async endPass(
    one: ActiveInvocation,
    invocation: ResolvedWorkflowInvocation,
    stepsLeft: number,
  ): Promise<void> {
    const { record } = invocation;
    one.jobCount = countPlannedJobs(record);
    if (stepsLeft === 0)
      return this.end(one, invocation, 'scheduled', findMissingWorkflowOutputs(invocation).slice(0, MESSAGES_MAX));
    // Wake the parent invocation, whose steps may be waiting for this subworkflow's outputs.
    if (record.parent) this.scheduler.look(one.account, record.parent.invocation);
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
      await prepareRevisedStep(this.deps, invocation, step, connected);
      const type = invocation.definition.steps[step]?.type;
      if (type === 'tool') await steps.tool(invocation, step, connected, signal);
      else if (type === 'pick_value') await steps.pick(invocation, step, connected, signal);
      else this.scheduler.look(one.account, await steps.subworkflow(invocation, step, connected, signal));
      return true;
    } catch (error) {
      signal.throwIfAborted();
      if (error instanceof StepToolOrDataMissingError) {
        await this.waitFor(one, invocation, step, error.need);
        return true;
      }
      if (error instanceof StepAwaitsDownloadError) {
        one.jobs.add(error.job);
        if (invocation.view.get('job', error.job)?.outcome) this.scheduler.look(one.account, one.id);
        return false;
      }
      if (isDomainError(error, 'jobs/queue-full')) {
        one.isCrowded = true;
        one.jobCount += Number(error.data.wanted);
        return false;
      }
      if (isTransientError(error)) throw error;
      if (isInternalError(error))
        logger.error({ invocation: one.id, step, err: error }, 'failed to plan a workflow step');
      await this.end(one, invocation, 'failed', [toStepFailureMessage(error, step)]);
      return false;
    }
  }

  private completeNeeds(one: ActiveInvocation, invocation: ResolvedWorkflowInvocation): void {
    if (one.isPinned) return;
    one.isPinned = true;
    this.scheduler.background.run('recording the requirements of a workflow', async (signal) => {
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
    const look = () => this.scheduler.look(one.account, one.id);
    // Watch for the missing tool or reference data. If it already arrived while the step was being planned, retry after
    // a delay instead.
    const unwatch = (lack && capabilities?.watch(lack, look)) ?? clock.after(RETRY_MS, look);
    const needs = getStepPlanningRequirements(need, this.deps.needs?.ofStep(invocation, step));
    one.lacks.set(step, { needs, reason: `waiting for ${lack?.text ?? describeToolOrDataRequirement(need)}`, unwatch });
    this.scheduler.waits.tell(one);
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
    if (invocation.record.ended?.state === 'cancelled') await cancelInvocationJobs(this.deps, invocation);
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
    const isPending = hasPendingCompletionActions(invocation.record);
    const awaited = isPending ? await cleanUpInvocation(this.deps, invocation) : undefined;
    if (awaited !== undefined) one.jobs = new Set([awaited]);
    return awaited === undefined;
  }

  private async end(
    one: ActiveInvocation,
    invocation: ResolvedWorkflowInvocation,
    state: InvocationEndState,
    messages: InvocationMessage[],
  ): Promise<void> {
    await endInvocation(this.deps, invocation, state, messages);
    this.scheduler.stops.tell(one);
    // Request another scheduling pass, for the follow-up work of the finished invocation.
    one.isWanted = true;
  }
}
