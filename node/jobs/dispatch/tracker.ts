/**
 * Tracks every unfinished job and moves it between phases: waiting, paused, queued, dispatched or on another node. It
 * is event-driven: a new outcome or blob wakes the jobs that wait for it.
 */

import { rm } from 'node:fs/promises';
import { wasJobUnableToRun } from '../../../protocol/account/outcome-rank.js';
import type { AccountView, JobRecord } from '../../../protocol/account/records.js';
import type { BlobStore } from '../../../protocol/blobs/blob.js';
import { sleep } from '../../../protocol/runtime/clock.js';
import type { KeyValueStore } from '../../../protocol/runtime/store/store.js';
import { Listeners } from '../../../protocol/runtime/waiting/listeners.js';
import { getJobState, type InMemoryActiveJobState, type JobState } from '../../data/datasets/job-state.js';
import type { MetadataRefresher } from '../../data/datasets/metadata-refresher.js';
import type { JobQueueRecord } from '../queue/queue.js';
import { JobWaitExplainer } from '../queue/queue-status.js';
import { createTrackedJob, type JobPhase, phaseToJobState, type TrackedJob } from '../queue/tracked.js';
import { WaitingJobIndex } from '../queue/waiters.js';
import { LenderCooldowns } from '../rules/failed-runs.js';
import { getLentJobAccountView } from '../rules/loan.js';
import type { PersistedJobRunState } from '../run-folder/run-state.js';
import { getRequiredConversions, indexInputSubstitutes } from '../submit/conversions.js';
import { listUploadSourcePaths } from '../submit/spool.js';
import type { TransferPlanDeps } from '../submit/transfer-plan.js';
import { removeKeptFiles } from '../upload/kept-files.js';
import { JobDispatcher, type JobDispatcherDeps, type JobDispatcherOptions } from './dispatcher.js';
import { JobStartWriteCoalescer } from './early-start.js';
import { ExportJobs, type ExportJobsDeps } from './export-jobs.js';
import { createExpressionToolEvaluator } from './expression-job.js';
import { ImportJobs, type ImportJobsDeps } from './import-jobs.js';
import { DatatypeConversionSubmitter } from './inputs/conversion-submitter.js';
import { InputFetcher, type InputFetcherDeps } from './inputs/input-fetcher.js';
import { CollectionOperationJobs } from './operation-jobs.js';
import type { JobSchedulingDecision } from './placement.js';
import { InputRecomputer, type InputRecomputerDeps } from './recompute/recomputer.js';
import { OutputRestorer } from './recompute/restorer.js';
import { RepeatSupervisor } from './recompute/supervisor.js';
import { JobAssessor } from './tracking/assessor.js';
import { JobEnqueuer } from './tracking/enqueuer.js';
import { JobsAwaitingToolsOrData } from './tracking/job-needs.js';
import { countByPhase, JobTable } from './tracking/job-table.js';
import { JobLogWatcher } from './tracking/log-watcher.js';
import { TransferClaims } from './transfer-claims.js';

export interface JobTrackerDeps extends JobDispatcherDeps, TransferPlanDeps {
  store: KeyValueStore;
  blobs: Pick<BlobStore, 'has' | 'adopt' | 'path' | 'put' | 'onAdded' | 'verify'>;
  bringBlob: InputFetcherDeps['bringBlob'];
  describeJob: InputRecomputerDeps['describeJob'];
  exportTransfers?: ExportJobsDeps['exportTransfers'];
  historyImporter: ImportJobsDeps['historyImporter'];
  refresher: Pick<MetadataRefresher, 'isOutdated' | 'refreshForJob'> | undefined;
  /** Called when this node is done with a job that ran in a lent slot, with or without an outcome. */
  onLoanEnded?: (account: string) => void;
  /** Called when this node abandons a job of an account whose home is another node. */
  onGaveUp: (account: string, job: string, reason: string) => void;
}

export interface JobTrackerOptions extends JobDispatcherOptions {
  retryMs: number;
  retryMaxMs: number;
}

/** Looks for published results that jobs can take instead of running. */
export interface ResultSearches {
  isDue(item: TrackedJob, job: JobRecord): boolean;
  /** Whether a finished job would run in the same way now, and may be reused. */
  isCurrent(view: AccountView, job: JobRecord, withoutFiles: boolean): Promise<boolean>;
  begin(item: TrackedJob): void;
  /** Finds out whether a match is likely enough to fetch the job's inputs for, and then wakes the job. */
  screen(item: TrackedJob): void;
  abort(job: string): void;
}

