/**
 * Rejects requests while a server is overloaded or stopping. Rejections go through its error handler, so they have the
 * usual format.
 */
import type { IncomingMessage } from 'node:http';
import { earlyHttpRejectionErrors } from './early-replies.js';
import { exceedsPerClientConnectionLimit } from './web-connections.js';

/**
 * Returns Fastify hooks that reject requests during overload or shutdown. Set `return503OnClosing: false`, or Fastify
 * responds first in its own format.
 */
export function createLoadSheddingHooks() {
  let isStopping = false;
  return {
    async preClose(): Promise<void> {
      isStopping = true;
    },
    onRequest({ raw }: { raw: IncomingMessage }, _reply: unknown, done: (error?: Error) => void): void {
      if (isStopping) done(earlyHttpRejectionErrors('stopping'));
      else done(exceedsPerClientConnectionLimit(raw) ? earlyHttpRejectionErrors('no-room') : undefined);
    },
  };
}
