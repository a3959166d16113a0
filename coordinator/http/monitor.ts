/** Serves /healthz, /readyz and /metrics at the network's address, and records metrics for all other requests. */

import type { FastifyInstance } from 'fastify';
import { createEventLoopMonitorHttpHooks } from '../../protocol/ops/monitor/loop-hooks.js';
import { type HealthAndMetricsHttpHooks, MONITOR_PATHS } from '../../protocol/ops/monitor/monitor.js';
import { isChangeWait } from '../../protocol/runtime/http/change-waits.js';

/**
 * Adds the monitoring routes and hooks. Call it before adding other hooks, or the requests that they reject are not
 * counted.
 */
export function addHealthAndMetricsRoutes(app: FastifyInstance, monitor: HealthAndMetricsHttpHooks): void {
  const own = new Set<string>();
  for (const path of MONITOR_PATHS) {
    // Match every method and a trailing slash, or the gateway would forward such requests, with the metrics token, to a
    // node.
    for (const url of [path, `${path}/`]) {
      own.add(url);
      app.all(url, async (request, reply) => {
        const { status, headers, body } = await monitor.answer(path, request.raw);
        return reply.code(status).headers(headers).header('x-galaxy-node', 'coordinator').send(body);
      });
    }
  }
  const { preHandler, onSend } = createEventLoopMonitorHttpHooks(monitor.loop);
  app.addHook('preHandler', preHandler).addHook('onSend', onSend);
  const { countRequest } = monitor;
  if (countRequest === undefined) return;
  app.addHook('onRequest', (request, reply, done) => {
    const route = request.routeOptions.url ?? 'unrouted';
    // Skip the monitoring routes, so that a health probe's 503 does not count as a failed request.
    // A page's wait would count as a slow one.
    if (!own.has(route) && !isChangeWait(request))
      countRequest(route === '/*' ? 'gateway' : route, request.method, reply.raw);
    done();
  });
}
