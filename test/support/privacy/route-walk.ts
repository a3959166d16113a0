/** Turns a node's route table into requests for the owner's items, and decides which routes these have covered. */
import { parseScenario, type ReplayStep } from '../replay/steps.js';

/** Routes that are not requested, by the reason why they can tell nothing about another user. */
const UNRELATED_ROUTES: Record<string, RegExp> = {
  'they call an outside service': / \/(api\/(trs_|proxy$)|authnz|tool_runner(?!\/rerun))/,
  'they serve the node’s own catalogues':
    / \/api\/(container_resolvers|datatypes|dynamic_tools|ftp_files|genomes|licenses|plugins|remote_files|tool_data|tool_panels|tool_shed_repositories|tours|webhooks)\b/,
  'they only read the text that the caller sends':
    /^POST \/api\/(tools\/fetch\/workbook|sample_sheet_workbook|unprivileged_tools|workflows\/get_tool_predictions)/,
  'they create an item from the caller’s own input':
    /^(POST \/api\/((tool|data|file)_landings|file_source_instances(\/test)?|upload\/resumable_upload|workflows\/upload|histories\/from_store(_async)?)|PUT \/workflow\/create)$/,
  'they act on the caller’s own account':
    / \/(api\/(node\/preferred|notifications\/preferences|users\/(current\/)?recalculate_disk_usage)|history\/(resume_paused_jobs|wait_for_change))$/,
  'they describe the caller': / \/(context|node\/mine)$/,
  'they send no content, and the stream does not end; events.test.ts checks them': / \/api\/events\//,
  'they serve files of the product': / \/(static\/|plugins\/visualizations\/:name\/:folder\/)/,
  'they report the node’s totals': / \/(healthz|readyz|metrics|api\/node\/status)$/,
  'they convert any id': / \/api\/configuration\/(en|de)code\//,
  'they manage the caller’s own session and keys': / \/(user\/|galaxy-node\/|api\/authenticate\/)/,
  'they need a container; interactive.test.ts checks them': / \/(interactivetool|api\/entry_points)\//,
  'they need a secret link; sharing.test.ts and private-routes.test.ts check them': / \/display_data\//,
};

/**
 * What replaces a path parameter, by the path before it; the first match counts. `@kind` stands for each variable whose
 * name begins with that word. Routes below a history look an item up by its own id, so one open history will do.
 */
const PATH_VALUES: [before: RegExp, value: string][] = [
  [/\/histories\/$/, '@history'],
  [/\/histories\/deleted\/$/, '@history'],
  [/\/contents\/archive\/$/, 'all'],
  [/\/archive\/all\.$/, 'zip'],
  [/\/exports\/$/, 'latest'],
  [/\/libraries\/datasets\/download\/$/, 'zip'],
  [/\/libraries\/(datasets|@library\/contents)\/$/, '@shelved'],
  [/\/libraries\/$/, '@library'],
  [/\/folders\/$/, '@folder'],
  [/\/dataset_collections\/(@collection\/contents\/)?$/, '@collection'],
  [/\/dataset_collection_element\/$/, '@element'],
  [/\/(datasets|contents|display_applications?)\/$/, '@dataset'],
  [/\/(drs_download|objects)\/$/, 'hda-@dataset'],
  [/\/(jobs|tasks)\/$/, '@job'],
  [/\/tool_requests\/$/, '@request'],
  [/\/workflows\/(download\/)?$/, '@workflow'],
  [/\/(invocations|@workflow\/usage)\/$/, '@invocation'],
  [/\/@invocation\/link\/$/, 'guessed'],
  [/\/steps\/$/, '@step'],
  [/\/pages\/$/, '@page'],
  [/\/revisions\/$/, '@revision'],
  [/\/api\/visualizations\/$/, '@visualization'],
  [/\/plugins\/visualizations\/$/, 'igv'],
  [/\/short_term_storage\/$/, '@download'],
  [/\/(tool|workflow)_landings\/$/, '@landing'],
  [/\/unprivileged_tools\/$/, '$userTool'],
  [/\/file_source_instances\/$/, '$ownSource'],
  [/\/resumable_upload\/$/, '$upload'],
  [/\/notifications\/(broadcast\/)?$/, '$notification'],
  [/\/api_keys\/$/, '$apiKey'],
  [/\/cleanup\/keep\/$/, '@history'],
  [/\/courses\/(join\/)?$/, '$course'],
  [/\/credentials\/$/, '$credentials'],
  [/\/credentials\/\$credentials\/groups\/$/, '$credentialGroup'],
  [/\/(users?|roles|groups|quotas|deleted)\/$/, '$owner'],
  [/\/custom_builds\/$/, 'own'],
  [/^\/u\/$/, 'owner'],
  [/^\/u\/owner\/.\/$/, '<open|private>'],
  [/\/api\/tools\/$/, 'cat1/build'],
  [/\/tags\/$/, '<aardvark|zyzzogeton>'],
  [/\/converted\/$/, 'csv'],
  [/\/(raw|display)\/$/, 'one.txt'],
  [/\/display_applications?\/@dataset\/(igv\/)?$/, 'igv'],
  [/\/(access|usage|theme|favorites|favorites\/tools)\/$/, 'tools'],
];

/** Returns the routes to cover. The framework derives those for other methods. */
export function selectRelevantRoutes(routes: readonly string[]): string[] {
  const isRelated = (route: string) => !Object.values(UNRELATED_ROUTES).some((pattern) => pattern.test(route));
  return routes.filter((route) => /^(GET|POST|PUT|PATCH|DELETE) /.test(route) && isRelated(route));
}

/** Returns the requests for a route, which are none if one of its parameters is unknown. */
export function buildRouteSteps(route: string): ReplayStep[] {
  const [method, template = ''] = route.split(' ');
  let path = '';
  for (const part of template.split(/(:\w+|\*)/)) {
    const value = /^[:*]/.test(part) ? PATH_VALUES.find(([before]) => before.test(path))?.[1] : part;
    if (value === undefined) return [];
    path += value;
  }
  path = path.replace(/@history(?=.*@)/, '$historyOpen').replace(/@workflow(?=.*@)/, '$workflowOpen');
  // Visitors can change nothing that another user cannot, which private-routes.test.ts checks.
  return parseScenario(method === 'GET' ? `anonymous,other GET ${path}` : `other ${method} ${path} {}`);
}

/**
 * Whether a status shows that a request reached the route's access check. A change that succeeds with an empty body
 * named nobody's item, so its route needs a request that was written for it.
 */
export function isConclusive({ path, body }: ReplayStep, status: number): boolean {
  const namesItem = `${path}${body}`.includes('$');
  return status === 403 || (status === 404 && namesItem) || (status < 400 && (namesItem || body !== '{}'));
}

/** Returns a function that finds a request's route, in the router's order: fixed segments, parameters, wildcards. */
export function createRouteFinder(routes: readonly string[]): (step: ReplayStep) => string | undefined {
  const rank = (route: string) => route.replaceAll(/:\w+$|:\w+(?=\/)/g, '}').replaceAll('*', '~');
  const patterns = routes
    .toSorted((a, b) => (rank(a) < rank(b) ? -1 : 1))
    .map((route) => {
      const source = route.replaceAll('.', '\\.').replaceAll(/:\w+/g, '[^/]+').replaceAll('*', '.*');
      return { route, pattern: new RegExp(`^${source}(\\?|$)`) };
    });
  return ({ method, path }) => patterns.find(({ pattern }) => pattern.test(`${method} ${path.split('?')[0]}`))?.route;
}
