/**
 * Sends a job to the lender that offloader.ts chose, counts it against local limits, and recalls it if it is cancelled.
 *
 * The attempt is written to the account log, with the lender as executor, before the offer is sent. It is then a remote
 * job: handover/remote-runs.ts polls and reclaims it, and fence.ts rejects a late outcome.
 */

import type {
  JobOfferToLender,
  JobSlotAvailabilityRequest,
  JobSlotAvailabilityResponse,
  LendingRejection,
  LentJobAccountData,
  LentJobAttemptRef,
} from '../../../protocol/calls/lending.js';
import type { AccountLogEntriesAppliedEvent } from '../../../protocol/log/account-log.js';
import { describeError } from '../../../protocol/runtime/errors.js';
import type { BackgroundTasks } from '../../../protocol/runtime/lifecycle.js';
import { buildJobStartEntry, changeJobRecord, HERE, isJobAt } from '../queue/place.js';
import type { TrackedJob } from '../queue/tracked.js';
import { listPastLenders } from '../rules/failed-runs.js';
import { getLatestLentAttempt } from '../rules/fence.js';
import type { VolunteerConsent } from '../rules/volunteer-consent.js';
import type { JobManagerPartsForLending } from './job-side.js';
import { getLocalToolDigest, getRequestedResources } from './lendable.js';
import type { JobLendingRejectionCache } from './refusals.js';

/** Client for the requests that a borrower sends to a lender. Each call uses its protocol's deadline. */
export interface JobSlotLenderClient {
  slot(peer: string, question: JobSlotAvailabilityRequest, signal: AbortSignal): Promise<JobSlotAvailabilityResponse>;
  offer(peer: string, offer: JobOfferToLender, signal: AbortSignal): Promise<LendingRejection | undefined>;
  recall(peer: string, attempt: LentJobAttemptRef, signal: AbortSignal): Promise<void>;
}

export interface OffloadedJobDispatcherDeps {
  side: JobManagerPartsForLending;
  line: JobSlotLenderClient;
  refusals: Pick<JobLendingRejectionCache, 'remember'>;
  background: BackgroundTasks;
  /** Without these rules, no lender may pass a job to its volunteers. */
  volunteerRules?: Pick<VolunteerConsent, 'whyNot'> | undefined;
  /** Called after each job offer to a lender. */
  onLent(): void;
}

/** Whether this node may offload the job. Only the home node may; a temporary home runs its jobs itself. */
export function canOffloadJob({ leases }: Pick<JobManagerPartsForLending, 'leases'>, { account }: TrackedJob): boolean {
  const lease = leases.current(account);
  return lease !== undefined && lease.standIn === undefined;
}

export class OffloadedJobDispatcher {
  /** Offloaded jobs, which still count against this node's concurrency limits. */
  private readonly lent = new Map<string, TrackedJob>();

  constructor(private readonly deps: OffloadedJobDispatcherDeps) {}

  /** Stops counting jobs whose account has moved away, since no event reports that. */
  uncountMoved(): void {
    for (const [job, item] of this.lent) if (this.deps.side.keeper.get(job) !== item) this.uncount(job);
  }

  /** Returns the field that lets a lender's volunteers run the job. A job that has come back once runs only on nodes. */
  async getVolunteerConsent({ account, job: id }: TrackedJob, peer: string): Promise<{ mayUseVolunteers?: true }> {
    const { side, volunteerRules } = this.deps;
    if (volunteerRules === undefined) return {};
    const view = await side.log.view(account);
    const job = view.get('job', id);
    if (job === undefined || listPastLenders(job).length > 0) return {};
    return (await volunteerRules.whyNot(view, job, peer)) === undefined ? { mayUseVolunteers: true } : {};
  }

