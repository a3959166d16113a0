/**
 * The parts of responses whose values are not compared. This is not the place for a changed value: see exceptions.ts.
 * To find what varies, replay a release's record against that release.
 */
import { TOOL_LIST_REQUEST } from './tool-list.js';

/** A request, such as `GET /api/jobs/$job`, and paths in its response. */
type FieldRule = [request: RegExp, path: RegExp];

export interface FieldRules {
  /** Whether only the types at and below a path are compared. */
  isVariable(path: string): boolean;
  /** Whether a list may gain elements, and change their order. */
  isCatalogue(path: string): boolean;
}

const ANY = /^/;
const NODE_REPORTS = /^GET \/api\/(node\/(status|admin)|network\/)|\/operator\/api\//;

/** Values that differ between two runs of one release, between machines, or with the version. */
const VARYING: FieldRule[] = [
  // Times and durations.
  [
    ANY,
    /\.(server_startttime|ctime|create_time_pretty)$|\[(start_epoch|end_epoch|runtime_seconds)(#\d)?\]\.(raw_)?value$/,
  ],
  [ANY, /\[(cpu\.stat\.usage_usec|memory\.peak)\]\.(raw_)?value$/],
  [NODE_REPORTS, /(At|Ms|Seconds|\.at|\.now)$/],
  [/\/biocompute(\/download)?$/, /^\.etag$/],
  // Secrets.
  [/\/(api_key|api_key\/detailed|baseauth|api\/session)$/, /^(\.(api_)?key)?$/],
  [/\/api_key\/inputs$|\/reset_user_password\?/, /^\.inputs\[\]\.value$/],
  [/\/api_keys$/, /\.ends_with$/],
  [/\/api\/courses\b/, /\.join_url$/],
  [/\/operator\/api\/invitations/, /\.(id|line)$/],
  // The machine: its paths, disk, load and installed programs.
  [ANY, /\.command_line$|\[galaxy_memory_mb\]\.(raw_)?value$/],
  [NODE_REPORTS, /\.(freeBytes|jobs\.bounds|logEntriesAtRisk|peers\[\]\.(presence|reason))$/],
  [/\/missing-tools$/, /^$/],
  [/\/operator\/api\/events$/, /^\.events$/],
  [/^\w+ \/metrics\/?$/, /^$/],
  [/^GET \/api\/dependency_resolvers\/toolbox$/, /^$/],
  // The product's version.
  [NODE_REPORTS, /\.version$/],
];

/** Text that is written for people. Its wording is not promised. */
const WORDING: FieldRule[] = [
  [ANY, /\.(err_msg|err_data\.\w+|help|validated_state_message|errors\[\]\.error)$/],
  // A notification's content is a user's text. So is an Info that a user has edited.
  [ANY, /(?<!\.content)\.message$/],
  [/^(?!.*\?when=annotated$)/, /\.misc_info$/],
  [ANY, /inputs\[\]\.label$|\[[a-z_]+(#\d)?\]\.title$/],
  [NODE_REPORTS, /\.(say|text|about|why|reasons|urlReason|locationReason)$/],
  [/\/api\/(tours|datatypes|plugins)\b|\/service-info$/, /\.(description|content|title)$/],
  [/ \/admin\//, /^\.title$/],
  [/\/storage$/, /^\.description$/],
  [/\/(raw_tool_source|api\/licenses)$/, /^$/],
];

/** Lists of what the product offers, as opposed to what users have stored. */
const CATALOGUES: FieldRule[] = [
  [/^GET \/api\/(datatypes|genomes|display_applications|plugins|tours|tools\/all_requirements)\b/, /^(\.datatypes)?$/],
  [TOOL_LIST_REQUEST, /^$/],
  [/\/tool_lineages$/, /^$|\.tool_versions$/],
  [/\/tool_panels\/default$/, /\.tools$/],
  [/\/suitable_converters$/, /^$/],
  [/\/data_types_list$/, /^\.data$/],
  [/\/(get_edit|visualization\/edit)\?/, /^\.(attribute_|datatype_|conversion_)?inputs\[\]\.options$/],
  [/\/custom_builds_metadata$/, /^\.installed_builds$/],
  [ANY, /\.(display_apps|datalist)$/],
];

/** Returns the rules for a response. An error has the same fields for every request, so only general rules apply. */
export function getFieldRules(request: string, status = 200): FieldRules {
  const matcherOf = (rules: FieldRule[]) => {
    const patterns = rules
      .filter(([pattern]) => (status < 400 ? pattern.test(request) : pattern === ANY))
      .map(([, path]) => path);
    return (path: string) => patterns.some((pattern) => pattern.test(path));
  };
  return { isVariable: matcherOf([...VARYING, ...WORDING]), isCatalogue: matcherOf(CATALOGUES) };
}
