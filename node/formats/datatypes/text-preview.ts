/** Reads the start of a dataset as text. The limits hold for any file size and compression ratio. */
import { buffer } from 'node:stream/consumers';
import { decompressStart } from '../archives/decompress.js';
import { type RangedFile, readBamAsSam } from './bam-text.js';
import { COMPRESSION_HEAD_BYTES, detectCompression } from './prefix.js';
import { decodeFileStartAsText, isText } from './text-encoding.js';

/** Maximum number of bytes in the preview of a text dataset. */
export const PREVIEW_BYTES_MAX = 1_000_000;
/** Maximum number of compressed bytes that are read. It exceeds the largest bzip2 block. */
const COMPRESSED_BYTES_MAX = 2_500_000;

export interface TextPreview {
  text: string;
  /** Set if the text is incomplete: it has reached a limit, or the rest of the file cannot be read. */
  cut?: 'limit' | 'damage' | undefined;
}

/** Whether a file starts like gzip, bzip2 or xz data. */
export async function isCompressedFile(file: RangedFile): Promise<boolean> {
  return detectCompression(await readStart(file, COMPRESSION_HEAD_BYTES)) !== undefined;
}

/** Whether a file starts with uncompressed text. */
export async function isTextFile(file: RangedFile): Promise<boolean> {
  return isText(await readStart(file, PREVIEW_BYTES_MAX));
}

/** Reads plain or compressed text. Returns undefined if the content is not text. */
export async function readTextPreview(file: RangedFile): Promise<TextPreview | undefined> {
  const compression = detectCompression(await readStart(file, COMPRESSION_HEAD_BYTES));
  if (compression === 'xz') return undefined;
  if (compression === undefined) {
    const text = decodeFileStartAsText(await readStart(file, PREVIEW_BYTES_MAX));
    return { text, cut: file.size > PREVIEW_BYTES_MAX ? 'limit' : undefined };
  }
  const { bytes, end } = await decompressStart(
    await readStart(file, COMPRESSED_BYTES_MAX),
    compression,
    PREVIEW_BYTES_MAX,
  );
  if (!isText(bytes)) return undefined;
  const text = decodeFileStartAsText(bytes);
  if (end === 'limit' || (end === 'complete' && file.size > COMPRESSED_BYTES_MAX)) return { text, cut: 'limit' };
  return { text, cut: end === 'complete' ? undefined : 'damage' };
}

/** Reads a BAM file as SAM text. */
export function readBamPreview(file: RangedFile): Promise<TextPreview> {
  return readBamAsSam(file, PREVIEW_BYTES_MAX);
}

async function readStart(file: RangedFile, bytesMax: number): Promise<Buffer> {
  return file.size === 0 ? Buffer.alloc(0) : buffer(file.stream({ start: 0, end: Math.min(file.size, bytesMax) }));
}
