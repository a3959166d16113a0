/**
 * Handles requests addressed to the network's shared host name. A browser's consecutive requests may reach different
 * machines, so an entrance is stateless: it relays requests that depend on network cookies or routing to the
 * coordinator.
 */
import type { FastifyRequest } from 'fastify';
import { MONITOR_PATHS } from '../../../protocol/ops/monitor/monitor.js';
import { proxyPermissionErrors } from '../../../protocol/placement/proxies.js';
import { isSafeToRetryRequest } from '../../../protocol/wire/http-proxy.js';
import { getReportLinkNode } from '../../../protocol/wire/viewer-links.js';
import { isPageLoad, toSafeRedirectPath } from '../http/moved.js';
import { proxyToPeer, type RequestToForwardToPeer } from './forwarding.js';
import { getRequestUserRef, hasApiCredentials } from './requests.js';

const COORDINATOR_PATHS = /^\/(network|api\/network|operator|peers)([/?]|$)/;
/** Paths of sign-in steps that must reach one particular node, so the coordinator routes them. */
const SIGN_IN_PATHS = /^\/(galaxy-node\/(enter|hand-off)|authnz)([/?]|$)/;
const NETWORK_COOKIE = 'galaxy_network';

/**
 * Handles a request addressed to the network's host name. Returns whether a response was sent.
 * @throws `entrance/not-approved`, `entrance/no-coordinator`
 */
export async function handleNetworkHostnameRequest(exchange: RequestToForwardToPeer): Promise<boolean> {
  const { context, detour, request, reply } = exchange;
  const { routes } = detour;
  // Never relay monitoring requests, because a load balancer checks each machine individually.
  if (routes === undefined || MONITOR_PATHS.includes(request.routeOptions.url ?? '')) return false;
  if (routes.isEntrance && routes.canRelay && needsCoordinator(exchange)) {
    let outcome = await proxyToPeer(exchange, routes.coordinator);
    // Retry once, because the first attempt may have used a stream to the coordinator that was just being closed.
    if (outcome === 'broken' && exchange.body.isWhole) outcome = await proxyToPeer(exchange, routes.coordinator);
    if (outcome === 'answered') return true;
    if (request.raw.readableDidRead) throw proxyPermissionErrors('no-coordinator');
  }
  if (!COORDINATOR_PATHS.test(request.url)) return false;
  if (!routes.isEntrance && !detour.guide.isNeeded) {
    throw proxyPermissionErrors('not-approved', { node: context.identity.name });
  }
  // While the coordinator is down, the browser stays on the network's shared host name and is routed by its session
  // cookie.
  const path = request.url.split('?')[0];
  if (path === '/network/signed-out') reply.clearCookie(NETWORK_COOKIE, { path: '/' });
  else if (!['/network/go', '/network/signed-in'].includes(path ?? '')) throw proxyPermissionErrors('no-coordinator');
  const { to } = request.query as Record<string, unknown>;
  reply.header('cache-control', 'no-store').redirect(toSafeRedirectPath(typeof to === 'string' ? to : undefined), 303);
  return true;
}

function needsCoordinator({ request, context }: RequestToForwardToPeer): boolean {
  if (COORDINATOR_PATHS.test(request.url)) return true;
  const reportNode = getReportLinkNode(request.url);
  if (reportNode !== undefined) return reportNode !== context.identity.peerId;
  if (hasApiCredentials(request)) return false;
  if (isPageLoad(request)) return true;
  if (!request.routeOptions.config?.public && getRequestUserRef(request, context) !== undefined) return false;
  return !isSafeToRetryRequest(request) || SIGN_IN_PATHS.test(request.url) || hasNetworkCookie(request);
}

function hasNetworkCookie({ cookies }: FastifyRequest): boolean {
  return Object.keys(cookies).some((name) => name.startsWith(NETWORK_COOKIE));
}
