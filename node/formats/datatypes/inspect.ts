/**
 * What the history shows of a file: its first lines, a few words, and the datatype's metadata. Counts stream through the
 * file once, with constant memory; what they cost is bounded, and past the bound the words give the size instead.
 */

import { createReadStream } from 'node:fs';
import { stat } from 'node:fs/promises';
import type { JsonObject } from '../../../protocol/account/entry.js';
import { niceSize } from '../../../protocol/runtime/text/amounts.js';
import { replaceControlCharacters } from '../../../protocol/runtime/text/text.js';
import { PackedDataError } from '../archives/packed-data-error.js';
import { type Packing, unpack } from '../archives/unpack.js';
import { BAM_HEADER_BYTES, bamMetadata } from './bam-header.js';
import { columnMetadata, type TableForm } from './columns.js';
import type { Inspection, InspectLimits } from './datatypes.js';
import { intervalColumns } from './interval-columns.js';
import { LineCounter, type LineCounts } from './line-counts.js';
import { COMPRESSION_HEAD_BYTES, compressionOf, type Prefix, readPackedPrefix, readPrefix } from './prefix.js';
import { csvDelimiter } from './sniffing/csv.js';
import { asUtf8, decodeText, type TextForm, textForm } from './text-encoding.js';
import { vcfMetadata } from './vcf-header.js';

export const INSPECT_DEFAULTS: InspectLimits = {
  countedBytesMax: 16 * 1024 ** 3,
  decompressedBytesMax: 1024 ** 3,
};

const PREFIX_BYTES = 256 * 1024;
/** So much of a table is read: what a column holds is seen in many rows, and a header may be longer than a usual prefix. */
const TABLE_BYTES = 16 * 1024 * 1024;
/** Unpacking it is slow, so that less of it is counted. */
const BZIP2_COUNTED_BYTES = 128 * 1024 * 1024;
const PEEK_LINES = 5;
const PEEK_LINE_CHARS = 256;
const PEEK_BYTES_MAX = 4096;

export interface Kind {
  extension: string;
  /** The type itself and all that it is a kind of; of a packed one (`bed.gz`), those of what is in it (`bed`). */
  lineage: readonly string[];
}

export async function inspectFile(file: string, kind: Kind, options: InspectLimits): Promise<Inspection> {
  const { size } = await stat(file);
  const { extension } = kind;
  if (size === 0) return { extension, state: 'empty', peek: '', blurb: 'empty', metadata: {} };
  const is = (type: string) => kind.lineage.includes(type);
  if (extension === 'bam' || extension.endsWith('.bam')) {
    const header = await readPackedPrefix(file, 'gzip', BAM_HEADER_BYTES).catch(() => undefined);
    const metadata = header ? bamMetadata(header.bytes) : {};
    return { extension, state: 'ok', peek: binaryPeek(kind), blurb: niceSize(size), metadata };
  }
  const base = unpackedType(extension);
  const packing = base === extension ? undefined : await packingOf(file);
  const prefix = await beginningOf(file, packing, PREFIX_BYTES);
  const form = prefix && textForm(prefix.bytes);
  if (!prefix || !form || !(is('txt') || packing || extension === 'data')) {
    return { extension, state: 'ok', peek: binaryPeek(kind), blurb: niceSize(size), metadata: {} };
  }
  const text = decodeText(prefix.bytes);
  const table = tableForm(is, text);
  const { counts, fault } = await countLines(file, { packing, form, size, comment: is('sam') ? '@' : '#' }, options);
  const metadata: JsonObject = {};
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
    const more = prefix.truncated ? await beginningOf(file, packing, TABLE_BYTES) : undefined;
    const rows = more ? decodeText(more.bytes) : text;
    Object.assign(metadata, columnMetadata(rows, more?.truncated ?? false, table));
  }
  if (is('vcf')) Object.assign(metadata, vcfMetadata(text));
  if (is('bed')) Object.assign(metadata, bedColumns(Number(metadata.columns ?? 3)));
  else if (is('interval')) Object.assign(metadata, intervalColumns(text));
  const blurb = counts ? blurbOf(base, is, counts) : niceSize(size);
  return { extension, state: 'ok', peek: peekOf(text), blurb, metadata, ...(fault ? { fault } : {}) };
}

/** `bed` of `bed.gz`; the type itself when it is none that is packed. */
export function unpackedType(extension: string): string {
  return extension.replace(/(?<=.)(?:\.gz|\.bz2|_bgzip)$/, '');
}

