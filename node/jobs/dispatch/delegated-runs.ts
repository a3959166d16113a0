/**
 * The dispatcher's side of runs on volunteers. It holds such a job like one that it runs itself, and this node is the
 * executor in the account log. Drains, cancellation and the delivery of the outcome therefore work as usual.
 * volunteers/ chooses and supervises the runs.
 */

import type { JobOutcome } from '../../../protocol/account/entries.js';
import type { AccountView } from '../../../protocol/account/records.js';
import type { AccountLog, AccountLogWriteLeaseSource } from '../../../protocol/log/account-log.js';
import type { Clock } from '../../../protocol/runtime/clock.js';
import { GroupedSet } from '../../../protocol/runtime/grouped-set.js';
import type { BackgroundTasks } from '../../../protocol/runtime/lifecycle.js';
import type { KeyValueStore } from '../../../protocol/runtime/store/store.js';
import type { JobConsoleTextRange } from '../job.js';
import {
  buildJobStartEntry,
  changeJobRecord,
  HERE,
  isJobAt,
  type JobPlace,
  type JobRecordChange,
  withJobChange,
} from '../queue/place.js';
import type { JobQueue, JobQueueRecord, VolunteerRun } from '../queue/queue.js';
import type { TrackedJob } from '../queue/tracked.js';
import { getLentJobAccountView } from '../rules/loan.js';
import type { DispatchedJobCallbacks, JobRunCompletionHandler } from './after-run.js';
import type { DispatchedJobs } from './held-jobs.js';
import { decideNextDispatchStep, type JobDispatchStep } from './next.js';
import type { FinishedJobFinalizer } from './run-end.js';

export interface DelegatedRunSupervisor {
  /** Gives a borrowed job whose inputs have arrived to a volunteer, or else returns it to its home node. */
  placeLoan(item: TrackedJob): void;
  /** Called when the dispatcher no longer wants the run. */
  recall(item: TrackedJob, run: VolunteerRun): void;
  /** Returns the outcome to record for a run that checks a volunteer, or undefined if the job must run once more. */
  review(item: TrackedJob, outcome: JobOutcome): Promise<JobOutcome | undefined>;
  readConsole(item: TrackedJob, log: 'stdout' | 'stderr', range: JobConsoleTextRange): Promise<string | undefined>;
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

type NoteChange = Pick<JobQueueRecord, 'check' | 'hasFailedAtLender'>;

export class DelegatedRuns {
  supervisor: DelegatedRunSupervisor | undefined;
  /** Jobs whose run is on a volunteer or whose result is held back. Whoever removes a job from here releases it. */
  private readonly open = new GroupedSet<TrackedJob>();

  constructor(
    private readonly deps: DelegatedRunsDeps,
    private readonly options: { executor: string; retryMs: number },
  ) {}

  has(item: TrackedJob): boolean {
    return this.open.has(item);
  }

  /** Lists the jobs of one volunteer, or of all. */
  list(peer?: string): TrackedJob[] {
    return [...(peer === undefined ? this.open.all() : this.open.of(peer))];
  }

  /** Takes a waiting job and durably records its start. Returns false if it cannot start now; it then waits again. */
  async begin(item: TrackedJob, run: VolunteerRun): Promise<boolean> {
    const { queue, held, dispatcher, events } = this.deps;
    const { loan, forgiven, volunteerAttempts = 0 } = item.note;
    if (!dispatcher.isTaking || held.has(item.job) || isJobAt(item, 'check')) return false;
    if (loan === undefined && (queue.heldBy(item.job) !== undefined || !queue.takeOut(item))) return false;
    this.hold(item, run);
    item.attempt = loan?.attempt ?? item.attempt + 1;
    events.moved(item, 'starting', `sending the job to the volunteer ${run.name}`);
    // The attempt is forgiven from the start, because losing a volunteer must never fail a job.
    const change: JobRecordChange = {
      place: { at: 'volunteer', run },
      forgiven: forgiven + 1,
      volunteerAttempts: volunteerAttempts + 1,
    };
    let isRecorded = false;
    try {
      isRecorded = await this.recordStart(item, withJobChange(item.note, change));
    } finally {
      // A write that reported an error may have been applied, so the attempt stays forgiven.
      changeJobRecord(item, isRecorded ? change : { forgiven: forgiven + 1 });
      if (!isRecorded) this.release(item, () => this.leave(item, decideNextDispatchStep(item, NOT_STARTED)));
    }
    if (!isRecorded) return false;
    this.open.add(item, run.peer);
    if (item.unwanted !== undefined) this.abort(item);
    return this.open.has(item);
  }

