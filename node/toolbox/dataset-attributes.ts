/** Resolves dataset attributes for which the user, the wrapper and the content may give different values. */

import type { JsonObject, JsonValue } from '../../protocol/account/entry.js';
import { getMergedMetadata } from '../../protocol/account/records.js';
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

/** Returns the metadata that a tool sees, with the values that are stored in a file and the user's edits. */
export function getEffectiveMetadata({ record, content, readLargeMetadata }: ToolInputDataset): JsonObject {
  const large = content && readLargeMetadata?.();
  return getMergedMetadata(
    large ? { ...content, metadata: addLargeMetadata(content.metadata, large) } : content,
    record,
  );
}

/** Completes the log's metadata from the file. An import stores a value in only one of them, so the log's is newer. */
export function addLargeMetadata(logged: JsonObject = {}, large: JsonObject = {}): JsonObject {
  const { column_names: names, ...rest } = large;
  // The header of a table from R lacks the first column.
  const hasOtherWidth = Array.isArray(names) && Math.abs(names.length - Number(logged.columns)) > 1;
  const merged = { ...(hasOtherWidth ? rest : large), ...logged };
  const [detected, imported] = [logged.column_types, large.column_types];
  // Detection gives the types of only the first columns of a wide table.
  if (Array.isArray(detected) && Array.isArray(imported) && imported.length === logged.columns)
    merged.column_types = [...detected, ...imported.slice(detected.length)];
  return merged;
}

/** Returns one value of `getEffectiveMetadata`, without reading the file for a number or text that the log has. */
export function getEffectiveMetadatum(dataset: ToolInputDataset, name: string): JsonValue | undefined {
  const value = getMergedMetadata(dataset.content, dataset.record)[name];
  const mayBeLarge = dataset.readLargeMetadata && (value === undefined || typeof value === 'object');
  return mayBeLarge ? getEffectiveMetadata(dataset)[name] : value;
}
