/** Ends jobs before they finish: at their user's request, because the node leaves, or because the account is erased. */

import { rm } from 'node:fs/promises';
import { createDraftEntry } from '../../../protocol/account/entries.js';
import type { DraftLogEntry } from '../../../protocol/account/entry.js';
import type { AccountView, JobRecord } from '../../../protocol/account/records.js';
import { deleteRows } from '../../../protocol/runtime/store/delete-rows.js';
import { raceWithAbortSignal } from '../../../protocol/runtime/waiting/deadline.js';
import { fitOutcomeToLog } from '../../data/datasets/outcome-size.js';
import { buildArchiveReleaseDrafts } from '../../data/model-store/import-job.js';
import type { JobTracker } from '../dispatch/tracker.js';
import { jobErrors } from '../errors.js';
import { type JobOutcomeOutbox, listOutcomeBlobs } from '../handover/outbox.js';
import { JOB_DB_NAMESPACES } from '../namespaces.js';
import { buildOutcomeWithoutRun } from '../outputs/outcome.js';
import { isJobAt, listKeptResults } from '../queue/place.js';
import type { JobQueue } from '../queue/queue.js';
import type { TrackedJob } from '../queue/tracked.js';
import { listUploadSourcePaths } from '../submit/spool.js';
import type { JobManagerDeps } from './deps.js';

export interface JobStopperDeps extends Pick<JobManagerDeps, 'log' | 'store' | 'leases' | 'blobs' | 'clock'> {
  tracker: JobTracker;
  queue: JobQueue<TrackedJob>;
  outbox: JobOutcomeOutbox;
  /** Tells the account's home that this node will not finish the job. */
  tellGaveUp: (account: string, job: string, reason: string) => void;
}

interface JobCancellation {
  job: string;
  drafts: DraftLogEntry[];
  isDequeued?: true;
  /** The tracked job, if the entries include its outcome. */
  ended?: TrackedJob | undefined;
}

/** A write takes no further job once it has so many entries, so that other requests get their turn. */
const CANCEL_BATCH_ENTRIES = 256;

export class JobStopper {
  constructor(
    private readonly deps: JobStopperDeps,
    private readonly options: { peerId: string },
  ) {}

  /**
   * Cancels jobs, the running ones first. A running job's processes are killed and its outcome follows. Finished jobs
   * are unaffected.
   */
  async cancel(account: string, jobs: readonly string[], reason?: string): Promise<void> {
    const { tracker } = this.deps;
    const isRunning = (job: string) => tracker.dispatcher.holds(job) || tracker.get(job)?.phase === 'elsewhere';
    const { running = [], others = [] } = Object.groupBy(new Set(jobs), (job) =>
      isRunning(job) ? 'running' : 'others',
    );
    for (const group of [running, others])
      for (let done = 0; done < group.length;)
        done += await this.cancelBatch(account, group.slice(done, done + CANCEL_BATCH_ENTRIES), reason);
  }

  /** Cancels as many of the jobs as suit one write, and returns their number. */
  private async cancelBatch(account: string, jobs: readonly string[], reason: string | undefined): Promise<number> {
    const { log, tracker, queue } = this.deps;
    let planned: JobCancellation[] = [];
    try {
      await log.append(account, (view) => {
        planned = [];
        let entries = 0;
        for (const job of jobs) {
          if (entries >= CANCEL_BATCH_ENTRIES) break;
          const one = this.planCancellation(account, view, job, reason);
          planned.push(one);
          entries += one.drafts.length;
        }
        if (entries === 0) return [];
        const also = planned.flatMap(({ job, isDequeued }) => (isDequeued ? [queue.forget(job)] : []));
        return { drafts: planned.flatMap(({ drafts }) => drafts), also };
      });
    } catch (error) {
      tracker.wake(jobs);
      throw error;
    }
    const ended = planned.flatMap((one) => one.ended ?? []);
    for (const item of ended) tracker.forget(item);
    for (const path of ended.flatMap(({ note }) => listUploadSourcePaths(note.fetch))) await rm(path, { force: true });
    return planned.length;
  }

