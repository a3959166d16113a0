/**
 * Handles the end of a run or a failed start: records the outcome, retries, waits for disk space, or returns the job to
 * its home node. next.ts decides which. Every path releases the job from the dispatcher, unless the node stops first.
 */

import type { JobOutcome } from '../../../protocol/account/entries.js';
import { type AccountView, getDatasetContent } from '../../../protocol/account/records.js';
import type { BlobStore } from '../../../protocol/blobs/blob.js';
import type { AccountLog, AccountLogWriteLeaseSource } from '../../../protocol/log/account-log.js';
import { type Clock, sleep } from '../../../protocol/runtime/clock.js';
import { describeError } from '../../../protocol/runtime/errors.js';
import type { BackgroundTasks } from '../../../protocol/runtime/lifecycle.js';
import type { Logger } from '../../../protocol/runtime/logging/logger.js';
import type { KeyValueStore } from '../../../protocol/runtime/store/store.js';
import { getExponentialDelayMs } from '../../../protocol/runtime/waiting/backoff.js';
import { DiskSpaceReservations, getFreeDiskBytes, isOutOfSpaceError } from '../disk-space.js';
import { readRunLogs } from '../handler/run-log.js';
import type { JobEndWithoutResult } from '../outputs/outcome.js';
import { createIdempotentBlobWriter, type OutputBlobWriter } from '../outputs/output-blob-writer.js';
import type { RecentJobDurationStats } from '../queue/estimate.js';
import { changeJobRecord, isJobAt } from '../queue/place.js';
import type { JobQueue } from '../queue/queue.js';
import type { TrackedJob } from '../queue/tracked.js';
import type { JobResubmission } from '../routing/routing.js';
import { getLentJobAccountView } from '../rules/loan.js';
import { readRunUsage } from '../run-folder/run-usage.js';
import { UNWRITABLE_RUN_FOLDER_REASON } from '../run-folder/shared-run.js';
import type { JobRunCallbacks, JobRunResult } from '../run-spec.js';
import { BatchFolderChooser } from './batch-folders.js';
import type { FinishBatches } from './finish-batches.js';
import type { DispatchedJobs } from './held-jobs.js';
import { decideNextDispatchStep, type JobDispatchStep, WAITING_FOR_SPACE_MESSAGE } from './next.js';
import type { JobRouter } from './router.js';
import type { FinishedJobFinalizer, FinishedJobRun, PreparedJobRunWithEpoch } from './run-end.js';

export interface JobRunCompletionHandlerDeps {
  held: DispatchedJobs;
  runEnd: FinishedJobFinalizer;
  batches: Pick<FinishBatches, 'join'>;
  router: Pick<JobRouter, 'resubmission'>;
  runTimes: Pick<RecentJobDurationStats, 'record'>;
  queue: Pick<JobQueue<TrackedJob>, 'has' | 'record' | 'forget'>;
  log: Pick<AccountLog, 'view'>;
  leases: Pick<AccountLogWriteLeaseSource, 'current'>;
  blobs: Pick<BlobStore, 'adopt' | 'has' | 'path' | 'put' | 'wasDamaged'>;
  store: Pick<KeyValueStore, 'commit'>;
  freeBytes?: (folder: string) => Promise<number>;
  /** Returns the outcome to record for a run that checks a volunteer, or undefined if the job must run once more. */
  review?: (item: TrackedJob, outcome: JobOutcome) => Promise<JobOutcome | undefined>;
  clock: Clock;
  logger: Logger;
  background: BackgroundTasks;
}

export interface JobRunCompletionHandlerOptions {
  /** Absolute path of the folder that contains one subfolder per attempt. */
  jobsFolder: string;
  /** The same for batch runs, if they are not in `jobsFolder`. */
  sharedJobsFolder?: string | undefined;
  /** Initial delay before retrying a job whose start could not be recorded. Doubles up to `retryMaxMs`. */
  retryMs: number;
  retryMaxMs: number;
}

/** The part of the dispatcher that starts queued jobs and kills runs. */
export interface QueuedJobStarter {
  readonly isStopped: boolean;
  /** Starts queued jobs if there are free slots. */
  pump(): void;
  /** Kills the job's run, which then ends without an outcome. */
  abandon(item: TrackedJob): void;
}

