/**
 * The jobs of this node: accepts them, takes them over from other homes, ends them. A job is accepted when its entries
 * and its note are fsynced in one batch; from then on it ends with exactly one visible outcome, whatever crashes.
 */

import { rm } from 'node:fs/promises';
import { join, resolve } from 'node:path';
import { draftOf } from '../../protocol/account/entries.js';
import type { Draft } from '../../protocol/account/entry.js';
import type { AccountView, JobRecord } from '../../protocol/account/records.js';
import type { BlobStore } from '../../protocol/blobs/blob.js';
import type { AccountLog, LeaseSource } from '../../protocol/log/account-log.js';
import type { Clock } from '../../protocol/runtime/clock.js';
import { Background, type Part } from '../../protocol/runtime/lifecycle.js';
import type { Logger } from '../../protocol/runtime/logging/logger.js';
import { deleteRows } from '../../protocol/runtime/store/delete-rows.js';
import type { Store } from '../../protocol/runtime/store/store.js';
import type { LocalJobState } from '../data/datasets/job-state.js';
import type { Capabilities } from '../toolbox/capabilities.js';
import type { DataTables } from '../toolbox/data-tables/data-tables.js';
import type { Toolbox } from '../toolbox/tool.js';
import type { OperatorDeps } from './collection-ops/operator.js';
import type { DataManagers } from './data-managers/data-managers.js';
import { Recovery } from './dispatch/recovery.js';
import type { RouterDeps } from './dispatch/router.js';
import type { Programs } from './dispatch/run-place.js';
import { type JobChange, Keeper, type KeeperDeps, type KeeperOptions } from './dispatch/tracker.js';
import { jobErrors } from './errors.js';
import { partOfLog } from './handler/run-log.js';
import { AcrossHomes } from './handover/across-homes.js';
import { GiveUps } from './handover/give-ups.js';
import { type HomeLine, Outbox } from './handover/outbox.js';
import { ResultConflicts } from './handover/result-conflicts.js';
import type { JobIsolation } from './isolation/job-isolation.js';
import type {
  FetchSubmission,
  ImplicitCollection,
  JobService,
  Prospect,
  Submission,
  SubmitOptions,
  SubmittedJob,
  TextRange,
} from './job.js';
import { withRequests } from './job-log.js';
import { giveBackWaiting, type JobSide } from './lending/job-side.js';
import { type JobManagerOptions, keeperOptionsOf, linksOf } from './manager-options.js';
import { JOB_NAMESPACES } from './namespaces.js';
import { withoutRun } from './outputs/outcome.js';
import { JobQueue } from './queue/queue.js';
import type { Route } from './routing/routing.js';
import { type Bounds, type Executor, runPaths } from './run-spec.js';
import { Spool, uploadedPaths } from './submit/spool.js';
import { Submitter } from './submit/submitter.js';
import type { Phase, TrackedJob } from './tracked.js';

export interface JobManagerDeps extends Omit<RouterDeps, 'executor'>, Pick<OperatorDeps, 'datatypes'> {
  log: AccountLog;
  store: Store;
  leases: LeaseSource;
  blobs: Pick<BlobStore, 'has' | 'adopt' | 'path' | 'read' | 'put' | 'onAdded' | 'keep' | 'room' | 'verify'>;
  toolbox: Pick<Toolbox, 'tool' | 'outputPlan' | 'prepare' | 'evaluate' | 'ofUser' | 'conversions'> &
    Partial<Pick<Toolbox, 'expand'>>;
  tables: Pick<DataTables, 'table'>;
  /** What decides where tools run, and refuses those whose programs are not here. */
  programs?: Programs;
  /** Without it, reference data is not identified, and a job whose tool is missing fails. */
  capabilities?: Capabilities | undefined;
  isolation?: JobIsolation;
  dataManagers?: DataManagers | undefined;
  /** How long an interactive tool may run. */
  interactiveWalltimeMs?: number;
  executor: Executor;
  home: HomeLine;
  /** Throws for an account that may not keep more: whatever is begun for it would. */
  requireRoom?: (account: string) => Promise<void>;
  /** Brings a blob of the account to this node; rejects when no holder can be reached now. `from` is known to have it. */
  bringBlob: (account: string, blob: string, signal: AbortSignal, from?: string, size?: number) => Promise<void>;
  /** The room on the disk that a folder is on; a test may fill it. */
  freeBytes?: (folder: string) => Promise<number>;
  /** What people call this node. */
  nodeName?: () => string;
  clock: Clock;
  logger: Logger;
  ids: { next(): string };
  /** Id of a thing made by a job, from the job's id and the thing's name. */
  derivedId: (parent: string, name: string) => string;
}

