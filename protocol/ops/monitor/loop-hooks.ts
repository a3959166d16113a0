/** Fastify hooks that report HTTP requests to the event loop monitor. Both programs use them. */

import type { ServerResponse } from 'node:http';
import { isChangeWait } from '../../runtime/http/change-waits.js';
import type { EventLoopBlockerReporter } from './loop-watch.js';

/** The fields of a fastify request that the hooks use. */
interface RoutedRequest {
  method: string;
  url?: string;
  body: unknown;
  routeOptions: { url: string | undefined };
}

/** Labels a request by its method and route pattern. Both come from fixed sets, so clients cannot create new labels. */
export function getRouteLabel({ method, routeOptions }: Omit<RoutedRequest, 'body'>): string {
  return `${method} ${routeOptions.url ?? 'unrouted'}`;
}

export function createEventLoopMonitorHttpHooks(watch: Pick<EventLoopBlockerReporter, 'handles' | 'answers'>) {
  return {
    preHandler(request: RoutedRequest, reply: { raw: ServerResponse }, done: () => void): void {
      // A waiting page does no work, so it must not be blamed for a blocked event loop.
      if (!isChangeWait(request)) watch.handles(getRouteLabel(request), reply.raw, request.body !== undefined);
      done();
    },
    onSend(request: RoutedRequest, _reply: unknown, _payload: unknown, done: () => void): void {
      watch.answers(getRouteLabel(request));
      done();
    },
  };
}
