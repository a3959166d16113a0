/**
 * Says what kind of item each id in a request names. Galaxy gives the same row number the same id in every table, so an
 * old id means nothing without its kind. Null marks a value that is not translated. Pure.
 */
import type { ImportedIdKind } from '../../../protocol/account/imported-ids.js';

type Kinds = Readonly<Record<string, ImportedIdKind | null>>;
type Values = Readonly<Record<string, unknown>>;

export const HDA = 'history_dataset_association';
export const HDCA = 'history_dataset_collection_association';
const LDDA = 'library_dataset_dataset_association';

const named = (kind: ImportedIdKind | null, names: string): Kinds =>
  Object.fromEntries(names.split(' ').map((name) => [name, kind]));
const lookUp = (kinds: Kinds, name: unknown) =>
  typeof name === 'string' && Object.hasOwn(kinds, name) ? kinds[name] : undefined;

/** Converts a value that no route has validated yet. `String` throws for an object such as `{"toString": 0}`. */
export const toText = (value: unknown): string => (typeof value === 'object' ? '' : String(value));

/** The kind of an id in a path, by the segment before it. */
const BY_SEGMENT: Kinds = {
  ...named('history', 'histories history'),
  ...named(HDA, 'datasets dataset contents display_application'),
  ...named(HDCA, 'dataset_collections collection'),
  ...named('dataset_collection_element', 'dataset_collection_element'),
  ...named('job', 'jobs'),
  ...named('stored_workflow', 'workflows workflow'),
  ...named('workflow_invocation', 'invocations usage'),
  ...named('workflow_invocation_step', 'steps'),
  ...named('page', 'pages page'),
  ...named('page_revision', 'revisions'),
  ...named('visualization', 'visualizations visualization'),
  ...named('library', 'libraries'),
  ...named('library_folder', 'folders'),
  ...named('galaxy_user', 'users user'),
  ...named('api_keys', 'api_keys'),
  ...named('role', 'roles'),
  ...named('galaxy_group', 'groups'),
  ...named('quota', 'quotas'),
  ...named('drs_hda', 'objects drs_download'),
};

/** Segments that are followed by a name, or by an id of something that is not imported. */
const WITHOUT_IDS = new Set(
  (
    'access archive authnz broadcast container_resolvers converted courses credentials custom_builds datatypes decode ' +
    'disconnect display display_data dynamic_tools encode entry_points ep exports favorites fields files genomes h interactivetool ' +
    'join keep licenses link notifications p plugins raw resumable_upload short_term_storage tags tasks theme tool_data ' +
    'tool_landings tool_panels tool_requests tool_shed_repositories tools tours trs_consume u unprivileged_tools v ' +
    'versions w workflow_landings file_source_instances'
  ).split(' '),
);

/** Exceptions, by what precedes the id in the path. Other parameters are written as `:`. */
const BY_PATH: readonly (readonly [RegExp, ImportedIdKind | null])[] = [
  [/^\/api\/libraries\/(datasets|:\/contents)$|^\/libraries\/folders\/:\/datasets?$/, 'library_dataset'],
  [/^\/api\/dataset_collections\/:\/contents$/, 'dataset_collection'],
  [/^\/api\/workflows\/download$/, 'stored_workflow'],
  [/^\/api\/libraries\/datasets\/download$|^\/api\/users\/:\/(usage|credentials\/:\/groups)$/, null],
  [/^(\/static)?\/plugins\/|^\/static\/|\/:$/, null],
];

/** The kind of the ids in a field of a query or body, by the field's name without a trailing `[]`. */
export const ID_FIELD_KINDS: Kinds = {
  ...named('history', 'history_id history_ids from_history_id source_history target_history_ids'),
  ...named(HDA, 'dataset_id from_hda_id hda_ids source_content_ids'),
  ...named(HDCA, 'from_hdca_id hdca_id hdca_ids'),
  ...named('job', 'job_id job_ids rerun_remap_job_id'),
  ...named('implicit_collection_jobs', 'implicit_collection_jobs_id implicit_collection_jobs_ids'),
  ...named('stored_workflow', 'workflow_id workflow_ids shared_workflow_id'),
  ...named('workflow_invocation', 'invocation_id'),
  ...named('visualization', 'import_id visualization_id'),
  ...named('library_folder', 'folder_id folder_ids encoded_folder_id library_folder_id'),
  ...named('library_dataset', 'ld_ids'),
  ...named('galaxy_user', 'user_id user_ids in_users'),
  ...named('galaxy_group', 'group_ids in_groups'),
  ...named('role', 'role_ids roles in_roles access manage modify access_ids add_ids modify_ids manage_ids'),
  ...named('role', 'DATASET_ACCESS DATASET_MANAGE_PERMISSIONS'),
  ...named('role', 'LIBRARY_ACCESS_in LIBRARY_ADD_in LIBRARY_MODIFY_in LIBRARY_MANAGE_in'),
};

