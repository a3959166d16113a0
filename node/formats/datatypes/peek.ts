/** Computes a file's peek from its first bytes, with the same result as a full inspection (inspect.ts). */
import { getBinaryPeek } from '../../../protocol/account/peeks.js';
import { replaceControlCharacters } from '../../../protocol/runtime/text/text.js';
import { decompressStart, type StreamCompression } from '../archives/decompress.js';
import { getDatatypeLineage, stripCompressionSuffix } from './metadata-names.js';
import { detectCompression } from './prefix.js';
import { decodeFileStartAsText, isText } from './text-encoding.js';

/** The number of uncompressed bytes that decide whether a file is text, and in which its first lines are sought. */
export const PEEK_PREFIX_BYTES = 256 * 1024;
/** Bzip2 yields nothing before the end of its first block, which has up to 900 kB. */
const BZIP2_SOURCE_BYTES = 1024 * 1024;
const PEEK_LINES = 5;
const PEEK_LINE_CHARS = 256;
const PEEK_BYTES_MAX = 4096;
const VALUE_PEEK_CHARS_MAX = 1024;

/** Returns how many bytes `computePeek` needs of a file with a built-in datatype: none if that is never text. */
export function getPeekSourceBytes(extension: string): number {
  if (extension.endsWith('bz2')) return BZIP2_SOURCE_BYTES;
  return isCompressedType(extension) || isTextType(extension) ? PEEK_PREFIX_BYTES : 0;
}

export function findPeekCompression(start: Buffer, extension: string): StreamCompression | undefined {
  const compression = isCompressedType(extension) ? detectCompression(start) : undefined;
  return compression === 'xz' ? undefined : compression;
}

export async function computePeek(start: Buffer, extension: string): Promise<string> {
  const compression = findPeekCompression(start, extension);
  const bytes = compression
    ? (await decompressStart(start, compression, PEEK_PREFIX_BYTES)).bytes
    : start.subarray(0, PEEK_PREFIX_BYTES);
  if (!(compression || isTextType(extension)) || !isText(bytes)) return getBinaryPeek(extension);
  const text = decodeFileStartAsText(bytes);
  // A computed value is one line. The copy keeps a cached peek from retaining the whole text.
  if (extension === 'expression.json' && !text.includes('\n')) return Buffer.from(getValuePeek(text)).toString();
  return getTextPeek(text);
}

export function getValuePeek(json: string): string {
  return json.slice(0, VALUE_PEEK_CHARS_MAX);
}

/** Returns the first lines as plain text. The API layer renders them as HTML. */
export function getTextPeek(text: string): string {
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

function isCompressedType(extension: string): boolean {
  return stripCompressionSuffix(extension) !== extension;
}

/** Includes an unknown datatype, which may be text at the site that declared it. */
function isTextType(extension: string): boolean {
  const lineage = getDatatypeLineage(stripCompressionSuffix(extension.toLowerCase()));
  return lineage.length === 1 || lineage.includes('txt');
}