/** Callbacks that notify the job tracker about a job that the dispatcher holds. */
export interface DispatchedJobCallbacks {
  /** Called when the job's phase or reason changes. With `isHindered`, the reason is shown to the user. */
  moved(item: TrackedJob, phase: TrackedJob['phase'], reason: string, isHindered?: boolean): void;
  /** Called when the job is released without an outcome. The job tracker must schedule it again. */
  refused(item: TrackedJob, view: AccountView, why?: string): void;
  /** Called when the job's outcome is durable, or the job needs no outcome. */
  ended(item: TrackedJob): void;
  /** Called when this node will not finish the job and leaves it to the account's home node. Followed by `ended`. */
  gaveUp(item: TrackedJob, reason: string): void;
}

/** Maximum number of backoff doublings while waiting for disk space. Low, so that a cancellation is noticed soon. */
const SPACE_BACKOFF_DOUBLINGS_MAX = 3;
/** Cap on the count of start failures. The retry delay reaches its maximum well before this count. */
const START_FAILURES_COUNTED_MAX = 30;

/** Marks a borrowed job for return instead of letting it wait for disk space, unless it names this institution. */
function markReturnedForSpace(item: TrackedJob): boolean {
  if (item.note.loan === undefined || item.note.loan.isRemoteOnly) return false;
  item.returnReason ??= 'there was no disk space for the outputs of the job';
  return true;
}

export class JobRunCompletionHandler {
  readonly batchFolders: BatchFolderChooser;
  private readonly reservations: DiskSpaceReservations<TrackedJob>;

  constructor(
    private readonly deps: JobRunCompletionHandlerDeps,
    private readonly options: JobRunCompletionHandlerOptions,
    private readonly starter: QueuedJobStarter,
    private readonly events: DispatchedJobCallbacks,
  ) {
    this.batchFolders = new BatchFolderChooser(deps, options);
    this.reservations = new DiskSpaceReservations(
      (item) =>
        (deps.freeBytes ?? getFreeDiskBytes)(
          (item.lane === 'batch' && this.batchFolders.choose(item)) || options.jobsFolder,
        ),
      (job) => deps.held.has(job) || deps.queue.has(job),
    );
  }

  /** Creates the callbacks through which the executor reports on a run. */
  eventsOf(item: TrackedJob, ready: PreparedJobRunWithEpoch): JobRunCallbacks {
    const { spec } = ready;
    let hasEnded = false;
    const isCurrent = () =>
      !hasEnded && !this.starter.isStopped && item.attempt === spec.attempt && this.deps.held.holds(item);
    return {
      queued: (why) => {
        if (isCurrent()) this.events.moved(item, 'starting', why);
      },
      started: () => {
        if (!isCurrent()) return;
        this.batchFolders.noteStart(item, spec);
        this.events.moved(item, 'running', 'running');
      },
      waiting: () => {
        if (!isCurrent()) return;
        if (markReturnedForSpace(item)) this.starter.abandon(item);
        else this.events.moved(item, 'running', WAITING_FOR_SPACE_MESSAGE, true);
      },
      progress: (text) => {
        if (isCurrent()) this.events.moved(item, 'running', text, true);
      },
      finished: (result) => {
        if (!isCurrent()) return;
        hasEnded = true;
        // A short run can end before its start is seen.
        if (result.state === 'ok') this.batchFolders.noteStart(item, spec);
        // All tries share the writer, which remembers the outputs that it has already moved into the store.
        let blobs: OutputBlobWriter | undefined;
        this.retryWhileHeld('finishing a job', item, () => {
          blobs ??= createIdempotentBlobWriter(this.deps.blobs, spec);
          return this.finish(item, ready, result, blobs);
        });
      },
      lost: (reason) => {
        if (!isCurrent()) return;
        hasEnded = true;
        this.handleLostRun(item, ready, reason);
      },
    };
  }

  /** Handles a job whose start was recorded but which no handler accepted. */
  notTaken(item: TrackedJob): void {
    const step = decideNextDispatchStep(item, { is: 'not taken' });
    if (step.do === 'give up') {
      this.leaveInBackground(item, step);
      return;
    }
    // The slot is no longer free. The attempt is already in the account log, so its number is not reused.
    this.retryWhileHeld('requeueing a job that no handler accepted', item, async () => {
      await this.forgive(item);
      await this.retry(item, step.why);
    });
  }

