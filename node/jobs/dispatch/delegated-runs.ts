/**
 * The dispatcher's side of runs on volunteers. It holds such a job like one that it runs itself, and this node is the
 * executor in the account log. Drains, cancellation and the delivery of the outcome therefore work as usual.
 * volunteers/ chooses and supervises the runs.
 */

import type { JobOutcome } from '../../../protocol/account/entries.js';
import type { AccountView } from '../../../protocol/account/records.js';
import type { VolunteerRunRef } from '../../../protocol/calls/volunteer.js';
import type { AccountLog, AccountLogWriteLeaseSource } from '../../../protocol/log/account-log.js';
import type { Clock } from '../../../protocol/runtime/clock.js';
import { GroupedSet } from '../../../protocol/runtime/grouped-set.js';
import type { BackgroundTasks } from '../../../protocol/runtime/lifecycle.js';
import type { KeyValueStore } from '../../../protocol/runtime/store/store.js';
import type { JobConsoleTextRange } from '../job.js';
import {
  buildJobStartEntry,
  changeJobRecord,
  getJobPlace,
  HERE,
  isJobAt,
  type JobPlace,
  type JobRecordChange,
  withJobChange,
} from '../queue/place.js';
import type { JobQueue, JobQueueRecord, VolunteerCheck, VolunteerRun } from '../queue/queue.js';
import type { TrackedJob } from '../queue/tracked.js';
import { getLentJobAccountView } from '../rules/loan.js';
import type { ComparedRun } from '../rules/result-comparison.js';
import type { DispatchedJobCallbacks, JobRunCompletionHandler } from './after-run.js';
import type { DispatchedJobs } from './held-jobs.js';
import { decideNextDispatchStep, type JobDispatchStep } from './next.js';
import type { FinishedJobFinalizer } from './run-end.js';

/** A job's stay on a volunteer. Once it has ended, for whatever reason, its methods do nothing. */
export interface VolunteerClaim extends VolunteerRunRef {
  readonly item: TrackedJob;
  readonly run: VolunteerRun;
  isOpen(): boolean;
  /** Whether the job's inputs would allow another run. They may have been deleted since it started. */
  hasInputs(view: AccountView): boolean;
  /** Updates the reason that the job's owner sees. */
  report(reason: string): void;
  /** Durably stores the run's result, and frees the job's concurrency limits for the check that it may wait for. */
  keepResult(result: ComparedRun): Promise<void>;
  /** Finishes the job with the volunteer's outcome, once `before` has succeeded. */
  finish(outcome: JobOutcome, before: () => Promise<void>): void;
  /** Ends the stay without an outcome. The job waits again, on this node or at its home. */
  release(why: string, change?: JobRecordChange): void;
}

/** A job whose run at this node has ended, and checks a volunteer. */
export interface CheckClaim {
  readonly item: TrackedJob;
  readonly check: VolunteerCheck;
  /** Durably prepares a further run. Returns false if this node cannot start one. */
  repeat(check: VolunteerCheck): Promise<boolean>;
}

export interface DelegatedRunSupervisor {
  /** Gives a borrowed job whose inputs have arrived to a volunteer, or else returns it to its home node. */
  placeLoan(item: TrackedJob): void;
  /** Called when the dispatcher no longer wants the run. */
  recall(claim: VolunteerClaim): void;
  /** Returns the outcome to record for a run that checks a volunteer, or undefined if the job must run once more. */
  review(claim: CheckClaim, outcome: JobOutcome): Promise<JobOutcome | undefined>;
  readConsole(claim: VolunteerClaim, log: 'stdout' | 'stderr', range: JobConsoleTextRange): Promise<string | undefined>;
}

export interface DelegatedRunsDeps {
  held: DispatchedJobs;
  afterRun: Pick<JobRunCompletionHandler, 'leave' | 'record'>;
  runEnd: Pick<FinishedJobFinalizer, 'epochOf'>;
  dispatcher: { readonly isTaking: boolean; pump(): void };
  events: DispatchedJobCallbacks & { mayRun(item: TrackedJob, view: AccountView): boolean };
  queue: JobQueue<TrackedJob>;
  log: Pick<AccountLog, 'append'>;
  leases: Pick<AccountLogWriteLeaseSource, 'current'>;
  store: Pick<KeyValueStore, 'commit'>;
  clock: Clock;
  background: BackgroundTasks;
}