export interface JobStateChange {
  account: string;
  job: string;
  state: JobState;
}

export interface SlotlessJobCounts {
  paused: number;
  transfers: { running: number; queued: number; limit: number };
}

const ROLES_RETRY_MS = 10_000;

export class JobTracker {
  readonly dispatcher: JobDispatcher;
  readonly early: JobStartWriteCoalescer;
  readonly inputFetcher: InputFetcher;
  readonly recomputer: InputRecomputer;
  readonly restorer: OutputRestorer;
  readonly needs: JobsAwaitingToolsOrData;
  readonly restedLenders: LenderCooldowns;
  readonly prospects: JobWaitExplainer;
  readonly operations: CollectionOperationJobs;
  /** Set by the job manager, except on a volunteer. */
  searches: ResultSearches | undefined;
  readonly table = new JobTable();
  /** Queue records in batches that are being written. Their jobs are already in the view but are not tracked yet. */
  readonly accepting = new Set<readonly JobQueueRecord[]>();
  readonly enqueued = new Listeners();
  readonly forgotten = new Listeners<TrackedJob>();
  readonly conversions: DatatypeConversionSubmitter;
  readonly imports: ImportJobs;
  readonly claims: TransferClaims;
  private readonly repeats: RepeatSupervisor;
  private readonly assessor: JobAssessor;
  private readonly enqueuer: JobEnqueuer;
  private readonly exports: ExportJobs;
  private readonly waiters = new WaitingJobIndex();
  /** The number of times that each job has been woken. */
  private readonly wakeCounts = new WeakMap<TrackedJob, number>();
  private readonly listeners = new Listeners<JobStateChange>();
  private readonly unsubscribe: (() => void)[] = [];

  constructor(
    private readonly deps: JobTrackerDeps,
    private readonly options: JobTrackerOptions,
  ) {
    this.assessor = new JobAssessor(deps, this, options);
    this.enqueuer = new JobEnqueuer(deps, this);
    this.dispatcher = new JobDispatcher(deps, options, {
      moved: (...change) => this.move(...change),
      mayRun: (item, view) => this.placeOf(item, view).in === 'queue',
      verifyInputs: (item) => this.verifyInputs(item),
      refused: (item, view, why) => this.consider(item, view, why),
      ended: (item) => this.forget(item),
      gaveUp: ({ account, job }, reason) => {
        if (!this.isHome(account)) this.deps.onGaveUp(account, job, reason);
      },
    });
    const parts = { ...deps, keeper: this, dispatcher: this.dispatcher, waiters: this.waiters };
    this.repeats = new RepeatSupervisor(parts);
    this.recomputer = new InputRecomputer({ ...parts, supervisor: this.repeats }, options);
    this.restorer = new OutputRestorer({ ...parts, supervisor: this.repeats, recomputer: this.recomputer });
    this.inputFetcher = new InputFetcher({ ...parts, recomputer: this.recomputer }, options);
    this.needs = new JobsAwaitingToolsOrData(deps);
    this.restedLenders = new LenderCooldowns(deps);
    this.early = new JobStartWriteCoalescer({ ...deps, keeper: this, dispatcher: this.dispatcher });
    this.conversions = new DatatypeConversionSubmitter({ ...deps, keeper: this }, options);
    this.operations = new CollectionOperationJobs(
      {
        ...deps,
        evaluate: createExpressionToolEvaluator(deps),
        substitutesOf: (view, job) => indexInputSubstitutes(getRequiredConversions(deps, view, job)),
        keeper: this,
        dispatcher: this.dispatcher,
      },
      options,
    );
    this.exports = new ExportJobs({ ...deps, keeper: this }, options);
    this.imports = new ImportJobs({ ...deps, keeper: this, transfers: this.dispatcher.transfers });
    this.claims = new TransferClaims({ ...deps, keeper: this }, options);
    this.prospects = new JobWaitExplainer({
      queue: deps.queue,
      clock: deps.clock,
      runTimes: this.dispatcher.runTimes,
      running: () => this.dispatcher.running(),
      slots: () => deps.executor.slots(),
      hindrance: () => this.blockedReason(),
    });
  }

