/**
 * Computes what the history shows for a dataset: its peek, blurb and metadata. Lines are counted in one streaming pass
 * with constant memory; above the size limit, the blurb shows the file size instead.
 */

import { createReadStream, statSync } from 'node:fs';
import type { JsonObject } from '../../../protocol/account/entry.js';
import { getBinaryPeek } from '../../../protocol/account/peeks.js';
import { formatGalaxySize } from '../../../protocol/runtime/text/amounts.js';
import { decompressFile, type StreamCompression, underestimateGunzippedSize } from '../archives/decompress.js';
import { UnreadableArchiveError } from '../archives/unreadable-archive-error.js';
import { buildBlurb } from './blurb.js';
import { type DelimitedTextFormat, detectColumnMetadata } from './columns.js';
import type { DatasetFileInspectionResult, FileLineCountingLimits } from './datatypes.js';
import { detectIntervalColumns } from './interval-columns.js';
import { LineCounter, type LineCounts } from './line-counts.js';
import { getCountsBelowHeader } from './metadata/line-readers.js';
import { detectBinaryMetadata, detectTextMetadata } from './metadata/metadata.js';
import { stripCompressionSuffix } from './metadata-names.js';
import { getTextPeek, PEEK_PREFIX_BYTES } from './peek.js';
import {
  COMPRESSION_HEAD_BYTES,
  detectCompression,
  type LeadingFileBytes,
  readDecompressedPrefix,
  readLeadingFileBytes,
} from './prefix.js';
import {
  detectCsvDelimiter,
  detectTableDialect,
  formatCleanStart,
  hasTableDialect,
  listTableQuirks,
} from './table-dialect.js';
import {
  type DetectedTextEncoding,
  decodeFileStartAsText,
  detectTextEncoding,
  transcodeToUtf8,
} from './text-encoding.js';

export { stripCompressionSuffix };

export const DEFAULT_FILE_INSPECTION_LIMITS: FileLineCountingLimits = {
  countedBytesMax: 16 * 1024 ** 3,
  decompressedBytesMax: 1024 ** 3,
};

/** Number of bytes read to detect column types, which needs many rows and may have to get past a long header. */
const TABLE_BYTES = 16 * 1024 * 1024;
/** A lower line-counting limit for bzip2, which is slow to decompress. */
const BZIP2_COUNTED_BYTES = 128 * 1024 * 1024;
/** A gzip file that is this many times smaller than the limit is always read, since a damaged trailer may claim any size. */
const SKIPPED_RATIO_MAX = 20;

export interface DatatypeWithAncestors {
  extension: string;
  /** The datatype and its ancestors. For a compressed type (`bed.gz`), those of its uncompressed form (`bed`). */
  lineage: readonly string[];
}

export async function inspectFile(
  file: string,
  kind: DatatypeWithAncestors,
  options: FileLineCountingLimits,
): Promise<DatasetFileInspectionResult> {
  const { size } = statSync(file);
  const { extension } = kind;
  if (size === 0) return { extension, state: 'empty', peek: '', blurb: 'empty', metadata: {} };
  const is = (type: string) => kind.lineage.includes(type);
  const base = stripCompressionSuffix(extension);
  const packing = base === extension ? undefined : await detectFileCompression(file);
  const prefix = await readStart(file, packing, PEEK_PREFIX_BYTES);
  const form = prefix && detectTextEncoding(prefix.bytes);
  if (!prefix || !form || !(is('txt') || packing || extension === 'data')) {
    const metadata = await detectBinaryMetadata(file, kind.lineage);
    return { extension, state: 'ok', peek: getBinaryPeek(extension), blurb: formatGalaxySize(size), metadata };
  }
  const text = decodeFileStartAsText(prefix.bytes);
  const table = tableForm(is, text, prefix.truncated);
  const whole = packing || prefix.truncated ? undefined : prefix.bytes;
  const comment = is('sam') ? '@' : '#';
  const { counts, fault } = await countLines(file, { packing, form, size, comment, whole }, options);
  const metadata: JsonObject = {};
  // Concatenate would have to decompress the whole file to learn this.
  if (packing && counts?.isEnded && form.encoding === 'utf-8') metadata.ends_with_newline = true;
  if (counts) {
    metadata.data_lines = counts.lines - counts.comments - counts.blanks;
    if (table) metadata.comment_lines = counts.comments;
    if (is('fasta')) metadata.sequences = counts.headers;
    if (is('fastq')) {
      metadata.data_lines = counts.lines;
      metadata.sequences = Math.floor((counts.lines - counts.blanks) / 4);
    }
  }
  if (table) {
    const more = prefix.truncated ? await readStart(file, packing, TABLE_BYTES) : undefined;
    const rows = more ? decodeFileStartAsText(more.bytes) : text;
    const describe = hasTableDialect(kind.lineage) ? describeSavedTable(is('csv'), counts) : detectColumnMetadata;
    Object.assign(metadata, describe(rows, more?.truncated ?? false, table));
  }
  if (is('csv') || is('tsv')) Object.assign(metadata, getCountsBelowHeader(metadata));
  if (is('sra_manifest.tabular')) metadata.comment_lines = 1;
  const bytesMax = Math.min(options.decompressedBytesMax, packing === 'bzip2' ? BZIP2_COUNTED_BYTES : Infinity);
  Object.assign(metadata, await detectTextMetadata({ file, packing, form, bytesMax }, kind.lineage, metadata));
  if (is('bed')) Object.assign(metadata, bedColumns(Number(metadata.columns ?? 3)));
  else if (is('interval')) Object.assign(metadata, detectIntervalColumns(text));
  const peek = getTextPeek(text);
  const blurb = (counts && buildBlurb({ extension, metadata, peek, blanks: counts.blanks })) ?? formatGalaxySize(size);
  return { extension, state: 'ok', peek, blurb, metadata, ...(fault ? { fault } : {}) };
}

