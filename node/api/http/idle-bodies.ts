/**
 * Idle timeout for request bodies. A large form on a slow connection can take hours, so Node's `requestTimeout` is
 * disabled. A request is aborted only when the socket's `timeout` fires because the client has stopped sending.
 */
import type { IncomingMessage, ServerResponse } from 'node:http';
import type { Socket } from 'node:net';

export const REQUEST_BODY_IDLE_TIMEOUT_MS = 120_000;

/**
 * Closes the connection if the client stalls while sending the body. Overrides Node's default of closing on any
 * timeout.
 */
export function abortOnIdleBody(request: IncomingMessage, response: ServerResponse): void {
  response.on('timeout', (socket: Socket) => {
    // If the body is complete or unread data is buffered, the delay is the server's, so extend the timeout.
    const isServerBusy = request.complete || request.readableLength >= request.readableHighWaterMark;
    if (isServerBusy) socket.setTimeout(socket.timeout ?? 0);
    else socket.destroy();
  });
}