  /** Reattaches to a run from before the node restarted. */
  follow(item: TrackedJob): void {
    const run = item.note.volunteer as VolunteerRun;
    this.hold(item, run);
    this.open.add(item, run.peer);
    this.report(item, `running on the volunteer ${run.name}`);
    if (run.result !== undefined) this.deps.queue.vacate(item);
  }

  /** Updates the reason that the job's owner sees. */
  report(item: TrackedJob, reason: string): void {
    if (this.open.has(item)) this.deps.events.moved(item, 'running', reason);
  }

  /** Durably stores the run's result, and frees the job's concurrency limits for the check that it may wait for. */
  async keepResult(item: TrackedJob, result: NonNullable<VolunteerRun['result']>): Promise<void> {
    const { queue, store, dispatcher } = this.deps;
    const run = item.note.volunteer;
    if (run === undefined || !this.open.has(item)) return;
    const place: JobPlace = { at: 'volunteer', run: { ...run, result } };
    await store.commit([queue.record(withJobChange(item.note, { place }))]);
    if (item.note.volunteer !== run) return;
    changeJobRecord(item, { place });
    queue.vacate(item);
    dispatcher.pump();
  }

  /** Finishes the job with a volunteer's outcome, once `before` has succeeded. */
  finish(item: TrackedJob, outcome: JobOutcome, before: () => Promise<void>): void {
    const { events, runEnd, afterRun } = this.deps;
    if (!this.open.delete(item)) return;
    events.moved(item, 'ending', 'saving the outputs');
    this.release(item, async () => {
      await before();
      const own = { executor: this.options.executor, attempt: item.attempt, epoch: runEnd.epochOf(item) };
      await afterRun.record(item, { ...outcome, ...own });
    });
  }

  /** Ends the run without an outcome. The job waits again, on this node or at its home. */
  requeue(item: TrackedJob, why: string, change: NoteChange = {}): void {
    if (!this.open.delete(item)) return;
    const mayStay =
      change.check === undefined ? item.note.loan === undefined && this.isHome(item) : this.mayRerun(item);
    const { check, ...rest } = change;
    changeJobRecord(item, { ...rest, place: check ? { at: 'check', check } : HERE });
    this.release(item, async () => {
      await this.deps.store.commit([this.deps.queue.record(item.note)]);
      await this.leave(item, { do: mayStay ? 'again' : 'give up', why });
    });
  }

  /** Ends the run of a job that was cancelled, abandoned or finished by another node. */
  abort(item: TrackedJob): void {
    const run = item.note.volunteer;
    if (!this.open.delete(item)) return;
    if (run !== undefined) this.supervisor?.recall(item, run);
    const step = decideNextDispatchStep(item, { is: 'lost', reason: '', isHome: this.isHome(item) });
    this.release(item, () => this.leave(item, step));
  }

  /** Whether this node can start the job again. It cannot once the account has moved, or for a borrower in a drain. */
  mayRerun(item: TrackedJob): boolean {
    return item.note.loan === undefined ? this.isHome(item) : this.deps.dispatcher.isTaking;
  }

  /** Whether the job's inputs would allow another run. They may have been deleted since it started. */
  hasInputs(item: TrackedJob, view: AccountView): boolean {
    return this.deps.events.mayRun(item, view);
  }

  async review(item: TrackedJob, outcome: JobOutcome): Promise<JobOutcome | undefined> {
    return this.supervisor === undefined ? outcome : this.supervisor.review(item, outcome);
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
