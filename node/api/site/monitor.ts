/** Serves /healthz, /readyz and /metrics on the node's main port, and collects metrics for all other requests. */

import type { FastifyInstance } from 'fastify';
import { createEventLoopMonitorHttpHooks } from '../../../protocol/ops/monitor/loop-hooks.js';
import { type HealthAndMetricsHttpHooks, MONITOR_PATHS } from '../../../protocol/ops/monitor/monitor.js';
import { isChangeWait } from '../../../protocol/runtime/http/change-waits.js';

/** Installs the monitoring routes and hooks. Call before adding other hooks, so that rejected requests are counted. */
export function installHealthAndMetricsRoutes(app: FastifyInstance, monitor: HealthAndMetricsHttpHooks): void {
  for (const path of MONITOR_PATHS) {
    // Public routes wait neither for startup nor for authentication.
    app.all(path, { config: { public: true } }, async (request, reply) => {
      const { status, headers, body } = await monitor.answer(path, request.raw);
      return reply.code(status).headers(headers).send(body);
    });
  }
  const { preHandler, onSend } = createEventLoopMonitorHttpHooks(monitor.loop);
  app.addHook('preHandler', preHandler).addHook('onSend', onSend);
  const { countRequest } = monitor;
  if (countRequest === undefined) return;
  app.addHook('onRequest', (request, reply, done) => {
    const route = request.routeOptions.url ?? 'unrouted';
    // A streamed file is already at the threshold of Node's listener warning, and counting adds a listener.
    reply.raw.setMaxListeners(reply.raw.getMaxListeners() + 1);
    // Do not count probes, whose 503 responses are not failed requests, or pages' waits, which are not slow ones.
    if (!MONITOR_PATHS.includes(route) && !isChangeWait(request)) countRequest(route, request.method, reply.raw);
    done();
  });
}