export { JOB_DEFAULTS, type JobManagerOptions } from './manager-options.js';

export type JobRules = Required<Pick<JobManagerDeps, 'routing' | 'interactiveWalltimeMs'>>;

export interface RunningJob {
  account: string;
  job: string;
  attempt: number;
  phase: Phase;
  isUpload: boolean;
}

export class JobManager implements JobService, Part {
  /** What follows when accounts change their home. */
  readonly across: AcrossHomes;
  /** What recovery works on; and lending, when the node is in a network and has it switched on. */
  readonly jobSide: JobSide;
  private readonly deps: JobManagerDeps;
  private readonly queue: JobQueue<TrackedJob>;
  private readonly outbox: Outbox;
  private readonly giveUps: GiveUps;
  private readonly keeper: Keeper;
  private readonly keeperDeps: KeeperDeps;
  private readonly keeperOptions: KeeperOptions;
  private readonly spool: Spool;
  private readonly submitter: Submitter;
  private readonly background: Background;
  private readonly jobsFolder: string;

  constructor(
    given: JobManagerDeps,
    private readonly options: JobManagerOptions,
  ) {
    const deps = { ...given, logger: withRequests(given.logger, (job) => this.keeper.get(job)?.note.request) };
    this.deps = deps;
    const { log, store, leases, blobs, clock, logger, home } = deps;
    const { retryMs, retryMaxMs } = options;
    this.jobsFolder = join(resolve(options.dataFolder), 'jobs');
    this.spool = new Spool(join(this.jobsFolder, 'spool'));
    this.background = new Background({ log: logger });
    this.queue = new JobQueue({ store }, options);
    // The account may have come here meanwhile, and then the job is this node's own.
    const onLoanEnded = (account: string) => {
      if (leases.current(account) !== undefined) this.takeUp(account);
    };
    this.outbox = new Outbox({ log, leases, store, blobs, clock, logger, home, onLoanEnded }, { retryMs, retryMaxMs });
    this.giveUps = new GiveUps({ home, clock, logger }, { retryMs, retryMaxMs });
    const tellGaveUp = (account: string, job: string, reason: string) => this.giveUps.tell(account, job, reason);
    this.keeperDeps = {
      ...deps,
      queue: this.queue,
      outbox: this.outbox,
      background: this.background,
      links: linksOf(options),
      onGaveUp: tellGaveUp,
      onLoanEnded,
    };
    this.keeperOptions = keeperOptionsOf(options, this.jobsFolder);
    this.keeper = new Keeper(this.keeperDeps, this.keeperOptions);
    const { queue, outbox, keeper } = this;
    this.submitter = new Submitter({ ...deps, queue, keeper, spool: this.spool }, options.peerId);
    const conflicts = new ResultConflicts({ ...deps, background: this.background });
    this.background.signal.addEventListener('abort', conflicts.listen());
    this.across = new AcrossHomes({ ...deps, conflicts, queue, outbox, keeper, tellGaveUp });
    this.jobSide = {
      ...deps,
      queue,
      keeper,
      across: this.across,
      background: this.background,
      self: options.peerId,
    };
  }

  /** Takes up every job that an earlier start accepted and did not end, with its run where that is still there. */
  start(): Promise<void> {
    const { jobSide, across, outbox, spool, jobsFolder } = this;
    const deps = { ...jobSide, across, outbox, spool, executor: this.deps.executor };
    return new Recovery(deps, { dataFolder: this.options.dataFolder, jobsFolder }).run();
  }

  /** Which accounts are at home here has been asked: jobs start from now on. */
  open(): void {
    this.keeper.dispatcher.intake.open();
    this.keeper.wakeOperations();
  }

  /** The options or the rules have changed. Jobs that wait are placed anew; runs keep what they were given. */
  reconfigure(rules: JobRules): void {
    Object.assign(this.keeperDeps, rules, { links: linksOf(this.options) });
    Object.assign(this.keeperOptions, keeperOptionsOf(this.options, this.jobsFolder));
    this.keeper.placeAnew();
  }

