/**
 * The borrower's side of lending: selects jobs for peers with free slots. Each round first places the jobs that can
 * run only elsewhere (required-offloads.ts). This file adds those that would finish sooner there: jobs whose inputs this
 * node lacks, and jobs at the back of the queue. lent-jobs.ts sends them.
 *
 * The loop sleeps while no job is waiting. Otherwise it also polls with backoff, because the local wait grows without
 * any event when a run takes longer than expected.
 */

import type { JobSlotAvailabilityRequest, LentJobAccountData } from '../../../protocol/calls/lending.js';
import { sleep } from '../../../protocol/runtime/clock.js';
import { BackgroundTasks, type LifecycleService } from '../../../protocol/runtime/lifecycle.js';
import { getExponentialDelayMs } from '../../../protocol/runtime/waiting/backoff.js';
import { startDeadline } from '../../../protocol/runtime/waiting/deadline.js';
import { Semaphore } from '../../../protocol/runtime/waiting/semaphore.js';
import { WakeupSignal } from '../../../protocol/runtime/waiting/wakeup.js';
import { canOffloadJob } from '../dispatch/offloaded-runs.js';
import { isJobAt } from '../queue/place.js';
import type { TrackedJob } from '../queue/tracked.js';
import { listPastLenders } from '../rules/failed-runs.js';
import { listLentJobInputFiles, sumFileSizes } from '../rules/loan.js';
import { chooseFastestLender, JOB_OFFLOAD_OVERHEAD_MS, type JobSlotLenderCandidate } from './choice.js';
import { listInputMakers, OffloadEstimates } from './estimates.js';
import type { JobPoolSide } from './job-side.js';
import {
  buildLentJobRecords,
  buildUncheckedLentJobRecords,
  checkDestinationOffloadable,
  getRequestedResources,
} from './lendable.js';
import { type JobSlotLenderClient, OffloadedJobDispatcher, type OffloadedJobDispatcherDeps } from './lent-jobs.js';
import { JobLendingRejectionCache } from './refusals.js';
import { RequiredOffloads, type RequiredOffloadsDeps } from './required-offloads.js';
import { LenderSlotQueries, QUERIED_PEERS_MAX } from './slot-queries.js';

export interface JobOffloaderDeps extends Pick<RequiredOffloadsDeps, 'whyNotPlaced' | 'nodesWith'> {
  side: JobPoolSide;
  line: JobSlotLenderClient;
  peers: { list(): JobSlotLenderCandidate[]; onChange(listener: () => void): () => void };
  /** Returns the members that are known to have the file. They are queried first for a job that reads it. */
  holdersOf?(blob: string, signal: AbortSignal): Promise<string[]>;
  bytesPerSecond(peer?: string): number | undefined;
  volunteerRules?: OffloadedJobDispatcherDeps['volunteerRules'];
  /** Called after a job has been offered to a lender. */
  onLent(): void;
}

/** Maximum number of times a job is offloaded before it must run on its home node. */
export const OFFLOADS_PER_JOB_MAX = 3;
/** An offloading round stops once it has evaluated this many jobs and left them on this node. */
const STAYING_MAX = 8;
/** Maximum number of queued jobs scanned to find one that can be offloaded. */
const SCANNED_JOBS_MAX = 500;
const ROUND_PAUSE_MS = 250;
/** Smaller inputs are fetched at once, because that costs less than asking other nodes. */
const FAR_INPUT_BYTES_MIN = 8 * 2 ** 20;
/** How long the fetch of a job's inputs may wait for a lender that has them. */
const FAR_INPUT_DECISION_MS = 5000;
const POLL_BACKOFF = { firstMs: 1000, mostMs: 30_000 };

export class JobOffloader implements LifecycleService {
  private readonly background: BackgroundTasks;
  private readonly wakeup: WakeupSignal;
  private readonly releases: (() => void)[] = [];
  /** Jobs that can never be offloaded. */
  private readonly pinned = new WeakSet<TrackedJob>();
  private readonly packed = new WeakMap<TrackedJob, LentJobAccountData>();
  private readonly lent: OffloadedJobDispatcher;
  private readonly queries: LenderSlotQueries;
  private readonly required: RequiredOffloads;
  /** Places one job with missing inputs at a time, so that each query sees the slots that earlier jobs have taken. */
  private readonly farJobs = new Semaphore(1);
  private readonly estimates: OffloadEstimates;

