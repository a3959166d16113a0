/**
 * This folder runs the node's jobs, from submission through queueing and execution to the recorded outcome.
 *
 * `JobManager` connects the components: it accepts jobs, takes them over from former home nodes and finishes them. A
 * job is accepted once its log entries and its queue record are fsynced in one batch. From then on it gets exactly one
 * visible outcome, regardless of crashes.
 */

import { join, resolve } from 'node:path';
import type { AccountView, JobRecord } from '../../protocol/account/records.js';
import { BackgroundTasks, type LifecycleService } from '../../protocol/runtime/lifecycle.js';
import type { InMemoryActiveJobState } from '../data/datasets/job-state.js';
import {
  type JobStateChange,
  JobTracker,
  type JobTrackerDeps,
  type JobTrackerOptions,
  type SlotlessJobCounts,
} from './dispatch/tracker.js';
import { jobErrors } from './errors.js';
import { readJobLogRange } from './handler/run-log.js';
import { AbandonedJobReporter } from './handover/give-ups.js';
import { MovedAccountJobHandover } from './handover/job-handover.js';
import { JobOutcomeOutbox } from './handover/outbox.js';
import { JobResultConflictResolver } from './handover/result-conflicts.js';
import { LeavingTransfers } from './handover/transfers.js';
import type { JobIsolation } from './isolation/job-isolation.js';
import type {
  DeferredContentRequest,
  HistoryImportSubmission,
  ImplicitCollection,
  IntermediateRequest,
  IntermediateSupply,
  JobConsoleTextRange,
  JobQueueEstimate,
  JobService,
  JobSubmission,
  JobSubmitOptions,
  SubmittedJob,
  UploadJobSubmission,
} from './job.js';
import { withJobRequestIds } from './job-log.js';
import type { OffloadedJobConsole } from './lending/console.js';
import type { IdleMemberSurvey } from './lending/idle-members.js';
import { exposeJobTracker, type JobManagerPartsForLending, returnWaitingJobsToBorrowers } from './lending/job-side.js';
import type { JobManagerDeps } from './manager/deps.js';
import { createLinkedDatasetFileResolver, type JobManagerOptions, toJobTrackerOptions } from './manager/options.js';
import { JobStopper } from './manager/stopper.js';
import { isJobAt } from './queue/place.js';
import { JobQueue } from './queue/queue.js';
import type { JobPhase, TrackedJob } from './queue/tracked.js';
import { StartupJobRecovery } from './recovery.js';
import { ResultReuser } from './reuse/reuser.js';
import type { JobRoutingResult } from './routing/routing.js';
import { getJobRunFolderPaths, type IndexingSandbox, type JobExecutor, type ResourceLimitBackend } from './run-spec.js';
import { findRequestedDownloads } from './submit/conversions.js';
import { PastedTextSpool } from './submit/spool.js';
import { JobSubmitter } from './submit/submitter.js';

export { JOB_MANAGER_DEFAULT_OPTIONS, type JobManagerOptions } from './manager/options.js';

export type ReloadableJobSettings = Required<Pick<JobManagerDeps, 'routing' | 'interactiveWalltimeMs'>>;

export interface RunningJobSummary {
  account: string;
  job: string;
  attempt: number;
  phase: JobPhase;
  isUpload: boolean;
}

export class JobManager implements JobService, LifecycleService {
  /** Hands jobs over when an account moves to another home node. */
  readonly across: MovedAccountJobHandover;
  /** The downloads that `away` and a drain hand over or name. */
  readonly transfers: LeavingTransfers;
  /** The job components used by recovery and, if it is enabled, by lending. */
  readonly jobSide: JobManagerPartsForLending;
  /** Reads the output of jobs in other nodes' slots. Set once the node is a member of a network. */
  lentConsole: Pick<OffloadedJobConsole, 'read'> | undefined;
  /** Explains to administrators why jobs do not run at idle members. Set once the node is a member of a network. */
  idleMembers: Pick<IdleMemberSurvey, 'ofJob' | 'ofWaitingJobs'> | undefined;
  /** Returns the cores that this node can lend besides its slots. The lender replaces it. */
  spareCores = (): number => 0;
  private readonly deps: JobManagerDeps;
  private readonly queue: JobQueue<TrackedJob>;
  private readonly outbox: JobOutcomeOutbox;
  private readonly giveUps: AbandonedJobReporter;
  private readonly keeper: JobTracker;
  private readonly keeperDeps: JobTrackerDeps;
  private readonly keeperOptions: JobTrackerOptions;
  private readonly spool: PastedTextSpool;
  private readonly submitter: JobSubmitter;
  private readonly stopper: JobStopper;
  private readonly background: BackgroundTasks;
  private readonly jobsFolder: string;
  /** Accounts whose adoption is waiting to be retried, and so need no second task. */
  private readonly failedAdoptions = new Set<string>();

