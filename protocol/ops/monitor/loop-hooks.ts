/** Fastify hooks that report HTTP requests to the event loop monitor. Both programs use them. */
import type { ServerResponse } from 'node:http';
import type { LoopWatch } from './loop-watch.js';

/** The fields of a fastify request that the hooks use. */
interface RoutedRequest {
  method: string;
  body: unknown;
  routeOptions: { url: string | undefined };
}

/** Labels a request by its method and route pattern. Both come from fixed sets, so clients cannot create new labels. */
export function requestName({ method, routeOptions }: Omit<RoutedRequest, 'body'>): string {
  return `${method} ${routeOptions.url ?? 'unrouted'}`;
}

export function loopHooks(watch: Pick<LoopWatch, 'handles' | 'answers'>) {
  return {
    preHandler(request: RoutedRequest, reply: { raw: ServerResponse }, done: () => void): void {
      watch.handles(requestName(request), reply.raw, request.body !== undefined);
      done();
    },
    onSend(request: RoutedRequest, _reply: unknown, _payload: unknown, done: () => void): void {
      watch.answers(requestName(request));
      done();
    },
  };
}
