/** /healthz, /readyz and /metrics at the network's address, and the counting and watching of all other requests. */
import type { FastifyInstance } from 'fastify';
import { loopHooks } from '../../protocol/ops/monitor/loop-hooks.js';
import { MONITOR_PATHS, type MonitorDoor } from '../../protocol/ops/monitor/monitor.js';

/** Call it before any other hook is added, or requests that such a hook refuses would not be counted. */
export function installMonitor(app: FastifyInstance, monitor: MonitorDoor): void {
  const own = new Set<string>();
  for (const path of MONITOR_PATHS) {
    // The gateway would pass every other method and spelling on to a node, and with it the token.
    for (const url of [path, `${path}/`]) {
      own.add(url);
      app.all(url, async (request, reply) => {
        const { status, headers, body } = await monitor.answer(path, request.raw);
        return reply.code(status).headers(headers).header('x-galaxy-node', 'coordinator').send(body);
      });
    }
  }
  const { preHandler, onSend } = loopHooks(monitor.loop);
  app.addHook('preHandler', preHandler).addHook('onSend', onSend);
  const { countRequest } = monitor;
  if (countRequest === undefined) return;
  app.addHook('onRequest', (request, reply, done) => {
    const route = request.routeOptions.url ?? 'unrouted';
    // The 503 of a probe is no failed request.
    if (!own.has(route)) countRequest(route === '/*' ? 'gateway' : route, request.method, reply.raw);
    done();
  });
}
