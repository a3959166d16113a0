/**
 * This folder implements "Keep only the marked outputs" for runs. This file purges a run's intermediates once the run has
 * succeeded and its kept outputs have their copies. It stores nothing: the index of unpurged intermediates is its list
 * of work, so any home node can continue, and a revised run is purged again.
 */
import type { AccountLogEntry } from '../../../protocol/account/entry.js';
import { findJobRun, RUNS_BY_HISTORY } from '../../../protocol/account/intermediate-uses.js';
import { getIntermediatesIndexKey, INTERMEDIATE_RUNS_INDEX_KEY } from '../../../protocol/account/intermediates.js';
import { countInvocationChanges } from '../../../protocol/account/kinds/invocation.js';
import { listRecordGroup } from '../../../protocol/account/record-groups.js';
import type { AccountView } from '../../../protocol/account/records.js';
import type { AccountLog, AccountLogWriteLeaseSource } from '../../../protocol/log/account-log.js';
import type { Clock } from '../../../protocol/runtime/clock.js';
import { isDomainError } from '../../../protocol/runtime/errors.js';
import { EventLoopYielder } from '../../../protocol/runtime/event-loop-yielder.js';
import { BackgroundTasks, type LifecycleService } from '../../../protocol/runtime/lifecycle.js';
import type { Logger } from '../../../protocol/runtime/logging/logger.js';
import { getExponentialDelayMs } from '../../../protocol/runtime/waiting/backoff.js';
import type { NextPass } from '../../../protocol/runtime/waiting/supervised-loop.js';
import { WakeupSignal } from '../../../protocol/runtime/waiting/wakeup.js';
import { resolveInvocation } from '../invocations/progress.js';
import { loadWorkflowDefinition } from '../versions.js';
import { buildPurgeDrafts, findExportedHistory, isRunAtRest, listKeptFiles } from './purge-plan.js';

const PURGES_PER_APPEND = 200;
const FILES_PER_CHECK = 1000;
const RECHECK = { firstMs: 250, mostMs: 60_000 };
const RUN_ENDING_TYPES: ReadonlySet<string> = new Set([
  ...['job.outcome', 'dataset.purged', 'export.ended'],
  ...['invocation.ended', 'invocation.tidied', 'invocation.output_missing'],
]);

export interface IntermediatePurgerDeps {
  log: Pick<AccountLog, 'append' | 'view' | 'onApplied' | 'listedFor'>;
  leases: AccountLogWriteLeaseSource;
  /** Returns those of the blobs that do not have all the copies yet that they can get. */
  listAwaitingCopies: (blobs: readonly string[]) => Promise<string[]>;
  clock: Clock;
  logger: Logger;
}

/** A run that is being examined, or whose kept outputs are waiting for copies. */
interface Attempt {
  wakeup: WakeupSignal;
  isOutdated: boolean;
  checks: number;
  /** The kept files that lacked copies at the last check, as of that many revisions and repairs. */
  awaited?: { blobs: string[]; changes: number } | undefined;
}

export class IntermediatePurger implements LifecycleService {
  private readonly background: BackgroundTasks;
  /** The runs that keep only their marked outputs, and the freed ones that have repeats, by account. */
  private readonly runs = new Map<string, Set<string>>();
  private readonly attempts = new Map<string, Attempt>();
  private unsubscribe = () => {};
  private isOpen = false;

  constructor(private readonly deps: IntermediatePurgerDeps) {
    this.background = new BackgroundTasks({ log: deps.logger });
  }

  async start(): Promise<void> {
    this.unsubscribe = this.deps.log.onApplied(({ account, entries }) => this.onApplied(account, entries));
  }

  /** Starts purging. Call this once the node knows for which accounts it is the home node. */
  open(): void {
    this.isOpen = true;
    this.background.retry('find runs with intermediates', {
      clock: this.deps.clock,
      attempt: async (signal) => {
        for await (const { account, id } of this.deps.log.listedFor(INTERMEDIATE_RUNS_INDEX_KEY, 'invocation')) {
          signal.throwIfAborted();
          this.addRun(account, id);
          if (this.isHome(account) && (await this.hasIntermediates(id))) this.look(account, id);
        }
        for await (const { account, id } of this.deps.log.listedFor(INTERMEDIATE_RUNS_INDEX_KEY, 'dataset')) {
          signal.throwIfAborted();
          const run = (await this.deps.log.view(account, { inPassing: true })).get('dataset', id)?.intermediateOf;
          if (run === undefined || this.runs.get(account)?.has(run)) continue;
          this.addRun(account, run);
          this.look(account, run);
        }
      },
    });
  }

  async stop(): Promise<void> {
    this.unsubscribe();
    await this.background.stop();
  }

  /** Continues with an account's runs, after this node has become its home. */
  adopt(account: string): void {
    for (const run of this.runs.get(account) ?? []) this.look(account, run);
  }

  /** Whether this node is the home of an account that has runs with intermediates. */
  isWatching(account: string): boolean {
    return this.runs.has(account) && this.isHome(account);
  }

  private addRun(account: string, run: string): void {
    this.runs.getOrInsertComputed(account, () => new Set()).add(run);
  }

  private onApplied(account: string, entries: readonly AccountLogEntry[]): void {
    for (const { type, payload } of entries) {
      if (type === 'invocation.created' && payload.keepsOnlyMarked) this.addRun(account, String(payload.id));
      if (type === 'dataset.created' && payload.recomputes && payload.intermediateOf)
        this.addRun(account, String(payload.intermediateOf));
    }
    const runs = this.runs.get(account);
    const relevant = runs && this.isHome(account) ? entries.filter(mayEndRun) : [];
    if (relevant.length === 0) return;
    this.background.run('find the runs that may have ended', async () => {
      const view = await this.deps.log.view(account, { inPassing: true });
      for (const run of new Set(relevant.flatMap((entry) => findRuns(view, entry))))
        if (run !== undefined && runs?.has(run) && isRunAtRest(view, run)) this.look(account, run);
    });
  }

