/**
 * Decides whether a dataset's metadata must be detected again, and how the result combines with what is stored. Stored
 * values may have come from a user or a tool, so only those that an earlier release detected wrongly are replaced.
 */
import type { DatasetContent } from '../../../protocol/account/entries.js';
import type { JsonObject } from '../../../protocol/account/entry.js';
import { correctBlurb } from '../../formats/datatypes/blurb.js';
import {
  completeShortenedFields,
  type SplitMetadata,
  splitMetadata,
} from '../../formats/datatypes/metadata/large-values.js';
import {
  getDatatypeLineage,
  getMetadataFields,
  stripCompressionSuffix,
} from '../../formats/datatypes/metadata-names.js';
import { hasTableDialect } from '../../formats/datatypes/table-dialect.js';
import { addLargeMetadata, listIncompleteFields } from '../../toolbox/dataset-attributes.js';

type StoredContent = Pick<DatasetContent, 'metadata' | 'peek'>;

interface StoredDataset {
  extension: string;
  /** The built-in datatype whose metadata the dataset has. */
  base: string;
  content: StoredContent & Pick<DatasetContent, 'size'>;
}

/** A larger file probably has no count of its sequences because it was too large to count. */
const RECOUNTED_BYTES_MAX = 32 * 1024 ** 2;

/** Whether inspecting a dataset again can correct or complete its metadata, of which `large` is in a file. */
export function needsInspection({ extension, base, content }: StoredDataset, large: JsonObject): boolean {
  const { metadata, size } = content;
  // A job with many outputs moves all their metadata to files, but the history and forms read the log's.
  if (Object.keys(metadata).length === 0 && Object.keys(large).length > 0) return true;
  if (hasOutdatedMetadata(extension, { ...content, metadata: addLargeMetadata(metadata, large) })) return true;
  const incomplete = size === 0 ? [] : listIncompleteFields(base, metadata, large);
  return incomplete.some((name) => name !== 'sequences' || size <= RECOUNTED_BYTES_MAX);
}

/** Like `repairMetadata`, for the log's values and the large ones together. */
export function repairSplitMetadata(
  { extension, content }: StoredDataset,
  large: JsonObject,
  detected: JsonObject,
): SplitMetadata {
  const whole = { ...content, metadata: addLargeMetadata(content.metadata, large) };
  const metadata = completeShortenedFields(whole.metadata, detected);
  return splitMetadata(repairMetadata(extension, { ...whole, metadata }, detected));
}

export function hasOutdatedMetadata(extension: string, content: StoredContent): boolean {
  if (lacksExpectedField(extension, content) || lacksDialect(extension, content)) return true;
  const { comment_lines: comments, columns, column_types: types } = content.metadata;
  const lacksTypes = Boolean(columns) && types === undefined;
  return hasHeaderLine(extension) && (comments !== 1 || lacksTypes || hasSkippedHeader(content));
}

/** Returns the stored metadata, completed and corrected from a new inspection of the same file. */
export function repairMetadata(extension: string, content: StoredContent, detected: JsonObject): JsonObject {
  const stored = content.metadata;
  // Another delimiter means that the stored columns were detected for another datatype.
  if (stored.delimiter !== undefined && (detected.delimiter ?? stored.delimiter) !== stored.delimiter)
    return { ...stored, ...detected };
  const replaced = ['data_lines'];
  if (hasHeaderLine(extension) && hasSkippedHeader(content)) replaced.push('column_names', 'column_types');
  const hasNewQuirks = stored.dialect === undefined && Array.isArray(detected.dialect) && detected.dialect.length > 0;
  if (extension === 'csv' && hasNewQuirks) replaced.push('column_names', 'column_types');
  // A copy stores its original's edits as if they were detected. Detected counts add up to the number of lines.
  const sumOf = ({ data_lines: rows, comment_lines: comments }: JsonObject) => Number(rows) + Number(comments);
  const isUncertain = detected.data_lines === undefined || lacksExpectedField(extension, content);
  if (sumOf(stored) === sumOf(detected) || (isUncertain && stored.comment_lines === 0)) replaced.push('comment_lines');
  const corrected = Object.entries(detected).filter(([name]) => replaced.includes(name));
  const repaired = { ...detected, ...stored, ...Object.fromEntries(corrected) };
  // A file that is too large to count again keeps its total.
  if (detected.data_lines === undefined && hasHeaderLine(extension) && Number.isFinite(sumOf(stored)))
    repaired.data_lines = sumOf(stored) - Number(repaired.comment_lines);
  return repaired;
}

/**
 * Prepares an earlier release's content for a new entry, which omits the peek that shows what is outdated. The blurb is
 * corrected, and a misread header is removed, so that it is detected again.
 */
export function applyPeekCorrections<T extends StoredContent & { blurb: string }>(extension: string, content: T): T {
  if (content.peek === '') return content;
  const blurb = correctBlurb({ ...content, extension });
  if (blurb !== correctBlurb({ ...content, extension, peek: '' })) return { ...content, blurb };
  if (!hasHeaderLine(extension) || !hasSkippedHeader(content)) return content;
  const { column_names: _names, column_types: _types, comment_lines: _comments, ...metadata } = content.metadata;
  return { ...content, metadata };
}

function lacksExpectedField(extension: string, { metadata }: StoredContent): boolean {
  return Object.entries(getMetadataFields(extension)).some(([name, field]) => field.isExpected && !(name in metadata));
}

/** Whether a table was stored without its dialect, by a release before 0.7.0 or by an import. */
function lacksDialect(extension: string, { metadata }: StoredContent): boolean {
  return hasTableDialect([stripCompressionSuffix(extension)]) && metadata.dialect === undefined;
}

function hasHeaderLine(extension: string): boolean {
  return getDatatypeLineage(extension).some((type) => type === 'csv' || type === 'tsv');
}

/** Whether the column names come from the row below a first line that starts with `#`. */
function hasSkippedHeader({ peek, metadata: { column_names: names } }: StoredContent): boolean {
  const [name] = Array.isArray(names) ? names : [];
  if (!peek.startsWith('#') || typeof name !== 'string' || name.startsWith('#')) return false;
  const row = peek.split('\n').find((line) => line.trim() !== '' && !line.startsWith('#'));
  return row === undefined || row.replace(/^[\s"]+/, '').startsWith(name);
}
