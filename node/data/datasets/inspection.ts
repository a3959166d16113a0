/**
 * Re-inspects a dataset's content when the user changes its datatype or requests auto-detection. The result (peek,
 * counts, columns) is logged with the new datatype; the content record is unchanged. The request waits for the
 * inspection, so large files report their size instead of counts. The node supplies a `datatypes` implementation that
 * runs on a worker thread. Queueing a job, as Galaxy does, would show the old columns until the job ran.
 */
import { type DatasetContent, getPrimaryFile, type RecomputedMetadata } from '../../../protocol/account/entries.js';
import type { JsonObject } from '../../../protocol/account/entry.js';
import type { DatasetRecord } from '../../../protocol/account/records.js';
import type { Datatypes, FileLineCountingLimits } from '../../formats/datatypes/datatypes.js';
import { getBaseExtension } from '../../formats/datatypes/datatypes.js';
import { stripCompressionSuffix } from '../../formats/datatypes/inspect.js';
import { COMPRESSION_HEAD_BYTES, detectCompression, readLeadingFileBytes } from '../../formats/datatypes/prefix.js';
import { datasetErrors } from './errors.js';

export interface DatasetInspectionDeps {
  datatypes: Pick<Datatypes, 'get' | 'inspect'>;
}

type Compression = 'gzip' | 'bzip2' | 'xz' | 'none';
const SUFFIXES: Readonly<Record<Compression, string>> = { gzip: '.gz', bzip2: '.bz2', xz: '.xz', none: '' };

const LIMITS: FileLineCountingLimits = { countedBytesMax: 256 * 1024 ** 2, decompressedBytesMax: 256 * 1024 ** 2 };
/** Maximum length of a peek that fits in a log entry. */
const PEEK_CHARS_MAX = 8192;
const BLURB_CHARS_MAX = 1024;

/** A dataset's primary file, readable at a path on this node. */
export interface DatasetFileOnDisk {
  id: string;
  path: string;
}

/** Computes a file's peek, blurb and metadata for a datatype. The extension `auto` detects the datatype. */
export async function inspectDatasetFile(
  { datatypes }: DatasetInspectionDeps,
  file: DatasetFileOnDisk,
  extension: string,
  validates = false,
): Promise<RecomputedMetadata> {
  const inspected = await datatypes.inspect(file.path, extension, validates ? { ...LIMITS, validates } : LIMITS);
  return {
    extension: extension === 'auto' ? inspected.extension : extension,
    blob: file.id,
    peek: inspected.peek.slice(0, PEEK_CHARS_MAX),
    blurb: inspected.blurb.slice(0, BLURB_CHARS_MAX),
    metadata: inspected.metadata,
    ...(inspected.validation ? { validation: inspected.validation } : {}),
  };
}

/**
 * Returns an error if the content's compression does not match the datatype. Tools would read garbage, often without
 * failing. If the content is not on this node, its originally detected datatype determines the compression.
 */
export async function findCompressionMismatch(
  { datatypes }: { datatypes: Pick<Datatypes, 'get'> },
  name: string,
  content: DatasetContent | undefined,
  file: DatasetFileOnDisk | undefined,
  extension: string,
) {
  const wanted = getDatatypeCompression(datatypes, extension);
  if (wanted === undefined || getPrimaryFile(content) === undefined || content?.size === 0) return undefined;
  const found = file
    ? (detectCompression((await readLeadingFileBytes(file.path, COMPRESSION_HEAD_BYTES)).bytes) ?? 'none')
    : getDatatypeCompression(datatypes, content?.extension ?? '');
  if (found === undefined || found === wanted) return undefined;
  const fitting = stripCompressionSuffix(extension) + SUFFIXES[found];
  return datasetErrors('wrongly-packed', {
    name,
    found: found === 'none' ? 'not compressed' : `compressed with ${found}`,
    extension,
    better: datatypes.get(fitting) ? fitting : 'auto',
  });
}

/** Returns the compression that a datatype implies, or undefined if that is unspecified. */
function getDatatypeCompression(datatypes: Pick<Datatypes, 'get'>, extension: string): Compression | undefined {
  const name = getBaseExtension(datatypes, extension).toLowerCase();
  if (/(?:^|\.)(?:t?gz)$|bgzip$/.test(name)) return 'gzip';
  if (/(?:^|\.)bz2$/.test(name)) return 'bzip2';
  if (/(?:^|\.)xz$/.test(name)) return 'xz';
  return name === 'txt' || datatypes.get(name)?.parents.includes('txt') ? 'none' : undefined;
}

/** Returns the entry fields that record an inspection and clear all metadata that the user set manually. */
export function buildRecomputedMetadataFields(
  record: Pick<DatasetRecord, 'metadata'>,
  inspected: RecomputedMetadata | undefined,
): JsonObject {
  if (inspected === undefined) return {};
  // In a log entry, null removes a field.
  const cleared = Object.keys(record.metadata).map((field) => [field, null]);
  return { inspected, ...(cleared.length > 0 ? { metadata: Object.fromEntries(cleared) } : {}) };
}
