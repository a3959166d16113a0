/**
 * Rejects requests while a server is overloaded or stopping. Rejections go through its error handler, so they have the
 * usual format.
 */
import type { IncomingMessage } from 'node:http';
import { doorErrors } from './early-replies.js';
import { exceedsShare } from './web-connections.js';

/** Returns two hooks for Fastify. Without `return503OnClosing: false`, Fastify would answer first in a format of its own. */
export function loadShedding() {
  let isStopping = false;
  return {
    async preClose(): Promise<void> {
      isStopping = true;
    },
    onRequest({ raw }: { raw: IncomingMessage }, _reply: unknown, done: (error?: Error) => void): void {
      if (isStopping) done(doorErrors('stopping'));
      else done(exceedsShare(raw) ? doorErrors('no-room') : undefined);
    },
  };
}
