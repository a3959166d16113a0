/**
 * From the queue to a handler; after-run.ts goes on from there. Woken by whoever pushes a job or frees a slot; it never
 * looks by itself.
 *
 * A job's run is decided by the log as it is at that moment: inputs, parameters, cancellation. The start is in the log
 * (`job.started`, fsynced under this home's lease) before any process is: a home that takes over meanwhile either finds
 * it, and leaves the run to this node, or has refused it, and nothing runs here. A crash in between costs one attempt.
 * That entry may be in the batch that accepts the job (early-start.ts).
 */

import { join } from 'node:path';
import type { Draft } from '../../../protocol/account/entry.js';
import type { AccountView } from '../../../protocol/account/records.js';
import type { BlobStore } from '../../../protocol/blobs/blob.js';
import type { AccountLog, LeaseSource } from '../../../protocol/log/account-log.js';
import type { Clock } from '../../../protocol/runtime/clock.js';
import { describeError, isDomainError } from '../../../protocol/runtime/errors.js';
import type { Background } from '../../../protocol/runtime/lifecycle.js';
import type { Logger } from '../../../protocol/runtime/logging/logger.js';
import type { Store } from '../../../protocol/runtime/store/store.js';
import type { LinkedFiles } from '../../data/file-sources/linked-files.js';
import type { Capabilities } from '../../toolbox/capabilities.js';
import type { DataTables } from '../../toolbox/data-tables/data-tables.js';
import type { Toolbox } from '../../toolbox/tool.js';
import type { DataManagers } from '../data-managers/data-managers.js';
import type { KeptRun } from '../handler/run-state.js';
import type { Outbox } from '../handover/outbox.js';
import type { JobIsolation } from '../isolation/job-isolation.js';
import { viewOfLoan } from '../lending/loan.js';
import type { EndWithout } from '../outputs/outcome.js';
import { type Ran, type ReadyRun, RunEnd } from '../outputs/run-end.js';
import { RunTimes } from '../queue/estimate.js';
import { Intake } from '../queue/intake.js';
import type { JobQueue } from '../queue/queue.js';
import { Slots } from '../queue/slots.js';
import { isNoRoom } from '../room.js';
import type { Executor, RunLimits } from '../run-spec.js';
import { type TrackedJob, UNWANTED, type Unwanted } from '../tracked.js';
import { AfterRun, type AfterRunOptions, type HeldEvents } from './after-run.js';
import { HeldJobs } from './held-jobs.js';
import { needsStartRecord, next, type StartRecord, type Step } from './next.js';
import { isLacking, prepareRun } from './prepared-run.js';
import { Router, type RouterDeps } from './router.js';
import type { Programs } from './run-place.js';

export interface DispatcherDeps extends Omit<RouterDeps, 'executor'> {
  queue: JobQueue<TrackedJob>;
  executor: Executor;
  log: AccountLog;
  leases: LeaseSource;
  toolbox: Pick<Toolbox, 'tool' | 'outputPlan' | 'prepare' | 'evaluate' | 'ofUser' | 'conversions'>;
  tables: Pick<DataTables, 'table'>;
  /** What decides where tools run; absent where none needs anything. */
  programs?: Programs;
  capabilities?: Capabilities | undefined;
  isolation?: JobIsolation;
  dataManagers?: Pick<DataManagers, 'mayStart' | 'fillTables'> | undefined;
  interactiveWalltimeMs?: number;
  blobs: Pick<BlobStore, 'adopt' | 'has' | 'path' | 'put' | 'wasDamaged'>;
  links: Pick<LinkedFiles, 'path'>;
  /** The room on the disk that a folder is on; a test may fill it. */
  freeBytes?: (folder: string) => Promise<number>;
  outbox: Outbox;
  store: Pick<Store, 'commit'>;
  /** What people call this node. */
  nodeName?: () => string;
  clock: Clock;
  logger: Logger;
  background: Background;
}

export interface DispatcherOptions extends AfterRunOptions {
  /** PeerId of this node. */
  executor: string;
  cores: number;
  memoryMb: number;
  limits: RunLimits;
  /** Jobs that batch systems have of this node at a time. */
  batchSlots?: number | undefined;
  /** Nothing starts before `open`. */
  startsClosed: boolean;
}

/** What the dispatcher tells its owner, and asks it. */
export interface DispatcherEvents extends HeldEvents {
  /** May it run at this moment? */
  mayRun(item: TrackedJob, view: AccountView): boolean;
  verifyInputs?(item: TrackedJob): Promise<boolean>;
}

export const BATCH_SLOTS = 200;
const RECORDING = 'its start is recorded';

