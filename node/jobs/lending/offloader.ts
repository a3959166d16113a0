/**
 * The borrower's side of lending: selects jobs for peers with free slots. Candidates are jobs whose tool, reference
 * data or inputs this node lacks, jobs that are routed to another institution, and jobs at the back of the queue.
 * lent-jobs.ts sends them.
 *
 * The loop sleeps while no job is waiting. Otherwise it also polls with backoff, because the local wait grows without
 * any event when a run takes longer than expected.
 */

import { getJobRunRequirements, type ToolOrDataRequirement } from '../../../protocol/account/needs.js';
import type { AccountView, JobRecord } from '../../../protocol/account/records.js';
import type {
  JobResources,
  JobSlotAvailabilityRequest,
  JobSlotAvailabilityResponse,
  LentJobAccountData,
} from '../../../protocol/calls/lending.js';
import { sleep } from '../../../protocol/runtime/clock.js';
import { EventLoopYielder } from '../../../protocol/runtime/event-loop-yielder.js';
import { BackgroundTasks, type LifecycleService } from '../../../protocol/runtime/lifecycle.js';
import { getExponentialDelayMs } from '../../../protocol/runtime/waiting/backoff.js';
import { startDeadline } from '../../../protocol/runtime/waiting/deadline.js';
import { Semaphore } from '../../../protocol/runtime/waiting/semaphore.js';
import { WakeupSignal } from '../../../protocol/runtime/waiting/wakeup.js';
import { formatUnlendableJobMessage } from '../destination.js';
import type { TrackedJob } from '../queue/tracked.js';
import { listPastLenders } from '../rules/failed-runs.js';
import { listLentJobInputFiles, sumFileSizes } from '../rules/loan.js';
import {
  checkLenderEligibility,
  chooseFastestLender,
  chooseLenderForUnrunnableJob,
  JOB_OFFLOAD_OVERHEAD_MS,
  type JobOffloadDecisionInput,
  type JobSlotLenderCandidate,
} from './choice.js';
import { listInputMakers, OffloadEstimates } from './estimates.js';
import type { JobManagerPartsForLending } from './job-side.js';
import {
  buildLentJobRecords,
  buildUncheckedLentJobRecords,
  checkDestinationOffloadable,
  getLocalToolDigest,
  getRequestedResources,
  LENDER_TOOL_MISMATCH_MESSAGE,
} from './lendable.js';
import {
  canOffloadJob,
  type JobSlotLenderClient,
  OffloadedJobDispatcher,
  type OffloadedJobDispatcherDeps,
} from './lent-jobs.js';
import { findLastingObstacle, listInstitutionNodes } from './named-institution.js';
import { buildToolAndReferenceNeedsKey, JobLendingRejectionCache } from './refusals.js';

/** Programs written against 0.2.0 omit `whyNotPlaced`. */
export interface JobOffloaderDeps {
  /** Returns why placement rules forbid running the account's jobs on the peer, if they do. */
  whyNotPlaced(account: string, peer: string): string | undefined;
  side: JobManagerPartsForLending;
  line: JobSlotLenderClient;
  peers: { list(): JobSlotLenderCandidate[]; onChange(listener: () => void): () => void };
  /** Returns the members that advertise all of the required tools and reference data. They are queried first. */
  nodesWith?(needs: ToolOrDataRequirement[], signal: AbortSignal): Promise<string[]>;
  /** Returns the members that are known to have the file. They are queried first for a job that reads it. */
  holdersOf?(blob: string, signal: AbortSignal): Promise<string[]>;
  bytesPerSecond(peer?: string): number | undefined;
  volunteerRules?: OffloadedJobDispatcherDeps['volunteerRules'];
  /** Called after a job has been offered to a lender. */
  onLent(): void;
}

/** Maximum number of times a job is offloaded before it must run on its home node. */
export const OFFLOADS_PER_JOB_MAX = 3;
/** Maximum number of peers queried for a free slot for one job. */
const QUERIED_PEERS_MAX = 4;
/** Maximum number of ineligible peers listed when explaining why a job was not offloaded. */
const LISTED_PEERS_MAX = 8;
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
/**
 * Backoff before a job that a lender returned is offered to lenders again. A job that only other nodes can run is
 * retried indefinitely.
 */
const RETURN_PAUSE = { firstMs: 2000, mostMs: 6 * 3_600_000 };

