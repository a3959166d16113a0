/** Refuses requests that a server cannot take now. The refusals pass through its error handler, so they have its usual format. */
import type { FastifyInstance } from 'fastify';
import { doorErrors } from './early-replies.js';
import { exceedsShare } from './web-connections.js';

/** The server must be made with `return503OnClosing: false`, or Fastify answers first in a format of its own. */
export function shedLoad(app: FastifyInstance): void {
  let isStopping = false;
  app.addHook('preClose', async () => {
    isStopping = true;
  });
  app.addHook('onRequest', (request, _reply, done) => {
    if (isStopping) done(doorErrors('stopping'));
    else done(exceedsShare(request.raw) ? doorErrors('no-room') : undefined);
  });
}