export class Dispatcher {
  readonly intake: Intake;
  readonly router: Router;
  /** Estimates rest on the runs that this machine has seen since the node started. */
  readonly runTimes = new RunTimes();
  private readonly slots: Slots;
  private readonly held = new HeldJobs((item) => this.slots.release(item));
  private readonly runEnd: RunEnd;
  private readonly afterRun: AfterRun;
  private stopped = false;

  constructor(
    private readonly deps: DispatcherDeps,
    private readonly options: DispatcherOptions,
    private readonly events: DispatcherEvents,
  ) {
    this.intake = new Intake(options.startsClosed, () => this.pump());
    this.router = new Router(deps, options);
    this.slots = new Slots(deps, {
      get batchSlots() {
        return options.batchSlots ?? BATCH_SLOTS;
      },
    });
    this.runEnd = new RunEnd(deps, options);
    const { held, runEnd, router, runTimes } = this;
    this.afterRun = new AfterRun({ ...deps, held, runEnd, router, runTimes }, options, this, events);
    deps.executor.onFree(() => this.pump());
  }

  /** Gives jobs to handlers while there are both. */
  pump(): void {
    while (!this.stopped) {
      const item = this.slots.take(this.intake.takes);
      if (item === undefined) return;
      this.hold(item);
    }
  }

  /** Whether a slot is free that no job in the queue wants. */
  get isWaitingForWork(): boolean {
    return !this.stopped && this.deps.queue.size === 0 && this.slots.free > 0;
  }

  /**
   * Takes a job that is being accepted, while `isWaitingForWork`. Gives the entry of its start, for the same batch; undefined
   * when it has to wait. `accepted`: whether that batch was synced. If not, the job is to be withdrawn.
   */
  takeEarly(item: TrackedJob, accepted: Promise<boolean>): Draft | undefined {
    this.deps.queue.push(item);
    if (this.slots.take(this.intake.takes) === undefined) {
      this.deps.queue.remove(item.job);
      return undefined;
    }
    this.hold(item, accepted);
    return this.startOf(item, item.attempt + 1);
  }

  withdraw(item: TrackedJob): void {
    this.slots.prepared(item);
    this.held.release(item);
    this.pump();
  }

  /** Takes up a run that an earlier start of the node has left: it is this node's again, whoever is its account's home. */
  follow(item: TrackedJob, { spec, givenAt }: KeptRun): void {
    const { commandLine = '', inputBlobs = {}, epoch = item.note.epoch } = spec.facts ?? {};
    this.held.add(item);
    // The rules may have changed since it was given.
    Object.assign(item, { lane: spec.batch ? 'batch' : 'local', cost: spec.batch ? spec.cores : spec.slots });
    this.slots.occupy(item);
    item.takenAt = givenAt;
    // It was counted as an attempt without an end.
    item.crashes = Math.max(0, item.crashes - 1);
    this.events.moved(item, spec.batch ? 'starting' : 'running', 'found again after a restart of this node');
    this.deps.executor.follow?.(spec, this.afterRun.eventsOf(item, { spec, commandLine, inputBlobs, epoch }));
  }

  /** False while it is neither being prepared nor running nor ending here. */
  holds(job: string): boolean {
    return this.held.has(job);
  }

  running(): TrackedJob[] {
    return this.held.list();
  }

  /** Whether every job may start that is in the queue. */
  get isTaking(): boolean {
    return !this.stopped && this.intake.takes === 'all';
  }

  get isStopped(): boolean {
    return this.stopped;
  }

  /** From here on nothing starts, and nothing that a handler says changes anything. */
  stop(): void {
    this.stopped = true;
  }

  /** Resolves when `isDone`, which is asked each time one job less is held; rejects with the signal's reason before. */
  until(isDone: () => boolean, signal: AbortSignal): Promise<void> {
    return this.held.until(isDone, signal);
  }

  cancel(item: TrackedJob): void {
    this.unwant(item, 'cancelled');
  }

  abandon(item: TrackedJob): void {
    this.unwant(item, 'abandoned');
  }

  /** Another node's outcome is in the log: what runs here is for nothing. */
  overtake(item: TrackedJob): void {
    this.unwant(item, 'overtaken');
  }

  private unwant(item: TrackedJob, why: Unwanted): void {
    if (item.unwanted === undefined || UNWANTED.indexOf(why) > UNWANTED.indexOf(item.unwanted)) item.unwanted = why;
    this.deps.executor.cancel(item.job, item.attempt);
  }

  /** Ends a job that does not run, or runs no more. */
  endWithout(item: TrackedJob, end: EndWithout, message: string, ran?: Ran): Promise<void> {
    return this.afterRun.endWithout(item, end, message, ran);
  }

  private hold(item: TrackedJob, accepted?: Promise<boolean>): void {
    this.held.add(item);
    item.takenAt = this.deps.clock.now();
    this.deps.background.run('starting a job', () => this.begin(item, accepted));
  }

