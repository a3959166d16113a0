/**
 * Says what kind of item each id in a request names. Galaxy gives the same row number the same id in every table, so an
 * old id means nothing without its kind. This file has Galaxy's naming conventions; a route states its exceptions in the
 * rule `ids`. Null marks a value that is not translated. Pure.
 */
import type { ImportedIdKind } from '../../../protocol/account/imported-ids.js';

export type Kinds = Readonly<Record<string, ImportedIdKind | null>>;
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
  ...named(HDA, 'datasets dataset contents display_application display_applications'),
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

/** Exceptions among the web client's pages, which have no routes that could state them. Other ids are written as `:`. */
const BY_PAGE_PATH: readonly (readonly [RegExp, ImportedIdKind | null])[] = [
  [/^\/libraries\/folders\/:\/datasets?$/, 'library_dataset'],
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

/** The kind of the fields `id`, `ids` and `item_ids`, which name the subject of a page of the web client. */
const PAGE_SUBJECTS: readonly (readonly [RegExp, ImportedIdKind])[] = [
  [/^\/admin\/.*quota/, 'quota'],
  [/^\/admin\/.*_group$/, 'galaxy_group'],
  [/^\/admin\/.*_role$/, 'role'],
  [/^\/admin\/.*(_user|_password|impersonate)$/, 'galaxy_user'],
  [/^\/(published\/)?histor(y|ies)\b/, 'history'],
  [/^\/(published\/)?workflows?\b/, 'stored_workflow'],
  [/^\/(published\/)?pages?\b/, 'page'],
  [/^\/(published\/|plugins\/)?visualizations?\b/, 'visualization'],
  [/^\/datasets?\b/, HDA],
];

/** Returns the last segment of a path that names a resource. */
function getResourceSegment(path: string): string | undefined {
  return path
    .replace(/\/deleted$/, '')
    .split('/')
    .at(-1);
}

/** Returns the kind of the id that follows `path` in a page's address, in which other ids are written as `:`. */
export function getPagePathIdKind(path: string): ImportedIdKind | null | undefined {
  const exception = BY_PAGE_PATH.find(([pattern]) => pattern.test(path));
  return exception ? exception[1] : lookUp(BY_SEGMENT, getResourceSegment(path));
}

/** Returns the kinds of the fields in a page's query that depend on the page. */
export function getPageFieldKinds(path: string): Kinds {
  return getSubjectKinds(PAGE_SUBJECTS.find(([pattern]) => pattern.test(path))?.[1]);
}

function getSubjectKinds(subject: ImportedIdKind | undefined): Kinds {
  return subject === undefined ? {} : named(subject, 'id ids item_ids');
}

export interface RouteParameter {
  name: string;
  /** The path before the parameter, in which other parameters are written as `:`. */
  before: string;
  /** Undefined if neither the route's rule `ids` nor the segment before the parameter gives a kind. */
  kind: ImportedIdKind | null | undefined;
}

export function listRouteParameters(route: string, stated: Kinds = {}): RouteParameter[] {
  return Array.from(route.matchAll(/\/(?::(\w+)|\*)/g), ({ 1: name = '*', index }) => {
    const before = route.slice(0, index).replace(/:[^/]+/g, ':');
    const kind = Object.hasOwn(stated, name) ? stated[name] : lookUp(BY_SEGMENT, getResourceSegment(before));
    return { name, before, kind };
  });
}

/** Returns the kind of a path parameter's id in one request. `options` are the request's query and body. */
export function getParameterIdKind({ kind, before }: RouteParameter, options: Values) {
  if (kind === HDA && options.hda_ldda === 'ldda') return LDDA;
  const isContent = kind === HDA && getResourceSegment(before) === 'contents';
  if (isContent && /^dataset_collection/.test(toText(options.type))) return HDCA;
  return withInstance(kind, options);
}

/** Returns the kind of the ids in a field of `object`. `stated` has the kinds that depend on the route or page. */
export function getFieldIdKind(stated: Kinds, object: Values, field: string): ImportedIdKind | null | undefined {
  const name = field.replace(/(\[\]|%5B%5D)$/, '');
  return withInstance(lookUp(stated, name) ?? getReferenceKind(object, name) ?? lookUp(ID_FIELD_KINDS, name), object);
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