  constructor(
    private readonly deps: JobOffloaderDeps,
    /** While `isOff` is set, no jobs are offered, but offloaded jobs are still recalled when cancelled. */
    private readonly options: { maySendTo: readonly string[] | null; isOff?: boolean },
  ) {
    this.background = new BackgroundTasks({ log: deps.side.logger });
    const refusals = new JobLendingRejectionCache(deps.side);
    this.estimates = new OffloadEstimates(deps.side);
    this.lent = new OffloadedJobDispatcher({ ...deps, refusals, background: this.background });
    this.queries = new LenderSlotQueries({ ...deps, refusals, lent: this.lent }, options);
    this.required = new RequiredOffloads({ ...deps, queries: this.queries, lent: this.lent });
    this.wakeup = new WakeupSignal(deps.side.clock);
  }

  async start(): Promise<void> {
    const { jobs, log, clock } = this.deps.side;
    const wake = () => {
      if (!this.isIdle) this.wakeup.wake();
    };
    this.releases.push(
      await jobs.atLenders.watch(),
      jobs.deferFetches((item, files) => this.deferFetch(item, files)),
      this.estimates.listen(),
      jobs.events.onChange(wake),
      this.deps.peers.onChange(wake),
      log.onApplied((applied) => this.lent.recallCancelled(applied)),
    );
    let rounds = -1;
    this.background.repeat('offloading jobs', {
      clock,
      wakeup: this.wakeup,
      failureMessage: 'failed to offload a job',
      pass: async (signal) => {
        rounds = this.isIdle ? 0 : rounds + 1;
        if (!this.options.isOff && (await this.round(signal))) rounds = 0;
        await sleep(clock, ROUND_PAUSE_MS, signal);
        return this.isIdle ? 'idle' : getExponentialDelayMs(rounds, POLL_BACKOFF);
      },
    });
  }

  async stop(): Promise<void> {
    for (const release of this.releases.splice(0)) release();
    await this.background.stop();
  }

  private get isIdle(): boolean {
    const { queue, needs } = this.deps.side;
    return queue.sizeWithoutTransfers === 0 && needs.waiting.size === 0;
  }

  /** Runs one round of offloading, and returns whether any job was offered. */
  private async round(signal: AbortSignal): Promise<boolean> {
    const { queue, dispatcher } = this.deps.side;
    const staying = new Set<TrackedJob>();
    const fits = (item: TrackedJob) => !this.pinned.has(item) && !staying.has(item);
    let wasOffered = await this.required.offerAll(signal);
    while (staying.size < STAYING_MAX && dispatcher.isTaking && !signal.aborted) {
      const item = queue.last(['local'], fits, SCANNED_JOBS_MAX);
      if (item === undefined) break;
      if (await this.tryOffload(item, signal)) wasOffered = true;
      else staying.add(item);
    }
    return wasOffered;
  }

  /** Starts to look for a lender that has the job's missing inputs. Returns false if they should be fetched now. */
  private deferFetch(item: TrackedJob, files: JobSlotAvailabilityRequest['files']): boolean {
    const { jobs, clock } = this.deps.side;
    if (this.options.isOff || sumFileSizes(files) < FAR_INPUT_BYTES_MIN || item.note.hasFailedAtLender) return false;
    if (isJobAt(item, 'check') || !canOffloadJob(this.deps.side, item)) return false;
    item.inputFetch = 'deferred';
    this.background.run('sending a job to its inputs', async (signal) => {
      const limit = startDeadline(clock, FAR_INPUT_DECISION_MS, signal);
      try {
        await this.farJobs.enter(limit.signal);
        await this.offerToHolders(item, files, limit.signal, signal).finally(() => this.farJobs.leave());
      } catch (error) {
        if (!limit.signal.aborted) throw error;
      } finally {
        limit.cancel();
        jobs.resumeFetch(item);
      }
    });
    return true;
  }

