/**
 * Identifies the administration requests that a node serves even if the administrator's home is another node. The
 * administrator's own work still goes to the home node. See docs/design/decisions/079-administrators.md.
 */
import type { FastifyRequest } from 'fastify';
import { getRouteRules } from './route-rules.js';

export function isAdminPage(path: string | undefined): boolean {
  return /^\/(admin|node)([/?]|$)/.test(path ?? '');
}

/** Whether the request came straight from the client, rather than being forwarded by a peer. */
export function isDirectClientRequest(request: FastifyRequest): boolean {
  return !('remotePeer' in request.raw.socket);
}

const meantForHome = new WeakSet<FastifyRequest>();

/**
 * Marks a request for routing to the account's home node. A request to the network's shared host name reaches an
 * arbitrary node, so it must not count as administration of that node.
 */
export function markForHomeRouting(request: FastifyRequest): void {
  meantForHome.add(request);
}

/** Whether the request came through a peer or the network's shared host name, where no institution's password belongs. */
export function isRelayedRequest(request: FastifyRequest): boolean {
  return !isDirectClientRequest(request) || meantForHome.has(request);
}

/** Whether the request administers this node. Used only for routing, so trusting `Referer` grants no rights. */
export function isAdministrationRequest(request: FastifyRequest): boolean {
  if (!isDirectClientRequest(request) || meantForHome.has(request)) return false;
  const { administration } = getRouteRules(request);
  if (typeof administration === 'function' ? administration(request) : administration) return true;
  if (request.headers['run-as'] || (request.query as Record<string, unknown>).run_as) return true;
  // Treat every GET from an admin page as administration too, because the web client also loads the user's histories
  // when it starts.
  const page = request.headers.referer?.replace(/^https?:\/\/[^/]+/, '');
  return request.method === 'GET' && isAdminPage(page);
}
