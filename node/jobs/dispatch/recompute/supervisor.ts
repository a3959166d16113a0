/** Ends the repeats that nobody needs any more, and those that cannot start, so that their readers do not wait for ever. */
import { createDraftEntry } from '../../../../protocol/account/entries.js';
import type { AccountView, JobRecord } from '../../../../protocol/account/records.js';
import type { AccountLog } from '../../../../protocol/log/account-log.js';
import type { Clock } from '../../../../protocol/runtime/clock.js';
import { isDomainError } from '../../../../protocol/runtime/errors.js';
import { EventLoopYielder } from '../../../../protocol/runtime/event-loop-yielder.js';
import type { BackgroundTasks } from '../../../../protocol/runtime/lifecycle.js';
import { getContentById, indexRunOutputs, listRepeats } from '../../../data/provenance/recomputed.js';
import type { TrackedJob } from '../../queue/tracked.js';
import type { WaitingJobIndex } from '../../queue/waiters.js';
import { listJobInputDatasets } from '../../rules/job-inputs.js';
import { findOrigin, isUnfinished, UNNEEDED_REPEAT_REASON } from './sources.js';

export const RECOMPUTE_TASK_NAME = 'computing an input again';
export const REPEAT_CHECK_INTERVAL_MS = 2000;
/** Long enough for a node to install a tool, or for the node with an input to restart. */
export const REPEAT_HINDERED_MS_MAX = 30 * 60_000;

export interface RepeatSupervisorDeps {
  keeper: {
    get(job: string): TrackedJob | undefined;
    wake(jobs: Iterable<string>): void;
    isHome(account: string): boolean;
  };
  dispatcher: { endWithout(item: TrackedJob, end: 'error', message: string): Promise<void> };
  waiters: Pick<WaitingJobIndex, 'isAwaited'>;
  log: Pick<AccountLog, 'view' | 'append'>;
  clock: Clock;
  background: BackgroundTasks;
}

interface WatchedRepeat {
  /** The invocations that wait for it to plan a step. */
  runs: Set<string>;
  /** After a restart or a move, a repeat can be tracked before its readers, so one check is not enough. */
  wasUnneeded: boolean;
  /** On the monotonic clock. */
  hinderedSince: number | undefined;
}

export class RepeatSupervisor {
  private readonly repeats = new Map<string, WatchedRepeat>();
  /** The repeats that restore kept datasets, by account. */
  private readonly restoring = new Map<string, ReadonlySet<string>>();
  private isRunning = false;

  constructor(private readonly deps: RepeatSupervisorDeps) {}

  watch(job: string): WatchedRepeat {
    const watched = this.repeats.getOrInsert(job, { runs: new Set(), wasUnneeded: false, hinderedSince: undefined });
    if (this.isRunning) return watched;
    this.isRunning = true;
    const { background, clock } = this.deps;
    background.repeat(RECOMPUTE_TASK_NAME, {
      clock,
      firstDelayMs: REPEAT_CHECK_INTERVAL_MS,
      pass: async () => {
        await this.checkAll();
        this.isRunning = this.repeats.size > 0;
        return this.isRunning ? REPEAT_CHECK_INTERVAL_MS : 'done';
      },
    });
    return watched;
  }

  holdForRun(jobs: readonly string[], invocation: string): void {
    for (const job of jobs) this.watch(job).runs.add(invocation);
  }

  /** Replaces the account's earlier list. */
  holdForOutputs(account: string, jobs: readonly string[]): void {
    if (jobs.length > 0) this.restoring.set(account, new Set(jobs));
    else this.restoring.delete(account);
  }

  private async checkAll(): Promise<void> {
    const { keeper, log, clock, dispatcher } = this.deps;
    const slices = new EventLoopYielder('checking repeated jobs');
    const unneeded = new Map<string, string[]>();
    for (const [id, watched] of this.repeats) {
      if (slices.isDue()) await slices.pause();
      const item = keeper.get(id);
      if (item === undefined) this.repeats.delete(id);
      if (item === undefined || !keeper.isHome(item.account)) continue;
      const view = await log.view(item.account);
      const job = view.get('job', id);
      if (job === undefined || !isUnfinished(job) || item.phase === 'ending') continue;
      const isRestoring = this.restoring.get(item.account)?.has(id) === true;
      const isUnneeded = !isRestoring && !this.isNeeded(view, job, watched);
      if (isUnneeded && watched.wasUnneeded) unneeded.getOrInsert(item.account, []).push(id);
      watched.wasUnneeded = isUnneeded;
      const now = clock.monotonic();
      // A job that waits for a paused repeat is paused too, which its owner is told. A step or an output cannot be.
      const isStuck =
        item.phase === 'paused'
          ? watched.runs.size > 0 || isRestoring
          : item.phase === 'waiting' && item.isHindered && !awaitsRepeat(view, job);
      watched.hinderedSince = isStuck ? (watched.hinderedSince ?? now) : undefined;
      if (now - (watched.hinderedSince ?? now) < REPEAT_HINDERED_MS_MAX) continue;
      const minutes = REPEAT_HINDERED_MS_MAX / 60_000;
      await dispatcher.endWithout(item, 'error', `The job did not start within ${minutes} minutes: ${item.reason}.`);
    }
    for (const [account, jobs] of unneeded) await this.cancel(account, jobs);
  }

  private isNeeded(view: AccountView, repeat: JobRecord, { runs }: WatchedRepeat): boolean {
    const { waiters } = this.deps;
    if (waiters.isAwaited('job', repeat.id) || runs.values().some((id) => !view.get('invocation', id)?.ended))
      return true;
    const original = view.get('job', repeat.repeats ?? '');
    return [...(original ? indexRunOutputs(view, original).values() : [])].some((id) =>
      getContentById(view, id)?.files.some(({ blob }) => waiters.isAwaited('blob', blob)),
    );
  }

  private async cancel(account: string, jobs: readonly string[]): Promise<void> {
    const drafts = jobs.map((id) => createDraftEntry('job.cancelled', { id, reason: UNNEEDED_REPEAT_REASON }));
    try {
      await this.deps.log.append(account, () => drafts);
    } catch (error) {
      // The account is moving, and its next home decides.
      if (!isDomainError(error, 'log/not-home') && !isDomainError(error, 'log/sealed')) throw error;
    }
    this.deps.keeper.wake(jobs);
  }
}

/** A job counts as hindered while a file of ordinary data is missing, even if that file is being made again. */
function awaitsRepeat(view: AccountView, job: JobRecord): boolean {
  return listJobInputDatasets(view, job).some(({ dataset }) => {
    const origin = dataset && findOrigin(view, dataset);
    return origin !== undefined && listRepeats(view, origin.original.id).some(isUnfinished);
  });
}
