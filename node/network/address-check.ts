/**
 * Checks that the network's address responds before a signed-in browser is redirected through it. After a standby
 * takeover, the DNS name may point to the lost machine until an operator updates it.
 */
import type { Clock } from '../../protocol/runtime/clock.js';
import { describeError } from '../../protocol/runtime/errors.js';
import type { Logger } from '../../protocol/runtime/logging/logger.js';
import { runWithTimeout } from '../../protocol/runtime/waiting/deadline.js';
import type { PeerNetworkStatusSnapshot } from './network-snapshot.js';

const CHECK_TIMEOUT_MS = 2000;
/** How long to cache that the network's address is down, so that not every sign-in waits for the check to time out. */
const FAILURE_CACHE_MS = 30_000;

export interface NetworkUrlDownCheckDeps {
  facts(): Pick<PeerNetworkStatusSnapshot, 'url' | 'coordinatorSites'> | undefined;
  fetch: typeof fetch;
  clock: Clock;
  logger: Logger;
}

/**
 * Returns a function that reports whether the network's address is down. A network that never had a standby is not
 * checked.
 */
export function createNetworkUrlDownCheck({
  facts,
  fetch,
  clock,
  logger,
}: NetworkUrlDownCheckDeps): () => Promise<boolean> {
  let failure: { url: string; untilMs: number } | undefined;
  return async () => {
    const network = facts();
    if (!network?.coordinatorSites?.length) return false;
    const { url } = network;
    if (failure?.url === url && clock.monotonic() < failure.untilMs) return true;
    try {
      const { status } = await runWithTimeout(clock, CHECK_TIMEOUT_MS, undefined, (signal) =>
        fetch(`${url}/readyz`, { method: 'HEAD', redirect: 'manual', signal }),
      );
      if (status >= 500) throw new Error(`the server responded with HTTP status ${status}`);
      return false;
    } catch (error) {
      failure = { url, untilMs: clock.monotonic() + FAILURE_CACHE_MS };
      logger.warn(
        { url, reason: describeError(error) },
        "the network's address is not responding; check its DNS record",
      );
      return true;
    }
  };
}