/** The values of `src`, `source`, `type` and similar fields, which give the kind of the id beside them. */
const BY_SOURCE: Kinds = {
  ...named(HDA, 'hda dataset fasta HistoryDatasetAssociation'),
  ...named(HDCA, 'hdca dataset_collection collection HistoryDatasetCollectionAssociation'),
  ...named('dataset_collection_element', 'dce'),
  ...named(LDDA, 'ldda LibraryDatasetDatasetAssociation'),
  ...named('library_dataset', 'ld library'),
  ...named('library_folder', 'library_folder'),
  ...named('history', 'History'),
  ...named('page', 'Page'),
  ...named('stored_workflow', 'StoredWorkflow'),
  ...named('visualization', 'Visualization'),
  ...named('job', 'Job'),
  ...named('workflow_invocation', 'WorkflowInvocation'),
  ...named('implicit_collection_jobs', 'ImplicitCollectionJobs'),
};

/** The fields whose kind is in another field of the same object. */
export const SOURCE_FIELDS: Readonly<Record<string, readonly string[]>> = {
  id: ['src', 'history_content_type', 'type'],
  content: ['source'],
  item_id: ['item_class'],
  'len|value': ['len|type'],
  seed_id: ['seed_src'],
  seed_scope_id: ['seed_scope_src'],
};

/** The kind of the fields `id`, `ids` and `item_ids`, which name the subject of the route or of the client's page. */
const SUBJECTS: readonly (readonly [RegExp, ImportedIdKind])[] = [
  [/^\/admin\/.*quota/, 'quota'],
  [/^\/admin\/.*_group$/, 'galaxy_group'],
  [/^\/admin\/.*_role$/, 'role'],
  [/^\/admin\/.*(_user|_password|impersonate)$/, 'galaxy_user'],
  [/^\/(published\/|api\/storage\/)?histor(y|ies)\b|^\/api\/histories\/batch\//, 'history'],
  [/^\/(published\/)?workflows?\b/, 'stored_workflow'],
  [/^\/(published\/)?pages?\b/, 'page'],
  [/^\/(published\/|plugins\/)?visualizations?\b/, 'visualization'],
  [/^\/(api\/storage\/)?datasets?\b|^\/tool_runner\/rerun$/, HDA],
];

/**
 * Returns the kind of the id that follows `path`, in which other parameters are written as `:`. Undefined if the place
 * is unknown. `options` are the request's query and body.
 */
export function getPathIdKind(path: string, options: Values = {}): ImportedIdKind | null | undefined {
  const exception = BY_PATH.find(([pattern]) => pattern.test(path));
  const segment =
    path
      .replace(/\/deleted$/, '')
      .split('/')
      .at(-1) ?? '';
  const kind = exception ? exception[1] : WITHOUT_IDS.has(segment) ? null : lookUp(BY_SEGMENT, segment);
  if (kind === HDA && options.hda_ldda === 'ldda') return LDDA;
  if (kind === HDA && segment === 'contents' && /^dataset_collection/.test(toText(options.type))) return HDCA;
  return withInstance(kind, options);
}

/** Returns the kind of the ids in a field of `object`, which is part of a request to `path`. */
export function getFieldIdKind(path: string, object: Values, field: string): ImportedIdKind | null | undefined {
  const name = field.replace(/(\[\]|%5B%5D)$/, '');
  if (name === 'history') return path.startsWith('/api/node/') ? 'history' : undefined;
  const subject = ['id', 'ids', 'item_ids'].includes(name) ? SUBJECTS.find(([at]) => at.test(path))?.[1] : undefined;
  return withInstance(subject ?? getReferenceKind(object, name) ?? lookUp(ID_FIELD_KINDS, name), object);
}

/** Returns the kind of a field whose object states it, as in `{src: 'hda', id}`. */
export function getReferenceKind(object: Values, field: string): ImportedIdKind | undefined {
  const sources = Object.hasOwn(SOURCE_FIELDS, field) ? SOURCE_FIELDS[field] : undefined;
  return getSourceKind(sources?.map((source) => object[source]).find((value) => value != null));
}

export function getSourceKind(source: unknown): ImportedIdKind | undefined {
  return lookUp(BY_SOURCE, source) ?? undefined;
}

/** With `instance=true`, a workflow's id is that of one of its versions. */
function withInstance(kind: ImportedIdKind | null | undefined, { instance }: Values) {
  return kind === 'stored_workflow' && /^(true|1|yes|on|t|y)$/i.test(toText(instance)) ? 'workflow' : kind;
}