  /** `limit` ends only the search. An offer that has begun is completed. */
  private async offerToHolders(
    item: TrackedJob,
    missing: JobSlotAvailabilityRequest['files'],
    limit: AbortSignal,
    signal: AbortSignal,
  ): Promise<void> {
    const { side, holdersOf, bytesPerSecond } = this.deps;
    const { router } = side;
    const view = await side.log.view(item.account);
    const job = view.get('job', item.job);
    const route = job && router.route(view, job, item.note);
    if (job === undefined || route?.is !== 'placed' || item.phase !== 'waiting') return;
    const had = listPastLenders(job);
    const lenders = this.queries.sortPeers(item.account, job, had).open.length;
    if (had.length >= OFFLOADS_PER_JOB_MAX || lenders === 0) return;
    // This node cannot render the command without the inputs, so the lender checks it.
    const why = checkDestinationOffloadable(route.destination, true);
    const packed = why === undefined ? buildUncheckedLentJobRecords(side, view, job) : { why };
    if ('why' in packed) {
      item.lending = [`The job stays on this node: ${packed.why.replace(/\.$/, '')}.`];
      return;
    }
    const largest = missing.reduce((a, b) => (b.size > a.size ? b : a));
    // The lookup matters only if there may be more lenders than are queried.
    const holders = (lenders < QUERIED_PEERS_MAX ? undefined : await holdersOf?.(largest.blob, limit)) ?? [];
    const { open, closed } = this.queries.sortPeers(item.account, job, had, [
      ...holders,
      ...listInputMakers(view, job),
    ]);
    const files = listLentJobInputFiles(packed.records);
    const query = this.queries.build(job, files, getRequestedResources(route.destination));
    const responses = await Promise.all(open.map((peer) => this.queries.ask(item, peer, query, limit)));
    if (item.phase !== 'waiting' || side.queue.findReachedLimit(route.destination.claim)) return;
    router.place(item, route.destination);
    const { to, reasons } = chooseFastestLender({
      ...this.estimates.sizesOf(job.tool, files),
      wait: this.estimates.waitOfNew(item),
      homeLackingBytes: sumFileSizes(missing.filter(({ blob }) => !side.blobs.has(blob))),
      bytesPerSecond: bytesPerSecond(),
      peers: [...responses, ...closed],
    });
    item.lending = reasons;
    if (to !== undefined) await this.lent.send(item, to, packed.records, signal, true);
  }

  private async tryOffload(item: TrackedJob, signal: AbortSignal): Promise<boolean> {
    const { side, bytesPerSecond } = this.deps;
    const wait = this.estimates.waitOf(item);
    if (!canOffloadJob(this.deps.side, item) || wait === undefined || item.note.loan !== undefined) return false;
    if (isJobAt(item, 'check')) return this.pin(item, "it checks a volunteer's result");
    if (wait.ms <= JOB_OFFLOAD_OVERHEAD_MS) {
      item.lending = ['The job stays on this node: it is expected to start sooner than it could on another node.'];
      return false;
    }
    const view = await side.log.view(item.account);
    const job = view.get('job', item.job);
    if (job === undefined) return false;
    if (item.note.hasFailedAtLender) return this.pin(item, 'it has already failed on another node');
    const had = listPastLenders(job);
    const why =
      had.length >= OFFLOADS_PER_JOB_MAX
        ? 'other nodes have returned it too often'
        : checkDestinationOffloadable(item.destination, true);
    if (why !== undefined) return this.pin(item, why);
    const { open, closed } = this.queries.sortPeers(item.account, job, had, listInputMakers(view, job));
    let records = this.packed.get(item);
    if (records === undefined && open.length > 0) {
      const built = await buildLentJobRecords(side, view, job, side.router.provision(item));
      if ('why' in built) return this.pin(item, built.why);
      records = built.records;
      this.packed.set(item, records);
    }
    const files = records === undefined ? [] : listLentJobInputFiles(records);
    const query = this.queries.build(job, files, getRequestedResources(item.destination));
    const responses = await Promise.all(open.map((peer) => this.queries.ask(item, peer, query, signal)));
    // Estimate the wait again, because the queue may have advanced while the peers responded.
    const now = this.estimates.waitOf(item);
    if (now === undefined) return false;
    const peers = [...responses, ...closed];
    const { to, reasons } = chooseFastestLender({
      ...this.estimates.sizesOf(job.tool, files),
      wait: now,
      bytesPerSecond: bytesPerSecond(),
      peers,
    });
    item.lending = reasons;
    if (to === undefined || records === undefined) return false;
    // Rebuild the records, because names and metadata may have changed since they were cached.
    const fresh = await buildLentJobRecords(side, await side.log.view(item.account), job, side.router.provision(item));
    this.packed.delete(item);
    return 'why' in fresh ? this.pin(item, fresh.why) : this.lent.send(item, to, fresh.records, signal);
  }

  private pin(item: TrackedJob, why: string): false {
    this.pinned.add(item);
    item.lending = [`The job stays on this node: ${why.replace(/\.$/, '')}.`];
    return false;
  }
}
