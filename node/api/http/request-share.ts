/** Gives every request its caller's share of the node and the limits of its body, so that no route has to ask for them. */
import type { Socket } from 'node:net';
import type { FastifyInstance, FastifyReply, FastifyRequest } from 'fastify';
import { clientOf } from '../../../protocol/runtime/addresses.js';
import type { Clock } from '../../../protocol/runtime/clock.js';
import { Budget } from '../../../protocol/runtime/input/limits.js';
import { type Share, Shares, UNSHARED } from '../../../protocol/runtime/input/shares.js';
import { isNobody } from './auth.js';

const requestShares = new WeakMap<FastifyRequest, Share>();
const openResponses = new WeakMap<Socket, Set<() => void>>();

/** Call it after `installAuth`, and before routes are added. */
export function installShares(app: FastifyInstance, clock: Clock): void {
  const shares = new Shares({ clock });
  const handlerResults = new WeakMap<FastifyRequest, Promise<unknown>>();
  app.addHook('onRequest', (request, { raw }, done) => {
    const share = shares.open(callerName(request));
    requestShares.set(request, share);
    // A handler goes on when its client disconnects, so it keeps its slots until it has finished.
    const close = () => void Promise.resolve(handlerResults.get(request)).then(share.close, share.close);
    whenClosed(request.raw.socket, raw, close);
    done();
  });
  app.addHook('onRoute', (route) => {
    const { handler } = route;
    route.handler = function (request, reply) {
      const result = handler.call(this, request, reply);
      if (result instanceof Promise) handlerResults.set(request, result);
      return result;
    };
  });
  app.addHook('preValidation', async (request) => {
    // Health checks and static files never wait. The parser of a body has already taken the turn.
    if (request.body === undefined && !request.routeOptions.config?.public) await shareOf(request).turn();
  });
}

/** A pipelined response that is still queued emits no `close` when its socket closes, so both are watched. */
function whenClosed(socket: Socket, response: FastifyReply['raw'], close: () => void): void {
  if (response.destroyed || socket.destroyed) {
    close();
    return;
  }
  const open = openResponses.get(socket) ?? new Set();
  openResponses.set(socket, open);
  const finish = () => {
    response.off('close', finish);
    open.delete(finish);
    if (open.size === 0) socket.off('close', finishResponses);
    close();
  };
  // One listener serves all responses of a socket, because a client may pipeline any number of requests.
  if (open.size === 0) socket.once('close', finishResponses);
  open.add(finish);
  response.once('close', finish);
}

function finishResponses(this: Socket): void {
  for (const finish of openResponses.get(this) ?? []) finish();
}

export function shareOf(request: FastifyRequest): Share {
  return requestShares.get(request) ?? UNSHARED;
}

export function bodyBudget({ caller }: FastifyRequest): Budget {
  return new Budget(caller && isNobody(caller) ? 'anonymous' : 'request', 'The body of the request');
}

/** Visitors share by address, because a new visitor's session costs nothing. */
function callerName(request: FastifyRequest): string {
  const { caller } = request;
  return isNobody(caller) ? `address ${clientOf(request.clientAddress)}` : (caller.account ?? caller.via);
}
