/**
 * What follows a run, and a start that came to nothing: the job's outcome, another attempt, a wait for room, or its return to
 * its account's home. Each way ends with the job being held no more, unless the node stops first. Which way it takes is
 * decided in next.ts.
 */
import type { JobOutcome } from '../../../protocol/account/entries.js';
import { type AccountView, contentOf } from '../../../protocol/account/records.js';
import type { BlobStore } from '../../../protocol/blobs/blob.js';
import type { AccountLog, LeaseSource } from '../../../protocol/log/account-log.js';
import { type Clock, sleep } from '../../../protocol/runtime/clock.js';
import { describeError } from '../../../protocol/runtime/errors.js';
import type { Background } from '../../../protocol/runtime/lifecycle.js';
import type { Logger } from '../../../protocol/runtime/logging/logger.js';
import type { Store } from '../../../protocol/runtime/store/store.js';
import { pauseAfter } from '../../../protocol/runtime/waiting/backoff.js';
import { logsIn } from '../handler/run-log.js';
import { viewOfLoan } from '../lending/loan.js';
import type { EndWithout } from '../outputs/outcome.js';
import type { Ran, ReadyRun, RunEnd } from '../outputs/run-end.js';
import { takingOnce } from '../outputs/taking.js';
import type { RunTimes } from '../queue/estimate.js';
import type { JobQueue } from '../queue/queue.js';
import { freeBytesAt, isNoRoom, RoomClaims } from '../room.js';
import type { Resubmission } from '../routing/routing.js';
import type { RunEvents, RunResult } from '../run-spec.js';
import type { TrackedJob } from '../tracked.js';
import type { HeldJobs } from './held-jobs.js';
import { NO_ROOM, next, type Step } from './next.js';
import type { Router } from './router.js';

export interface AfterRunDeps {
  held: HeldJobs;
  runEnd: RunEnd;
  router: Pick<Router, 'resubmission'>;
  runTimes: Pick<RunTimes, 'record'>;
  queue: Pick<JobQueue<TrackedJob>, 'has' | 'record' | 'forget'>;
  log: Pick<AccountLog, 'view'>;
  leases: Pick<LeaseSource, 'current'>;
  blobs: Pick<BlobStore, 'adopt' | 'has' | 'path' | 'put' | 'wasDamaged'>;
  store: Pick<Store, 'commit'>;
  freeBytes?: (folder: string) => Promise<number>;
  clock: Clock;
  logger: Logger;
  background: Background;
}

export interface AfterRunOptions {
  /** Absolute. Each attempt has a folder in it. */
  jobsFolder: string;
  /** Pause before a start that could not be recorded is tried again; doubles up to the second. */
  retryMs: number;
  retryMaxMs: number;
}

/** The side that starts jobs. */
export interface Starter {
  readonly isStopped: boolean;
  /** There may be room for another job. */
  pump(): void;
}

/** What the owner of a held job is told about it. */
export interface HeldEvents {
  /** Phase or reason changed. `isHindered`: its user is to be told the reason. */
  moved(item: TrackedJob, phase: TrackedJob['phase'], reason: string, isHindered?: boolean): void;
  /** It is held no more and has no outcome: the owner puts it where it belongs. */
  refused(item: TrackedJob, view: AccountView, why?: string): void;
  /** Its outcome is durable, or it needs none. */
  ended(item: TrackedJob): void;
  /** It will not be run to its end here, and its account is at home elsewhere. Followed by `ended`. */
  gaveUp(item: TrackedJob, reason: string): void;
}

/** Somebody may cancel it meanwhile. */
const ROOM_PAUSE_DOUBLED_MAX = 3;
/** The pause between tries has long reached its longest then. */
const START_FAILURES_COUNTED_MAX = 30;

export class AfterRun {
  private readonly room: RoomClaims;

