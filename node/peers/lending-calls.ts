/** Client and server of `/galaxy/lending/1`, between a job's home node and the node that lends it a job slot. */

import {
  type LentAttempt,
  type Offer,
  offerCall,
  type Refusal,
  recallCall,
  renewCall,
  type SlotAnswer,
  type SlotQuestion,
  slotCall,
} from '../../protocol/calls/lending.js';
import type { Clock } from '../../protocol/runtime/clock.js';
import type { Logger } from '../../protocol/runtime/logging/logger.js';
import type { Host } from '../../protocol/runtime/p2p/host.js';
import { withoutControlCharacters } from '../../protocol/runtime/text/text.js';
import { answer, call, serveCalls } from '../../protocol/wire/rpc.js';
import type { Lender } from '../jobs/lending/lender.js';
import type { LenderLine } from '../jobs/lending/lent-jobs.js';

export class LendingCalls implements LenderLine {
  constructor(
    private readonly deps: {
      host: Pick<Host, 'handle' | 'openStream'>;
      /** Returns the PeerId of the account's home node. Rejects or returns undefined if it is unknown. */
      homeOf: (account: string) => Promise<string | undefined>;
      clock: Clock;
      log: Logger;
    },
  ) {}

  async serve(lender: Pick<Lender, 'slot' | 'offer' | 'recall' | 'isOver'>): Promise<void> {
    await serveCalls(this.deps, 'lending', [
      answer(slotCall, async (request, { peer }) => lender.slot(peer, request)),
      answer(offerCall, async (offer, { peer }) => {
        const refusal = await lender.offer(peer, offer);
        return refusal === undefined ? {} : { refusal };
      }),
      answer(recallCall, async (attempt, { peer }) => {
        await lender.recall(peer, attempt);
        return {};
      }),
      answer(renewCall, async (attempt) => ({ isOver: await lender.isOver(attempt) })),
    ]);
  }

  async slot(peer: string, request: SlotQuestion, signal: AbortSignal): Promise<SlotAnswer> {
    const response = await call(this.deps.host, peer, slotCall, request, signal);
    return 'refusal' in response ? { refusal: printable(response.refusal) } : response;
  }

  async offer(peer: string, offer: Offer, signal: AbortSignal): Promise<Refusal | undefined> {
    const { refusal } = await call(this.deps.host, peer, offerCall, offer, signal);
    return refusal && printable(refusal);
  }

  async recall(peer: string, attempt: LentAttempt, signal: AbortSignal): Promise<void> {
    await call(this.deps.host, peer, recallCall, attempt, signal);
  }

  async renew(attempt: LentAttempt, signal: AbortSignal): Promise<boolean> {
    const home = await this.deps.homeOf(attempt.account);
    if (home === undefined) throw new Error(`the home node of account ${attempt.account} is unknown`);
    return (await call(this.deps.host, home, renewCall, attempt, signal)).isOver;
  }
}

/** Removes control characters from a peer's rejection reason, which is shown to users and in terminals. */
function printable({ of, reason }: Refusal): Refusal {
  return { of, reason: withoutControlCharacters(reason) };
}