  /** Tools run on. Uploads, and tools that the machine takes with it, start again, which does not count against them. */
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
        'the jobs that still ran could not be noted; they start again all the same',
      );
    });
    await this.settled(this.options.stopMs);
    await this.outbox.stop();
    await this.giveUps.stop();
    await this.background.stop();
  }

  submit(
    account: string,
    submissions: Submission[],
    implicit?: ImplicitCollection[],
    options?: SubmitOptions,
  ): Promise<SubmittedJob[]> {
    return this.submitter.submit(account, submissions, implicit, options);
  }

  submitFetch(account: string, fetch: FetchSubmission): Promise<SubmittedJob> {
    return this.submitter.submitFetch(account, fetch);
  }

  /** A running job is killed with all its processes; its outcome follows. Ended ones stay as they are. */
  async cancel(account: string, job: string, reason?: string): Promise<void> {
    const { dispatcher } = this.keeper;
    let ended: TrackedJob | undefined;
    try {
      await this.deps.log.append(account, (view) => {
        const record = view.get('job', job);
        if (record === undefined) throw jobErrors('not-found', { job });
        const item = this.keeper.get(job);
        if (record.outcome || record.cancelled || item?.phase === 'ending') return [];
        const drafts: Draft[] = [
          { type: 'job.cancelled', payload: { id: job, ...(reason ? { reason } : {}) } },
          ...Object.values(record.outputs).map((id) => ({ type: 'dataset.updated', payload: { id, deleted: true } })),
        ];
        // Once this entry is there, the keeper has its run killed.
        if (dispatcher.holds(job)) return drafts;
        // A stand-in ends only its own jobs: this one may have ended at the home already.
        if (item === undefined && this.deps.leases.current(account)?.standIn !== undefined) return drafts;
        // Out of the queue before the write, so that it cannot start in between.
        this.queue.remove(job);
        ended = item;
        const outcome = this.deletedOutcome(view, record, item, reason);
        drafts.push(draftOf('job.outcome', outcome));
        return { drafts, also: [this.queue.forget(job)] };
      });
    } catch (error) {
      this.keeper.wake([job]);
      throw error;
    }
    if (ended === undefined) return;
    this.keeper.forget(ended);
    for (const path of uploadedPaths(ended.note.fetch)) await rm(path, { force: true });
  }

  /** Jobs without an end have come into an account that is at home here. */
  takeUp(account: string): void {
    this.background.run('taking up jobs', () => this.across.adopt(account));
  }

  /** Looks again at what a paused job waits for. */
  async resume(account: string, job: string): Promise<void> {
    const item = this.keeper.get(job);
    if (item?.account === account) this.keeper.consider(item, await this.deps.log.view(account));
  }

  local(job: string): LocalJobState | undefined {
    return this.keeper.local(job);
  }

  counts(): { queued: number; running: number; slots: number } {
    return this.keeper.counts();
  }

  /** What metrics are read from. */
  get watched(): { keeper: Pick<Keeper, 'get' | 'all' | 'onChange'>; executor: Pick<Executor, 'slots' | 'figures'> } {
    return { keeper: this.keeper, executor: this.deps.executor };
  }

  prospect(job: string): Prospect | undefined {
    const item = this.keeper.get(job);
    return item && this.keeper.prospects.of(item);
  }

  /** Why a job without an end went to another node, or did not. */
  lendingOf(job: string): string[] {
    const item = this.keeper.get(job);
    const isLacking = item !== undefined && this.keeper.needs.waiting.has(item);
    return (
      item?.lending ?? (isLacking ? ['No other node was asked. That needs jobs.offload here and jobs.lend there.'] : [])
    );
  }

  routeOf(view: AccountView, job: JobRecord): Route {
    return this.keeper.dispatcher.router.route(view, job, this.keeper.get(job.id)?.note);
  }

  async liveLog(job: string, log: 'stdout' | 'stderr', range: TextRange): Promise<string | undefined> {
    const folder = this.runFolder(job);
    return folder && partOfLog(runPaths(folder)[log], range);
  }

  /** Undefined unless this node has a run of the job. */
  runFolder(job: string): string | undefined {
    const item = this.keeper.get(job);
    return item && this.keeper.dispatcher.holds(job) ? join(this.jobsFolder, `${job}-${item.attempt}`) : undefined;
  }

  /** What holds runs on this machine to their limits. */
  get bounds(): Bounds['by'] {
    return this.deps.executor.bounds?.() ?? 'none';
  }

  get isolationProblem(): JobIsolation['problem'] {
    return this.deps.isolation?.problem;
  }

  lock(active: boolean): void {
    this.keeper.dispatcher.intake.lock(active);
  }

  get isLocked(): boolean {
    return this.keeper.dispatcher.intake.isLocked;
  }

  onChange(listener: (change: JobChange) => void): () => void {
    return this.keeper.onChange(listener);
  }

  onForgotten(listener: (gone: { account: string; job: string }) => void): () => void {
    return this.keeper.forgotten.add(listener);
  }

  /** A drain begins: nothing is given to handlers any more, with `keepUploads` but uploads, whose bytes are only here. */
  stopTaking(options: { keepUploads?: boolean } = {}): void {
    this.keeper.dispatcher.intake.stop(options);
    giveBackWaiting(this.jobSide, 'that node is leaving');
  }

  /** The drain was called off. */
  resumeTaking(): void {
    this.keeper.dispatcher.intake.resume();
    this.keeper.wakeOperations();
  }

  /** Kills a run without an outcome: another node was told to start it again. */
  async abandon(job: string): Promise<void> {
    const { keeper, queue } = this;
    const item = keeper.get(job);
    if (item === undefined) return this.outbox.dropLoan(job);
    if (!keeper.dispatcher.holds(job) || item.phase === 'ending') return;
    await this.deps.store.commit([queue.forget(job)]);
    keeper.dispatcher.abandon(item);
  }

  /** Ends an erased account's jobs without an outcome. `onOutputs` gets the files of outcomes that reached no log. */
  async erase(
    account: string,
    onOutputs: (blobs: Iterable<string>) => Promise<void>,
    signal: AbortSignal,
  ): Promise<void> {
    const { keeper, queue } = this;
    const { dispatcher } = keeper;
    for (const item of keeper.of(account)) if (dispatcher.holds(item.job)) dispatcher.overtake(item);
    const waiting = keeper.of(account).filter(({ job }) => !dispatcher.holds(job));
    for (const item of waiting) {
      queue.remove(item.job);
      keeper.forget(item);
    }
    for (const path of waiting.flatMap(({ note }) => uploadedPaths(note.fetch))) await rm(path, { force: true });
    await dispatcher.until(() => !dispatcher.running().some((item) => item.account === account), signal);
    await deleteRows(this.deps.store, JOB_NAMESPACES.queue, {}, (_job, note) => JSON.parse(note).account === account);
    await this.outbox.erase(account, onOutputs);
  }

  /** A run in a lent slot counts until its home has the outcome, and can be abandoned until then. */
  running(): RunningJob[] {
    const ended = this.outbox.ofLoans().filter(({ job }) => !this.keeper.dispatcher.holds(job));
    const held = this.keeper.dispatcher.running().map(({ account, job, attempt, phase, note }) => ({
      account,
      job,
      attempt,
      phase,
      isUpload: note.fetch !== undefined,
    }));
    return [...held, ...ended.map((one): RunningJob => ({ ...one, phase: 'ending', isUpload: false }))];
  }

  /** When the oldest run began that still reads its inputs, or whose outputs no log names yet. Undefined: there is none. */
  busySince(): number | undefined {
    const starts = this.keeper.dispatcher.running().map(({ takenAt }) => takenAt ?? 0);
    for (const { note } of this.keeper.loans) starts.push(note.loan?.acceptedAt ?? 0);
    for (const start of this.outbox.startsOfRuns()) starts.push(start);
    return starts.length === 0 ? undefined : starts.reduce((oldest, start) => Math.min(oldest, start));
  }

  /** Accepted uploads without an outcome, waiting and running. */
  get uploadsLeft(): number {
    return this.keeper.uploads;
  }

  /** Outcomes that no home has acknowledged yet. */
  get undelivered(): number {
    return this.outbox.size - this.outbox.ofLoans().length;
  }

  /** Resolves when nothing runs here; `jobs/still-running` when the signal aborts first. */
  async idle(signal: AbortSignal): Promise<void> {
    const { dispatcher } = this.keeper;
    await dispatcher
      .until(() => dispatcher.running().length === 0, signal)
      .catch((cause: unknown) => {
        throw jobErrors('still-running', { running: dispatcher.running().length }, { cause });
      });
  }

  private deletedOutcome(view: AccountView, job: JobRecord, item: TrackedJob | undefined, reason: string | undefined) {
    // A good result of a former home must outrank this outcome: see ranked-outcome.ts.
    const epoch = 0;
    const attempt = Math.max(1, item?.attempt ?? 0, ...Object.keys(job.attempts).map(Number));
    const base = { id: job.id, epoch, attempt, executor: this.options.peerId, endedAt: this.deps.clock.now() };
    const when = item?.lender === undefined ? 'before it started' : `while it ran at ${item.lender}`;
    return withoutRun(view, job, base, 'deleted', reason ?? `The job was cancelled ${when}.`);
  }

  /** Waits until no outcome is being recorded, not longer than `ms`. */
  private async settled(ms: number): Promise<void> {
    const { dispatcher } = this.keeper;
    const patience = new AbortController();
    const cancel = this.deps.clock.after(ms, () => patience.abort());
    const isSettled = () => !dispatcher.running().some(({ phase }) => phase === 'ending');
    await dispatcher.until(isSettled, patience.signal).catch(() => {});
    cancel();
  }
}