  constructor(
    given: JobManagerDeps,
    private readonly options: JobManagerOptions,
  ) {
    const deps = { ...given, logger: withJobRequestIds(given.logger, (job) => this.keeper.get(job)?.note.request) };
    this.deps = deps;
    const { log, store, leases, blobs, clock, logger, home, secrets } = deps;
    const { retryMs, retryMaxMs } = options;
    this.jobsFolder = join(resolve(options.dataFolder), 'jobs');
    this.spool = new PastedTextSpool(join(this.jobsFolder, 'spool'));
    this.background = new BackgroundTasks({ log: logger });
    this.queue = new JobQueue({ store, secrets }, options);
    // This node may have become the account's home while it ran the job in a lent slot. It must then adopt the job.
    const onLoanEnded = (account: string) => {
      if (leases.current(account) !== undefined) this.takeUp(account);
    };
    this.outbox = new JobOutcomeOutbox(
      { log, leases, store, secrets, blobs, clock, logger, home, onLoanEnded },
      { retryMs, retryMaxMs },
    );
    this.giveUps = new AbandonedJobReporter({ home, clock, logger }, { retryMs, retryMaxMs });
    const tellGaveUp = (account: string, job: string, reason: string) => this.giveUps.tell(account, job, reason);
    this.keeperDeps = {
      ...deps,
      queue: this.queue,
      outbox: this.outbox,
      background: this.background,
      links: createLinkedDatasetFileResolver(options),
      onGaveUp: tellGaveUp,
      onLoanEnded,
    };
    this.keeperOptions = toJobTrackerOptions(options, this.jobsFolder);
    this.keeper = new JobTracker(this.keeperDeps, this.keeperOptions);
    const { queue, outbox, keeper } = this;
    keeper.searches =
      deps.reuse && new ResultReuser({ ...this.keeperDeps, ...deps.reuse, blobs, tracker: keeper }, this.keeperOptions);
    this.submitter = new JobSubmitter({ ...deps, queue, keeper, spool: this.spool }, options.peerId);
    this.stopper = new JobStopper({ ...deps, queue, outbox, tracker: keeper, tellGaveUp }, options);
    const conflicts = new JobResultConflictResolver({ ...deps, background: this.background });
    this.background.signal.addEventListener('abort', conflicts.listen());
    this.across = new MovedAccountJobHandover({ ...deps, conflicts, queue, outbox, keeper, tellGaveUp });
    this.transfers = new LeavingTransfers({ ...deps, keeper }, this.keeperOptions);
    const parts = { ...deps, queue, across: this.across, background: this.background, self: options.peerId };
    this.jobSide = { ...parts, ...exposeJobTracker({ ...parts, tracker: keeper }) };
  }

  /** Recovers the unfinished jobs from before the restart, and reattaches to runs that still exist. */
  start(): Promise<void> {
    const { jobSide, across, outbox, spool, jobsFolder } = this;
    const deps = { ...jobSide, across, outbox, spool, executor: this.deps.executor };
    const { dataFolder, sharedJobsFolder } = this.options;
    return new StartupJobRecovery(deps, { dataFolder, jobsFolder, sharedJobsFolder }).run();
  }

  /** Allows jobs to start. Called once the node has checked which accounts it is still the home of. */
  open(): void {
    this.keeper.dispatcher.intake.open();
    this.keeper.wakeOperations();
  }

  /** Applies changed options or routing rules. Waiting jobs are routed again; running jobs are unaffected. */
  reconfigure(rules: ReloadableJobSettings): void {
    Object.assign(this.keeperDeps, rules, { links: createLinkedDatasetFileResolver(this.options) });
    Object.assign(this.keeperOptions, toJobTrackerOptions(this.options, this.jobsFolder));
    this.keeper.placeAnew();
  }

  /**
   * Stops the manager and leaves tools running. Uploads, and tools killed by a machine shutdown, restart later without
   * using up an attempt.
   */
  async stop(): Promise<void> {
    const { dispatcher } = this.keeper;
    this.keeper.unlisten();
    dispatcher.stop();
    const notes = dispatcher
      .running()
      .filter(({ phase }) => phase === 'starting' || phase === 'running')
      .map(({ note, attempt }) => this.queue.record({ ...note, forgiven: Math.min(attempt, note.forgiven + 1) }));
    await this.deps.store.commit(notes).catch((error: unknown) => {
      this.deps.logger.warn(
        { err: error },
        'failed to record the jobs running at shutdown; they will still be restarted',
      );
    });
    await this.waitForOutcomes(this.options.stopMs);
    await this.outbox.stop();
    await this.giveUps.stop();
    await this.background.stop();
  }

