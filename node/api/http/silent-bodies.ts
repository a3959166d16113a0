/**
 * A request may take as long as its body goes on coming: a large form over a slow line takes hours. Only one whose sender
 * has fallen silent is ended. Node's own `requestTimeout` counts the whole request, so it is off; what is watched here is
 * the connection's `timeout`, which comes after a time without a byte in either direction.
 */
import type { IncomingMessage, ServerResponse } from 'node:http';
import type { Socket } from 'node:net';

export const BODY_SILENCE_MS = 120_000;

/** Call it when a request comes. A server ends every connection at its `timeout` unless somebody listens. */
export function endWhenSilent(request: IncomingMessage, response: ServerResponse): void {
  response.on('timeout', (socket: Socket) => {
    // What came and is not read yet is our turn: a disk may be slow, and an answer may take its time.
    const isOurTurn = request.complete || request.readableLength >= request.readableHighWaterMark;
    if (isOurTurn) socket.setTimeout(socket.timeout ?? 0);
    else socket.destroy();
  });
}