  /** Like `leave`, but repeats the step after an error. */
  leaveInBackground(item: TrackedJob, step: JobDispatchStep, ran?: FinishedJobRun): void {
    this.retryWhileHeld('releasing a job', item, () => this.leave(item, step, ran));
  }

  /**
   * Runs `work`, which releases the job, until it succeeds. Once the job is released, another task is responsible for
   * it, so a late error does not repeat the work.
   */
  private retryWhileHeld(name: string, item: TrackedJob, work: () => Promise<void>): void {
    const { background, clock, held } = this.deps;
    const isHeld = held.trackHold(item);
    background.retry(name, {
      clock,
      retryMs: this.options.retryMs,
      details: { job: item.job },
      attempt: async () => (isHeld() ? work() : this.starter.pump()),
    });
  }

  /** Carries out a step that leaves the normal path: giving up, failing, retrying or requeueing the job. */
  async leave(item: TrackedJob, step: JobDispatchStep, ran?: FinishedJobRun): Promise<void> {
    if (step.do === 'give up') await this.giveUp(item, step.why);
    else if (step.do === 'end') await this.endWithout(item, step.as, step.why, ran);
    else if (step.do === 'again') await this.retry(item, step.why);
    else if (step.do === 'put back') this.reschedule(item, step.why, step.pause ? async () => true : undefined);
    else this.release(item);
  }

  /** Finishes a job without a regular run result, for example because it was cancelled or could not start. */
  async endWithout(item: TrackedJob, end: JobEndWithoutResult, message: string, ran?: FinishedJobRun): Promise<void> {
    this.deps.held.add(item);
    this.events.moved(item, 'ending', message);
    const step = decideNextDispatchStep(item, { is: 'ending', as: end, why: message });
    if (step.do === 'give up') return this.giveUp(item, step.why);
    await this.deps.runEnd.recordWithout(item, end, message, ran);
    this.release(item);
  }

  /** Excludes a recorded attempt from the job's crash count. If the write fails, the next one includes the change. */
  async forgive(item: TrackedJob): Promise<void> {
    changeJobRecord(item, { forgiven: item.note.forgiven + 1 });
    await this.deps.store.commit([this.deps.queue.record(item.note)]).catch((error: unknown) => {
      this.deps.logger.info(
        { job: item.job, reason: describeError(error) },
        'failed to save that an attempt does not count as a crash',
      );
    });
  }

  /**
   * Returns the job to the job tracker. With `mayTry`, first backs off until that returns true, which gives an account
   * that is closed to writes time to move or reopen.
   */
  private reschedule(item: TrackedJob, reason: string, mayTry?: () => Promise<boolean>): void {
    this.events.moved(item, 'queued', reason, reason.startsWith(WAITING_FOR_SPACE_MESSAGE));
    const delayMs = mayTry === undefined ? 0 : this.getDelayMs(item.startFailures);
    if (mayTry !== undefined) item.startFailures = Math.min(item.startFailures + 1, START_FAILURES_COUNTED_MAX);
    this.requeue(item, { delayMs, mayTry }, (view) => {
      if (this.deps.held.has(item.job)) return;
      // Re-read the attempt number, because a write that reported a failure may still have been applied.
      const inLog = Object.keys(view.get('job', item.job)?.attempts ?? {}).map(Number);
      item.attempt = Math.max(0, item.attempt - 1, ...inLog);
      this.events.refused(item, view);
    });
  }

