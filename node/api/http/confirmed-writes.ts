/** Delays each response until the log entries that its request wrote are replicated to a second holder. */
import type { FastifyInstance, FastifyRequest } from 'fastify';
import type { WriteReplicationWaiter } from '../../network/replication/second-holder.js';
import { isStateChangingRequest } from './auth.js';

/**
 * Delays responses until their writes are replicated. Call before `installAuth`, which may create an anonymous account.
 */
export function installWaitForReplication(
  app: FastifyInstance,
  secondHolder: Pick<WriteReplicationWaiter, 'mark' | 'wait'>,
): void {
  const marks = new WeakMap<FastifyRequest, number>();
  const held = new WeakSet<FastifyRequest>();
  app.addHook('onRequest', (request, _reply, done) => {
    marks.set(request, secondHolder.mark());
    done();
  });
  app.addHook('onSend', (request, reply, _payload, done) => {
    // Fastify sends an empty second response if a handler returns nothing while its first one is held back.
    if (held.has(request)) return;
    const mark = marks.get(request);
    const isRead = !isStateChangingRequest(request);
    // Responses for static files and health checks never wait for replication. Those of public sign-in routes do, and
    // are recognised by their redirect.
    const isStatic = isRead && request.routeOptions.config?.public && !reply.hasHeader('location');
    if (mark === undefined || isStatic || reply.statusCode >= 400) return done();
    const waiting = secondHolder.wait(mark, { account: request.caller?.account, isRead });
    if (typeof waiting === 'boolean') return done();
    held.add(request);
    waiting
      .then(() => {
        held.delete(request);
        done();
      })
      .catch((error: Error) => reply.raw.destroy(error));
  });
}
