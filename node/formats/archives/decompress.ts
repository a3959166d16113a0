/** Streams the decompressed content of gzip and bzip2 files, including files with several concatenated members. */
import { createReadStream } from 'node:fs';
import { open } from 'node:fs/promises';
import { Readable } from 'node:stream';
import { constants, createGunzip, gunzipSync } from 'node:zlib';
import { bunzip, bunzipStart, hasBzip2EndMarker } from './bzip2.js';
import { UnreadableArchiveError } from './unreadable-archive-error.js';

export type StreamCompression = 'gzip' | 'bzip2';

const CHUNK_BYTES = 256 * 1024;
/** Compressed bytes from which a file's compression ratio is estimated. They expand to 32 MB at most. */
const RATIO_SAMPLE_BYTES = 32 * 1024;
const ASSUMED_RATIO_MAX = 2;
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
  yield* gunzipStream(createReadStream(file, { highWaterMark: CHUNK_BYTES }));
}

/** @throws `UnreadableArchiveError` */
export async function* gunzipStream(source: Readable): AsyncGenerator<Buffer> {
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

export interface DecompressedStart {
  bytes: Buffer;
  /** Why decompression stopped. Data that ends too early is `unreadable`. */
  end: 'complete' | 'limit' | 'unreadable';
}

/** Stops a decoder whose output has reached the limit. */
class OutputFullError extends Error {}

/** Decompresses at most `bytesMax` bytes. What precedes a fault in the data is returned too. */
export async function decompressStart(
  compressed: Buffer,
  compression: StreamCompression,
  bytesMax: number,
): Promise<DecompressedStart> {
  const output = Buffer.alloc(bytesMax);
  let length = 0;
  const stop = (end: DecompressedStart['end']) => ({ bytes: output.subarray(0, length), end });
  const writeByte = (byte: number) => {
    if (length === bytesMax) throw new OutputFullError();
    output[length++] = byte;
  };
  try {
    if (compression === 'bzip2') return stop((await bunzipStart(compressed, { writeByte })) ? 'complete' : 'limit');
    for await (const chunk of gunzipStream(Readable.from([compressed]))) {
      const copied = chunk.copy(output, length);
      length += copied;
      if (copied < chunk.length) return stop('limit');
    }
    return stop('complete');
  } catch (error) {
    if (error instanceof OutputFullError) return stop('limit');
    if (error instanceof UnreadableArchiveError) return stop('unreadable');
    throw error;
  }
}

/** Decompresses gzip data that is supplied piece by piece. After an error it ignores its input. */
export class IncrementalGunzip {
  private readonly stream = createGunzip({ chunkSize: 2 * CHUNK_BYTES });
  private readonly isIntact: Promise<boolean>;
  private size = 0;

  constructor(onContent: (bytes: Buffer) => void) {
    const read = async () => {
      for await (const bytes of this.stream) onContent(bytes);
      return true;
    };
    this.isIntact = read().catch(() => false);
  }

  /** Resolves once the bytes are decompressed. */
  write(parts: readonly Buffer[]): Promise<void> {
    const { stream } = this;
    const bytes = Buffer.concat(parts);
    this.size += bytes.length;
    return new Promise((resolve) => {
      const done = () => {
        stream.off('close', done);
        resolve();
      };
      // zlib does not call back for the write that fails.
      stream.on('close', done).write(bytes, done);
    });
  }

  /** Whether the input consisted of complete and intact gzip members, and nothing else. */
  async end(): Promise<boolean> {
    this.stream.end();
    return (await this.isIntact) && this.stream.bytesWritten === this.size;
  }

  close(): void {
    this.stream.destroy();
  }
}

/**
 * Returns a low estimate of a gzip file's decompressed size. The trailer has the size of the last member only, modulo
 * 4 GiB. If that cannot be the whole, the file is assumed to compress much worse than its start does.
 */
export async function underestimateGunzippedSize(file: string): Promise<number> {
  const handle = await open(file, 'r');
  try {
    const { size } = await handle.stat();
    if (size < RATIO_SAMPLE_BYTES) return 0;
    const declared = (await handle.read(Buffer.alloc(4), 0, 4, size - 4)).buffer.readUInt32LE();
    if (declared >= size) return declared;
    const { buffer } = await handle.read(Buffer.alloc(RATIO_SAMPLE_BYTES), 0, RATIO_SAMPLE_BYTES, 0);
    const ratio = gunzipSync(buffer, { finishFlush: constants.Z_SYNC_FLUSH }).length / buffer.length;
    return size * Math.min(ratio, Math.sqrt(ratio), ASSUMED_RATIO_MAX);
  } finally {
    await handle.close();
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