  /** Returns the entries that cancel a job, and dequeues it, so that it cannot start before they are written. */
  private planCancellation(
    account: string,
    view: AccountView,
    job: string,
    reason: string | undefined,
  ): JobCancellation {
    const { tracker } = this.deps;
    const record = view.get('job', job);
    if (record === undefined) throw jobErrors('not-found', { job });
    const item = tracker.get(job);
    if (record.outcome || record.cancelled || item?.phase === 'ending') return { job, drafts: [] };
    const drafts: DraftLogEntry[] = [
      { type: 'job.cancelled', payload: { id: job, ...(reason ? { reason } : {}) } },
      ...Object.values(record.outputs)
        .filter((id) => !view.get('dataset', id)?.deleted)
        .map((id) => ({ type: 'dataset.updated', payload: { id, deleted: true } })),
    ];
    // The job tracker kills the run when the `job.cancelled` entry is applied.
    if (tracker.dispatcher.holds(job)) return { job, drafts };
    // A temporary home writes outcomes only for its own jobs. This job may already have finished at the home node.
    if (item === undefined && this.deps.leases.current(account)?.standIn !== undefined) return { job, drafts };
    this.deps.queue.remove(job);
    const outcome = fitOutcomeToLog(this.deps.log, this.deletedOutcome(view, record, item, reason));
    drafts.push(createDraftEntry('job.outcome', outcome), ...buildArchiveReleaseDrafts(view, record));
    return { job, drafts, isDequeued: true, ended: item };
  }

  /** Kills a run or drops a queued transfer without recording an outcome, because the account's home will restart it. */
  async abandon(job: string): Promise<void> {
    const { tracker, queue } = this.deps;
    const item = tracker.get(job);
    if (item === undefined) return this.deps.outbox.dropLoan(job);
    if (!(tracker.dispatcher.holds(job) || item.transfer) || item.phase === 'ending') return;
    await this.deps.store.commit([queue.forget(job)]);
    if (tracker.dispatcher.holds(job) || !item.transfer) return tracker.dispatcher.abandon(item);
    queue.remove(job);
    tracker.forget(item);
    this.deps.tellGaveUp(item.account, job, 'the node that was running the job is leaving the network');
  }

  /** Stops an erased account's jobs without outcomes. `onOutputs` receives the blobs of undelivered outcomes. */
  async erase(
    account: string,
    onOutputs: (blobs: Iterable<string>) => Promise<void>,
    signal: AbortSignal,
  ): Promise<void> {
    const { tracker, queue } = this.deps;
    const { dispatcher } = tracker;
    for (const { outcome } of tracker.of(account).flatMap(({ note }) => listKeptResults(note)))
      await onOutputs(await listOutcomeBlobs(this.deps.blobs, outcome));
    await onOutputs(await raceWithAbortSignal(tracker.imports.erase(account), signal));
    for (const item of tracker.of(account)) if (dispatcher.holds(item.job)) dispatcher.overtake(item);
    const waiting = tracker.of(account).filter(({ job }) => !dispatcher.holds(job));
    for (const item of waiting) {
      queue.remove(item.job);
      tracker.forget(item);
    }
    for (const path of waiting.flatMap(({ note }) => listUploadSourcePaths(note.fetch)))
      await rm(path, { force: true });
    await dispatcher.until(() => !dispatcher.running().some((item) => item.account === account), signal);
    await deleteRows(
      this.deps.store,
      JOB_DB_NAMESPACES.queue,
      {},
      (_job, note) => JSON.parse(note).account === account,
    );
    await this.deps.outbox.erase(account, onOutputs);
  }

  private deletedOutcome(view: AccountView, job: JobRecord, item: TrackedJob | undefined, reason: string | undefined) {
    // Outcomes with a higher lease epoch win. Use epoch 0, so that a former home node's successful result replaces this
    // outcome (see ranked-outcome.ts).
    const epoch = 0;
    const attempt = Math.max(1, item?.attempt ?? 0, ...Object.keys(job.attempts).map(Number));
    const base = { id: job.id, epoch, attempt, executor: this.options.peerId, endedAt: this.deps.clock.now() };
    const place = item?.lender ?? (item && isJobAt(item, 'node') ? 'another node' : undefined);
    const here = item?.phase === 'running' ? 'while it was running' : 'before it started';
    const when = place === undefined ? here : `while it was running at ${place}`;
    return buildOutcomeWithoutRun(view, job, base, 'deleted', reason ?? `The job was cancelled ${when}.`);
  }
}
