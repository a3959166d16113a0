/** Fetches a peer's member list and merges it into the local one. Each item is verified by its own signature. */
import { describeError, isDomainError } from '../runtime/errors.js';
import type { Logger } from '../runtime/logging/logger.js';
import type { P2pHost } from '../runtime/p2p/host.js';
import type { NodeMembershipList } from '../trust/members.js';
import { callPeer } from '../wire/rpc.js';
import { fetchMemberListCall } from './members.js';

/** Maximum number of pages to fetch. A full member list has about fifteen. */
const PAGES_MAX = 100;

export async function fetchMemberList(...request: Parameters<typeof tryFetchMemberList>): Promise<void> {
  await tryFetchMemberList(...request);
}

/** Returns false if the peer may have items that were not merged. */
export async function tryFetchMemberList(
  deps: { host: Pick<P2pHost, 'openStream'>; members: NodeMembershipList; log: Logger },
  peer: string,
  signal?: AbortSignal,
): Promise<boolean> {
  const { host, members, log } = deps;
  try {
    // Send the local member list's initial version with every request. An updated one could make the two lists look
    // equal before all pages are fetched.
    const version = members.version();
    let after: string | undefined;
    for (let pages = 0; pages < PAGES_MAX; pages++) {
      const page = await callPeer(
        host,
        peer,
        fetchMemberListCall,
        { version, ...(after === undefined ? {} : { after }) },
        signal,
      );
      await members.merge(page.tokens);
      // Stop at the last page, or if the peer's cursor does not advance.
      if (page.next === undefined || (after !== undefined && page.next <= after)) return true;
      after = page.next;
    }
  } catch (error) {
    log.debug({ peer, reason: describeError(error) }, 'failed to sync the member list with a peer');
    // A client that does not serve the protocol has no list to offer.
    return isDomainError(error, 'host/not-supported');
  }
  return false;
}
