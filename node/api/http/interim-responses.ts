/**
 * Tells the coordinator or node that forwarded a request that its handler is still at work. Such a proxy ends a request
 * after two silent minutes, but Galaxy's API responds to some only when an import or an installation has finished.
 */
import type { IncomingMessage, ServerResponse } from 'node:http';
import type { Clock } from '../../../protocol/runtime/clock.js';

export const INTERIM_RESPONSE_INTERVAL_MS = 30_000;

/** Call this only for a tunnel, whose other end drops them. Some clients would take one for the final response. */
export function sendInterimResponses(request: IncomingMessage, response: ServerResponse, clock: Clock): void {
  const send = () => {
    if (response.headersSent || response.destroyed) return;
    // While the body arrives, silence must still end the request of a stalled client.
    if (request.complete) response.writeProcessing();
    cancel = clock.after(INTERIM_RESPONSE_INTERVAL_MS, send);
  };
  let cancel = clock.after(INTERIM_RESPONSE_INTERVAL_MS, send);
  response.once('close', () => cancel());
}