export class DelegatedRuns {
  supervisor: DelegatedRunSupervisor | undefined;
  /** Jobs whose run is on a volunteer or whose result is held back. Whoever removes a job from here releases it. */
  private readonly claims = new Map<TrackedJob, VolunteerClaim>();
  private readonly byVolunteer = new GroupedSet<VolunteerClaim>();

  constructor(
    private readonly deps: DelegatedRunsDeps,
    private readonly options: { executor: string; retryMs: number },
  ) {}

  has(item: TrackedJob): boolean {
    return this.claims.has(item);
  }

  /** Lists the claims of one volunteer, or of all. */
  list(peer?: string): VolunteerClaim[] {
    return [...(peer === undefined ? this.byVolunteer.all() : this.byVolunteer.of(peer))];
  }

  /** Takes a waiting job and durably records its start. Undefined if it cannot start now; it then waits again. */
  async claim(item: TrackedJob, run: VolunteerRun): Promise<VolunteerClaim | undefined> {
    const { queue, held, dispatcher, events } = this.deps;
    const { loan, forgiven, volunteerAttempts = 0 } = item.note;
    if (!dispatcher.isTaking || held.has(item.job) || isJobAt(item, 'check')) return undefined;
    if (loan === undefined && (queue.heldBy(item.job) !== undefined || !queue.takeOut(item))) return undefined;
    this.hold(item, run);
    item.attempt = loan?.attempt ?? item.attempt + 1;
    events.moved(item, 'starting', `sending the job to the volunteer ${run.name}`);
    // The attempt is forgiven from the start, because losing a volunteer must never fail a job.
    const change: JobRecordChange = {
      place: { at: 'volunteer', run },
      forgiven: forgiven + 1,
      volunteerAttempts: volunteerAttempts + 1,
      volunteerNames: { ...item.note.volunteerNames, [item.attempt]: run.name },
    };
    let isRecorded = false;
    try {
      isRecorded = await this.recordStart(item, withJobChange(item.note, change));
    } finally {
      // A write that reported an error may have been applied, so the attempt stays forgiven.
      changeJobRecord(item, isRecorded ? change : { forgiven: forgiven + 1 });
      if (!isRecorded) this.release(item, () => this.leave(item, decideNextDispatchStep(item, NOT_STARTED)));
    }
    if (!isRecorded) return undefined;
    this.open(item, run);
    if (item.unwanted !== undefined) this.abort(item);
    return this.claims.get(item);
  }

  /** Reattaches to a run from before the node restarted. */
  follow(item: TrackedJob): void {
    const place = getJobPlace(item.note);
    if (place.at !== 'volunteer') return;
    const { run } = place;
    this.hold(item, run);
    this.open(item, run).report(`running on the volunteer ${run.name}`);
    if (run.result !== undefined) this.deps.queue.vacate(item);
  }

  /** Ends the run of a job that was cancelled, abandoned or finished by another node. */
  abort(item: TrackedJob): void {
    const claim = this.claims.get(item);
    if (claim === undefined) return;
    this.close(claim);
    this.supervisor?.recall(claim);
    const step = decideNextDispatchStep(item, { is: 'lost', reason: '', isHome: this.isHome(item) });
    this.release(item, () => this.leave(item, step));
  }

  async readConsole(item: TrackedJob, log: 'stdout' | 'stderr', range: JobConsoleTextRange) {
    const claim = this.claims.get(item);
    return claim && this.supervisor?.readConsole(claim, log, range);
  }

  async review(item: TrackedJob, outcome: JobOutcome): Promise<JobOutcome | undefined> {
    const place = getJobPlace(item.note);
    if (this.supervisor === undefined || place.at !== 'check') return outcome;
    const repeat = async (check: VolunteerCheck) => {
      if (!this.mayRerun(item)) return false;
      const change: JobRecordChange = { place: { at: 'check', check }, forgiven: item.note.forgiven + 1 };
      await this.store(item, change);
      changeJobRecord(item, change);
      return true;
    };
    return this.supervisor.review({ item, check: place.check, repeat }, outcome);
  }

