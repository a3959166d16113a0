/**
 * Starts each step of an invocation the moment its inputs are known, while the jobs that make them may still be running.
 * Nothing is kept here that the log does not say: who becomes an account's home goes on from it, and a step that two homes
 * start is the same jobs twice. It is woken by entries, and when a tool or a table line arrives that a step waits for.
 */

import type { JsonObject } from '../../../protocol/account/entry.js';
import { isUnderWay, isUntidy } from '../../../protocol/account/kinds/invocation.js';
import { describeNeed, type Need } from '../../../protocol/account/needs.js';
import type { AccountView } from '../../../protocol/account/records.js';
import type { AccountLog, Applied, LeaseSource } from '../../../protocol/log/account-log.js';
import { type Clock, sleep } from '../../../protocol/runtime/clock.js';
import { describeError, isDomainError } from '../../../protocol/runtime/errors.js';
import { Background, type Part } from '../../../protocol/runtime/lifecycle.js';
import type { Logger } from '../../../protocol/runtime/logging/logger.js';
import { Listeners } from '../../../protocol/runtime/waiting/listeners.js';
import { Turns } from '../../../protocol/runtime/waiting/turns.js';
import type { JobService } from '../../jobs/job.js';
import type { Capabilities } from '../../toolbox/capabilities.js';
import type { WorkflowDefinition } from '../definition.js';
import { endNotice } from './end-notice.js';
import { unfinishedForks } from './forks.js';
import { missingOutputs, nextOf } from './next.js';
import { type Invocation, invocationOf, type Message, openJobs } from './progress.js';
import { needsToPlan, type PinnedNeeds, StepLacks, waitNotice } from './step-needs.js';
import type { StepRun } from './step-run.js';
import { tidyingOf } from './tidying.js';
import { StepFailure } from './when.js';

export interface SchedulerDeps {
  log: Pick<AccountLog, 'append' | 'view' | 'census' | 'onApplied'>;
  leases: LeaseSource;
  steps: StepRun;
  needs?: PinnedNeeds;
  capabilities?: Pick<Capabilities, 'firstLack' | 'watch'>;
  jobs: Pick<JobService, 'cancel'>;
  /** What a version of a workflow does. Throws when it is not in the account's log. */
  definition: (view: AccountView, version: string) => WorkflowDefinition;
  clock: Clock;
  logger: Logger;
}

/** Before what the disk or the network refused is tried again. */
const RETRY_MS = 5_000;
/** The reason of a failure must fit into one log entry. */
const DETAILS_CHARS_MAX = 8000;
/** The schema of `invocation.ended` takes no more. */
const MESSAGES_MAX = 100;

interface Open {
  account: string;
  id: string;
  /** Steps that need no further look. */
  done: Set<number>;
  /** Jobs whose ends it waits for. */
  jobs: Set<string>;
  /** The steps that wait for something that this node lacks. */
  lacks: Map<number, { needs: Need[]; reason: string; unwatch(): void }>;
  isPinned?: boolean;
  /** For room in the queue. */
  isCrowded: boolean;
  isBusy: boolean;
  isWanted: boolean;
}

export class Scheduler implements Part {
  /** Announces an invocation with a step that waits for something which this node lacks. No log entry records that. */
  readonly waits = new Listeners<{ account: string; id: string }>();
  private readonly table = new Map<string, Open>();
  private readonly turns = new Turns();
  private readonly background: Background;
  private unsubscribe: () => void = () => {};
  private isTaking = false;

  constructor(private readonly deps: SchedulerDeps) {
    this.background = new Background({ log: deps.logger });
  }

  async start(): Promise<void> {
    this.unsubscribe = this.deps.log.onApplied((applied) => this.onApplied(applied));
  }

  /** Which accounts are at home here has been asked: what was under way goes on. */
  open(): void {
    this.isTaking = true;
    this.background.run('taking up workflows that were under way', async (signal) => {
      const { log, logger } = this.deps;
      const busy = log.census.where((has) => has.openInvocations > 0 || (has.openJobs > 0 && has.invocations > 0));
      for await (const account of busy) {
        signal.throwIfAborted();
        if (!this.isHome(account)) continue;
        await this.adopt(account).catch((err: unknown) => {
          if (!isDomainError(err, 'log/corrupt')) throw err;
          logger.error({ account, err }, 'the workflows of a damaged account cannot go on');
        });
      }
    });
  }