  /** Subscribes to new account log entries and blobs. */
  listen(): void {
    const watcher = new JobLogWatcher(this, this.waiters, this.options);
    this.unsubscribe.push(
      this.deps.log.onApplied((applied) => watcher.onApplied(applied)),
      this.deps.blobs.onAdded(({ blob }) => this.wake(this.waiters.settle('blob', blob))),
    );
  }

  unlisten(): void {
    for (const unsubscribe of this.unsubscribe.splice(0)) unsubscribe();
  }

  get(job: string): TrackedJob | undefined {
    return this.table.get(job);
  }

  all(): Iterable<TrackedJob> {
    return this.table.values();
  }

  /** Returns an account's tracked jobs in order of acceptance. */
  of(account: string): TrackedJob[] {
    return [...this.table.values()].filter((item) => item.account === account);
  }

  local(job: string): InMemoryActiveJobState | undefined {
    const item = this.table.get(job);
    return item && this.prospects.describe(item);
  }

  /** Counts the jobs that need or have a slot. Paused jobs, transfers and imports of histories do not. */
  counts(): { queued: number; running: number; slots: number } {
    return { ...this.table.countForSlots(this.imports.list()), slots: this.deps.executor.slots() };
  }

  /** Counts what `counts` leaves out. */
  countSlotless(): SlotlessJobCounts {
    const [queued, direct] = [countByPhase([...this.table.transfers]), this.dispatcher.transfers.countDirect()];
    const transfers = { running: queued.running + direct.running, queued: queued.queued + direct.queued };
    return { paused: this.table.pausedCount, transfers: { ...transfers, limit: this.options.transfers.transfersMax } };
  }

  /** Returns the reason why no queued job can start, if there is one. */
  private blockedReason(): string | undefined {
    if (!this.dispatcher.isTaking) return 'this node is not starting jobs at the moment';
    return this.table.runningCount === 0 && this.deps.executor.free() === 0 ? 'no job handler is ready' : undefined;
  }

  onChange(listener: (change: JobStateChange) => void): () => void {
    return this.listeners.add(listener);
  }

  /** Starts tracking a job. `isReserved` means that the job already counts against the queue's capacity. */
  track(note: JobQueueRecord, record: JobRecord | undefined, isReserved = false): TrackedJob {
    const known = this.table.get(note.job);
    if (known !== undefined) return known;
    const attempt = Math.max(0, ...Object.keys(record?.attempts ?? {}).map(Number));
    const item = createTrackedJob(note, { attempt, crashes: Math.max(0, this.countAttempts(record) - note.forgiven) });
    this.table.add(item);
    if (record?.repeats !== undefined) this.repeats.watch(item.job);
    // After a restart, only the loan still has them.
    this.deps.toolbox.siteDatatypes?.borrow(note.loan?.records.datatypes);
    if (!isReserved) this.deps.queue.admit(1);
    return item;
  }

  /** Counts the job's attempts that this node has started, including those on its volunteers. */
  countAttempts(record: JobRecord | undefined): number {
    return Object.values(record?.attempts ?? {}).filter(({ executor }) => executor === this.options.executor).length;
  }

  /**
   * Reattaches to a run from before the restart, and kills it if the job was cancelled or finished by another node.
   * `run` is undefined for a run on a volunteer.
   */
  follow(item: TrackedJob, run: PersistedJobRunState | undefined, view: AccountView, record: JobRecord): void {
    const { cancelled, outcome } = record;
    const { router } = this.dispatcher;
    const route = router.route(view, record, item.note);
    if (route.is === 'placed') router.place(item, route.destination);
    item.tool = record.tool;
    if (run === undefined) this.dispatcher.delegated.follow(item);
    else this.dispatcher.follow(Object.assign(item, { attempt: run.spec.attempt }), run);
    if (outcome !== undefined && !wasJobUnableToRun(outcome)) this.dispatcher.overtake(item);
    else if (cancelled) this.dispatcher.cancel(item);
  }

  /** Re-evaluates a job that is not dispatched and moves it to the right phase. `why` is shown while it is queued. */
  consider(item: TrackedJob, ofAccount: AccountView, why = ''): void {
    try {
      this.evaluate(item, ofAccount, why);
    } catch (err) {
      // The job may no longer be registered for any event, and the caller may have more jobs to schedule.
      this.deps.logger.error({ job: item.job, err }, 'failed to schedule a job; will retry');
      this.wake([item.job]);
    }
  }

