/**
 * From the queue to a handler to the outcome. Woken by whoever pushes a job or frees a slot; it never looks by itself.
 *
 * A job's run is decided by the log as it is at that moment: inputs, parameters, cancellation. The start is in the log
 * (`job.started`, fsynced under this home's lease) before any process is: a home that takes over meanwhile either finds
 * it, and leaves the run to this node, or has refused it, and nothing runs here. A crash in between costs one attempt.
 */
import { join } from 'node:path';
import type { JobOutcome } from '../../protocol/account/entries.js';
import type { AccountView } from '../../protocol/account/records.js';
import type { BlobStore } from '../../protocol/blobs/blob.js';
import type { AccountLog, LeaseSource } from '../../protocol/log/account-log.js';
import { type Clock, sleep } from '../../protocol/runtime/clock.js';
import { describeError, isDomainError } from '../../protocol/runtime/errors.js';
import type { Background } from '../../protocol/runtime/lifecycle.js';
import type { Logger } from '../../protocol/runtime/logger.js';
import type { Store } from '../../protocol/runtime/store.js';
import { pauseAfter } from '../../protocol/runtime/waiting/backoff.js';
import type { LinkedFiles } from '../remote/linked-files.js';
import type { DataTables } from '../toolbox/data-tables/data-tables.js';
import type { Toolbox } from '../toolbox/tool.js';
import { RunTimes } from './estimate.js';
import { HeldJobs } from './held-jobs.js';
import { Intake } from './intake.js';
import { viewOfLoan } from './lending/loan.js';
import { NO_ROOM, next, type StartRecord, type Step } from './next.js';
import type { Outbox } from './outbox.js';
import type { EndWithout } from './outcome.js';
import { isLacking, prepareRun } from './prepared-run.js';
import type { JobQueue } from './queue.js';
import { freeBytesAt, isNoRoom, RoomClaims } from './room.js';
import { Router, type RouterDeps } from './router.js';
import type { Resubmission } from './routing/routing.js';
import { type Ran, type ReadyRun, RunEnd } from './run-end.js';
import { logsIn } from './run-log.js';
import type { Programs } from './run-place.js';
import type { Executor, RunEvents, RunLimits, RunResult } from './run-spec.js';
import type { KeptRun } from './run-state.js';
import { Slots } from './slots.js';
import { takingOnce } from './taking.js';
import { type TrackedJob, UNWANTED, type Unwanted } from './tracked.js';

export { crashedTooOften } from './tracked.js';

export interface DispatcherDeps extends Omit<RouterDeps, 'executor'> {
  queue: JobQueue<TrackedJob>;
  executor: Executor;
  log: AccountLog;
  leases: LeaseSource;
  toolbox: Pick<Toolbox, 'tool' | 'outputPlan' | 'prepare' | 'evaluate' | 'ofUser' | 'conversions'>;
  tables: Pick<DataTables, 'table'>;
  /** What decides where tools run; absent where none needs anything. */
  programs?: Programs;
  interactiveWalltimeMs?: number;
  blobs: Pick<BlobStore, 'adopt' | 'has' | 'path' | 'put'>;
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

export interface DispatcherOptions {
  /** Absolute. Each attempt has a folder in it. */
  jobsFolder: string;
  /** PeerId of this node. */
  executor: string;
  cores: number;
  memoryMb: number;
  limits: RunLimits;
  /** Jobs that batch systems have of this node at a time. */
  batchSlots?: number | undefined;
  /** Nothing starts before `open`. */
  startsClosed: boolean;
  /** Pause before a start that could not be recorded is tried again; doubles up to the second. */
  retryMs: number;
  retryMaxMs: number;
}

/** What the dispatcher tells its owner. */
export interface DispatcherEvents {
  /** Phase or reason changed. `isHindered`: its user is to be told the reason. */
  moved(item: TrackedJob, phase: TrackedJob['phase'], reason: string, isHindered?: boolean): void;
  /** May it run at this moment? */
  mayRun(item: TrackedJob, view: AccountView): boolean;
  /** It may not: the owner puts it where it belongs. */
  refused(item: TrackedJob, view: AccountView, why?: string): void;
  /** Its outcome is durable, or it needs none. */
  ended(item: TrackedJob): void;
  /** It will not be run to its end here, and its account is at home elsewhere. Followed by `ended`. */
  gaveUp(item: TrackedJob, reason: string): void;
}

export const BATCH_SLOTS = 200;
/** Somebody may cancel it meanwhile. */
const ROOM_PAUSE_DOUBLED_MAX = 3;
/** The pause between tries has long reached its longest then. */
const START_FAILURES_COUNTED_MAX = 30;

export class Dispatcher {
  readonly intake: Intake;
  readonly router: Router;
  /** Estimates rest on the runs that this machine has seen since the node started. */
  readonly runTimes = new RunTimes();
  private readonly slots: Slots;
  private readonly held = new HeldJobs((item) => this.slots.release(item));
  private readonly runEnd: RunEnd;
  private readonly room: RoomClaims;
  private stopped = false;

