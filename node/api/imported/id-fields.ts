/**
 * Replaces the ids in the parts of a request. Only fields that hold ids are visited, so that a name, an annotation or a
 * tool's text parameter stays as it is even if it looks like an id. Pure, and the arguments are not changed.
 */
import type { ImportedIdKind } from '../../../protocol/account/imported-ids.js';
import { isDomainError } from '../../../protocol/runtime/errors.js';
import { parseJsonField } from '../http/form-body.js';
import {
  getFieldIdKind,
  getPagePathIdKind,
  getParameterIdKind,
  getReferenceKind,
  getSourceKind,
  HDA,
  HDCA,
  ID_FIELD_KINDS,
  type Kinds,
  type RouteParameter,
  toText,
} from './id-kinds.js';

export type IdReplacer = (id: string, kind: ImportedIdKind) => string;
export type Fields = Record<string, unknown>;

export interface FieldContext {
  /** The route's pattern, or the path of a page of the web client. */
  path: string;
  /** The kinds of the fields that depend on the route or page. */
  fieldKinds: Kinds;
  /** Whether most fields are a tool's parameters. */
  hasToolFields?: boolean | undefined;
  replace: IdReplacer;
  /** Whether the requested tool takes data in this parameter, for which a bare id is a dataset's. */
  isDataInput?: ((name: string) => boolean) | undefined;
}

/** One id, as Galaxy shows it below and from row ten million, with an optional prefix that gives its kind. */
const PREFIXED_ID = /^(\s*)(F|[a-z_]+[-|=])?((?:[0-9a-f]{16}){1,2})(\s*)$/;
const BY_PREFIX = new Map<string, ImportedIdKind>([
  ['F', 'library_folder'],
  ['hist_id=', 'history'],
  ['hda-', 'drs_hda'],
  ['ldda-', 'drs_ldda'],
  ['dataset-', HDA],
  ['dataset|', HDA],
  ['dataset_collection-', HDCA],
  ['collection|', HDCA],
  ['__collection_reduce__|', HDCA],
]);
/** Fields whose objects have id fields of their own. */
const NESTED_FIELDS = new Set(['payload', 'config', 'recipients', 'targets', 'destination', 'permissions']);
/** Fields in which only references such as `{src, id}` are ids. Their other values belong to the user. */
const REFERENCE_FIELDS = new Set([
  ...['inputs', 'ds_map', 'parameters', 'step_parameters', 'request_state'],
  ...['items', 'datasets', 'element_identifiers', 'source_content'],
]);
/** The fields that are not a tool's parameters, although the route has the rule `hasToolFields`. */
const TOOL_ROUTE_FIELDS = new Set(['id', 'history_id', 'job_id']);

/** Replaces the ids in a route's path parameters. `options` are the request's query and body. */
export function replaceParameterIds(
  parameters: readonly RouteParameter[],
  params: Fields,
  options: Fields,
  replace: IdReplacer,
): Fields {
  const result = { ...params };
  for (const parameter of parameters) {
    const { name } = parameter;
    const kind = getParameterIdKind(parameter, options);
    // Galaxy ignores the workflow in the path of an invocation, and scripts put the id of a version there.
    if (!kind || (name === 'workflow' && 'invocation' in params)) continue;
    result[name] = replaceInText(params[name], kind, replace);
  }
  return result;
}

/** Replaces the ids in the path of a page of the web client. */
export function replacePagePathIds(path: string, replace: IdReplacer): string {
  let before = '';
  const segments = path.split('/').map((segment, index) => {
    const isId = PREFIXED_ID.test(segment);
    const replaced = isId ? replaceInText(segment, getPagePathIdKind(before) ?? undefined, replace) : segment;
    if (index > 0) before += `/${isId ? ':' : segment}`;
    return replaced;
  });
  return segments.join('/');
}

/** Replaces the ids in a query or body. */
export function replaceFieldIds(fields: Fields, context: FieldContext): Fields {
  const { path, fieldKinds, hasToolFields, replace, isDataInput } = context;
  return mapFields(fields, (value, name) => {
    if (name === 'inputs' && isDataInput) return withinJson(value, (inputs) => replaceToolInputIds(inputs, context));
    if (REFERENCE_FIELDS.has(name)) return withinJson(value, (inner) => replaceReferenceIds(inner, replace));
    if (isDataInput?.(name)) return replaceDataInputIds(value, replace);
    if (hasToolFields && !TOOL_ROUTE_FIELDS.has(name)) return replaceReferenceIds(value, replace);
    if (NESTED_FIELDS.has(name)) {
      const inner = { ...context, isDataInput: undefined };
      return withinJson(value, (all) => mapItems(all, (one) => (isFields(one) ? replaceFieldIds(one, inner) : one)));
    }
    if (name === 'qv') return replaceFilterIds(fields.q, value, context);
    if (path.includes('/contents') && ['ids', 'details'].includes(name)) return replaceItemIds(value, replace);
    if (path.endsWith('/jobs_summary') && name === 'ids') return replaceTypedIds(value, fields.types, replace);
    const kind = getFieldIdKind(fieldKinds, fields, name);
    if (kind) return withinJson(value, (all) => mapItems(all, (one) => replaceInText(one, kind, replace)));
    // Without this prefix, the field is the name of a new history.
    const isHistory = name === 'history' && toText(value).startsWith('hist_id=');
    return isHistory ? replaceInText(value, undefined, replace) : value;
  });
}