export class JobOffloader implements LifecycleService {
  private readonly background: BackgroundTasks;
  private readonly wakeup: WakeupSignal;
  private readonly releases: (() => void)[] = [];
  /** Jobs that can never be offloaded. */
  private readonly pinned = new WeakSet<TrackedJob>();
  private readonly packed = new WeakMap<TrackedJob, LentJobAccountData>();
  private readonly lent: OffloadedJobDispatcher;
  private readonly refusals: JobLendingRejectionCache;
  /** Monotonic time after which a job that this node cannot run may be offered again. */
  private readonly pausedUntil = new WeakMap<TrackedJob, number>();
  /** Places one job with missing inputs at a time, so that each query sees the slots that earlier jobs have taken. */
  private readonly farJobs = new Semaphore(1);
  private readonly estimates: OffloadEstimates;

  constructor(
    private readonly deps: JobOffloaderDeps,
    /** While `isOff` is set, no jobs are offered, but offloaded jobs are still recalled when cancelled. */
    private readonly options: { maySendTo: readonly string[] | null; isOff?: boolean },
  ) {
    this.background = new BackgroundTasks({ log: deps.side.logger });
    this.refusals = new JobLendingRejectionCache(deps.side);
    this.estimates = new OffloadEstimates(deps.side);
    this.lent = new OffloadedJobDispatcher({ ...deps, refusals: this.refusals, background: this.background });
    this.wakeup = new WakeupSignal(deps.side.clock);
  }