  private open(item: TrackedJob, run: VolunteerRun): VolunteerClaim {
    const { events } = this.deps;
    const claim: VolunteerClaim = {
      job: item.job,
      attempt: item.attempt,
      item,
      run,
      isOpen: () => this.byVolunteer.has(claim),
      hasInputs: (view) => events.mayRun(item, view),
      report: (reason) => {
        if (claim.isOpen()) events.moved(item, 'running', reason);
      },
      keepResult: (result) => this.keepResult(claim, result),
      finish: (outcome, before) => {
        if (this.close(claim)) this.finish(item, outcome, before);
      },
      release: (why, change) => {
        if (this.close(claim)) this.requeue(item, why, { place: HERE, ...change });
      },
    };
    this.claims.set(item, claim);
    this.byVolunteer.add(claim, run.peer);
    return claim;
  }

  private close(claim: VolunteerClaim): boolean {
    return this.byVolunteer.delete(claim) && this.claims.delete(claim.item);
  }

  private async keepResult(claim: VolunteerClaim, result: ComparedRun): Promise<void> {
    if (!claim.isOpen()) return;
    const run = { ...claim.run, result };
    const place: JobPlace = { at: 'volunteer', run };
    await this.store(claim.item, { place });
    if (!claim.isOpen()) return;
    changeJobRecord(claim.item, { place });
    Object.assign(claim, { run });
    this.deps.queue.vacate(claim.item);
    this.deps.dispatcher.pump();
  }

  private finish(item: TrackedJob, outcome: JobOutcome, before: () => Promise<void>): void {
    const { events, runEnd, afterRun } = this.deps;
    events.moved(item, 'ending', 'saving the outputs');
    this.release(item, async () => {
      await before();
      const own = { executor: this.options.executor, attempt: item.attempt, epoch: runEnd.epochOf(item) };
      await afterRun.record(item, { ...outcome, ...own });
    });
  }

  private requeue(item: TrackedJob, why: string, change: JobRecordChange): void {
    changeJobRecord(item, change);
    const mayStay = isJobAt(item, 'check') ? this.mayRerun(item) : item.note.loan === undefined && this.isHome(item);
    this.release(item, async () => {
      await this.store(item, {});
      await this.leave(item, { do: mayStay ? 'again' : 'give up', why });
    });
  }

  private store({ note }: TrackedJob, change: JobRecordChange): Promise<void> {
    return this.deps.store.commit([this.deps.queue.record(withJobChange(note, change))]);
  }

  /** Whether this node can start the job again. It cannot once the account has moved, or for a borrower in a drain. */
  private mayRerun(item: TrackedJob): boolean {
    return item.note.loan === undefined ? this.isHome(item) : this.deps.dispatcher.isTaking;
  }

  private isHome({ account }: TrackedJob): boolean {
    return this.deps.leases.current(account) !== undefined;
  }

  private hold(item: TrackedJob, { startedAt }: VolunteerRun): void {
    this.deps.held.add(item);
    this.deps.queue.occupy(item);
    Object.assign(item, { lane: 'volunteer', takenAt: startedAt });
  }

  /** The home node has recorded the start of a borrowed job. */
  private async recordStart(item: TrackedJob, note: JobQueueRecord): Promise<boolean> {
    const { log, store, queue, events, clock } = this.deps;
    const loanView = getLentJobAccountView(note);
    if (loanView !== undefined) {
      if (item.unwanted !== undefined || !events.mayRun(item, loanView)) return false;
      await store.commit([queue.record(note)]);
      return true;
    }
    const start = buildJobStartEntry(item.job, {
      attempt: item.attempt,
      executor: this.options.executor,
      startedAt: clock.now(),
    });
    const { entries } = await log.append(item.account, (view) =>
      events.mayRun(item, view) ? { drafts: [start], also: [queue.record(note)] } : [],
    );
    return entries.length > 0;
  }

  private leave(item: TrackedJob, step: JobDispatchStep): Promise<void> {
    return this.deps.afterRun.leave(item, step);
  }

  /** Repeats `work` until it has released the job. */
  private release(item: TrackedJob, work: () => Promise<void>): void {
    const { background, clock, held } = this.deps;
    const isHeld = held.trackHold(item);
    background.retry('releasing a job', {
      clock,
      retryMs: this.options.retryMs,
      details: { job: item.job },
      attempt: async () => (isHeld() ? work() : undefined),
    });
  }
}

const NOT_STARTED = { is: 'noted', start: 'failed' } as const;