function replaceToolInputIds(inputs: unknown, { isDataInput, replace }: FieldContext): unknown {
  // A tool may have a parameter of that name.
  if (!isFields(inputs) || getReferenceKind(inputs, 'id')) return replaceReferenceIds(inputs, replace);
  return mapFields(inputs, (value, name) => {
    if (name === 'rerun_remap_job_id') return replaceInText(value, 'job', replace);
    return isDataInput?.(name) ? replaceDataInputIds(value, replace) : replaceReferenceIds(value, replace);
  });
}

/** Replaces the ids in the value of a data parameter, where `src` is optional and a text is a list of ids. */
function replaceDataInputIds(value: unknown, replace: IdReplacer): unknown {
  return withinJson(value, (read) =>
    mapItems(read, (one) => {
      if (!isFields(one)) return replaceInText(one, HDA, replace);
      return mapFields(one, (inner, name) => {
        if (name === 'values') return replaceDataInputIds(inner, replace);
        const kind = name === 'id' ? getSourceKind(one.src ?? 'hda') : undefined;
        return kind ? replaceInText(inner, kind, replace) : inner;
      });
    }),
  );
}

function replaceReferenceIds(value: unknown, replace: IdReplacer): unknown {
  return mapItems(value, (one) => {
    if (!isFields(one)) return one;
    return mapFields(one, (inner, name) => {
      const kind = name === 'id' ? getReferenceKind(one, name) : undefined;
      return kind ? replaceInText(inner, kind, replace) : replaceReferenceIds(inner, replace);
    });
  });
}

/** Replaces the ids in the values of list filters, such as `q=history_id-eq&qv=ID`. */
function replaceFilterIds(filters: unknown, values: unknown, { path, replace }: FieldContext): unknown {
  const attributes = [filters].flat().map((filter) => toText(filter).split('-')[0] ?? '');
  return mapItems(values, (value, index) => {
    const attribute = attributes[index] ?? '';
    if (attribute === 'type_id') return replaceInText(value, undefined, replace);
    if (attribute === 'id' || attribute === 'encoded_id') {
      return /contents|datasets/.test(path) ? replaceItemIds(value, replace) : replaceInText(value, 'history', replace);
    }
    const kind = attribute.endsWith('_id') ? ID_FIELD_KINDS[attribute] : undefined;
    return kind ? replaceInText(value, kind, replace) : value;
  });
}

/** Replaces each id in a list that selects history items by the dataset and the collection that had it. */
function replaceItemIds(value: unknown, replace: IdReplacer): unknown {
  const expand = (id: string) => {
    const found = ([HDA, HDCA] as const).map((kind) => replaceInText(id, kind, replace)).filter((one) => one !== id);
    return found.length > 0 ? found : [id];
  };
  return mapItems(value, (list) => (typeof list === 'string' ? list.split(',').flatMap(expand).join(',') : list));
}

function replaceTypedIds(ids: unknown, types: unknown, replace: IdReplacer): unknown {
  if (typeof ids !== 'string') return ids;
  const sources = typeof types === 'string' ? types.split(',') : [];
  return ids
    .split(',')
    .map((id, index) => replaceInText(id, getSourceKind(sources[index] ?? 'Job'), replace))
    .join(',');
}

/** Replaces one id, or each of a comma-separated list. Without `kind`, only those whose prefix gives one. */
function replaceInText(text: unknown, kind: ImportedIdKind | undefined, replace: IdReplacer): unknown {
  if (typeof text !== 'string') return text;
  const replaceOne = (part: string) => {
    const [, before, prefix = '', id, after] = PREFIXED_ID.exec(part) ?? [];
    const known = prefix === '' ? kind : BY_PREFIX.get(prefix);
    return id === undefined || known === undefined ? part : `${before}${prefix}${replace(id, known)}${after}`;
  };
  return text.split(',').map(replaceOne).join(',');
}

/** Applies `map` to a value that a form may have sent as JSON text. Invalid JSON is left for the route to reject. */
function withinJson(value: unknown, map: (value: unknown) => unknown): unknown {
  if (typeof value === 'string' && !/[0-9a-f]{16}/.test(value)) return value;
  let parsed: unknown;
  try {
    parsed = parseJsonField(value, 'A field');
  } catch (error) {
    if (!isDomainError(error)) throw error;
    return value;
  }
  const mapped = map(parsed);
  if (parsed === value) return mapped;
  return mapped === parsed ? value : JSON.stringify(mapped);
}

/** Maps a value, or each item of a list and of the lists in it. Returns the value itself if nothing changes. */
function mapItems(value: unknown, map: (item: unknown, index: number) => unknown, index = 0): unknown {
  if (!Array.isArray(value)) return map(value, index);
  const mapped = value.map((item, at) => mapItems(item, map, at));
  return mapped.some((item, at) => item !== value[at]) ? mapped : value;
}

/** Maps the values of an object. Returns the object itself if nothing changes. */
function mapFields(fields: Fields, map: (value: unknown, name: string) => unknown): Fields {
  let result = fields;
  for (const [name, value] of Object.entries(fields)) {
    const mapped = map(value, name);
    if (Object.is(mapped, value)) continue;
    if (result === fields) result = { ...fields };
    result[name] = mapped;
  }
  return result;
}

/** Whether a value is a parsed object, as opposed to a list, a buffer or a stream. */
export function isFields(value: unknown): value is Fields {
  if (typeof value !== 'object' || value === null) return false;
  const prototype: unknown = Object.getPrototypeOf(value);
  return prototype === null || Object.getPrototypeOf(prototype) === null;
}
