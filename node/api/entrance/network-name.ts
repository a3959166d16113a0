/**
 * Requests that reach a node under the network's name. Consecutive requests of one browser may reach different machines, so an
 * entrance keeps no state of its own: it relays to the coordinator whatever depends on the network's cookies or on routing.
 */
import type { FastifyRequest } from 'fastify';
import { MONITOR_PATHS } from '../../../protocol/ops/monitor/monitor.js';
import { entranceErrors } from '../../../protocol/placement/proxies.js';
import { isSafe } from '../../../protocol/wire/http-proxy.js';
import { isPageLoad, localTarget } from '../http/moved.js';
import { type Exchange, sendTo } from './forwarding.js';
import { isScript, whose } from './requests.js';

const COORDINATOR_PATHS = /^\/(network|api\/network|operator|peers)([/?]|$)/;
/** The steps of a sign-in that belong to one particular node, which the coordinator finds. */
const SIGN_IN_PATHS = /^\/(galaxy-node\/(enter|hand-off)|authnz)([/?]|$)/;
const NETWORK_COOKIE = 'galaxy_network';

/** Resolves with true when the request is answered. Errors: `entrance/not-approved`, `entrance/no-coordinator`. */
export async function serveNetworkName(exchange: Exchange): Promise<boolean> {
  const { context, detour, request, reply } = exchange;
  const { routes } = detour;
  // A load balancer asks each machine about itself.
  if (routes === undefined || MONITOR_PATHS.includes(request.routeOptions.url ?? '')) return false;
  if (routes.isEntrance && routes.canRelay && needsCoordinator(exchange)) {
    let outcome = await sendTo(exchange, routes.coordinator);
    // The first attempt may have met a stream that was just being closed.
    if (outcome === 'broken' && exchange.body.isWhole) outcome = await sendTo(exchange, routes.coordinator);
    if (outcome === 'answered') return true;
    if (request.raw.readableDidRead) throw entranceErrors('no-coordinator');
  }
  if (!COORDINATOR_PATHS.test(request.url)) return false;
  if (!routes.isEntrance && !detour.guide.isNeeded) {
    throw entranceErrors('not-approved', { node: context.identity.name });
  }
  // Without the coordinator the browser stays under this name, and its session leads to its home.
  const path = request.url.split('?')[0];
  if (path === '/network/signed-out') reply.clearCookie(NETWORK_COOKIE, { path: '/' });
  else if (!['/network/go', '/network/signed-in'].includes(path ?? '')) throw entranceErrors('no-coordinator');
  const { to } = request.query as Record<string, unknown>;
  reply.header('cache-control', 'no-store').redirect(localTarget(typeof to === 'string' ? to : undefined), 303);
  return true;
}

function needsCoordinator({ request, context }: Exchange): boolean {
  if (COORDINATOR_PATHS.test(request.url)) return true;
  if (isScript(request)) return false;
  if (isPageLoad(request)) return true;
  if (!request.routeOptions.config?.public && whose(request, context) !== undefined) return false;
  return !isSafe(request) || SIGN_IN_PATHS.test(request.url) || hasNetworkCookie(request);
}

function hasNetworkCookie({ cookies }: FastifyRequest): boolean {
  return Object.keys(cookies).some((name) => name.startsWith(NETWORK_COOKIE));
}
