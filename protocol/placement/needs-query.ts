/** Queries a node, over `/galaxy/placement/1`, for the blobs that its institution's local-only accounts need. */
import { dataPlacementCalls } from '../calls/placement.js';
import type { P2pHost } from '../runtime/p2p/host.js';
import { runWithTimeout } from '../runtime/waiting/deadline.js';
import { callPeer } from '../wire/rpc.js';
import type { LocalOnlyNeedsQuery } from './blob-rules.js';

/** Well below the deadlines of the calls whose handlers wait for this query. */
const QUERY_TIMEOUT_MS = 10_000;

export function createLocalOnlyNeedsQuery(host: Pick<P2pHost, 'openStream' | 'clock'>): LocalOnlyNeedsQuery {
  return (peer, blobs) =>
    runWithTimeout(host.clock, QUERY_TIMEOUT_MS, undefined, (limit) =>
      callPeer(host, peer, dataPlacementCalls.needs, { blobs }, limit),
    );
}
