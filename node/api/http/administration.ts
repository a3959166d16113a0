/**
 * Identifies the administration requests that a node serves even if the administrator's home is another node. The
 * administrator's own work still goes to the home node. See docs/design/decisions/079-administrators.md.
 */
import type { FastifyRequest } from 'fastify';

/** The resources under /api that belong to the node or its institution. */
const RESOURCES = new Set([
  'configuration',
  'container_resolvers',
  'courses',
  'datatypes',
  'dependency_resolvers',
  'dynamic_tools',
  'folders',
  'groups',
  'job_lock',
  'libraries',
  'quotas',
  'roles',
  'tool_data',
  'tool_panels',
  'tool_shed_repositories',
  'tours',
  'users',
  'version',
  'whoami',
]);
const OTHER_PATHS = [
  /^\/(admin|data_manager|forms)(\/|$)/,
  /^\/user\/(login|logout|create)$/,
  /^\/api\/jobs\/([0-9a-f]{16}){1,2}(\/|$)/,
  /^\/api\/node\/(admin|status)(\/|$)/,
  /^\/api\/notifications(\/broadcast.*)?$/,
  /^\/api\/tools\/.+\/(reload|dependencies|install_dependencies)$/,
];
const READ_PATHS = /^\/api\/(tools(\/.*)?|jobs|invocations|workflows\/missing_tools)$/;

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
  const [path = ''] = request.url.split('?');
  const [, root, resource = ''] = path.split('/');
  if (root === 'api' && RESOURCES.has(resource)) return true;
  if (OTHER_PATHS.some((paths) => paths.test(path))) return true;
  if (request.headers['run-as'] || (request.query as Record<string, unknown>).run_as) return true;
  // Treat every GET from an admin page as administration too, because the web client also loads the user's histories
  // when it starts.
  const page = request.headers.referer?.replace(/^https?:\/\/[^/]+/, '');
  return request.method === 'GET' && (READ_PATHS.test(path) || isAdminPage(page));
}
