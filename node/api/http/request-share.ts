/** Applies per-caller fair scheduling and body limits to every request. */
import type { Socket } from 'node:net';
import type { FastifyInstance, FastifyReply, FastifyRequest } from 'fastify';
import { getClientIpOrSubnet } from '../../../protocol/runtime/addresses.js';
import type { Clock } from '../../../protocol/runtime/clock.js';
import { UntrustedInputLimitTracker } from '../../../protocol/runtime/input/limits.js';
import {
  type ApiCallerCpuAndMemoryShare,
  ApiCallerFairShareScheduler,
  UNLIMITED_CPU_AND_MEMORY_SHARE,
} from '../../../protocol/runtime/input/shares.js';
import { isAnonymousCaller } from './required-caller.js';

const requestShares = new WeakMap<FastifyRequest, ApiCallerCpuAndMemoryShare>();
const openResponses = new WeakMap<Socket, Set<() => void>>();

/** Installs per-caller fair scheduling of requests. Call after `installAuth` and before adding routes. */
export function installFairScheduling(app: FastifyInstance, clock: Clock): void {
  const shares = new ApiCallerFairShareScheduler({ clock });
  const handlerResults = new WeakMap<FastifyRequest, Promise<unknown>>();
  app.addHook('onRequest', (request, { raw }, done) => {
    const share = shares.open(callerName(request));
    requestShares.set(request, share);
    // A handler keeps running after its client disconnects, so it holds its slots until it finishes.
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
    // Health checks and static files never queue. A request with a body has already queued in the body parser.
    if (request.body === undefined && !request.routeOptions.config?.public) await getCallerFairShare(request).turn();
  });
}

/** Calls `close` when the response or its socket closes. A queued pipelined response emits no `close` of its own. */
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

export function getCallerFairShare(request: FastifyRequest): ApiCallerCpuAndMemoryShare {
  return requestShares.get(request) ?? UNLIMITED_CPU_AND_MEMORY_SHARE;
}

export function createBodyParseBudget({ caller }: FastifyRequest): UntrustedInputLimitTracker {
  return new UntrustedInputLimitTracker(
    caller && isAnonymousCaller(caller) ? 'anonymous' : 'request',
    'The body of the request',
  );
}

/** Returns the caller's fair-share key. Anonymous users are keyed by IP address, because new sessions cost nothing. */
function callerName(request: FastifyRequest): string {
  const { caller } = request;
  return isAnonymousCaller(caller)
    ? `address ${getClientIpOrSubnet(request.clientAddress)}`
    : (caller.account ?? caller.via);
}