  constructor(
    private readonly deps: AfterRunDeps,
    private readonly options: AfterRunOptions,
    private readonly starter: Starter,
    private readonly events: HeldEvents,
  ) {
    this.room = new RoomClaims(
      () => (deps.freeBytes ?? freeBytesAt)(options.jobsFolder),
      (job) => deps.held.has(job) || deps.queue.has(job),
    );
  }

  /** What the executor is to call about this run. */
  eventsOf(item: TrackedJob, ready: ReadyRun): RunEvents {
    const { spec } = ready;
    const isCurrent = () => !this.starter.isStopped && item.attempt === spec.attempt && this.deps.held.holds(item);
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

  /** Its start is in the log, and no handler took it. */
  notTaken(item: TrackedJob): void {
    const step = next(item, { is: 'not taken' });
    if (step.do === 'give up') {
      this.deps.background.run('giving a job back', () => this.giveUp(item, step.why));
      return;
    }
    // The slot was gone: the attempt is in the log, and its number is not used again.
    this.deps.background.run('taking up a job that no handler took', async () => {
      await this.forgive(item);
      await this.again(item, step.why);
    });
  }

  /** Does a step that leads off the way to an outcome of its run. */
  async leave(item: TrackedJob, step: Step, ran?: Ran): Promise<void> {
    if (step.do === 'give up') await this.giveUp(item, step.why);
    else if (step.do === 'end') await this.endWithout(item, step.as, step.why, ran);
    else if (step.do === 'again') await this.again(item, step.why);
    else if (step.do === 'put back') await this.putBack(item, step.why, step.pause ? async () => true : undefined);
    else this.letGo(item);
  }

  /** Ends a job that does not run, or runs no more. */
  async endWithout(item: TrackedJob, end: EndWithout, message: string, ran?: Ran): Promise<void> {
    this.deps.held.add(item);
    this.events.moved(item, 'ending', message);
    const step = next(item, { is: 'ending', as: end, why: message });
    if (step.do === 'give up') return this.giveUp(item, step.why);
    await this.deps.runEnd.recordWithout(item, end, message, ran);
    this.letGo(item);
  }

  /** An attempt that is in the log and was no crash. What cannot be written now is in the next such note. */
  async forgive(item: TrackedJob): Promise<void> {
    item.note = { ...item.note, forgiven: item.note.forgiven + 1 };
    await this.deps.store.commit([this.deps.queue.record(item.note)]).catch((error: unknown) => {
      this.deps.logger.info({ job: item.job, reason: describeError(error) }, 'an attempt could not be forgiven yet');
    });
  }

  /** It goes where it belongs now; with `mayTry` after a pause, and when that agrees: a sealed account may leave, or go on here. */
  private async putBack(item: TrackedJob, reason: string, mayTry?: () => Promise<boolean>): Promise<void> {
    this.events.moved(item, 'queued', reason, reason.startsWith(NO_ROOM));
    this.deps.held.release(item);
    // A limit that it counted against has room again.
    if (mayTry !== undefined) this.starter.pump();
    if (mayTry !== undefined) {
      const failures = item.startFailures;
      item.startFailures = Math.min(failures + 1, START_FAILURES_COUNTED_MAX);
      do await this.pause(failures);
      while (!this.starter.isStopped && !(await mayTry()));
    }
    if (this.starter.isStopped) return;
    const view = await this.deps.log.view(item.account);
    if (this.starter.isStopped || this.deps.held.has(item.job)) return;
    // Whether a write that failed is there after all is known only now.
    const inLog = Object.keys(view.get('job', item.job)?.attempts ?? {}).map(Number);
    item.attempt = Math.max(0, item.attempt - 1, ...inLog);
    this.events.refused(item, view);
  }

  private async finish(item: TrackedJob, ready: ReadyRun, result: RunResult): Promise<void> {
    const doubt = result.state === 'stopped' ? undefined : await this.inputProblem(item, ready, result);
    if (doubt !== undefined) return this.lost(item, ready, doubt);
    const blobs = takingOnce(this.deps.blobs, ready.spec);
    const again = await this.resubmission(item, result);
    if (result.state === 'ok' && item.lane !== 'batch')
      this.deps.runTimes.record(item.tool, result.endedAt - result.startedAt);
    let outcome: JobOutcome | undefined;
    for (let tries = 0; outcome === undefined; tries++) {
      const step = next(item, { is: 'finished', result, resubmit: again?.reason });
      if (step.do === 'wait for room') return this.waitForRoom(item, result);
      if (step.do === 'resubmit' && again !== undefined) return this.resubmit(item, again);
      if (step.do !== 'take in') return this.leave(item, step, { ready, result, blobs });
      try {
        outcome = await this.deps.runEnd.outcomeOf(item, ready, result, blobs);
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
        if (this.starter.isStopped) return;
      }
    }
    await this.deps.runEnd.record(item, outcome);
    this.letGo(item);
  }

  /** Why the run's result cannot be trusted. Its inputs were intact at its start, but a disk can damage them at any time. */
  private async inputProblem(item: TrackedJob, ready: ReadyRun, result: RunResult): Promise<string | undefined> {
    const { log, blobs, clock, background } = this.deps;
    const read = new Set(Object.values(ready.inputBlobs));
    if (read.size === 0) return undefined;
    try {
      const view = viewOfLoan(item.note) ?? (await log.view(item.account));
      for (const id of Object.keys(ready.inputBlobs)) {
        const dataset = view.get('dataset', id);
        for (const { blob } of (dataset && contentOf(view, dataset)?.files) ?? []) read.add(blob);
      }
      const ranMs = Math.max(clock.now() - (item.takenAt ?? result.startedAt), 0);
      const wasDamaged = await blobs.wasDamaged?.(read, ranMs, background.signal);
      return wasDamaged ? 'an input file was damaged while the job ran' : undefined;
    } catch (error) {
      background.signal.throwIfAborted();
      return `its input files could not be checked: ${describeError(error)}`;
    }
  }

  /** Only its account's home can start it again. */
  private async resubmission(item: TrackedJob, result: RunResult): Promise<Resubmission | undefined> {
    if (result.failure === undefined || this.deps.leases.current(item.account) === undefined) return undefined;
    return this.deps.router.resubmission(await this.deps.log.view(item.account), item, result);
  }

  private async resubmit(item: TrackedJob, { resubmitted, reason, delayMs }: Resubmission): Promise<void> {
    this.deps.logger.info({ job: item.job, attempt: item.attempt, reason }, 'a job is resubmitted');
    // In this order a crash runs it again as it was, and does not count the same failure twice.
    await this.deps.runEnd.discard(item);
    item.note = { ...item.note, resubmitted };
    await this.forgive(item);
    await this.again(item, reason, delayMs);
  }

  /** Its run failed for want of room alone, and nothing of it stays. It starts again when there is what it needs. */
  private async waitForRoom(item: TrackedJob, result: RunResult): Promise<void> {
    const { neededBytes = 0 } = result;
    await this.forgive(item);
    await this.deps.runEnd.discard(item);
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
    await this.deps.runEnd.clean(item);
    if (item.unwanted !== 'overtaken') this.events.gaveUp(item, reason);
    this.letGo(item);
  }

  /** It is routed anew: the rules, and the machine's slots, may be others than when its run began. */
  private async again(item: TrackedJob, reason: string, delayMs = 0): Promise<void> {
    const { clock, background, log } = this.deps;
    await this.deps.runEnd.discard(item);
    if (item.unwanted !== undefined) return this.leave(item, next(item, { is: 'noted', start: 'refused' }));
    this.events.moved(item, 'queued', reason);
    this.deps.held.release(item);
    if (delayMs > 0) {
      this.starter.pump();
      await sleep(clock, delayMs, background.signal);
    }
    const view = await log.view(item.account);
    if (!this.starter.isStopped) this.events.refused(item, view, reason);
    this.starter.pump();
  }

  private letGo(item: TrackedJob): void {
    this.events.ended(item);
    this.deps.held.release(item);
    this.starter.pump();
  }
}