  /** Releases the job, and calls `handBack` after `delayMs`. The delay repeats until `mayTry` returns true. */
  private requeue(
    item: TrackedJob,
    { delayMs, mayTry }: { delayMs: number; mayTry?: (() => Promise<boolean>) | undefined },
    handBack: (view: AccountView) => void,
  ): void {
    const { background, clock, held, log } = this.deps;
    held.release(item);
    background.repeat('requeueing a job', {
      clock,
      retryMs: this.options.retryMs,
      details: { job: item.job },
      pass: async (signal) => {
        if (delayMs > 0 || mayTry !== undefined) await sleep(clock, delayMs, signal);
        if (this.starter.isStopped) return 'done';
        if (mayTry !== undefined && !(await mayTry())) return 'again';
        const view = await log.view(item.account).catch((error: unknown) => {
          // Do not leave the slot unused while the job's account cannot be read.
          this.starter.pump();
          throw error;
        });
        if (!this.starter.isStopped) handBack(view);
        this.starter.pump();
        return 'done';
      },
    });
    // Releasing the job may have unblocked others under the same concurrency limit.
    if (delayMs > 0) this.starter.pump();
  }

  private async finish(
    item: TrackedJob,
    ready: PreparedJobRunWithEpoch,
    result: JobRunResult,
    blobs: OutputBlobWriter,
  ): Promise<void> {
    this.events.moved(item, 'ending', 'saving the outputs');
    await this.deps.batches.join(item.account);
    const problem = result.state === 'stopped' ? undefined : await this.inputProblem(item, ready, result);
    if (problem !== undefined) return this.handleLostRun(item, ready, problem);
    const again = await this.resubmission(item, result);
    if (result.state === 'ok' && item.lane !== 'batch' && item.lane !== 'transfer')
      this.deps.runTimes.record(item.tool, result.endedAt - result.startedAt);
    let outcome: JobOutcome | undefined;
    for (let tries = 0; outcome === undefined; tries++) {
      const step = decideNextDispatchStep(item, { is: 'finished', result, resubmit: again?.reason });
      if (step.do === 'wait for room') return this.waitForSpace(item, result);
      if (step.do === 'resubmit' && again !== undefined) return this.resubmit(item, again);
      if (step.do !== 'take in') return this.leave(item, step, { ready, result, blobs });
      try {
        outcome = await this.deps.runEnd.outcomeOf(item, ready, result, blobs);
      } catch (error) {
        if (!isOutOfSpaceError(error)) {
          await this.endWithout(item, 'error', `The outputs could not be saved: ${describeError(error)}`, {
            ready,
            result,
            blobs,
          });
          return;
        }
        if (markReturnedForSpace(item)) continue;
        this.events.moved(item, 'ending', WAITING_FOR_SPACE_MESSAGE, true);
        const delayMs = this.getDelayMs(Math.min(tries, SPACE_BACKOFF_DOUBLINGS_MAX));
        await sleep(this.deps.clock, delayMs, this.deps.background.signal).catch(() => {});
        // The node resumes saving the outputs after its next start.
        if (this.starter.isStopped) return;
      }
    }
    const checked = isJobAt(item, 'check') && this.deps.review ? await this.deps.review(item, outcome) : outcome;
    if (checked === undefined) return this.retry(item, "running the job once more to check a volunteer's result");
    await this.record(item, checked);
  }

  /** Durably records the job's outcome, and releases the job. */
  async record(item: TrackedJob, outcome: JobOutcome): Promise<void> {
    await this.deps.runEnd.record(item, outcome);
    this.release(item);
  }

  /** Returns why the run's result cannot be trusted, if an input was damaged on disk during the run. */
  private async inputProblem(
    item: TrackedJob,
    ready: PreparedJobRunWithEpoch,
    result: JobRunResult,
  ): Promise<string | undefined> {
    const { log, blobs, clock, background } = this.deps;
    const read = new Set(Object.values(ready.inputBlobs));
    if (read.size === 0) return undefined;
    try {
      const view = getLentJobAccountView(item.note) ?? (await log.view(item.account));
      for (const id of Object.keys(ready.inputBlobs)) {
        const dataset = view.get('dataset', id);
        for (const { blob } of (dataset && getDatasetContent(view, dataset)?.files) ?? []) read.add(blob);
      }
      const ranMs = Math.max(clock.now() - (item.takenAt ?? result.startedAt), 0);
      const wasDamaged = await blobs.wasDamaged?.(read, ranMs, background.signal);
      return wasDamaged ? 'an input file was damaged while the job ran' : undefined;
    } catch (error) {
      background.signal.throwIfAborted();
      return `its input files could not be checked: ${describeError(error)}`;
    }
  }

