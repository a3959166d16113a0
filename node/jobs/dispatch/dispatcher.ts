/**
 * This folder takes accepted jobs through their phases: waiting for inputs, dispatch and retries.
 *
 * The dispatcher passes jobs from the queue to handlers, and after-run.ts continues from there. It never polls: it is
 * woken when a job is queued or a slot is freed.
 *
 * A run is built from the current account log (inputs, parameters, cancellation). `job.started` is fsynced under this
 * home node's lease before any process starts. A new home node therefore either finds the entry and leaves the run to
 * this node, or has rejected it, and nothing runs. A crash in between costs one attempt. The entry may be in the batch
 * that accepts the job (early-start.ts).
 */

import { dirname, join } from 'node:path';
import type { DraftLogEntry } from '../../../protocol/account/entry.js';
import type { AccountView } from '../../../protocol/account/records.js';
import type { BlobStore } from '../../../protocol/blobs/blob.js';
import type { AccountLog, AccountLogWriteLeaseSource } from '../../../protocol/log/account-log.js';
import type { Clock } from '../../../protocol/runtime/clock.js';
import { describeError, isDomainError } from '../../../protocol/runtime/errors.js';
import type { BackgroundTasks } from '../../../protocol/runtime/lifecycle.js';
import type { Logger } from '../../../protocol/runtime/logging/logger.js';
import type { KeyValueStore } from '../../../protocol/runtime/store/store.js';
import type { ToolCredentials } from '../../accounts/tool-credentials/tool-credentials.js';
import type { LinkedDatasetFileReader } from '../../data/file-sources/linked-files.js';
import type { ToolAndDataRequirementChecker } from '../../toolbox/capabilities.js';
import type { DataTables } from '../../toolbox/data-tables/data-tables.js';
import { listUsedTableNames, usesDataTables } from '../../toolbox/data-tables/used-lines.js';
import type { Toolbox } from '../../toolbox/tool.js';
import type { DataManagers } from '../data-managers/data-managers.js';
import { isOutOfSpaceError } from '../disk-space.js';
import type { JobIsolation } from '../isolation/job-isolation.js';
import type { JobEndWithoutResult } from '../outputs/outcome.js';
import { RecentJobDurationStats } from '../queue/estimate.js';
import { JobStartGate } from '../queue/intake.js';
import { buildJobStartEntry } from '../queue/place.js';
import type { JobQueue } from '../queue/queue.js';
import { JobSlotAllocator } from '../queue/slots.js';
import { JOB_ABORT_REASONS, type JobAbortReason, type TrackedJob } from '../queue/tracked.js';
import { TransferAllowance, type TransferLimits } from '../queue/transfer-allowance.js';
import { getLentJobAccountView } from '../rules/loan.js';
import type { PersistedJobRunState } from '../run-folder/run-state.js';
import { relocateBatchRun } from '../run-folder/shared-run.js';
import type { JobExecutor, JobRunResourceLimits, JobRunSpec } from '../run-spec.js';
import { findJobTool } from '../submit/conversions.js';
import {
  type DispatchedJobCallbacks,
  JobRunCompletionHandler,
  type JobRunCompletionHandlerOptions,
} from './after-run.js';
import { DelegatedRuns } from './delegated-runs.js';
import { FinishBatches } from './finish-batches.js';
import { DispatchedJobs } from './held-jobs.js';
import {
  decideNextDispatchStep,
  type JobDispatchStep,
  type JobStartedLogWriteResult,
  mustRecordJobStart,
} from './next.js';
import { isUnrunnableOnThisNodeError, prepareJobRun } from './prepared-run.js';
import { RepeatRuns } from './repeat-runs.js';
import { JobRouter, type JobRouterDeps } from './router.js';
import {
  FinishedJobFinalizer,
  type FinishedJobRun,
  type JobOutcomeRecorder,
  type PreparedJobRunWithEpoch,
} from './run-end.js';
import type { JobConfinement, ToolProgramResolver } from './run-sandbox.js';
import { JobStartThrottle } from './start-throttle.js';

