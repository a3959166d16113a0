/** Sends a job to the lender that offloader.ts chose, and recalls it if it is cancelled. */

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
import type { TrackedJob } from '../queue/tracked.js';
import { listPastLenders } from '../rules/failed-runs.js';
import { getLatestLentAttempt } from '../rules/fence.js';
import type { VolunteerConsent } from '../rules/volunteer-consent.js';
import type { JobPoolSide } from './job-side.js';
import { getLocalToolDigest, getRequestedResources } from './lendable.js';
import type { JobLendingRejectionCache } from './refusals.js';

/** Client for the requests that a borrower sends to a lender. Each call uses its protocol's deadline. */
export interface JobSlotLenderClient {
  slot(peer: string, question: JobSlotAvailabilityRequest, signal: AbortSignal): Promise<JobSlotAvailabilityResponse>;
  offer(peer: string, offer: JobOfferToLender, signal: AbortSignal): Promise<LendingRejection | undefined>;
  recall(peer: string, attempt: LentJobAttemptRef, signal: AbortSignal): Promise<void>;
}

export interface OffloadedJobDispatcherDeps {
  side: JobPoolSide;
  line: JobSlotLenderClient;
  refusals: Pick<JobLendingRejectionCache, 'remember'>;
  background: BackgroundTasks;
  /** Without these rules, no lender may pass a job to its volunteers. */
  volunteerRules?: Pick<VolunteerConsent, 'whyNot'> | undefined;
  /** Called after each job offer to a lender. */
  onLent(): void;
}

export class OffloadedJobDispatcher {
  constructor(private readonly deps: OffloadedJobDispatcherDeps) {}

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
    const resources = getRequestedResources(item.destination, side.needs.waiting.has(item));
    const claim = await side.jobs.atLenders.claim(item, to);
    if (claim === undefined) return false;
    try {
      const { attempt } = item;
      const refusal = await line
        .offer(
          to.peer,
          {
            account,
            lease: claim.lease,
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
        if (refusal.isFinal && item.lane === 'remote' && claim.isOpen()) await side.jobs.end(item, 'error', message);
        else await claim.release(`${to.name} rejected the job`);
        item.lending = [message];
      }
      return true;
    } finally {
      claim.close();
      this.deps.onLent();
    }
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
