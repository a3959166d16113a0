/**
 * Workflow registries that implement the GA4GH Tool Registry Service (TRS), such as Dockstore and WorkflowHub.
 * Tutorials link to workflows by their TRS URL.
 */
import { unescape as percentDecoded } from 'node:querystring';
import { z } from 'zod';
import { workflowErrors } from './errors.js';

export const workflowRegistriesSchema = z
  .array(
    z.object({
      id: z.string().regex(/^[\w.-]{1,100}$/),
      label: z.string().max(255),
      /** Base URL of the API, to which `ga4gh/trs/v2` is appended. */
      api: z.url({ protocol: /^https?$/ }),
      link: z.url({ protocol: /^https?$/ }),
    }),
  )
  .max(100);
export type WorkflowRegistry = z.output<typeof workflowRegistriesSchema>[number];

export const DEFAULT_WORKFLOW_REGISTRIES: WorkflowRegistry[] = [
  { id: 'dockstore.org', label: 'Dockstore', api: 'https://dockstore.org/api', link: 'https://dockstore.org' },
  { id: 'workflowhub.eu', label: 'WorkflowHub', api: 'https://workflowhub.eu', link: 'https://workflowhub.eu' },
];

/**
 * Finds a registry by its id, or by a legacy short id such as `dockstore`.
 * @throws `workflows/not-found`
 */
export function getWorkflowRegistry(known: readonly WorkflowRegistry[], id: string): WorkflowRegistry {
  const found = known.find((one) => one.id === id || one.id.split('.')[0] === id);
  if (found === undefined) throw workflowErrors('not-found', { what: 'workflow registry', id });
  return found;
}

const TOOLS_PATH = '/ga4gh/trs/v2/tools';
const VERSIONS_PATH = '/versions/';

/** Identifies one version of a workflow in a TRS registry. The ids are not URL-encoded. */
export interface TrsAddress {
  api: string;
  tool: string;
  version: string;
}

function toolsUrl(api: string): string {
  return `${api.replace(/\/+$/, '')}${TOOLS_PATH}`;
}

export function buildTrsToolUrl({ api }: Pick<WorkflowRegistry, 'api'>, tool: string): string {
  return `${toolsUrl(api)}/${encodeURIComponent(tool)}`;
}

export function buildTrsVersionUrl({ api, tool, version }: TrsAddress): string {
  // Dockstore lists a version with the id `TOOL:NAME`, but finds it only by its name.
  const name = version.startsWith(`${tool}:`) ? version.slice(tool.length + 1) : version;
  return `${buildTrsToolUrl({ api }, tool)}${VERSIONS_PATH}${encodeURIComponent(name)}`;
}

/**
 * Parses the TRS URL of a workflow version, or of a resource below it. A URL parser cannot do this: Dockstore's ids
 * look like `#workflow/github.com/…`, and links encode them fully, partly or not at all.
 */
export function parseTrsUrl(text: string): TrsAddress | undefined {
  const url = text.trim();
  const toolsAt = url.indexOf(`${TOOLS_PATH}/`);
  if (!/^https?:\/\//i.test(url) || toolsAt < 0) return undefined;
  const rest = url.slice(toolsAt + TOOLS_PATH.length + 1);
  const versionsAt = rest.lastIndexOf(VERSIONS_PATH);
  const [version] = rest.slice(versionsAt + VERSIONS_PATH.length).split(/[/?#]/, 1);
  if (versionsAt <= 0 || !version) return undefined;
  return {
    api: url.slice(0, toolsAt),
    tool: percentDecoded(rest.slice(0, versionsAt)),
    version: percentDecoded(version),
  };
}

/** Returns the URL of the workflow file, given the version's TRS URL in any encoding. */
export function buildTrsDescriptorUrl(version: string): string {
  const address = parseTrsUrl(version);
  return `${address ? buildTrsVersionUrl(address) : version.replace(/\/+$/, '')}/GALAXY/descriptor`;
}

const SEARCH_FILTER = /(?:^|\s)(name|n|organization|o):(?:'([^']*)'|"([^"]*)"|(\S+))/g;

/**
 * Builds a TRS search URL. `name:` and `organization:` terms become filters, and other text is matched in descriptions.
 */
export function buildTrsSearchUrl({ api }: WorkflowRegistry, text: string): string {
  const query = new URLSearchParams({ toolClass: 'Workflow', descriptorType: 'GALAXY' });
  for (const [, key = '', single, double, bare = ''] of text.matchAll(SEARCH_FILTER)) {
    query.set(key.startsWith('n') ? 'name' : 'organization', single ?? double ?? bare);
  }
  const description = text.replace(SEARCH_FILTER, '').trim();
  if (description !== '') query.set('description', description);
  return `${toolsUrl(api)}?${query}`;
}

export const trsDescriptorSchema = z.looseObject({ content: z.string() });
export const trsToolVersionsSchema = z.looseObject({
  versions: z.array(z.looseObject({ id: z.string(), name: z.string().nullish() })).nullish(),
});
