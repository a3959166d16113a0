/**
 * Recognises the requests that a node answers for its administrator while her account is at home elsewhere. Her own
 * work still goes to her home. See docs/decisions/079-administrators.md.
 */
import type { FastifyRequest } from 'fastify';

/** The resources under /api that belong to the node or its institution. */
const RESOURCES = new Set([
  'configuration',
  'container_resolvers',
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
  /^\/api\/jobs\/[0-9a-f]{16}(\/|$)/,
  /^\/api\/node\/(admin|status)(\/|$)/,
  /^\/api\/notifications(\/broadcast.*)?$/,
  /^\/api\/tools\/.+\/(reload|dependencies|install_dependencies)$/,
];
const READ_PATHS = /^\/api\/(tools(\/.*)?|jobs|invocations|workflows\/missing_tools)$/;

export function isAdminPage(path: string | undefined): boolean {
  return /^\/(admin|node)([/?]|$)/.test(path ?? '');
}

/** Whether the client chose this node. A request that a peer has forwarded is meant for the account's home. */
export function isDirect(request: FastifyRequest): boolean {
  return !('remotePeer' in request.raw.socket);
}

const meantForHome = new WeakSet<FastifyRequest>();

/** A request under the network's name reaches this node by chance, so it must get the same answer at every machine. */
export function markForHome(request: FastifyRequest): void {
  meantForHome.add(request);
}

/** This only chooses the node that answers. It grants nothing, so the client's `Referer` can be believed. */
export function isAdministration(request: FastifyRequest): boolean {
  if (!isDirect(request) || meantForHome.has(request)) return false;
  const [path = ''] = request.url.split('?');
  const [, root, resource = ''] = path.split('/');
  if (root === 'api' && RESOURCES.has(resource)) return true;
  if (OTHER_PATHS.some((paths) => paths.test(path))) return true;
  if (request.headers['run-as'] || (request.query as Record<string, unknown>).run_as) return true;
  // The admin pages are part of Galaxy's client, which also reads the user's histories when it starts.
  const page = request.headers.referer?.replace(/^https?:\/\/[^/]+/, '');
  return request.method === 'GET' && (READ_PATHS.test(path) || isAdminPage(page));
}
