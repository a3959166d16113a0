/** /healthz, /readyz and /metrics on the node's usual port, and the counting and watching of all other requests. */
import type { FastifyInstance } from 'fastify';
import { loopHooks } from '../../../protocol/ops/monitor/loop-hooks.js';
import { MONITOR_PATHS, type MonitorDoor } from '../../../protocol/ops/monitor/monitor.js';

/** Call it before any other hook is added, or requests that such a hook refuses would not be counted. */
export function installMonitor(app: FastifyInstance, monitor: MonitorDoor): void {
  for (const path of MONITOR_PATHS) {
    // A public route waits neither for the node's opening nor for an account.
    app.all(path, { config: { public: true } }, async (request, reply) => {
      const { status, headers, body } = await monitor.answer(path, request.raw);
      return reply.code(status).headers(headers).send(body);
    });
  }
  const { preHandler, onSend } = loopHooks(monitor.loop);
  app.addHook('preHandler', preHandler).addHook('onSend', onSend);
  const { countRequest } = monitor;
  if (countRequest === undefined) return;
  app.addHook('onRequest', (request, reply, done) => {
    const route = request.routeOptions.url ?? 'unrouted';
    // The 503 of a probe is no failed request.
    if (!MONITOR_PATHS.includes(route)) countRequest(route, request.method, reply.raw);
    done();
  });
}
