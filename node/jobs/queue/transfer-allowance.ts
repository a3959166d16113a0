/**
 * Limits the transfers that run at a time, for the node and for each account. The limits are concurrency limits of the
 * queue, so one account's backlog blocks no other account.
 */

import { pluralise } from '../../../protocol/runtime/text/amounts.js';
import { raceWithAbortSignal } from '../../../protocol/runtime/waiting/deadline.js';
import type { JobQueuePriorityAndLimits } from '../destination.js';
import type { FairShareQueue, FairShareQueueEntry } from './fair-share.js';

export interface TransferLimits {
  transfersMax: number;
  transfersPerAccountMax: number;
}

export const DEFAULT_TRANSFER_LIMITS: TransferLimits = { transfersMax: 16, transfersPerAccountMax: 4 };

/** Returns the limits under which an account's transfer waits. */
export function buildTransferClaim(
  account: string,
  { transfersMax: all, transfersPerAccountMax: own }: TransferLimits,
): JobQueuePriorityAndLimits {
  const downloads = (count: number) => `${pluralise(count, 'download')} at a time`;
  const limits = [
    { key: `\0transfers ${account}`, max: own, say: `each user may run ${downloads(own)}` },
    { key: '\0transfers', max: all, say: `this node runs ${downloads(all)}` },
  ];
  return { priority: 0, weight: 1, limits };
}

export interface TransferAllowanceDeps {
  queue: Pick<FairShareQueue<FairShareQueueEntry>, 'findReachedLimit' | 'occupy' | 'vacate'>;
  /** Called when a place has become free. */
  onFree(): void;
}

interface DirectTransfer {
  account: string;
  /** Names the transfer in the queue's counters. */
  job: string;
  admit(): void;
}

export class TransferAllowance {
  private readonly waiting = new Set<DirectTransfer>();
  private readonly running = new Set<DirectTransfer>();
  private lastNumber = 0;

  constructor(
    private readonly deps: TransferAllowanceDeps,
    private readonly options: { transfers: TransferLimits },
  ) {}

  /** Counts the transfers that were passed to `run`. */
  countDirect(): { running: number; queued: number } {
    return { running: this.running.size, queued: this.waiting.size };
  }

  /**
   * Runs a transfer that is a step of other work, and so has no place in the queue. It goes before the queued ones.
   * @param onWait Receives the limit that is reached, as a clause
   */
  async run<T>(
    account: string,
    signal: AbortSignal,
    work: () => Promise<T>,
    onWait: (why: string) => void,
  ): Promise<T> {
    const { queue, onFree } = this.deps;
    signal.throwIfAborted();
    const { promise: admitted, resolve: admit } = Promise.withResolvers<void>();
    const transfer = { account, job: `\0transfer ${++this.lastNumber}`, admit };
    const reached = queue.findReachedLimit(buildTransferClaim(account, this.options.transfers));
    try {
      this.waiting.add(transfer);
      this.admitWaiting();
      if (reached) onWait(reached.say);
      await raceWithAbortSignal(admitted, signal);
      return await work();
    } finally {
      this.waiting.delete(transfer);
      this.running.delete(transfer);
      queue.vacate(transfer);
      this.admitWaiting();
      onFree();
    }
  }

  /** Gives the free places to the callers of `run`. Call this before taking transfers from the queue. */
  admitWaiting(): void {
    const { queue } = this.deps;
    for (const transfer of this.waiting) {
      const claim = buildTransferClaim(transfer.account, this.options.transfers);
      if (queue.findReachedLimit(claim)) continue;
      queue.occupy({ job: transfer.job, claim });
      this.waiting.delete(transfer);
      this.running.add(transfer);
      transfer.admit();
    }
  }
}
