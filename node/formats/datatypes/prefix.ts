/**
 * Reads the start of a plain or compressed file, and detects its compression. Returns at most 1 MiB by default,
 * regardless of the file's size or compression ratio.
 */
import { readFileSync, statSync } from 'node:fs';
import { open } from 'node:fs/promises';
import { decompressFile, type StreamCompression } from '../archives/decompress.js';

export { isText } from './text-encoding.js';

export const FILE_PREFIX_BYTES_MAX = 1024 * 1024;
/** A file up to this size is handled by synchronous calls, which take less time than a trip through the thread pool. */
export const DIRECT_FILE_BYTES_MAX = 64 * 1024;

export interface LeadingFileBytes {
  bytes: Buffer;
  /** Whether the file continues after these bytes. */
  truncated: boolean;
}

export async function readLeadingFileBytes(file: string, bytesMax = FILE_PREFIX_BYTES_MAX): Promise<LeadingFileBytes> {
  const found = statSync(file);
  if (found.isFile() && found.size <= DIRECT_FILE_BYTES_MAX) {
    const bytes = readFileSync(file);
    return { bytes: bytes.subarray(0, bytesMax), truncated: bytes.length > bytesMax };
  }
  const handle = await open(file, 'r');
  try {
    const { size } = await handle.stat();
    // Read one extra byte to detect truncation.
    const buffer = Buffer.alloc(Math.min(bytesMax, size) + 1);
    let length = 0;
    while (length < buffer.length) {
      const { bytesRead } = await handle.read(buffer, length, buffer.length - length, length);
      if (bytesRead === 0) break;
      length += bytesRead;
    }
    return { bytes: buffer.subarray(0, Math.min(length, bytesMax)), truncated: length > bytesMax };
  } finally {
    await handle.close();
  }
}

export async function readTrailingFileBytes(file: string, bytesMax: number): Promise<Buffer> {
  const handle = await open(file, 'r');
  try {
    const { size } = await handle.stat();
    const bytes = Buffer.alloc(Math.min(bytesMax, size));
    await handle.read(bytes, 0, bytes.length, size - bytes.length);
    return bytes;
  } finally {
    await handle.close();
  }
}

/** Reads the start of a compressed file's content. Undefined if nothing can be decompressed. */
export async function readDecompressedPrefix(
  file: string,
  packing: StreamCompression,
  bytesMax = FILE_PREFIX_BYTES_MAX,
): Promise<LeadingFileBytes | undefined> {
  const chunks: Buffer[] = [];
  let length = 0;
  try {
    for await (const chunk of decompressFile(file, packing)) {
      chunks.push(chunk);
      length += chunk.length;
      if (length > bytesMax) break;
    }
  } catch {
    if (length === 0) return undefined;
  }
  return { bytes: Buffer.concat(chunks).subarray(0, bytesMax), truncated: length > bytesMax };
}

export function readGzipPrefix(file: string, bytesMax = FILE_PREFIX_BYTES_MAX): Promise<LeadingFileBytes | undefined> {
  return readDecompressedPrefix(file, 'gzip', bytesMax);
}

/** Number of leading bytes needed to detect a file's compression. */
export const COMPRESSION_HEAD_BYTES = 6;

/** Detects gzip, bzip2 or xz from the magic bytes. Undefined for anything else. */
export function detectCompression(head: Buffer): StreamCompression | 'xz' | undefined {
  if (head[0] === 0x1f && head[1] === 0x8b) return 'gzip';
  const text = head.subarray(0, COMPRESSION_HEAD_BYTES).toString('latin1');
  if (/^BZh[1-9]/.test(text)) return 'bzip2';
  return text === '\u00fd7zXZ\u0000' ? 'xz' : undefined;
}