export interface JobDispatcherDeps extends Omit<JobRouterDeps, 'executor'> {
  queue: JobQueue<TrackedJob>;
  executor: JobExecutor;
  log: AccountLog;
  leases: AccountLogWriteLeaseSource;
  toolbox: Pick<Toolbox, 'tool' | 'outputPlan' | 'prepare' | 'evaluate' | 'ofUser' | 'conversions' | 'siteDatatypes'>;
  tables: Pick<DataTables, 'table' | 'untilCurrent'>;
  /** Resolves the environment in which a tool runs. Undefined if no tool has requirements. */
  programs: ToolProgramResolver | undefined;
  capabilities: ToolAndDataRequirementChecker | undefined;
  isolation: JobIsolation | undefined;
  confinement: JobConfinement | undefined;
  toolCredentials?: Pick<ToolCredentials, 'buildEnvironment'> | undefined;
  dataManagers: Pick<DataManagers, 'mayStart' | 'fillTables'> | undefined;
  interactiveWalltimeMs?: number;
  blobs: Pick<BlobStore, 'adopt' | 'has' | 'path' | 'put' | 'wasDamaged'>;
  links: Pick<LinkedDatasetFileReader, 'path'>;
  /** Returns the free space on the folder's disk. Tests override it to simulate a full disk. */
  freeBytes?: (folder: string) => Promise<number>;
  outbox: JobOutcomeRecorder;
  store: Pick<KeyValueStore, 'commit'>;
  /** Returns this node's display name. */
  nodeName?: () => string;
  clock: Clock;
  logger: Logger;
  background: BackgroundTasks;
}

export interface JobDispatcherOptions extends JobRunCompletionHandlerOptions {
  /** PeerId of this node. */
  executor: string;
  cores: number;
  threads: number | undefined;
  memoryMb: number;
  memoryMbMin: number;
  machineMemoryMb: number;
  limits: JobRunResourceLimits;
  transfers: TransferLimits;
  /** Maximum number of jobs that this node has in batch systems at a time. */
  batchSlots?: number | undefined;
  /** Whether jobs wait until `open` is called. */
  startsClosed: boolean;
}

/** Callbacks through which the dispatcher notifies and queries the job tracker. */
export interface JobDispatcherEvents extends DispatchedJobCallbacks {
  /** Whether the job is still ready to run. */
  mayRun(item: TrackedJob, view: AccountView): boolean;
  verifyInputs(item: TrackedJob): Promise<boolean>;
}

export const DEFAULT_BATCH_SYSTEM_JOB_SLOTS = 200;
const RECORDING = 'recording the start of the job';

export class JobDispatcher {
  readonly intake: JobStartGate;
  readonly throttle: JobStartThrottle;
  readonly router: JobRouter;
  readonly delegated: DelegatedRuns;
  readonly repeats: RepeatRuns;
  readonly transfers: TransferAllowance;
  /** Run times observed on this machine since the node started, used for wait estimates. */
  readonly runTimes = new RecentJobDurationStats();
  private readonly slots: JobSlotAllocator;
  private readonly held = new DispatchedJobs((item) => this.slots.release(item));
  private readonly runEnd: FinishedJobFinalizer;
  private readonly afterRun: JobRunCompletionHandler;
  private readonly batches: FinishBatches;
  /** The specification of each held job's current run, once it has one. */
  private readonly specs = new WeakMap<TrackedJob, JobRunSpec>();
  private stopped = false;

  constructor(
    private readonly deps: JobDispatcherDeps,
    private readonly options: JobDispatcherOptions,
    private readonly events: JobDispatcherEvents,
  ) {
    this.intake = new JobStartGate(options.startsClosed, () => this.pump());
    this.throttle = new JobStartThrottle({ clock: deps.clock, onResume: () => this.pump() });
    this.router = new JobRouter(deps, options);
    this.transfers = new TransferAllowance({ queue: deps.queue, onFree: () => this.pump() }, options);
    this.slots = new JobSlotAllocator(deps, {
      get batchSlots() {
        return options.batchSlots ?? DEFAULT_BATCH_SYSTEM_JOB_SLOTS;
      },
    });
    this.runEnd = new FinishedJobFinalizer(deps, options);
    this.batches = new FinishBatches({
      clock: deps.clock,
      countQueued: () => deps.queue.sizeWithoutTransfers,
      countFreeSlots: () => this.slots.free,
    });
    const { held, runEnd, router, runTimes, batches } = this;
    const review: DelegatedRuns['review'] = (...run) => this.delegated.review(...run);
    const parts = { ...deps, held, runEnd, router, runTimes, batches, review };
    this.afterRun = new JobRunCompletionHandler(parts, options, this, events);
    this.delegated = new DelegatedRuns({ ...parts, afterRun: this.afterRun, dispatcher: this, events }, options);
    this.repeats = new RepeatRuns(deps, {
      router,
      runEnd,
      slots: this.slots,
      intake: this.intake,
      pump: () => this.pump(),
    });
    deps.executor.onFree(() => this.pump());
  }

