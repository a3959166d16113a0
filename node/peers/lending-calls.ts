/** Between a job's home and a node that lends it a slot, over `/galaxy/lending/1`. */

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
      /** Where the account is at home; rejects or gives undefined while it is not known. */
      homeOf: (account: string) => Promise<string | undefined>;
      clock: Clock;
      log: Logger;
    },
  ) {}

  async serve(lender: Pick<Lender, 'slot' | 'offer' | 'recall' | 'isOver'>): Promise<void> {
    await serveCalls(this.deps, 'lending', [
      answer(slotCall, async (question, { peer }) => lender.slot(peer, question)),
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

  async slot(peer: string, question: SlotQuestion, signal: AbortSignal): Promise<SlotAnswer> {
    const said = await call(this.deps.host, peer, slotCall, question, signal);
    return 'refusal' in said ? { refusal: printable(said.refusal) } : said;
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
    if (home === undefined) throw new Error(`the home of ${attempt.account} is not known`);
    return (await call(this.deps.host, home, renewCall, attempt, signal)).isOver;
  }
}

/** A peer's reason is shown to users and in terminals. */
function printable({ of, reason }: Refusal): Refusal {
  return { of, reason: withoutControlCharacters(reason) };
}
