/**
 * Stubs for Galaxy features that this node lacks. Some list endpoints return empty lists. Other unimplemented resources
 * return 501, so that clients can tell "not implemented" from "not found".
 */
import type { FastifyInstance } from 'fastify';
import { reads } from '../http/route-rules.js';

export const EMPTY_LIST_ENDPOINTS: readonly string[] = [
  '/api/object_stores',
  '/api/object_store_templates',
  '/api/object_store_instances',
  '/api/cloud/authz',
  '/api/sanitize_allow',
];

/** The top-level resource names in Galaxy 26.1's OpenAPI document. */
const RESOURCES = new Set(
  `ai annotations authenticate chat cloud configuration container_resolvers dataset_collections datasets datatypes
  dependency_resolvers display_applications drs_download dynamic_tools entry_points events exports file_source_instances
  file_source_templates folders forms ftp_files genomes group_roles groups help histories interactivetools invocations
  item_tags job_files job_lock job_metrics jobs landings libraries licenses metrics my_tools notifications
  object_store_instances object_store_templates object_stores pages plugins proxy quotas remote_files roles
  sanitize_allow users sample_sheet_workbook search short_term_storage storage tags tasks tool_data tool_landings tool_panels
  tool_shed tool_shed_repositories toolshed tools tours trs_consume trs_search unprivileged_tools upload users version
  visualizations webhooks whoami workflow_landings workflows`
    .split(/\s+/)
    .filter((name) => name !== ''),
);

export function emptyListRoutes(app: FastifyInstance): void {
  for (const path of EMPTY_LIST_ENDPOINTS) app.get(path, reads(), async () => []);
}

/**
 * Whether the path is under a Galaxy resource for which this node has no routes at all. An unknown path under an
 * implemented resource may be the caller's mistake, so it does not count.
 */
export function isUnimplementedGalaxyApiPath(path: string, served: ReadonlySet<string>): boolean {
  return isKnownGalaxyApiPath(path) && !served.has(getApiResourceName(path) ?? '');
}

export function isKnownGalaxyApiPath(path: string): boolean {
  return RESOURCES.has(getApiResourceName(path) ?? '');
}

/** Returns the resource name in an API path, such as `histories` for `/api/histories/…`. */
export function getApiResourceName(path: string): string | undefined {
  return /^\/api\/([a-z_]+)/.exec(path)?.[1];
}