  private look(account: string, run: string): void {
    if (!this.isOpen) return;
    const known = this.attempts.get(run);
    if (known) {
      known.isOutdated = true;
      known.wakeup.wake();
      return;
    }
    const attempt: Attempt = { wakeup: new WakeupSignal(this.deps.clock), isOutdated: false, checks: 0 };
    this.attempts.set(run, attempt);
    this.background.repeat('purge intermediates', {
      clock: this.deps.clock,
      wakeup: attempt.wakeup,
      failureMessage: 'failed to purge the intermediates of a run; will retry',
      details: { invocation: run },
      pass: async (signal): Promise<NextPass> => {
        const isDone = await this.advance(account, run, attempt, signal).catch((error: unknown) => {
          // The log is sealed during a handover, which may be cancelled.
          if (this.isHome(account) && !isDomainError(error, 'log/sealed')) throw error;
          return !this.isHome(account);
        });
        if (attempt.isOutdated) return 'again';
        if (!isDone) return getExponentialDelayMs(++attempt.checks, RECHECK);
        this.attempts.delete(run);
        return 'done';
      },
    });
  }

  /** Returns false while the run waits for copies. In any other case, only a log entry can bring the purge nearer. */
  private async advance(account: string, run: string, attempt: Attempt, signal: AbortSignal): Promise<boolean> {
    if (attempt.isOutdated) attempt.awaited = undefined;
    attempt.isOutdated = false;
    if (!this.isHome(account) || !(await this.hasIntermediates(run))) return true;
    attempt.awaited ??= await this.readKeptFiles(account, run);
    const { awaited } = attempt;
    if (awaited === undefined) return true;
    while (awaited.blobs.length > 0) {
      signal.throwIfAborted();
      const lacking = await this.deps.listAwaitingCopies(awaited.blobs.slice(-FILES_PER_CHECK));
      awaited.blobs.splice(-FILES_PER_CHECK, FILES_PER_CHECK, ...lacking);
      if (lacking.length > 0) return false;
    }
    await this.purge(account, run, awaited.changes, signal);
    return true;
  }

  private async readKeptFiles(account: string, run: string): Promise<Attempt['awaited']> {
    const view = await this.deps.log.view(account, { inPassing: true });
    const record = isRunAtRest(view, run) ? view.get('invocation', run) : undefined;
    const invocation = record && resolveInvocation(view, record, loadWorkflowDefinition);
    const blobs = invocation && (await new EventLoopYielder('listing kept outputs').run(listKeptFiles(invocation)));
    return record && blobs && { blobs, changes: countInvocationChanges(record) };
  }

  private async purge(account: string, run: string, changes: number, signal: AbortSignal): Promise<void> {
    const { log, logger } = this.deps;
    const isUnchanged = (view: AccountView) =>
      isRunAtRest(view, run) && countInvocationChanges(view.get('invocation', run) ?? {}) === changes;
    const ids: string[] = [];
    for await (const { id } of this.listIntermediates(run)) ids.push(id);
    let datasets = 0;
    while (ids.length > 0) {
      signal.throwIfAborted();
      const some = ids.splice(0, PURGES_PER_APPEND);
      // A revision can begin at any time, and needs what is left.
      const { entries } = await log.append(account, (now) => (isUnchanged(now) ? buildPurgeDrafts(now, some) : []));
      datasets += entries.filter(({ type }) => type === 'dataset.purged').length;
    }
    if (datasets > 0) logger.info({ account, invocation: run, datasets }, 'purged the intermediates of a run');
  }

  private listIntermediates(run: string) {
    return this.deps.log.listedFor(getIntermediatesIndexKey(run), 'dataset');
  }

  async hasIntermediates(run: string): Promise<boolean> {
    for await (const _ of this.listIntermediates(run)) return true;
    return false;
  }

  /** A temporary home may not know that an intermediate has been shared. */
  private isHome(account: string): boolean {
    const lease = this.deps.leases.current(account);
    return lease !== undefined && lease.standIn === undefined;
  }
}

function mayEndRun({ type, payload }: AccountLogEntry): boolean {
  if (type !== 'dataset.created') return RUN_ENDING_TYPES.has(type);
  return (payload.intermediateOf ?? payload.restoredBy) !== undefined && payload.content !== undefined;
}

function findRuns(view: AccountView, entry: AccountLogEntry): (string | undefined)[] {
  const ended = entry.type === 'export.ended' ? view.get('export', String(entry.payload.id)) : undefined;
  if (ended === undefined) return [findRun(view, entry)];
  if (ended.isOnCompletion) return [ended.item];
  return listRecordGroup(view, RUNS_BY_HISTORY, findExportedHistory(view, ended) ?? '').map(({ id }) => id);
}

function findRun(view: AccountView, { type, payload }: AccountLogEntry): string | undefined {
  const id = String(payload.id);
  if (payload.restoredBy !== undefined) return view.get('job', String(payload.restoredBy))?.intermediates?.run;
  if (type === 'dataset.created') return String(payload.intermediateOf);
  if (type === 'dataset.purged') {
    // A purged output gets no more copies, so the run must stop waiting for them.
    const { intermediateOf, job = '' } = view.get('dataset', id) ?? {};
    return intermediateOf === undefined ? view.get('job', job)?.intermediates?.run : undefined;
  }
  return type === 'job.outcome' ? findJobRun(view, view.get('job', id)) : id;
}