  /** Checks whether the routing rules resubmit the failed job. Only the account's home node can resubmit. */
  private async resubmission(item: TrackedJob, result: JobRunResult): Promise<JobResubmission | undefined> {
    if (result.failure === undefined || this.deps.leases.current(item.account) === undefined) return undefined;
    return this.deps.router.resubmission(await this.deps.log.view(item.account), item, result);
  }

  private async resubmit(item: TrackedJob, { resubmitted, reason, delayMs }: JobResubmission): Promise<void> {
    this.deps.logger.info({ job: item.job, attempt: item.attempt, reason }, 'resubmitting job');
    // Discard the run first, so that a crash reruns the job unchanged instead of counting the failure twice.
    await this.deps.runEnd.discard(item);
    changeJobRecord(item, { resubmitted });
    await this.forgive(item);
    await this.retry(item, reason, delayMs);
  }

  /** Discards a run that failed because the disk was full, and restarts the job once there is enough space. */
  private async waitForSpace(item: TrackedJob, result: JobRunResult): Promise<void> {
    const { neededBytes = 0 } = result;
    await this.forgive(item);
    await this.deps.runEnd.discard(item);
    const isMoreRoom = await this.reservations.lackedBy(item, neededBytes);
    const isOver = async () => {
      const job = (await this.deps.log.view(item.account)).get('job', item.job);
      return job === undefined || job.cancelled || job.outcome !== undefined;
    };
    const mayTry = async () => (await isOver()) || isMoreRoom();
    const needed = neededBytes > 0 ? ` (${Math.ceil(neededBytes / 1e6)} MB needed)` : '';
    // The job may have been cancelled in the meantime.
    const step = decideNextDispatchStep(item, { is: 'finished', result });
    if (step.do === 'wait for room') this.reschedule(item, `${step.why}${needed}`, mayTry);
    else await this.leave(item, step);
  }

  private getDelayMs(failures: number): number {
    return getExponentialDelayMs(failures, { firstMs: this.options.retryMs, mostMs: this.options.retryMaxMs });
  }

  private handleLostRun(item: TrackedJob, ready: PreparedJobRunWithEpoch, reason: string): void {
    const { leases, logger, blobs, clock } = this.deps;
    logger.warn({ job: item.job, attempt: item.attempt, reason }, 'job run was lost');
    const triesOther = reason.endsWith(UNWRITABLE_RUN_FOLDER_REASON) && this.batchFolders.tryOther(item, ready.spec);
    if (!triesOther) item.crashes += 1;
    this.retryWhileHeld('handling a lost run', item, async () => {
      if (triesOther) {
        await this.forgive(item);
        return this.retry(item, "the cluster probably could not write to the job's folder, so another one is tried");
      }
      const result = {
        ...(await readRunLogs(ready.spec.folder)),
        usage: await readRunUsage(ready.spec),
        exitCode: null,
        startedAt: item.takenAt ?? clock.now(),
      };
      const isHome = leases.current(item.account) !== undefined;
      await this.leave(item, decideNextDispatchStep(item, { is: 'lost', reason, isHome }), { ready, result, blobs });
    });
  }

  /** Removes the job from this node, so that the account's home node runs it again. */
  private async giveUp(item: TrackedJob, reason: string): Promise<void> {
    await this.deps.store.commit([this.deps.queue.forget(item.job)]).catch((error: unknown) => {
      this.deps.logger.warn({ job: item.job, err: error }, 'failed to remove the queue record of an abandoned job');
    });
    await this.deps.runEnd.clean(item);
    if (item.unwanted !== 'overtaken') this.events.gaveUp(item, reason);
    this.release(item);
  }

  /** Requeues the job and routes it again, since the rules or the number of slots may have changed. */
  private async retry(item: TrackedJob, reason: string, delayMs = 0): Promise<void> {
    await this.deps.runEnd.discard(item);
    if (item.unwanted !== undefined)
      return this.leave(item, decideNextDispatchStep(item, { is: 'noted', start: 'refused' }));
    this.events.moved(item, 'queued', reason);
    this.requeue(item, { delayMs }, (view) => this.events.refused(item, view, reason));
  }

  private release(item: TrackedJob): void {
    this.events.ended(item);
    this.deps.held.release(item);
    this.starter.pump();
  }
}
