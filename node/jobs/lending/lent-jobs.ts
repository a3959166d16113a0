/**
 * Hands a job to the lender that offloader.ts has chosen, counts it while it runs there, and recalls it if it is cancelled.
 *
 * The attempt is in the log, with the peer as its executor, before the peer hears of it. From then on the job is one that runs
 * elsewhere: handover/remote-runs.ts asks about it and takes it back, and fence.ts keeps a late outcome out.
 */

import type {
  LentAttempt,
  LoanRecords,
  Offer,
  Refusal,
  SlotAnswer,
  SlotQuestion,
} from '../../../protocol/calls/lending.js';
import type { Applied } from '../../../protocol/log/account-log.js';
import { describeError } from '../../../protocol/runtime/errors.js';
import type { Background } from '../../../protocol/runtime/lifecycle.js';
import type { JobNote } from '../queue/queue.js';
import type { TrackedJob } from '../tracked.js';
import { lentAttempt } from './fence.js';
import type { JobSide } from './job-side.js';
import { digestHere } from './lendable.js';
import type { Refusals } from './refusals.js';

/** Each call has the deadline of its protocol. */
export interface LenderLine {
  slot(peer: string, question: SlotQuestion, signal: AbortSignal): Promise<SlotAnswer>;
  offer(peer: string, offer: Offer, signal: AbortSignal): Promise<Refusal | undefined>;
  recall(peer: string, attempt: LentAttempt, signal: AbortSignal): Promise<void>;
}

export interface LentJobsDeps {
  side: JobSide;
  line: LenderLine;
  refusals: Pick<Refusals, 'remember'>;
  background: Background;
  /** Called after each offer. */
  onLent(): void;
}

/** Only the home lends a job out. A stand-in runs what was submitted to it by itself. */
export function mayLend({ leases }: Pick<JobSide, 'leases'>, { account }: TrackedJob): boolean {
  const lease = leases.current(account);
  return lease !== undefined && lease.standIn === undefined;
}

export class LentJobs {
  /** These jobs count against the limits of this node's rules wherever they run. */
  private readonly lent = new Map<string, TrackedJob>();

  constructor(private readonly deps: LentJobsDeps) {}

  /** Stops counting the jobs that left with their account, which no event announces. */
  uncountMoved(): void {
    for (const [job, item] of this.lent) if (this.deps.side.keeper.get(job) !== item) this.uncount(job);
  }

  /** False: the job was not offered, because it no longer waits here. */
  async send(
    item: TrackedJob,
    to: { peer: string; name: string },
    records: LoanRecords,
    signal: AbortSignal,
    isUnchecked = false,
  ): Promise<boolean> {
    const { side, line } = this.deps;
    const { account, job } = item;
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
            toolDigest: digestHere(side, records.job),
            ...(isUnchecked && { isUnchecked }),
          },
          signal,
        )
        .catch((error: unknown) => {
          // The peer may have it all the same, and is asked after the next start.
          signal.throwIfAborted();
          this.recall(to.peer, { account, job, attempt });
          return { of: 'node', reason: `it did not answer the offer (${describeError(error)})` } as const;
        });
      if (refusal === undefined) side.logger.info({ job, peer: to.peer, attempt }, 'a job was sent to another node');
      else {
        this.deps.refusals.remember(to.peer, records.job, refusal);
        await side.across.reclaim(account, [job], `${to.name} did not take it`);
        item.lending = [`${to.name} did not take it: ${refusal.reason.replace(/\.$/, '')}.`];
      }
      return true;
    } finally {
      item.isOffered = false;
      this.deps.onLent();
    }
  }

  /** Moves it from the queue to the peer, durably. Gives the lease under which that was done; undefined when it was not. */
  private async recordStart(item: TrackedJob, to: { peer: string; name: string }): Promise<string | undefined> {
    const { log, queue, keeper, leases, clock } = this.deps.side;
    const before = item.note;
    let lease: string | undefined;
    try {
      const { view } = await log.append(item.account, (view) => {
        const job = view.get('job', item.job);
        const isOpen = job !== undefined && job.outcome === undefined && !job.cancelled;
        if (!isOpen || !mayLend(this.deps.side, item) || !keeper.dispatcher.isTaking) return [];
        if (!queue.remove(item.job) && !keeper.needs.waiting.has(item)) return [];
        lease = leases.current(item.account)?.token;
        const startedAt = clock.now();
        const note: JobNote = { ...item.note, elsewhere: to.peer, elsewhereRun: { startedAt, wasSilent: false } };
        // Before the write has ended, so that whoever looks at it meanwhile does not put it into the queue again.
        Object.assign(item, { note, attempt: item.attempt + 1 });
        this.count(item);
        const payload = { id: item.job, attempt: item.attempt, executor: to.peer, startedAt, lender: to.name };
        return { drafts: [{ type: 'job.started', payload }], also: [queue.record(note)] };
      });
      if (lease !== undefined) keeper.consider(item, view);
      return lease;
    } catch (error) {
      if (lease === undefined) throw error;
      // The entry may be there after all, so the number of the attempt is not used again.
      item.note = before;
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

  /** Counts a job that was sent before the node restarted. */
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

  recallCancelled({ account, entries, own }: Applied): void {
    for (const { type, payload } of own ? entries : []) {
      const job = payload.id;
      if (type !== 'job.cancelled' || typeof job !== 'string') continue;
      this.deps.background.run('looking where a cancelled job runs', async () => {
        const lent = lentAttempt((await this.deps.side.log.view(account)).get('job', job));
        if (lent !== undefined) this.recall(lent.executor, { account, job, attempt: lent.attempt });
      });
    }
  }

  /** Tried once: a lender that does not hear it finds out when it renews. */
  private recall(peer: string, attempt: LentAttempt): void {
    this.deps.background.run('recalling a job', (signal) =>
      this.deps.line.recall(peer, attempt, signal).catch((error: unknown) => {
        this.deps.side.logger.debug({ peer, job: attempt.job, err: error }, 'a job could not be recalled');
      }),
    );
  }
}
