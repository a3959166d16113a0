/**
 * Saves one fsync for a job that can start immediately, by writing `job.started` in the batch that accepts it. The job
 * goes through the queue and takes a slot as usual, but before the batch is written. No process starts until the batch
 * is fsynced.
 *
 * Such a job never overtakes another: the queue must be empty, with no earlier job about to be added.
 */

import { logEntrySchemas } from '../../../protocol/account/entries.js';
import type { DraftLogEntry } from '../../../protocol/account/entry.js';
import type { AccountView, JobRecord } from '../../../protocol/account/records.js';
import type { AccountLog } from '../../../protocol/log/account-log.js';
import type { JobQueue, JobQueueRecord } from '../queue/queue.js';
import { createTrackedJob, type TrackedJob } from '../queue/tracked.js';
import type { JobSubmissionWriteBatch } from '../submit/submitter.js';
import type { JobDispatcher } from './dispatcher.js';
import type { JobSchedulingDecision } from './placement.js';

export interface JobStartWriteCoalescerDeps {
  log: Pick<AccountLog, 'append'>;
  queue: Pick<JobQueue<TrackedJob>, 'admit'>;
  dispatcher: Pick<JobDispatcher, 'router' | 'isWaitingForWork' | 'takeEarly' | 'withdraw'>;
  keeper: {
    track(note: JobQueueRecord, record: undefined, isReserved: true): TrackedJob;
    forget(item: TrackedJob): void;
    placeOf(item: TrackedJob, view: AccountView, record: JobRecord): JobSchedulingDecision;
  };
}

/** The write batch that accepts jobs. `notes` has one queue record for each job that will run, in order. */

export class JobStartWriteCoalescer {
  /** Number of batches being written whose jobs will be added to the queue. */
  private pendingBatches = 0;

  constructor(private readonly deps: JobStartWriteCoalescerDeps) {}

  /**
   * Appends to the account log and starts jobs early where possible. The caller reserves queue capacity beforehand, and
   * must release it if this method rejects.
   */
  async append(
    account: string,
    build: (view: AccountView) => JobSubmissionWriteBatch,
  ): ReturnType<AccountLog['append']> {
    const taken: TrackedJob[] = [];
    let hasJobsToQueue = false;
    let settle = (_isAccepted: boolean) => {};
    const accepted = new Promise<boolean>((resolve) => {
      settle = resolve;
    });
    try {
      const appended = await this.deps.log.append(account, (view) => {
        const { drafts, also, notes } = build(view);
        const starts: DraftLogEntry[] = [];
        for (const note of notes) {
          const start = this.take(note, view, drafts, accepted);
          if (start === undefined) break;
          taken.push(start.item);
          starts.push(start.draft);
        }
        hasJobsToQueue = taken.length < notes.length;
        if (hasJobsToQueue) this.pendingBatches += 1;
        return { drafts: starts.length === 0 ? drafts : [...drafts, ...starts], also };
      });
      settle(true);
      return appended;
    } catch (error) {
      settle(false);
      for (const item of taken) {
        this.untrack(item);
        this.deps.dispatcher.withdraw(item);
      }
      throw error;
    } finally {
      if (hasJobsToQueue) this.pendingBatches -= 1;
    }
  }

  private take(note: JobQueueRecord, view: AccountView, drafts: readonly DraftLogEntry[], accepted: Promise<boolean>) {
    const { dispatcher, keeper } = this.deps;
    if (this.pendingBatches > 0 || !dispatcher.isWaitingForWork) return undefined;
    // Skip a job that already exists, because two requests may submit the same workflow job.
    const record = view.get('job', note.job) === undefined ? recordIn(drafts, note.job) : undefined;
    if (record === undefined) return undefined;
    if (keeper.placeOf(createTrackedJob(note, { attempt: 0, crashes: 0 }), view, record).in !== 'queue')
      return undefined;
    const route = note.fetch === undefined ? dispatcher.router.route(view, record, note) : undefined;
    if (route !== undefined && route.is !== 'placed') return undefined;
    const item = keeper.track(note, undefined, true);
    item.tool = record.tool;
    dispatcher.router.place(item, route?.destination);
    const draft = dispatcher.takeEarly(item, accepted);
    if (draft === undefined) this.untrack(item);
    return draft && { item, draft };
  }

  private untrack(item: TrackedJob): void {
    this.deps.keeper.forget(item);
    this.deps.queue.admit(1);
  }
}

/** Builds the job's record as it will appear once the draft log entries are applied. */
function recordIn(drafts: readonly DraftLogEntry[], job: string): JobRecord | undefined {
  const draft = drafts.find(({ type, payload }) => type === 'job.submitted' && payload.id === job);
  const submitted = draft && logEntrySchemas['job.submitted'].safeParse(draft.payload).data;
  return submitted && { ...submitted, applied: 0, writtenAt: 0, attempts: {}, cancelled: false };
}