  async start(): Promise<void> {
    const { keeper, log, clock } = this.deps.side;
    for (const { job } of keeper.jobsElsewhere()) await this.lent.countAgain(keeper.get(job));
    const wake = () => {
      if (!this.isIdle) this.wakeup.wake();
    };
    keeper.onInputsMissing = (item, files) => this.deferFetch(item, files);
    this.releases.push(
      () => {
        keeper.onInputsMissing = undefined;
      },
      this.estimates.listen(),
      keeper.onChange(({ job, state }) => {
        if (state !== 'running') this.lent.uncount(job);
        wake();
      }),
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
    const { queue, keeper } = this.deps.side;
    return queue.size === 0 && keeper.needs.waiting.size === 0;
  }

  /** Runs one round of offloading, and returns whether any job was offered. */
  private async round(signal: AbortSignal): Promise<boolean> {
    const { queue, keeper } = this.deps.side;
    this.lent.uncountMoved();
    const staying = new Set<TrackedJob>();
    const fits = (item: TrackedJob) => !this.pinned.has(item) && !staying.has(item);
    let wasOffered = await this.offerLacking(signal);
    while (staying.size < STAYING_MAX && keeper.dispatcher.isTaking && !signal.aborted) {
      const item = queue.last(['local'], fits, SCANNED_JOBS_MAX);
      if (item === undefined) break;
      if (await this.tryOffload(item, signal)) wasOffered = true;
      else staying.add(item);
    }
    return wasOffered;
  }

  /**
   * Offers lenders the jobs that this node cannot or must not run. Once a job finds no lender, further jobs of the same kind are
   * not offered.
   */
  private async offerLacking(signal: AbortSignal): Promise<boolean> {
    const { keeper, queue, log, clock } = this.deps.side;
    const stuck = new Map<string, string[]>();
    const slices = new EventLoopYielder('finding nodes with the tools and data that jobs need');
    let wasOffered = false;
    for (const item of [...keeper.needs.waiting.keys(), ...queue.upcoming(['remote'])]) {
      if (slices.isDue()) await slices.pause();
      if (!keeper.dispatcher.isTaking || signal.aborted) break;
      if (!canOffloadJob(this.deps.side, item) || (this.pausedUntil.get(item) ?? 0) > clock.monotonic()) continue;
      const view = await log.view(item.account);
      const job = view.get('job', item.job);
      if (job === undefined || queue.heldBy(item.job) !== undefined) continue;
      const place = item.lane === 'remote' ? JSON.stringify({ ...item.destination, claim: undefined }) : '';
      const kind = `${item.account} ${buildToolAndReferenceNeedsKey(job)} ${place}`;
      const reasons = stuck.get(kind);
      if (reasons) item.lending = reasons;
      else {
        const result = await this.offerUnchecked(item, view, job, signal);
        if (result === 'no lender') stuck.set(kind, item.lending ?? []);
        else
          this.pausedUntil.set(
            item,
            clock.monotonic() +
              (result === 'offered'
                ? getExponentialDelayMs(listPastLenders(job).length, RETURN_PAUSE)
                : POLL_BACKOFF.mostMs),
          );
        wasOffered ||= result === 'offered';
      }
    }
    return wasOffered;
  }

  private async offerUnchecked(
    item: TrackedJob,
    view: AccountView,
    job: JobRecord,
    signal: AbortSignal,
  ): Promise<'offered' | 'no lender' | 'stays'> {
    const { side, nodesWith } = this.deps;
    const { router } = side.keeper.dispatcher;
    const route = router.route(view, job, item.note);
    const packed = route.is === 'placed' ? buildUncheckedLentJobRecords(side, view, job) : { why: route.reason };
    const destination = route.is === 'placed' ? route.destination : undefined;
    const institution = destination?.institution;
    const isWaiting = () => side.keeper.needs.waiting.has(item) || (item.lane === 'remote' && side.queue.has(item.job));
    const nodes = institution === undefined ? undefined : listInstitutionNodes(this.deps.peers.list(), institution);
    if (institution !== undefined && nodes !== undefined) {
      const whyNotPlaced = (peer: string) => this.deps.whyNotPlaced?.(item.account, peer);
      const why = 'why' in packed ? packed.why : findLastingObstacle(side, job, nodes, whyNotPlaced);
      if (why !== undefined && isWaiting()) {
        side.queue.remove(item.job);
        side.keeper.needs.leave(item);
        await side.keeper.dispatcher.endWithout(item, 'error', formatUnlendableJobMessage(institution, why));
        return 'stays';
      }
      if (nodes.length === 0) {
        item.lending = [`No other node of the network is named ${institution}.`];
        return 'no lender';
      }
    }
    if ('why' in packed) {
      item.lending = [`The job stays on this node: ${packed.why.replace(/\.$/, '')}.`];
      return 'stays';
    }
    // The tools and data that members advertise are only a hint for whom to query. Each member's response decides.
    const advertising = await nodesWith?.(getJobRunRequirements(job), signal).catch(() => []);
    const { open, closed } = this.sortPeers(item.account, job, [], advertising, nodes);
    const query = this.buildSlotQuery(
      job,
      listLentJobInputFiles(packed.records),
      getRequestedResources(destination, true),
    );
    const responses = await Promise.all(
      open.map((peer) => this.querySlot(item, peer, query, signal, nodes !== undefined)),
    );
    const { to, reasons } = chooseLenderForUnrunnableJob([...responses, ...closed], listPastLenders(job));
    item.lending = reasons;
    if (to === undefined) return 'no lender';
    if (destination === undefined || !isWaiting()) return 'stays';
    // A queued job has been placed, and the rules may have changed since the query.
    if (!side.queue.has(item.job)) router.place(item, destination);
    else if (item.destination?.institution !== institution) return 'stays';
    return (await this.lent.send(item, to, packed.records, signal, true)) ? 'offered' : 'stays';
  }

  /** Starts to look for a lender that has the job's missing inputs. Returns false if they should be fetched now. */
  private deferFetch(item: TrackedJob, files: JobSlotAvailabilityRequest['files']): boolean {
    const { keeper, clock } = this.deps.side;
    if (this.options.isOff || sumFileSizes(files) < FAR_INPUT_BYTES_MIN || item.note.hasFailedAtLender) return false;
    if (item.note.check !== undefined || !canOffloadJob(this.deps.side, item)) return false;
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
        item.inputFetch = 'settled';
        keeper.wake([item.job]);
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
    const { router } = side.keeper.dispatcher;
    const view = await side.log.view(item.account);
    const job = view.get('job', item.job);
    const route = job && router.route(view, job, item.note);
    if (job === undefined || route?.is !== 'placed' || item.phase !== 'waiting') return;
    const had = listPastLenders(job);
    const lenders = this.sortPeers(item.account, job, had).open.length;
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
    const { open, closed } = this.sortPeers(item.account, job, had, [...holders, ...listInputMakers(view, job)]);
    const files = listLentJobInputFiles(packed.records);
    const query = this.buildSlotQuery(job, files, getRequestedResources(route.destination));
    const responses = await Promise.all(open.map((peer) => this.querySlot(item, peer, query, limit)));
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

  private buildSlotQuery(
    job: JobRecord,
    files: JobSlotAvailabilityRequest['files'],
    resources: JobResources | undefined,
  ): JobSlotAvailabilityRequest {
    const { tool, toolVersion, toolCode, references } = job;
    return {
      tool,
      toolVersion,
      toolDigest: getLocalToolDigest(this.deps.side, job),
      toolCode,
      references,
      resources,
      files,
    };
  }

  private async tryOffload(item: TrackedJob, signal: AbortSignal): Promise<boolean> {
    const { side, bytesPerSecond } = this.deps;
    const wait = this.estimates.waitOf(item);
    if (!canOffloadJob(this.deps.side, item) || wait === undefined || item.note.loan !== undefined) return false;
    if (item.note.check !== undefined) return this.pin(item, "it checks a volunteer's result");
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
    const { open, closed } = this.sortPeers(item.account, job, had, listInputMakers(view, job));
    let records = this.packed.get(item);
    if (records === undefined && open.length > 0) {
      const built = await buildLentJobRecords(side, view, job, side.keeper.dispatcher.router.provision(item));
      if ('why' in built) return this.pin(item, built.why);
      records = built.records;
      this.packed.set(item, records);
    }
    const files = records === undefined ? [] : listLentJobInputFiles(records);
    const query = this.buildSlotQuery(job, files, getRequestedResources(item.destination));
    const responses = await Promise.all(open.map((peer) => this.querySlot(item, peer, query, signal)));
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
    const fresh = await buildLentJobRecords(
      side,
      await side.log.view(item.account),
      job,
      side.keeper.dispatcher.router.provision(item),
    );
    this.packed.delete(item);
    return 'why' in fresh ? this.pin(item, fresh.why) : this.lent.send(item, to, fresh.records, signal);
  }

  private pin(item: TrackedJob, why: string): false {
    this.pinned.add(item);
    item.lending = [`The job stays on this node: ${why.replace(/\.$/, '')}.`];
    return false;
  }

  /** Splits the peers into those to query (most free slots first) and a sample of ineligible ones with reasons. */
  private sortPeers(
    account: string,
    job: JobRecord,
    had: readonly string[],
    preferred: readonly string[] = [],
    peers = this.deps.peers.list(),
  ) {
    const open: JobSlotLenderCandidate[] = [];
    const closed: JobOffloadDecisionInput['peers'][number][] = [];
    for (const peer of peers) {
      const { peerId, name } = peer;
      const whyNot =
        checkLenderEligibility(peer, this.options.maySendTo, had.includes(peerId)) ??
        this.deps.whyNotPlaced?.(account, peerId) ??
        this.deps.side.keeper.restedLenders.whyNot(peerId, job.tool) ??
        this.refusals.whyNot(peerId, job);
      if (whyNot === undefined) open.push(peer);
      else if (closed.length < LISTED_PEERS_MAX) closed.push({ peer: peerId, name, whyNot });
    }
    const rank = ({ peerId }: JobSlotLenderCandidate) => Number(preferred.includes(peerId));
    open.sort((a, b) => rank(b) - rank(a) || b.slots - b.running - (a.slots - a.running));
    return { open: open.slice(0, QUERIED_PEERS_MAX), closed };
  }

  private async querySlot(
    item: TrackedJob,
    { peerId: peer, name, spareCores }: JobSlotLenderCandidate,
    query: JobSlotAvailabilityRequest,
    signal: AbortSignal,
    isRemoteOnly = false,
  ) {
    const consent = spareCores ? await this.lent.getVolunteerConsent(item, peer) : {};
    let response = await this.deps.line
      .slot(peer, { ...query, ...consent }, signal)
      .catch((error: unknown): JobSlotAvailabilityResponse => {
        signal.throwIfAborted();
        this.deps.side.logger.debug({ peer, err: error }, 'failed to query a peer for a free slot');
        return { refusal: { of: 'node', reason: 'it does not lend slots or did not respond' } };
      });
    // Reject a lender without a matching tool digest (earlier releases send none). If this node lacks the tool, any
    // digest passes.
    if (
      !('refusal' in response) &&
      (response.toolDigest === undefined || response.toolDigest !== (query.toolDigest ?? response.toolDigest))
    ) {
      response = { refusal: { of: 'tool', reason: LENDER_TOOL_MISMATCH_MESSAGE } };
    }
    const { cores = 1, gpus = 0 } = query.resources ?? {};
    if (!('refusal' in response) && !response.hasResources && (cores > 1 || gpus > 0 || isRemoteOnly))
      response = {
        refusal: { of: 'job', reason: "it runs an earlier version, which cannot confirm the job's resources" },
      };
    if (!('refusal' in response)) {
      this.refusals.forget(peer);
      return {
        peer,
        name,
        lackingBytes: response.lackingBytes,
        waitMs: response.waitMs,
        bytesPerSecond: this.deps.bytesPerSecond(peer),
      };
    }
    this.refusals.remember(peer, query, response.refusal);
    return { peer, name, whyNot: response.refusal.reason };
  }
}
