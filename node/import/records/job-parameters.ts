/** Decodes the rows of `job_parameter` into the tool state that an archive has, with keys for the row numbers. Pure. */
import type { JsonObject, JsonValue } from '../../../protocol/account/entry.js';
import { mapSelectedTexts, removeUrlSecrets } from '../../../protocol/account/url-secrets.js';
import { isObject } from '../../toolbox/parameters/data-reference.js';
import type { GalaxyImportContext } from '../context.js';
import type { GalaxyRow } from '../source/database.js';
import { tryReadJsonColumn } from './row-values.js';

/** The start of the key of a library's dataset. That of a history's dataset is only its row number. */
export const LIBRARY_KEY_PREFIX = 'ldda:';

const DEPTH_MAX = 40;
const OLD_REFERENCE = /^(__collection_reduce__\||hdca:|dce:)?([0-9a-f]+)$/;
const OLD_SOURCES: Record<string, string> = { '__collection_reduce__|': 'hdca', 'hdca:': 'hdca', 'dce:': 'dce' };

/** The inputs that Galaxy recorded for a job, by name. Without the tool, only they tell a bare id from a number. */
export type RecordedInputs = ReadonlyMap<string, { src: string; row: number }>;

export function decodeJobParameters(
  { decodeId }: Pick<GalaxyImportContext, 'decodeId'>,
  rows: readonly GalaxyRow[],
  inputs: RecordedInputs,
): JsonObject {
  const toRow = (id: JsonValue | undefined): number | undefined => {
    if (typeof id !== 'string') return typeof id === 'number' ? id : undefined;
    return /^\d{1,15}$/.test(id) ? Number(id) : decodeId(id);
  };
  const toReference = (src: JsonValue | undefined, row: number | undefined): JsonObject =>
    src === 'ldda' ? { src: 'hda', id: `${LIBRARY_KEY_PREFIX}${row}` } : { src: src ?? null, id: row ?? null };

  /** Old releases wrote a row number, a list of them, or a number with a prefix. */
  const upgrade = (value: JsonValue, path: string): JsonObject | undefined => {
    const leaf = path.slice(path.lastIndexOf('|') + 1);
    const exact = inputs.get(path);
    const recorded = exact ?? inputs.get(`${path}1`) ?? inputs.get(leaf) ?? inputs.get(`${leaf}1`);
    if (recorded === undefined || [value].flat().some((one) => typeof one === 'object')) return undefined;
    const parts = [value]
      .flat()
      .flatMap((one) => String(one).split(','))
      .filter((one) => one !== '' && one !== 'None')
      .map((one) => OLD_REFERENCE.exec(one.trim()));
    const found = parts.map((part) => ({ src: OLD_SOURCES[part?.[1] ?? ''], row: toRow(part?.[2]) }));
    if (found.length === 0 || found.some(({ row }) => row === undefined)) return undefined;
    // Another parameter can have a similar name, as `input` beside `input1`, so the value must then match too.
    if (exact === undefined && !found.some(({ src, row }) => src !== undefined || row === recorded.row))
      return undefined;
    return { values: found.map(({ src = recorded.src, row }) => toReference(src, row)) };
  };

  const visit = (value: JsonValue, path: string, depth: number): JsonValue => {
    if (value === null || depth > DEPTH_MAX) return null;
    // Releases up to 2016 wrapped a value that was validated only when its job started.
    if (isObject(value) && value.__class__ === 'UnvalidatedValue') return visit(value.value ?? null, path, depth + 1);
    if (isObject(value) && value.__class__ === 'NoReplacement') return null;
    if (isCollectionAdapter(value)) return visit({ values: [value] }, path, depth + 1);
    if (isObject(value) && typeof value.src === 'string' && 'id' in value)
      return { ...value, ...toReference(value.src, toRow(value.id)) };
    if (isObject(value)) return visitFields(value, `${path}|`, depth + 1);
    const old = upgrade(value, path);
    if (old || !Array.isArray(value)) return old ?? value;
    return value
      .flatMap((one) => (isCollectionAdapter(one) ? [one.adapting ?? null].flat() : [one]))
      .map((one, index) => visit(one, `${path}_${index}`, depth + 1));
  };
  const visitFields = (fields: JsonObject, prefix: string, depth: number): JsonObject =>
    Object.fromEntries(Object.entries(fields).map(([name, one]) => [name, visit(one, prefix + name, depth)]));

  return visitFields(Object.fromEntries(rows.map(({ name, value }) => [String(name), decodeValue(value)])), '', 0);
}

/** Since Galaxy 25.0, datasets can stand for a collection. The job's inputs are then those datasets. */
function isCollectionAdapter(value: JsonValue): value is JsonObject & { src: 'CollectionAdapter' } {
  return isObject(value) && value.src === 'CollectionAdapter';
}

/** A value is JSON, except in the oldest rows. A number that would change, such as 1.10, stays text. */
function decodeValue(text: GalaxyRow[string]): JsonValue {
  const value = /^(?:NaN|-?Infinity)?$/.test(String(text))
    ? undefined
    : (tryReadJsonColumn(text) as JsonValue | undefined);
  return value === undefined || (typeof value === 'number' && String(value) !== text) ? String(text) : value;
}

/** Removes what can hold passwords, headers and signed URLs. An upload cannot be rerun, so nothing needs them. */
export function withoutUploadRequest({ request_json: _request, paramfile: _file, ...params }: JsonObject): JsonObject {
  return mapSelectedTexts(params, true, (text, isRequest) => (isRequest ? '' : removeUrlSecrets(text)));
}
