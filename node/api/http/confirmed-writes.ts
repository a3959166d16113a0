/** Holds back every response until a second holder has what its request wrote, so that no route has to ask for it. */
import type { FastifyInstance, FastifyRequest } from 'fastify';
import type { SecondHolder } from '../../network/replication/second-holder.js';
import { hasEffects } from './auth.js';

/** Call it before `installAuth`, which may create a visitor's account. */
export function installConfirmedWrites(app: FastifyInstance, secondHolder: Pick<SecondHolder, 'mark' | 'wait'>): void {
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
    const isRead = !hasEffects(request);
    // Static files and health checks never wait. A public route that signs somebody in ends with a redirect.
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
