/**
 * Rejects requests while a server is overloaded or stopping. Rejections go through its error handler, so they have the
 * usual format.
 */
import type { IncomingMessage } from 'node:http';
import { httpServerErrors } from './early-replies.js';
import { exceedsPerClientLimit } from './web-connections.js';

/** Returns two hooks for Fastify. Without `return503OnClosing: false`, Fastify would answer first in a format of its own. */
export function createLoadSheddingHooks() {
  let isStopping = false;
  return {
    async preClose(): Promise<void> {
      isStopping = true;
    },
    onRequest({ raw }: { raw: IncomingMessage }, _reply: unknown, done: (error?: Error) => void): void {
      if (isStopping) done(httpServerErrors('stopping'));
      else done(exceedsPerClientLimit(raw) ? httpServerErrors('no-room') : undefined);
    },
  };
}