  /** Offers the job to a lender. Returns false, without offering, if the job is no longer waiting on this node. */
  async send(
    item: TrackedJob,
    to: { peer: string; name: string },
    records: LentJobAccountData,
    signal: AbortSignal,
    isUnchecked = false,
  ): Promise<boolean> {
    const { side, line } = this.deps;
    const { account, job } = item;
    const consent = await this.getVolunteerConsent(item, to.peer);
    const resources = getRequestedResources(item.destination, side.keeper.needs.waiting.has(item));
    item.isOffered = true;
    try {
      const lease = await this.recordStart(item, to);
      if (lease === undefined) return false;
      const { attempt } = item;
      const refusal = await line
        .offer(
          to.peer,
          {
            account,
            lease,
            attempt,
            records,
            toolDigest: getLocalToolDigest(side, records.job),
            ...(isUnchecked && { isUnchecked }),
            ...(resources && { resources }),
            ...consent,
            ...(item.lane === 'remote' && { isRemoteOnly: true }),
          },
          signal,
        )
        .catch((error: unknown): LendingRejection => {
          // On shutdown, leave the job assigned: the peer may have accepted it, and is queried after the restart.
          signal.throwIfAborted();
          this.recall(to.peer, { account, job, attempt });
          return { of: 'node', reason: `it did not respond to the offer (${describeError(error)})` };
        });
      if (refusal === undefined) side.logger.info({ job, peer: to.peer, attempt }, 'offloaded job to another node');
      else {
        this.deps.refusals.remember(to.peer, records.job, refusal);
        const message = `${to.name} did not take the job: ${refusal.reason.replace(/\.$/, '')}.`;
        const isAwaited = side.keeper.get(job) === item && item.phase === 'elsewhere';
        if (refusal.isFinal && item.lane === 'remote' && isAwaited)
          await side.keeper.dispatcher.endWithout(item, 'error', message);
        else await side.across.reclaim(account, [job], `${to.name} rejected the job`);
        item.lending = [message];
      }
      return true;
    } finally {
      item.isOffered = false;
      this.deps.onLent();
    }
  }

  /**
   * Dequeues the job and records its start on the peer. Returns the lease token, or undefined if nothing was recorded.
   */
  private async recordStart(item: TrackedJob, to: { peer: string; name: string }): Promise<string | undefined> {
    const { log, queue, keeper, leases, clock } = this.deps.side;
    let lease: string | undefined;
    try {
      const { view } = await log.append(item.account, (view) => {
        const job = view.get('job', item.job);
        const isOpen = job !== undefined && job.outcome === undefined && !job.cancelled;
        if (!isOpen || !canOffloadJob(this.deps.side, item) || !keeper.dispatcher.isTaking) return [];
        const awaitsLender =
          keeper.needs.waiting.has(item) || (item.inputFetch === 'deferred' && item.phase === 'waiting');
        if (isJobAt(item, 'check') || (!queue.remove(item.job) && !awaitsLender)) return [];
        lease = leases.current(item.account)?.token;
        const startedAt = clock.now();
        // The place changes before the write completes, so that the job is not queued again in the meantime.
        const note = changeJobRecord(item, {
          place: { at: 'node', peer: to.peer, run: { startedAt, wasSilent: false } },
        });
        item.attempt += 1;
        this.count(item);
        const start = { attempt: item.attempt, executor: to.peer, startedAt, lender: to.name };
        return { drafts: [buildJobStartEntry(item.job, start)], also: [queue.record(note)] };
      });
      if (lease !== undefined) keeper.consider(item, view);
      return lease;
    } catch (error) {
      if (lease === undefined) throw error;
      // The entry may have been written despite the error, so the attempt number is not reused.
      changeJobRecord(item, { place: HERE });
      this.uncount(item.job);
      keeper.wake([item.job]);
      throw error;
    }
  }

  private count(item: TrackedJob): void {
    this.lent.set(item.job, item);
    this.deps.side.queue.occupy(item);
  }

  uncount(job: string): void {
    const { queue, keeper } = this.deps.side;
    if (!this.lent.delete(job)) return;
    queue.vacate({ job });
    keeper.dispatcher.pump();
  }

  /** Counts a job that was offloaded before the node restarted against the concurrency limits. */
  async countAgain(item: TrackedJob | undefined): Promise<void> {
    if (item?.lender === undefined) return;
    const { log, keeper } = this.deps.side;
    const view = await log.view(item.account);
    const job = view.get('job', item.job);
    const route = job && keeper.dispatcher.router.route(view, job, item.note);
    if (route?.is !== 'placed' || item.lender === undefined) return;
    keeper.dispatcher.router.place(item, route.destination);
    this.count(item);
  }

  recallCancelled({ account, entries, own }: AccountLogEntriesAppliedEvent): void {
    for (const { type, payload } of own ? entries : []) {
      const job = payload.id;
      if (type !== 'job.cancelled' || typeof job !== 'string') continue;
      this.deps.background.retry('finding the lender of a cancelled job', {
        clock: this.deps.side.clock,
        details: { job },
        attempt: async () => {
          const lent = getLatestLentAttempt((await this.deps.side.log.view(account)).get('job', job));
          if (lent !== undefined) this.recall(lent.executor, { account, job, attempt: lent.attempt });
        },
      });
    }
  }

  /**
   * Asks the lender, without retrying, to drop the job. A lender that misses the request finds out when it next polls
   * the home node.
   */
  private recall(peer: string, attempt: LentJobAttemptRef): void {
    this.deps.background.run('recalling a job', (signal) =>
      this.deps.line.recall(peer, attempt, signal).catch((error: unknown) => {
        this.deps.side.logger.debug({ peer, job: attempt.job, err: error }, 'failed to recall an offloaded job');
      }),
    );
  }
}