  submit(
    account: string,
    submissions: JobSubmission[],
    implicit?: ImplicitCollection[],
    options?: JobSubmitOptions,
  ): Promise<SubmittedJob[]> {
    return this.submitter.submit(account, submissions, implicit, options);
  }

  submitFetch(account: string, fetch: UploadJobSubmission): Promise<SubmittedJob> {
    return this.submitter.submitFetch(account, fetch);
  }

  submitImport(account: string, submission: HistoryImportSubmission): Promise<string> {
    return this.submitter.submitImport(account, submission);
  }

  download(account: string, request: DeferredContentRequest): Promise<void> {
    return this.keeper.conversions.submit(account, (view) => ({
      wanted: findRequestedDownloads(this.deps, view, request).filter(({ is }) => is === 'absent'),
      since: request.since,
    }));
  }

  provideIntermediates(
    account: string,
    request: IntermediateRequest,
    signal: AbortSignal,
  ): Promise<IntermediateSupply> {
    return this.keeper.recomputer.provide(account, request, signal);
  }

  restoreOutputs(...request: Parameters<JobTracker['restorer']['restore']>) {
    return this.keeper.restorer.restore(...request);
  }

  cancel(account: string, job: string, reason?: string): Promise<void> {
    return this.cancelAll(account, [job], reason);
  }

  cancelAll(account: string, jobs: readonly string[], reason?: string): Promise<void> {
    return this.stopper.cancel(account, jobs, reason);
  }

  /** Adopts, in the background, the unfinished jobs of an account whose home is this node. */
  takeUp(account: string): void {
    if (this.failedAdoptions.has(account)) return;
    this.background.retry('adopting jobs', {
      clock: this.deps.clock,
      details: { account },
      attempt: async () => {
        this.failedAdoptions.delete(account);
        await this.across.adopt(account).catch((error: unknown) => {
          if (!this.keeper.isHome(account)) return;
          this.failedAdoptions.add(account);
          throw error;
        });
      },
    });
  }

  /** Re-checks the inputs of a paused job. */
  async resume(account: string, job: string): Promise<void> {
    const item = this.keeper.get(job);
    if (item?.account === account) this.keeper.consider(item, await this.deps.log.view(account));
  }

  local(job: string): InMemoryActiveJobState | undefined {
    return this.keeper.local(job);
  }

  counts(): { queued: number; running: number; slots: number } {
    return this.keeper.counts();
  }

  countSlotless(): SlotlessJobCounts {
    return this.keeper.countSlotless();
  }

  /** The number of this machine's slots that jobs take. */
  get slotsUsed(): number {
    return this.deps.executor.figures?.().slotsTaken ?? 0;
  }

  /** The components from which job metrics are read. */
  get watched(): {
    keeper: Pick<JobTracker, 'get' | 'all' | 'onChange' | 'countSlotless'>;
    executor: Pick<JobExecutor, 'slots' | 'figures'>;
  } {
    return { keeper: this.keeper, executor: this.deps.executor };
  }

  prospect(job: string): JobQueueEstimate | undefined {
    const item = this.keeper.get(job);
    return item && this.keeper.prospects.of(item);
  }

  async isCurrent(view: AccountView, job: JobRecord, withoutFiles = false): Promise<boolean> {
    return (await this.keeper.searches?.isCurrent(view, job, withoutFiles)) ?? true;
  }

  /** Explains why an unfinished job was or was not offloaded to another node. */
  lendingOf(job: string): string[] {
    const item = this.keeper.get(job);
    const isLacking = item !== undefined && this.keeper.needs.waiting.has(item);
    const unoffered =
      'The job was not offered to other nodes. That requires jobs.offload on this node and jobs.lend on another.';
    return [...(item?.volunteering ?? []), ...(item?.lending ?? (isLacking ? [unoffered] : []))];
  }

  routeOf(view: AccountView, job: JobRecord): JobRoutingResult {
    return this.keeper.dispatcher.router.route(view, job, this.keeper.get(job.id)?.note);
  }

  async liveLog(job: string, log: 'stdout' | 'stderr', range: JobConsoleTextRange): Promise<string | undefined> {
    const item = this.keeper.get(job);
    if (item && isJobAt(item, 'volunteer')) return this.keeper.dispatcher.delegated.readConsole(item, log, range);
    const folder = this.runFolder(job);
    return folder ? readJobLogRange(getJobRunFolderPaths(folder)[log], range) : this.lentConsole?.read(job, log, range);
  }

  /** Returns the folder of the job's current run, or undefined if the job is not running on this node. */
  runFolder(job: string): string | undefined {
    const item = this.keeper.get(job);
    return item && this.keeper.dispatcher.holds(job) ? join(this.jobsFolder, `${job}-${item.attempt}`) : undefined;
  }