  /** Dispatches queued jobs until the queue is empty or no slot is free. */
  pump(): void {
    this.repeats.notice();
    this.transfers.admitWaiting();
    while (!this.stopped) {
      const { takes } = this.intake;
      const item = this.slots.take(takes === 'all' && this.throttle.isPausing ? 'uploads' : takes);
      if (item === undefined) return;
      if (item.note.fetch === undefined) this.throttle.noteStart();
      this.hold(item);
    }
  }

  /** Whether a slot is free, and no job waits for one. */
  get isWaitingForWork(): boolean {
    return !this.stopped && this.deps.queue.sizeWithoutTransfers === 0 && this.slots.free > 0;
  }

  /**
   * Dispatches a job that is still being accepted. Call only while `isWaitingForWork`. `accepted` resolves to whether
   * the accepting batch was fsynced; if not, the caller must `withdraw` the job.
   * @returns The `job.started` entry for that batch, or undefined if the job has to wait.
   */
  takeEarly(item: TrackedJob, accepted: Promise<boolean>): DraftLogEntry | undefined {
    // The allocator could otherwise choose a queued transfer.
    if (this.deps.queue.size > 0) return undefined;
    this.deps.queue.push(item);
    if (this.slots.take(this.intake.takes) === undefined) {
      this.deps.queue.remove(item.job);
      return undefined;
    }
    this.hold(item, accepted);
    return this.startEntry(item, item.attempt + 1);
  }

  withdraw(item: TrackedJob): void {
    this.slots.prepared(item);
    this.held.release(item);
    this.pump();
  }

  /** Reattaches to a run from before the node restarted, even if the account now has another home node. */
  follow(item: TrackedJob, { spec, givenAt }: PersistedJobRunState): void {
    const { commandLine = '', inputBlobs = {}, epoch = item.note.epoch } = spec.facts ?? {};
    this.held.add(item);
    // Use the run's saved resources, because the routing rules may have changed since it started.
    Object.assign(item, { lane: spec.batch ? 'batch' : 'local', cost: spec.batch ? spec.cores : spec.slots });
    this.slots.occupy(item);
    item.takenAt = givenAt;
    this.specs.set(item, spec);
    // Recovery counted this attempt as a crash because it has no outcome. Undo that, since the run still exists.
    item.crashes = Math.max(0, item.crashes - 1);
    this.events.moved(item, spec.batch ? 'starting' : 'running', 'recovered after a restart of this node');
    this.deps.executor.follow?.(spec, this.afterRun.eventsOf(item, { spec, commandLine, inputBlobs, epoch }));
  }

  /** Whether the job is being prepared, running or finishing on this node. */
  holds(job: string): boolean {
    return this.held.has(job);
  }

  running(): TrackedJob[] {
    return this.held.list();
  }

  /** Lists the runs that may open this node's files. One without `spec` is still being prepared. */
  listRuns(): { spec: JobRunSpec | undefined; takenAt: number }[] {
    return this.held
      .list()
      .filter((item) => !this.delegated.has(item) && (this.specs.has(item) || item.phase !== 'ending'))
      .map((item) => ({ spec: this.specs.get(item), takenAt: item.takenAt ?? 0 }));
  }

  /** Number of further jobs that this node may have in batch systems. */
  get freeBatchSlots(): number {
    return this.slots.freeInBatch;
  }

  /** Whether the dispatcher currently starts all kinds of jobs. */
  get isTaking(): boolean {
    return !this.stopped && this.intake.takes === 'all';
  }

  get isStopped(): boolean {
    return this.stopped;
  }

  /** Stops starting jobs, and ignores all further messages from handlers. */
  stop(): void {
    this.stopped = true;
    this.throttle.stop();
    this.batches.release();
  }

  /** Waits until `isDone` returns true, re-checking whenever a job is released. Rejects if the signal aborts. */
  until(isDone: () => boolean, signal: AbortSignal): Promise<void> {
    return this.held.until(isDone, signal);
  }

  cancel(item: TrackedJob): void {
    this.abortRun(item, 'cancelled');
  }

  abandon(item: TrackedJob): void {
    this.abortRun(item, 'abandoned');
  }

