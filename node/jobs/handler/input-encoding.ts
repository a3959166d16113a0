/**
 * In a UTF-8 locale, grep omits lines that are not valid UTF-8, and the patterns of sed and awk skip such bytes, all
 * without failing. This file finds the jobs that therefore need the C locale. It reads the inputs themselves, because
 * older datasets and linked files have no record of their encoding.
 */
import { isUtf8 } from 'node:buffer';
import { createReadStream } from 'node:fs';
import { getFileStamp } from '../../../protocol/blobs/manifest-hasher.js';
import { EventLoopYielder } from '../../../protocol/runtime/event-loop-yielder.js';
import { LruCache } from '../../../protocol/runtime/lru-cache.js';
import { decompressFile } from '../../formats/archives/decompress.js';
import { UnreadableArchiveError } from '../../formats/archives/unreadable-archive-error.js';
import { detectCompression, readLeadingFileBytes } from '../../formats/datatypes/prefix.js';
import { getCompleteUtf8Length } from '../../formats/datatypes/text-encoding.js';
import { statIfExists } from '../run-folder/work-files.js';

const HEAD_BYTES = 64 * 1024;
const CHUNK_BYTES = 2 ** 20;
/** Reads are far larger than other texts, and one program has written all their names. */
const FASTQ_BYTES_MAX = 4 * 2 ** 20;
const FASTQ_START = /^@[^\n]*\n[A-Za-z.]*\r?\n\+/;
/** A longer text gets the C locale unread. No line is lost in it, and reading a genome would hold the job for minutes. */
const TEXT_BYTES_MAX = 256 * 2 ** 20;
const CACHE_ENTRIES_MAX = 20_000;

export class InputEncodingCache {
  /** By path, size and time of change, so an entry cannot become outdated. */
  private readonly known = new LruCache<string, boolean>(CACHE_ENTRIES_MAX);

  /** Whether one of the files, after decompression, is a text that is not UTF-8. */
  async hasOtherEncoding(files: readonly string[], signal: AbortSignal): Promise<boolean> {
    // Small files are read by synchronous calls, and thousands of them on a slow disk would hold up the heartbeat.
    const yielder = new EventLoopYielder("checking the encoding of a job's inputs");
    for (const file of files) {
      if (await this.inspect(file, signal)) return true;
      if (yielder.isDue()) await yielder.pause();
      signal.throwIfAborted();
    }
    return false;
  }

  private async inspect(file: string, signal: AbortSignal): Promise<boolean> {
    const stats = statIfExists(file);
    if (stats === undefined) return false;
    const key = `${file} ${getFileStamp(stats)}`;
    const known = this.known.get(key);
    if (known !== undefined || !stats.isFile()) return known ?? false;
    const { bytes: head, truncated } = await readLeadingFileBytes(file, HEAD_BYTES);
    const compression = detectCompression(head);
    const readChunks = () => {
      if (compression === 'gzip' || compression === 'bzip2') return decompressFile(file, compression);
      return !truncated || isBinary(head) ? [head] : createReadStream(file, { highWaterMark: CHUNK_BYTES });
    };
    const isOther = await isTextOfOtherEncoding(readChunks(), signal).catch((error: unknown) => {
      // The tool reports a damaged file in its own words.
      if (error instanceof UnreadableArchiveError) return false;
      throw error;
    });
    this.known.set(key, isOther);
    return isOther;
  }
}

/** With a null byte, a file is binary to grep in every locale. */
const isBinary = (start: Buffer) =>
  start.subarray(0, HEAD_BYTES).includes(0) || start.toString('latin1', 0, 5) === '%PDF-';

async function isTextOfOtherEncoding(chunks: AsyncIterable<Buffer> | Buffer[], signal: AbortSignal): Promise<boolean> {
  let size = 0;
  let isFastq = false;
  let rest: Buffer = Buffer.alloc(0);
  for await (const chunk of chunks) {
    signal.throwIfAborted();
    if (size === 0 && isBinary(chunk)) return false;
    if (size === 0) isFastq = FASTQ_START.test(chunk.toString('latin1'));
    const bytes = rest.length === 0 ? chunk : Buffer.concat([rest, chunk]);
    const length = getCompleteUtf8Length(bytes);
    size += chunk.length;
    if (!isUtf8(bytes.subarray(0, length)) || size > TEXT_BYTES_MAX) return true;
    if (isFastq && size > FASTQ_BYTES_MAX) return false;
    rest = Buffer.from(bytes.subarray(length));
  }
  return rest.length > 0;
}
