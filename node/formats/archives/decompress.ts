/** Streams the decompressed content of gzip and bzip2 files, including files with several concatenated members. */
import { createReadStream } from 'node:fs';
import { open } from 'node:fs/promises';
import { createGunzip } from 'node:zlib';
import { bunzip, hasBzip2EndMarker } from './bzip2.js';
import { UnreadableArchiveError } from './unreadable-archive-error.js';

export type StreamCompression = 'gzip' | 'bzip2';

const CHUNK_BYTES = 256 * 1024;
/** An empty block, with which a BGZF file ends. https://samtools.github.io/hts-specs/SAMv1.pdf, section 4.1.2 */
const BGZF_END = Buffer.from('1f8b08040000000000ff0600424302001b0003000000000000000000', 'hex');

/**
 * Streams the decompressed content of a gzip or bzip2 file.
 * @throws `UnreadableArchiveError`
 */
export function decompressFile(file: string, compression: StreamCompression): AsyncIterable<Buffer> {
  return compression === 'gzip' ? gunzip(file) : bunzip(file);
}

async function* gunzip(file: string): AsyncGenerator<Buffer> {
  const source = createReadStream(file, { highWaterMark: CHUNK_BYTES });
  const unzipped = createGunzip({ chunkSize: CHUNK_BYTES });
  source.on('error', (error) => unzipped.destroy(error));
  try {
    for await (const chunk of source.pipe(unzipped)) yield chunk as Buffer;
  } catch (error) {
    const { code, message } = error as NodeJS.ErrnoException;
    if (!/^Z_/.test(code ?? '')) throw error;
    if (message === 'unexpected end of file') throw UnreadableArchiveError.cutOff('gzip', { cause: error });
    throw UnreadableArchiveError.damaged('gzip', { cause: error });
  } finally {
    source.destroy();
    unzipped.destroy();
  }
}

/**
 * Checks that a compressed file is not truncated. Looks for the end marker of bzip2 and BGZF; decompresses other gzip
 * files, up to `bytesMax`.
 * @throws `UnreadableArchiveError`
 */
export async function assertNotTruncated(
  file: string,
  compression: StreamCompression,
  bytesMax: number,
): Promise<void> {
  if (compression === 'bzip2') {
    if (!(await hasBzip2EndMarker(file))) throw UnreadableArchiveError.cutOff('bzip2');
    return;
  }
  if (await hasBgzfEndMarker(file)) return;
  let seen = 0;
  for await (const chunk of gunzip(file)) {
    seen += chunk.length;
    if (seen > bytesMax) return;
  }
}

/** Whether a file is BGZF: gzip with a `BC` extra field in its header. */
export async function isBgzf(file: string): Promise<boolean> {
  const handle = await open(file, 'r');
  try {
    const { buffer } = await handle.read(Buffer.alloc(14), 0, 14, 0);
    return buffer.subarray(0, 4).equals(BGZF_END.subarray(0, 4)) && buffer.toString('latin1', 12) === 'BC';
  } finally {
    await handle.close();
  }
}

export async function hasBgzfEndMarker(file: string): Promise<boolean> {
  const handle = await open(file, 'r');
  try {
    const { size } = await handle.stat();
    if (size < BGZF_END.length) return false;
    const { buffer } = await handle.read(Buffer.alloc(BGZF_END.length), 0, BGZF_END.length, size - BGZF_END.length);
    return buffer.equals(BGZF_END);
  } finally {
    await handle.close();
  }
}