  private evaluate(item: TrackedJob, ofAccount: AccountView, why = ''): void {
    const view = getLentJobAccountView(item.note) ?? ofAccount;
    this.needs.completeDigests(item, view.get('job', item.job));
    if (this.table.get(item.job) !== item || this.dispatcher.holds(item.job) || this.operations.isWriting(item.job))
      return;
    this.waiters.leave(item.job);
    this.needs.leave(item);
    const decision = this.placeOf(item, view);
    if (decision.in !== 'export') this.exports.abort(item.job);
    if (decision.in !== 'import') this.imports.abort(item.job);
    if (decision.in !== 'claim') this.claims.abort(item.job);
    if (decision.in !== 'reuse') this.searches?.abort(item.job);
    if (decision.in === 'queue') {
      this.enqueuer.enqueue(item, view, why);
      return;
    }
    this.deps.queue.remove(item.job);
    if (decision.in === 'nowhere') {
      this.removeQueueRecord(item, item.transfer ? listUploadSourcePaths(item.note.fetch) : []);
      this.forget(item);
    } else if (decision.in === 'outcome' && decision.original) {
      this.recomputer.fail(item);
    } else if (decision.in === 'outcome') {
      this.deps.background.run('finishing a job', () =>
        this.dispatcher.endWithout(item, decision.end, decision.reason),
      );
    } else if (decision.in === 'lacking') {
      this.needs.wait(item, decision.lack, () => this.wake([item.job]));
      this.move(item, 'waiting', `waiting for ${decision.lack.text}`, true);
    } else if (decision.in === 'operation') {
      this.operations.begin(item);
    } else if (decision.in === 'reuse') {
      this.searches?.begin(item);
    } else if (decision.in === 'export') {
      this.exports.begin(item, this.dispatcher.isTaking);
    } else if (decision.in === 'import') {
      this.imports.begin(item, view.get('job', item.job) as JobRecord, this.dispatcher.isTaking);
    } else if (decision.in === 'claim') {
      this.claims.begin(item, decision.peer);
      if (item.phase === 'elsewhere') this.table.setRemote(item, decision.peer);
    } else if (decision.in === 'elsewhere') {
      item.isClaimable = view.get('job', item.job)?.transferPlan !== undefined;
      this.table.setRemote(item, decision.peer);
      item.lender = decision.lender;
      this.move(item, 'elsewhere', decision.reason);
    } else {
      if (decision.awaitsRoles && !item.isDelayed) this.delay(item, ROLES_RETRY_MS);
      if (decision.convert) this.conversions.submitFor(item);
      if (decision.recompute) this.recomputer.request(item);
      if (decision.refresh) this.refreshInputs(item, decision.refresh);
      this.waiters.wait(
        item.job,
        'job',
        decision.jobs,
        (id) => this.table.get(id) !== undefined && !view.get('job', id)?.outcome,
      );
      this.waiters.wait(item.job, 'blob', decision.blobs, (blob) => !this.recomputer.unfetchable.has(blob));
      this.waiters.wait(item.job, 'dataset', decision.missingInputs ?? []);
      this.move(item, decision.in, decision.reason);
      this.inputFetcher.fetchFor(item, view, decision);
    }
  }

  placeOf(
    item: TrackedJob,
    view: AccountView,
    record = view.get('job', item.job),
    needed?: Set<string>,
  ): JobSchedulingDecision {
    return this.assessor.placeOf(item, view, record, needed);
  }

  /** Returns false if an input file is damaged, missing or closed. */
  verifyInputs(item: TrackedJob): Promise<boolean> {
    return this.assessor.verifyInputs(item);
  }

  /** Keeps a job out of the queue for `ms`. */
  delay(item: TrackedJob, ms: number): void {
    item.isDelayed = true;
    this.retry('re-evaluating a waiting job', item.job, async (signal) => {
      await sleep(this.deps.clock, ms, signal);
      item.isDelayed = false;
      this.wake([item.job]);
    });
  }

