/**
 * Runs a finished job again on this machine, to compare the result. Nothing of it is recorded: a
 * restart removes its folder, and the garbage collection the outputs that no dataset has.
 */
import { dirname, join } from 'node:path';
import type { JobOutcome } from '../../../protocol/account/entries.js';
import type { AccountView, JobRecord } from '../../../protocol/account/records.js';
import { raceWithAbortSignal, waitAtMost } from '../../../protocol/runtime/waiting/deadline.js';
import { createDeferred } from '../../../protocol/runtime/waiting/deferred.js';
import { Listeners } from '../../../protocol/runtime/waiting/listeners.js';
import { Semaphore } from '../../../protocol/runtime/waiting/semaphore.js';
import type { JobStartGate } from '../queue/intake.js';
import type { JobSlotAllocator } from '../queue/slots.js';
import { createTrackedJob, type TrackedJob } from '../queue/tracked.js';
import type { JobRunResult, JobRunSpec } from '../run-spec.js';
import type { JobDispatcherDeps } from './dispatcher.js';
import { prepareJobRun } from './prepared-run.js';
import type { JobRouter } from './router.js';
import type { FinishedJobFinalizer } from './run-end.js';

export interface RepeatRunParts {
  router: JobRouter;
  slots: JobSlotAllocator;
  runEnd: FinishedJobFinalizer;
  intake: JobStartGate;
  /** Offers the free slots to the queue. */
  pump(): void;
}

/** Far above the attempts that a job can have, so that no folder is shared with a real run. */
const FIRST_ATTEMPT = 1000;
const SLOT_WAIT_MS_MAX = 10 * 60 * 1000;

/** The node could not run the job just now, which says nothing about the job. */
export class RepeatPostponedError extends Error {}

export class RepeatRuns {
  private count = 0;
  private readonly changes = new Listeners();
  /** Runs that reserved more slots than there are would wait for each other. */
  private readonly turn = new Semaphore(1);

  constructor(
    private readonly deps: JobDispatcherDeps,
    private readonly parts: RepeatRunParts,
  ) {}

  /**
   * Takes the next free slot, before all waiting jobs.
   * @throws An error that says why the job could not run here. A tool's failure is an outcome.
   */
  async run(view: AccountView, job: JobRecord, signal: AbortSignal): Promise<JobOutcome> {
    await this.turn.enter(signal);
    return this.runInTurn(view, job, signal).finally(() => this.turn.leave());
  }

  private async runInTurn(view: AccountView, job: JobRecord, signal: AbortSignal): Promise<JobOutcome> {
    const { router, slots, runEnd, pump } = this.parts;
    const route = router.route(view, job);
    if (route.is !== 'placed' || route.destination.runner !== 'local' || route.destination.institution !== undefined)
      throw new Error('the routing rules do not let it run on this machine');
    const note = { account: view.account, job: job.id, order: 0, epoch: 0, forgiven: 0 };
    const item = createTrackedJob(note, { attempt: FIRST_ATTEMPT + this.count++, crashes: 0 });
    router.place(item, route.destination);
    slots.reserve(item);
    try {
      await this.waitForSlot(signal);
      const run = { attempt: item.attempt, folder: runEnd.folderOf(item), ...router.provision(item) };
      const sharedHome = join(dirname(run.folder), 'home');
      const request = { job, view, fetch: undefined, run, sharedHome, destination: route.destination };
      const ready = await prepareJobRun(this.deps, request);
      const result = await raceWithAbortSignal(this.execute(item, ready.spec, signal), signal);
      return await runEnd.outcomeOf(item, { ...ready, epoch: 0 }, result, this.deps.blobs);
    } finally {
      slots.prepared(item);
      pump();
      await runEnd.discard(item);
    }
  }

  /** Tells a waiting run that slots may have become free, or that the rules for starting jobs have changed. */
  notice(): void {
    this.changes.tell();
  }

  private async waitForSlot(signal: AbortSignal): Promise<void> {
    const { clock, executor } = this.deps;
    const { slots, intake } = this.parts;
    // The reservation is already subtracted from the free slots.
    const isFree = () => slots.free >= 0 && executor.free() > 0 && intake.takes === 'all';
    const { ended, end } = createDeferred();
    const check = () => (isFree() || intake.isLocked) && end();
    const stopListening = this.changes.add(check);
    check();
    await waitAtMost(clock, SLOT_WAIT_MS_MAX, raceWithAbortSignal(ended, signal)).finally(stopListening);
    signal.throwIfAborted();
    if (!isFree()) throw new RepeatPostponedError(intake.isLocked ? 'jobs are locked' : 'no job slot became free');
  }

  private execute(item: TrackedJob, spec: JobRunSpec, signal: AbortSignal): Promise<JobRunResult> {
    const { executor } = this.deps;
    signal.throwIfAborted();
    const cancel = () => executor.cancel(spec.job, spec.attempt);
    signal.addEventListener('abort', cancel);
    return new Promise<JobRunResult>((finished, reject) => {
      const lost = (reason: string) => reject(new RepeatPostponedError(reason));
      if (!executor.run(spec, { started() {}, waiting() {}, finished, lost })) lost('no job handler accepted it');
      this.parts.slots.prepared(item);
    }).finally(() => signal.removeEventListener('abort', cancel));
  }
}