  async stop(): Promise<void> {
    this.unsubscribe();
    await this.background.stop();
    for (const one of this.table.values()) this.forget(one);
  }

  /** This node became the account's home, or more of its log has arrived. */
  async adopt(account: string): Promise<void> {
    if (this.isGuest(account)) return;
    const view = await this.deps.log.view(account);
    const isBusy = view.openJobs().length > 0;
    for (const record of view.list('invocation')) {
      const { id, ended } = record;
      // One that was cancelled may have jobs that nobody has ended yet.
      const isCancelling = isBusy && ended?.state === 'cancelled';
      if (isUnderWay(record) || isCancelling || unfinishedForks({ view, record }).length > 0) this.look(account, id);
    }
  }

  /** One whose step is just being started finds out by itself, so that none is ever scheduled twice side by side. */
  release(account: string): void {
    for (const one of this.table.values()) if (one.account === account && !one.isBusy) this.forget(one);
  }

  /** Why a step has no jobs although its inputs are known. */
  whyWaiting(invocation: string, step: number): string | undefined {
    return this.table.get(invocation)?.lacks.get(step)?.reason;
  }

  /** The needs that a node must meet to plan the first such step. */
  awaitedBy(invocation: string): Need[] {
    return this.table.get(invocation)?.lacks.values().next().value?.needs ?? [];
  }

  private forget(one: Open): void {
    for (const { unwatch } of one.lacks.values()) unwatch();
    this.table.delete(one.id);
  }

  look(account: string, id: string): void {
    if (!this.isTaking || !this.isHome(account)) return;
    const fresh = {
      done: new Set<number>(),
      jobs: new Set<string>(),
      lacks: new Map(),
      isCrowded: false,
      isBusy: false,
      isWanted: false,
    };
    const one = this.table.get(id) ?? { account, id, ...fresh };
    this.table.set(id, one);
    one.isWanted = true;
    if (one.isBusy) return;
    one.isBusy = true;
    this.background.run('scheduling a workflow', async (signal) => {
      try {
        while (one.isWanted && this.table.get(id) === one) {
          one.isWanted = false;
          await this.advanceInTurn(one, signal).catch((error: unknown) => this.hindered(one, error, signal));
        }
      } finally {
        one.isBusy = false;
        if (!this.isHome(account) && this.table.get(id) === one) this.forget(one);
      }
    });
  }

  /** By the disk, the network, or a log that is sealed for a hand-over, which may not come about. Others' errors are thrown. */
  private async hindered(one: Open, error: unknown, signal: AbortSignal): Promise<void> {
    signal.throwIfAborted();
    // Whoever is home next goes on.
    if (!this.isHome(one.account)) return;
    if (!mayPass(error)) throw error;
    this.deps.logger.warn({ invocation: one.id, err: error }, 'a workflow cannot go on yet');
    await sleep(this.deps.clock, RETRY_MS, signal);
    one.isWanted = true;
  }

  private isHome(account: string): boolean {
    return this.deps.leases.current(account) !== undefined;
  }

  /** A stand-in schedules only what its guest asks of it; what was under way waits for the home. */
  private isGuest(account: string): boolean {
    return this.deps.leases.current(account)?.standIn !== undefined;
  }

  private onApplied({ account, entries, own }: Applied): void {
    const ended = new Set<string>();
    for (const { type, payload } of entries) {
      const { id } = payload;
      if (typeof id !== 'string') continue;
      if (type === 'history.updated' && payload.deleted === true) this.lookAtAll(account);
      // A failure can pause a job that a step waits for.
      if (type === 'job.outcome' && payload.state !== 'ok' && payload.state !== 'skipped') this.lookAtAll(account);
      if (type === 'job.outcome') ended.add(id);
      else if (LOOKED_AT.has(type) && (own || !this.isGuest(account))) this.look(account, id);
    }
    if (ended.size === 0) return;
    for (const one of this.table.values()) {
      const isAwaited = one.account === account && [...ended].some((job) => one.jobs.has(job));
      if (isAwaited || one.isCrowded) this.look(one.account, one.id);
    }
  }