  /** Kills the local run because another node's outcome is already in the account log. */
  overtake(item: TrackedJob): void {
    this.abortRun(item, 'overtaken');
  }

  private abortRun(item: TrackedJob, why: JobAbortReason): void {
    if (item.unwanted === undefined || JOB_ABORT_REASONS.indexOf(why) > JOB_ABORT_REASONS.indexOf(item.unwanted))
      item.unwanted = why;
    if (this.delegated.has(item)) this.delegated.abort(item);
    else this.deps.executor.cancel(item.job, item.attempt);
  }

  /**
   * Finishes a job without a regular run result, for example because it was cancelled or could not start. If this
   * rejects, it is retried in the background.
   */
  async endWithout(item: TrackedJob, end: JobEndWithoutResult, message: string, ran?: FinishedJobRun): Promise<void> {
    try {
      await this.afterRun.endWithout(item, end, message, ran);
    } catch (error) {
      if (this.held.holds(item)) this.afterRun.leaveInBackground(item, { do: 'end', as: end, why: message }, ran);
      throw error;
    }
  }

  private hold(item: TrackedJob, accepted?: Promise<boolean>): void {
    this.held.add(item);
    item.takenAt = this.deps.clock.now();
    this.specs.delete(item);
    this.deps.background.run('starting a job', () => this.begin(item, accepted));
  }

  /**
   * Prepares and starts a job. If `accepted` is set, the `job.started` entry is already being written while the job is
   * prepared.
   */
  private async begin(item: TrackedJob, accepted: Promise<boolean> | undefined): Promise<void> {
    let isPreparing = true;
    // Report only once, because the job may have been dispatched again before this method returns.
    const prepared = () => {
      if (isPreparing) this.slots.prepared(item);
      isPreparing = false;
    };
    try {
      const ready = await this.prepare(item, accepted !== undefined);
      if (ready === undefined || this.stopped) return;
      if ('do' in ready) {
        if ((await accepted) === false || this.stopped) return;
        prepared();
        if (accepted !== undefined && ready.do === 'put back') await this.afterRun.forgive(item);
        this.afterRun.leaveInBackground(item, ready);
        return;
      }
      if (accepted === undefined) this.events.moved(item, 'starting', RECORDING);
      else if (this.held.holds(item)) this.deps.executor.prepare?.(ready.spec);
      if (accepted !== undefined && !(await accepted)) return;
      const start = accepted === undefined ? await this.recordStart(item) : 'recorded';
      prepared();
      if (this.stopped) return;
      const step = decideNextDispatchStep(item, { is: 'noted', start });
      if (step.do === 'give') this.sendToExecutor(item, ready, step.why);
      else this.afterRun.leaveInBackground(item, step);
    } catch (error) {
      // No handler has the run. Requeue the job instead of retrying here, which would keep its slot from other jobs.
      if ((await accepted) !== false && !this.stopped && this.held.holds(item)) {
        const step = decideNextDispatchStep(
          item,
          isPassingError(error) ? { is: 'noted', start: 'failed' } : { is: 'faulted', count: countStartFault(item) },
        );
        if (accepted !== undefined && step.do === 'put back') await this.afterRun.forgive(item);
        this.afterRun.leaveInBackground(item, step);
      }
      throw error;
    } finally {
      prepared();
      this.pump();
    }
  }

