/** Resolves dataset attributes for which the user, the wrapper and the content may give different values. */

import type { JsonObject, JsonValue } from '../../protocol/account/entry.js';
import { getMergedMetadata } from '../../protocol/account/records.js';
import {
  completeShortenedFields,
  listOmittedFields,
  listShortenedFields,
} from '../formats/datatypes/metadata/large-values.js';
import { toolErrors } from './errors.js';
import type { ToolInputDataset } from './tool.js';

/**
 * Returns a dataset's datatype: the one set by the user or the wrapper, otherwise the one detected from its content.
 */
export function getEffectiveExtension({ record, content }: ToolInputDataset): string {
  const undecided = isDatatypeDetected({ record });
  // Like an unfinished upload, a deferred dataset whose name does not tell its datatype has none yet.
  const isUnknown = content?.deferred && /^(?:data|txt|gz|bz2|zip)$/.test(content.extension);
  if (isUnknown && (undecided || (record.extension === content.extension && content.deferred?.extension === 'auto')))
    return 'auto';
  return undecided ? (content?.extension ?? (record.extension || 'auto')) : record.extension;
}

/** Whether nobody has chosen a dataset's datatype, so that it follows from the content. */
export function isDatatypeDetected({ record }: Pick<ToolInputDataset, 'record'>): boolean {
  return record.extension === '' || record.extension === 'auto' || record.extension === '_sniff_';
}

export function getEffectiveGenomeBuild({ record, content }: Pick<ToolInputDataset, 'record' | 'content'>): string {
  const known = record.genomeBuild ?? content?.metadata.dbkey;
  const build = Array.isArray(known) ? known[0] : known;
  return typeof build === 'string' && build !== '' ? build : '?';
}

/** Returns the metadata with the values that are stored in a file and the user's edits. A field may be incomplete. */
export function getEffectiveMetadata({ record, content, readLargeMetadata }: ToolInputDataset): JsonObject {
  const large = content && readLargeMetadata?.();
  return getMergedMetadata(
    large ? { ...content, metadata: addLargeMetadata(content.metadata, large) } : content,
    record,
  );
}

/** Completes the log's metadata from the file. A value that is whole in the log is the newer one. */
export function addLargeMetadata(logged: JsonObject = {}, large: JsonObject = {}): JsonObject {
  const { column_names: names, ...rest } = large;
  // The header of a table from R lacks the first column.
  const hasOtherWidth = Array.isArray(names) && Math.abs(names.length - Number(logged.columns)) > 1;
  const fitting: JsonObject = hasOtherWidth ? rest : large;
  const merged = { ...fitting, ...completeShortenedFields(logged, fitting) };
  // An empty list says only that detection found no names, and an import may have brought some.
  if (String(logged.column_names) === '' && fitting.column_names) merged.column_names = fitting.column_names;
  const [detected, imported] = [logged.column_types, large.column_types];
  // The log has the types of only the first columns of a wide table.
  if (Array.isArray(detected) && Array.isArray(imported) && imported.length === logged.columns)
    merged.column_types = [...detected, ...imported.slice(detected.length)];
  return merged;
}

/** Lists the fields that may be shortened or omitted in the log, and that the file of large values does not have. */
export function listIncompleteFields(extension: string, logged: JsonObject, large: JsonObject): string[] {
  const merged = addLargeMetadata(logged, large);
  return [...listShortenedFields(merged), ...listOmittedFields(extension, merged)].filter(
    (name) => name === 'column_types' || !Object.hasOwn(large, name),
  );
}

/**
 * Whether this node has the whole value of a field, if the dataset has one. Unfinished data has no values yet.
 * @param extension The built-in datatype whose fields the dataset has
 */
export function hasCompleteMetadatum(
  dataset: ToolInputDataset,
  name: string,
  extension = getEffectiveExtension(dataset),
): boolean {
  const { record, content, readLargeMetadata } = dataset;
  if (content === undefined || content.size === 0) return true;
  if (!listIncompleteFields(extension, content.metadata, {}).includes(name)) return true;
  if (Object.hasOwn(record.metadata, name)) return true;
  return !listIncompleteFields(extension, content.metadata, readLargeMetadata?.() ?? {}).includes(name);
}

/**
 * Returns the value of a field as a tool sees it, without reading the file for a number or text that the log has.
 * @throws `toolbox/incomplete-metadata`, `toolbox/metadata-elsewhere`, if the dataset is read for a run
 */
export function getEffectiveMetadatum(
  dataset: ToolInputDataset,
  name: string,
  extension?: string,
): JsonValue | undefined {
  const { record, content, hid, readLargeMetadata, isReadForRun } = dataset;
  if (isReadForRun && !hasCompleteMetadatum(dataset, name, extension)) {
    const isElsewhere = readLargeMetadata !== undefined && readLargeMetadata() === undefined;
    throw toolErrors(isElsewhere ? 'metadata-elsewhere' : 'incomplete-metadata', { hid, name });
  }
  const own = (values: JsonObject) => (Object.hasOwn(values, name) ? values[name] : undefined);
  const value = own(getMergedMetadata(content, record));
  const mayBeLarge = readLargeMetadata && (value === undefined || typeof value === 'object');
  return mayBeLarge ? own(getEffectiveMetadata(dataset)) : value;
}
