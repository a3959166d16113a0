/** Leads from an address below an imported server's `galaxy_url_prefix` to the same address without it. Pure. */
import type { IncomingMessage } from 'node:http';
import { isApiPath } from '../runtime/http/api-path.js';
import {
  addImportedServerToLink,
  isLinkWithoutServer,
  namesImportedServer,
  selectServersAtHost,
} from './imported-links.js';

export interface ImportedServerAddresses {
  id?: string;
  hosts: readonly string[];
  prefixes?: readonly string[] | undefined;
}

/** The first segments of the paths of a node, its web client and the coordinator. Any member can record a prefix. */
const OWN_SEGMENTS = new Set(
  `about admin api async authnz carbon_emissions_calculations collection context custom_builds dataset datasets display_application
  display_applications file_source_instances file_source_templates ga4gh galaxy-node healthz help histories history import interactivetool
  interactivetool_entry_points jobs join libraries library login metrics network node object_store_instances operator page
  pages plugins published readyz register root rules static storage tool_landings tool_runner tools tours u upload user
  visualization visualizations welcome workflow workflow_landings workflows`.split(/\s+/),
);
const PREFIX = /^(\/[\w~%-][\w.~%+-]*)+$/;
const PREFIX_CHARS_MAX = 255;
/**
 * Galaxy's addresses for scripts, which often follow no redirect. All others are redirected, so that a prefix does not
 * lead past a reverse proxy's rule for a path such as /metrics.
 */
const FOR_SCRIPTS =
  /^\/(api\/(?!node\b|network\b)\w+|ga4gh|datasets?|display_application|history|workflow|u|user|static|tool_runner)([/?]|$)/;

/** Whether a URL is none of ours, so that it is worth looking for imported servers. */
export function mayHaveImportedPrefix(url: string): boolean {
  const first = /^\/([^/?]+)/.exec(url)?.[1];
  return first !== undefined && !OWN_SEGMENTS.has(first);
}

export function isUsablePrefix(prefix: string): boolean {
  return prefix.length <= PREFIX_CHARS_MAX && PREFIX.test(prefix) && mayHaveImportedPrefix(prefix);
}

/** Returns undefined if the request is below no prefix. The web client needs a redirect, because it reads its address. */
export function removeImportedPrefix(
  servers: readonly ImportedServerAddresses[],
  { url = '/', method, headers }: Pick<IncomingMessage, 'url' | 'method' | 'headers'>,
): { url: string; isRedirect: boolean } | undefined {
  const atHost = selectServersAtHost(servers, String(headers['x-forwarded-host'] ?? headers.host ?? ''));
  const path = `${url.split('?')[0]}/`;
  const [match, other] = (atHost.length > 0 ? atHost : servers)
    .flatMap(({ id, prefixes = [] }) => prefixes.map((prefix) => ({ id, prefix })))
    .filter(({ prefix }) => path.startsWith(`${prefix}/`) && isUsablePrefix(prefix))
    .sort((a, b) => b.prefix.length - a.prefix.length);
  if (match === undefined) return undefined;
  // Browsers read //host and /\host as another site.
  const rest = url.slice(match.prefix.length).replace(/^[/\\]*/, '/');
  const isPage = method === 'GET' && !isApiPath(rest) && (headers.accept ?? '').includes('text/html');
  const isRedirect = isPage || !FOR_SCRIPTS.test(rest);
  const server = servers.length > 1 && other?.prefix !== match.prefix ? match.id : undefined;
  const mayHaveIds = isRedirect ? isLinkWithoutServer(rest) : !namesImportedServer(rest);
  return { url: server !== undefined && mayHaveIds ? addImportedServerToLink(rest, server) : rest, isRedirect };
}