  /** Whether a collection operation that failed to write its result can be tried again as it is. */
  async mayOperate(item: TrackedJob): Promise<boolean> {
    const view = await this.deps.log.view(item.account);
    const isOpen = this.table.get(item.job) === item && !this.dispatcher.holds(item.job);
    return isOpen && this.dispatcher.isTaking && this.placeOf(item, view).in === 'operation';
  }

  move(item: TrackedJob, phase: JobPhase, reason: string, isHindered = false): void {
    const before = item.phase;
    if (phase === before && reason === item.reason) return;
    this.table.setPhase(item, phase);
    if (phase !== 'elsewhere') {
      if (item.lender !== undefined) item.lending = [`The job was returned by ${item.lender}.`];
      item.lender = undefined;
    }
    item.reason = reason;
    item.isHindered = isHindered;
    if (item.note.loan === undefined) this.emit(item.account, item.job, phaseToJobState(phase, item.lender));
    if (phase === 'paused' || before === 'paused') this.wake(this.waiters.of('job', item.job));
  }

  forget(item: TrackedJob): void {
    if (!this.table.remove(item)) return;
    this.searches?.abort(item.job);
    this.exports.abort(item.job);
    this.imports.abort(item.job);
    this.waiters.leave(item.job);
    this.needs.leave(item);
    this.claims.abort(item.job);
    if (item.note.fetch !== undefined || item.phase === 'elsewhere') this.removeKeptFiles(item);
    this.deps.queue.finished();
    this.forgotten.tell(item);
    if (this.table.loans.delete(item)) this.deps.onLoanEnded?.(item.account);
  }

  private removeKeptFiles({ job, order }: TrackedJob): void {
    const removal = removeKeptFiles(this.options.jobsFolder, job, `${order}`).catch((err: unknown) =>
      this.deps.logger.warn({ job, err }, 'failed to remove the files of a download'),
    );
    this.deps.background.run('removing the files of a download', () => removal);
  }

  removeQueueRecord(item: TrackedJob, files: readonly string[] = []): void {
    this.retry("removing a job's queue record", item.job, async () => {
      // Before a retry, the job may have been adopted again with a new record.
      if ((this.table.get(item.job) ?? item) === item) await this.deps.store.commit([this.deps.queue.forget(item.job)]);
      for (const file of files) await rm(file, { force: true });
    });
  }

  private retry(name: string, job: string, attempt: (signal: AbortSignal) => Promise<void>): void {
    const { background, clock } = this.deps;
    background.retry(name, { clock, retryMs: this.options.retryMs, details: { job }, attempt });
  }

  private refreshInputs({ account, job }: TrackedJob, datasets: readonly string[]): void {
    this.retry('re-evaluating a waiting job', job, async (signal) => {
      if (this.table.get(job) && this.isHome(account))
        await this.deps.refresher?.refreshForJob(account, datasets, signal);
      this.wake([job]);
    });
  }

  wake(jobs: Iterable<string>): void {
    for (const job of jobs) {
      const item = this.table.get(job);
      if (item === undefined) continue;
      const count = (this.wakeCounts.get(item) ?? 0) + 1;
      this.wakeCounts.set(item, count);
      this.retry('re-evaluating a waiting job', job, async () => {
        if (this.table.get(job) !== item) return;
        const view = getLentJobAccountView(item.note) ?? (await this.deps.log.view(item.account));
        // A whole step that pauses or resumes wakes its reader once for each job. Only the last call reads the inputs.
        if (this.wakeCounts.get(item) === count) this.evaluate(item, view);
      });
    }
  }

  isHome(account: string): boolean {
    return this.deps.leases.current(account) !== undefined;
  }

  announce(account: string, job: string): void {
    this.retry('announcing a finished job', job, async () => {
      const record = (await this.deps.log.view(account)).get('job', job);
      if (record !== undefined) this.emit(account, job, getJobState(record, this.local(job)));
    });
  }

  private emit(account: string, job: string, state: JobState): void {
    this.listeners.tell({ account, job, state });
  }

  /** Re-evaluates all waiting jobs. Called when the node resumes starting jobs. */
  wakeOperations(): void {
    this.wake([...this.table.values()].filter(({ phase }) => phase === 'waiting').map(({ job }) => job));
  }

  /** Routes waiting jobs again after the rules or slots change. */
  placeAnew(): void {
    this.claims.recheck();
    this.enqueuer.rerouteAll();
  }
}