  /** What runs in a history that was deleted ends, also where it waits for a person. */
  private lookAtAll(account: string): void {
    for (const one of [...this.table.values()]) if (one.account === account) this.look(account, one.id);
  }

  private async read({ account, id }: Open): Promise<Invocation | undefined> {
    const view = await this.deps.log.view(account);
    const record = view.get('invocation', id);
    return record && invocationOf(view, record, this.deps.definition);
  }

  /** The invocations of a history take turns, so that the outputs of each run of a batch have consecutive numbers. */
  private async advanceInTurn(one: Open, signal: AbortSignal): Promise<void> {
    const history = (await this.deps.log.view(one.account)).get('invocation', one.id)?.history ?? one.id;
    return this.turns.take(history, () => this.advance(one, signal));
  }

  /** Every step once, in an order in which each stands after what it takes from. */
  private async advance(one: Open, signal: AbortSignal): Promise<void> {
    one.jobs = new Set();
    one.isCrowded = false;
    let left = 0;
    for (let step = 0; ; step += 1) {
      if (one.done.has(step)) continue;
      // A long workflow does not keep the node from stopping: whoever is home next goes on.
      signal.throwIfAborted();
      const invocation = await this.read(one);
      if (invocation === undefined || invocation.record.ended || !this.isHome(one.account)) {
        const isOver =
          invocation === undefined || !this.isHome(one.account) || (await this.follow(one, invocation, signal));
        if (isOver) this.forget(one);
        // The workflow around it goes on, or ends for the same reason.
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
      const next = nextOf(invocation, step, this.deps.steps.takesValue(invocation, step));
      if (next.is === 'failed' || next.is === 'cancelled') return this.end(one, next.is, [next.message]);
      one.lacks.get(step)?.unwatch();
      one.lacks.delete(step);
      if (next.is === 'waiting') for (const job of next.jobs) one.jobs.add(job);
      if (next.is === 'ready') {
        const isRun = await this.run(one, invocation, step, next.connected, signal);
        if (!isRun) return;
      }
      // One within it has only begun.
      const hasBegun = next.is === 'ready' && invocation.definition.steps[step]?.type === 'subworkflow';
      if (next.is === 'waiting' || next.is === 'review' || hasBegun || one.lacks.has(step)) left += 1;
      else one.done.add(step);
    }
    const after = await this.read(one);
    if (left === 0) return this.end(one, 'scheduled', after ? missingOutputs(after).slice(0, MESSAGES_MAX) : []);
    // Steps around a subworkflow wait for what it gives.
    const parent = after?.record.parent;
    if (parent) this.look(one.account, parent.invocation);
  }

  /** False: nothing more can be done with the invocation now. */
  private async run(
    one: Open,
    invocation: Invocation,
    step: number,
    connected: Parameters<StepRun['tool']>[2],
    signal: AbortSignal,
  ): Promise<boolean> {
    const { steps, logger } = this.deps;
    try {
      if (invocation.definition.steps[step]?.type === 'tool') await steps.tool(invocation, step, connected, signal);
      else this.look(one.account, await steps.subworkflow(invocation, step, connected, signal));
      return true;
    } catch (error) {
      signal.throwIfAborted();
      if (error instanceof StepLacks) {
        await this.waitFor(one, invocation, step, error.need);
        return true;
      }
      if (error instanceof StepFailure) {
        await this.end(one, 'failed', [error.told]);
        return false;
      }
      one.isCrowded = isDomainError(error, 'jobs/queue-full');
      if (one.isCrowded) return false;
      if (mayPass(error)) throw error;
      const isOurs = !isDomainError(error);
      if (isOurs) logger.error({ invocation: one.id, step, err: error }, 'a step of a workflow could not be planned');
      const details = isOurs
        ? 'Something went wrong on this node. Its log has the details.'
        : describeError(error).slice(0, DETAILS_CHARS_MAX);
      await this.end(one, 'failed', [{ reason: 'unexpected_failure', workflow_step_id: step, details }]);
      return false;
    }
  }

  private completeNeeds(one: Open, invocation: Invocation): void {
    if (one.isPinned) return;
    one.isPinned = true;
    this.background.run('recording what a workflow needs', async (signal) => {
      await this.deps.needs?.complete(invocation, signal).catch((error: unknown) => {
        one.isPinned = false;
        if (!isDomainError(error)) throw error;
      });
    });
  }

  /** The steps that do not depend on this one go on meanwhile. */
  private async waitFor(one: Open, invocation: Invocation, step: number, need: Need): Promise<void> {
    const { capabilities, log, clock } = this.deps;
    const lack = capabilities?.firstLack([need]);
    const look = () => this.look(one.account, one.id);
    // Without a lack, the need was met while the step was being planned.
    const unwatch = (lack && capabilities?.watch(lack, look)) ?? clock.after(RETRY_MS, look);
    const needs = needsToPlan(need, this.deps.needs?.ofStep(invocation, step));
    one.lacks.set(step, { needs, reason: `waits for ${lack?.text ?? describeNeed(need)}`, unwatch });
    this.waits.tell(one);
    await log.append(one.account, (view) => waitNotice({ ...invocation, view }, need, clock.now()));
  }

  /** What follows from its end. False while that waits for jobs. */
  private async follow(one: Open, invocation: Invocation, signal: AbortSignal): Promise<boolean> {
    if (invocation.record.ended?.state === 'cancelled') await this.cancelJobs(invocation);
    const isDeleted = invocation.view.get('history', invocation.record.history)?.deleted;
    for (const step of isDeleted ? [] : unfinishedForks(invocation)) {
      if (one.done.has(step)) continue;
      one.lacks.get(step)?.unwatch();
      one.lacks.delete(step);
      const next = nextOf(invocation, step, this.deps.steps.takesValue(invocation, step));
      if (next.is === 'ready') await this.run(one, invocation, step, next.connected, signal);
      if (next.is === 'waiting') for (const job of next.jobs) one.jobs.add(job);
      if (one.isCrowded || one.lacks.has(step) || one.jobs.size > 0) return false;
      // A failure cannot end the run any more, so it would otherwise be repeated endlessly.
      one.done.add(step);
    }
    return !isUntidy(invocation.record) || this.tidy(one, invocation);
  }

  /** Its steps have their jobs: when these have ended, what only they needed goes, and its owner is told. */
  private async tidy(one: Open, invocation: Invocation): Promise<boolean> {
    const next = tidyingOf(invocation);
    if ('job' in next) {
      one.jobs = new Set([next.job]);
      return false;
    }
    const payload = { id: one.id };
    const { tidy, told } = invocation.record;
    const drafts = [
      ...(tidy ? next.drafts : []),
      ...(told ? endNotice(invocation, this.deps.clock.now()) : []),
      { type: 'invocation.tidied', payload },
    ];
    await this.deps.log.append(one.account, (before) => (before.get('invocation', one.id)?.tidied ? [] : drafts));
    return true;
  }

  private async cancelJobs(invocation: Invocation): Promise<void> {
    // Those that wait for others first: they would end because of these.
    for (const job of openJobs(invocation).reverse()) {
      await this.deps.jobs.cancel(invocation.view.account, job, 'The workflow was cancelled.');
    }
  }

  private async end(one: Open, state: 'scheduled' | 'failed' | 'cancelled', messages: Message[]): Promise<void> {
    const { log, clock } = this.deps;
    const payload: JsonObject = { id: one.id, state, endedAt: clock.now() };
    if (messages.length > 0) payload.messages = messages;
    if (state === 'failed') payload.yields = true;
    await log.append(one.account, (before) =>
      before.get('invocation', one.id)?.ended ? [] : [{ type: 'invocation.ended', payload }],
    );
    // What follows from its end.
    one.isWanted = true;
  }
}

const LOOKED_AT: ReadonlySet<string> = new Set([
  'invocation.created',
  'invocation.pinned',
  'invocation.reviewed',
  'invocation.ended',
]);

/** Kinds of errors that trying again does not mend. */
const REFUSALS: ReadonlySet<string> = new Set([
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

function mayPass(error: unknown): boolean {
  return isDomainError(error) && !REFUSALS.has(error.kind);
}