  /**
   * Returns the prepared run, or the step to take instead. Undefined if the job was released or the node is stopping.
   */
  private async prepare(
    item: TrackedJob,
    isEarly: boolean,
  ): Promise<PreparedJobRunWithEpoch | JobDispatchStep | undefined> {
    // Yield first: a job that is still being accepted appears in the account view only after the synchronous log append
    // callback has returned.
    if (isEarly) await Promise.resolve();
    const view = getLentJobAccountView(item.note) ?? (await this.deps.log.view(item.account));
    const job = view.get('job', item.job);
    // Reference files may have changed while the job was queued. `mayRun` uses the result of this check.
    for (const reference of job?.references ?? []) await this.deps.capabilities?.references.verify(reference);
    if (this.stopped || !this.held.holds(item)) return undefined;
    const first = decideNextDispatchStep(item, {
      is: 'taken',
      isKnown: job !== undefined,
      mayRun: this.events.mayRun(item, view),
    });
    if (first.do !== 'prepare' || job === undefined) return first;
    item.attempt = first.attempt;
    // Enter `starting` now, so that a node shutdown does not count this attempt as a crash.
    if (isEarly) this.events.moved(item, 'starting', RECORDING);
    try {
      const tool = item.note.fetch === undefined ? findJobTool(this.deps, view, job) : undefined;
      if (tool && usesDataTables(tool) && (await this.deps.tables.untilCurrent?.(listUsedTableNames(tool))) === false)
        return decideNextDispatchStep(item, { is: 'tables late' });
      const fileSources = item.note.fetch && (await this.router.fileSourcesOf(view, job, item.note.fetch));
      const isIntact = await this.events.verifyInputs(item);
      // Re-check readiness, because the inputs may have changed while large files were being hashed.
      if (!isIntact || !this.events.mayRun(item, view))
        return decideNextDispatchStep(item, { is: 'noted', start: 'refused' });
      const run = relocateBatchRun(
        { attempt: item.attempt, folder: this.runEnd.folderOf(item), ...this.router.provision(item) },
        this.afterRun.batchFolders.choose(item),
      );
      if (fileSources) run.limits = { ...run.limits, fileSources };
      const sharedHome = join(dirname(run.folder), 'home');
      const request = {
        job,
        view,
        fetch: item.note.fetch,
        run,
        sharedHome,
        destination: item.destination,
        isLoan: item.note.loan !== undefined,
      };
      return { ...(await prepareJobRun(this.deps, request)), epoch: this.runEnd.epochOf(item) };
    } catch (error) {
      if (isOutOfSpaceError(error)) return decideNextDispatchStep(item, { is: 'noted', start: 'failed' });
      // An input may have gone with its disk since the check. The job then waits for the file.
      if (!this.events.mayRun(item, view)) return decideNextDispatchStep(item, { is: 'noted', start: 'refused' });
      return { do: 'end', as: isUnrunnableOnThisNodeError(error) ? 'unable' : 'error', why: describeError(error) };
    }
  }

  private sendToExecutor(item: TrackedJob, ready: PreparedJobRunWithEpoch, why: string): void {
    const { commandLine, inputBlobs, inputBytes, digests, programs, epoch } = ready;
    const spec = {
      ...ready.spec,
      account: item.account,
      ...(item.note.request === undefined ? {} : { request: item.note.request }),
      facts: {
        commandLine,
        inputBlobs,
        inputBytes,
        digests,
        programs,
        epoch,
        environment: item.destination?.environment,
      },
    };
    this.specs.set(item, spec);
    this.events.moved(item, 'starting', why);
    const events = this.afterRun.eventsOf(item, { ...ready, spec });
    try {
      if (this.deps.executor.run(spec, events)) item.startFaults = 0;
      else this.afterRun.notTaken(item);
    } catch (error) {
      // A handler may have received the run, so it is killed before the job gets another attempt.
      events.lost(`it could not be sent to a job handler (${describeError(error)})`);
      this.deps.executor.cancel(spec.job, spec.attempt);
    }
  }

  private startEntry({ job }: TrackedJob, attempt: number): DraftLogEntry {
    return buildJobStartEntry(job, { attempt, executor: this.options.executor, startedAt: this.deps.clock.now() });
  }

  private async recordStart(item: TrackedJob): Promise<JobStartedLogWriteResult> {
    if (!mustRecordJobStart(item, this.deps.leases.current(item.account) !== undefined)) return 'recorded';
    const start = this.startEntry(item, item.attempt);
    try {
      const { entries } = await this.deps.log.append(item.account, (view) =>
        this.events.mayRun(item, view) ? [start] : [],
      );
      return entries.length > 0 ? 'recorded' : 'refused';
    } catch (error) {
      if (isDomainError(error, 'log/not-home')) return 'refused';
      if (this.stopped) return 'failed';
      if (!isPassingError(error)) throw error;
      const data = { job: item.job, reason: describeError(error) };
      this.deps.logger.info(data, 'job not started: failed to record its start');
      return 'failed';
    }
  }
}

/** Whether the error, such as a full disk, ends when its cause is removed, so that the job should wait. */
function isPassingError(error: unknown): boolean {
  return isOutOfSpaceError(error) || (isDomainError(error) && error.kind !== 'internal' && error.kind !== 'corrupt');
}

function countStartFault(item: TrackedJob): number {
  item.startFaults = (item.startFaults ?? 0) + 1;
  return item.startFaults;
}
