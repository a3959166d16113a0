/**
 * Drains the rest of a request body after an early response (too large, not signed in, no space). Closing the
 * connection would reset it, and a client that is still sending would see a broken pipe instead of the response.
 * Draining is limited in size and time.
 * Reading the body before responding was rejected, because it delays clients that read while they send.
 */
import type { IncomingMessage, ServerResponse } from 'node:http';
import type { Cancel, Clock } from '../clock.js';

export const REQUEST_BODY_DISCARD_BYTES_MAX = 64 * 1024 ** 2;
export const REQUEST_BODY_DISCARD_MS_MAX = 10_000;
const POLL_MS = 250;

/** Call for each new request. Drains the body if the response finishes before the request is complete. */
export function discardBodyAfterResponse(request: IncomingMessage, response: ServerResponse, clock: Clock): void {
  response.once('finish', () => {
    // `complete` is undefined for requests without a real connection.
    if (request.complete !== false || request.destroyed) return;
    discardRest(request, clock);
  });
}

function discardRest(request: IncomingMessage, clock: Clock): void {
  const { socket } = request;
  const before = socket.bytesRead ?? 0;
  const until = clock.monotonic() + REQUEST_BODY_DISCARD_MS_MAX;
  // Detach the original consumer: a web stream wrapper would pause the request at each unread chunk.
  request.unpipe();
  request.removeAllListeners('data');
  request.removeAllListeners('readable');
  // Without a 'data' listener, the stream stops flowing when its last 'readable' listener is removed.
  request.on('data', () => {});
  request.resume();
  let stop: Cancel = () => {};
  const ended = () => stop();
  stop = clock.every(POLL_MS, () => {
    const isTooMuch = (socket.bytesRead ?? 0) - before > REQUEST_BODY_DISCARD_BYTES_MAX;
    if (!isTooMuch && clock.monotonic() < until) return;
    stop();
    request.destroy();
  });
  request.once('end', ended);
  request.once('close', ended);
}
