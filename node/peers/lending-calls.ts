/** Client and server of `/galaxy/lending/1`, between a job's home node and the node that lends it a job slot. */

import {
  askHomeIfJobStillWantedCall,
  cancelLentJobCall,
  type JobOfferToLender,
  type JobSlotAvailabilityRequest,
  type JobSlotAvailabilityResponse,
  type LendingRejection,
  type LentJobAttemptRef,
  type LentJobConsoleRequest,
  type LentJobRenewal,
  offerJobCall,
  queryJobSlotAvailabilityCall,
  readLentJobConsoleCall,
} from '../../protocol/calls/lending.js';
import type { Clock } from '../../protocol/runtime/clock.js';
import type { Logger } from '../../protocol/runtime/logging/logger.js';
import type { P2pHost } from '../../protocol/runtime/p2p/host.js';
import { withoutControlCharacters } from '../../protocol/runtime/text/text.js';
import { callPeer, defineRpcHandler, serveCalls } from '../../protocol/wire/rpc.js';
import type { JobSlotLender } from '../jobs/lending/lender.js';
import type { JobSlotLenderClient } from '../jobs/lending/lent-jobs.js';
import { PREVIOUS_RELEASE_SLOT_FIELDS } from './previous-release.js';

export class JobLendingRpcEndpoint implements JobSlotLenderClient {
  constructor(
    private readonly deps: {
      host: Pick<P2pHost, 'handle' | 'openStream'>;
      /** Returns the PeerId of the account's home node. Rejects or returns undefined if it is unknown. */
      homeOf: (account: string) => Promise<string | undefined>;
      /** Reads a borrowed job's console output for a peer. */
      readConsole: (peer: string, request: LentJobConsoleRequest) => Promise<string | undefined>;
      clock: Clock;
      log: Logger;
    },
  ) {}

  async serve(
    lender: Pick<JobSlotLender, 'slot' | 'offer' | 'recall' | 'isOver'> & Partial<Pick<JobSlotLender, 'reviewConsent'>>,
  ): Promise<void> {
    await serveCalls(
      this.deps,
      'lending',
      [
        defineRpcHandler(queryJobSlotAvailabilityCall, async (request, { peer }) => {
          const response = lender.slot(peer, request);
          return 'refusal' in response ? response : { ...response, ...PREVIOUS_RELEASE_SLOT_FIELDS };
        }),
        defineRpcHandler(offerJobCall, async (offer, { peer }) => {
          const refusal = await lender.offer(peer, offer);
          return refusal === undefined ? {} : { refusal };
        }),
        defineRpcHandler(cancelLentJobCall, async (attempt, { peer }) => {
          await lender.recall(peer, attempt);
          return {};
        }),
        defineRpcHandler(askHomeIfJobStillWantedCall, async ({ isForVolunteer, ...attempt }, { peer }) =>
          isForVolunteer && lender.reviewConsent
            ? lender.reviewConsent(peer, attempt)
            : { isOver: await lender.isOver(attempt) },
        ),
        defineRpcHandler(readLentJobConsoleCall, async (request, { peer }) => ({
          text: await this.deps.readConsole(peer, request),
        })),
      ],
      () => true,
    );
  }

  async slot(
    peer: string,
    request: JobSlotAvailabilityRequest,
    signal: AbortSignal,
  ): Promise<JobSlotAvailabilityResponse> {
    const response = await callPeer(this.deps.host, peer, queryJobSlotAvailabilityCall, request, signal);
    return 'refusal' in response ? { refusal: printable(response.refusal) } : response;
  }

  async offer(peer: string, offer: JobOfferToLender, signal: AbortSignal): Promise<LendingRejection | undefined> {
    const { refusal } = await callPeer(this.deps.host, peer, offerJobCall, offer, signal);
    return refusal && printable(refusal);
  }

  async recall(peer: string, attempt: LentJobAttemptRef, signal: AbortSignal): Promise<void> {
    await callPeer(this.deps.host, peer, cancelLentJobCall, attempt, signal);
  }

  async console(peer: string, request: LentJobConsoleRequest, signal: AbortSignal): Promise<string | undefined> {
    return (await callPeer(this.deps.host, peer, readLentJobConsoleCall, request, signal)).text;
  }

  async renew(attempt: LentJobAttemptRef, signal: AbortSignal): Promise<boolean> {
    const home = await this.requireHome(attempt.account);
    return (await callPeer(this.deps.host, home, askHomeIfJobStillWantedCall, attempt, signal)).isOver;
  }

  async renewForVolunteer(attempt: LentJobAttemptRef, signal: AbortSignal): Promise<LentJobRenewal> {
    const home = await this.requireHome(attempt.account);
    return callPeer(this.deps.host, home, askHomeIfJobStillWantedCall, { ...attempt, isForVolunteer: true }, signal);
  }

  private async requireHome(account: string): Promise<string> {
    const home = await this.deps.homeOf(account);
    if (home === undefined) throw new Error(`the home node of account ${account} is unknown`);
    return home;
  }
}

/** Removes control characters from a peer's rejection reason, which is shown to users and in terminals. */
function printable(rejection: LendingRejection): LendingRejection {
  return { ...rejection, reason: withoutControlCharacters(rejection.reason) };
}