/** A file may be named after a packing that it has not. */
async function packingOf(file: string): Promise<Packing | undefined> {
  const packing = compressionOf((await readPrefix(file, COMPRESSION_HEAD_BYTES)).bytes);
  return packing === 'xz' ? undefined : packing;
}

function beginningOf(file: string, packing: Packing | undefined, bytesMax: number): Promise<Prefix | undefined> {
  return packing ? readPackedPrefix(file, packing, bytesMax) : readPrefix(file, bytesMax);
}

/** Undefined: it has no columns. */
function tableForm(is: (type: string) => boolean, text: string): TableForm | undefined {
  if (is('csv')) return { delimiter: csvDelimiter(text), comment: /^#/, header: 'always' };
  if (is('sam')) return { delimiter: '\t', comment: /^@/, header: 'never' };
  if (is('interval')) return { delimiter: '\t', comment: /^(?:#|track\b|browser\b)/, header: 'never' };
  if (is('gff') || is('vcf')) return { delimiter: '\t', comment: /^#/, header: 'never' };
  if (is('tsv')) return { delimiter: '\t', comment: /^#/, header: 'always' };
  return is('tabular') ? { delimiter: '\t', comment: /^#/, header: 'perhaps' } : undefined;
}

function binaryPeek({ extension }: Kind): string {
  return extension === 'data' || extension === 'binary' ? 'binary data' : `${extension} file`;
}

function blurbOf(base: string, is: (type: string) => boolean, counts: LineCounts): string {
  if (is('fasta')) return `${commas(counts.headers)} sequences`;
  if (is('fastq')) return `${commas(Math.floor((counts.lines - counts.blanks) / 4))} sequences`;
  if (base === 'html') return 'HTML file';
  if (base === 'json') return 'JavaScript Object Notation (JSON)';
  if (base === 'xml') return 'XML data';
  if (base === 'bed' || base === 'interval') {
    const regions = `${commas(counts.lines - counts.comments - counts.blanks)} regions`;
    return counts.comments > 0 ? `${regions}, ${commas(counts.comments)} comments` : regions;
  }
  // Blank lines are no part of a table.
  const unit = `${commas(is('tabular') || is('csv') ? counts.lines - counts.blanks : counts.lines)} lines`;
  return is('tabular') && counts.comments > 0 ? `${unit}, ${commas(counts.comments)} comments` : unit;
}

function commas(number: number): string {
  return String(number).replace(/\B(?=(\d{3})+$)/g, ',');
}

/** The first lines as plain text; the door makes HTML of it. */
function peekOf(text: string): string {
  const lines = text.split(/\r\n|\n|\r/, PEEK_LINES + 1);
  if (lines.length > PEEK_LINES || lines.at(-1) === '') lines.pop();
  const shown = lines.map((line) => printableLine(line.slice(0, PEEK_LINE_CHARS * 2)));
  let peek = shown.join('\n');
  while (Buffer.byteLength(peek) > PEEK_BYTES_MAX) peek = peek.slice(0, Math.floor(peek.length * 0.9));
  return peek;
}

function printableLine(line: string): string {
  const short = [...line].slice(0, PEEK_LINE_CHARS).join('');
  return replaceControlCharacters(short, '?', '\t\n');
}

interface Counted {
  packing: Packing | undefined;
  form: TextForm;
  size: number;
  comment: string;
}

/** No counts: the file is larger than what is counted, or broken, and then `fault` says how. */
async function countLines(
  file: string,
  { packing, form, size, comment }: Counted,
  options: InspectLimits,
): Promise<{ counts?: LineCounts; fault?: string }> {
  if (size > options.countedBytesMax) return {};
  const counter = new LineCounter(comment);
  const bytesMax = {
    gzip: options.decompressedBytesMax,
    bzip2: Math.min(options.decompressedBytesMax, BZIP2_COUNTED_BYTES),
    none: options.countedBytesMax,
  }[packing ?? 'none'];
  let seen = 0;
  try {
    const source = packing ? unpack(file, packing) : createReadStream(file, { highWaterMark: 256 * 1024 });
    for await (const bytes of asUtf8(source, form)) {
      seen += bytes.length;
      if (seen > bytesMax) return {};
      counter.add(bytes);
      options.onText?.(bytes);
    }
    return { counts: counter.end() };
  } catch (error) {
    if (error instanceof PackedDataError) return { fault: error.message };
    throw error;
  }
}

/** Which column is what, counted from 1, by Galaxy's names. */
function bedColumns(columns: number): JsonObject {
  return {
    chromCol: 1,
    startCol: 2,
    endCol: 3,
    ...(columns >= 4 ? { nameCol: 4 } : {}),
    ...(columns >= 6 ? { strandCol: 6 } : {}),
  };
}
