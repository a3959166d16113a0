/**
 * Checks whether the network's address answers, before a browser that has signed in is sent through it. After a standby has
 * taken over, that name may point at the lost machine until somebody changes it.
 */
import type { Clock } from '../../protocol/runtime/clock.js';
import { describeError } from '../../protocol/runtime/errors.js';
import type { Logger } from '../../protocol/runtime/logging/logger.js';
import { within } from '../../protocol/runtime/waiting/deadline.js';
import type { NetworkFacts } from './network-facts.js';

const CHECK_MS = 2000;
/** A failure is remembered, so that sign-ins do not each wait for a silent machine. */
const FAILURE_KEPT_MS = 30_000;

export interface AddressCheckDeps {
  facts(): Pick<NetworkFacts, 'url' | 'coordinatorSites'> | undefined;
  fetch: typeof fetch;
  clock: Clock;
  logger: Logger;
}

/** The returned function tells whether the address is down. A network that never had a standby is not checked. */
export function createAddressCheck({ facts, fetch, clock, logger }: AddressCheckDeps): () => Promise<boolean> {
  let failure: { url: string; untilMs: number } | undefined;
  return async () => {
    const network = facts();
    if (!network?.coordinatorSites?.length) return false;
    const { url } = network;
    if (failure?.url === url && clock.monotonic() < failure.untilMs) return true;
    try {
      const { status } = await within(clock, CHECK_MS, undefined, (signal) =>
        fetch(`${url}/readyz`, { method: 'HEAD', redirect: 'manual', signal }),
      );
      if (status >= 500) throw new Error(`it answered with status ${status}`);
      return false;
    } catch (error) {
      failure = { url, untilMs: clock.monotonic() + FAILURE_KEPT_MS };
      logger.warn(
        { url, reason: describeError(error) },
        "the network's address does not answer; check where its name points",
      );
      return true;
    }
  };
}