  constructor(
    private readonly deps: DispatcherDeps,
    private readonly options: DispatcherOptions,
    private readonly events: DispatcherEvents,
  ) {
    this.intake = new Intake(options.startsClosed, () => this.pump());
    this.router = new Router(deps, options);
    this.slots = new Slots(deps, { batchSlots: options.batchSlots ?? BATCH_SLOTS });
    this.runEnd = new RunEnd(deps, options);
    this.room = new RoomClaims(
      () => (deps.freeBytes ?? freeBytesAt)(options.jobsFolder),
      (job) => this.held.has(job) || deps.queue.has(job),
    );
    deps.executor.onFree(() => this.pump());
  }

  /** Gives jobs to handlers while there are both. */
  pump(): void {
    while (!this.stopped) {
      const item = this.slots.take(this.intake.takes);
      if (item === undefined) return;
      this.held.add(item);
      item.takenAt = this.deps.clock.now();
      this.deps.background.run('starting a job', () => this.begin(item));
    }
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
    this.deps.executor.follow?.(spec, this.eventsOf(item, { spec, commandLine, inputBlobs, epoch }));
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
  async endWithout(item: TrackedJob, end: EndWithout, message: string, ran?: Ran): Promise<void> {
    this.held.add(item);
    this.events.moved(item, 'ending', message);
    if (item.note.loan !== undefined) return this.giveUp(item, message);
    await this.runEnd.recordWithout(item, end, message, ran);
    this.letGo(item);
  }

  private async begin(item: TrackedJob): Promise<void> {
    let isPreparing = true;
    // Once: it may have been taken again by the time this ends.
    const prepared = () => {
      if (isPreparing) this.slots.prepared(item);
      isPreparing = false;
    };
    try {
      const view = viewOfLoan(item.note) ?? (await this.deps.log.view(item.account));
      const job = view.get('job', item.job);
      if (this.stopped) return;
      const first = next(item, { is: 'taken', isKnown: job !== undefined, mayRun: this.events.mayRun(item, view) });
      if (first.do !== 'prepare' || job === undefined) {
        prepared();
        await this.leave(item, first);
        return;
      }
      item.attempt = item.note.loan?.attempt ?? item.attempt + 1;
      let ready: ReadyRun;
      try {
        const run = { attempt: item.attempt, folder: this.runEnd.folderOf(item), ...this.router.provision(item) };
        const sharedHome = join(this.options.jobsFolder, 'home');
        const asked = { job, view, fetch: item.note.fetch, run, sharedHome, destination: item.destination };
        ready = { ...(await prepareRun(this.deps, asked)), epoch: this.runEnd.epochOf(item) };
      } catch (error) {
        prepared();
        if (isNoRoom(error)) await this.leave(item, next(item, { is: 'noted', start: 'failed' }));
        else await this.endWithout(item, isLacking(error) ? 'unable' : 'error', describeError(error));
        return;
      }
      if (this.stopped) return;
      this.events.moved(item, 'starting', 'its start is recorded');
      const start = await this.recordStart(item, ready);
      prepared();
      if (this.stopped) return;
      const step = next(item, { is: 'noted', start });
      if (step.do === 'give') this.give(item, ready, step.why);
      else await this.leave(item, step);
    } finally {
      prepared();
      this.pump();
    }
  }

  private give(item: TrackedJob, ready: ReadyRun, why: string): void {
    const { commandLine, inputBlobs, epoch } = ready;
    const spec = {
      ...ready.spec,
      facts: { commandLine, inputBlobs, epoch, environment: item.destination?.environment },
    };
    this.events.moved(item, 'starting', why);
    if (this.deps.executor.run(spec, this.eventsOf(item, { ...ready, spec }))) return;
    if (item.note.loan !== undefined) {
      this.deps.background.run('giving a job back', () => this.giveUp(item, 'the slot was gone'));
      return;
    }
    // The slot was gone: the attempt is in the log, and its number is not used again.
    this.deps.background.run('taking up a job that no handler took', async () => {
      await this.forgive(item);
      await this.again(item, '');
    });
  }

  private eventsOf(item: TrackedJob, ready: ReadyRun): RunEvents {
    const { spec } = ready;
    const isCurrent = () => !this.stopped && item.attempt === spec.attempt && this.held.holds(item);
    return {
      queued: (why) => {
        if (isCurrent()) this.events.moved(item, 'starting', why);
      },
      started: () => {
        if (isCurrent()) this.events.moved(item, 'running', 'running');
      },
      waiting: () => {
        if (isCurrent()) this.events.moved(item, 'running', NO_ROOM, true);
      },
      progress: (text) => {
        if (isCurrent()) this.events.moved(item, 'running', text, true);
      },
      finished: (result) => {
        if (!isCurrent()) return;
        this.events.moved(item, 'ending', 'its outputs are taken in');
        this.deps.background.run('ending a job', () => this.finish(item, ready, result));
      },
      lost: (reason) => {
        if (isCurrent()) this.deps.background.run('taking up a lost job', () => this.lost(item, ready, reason));
      },
    };
  }

  /** An attempt that is in the log and was no crash. What cannot be written now is in the next such note. */
  private async forgive(item: TrackedJob): Promise<void> {
    item.note = { ...item.note, forgiven: item.note.forgiven + 1 };
    await this.deps.store.commit([this.deps.queue.record(item.note)]).catch((error: unknown) => {
      this.deps.logger.info({ job: item.job, reason: describeError(error) }, 'an attempt could not be forgiven yet');
    });
  }

  /** An upload of an account that is elsewhere starts without a record: the home knows that its bytes are here. */
  private async recordStart(item: TrackedJob, { spec }: ReadyRun): Promise<StartRecord> {
    if (item.note.fetch !== undefined && this.deps.leases.current(item.account) === undefined) return 'recorded';
    // Its home has recorded the start.
    if (item.note.loan !== undefined) return 'recorded';
    const startedAt = this.deps.clock.now();
    const payload = { id: item.job, attempt: spec.attempt, executor: this.options.executor, startedAt };
    try {
      const { entries } = await this.deps.log.append(item.account, (view) =>
        this.events.mayRun(item, view) ? [{ type: 'job.started', payload }] : [],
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

  /** Does a step that leads off the way to an outcome of its run. */
  private async leave(item: TrackedJob, step: Step, ran?: Ran): Promise<void> {
    if (step.do === 'give up') await this.giveUp(item, step.why);
    else if (step.do === 'end') await this.endWithout(item, step.as, step.why, ran);
    else if (step.do === 'again') await this.again(item, step.why);
    else if (step.do === 'put back') await this.putBack(item, step.why, step.pause ? async () => true : undefined);
    else this.letGo(item);
  }

  /** It goes where it belongs now; with `mayTry` after a pause, and when that agrees: a sealed account may leave, or go on here. */
  private async putBack(item: TrackedJob, reason: string, mayTry?: () => Promise<boolean>): Promise<void> {
    this.events.moved(item, 'queued', reason, reason.startsWith(NO_ROOM));
    this.held.release(item);
    // A limit that it counted against has room again.
    if (mayTry !== undefined) this.pump();
    if (mayTry !== undefined) {
      const failures = item.startFailures;
      item.startFailures = Math.min(failures + 1, START_FAILURES_COUNTED_MAX);
      do await this.pause(failures);
      while (!this.stopped && !(await mayTry()));
    }
    if (this.stopped) return;
    const view = await this.deps.log.view(item.account);
    if (this.stopped || this.held.has(item.job)) return;
    // Whether a write that failed is there after all is known only now.
    const inLog = Object.keys(view.get('job', item.job)?.attempts ?? {}).map(Number);
    item.attempt = Math.max(0, item.attempt - 1, ...inLog);
    this.events.refused(item, view);
  }

  private async finish(item: TrackedJob, ready: ReadyRun, result: RunResult): Promise<void> {
    const blobs = takingOnce(this.deps.blobs, ready.spec);
    const again = await this.resubmission(item, result);
    if (result.state === 'ok' && item.lane !== 'batch')
      this.runTimes.record(item.tool, result.endedAt - result.startedAt);
    let outcome: JobOutcome | undefined;
    for (let tries = 0; outcome === undefined; tries++) {
      const step = next(item, { is: 'finished', result, resubmit: again?.reason });
      if (step.do === 'wait for room') return this.waitForRoom(item, result);
      if (step.do === 'resubmit' && again !== undefined) return this.resubmit(item, again);
      if (step.do !== 'take in') return this.leave(item, step, { ready, result, blobs });
      try {
        outcome = await this.runEnd.outcomeOf(item, ready, result, blobs);
      } catch (error) {
        if (!isNoRoom(error)) {
          await this.endWithout(item, 'error', `The outputs could not be saved: ${describeError(error)}`, {
            ready,
            result,
            blobs,
          });
          return;
        }
        this.events.moved(item, 'ending', NO_ROOM, true);
        await this.pause(Math.min(tries, ROOM_PAUSE_DOUBLED_MAX));
        // The next start goes on with it.
        if (this.stopped) return;
      }
    }
    await this.runEnd.record(item, outcome);
    this.letGo(item);
  }

  /** Only its account's home can start it again. */
  private async resubmission(item: TrackedJob, result: RunResult): Promise<Resubmission | undefined> {
    if (result.failure === undefined || this.deps.leases.current(item.account) === undefined) return undefined;
    return this.router.resubmission(await this.deps.log.view(item.account), item, result);
  }

  private async resubmit(item: TrackedJob, { resubmitted, reason, delayMs }: Resubmission): Promise<void> {
    this.deps.logger.info({ job: item.job, attempt: item.attempt, reason }, 'a job is resubmitted');
    // In this order a crash runs it again as it was, and does not count the same failure twice.
    await this.runEnd.discard(item);
    item.note = { ...item.note, resubmitted };
    await this.forgive(item);
    await this.again(item, reason, delayMs);
  }

  /** Its run failed for want of room alone, and nothing of it stays. It starts again when there is what it needs. */
  private async waitForRoom(item: TrackedJob, result: RunResult): Promise<void> {
    const { neededBytes = 0 } = result;
    await this.forgive(item);
    await this.runEnd.discard(item);
    const isMoreRoom = await this.room.lackedBy(item, neededBytes);
    const isOver = async () => {
      const job = (await this.deps.log.view(item.account)).get('job', item.job);
      return job === undefined || job.cancelled || job.outcome !== undefined;
    };
    const mayTry = async () => (await isOver()) || isMoreRoom();
    const needed = neededBytes > 0 ? ` (${Math.ceil(neededBytes / 1e6)} MB have to be free)` : '';
    // Somebody may have cancelled it meanwhile.
    const step = next(item, { is: 'finished', result });
    if (step.do === 'wait for room') await this.putBack(item, `${step.why}${needed}`, mayTry);
    else await this.leave(item, step);
  }

  /** Twice as long after each failure. */
  private pause(failures: number): Promise<void> {
    const { retryMs, retryMaxMs } = this.options;
    const ms = pauseAfter(failures, { firstMs: retryMs, mostMs: retryMaxMs });
    return sleep(this.deps.clock, ms, this.deps.background.signal).catch(() => {});
  }

  private async lost(item: TrackedJob, ready: ReadyRun, reason: string): Promise<void> {
    const { leases, logger, blobs, clock } = this.deps;
    const result = { ...(await logsIn(ready.spec.folder)), exitCode: null, startedAt: item.takenAt ?? clock.now() };
    item.crashes += 1;
    logger.warn({ job: item.job, attempt: item.attempt, reason }, 'a run was lost');
    const step = next(item, { is: 'lost', reason, isHome: leases.current(item.account) !== undefined });
    await this.leave(item, step, { ready, result, blobs });
  }

  /** Its note goes with it; the account's home runs it again. */
  private async giveUp(item: TrackedJob, reason: string): Promise<void> {
    await this.deps.store.commit([this.deps.queue.forget(item.job)]).catch((error: unknown) => {
      this.deps.logger.warn({ job: item.job, err: error }, 'the note of a job that was given up could not be removed');
    });
    await this.runEnd.clean(item);
    if (item.unwanted !== 'overtaken') this.events.gaveUp(item, reason);
    this.letGo(item);
  }

  /** It is routed anew: the rules, and the machine's slots, may be others than when its run began. */
  private async again(item: TrackedJob, reason: string, delayMs = 0): Promise<void> {
    const { clock, background, log } = this.deps;
    await this.runEnd.discard(item);
    if (item.unwanted !== undefined) return this.leave(item, next(item, { is: 'noted', start: 'refused' }));
    this.events.moved(item, 'queued', reason);
    this.held.release(item);
    if (delayMs > 0) {
      this.pump();
      await sleep(clock, delayMs, background.signal);
    }
    const view = await log.view(item.account);
    if (!this.stopped) this.events.refused(item, view, reason);
    this.pump();
  }

  private letGo(item: TrackedJob): void {
    this.events.ended(item);
    this.held.release(item);
    this.pump();
  }
}