  /** The mechanism that enforces resource limits on local runs. */
  get bounds(): ResourceLimitBackend['by'] {
    return this.deps.executor.bounds?.() ?? 'none';
  }

  get isolationProblem(): JobIsolation['problem'] {
    return this.deps.isolation?.problem;
  }

  async getIndexingSandbox(): Promise<IndexingSandbox> {
    return (await this.deps.isolation?.ofIndexing()) ?? 'unisolated';
  }

  lock(active: boolean): void {
    this.keeper.dispatcher.intake.lock(active);
    if (!active) this.keeper.wakeOperations();
  }

  throttleStarts(): void {
    this.keeper.dispatcher.throttle.engage();
  }

  get isLocked(): boolean {
    return this.keeper.dispatcher.intake.isLocked;
  }

  listPaused(): { account: string; job: string }[] {
    return [...this.keeper.all()].filter(({ phase }) => phase === 'paused');
  }

  onChange(listener: (change: JobStateChange) => void): () => void {
    return this.keeper.onChange(listener);
  }

  onForgotten(listener: (gone: { account: string; job: string }) => void): () => void {
    return this.keeper.forgotten.add(listener);
  }

  /** Stops dispatching jobs for a drain. With `keepUploads`, uploads still start, as only this node has their files. */
  stopTaking(options: { keepUploads?: boolean } = {}): void {
    this.keeper.dispatcher.intake.stop(options);
    returnWaitingJobsToBorrowers(this.jobSide, 'that node is leaving');
  }

  accountsWithQueuedJobs(): Set<string> {
    return this.keeper.table.accountsWithQueuedJobs();
  }

  /** Resumes dispatching jobs after a cancelled drain. */
  resumeTaking(): void {
    this.keeper.dispatcher.intake.resume();
    this.keeper.wakeOperations();
  }

  abandon(job: string): Promise<void> {
    return this.stopper.abandon(job);
  }

  erase(...erasure: Parameters<JobStopper['erase']>): Promise<void> {
    return this.stopper.erase(...erasure);
  }

  /**
   * Lists running jobs. A run in a lent slot is included, and can be abandoned, until its home node has the outcome.
   */
  running(): RunningJobSummary[] {
    const ended = this.outbox.ofLoans().filter(({ job }) => !this.keeper.dispatcher.holds(job));
    const held = this.keeper.dispatcher.running().map(({ account, job, attempt, phase, note }) => ({
      account,
      job,
      attempt,
      phase,
      isUpload: note.fetch !== undefined,
    }));
    return [...held, ...ended.map((one): RunningJobSummary => ({ ...one, phase: 'ending', isUpload: false }))];
  }

  /**
   * Returns the start time of the oldest run that still reads its inputs or whose outputs are not yet in an account
   * log, or undefined if there is no such run.
   */
  busySince(deliveredMs?: number): number | undefined {
    const starts = this.keeper.dispatcher.running().map(({ takenAt }) => takenAt ?? 0);
    for (const { note } of this.keeper.table.loans) starts.push(note.loan?.acceptedAt ?? 0);
    for (const start of this.outbox.startsOfRuns(deliveredMs)) starts.push(start);
    return starts.length === 0 ? undefined : starts.reduce((oldest, start) => Math.min(oldest, start));
  }

  /** Lists the runs that may open this node's files. */
  listRuns() {
    return this.keeper.dispatcher.listRuns();
  }

  /** Number of accepted uploads whose content exists only on this node. */
  get uploadsLeft(): number {
    return this.keeper.table.uploads;
  }

  /** Number of job outcomes that their home nodes have not acknowledged yet. */
  get undelivered(): number {
    return this.outbox.size - this.outbox.ofLoans().length;
  }

  /**
   * Resolves when no job is running on this node.
   * @throws `jobs/still-running` if the signal aborts first
   */
  async idle(signal: AbortSignal): Promise<void> {
    const { dispatcher } = this.keeper;
    await dispatcher
      .until(() => dispatcher.running().length === 0, signal)
      .catch((cause: unknown) => {
        throw jobErrors('still-running', { running: dispatcher.running().length }, { cause });
      });
  }

  /** Waits up to `ms` until no outcome is being recorded. */
  private async waitForOutcomes(ms: number): Promise<void> {
    const { dispatcher } = this.keeper;
    const timeout = new AbortController();
    const cancel = this.deps.clock.after(ms, () => timeout.abort());
    const isSettled = () => !dispatcher.running().some(({ phase }) => phase === 'ending');
    await dispatcher.until(isSettled, timeout.signal).catch(() => {});
    cancel();
  }
}
