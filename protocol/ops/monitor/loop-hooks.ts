/** Tells the watch of the event loop about the requests of a door. Both programs use the same two hooks. */
import type { ServerResponse } from 'node:http';
import type { LoopWatch } from './loop-watch.js';

/** What is used of fastify's request. */
interface Routed {
  method: string;
  body: unknown;
  routeOptions: { url: string | undefined };
}

/** Node's parser knows a fixed list of methods, and the pattern is the door's own: no client can choose a name. */
export function requestName({ method, routeOptions }: Omit<Routed, 'body'>): string {
  return `${method} ${routeOptions.url ?? 'unrouted'}`;
}

export function loopHooks(watch: Pick<LoopWatch, 'handles' | 'answers'>) {
  return {
    preHandler(request: Routed, reply: { raw: ServerResponse }, done: () => void): void {
      watch.handles(requestName(request), reply.raw, request.body !== undefined);
      done();
    },
    onSend(request: Routed, _reply: unknown, _payload: unknown, done: () => void): void {
      watch.answers(requestName(request));
      done();
    },
  };
}
