/**
 * The rules of requests whose route states none: it belongs to an embedding program, or no route matched, as for the web
 * client's pages. Releases up to 0.5.0 derived all rules from these patterns. The node's own routes never use them, so
 * do not extend them.
 */
import type { FastifyRequest } from 'fastify';

const UNSAFE_GETS = new Set([
  '/history/create_new_current',
  '/history/set_as_current',
  '/history/resume_paused_jobs',
  '/user/logout',
  '/admin/impersonate',
  '/admin/own_account',
]);
const READS_TABLES = /^\/api\/(?:tools|tool_data|workflows|genomes)\b|^\/admin\/data_tables/;
const UNTRACKED = /^\/api\/(tools|upload)(\/|$)/;
const MANAGING_ROUTES = /^\/(api\/(histories\/(deleted|batch|archived)|storage)\b|cleanup\/keep\/)/;
const PROGRESS_ROUTES = /^\/api\/(invocations|jobs)\b|\/jobs_summary$/;
/** The resources under /api that belong to the node or its institution. */
const ADMIN_RESOURCES = new Set([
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
const ADMIN_PATHS = [
  /^\/(admin|data_manager|forms)(\/|$)/,
  /^\/user\/(login|logout|create)$/,
  /^\/api\/jobs\/([0-9a-f]{16}){1,2}(\/|$)/,
  /^\/api\/node\/(admin|status)(\/|$)/,
  /^\/api\/notifications(\/broadcast.*)?$/,
  /^\/api\/tools\/.+\/(reload|dependencies|install_dependencies)$/,
];
const ADMIN_READ_PATHS = /^\/api\/(tools(\/.*)?|jobs|invocations|workflows\/missing_tools)$/;

export function deriveRulesFromPath({ routeOptions: { url: route = '' } }: FastifyRequest) {
  const progress = PROGRESS_ROUTES.test(route) ? ('progress' as const) : undefined;
  return {
    changesState: UNSAFE_GETS.has(route),
    administration: isAdministrationPath,
    readsTables: READS_TABLES.test(route),
    skipsActor: UNTRACKED.test(route),
    historyUse: MANAGING_ROUTES.test(route) ? ('none' as const) : progress,
  };
}

function isAdministrationPath({ method, url }: FastifyRequest): boolean {
  const [path = ''] = url.split('?');
  const [, root, resource = ''] = path.split('/');
  if (root === 'api' && ADMIN_RESOURCES.has(resource)) return true;
  return ADMIN_PATHS.some((paths) => paths.test(path)) || (method === 'GET' && ADMIN_READ_PATHS.test(path));
}