/** Detects compression from the content, because the datatype may claim a compression that the file does not have. */
async function detectFileCompression(file: string): Promise<StreamCompression | undefined> {
  const packing = detectCompression((await readLeadingFileBytes(file, COMPRESSION_HEAD_BYTES)).bytes);
  return packing === 'xz' ? undefined : packing;
}

function readStart(
  file: string,
  packing: StreamCompression | undefined,
  bytesMax: number,
): Promise<LeadingFileBytes | undefined> {
  return packing ? readDecompressedPrefix(file, packing, bytesMax) : readLeadingFileBytes(file, bytesMax);
}

/** Returns a datatype's delimiter, comment and header conventions, or undefined if it is not tabular. */
function tableForm(is: (type: string) => boolean, text: string, truncated: boolean): DelimitedTextFormat | undefined {
  if (is('csv')) return { delimiter: detectCsvDelimiter(text, truncated), comment: /^#/, header: 'always' };
  if (is('sam')) return { delimiter: '\t', comment: /^@/, header: 'never' };
  if (is('interval')) return { delimiter: '\t', comment: /^(?:#|track\b|browser\b)/, header: 'never' };
  if (is('gff') || is('vcf')) return { delimiter: '\t', comment: /^#/, header: 'never' };
  if (is('tsv') || is('sra_manifest.tabular')) return { delimiter: '\t', comment: /^#/, header: 'always' };
  return is('tabular') ? { delimiter: '\t', comment: /^#/, header: 'perhaps' } : undefined;
}

/** Like `detectColumnMetadata`, for a table that has a dialect. */
function describeSavedTable(isCsv: boolean, counts: LineCounts | undefined): typeof detectColumnMetadata {
  return (text, truncated, form) => {
    const dialect = detectTableDialect(text, truncated, isCsv);
    const { delimiter } = dialect;
    const quirks = listTableQuirks(dialect, counts?.blanks ?? 0);
    // Nearly every tool reads a CSV file through its clean copy, so forms must offer the columns of that copy.
    const columns =
      isCsv && (dialect.shortHeaderLine !== undefined || dialect.hasDecimalCommas)
        ? detectColumnMetadata(formatCleanStart(text, truncated, dialect), false, { ...form, delimiter: '\t' })
        : detectColumnMetadata(text, truncated, { ...form, delimiter });
    return { ...columns, delimiter, dialect: quirks };
  };
}

interface CountOptions {
  packing: StreamCompression | undefined;
  form: DetectedTextEncoding;
  size: number;
  comment: string;
  /** The file's content, if all of it has been read already. */
  whole: Buffer | undefined;
}

/** Counts a file's lines. Returns no counts if it exceeds the limit, and `fault` if its compressed data is corrupt. */
async function countLines(
  file: string,
  { packing, form, size, comment, whole }: CountOptions,
  options: FileLineCountingLimits,
): Promise<{ counts?: LineCounts; fault?: string }> {
  if (size > options.countedBytesMax) return {};
  const counter = new LineCounter(comment);
  const bytesMax = {
    gzip: options.decompressedBytesMax,
    bzip2: Math.min(options.decompressedBytesMax, BZIP2_COUNTED_BYTES),
    none: options.countedBytesMax,
  }[packing ?? 'none'];
  const { counted } = options;
  if (counted && counted.packing === packing && form.encoding === 'utf-8' && form.markBytes === 0) {
    if (counted.size > bytesMax) return {};
    return { counts: comment === '@' ? { ...counted.counts, comments: counted.samComments } : counted.counts };
  }
  // A count that would be abandoned at the limit is not started, unless the caller needs the text.
  const isSkippable = packing === 'gzip' && form.encoding === 'utf-8' && options.onText === undefined;
  if (
    isSkippable &&
    size > bytesMax / SKIPPED_RATIO_MAX &&
    (await underestimateGunzippedSize(file).catch(() => 0)) > bytesMax
  )
    return {};
  let seen = 0;
  try {
    const read = () =>
      packing ? decompressFile(file, packing) : createReadStream(file, { highWaterMark: 256 * 1024 });
    for await (const bytes of transcodeToUtf8(whole ? [whole] : read(), form)) {
      seen += bytes.length;
      if (seen > bytesMax) return {};
      counter.add(bytes);
      options.onText?.(bytes);
    }
    return { counts: counter.end() };
  } catch (error) {
    if (error instanceof UnreadableArchiveError) return { fault: error.message };
    throw error;
  }
}

/** Returns Galaxy's column metadata (1-based) for a BED file with this many columns. */
function bedColumns(columns: number): JsonObject {
  return {
    chromCol: 1,
    startCol: 2,
    endCol: 3,
    ...(columns >= 4 ? { nameCol: 4 } : {}),
    ...(columns >= 6 ? { strandCol: 6 } : {}),
  };
}