  /** With `accepted`, its start is being written already, and it is prepared meanwhile. */
  private async begin(item: TrackedJob, accepted: Promise<boolean> | undefined): Promise<void> {
    let isPreparing = true;
    // Once: it may have been taken again by the time this ends.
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
        await this.afterRun.leave(item, ready);
        return;
      }
      if (accepted === undefined) this.events.moved(item, 'starting', RECORDING);
      else if (this.held.holds(item)) this.deps.executor.prepare?.(ready.spec);
      if (accepted !== undefined && !(await accepted)) return;
      const start = accepted === undefined ? await this.recordStart(item) : 'recorded';
      prepared();
      if (this.stopped) return;
      const step = next(item, { is: 'noted', start });
      if (step.do === 'give') this.give(item, ready, step.why);
      else await this.afterRun.leave(item, step);
    } finally {
      prepared();
      this.pump();
    }
  }

  /** Its run, or the step that it takes in place of one. Undefined: it is held no more, or the node stops. */
  private async prepare(item: TrackedJob, isEarly: boolean): Promise<ReadyRun | Step | undefined> {
    // The log shows a job that is being accepted only when the step that took it is over.
    if (isEarly) await Promise.resolve();
    const view = viewOfLoan(item.note) ?? (await this.deps.log.view(item.account));
    const job = view.get('job', item.job);
    // The files may have changed while the job was queued. `mayRun` sees the result.
    for (const reference of job?.references ?? []) await this.deps.capabilities?.references.verify(reference);
    if (this.stopped || !this.held.holds(item)) return undefined;
    const first = next(item, { is: 'taken', isKnown: job !== undefined, mayRun: this.events.mayRun(item, view) });
    if (first.do !== 'prepare' || job === undefined) return first;
    item.attempt = first.attempt;
    // A stop of the node forgives the attempts of jobs in this phase.
    if (isEarly) this.events.moved(item, 'starting', RECORDING);
    try {
      const isIntact = (await this.events.verifyInputs?.(item)) !== false;
      // Hashing a large input takes long enough for the job's inputs to change.
      if (!isIntact || !this.events.mayRun(item, view)) return next(item, { is: 'noted', start: 'refused' });
      const run = { attempt: item.attempt, folder: this.runEnd.folderOf(item), ...this.router.provision(item) };
      const sharedHome = join(this.options.jobsFolder, 'home');
      const asked = {
        job,
        view,
        fetch: item.note.fetch,
        run,
        sharedHome,
        destination: item.destination,
        isLoan: item.note.loan !== undefined,
      };
      return { ...(await prepareRun(this.deps, asked)), epoch: this.runEnd.epochOf(item) };
    } catch (error) {
      if (isNoRoom(error)) return next(item, { is: 'noted', start: 'failed' });
      return { do: 'end', as: isLacking(error) ? 'unable' : 'error', why: describeError(error) };
    }
  }

  private give(item: TrackedJob, ready: ReadyRun, why: string): void {
    const { commandLine, inputBlobs, digests, programs, epoch } = ready;
    const spec = {
      ...ready.spec,
      ...(item.note.request === undefined ? {} : { request: item.note.request }),
      facts: { commandLine, inputBlobs, digests, programs, epoch, environment: item.destination?.environment },
    };
    this.events.moved(item, 'starting', why);
    if (!this.deps.executor.run(spec, this.afterRun.eventsOf(item, { ...ready, spec }))) this.afterRun.notTaken(item);
  }

  private startOf({ job }: TrackedJob, attempt: number): Draft {
    const payload = { id: job, attempt, executor: this.options.executor, startedAt: this.deps.clock.now() };
    return { type: 'job.started', payload };
  }

  private async recordStart(item: TrackedJob): Promise<StartRecord> {
    if (!needsStartRecord(item, this.deps.leases.current(item.account) !== undefined)) return 'recorded';
    const start = this.startOf(item, item.attempt);
    try {
      const { entries } = await this.deps.log.append(item.account, (view) =>
        this.events.mayRun(item, view) ? [start] : [],
      );
      return entries.length > 0 ? 'recorded' : 'refused';
    } catch (error) {
      if (isDomainError(error, 'log/not-home')) return 'refused';
      if (!this.stopped) {
        const data = { job: item.job, reason: describeError(error) };
        this.deps.logger.info(data, 'a job was not started: its start could not be recorded');
      }
      return 'failed';
    }
  }

  /** @deprecated Kept for programs written against 0.1.0. Use `intake.open`. */
  open(): void {
    this.intake.open();
  }

  /** @deprecated Kept for programs written against 0.1.0. Use `intake.stop`. */
  stopTaking(options?: { keepUploads?: boolean }): void {
    this.intake.stop(options);
  }

  /** @deprecated Kept for programs written against 0.1.0. Use `intake.resume`. */
  resumeTaking(): void {
    this.intake.resume();
  }
}
