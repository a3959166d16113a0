/**
 * Turns a file into the bytes that are compared: its decompressed content, without the lengths, offsets and checksums
 * that change with a path or a date. These are verified or replaced by marks, so a damaged file never equals an intact
 * one. The marks also name the container, because a tool that needs BGZF cannot read plain gzip.
 */
import { Readable } from 'node:stream';
import { crc32, createGunzip, gunzipSync } from 'node:zlib';
import type { Entry } from 'yauzl';
import { readBgzfBlocks, UnreadableBamError } from '../datatypes/bgzf-reader.js';
import { ByteCursor } from './byte-cursor.js';

export interface ComparedFile {
  size: number;
  /** Reads the file, or the range from `start` to `end` (exclusive). */
  read(range?: { start: number; end: number }): AsyncIterable<Uint8Array>;
}

/** The file is not what its first bytes say, or unpacks to too much. */
export class NotUnpackableError extends Error {}

/** One layer of deflate cannot exceed this ratio, so it limits only nested containers. */
const INFLATION_MAX = 1100;
const NESTING_MAX = 3;
const ZIP_ENTRIES_MAX = 10_000;
const ZIP_NAME_CHARS_MAX = 1024;
/** A gzip file below these sizes is unpacked at once, without the thread pool, for which a simulation does not wait. */
const SMALL_GZIP = { packedBytes: 256 * 1024, unpackedBytes: 4 * 2 ** 20 };
const PNG_SIGNATURE = '\x89PNG\r\n\x1a\n';

/** @throws `NotUnpackableError`, and the errors of `file.read` */
export async function* unpackForComparison(file: ComparedFile): AsyncGenerator<Uint8Array> {
  const cursor = new ByteCursor(file.read());
  try {
    const isZip = (await cursor.peek(4)).toString('latin1', 0, 4) === 'PK\x03\x04';
    let bytes = 0;
    for await (const chunk of isZip ? unpackZip(file) : unpackStream(cursor.stream(), 0)) {
      bytes += chunk.length;
      if (bytes > INFLATION_MAX * file.size) throw new NotUnpackableError();
      yield chunk;
    }
  } finally {
    await cursor.close();
  }
}

function mark(text: string): Buffer {
  return Buffer.from(`\0<${text}>\0\n`);
}

async function* unpackStream(source: AsyncIterable<Uint8Array>, depth: number): AsyncGenerator<Uint8Array> {
  const cursor = new ByteCursor(source);
  try {
    const start = (await cursor.peek(16)).toString('latin1', 0, 16);
    if (start.startsWith('\x1f\x8b\x08') && depth < NESTING_MAX) {
      const isBgzf = start[3] === '\x04' && start.startsWith('BC', 12);
      yield mark(isBgzf ? 'bgzf' : 'gzip');
      yield* unpackStream(isBgzf ? inflateBgzf(cursor) : inflateGzip(cursor), depth + 1);
    } else if (start.startsWith('BAM\x01')) yield* markHeaderText(cursor, 4);
    else if (start.startsWith('BCF\x02')) yield* markHeaderText(cursor, 5);
    else if (start.startsWith(PNG_SIGNATURE)) yield* unpackPng(cursor);
    else yield* cursor.stream();
  } finally {
    await cursor.close();
  }
}

async function* inflateBgzf(cursor: ByteCursor): AsyncGenerator<Uint8Array> {
  let hasEndMarker = false;
  try {
    for await (const { data } of readBgzfBlocks(cursor.stream(), INFLATION_MAX)) {
      hasEndMarker = data.length === 0;
      yield data;
    }
  } catch (error) {
    throw error instanceof UnreadableBamError ? new NotUnpackableError() : error;
  }
  if (!hasEndMarker) yield mark('no end marker');
}

async function* inflateGzip(cursor: ByteCursor): AsyncGenerator<Uint8Array> {
  const start = await cursor.peek(SMALL_GZIP.packedBytes);
  const whole = start.length < SMALL_GZIP.packedBytes ? tryGunzipAtOnce(start) : undefined;
  if (whole !== undefined) return yield whole;
  let packedBytes = 0;
  const source = Readable.from(cursor.stream(), { objectMode: false });
  const inflater = createGunzip({ chunkSize: 256 * 1024 });
  source.on('error', (error) => inflater.destroy(error)).pipe(inflater);
  source.on('data', (chunk: Buffer) => {
    packedBytes += chunk.length;
  });
  try {
    yield* inflater;
    // zlib ignores what follows the last member.
    if (inflater.bytesWritten !== packedBytes || (await cursor.peek()).length > 0) throw new NotUnpackableError();
  } catch (error) {
    throw /^Z_/.test((error as NodeJS.ErrnoException).code ?? '') ? new NotUnpackableError() : error;
  } finally {
    source.destroy();
    inflater.destroy();
  }
}

/** Returns the content of a gzip file, unless it is large. */
function tryGunzipAtOnce(packed: Buffer): Buffer | undefined {
  try {
    const result: unknown = gunzipSync(packed, { maxOutputLength: SMALL_GZIP.unpackedBytes, info: true });
    const { buffer, engine } = result as { buffer: Buffer; engine: { bytesWritten: number } };
    if (engine.bytesWritten === packed.length) return buffer;
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ERR_BUFFER_TOO_LARGE') return undefined;
  }
  throw new NotUnpackableError();
}

/** Replaces the length before the header text of BAM and BCF with a mark after that text. */
async function* markHeaderText(cursor: ByteCursor, magicBytes: number): AsyncGenerator<Uint8Array> {
  yield await cursor.take(magicBytes);
  yield mark('header');
  yield* readExactly(cursor, (await takeExactly(cursor, 4)).readUInt32LE());
  yield mark('records');
  yield* cursor.stream();
}

/** Verifies and omits the lengths and checksums of a PNG's chunks, and writes its modification time as text. */
async function* unpackPng(cursor: ByteCursor): AsyncGenerator<Uint8Array> {
  yield await cursor.take(PNG_SIGNATURE.length);
  while ((await cursor.peek()).length > 0) {
    const head = await takeExactly(cursor, 8);
    const [length, type] = [head.readUInt32BE(), head.toString('latin1', 4)];
    let checksum = crc32(head.subarray(4));
    yield mark(type);
    if (type === 'tIME' && length === 7) {
      const time = await takeExactly(cursor, length);
      checksum = crc32(time, checksum);
      const [month, day, ...clock] = Array.from(time.subarray(2), (part) => String(part).padStart(2, '0'));
      yield Buffer.from(`${time.readUInt16BE()}-${month}-${day} ${clock.join(':')}`);
    } else {
      for await (const bytes of readExactly(cursor, length)) {
        checksum = crc32(bytes, checksum);
        yield bytes;
      }
    }
    if ((await takeExactly(cursor, 4)).readUInt32BE() !== checksum) throw new NotUnpackableError();
  }
}

async function takeExactly(cursor: ByteCursor, length: number): Promise<Buffer> {
  const bytes = await cursor.take(length);
  if (bytes.length < length) throw new NotUnpackableError();
  return bytes;
}

async function* readExactly(cursor: ByteCursor, length: number): AsyncGenerator<Buffer> {
  let left = length;
  for await (const bytes of cursor.stream(length)) {
    left -= bytes.length;
    yield bytes;
  }
  if (left > 0) throw new NotUnpackableError();
}

/** Yields the members sorted by name, because their order depends on the file system from which they were packed. */
async function* unpackZip(file: ComparedFile): AsyncGenerator<Uint8Array> {
  // Load the zip library lazily, because few outputs are zip archives.
  const { fromRandomAccessReaderPromise, RandomAccessReader } = await import('yauzl');
  let readError: unknown;
  const reader = new RandomAccessReader();
  reader._readStreamForRange = (start, end) =>
    Readable.from(file.read({ start, end: Math.max(start, Math.min(end, file.size)) }), { objectMode: false }).on(
      'error',
      (error) => {
        // A range beyond the end is the archive's fault. Other failures say nothing about the file.
        if (end <= file.size && error.name !== 'AbortError') readError ??= error;
      },
    );
  try {
    const zip = await fromRandomAccessReaderPromise(reader, file.size, { autoClose: false });
    if (zip.entryCount > ZIP_ENTRIES_MAX) throw new NotUnpackableError();
    const entries: Entry[] = [];
    for await (const entry of zip.eachEntry()) {
      if (entry.fileName.length > ZIP_NAME_CHARS_MAX) throw new NotUnpackableError();
      entries.push(entry);
    }
    for (const entry of entries.sort((a, b) => Number(a.fileName > b.fileName) - Number(a.fileName < b.fileName))) {
      yield mark(`member ${entry.fileName}`);
      yield* unpackStream(verifyChecksum(await zip.openReadStreamPromise(entry), entry.crc32), 1);
    }
  } catch (cause) {
    throw readError ?? new NotUnpackableError(undefined, { cause });
  }
}

async function* verifyChecksum(content: AsyncIterable<Buffer>, expected: number): AsyncGenerator<Buffer> {
  let checksum = 0;
  for await (const bytes of content) {
    checksum = crc32(bytes, checksum);
    yield bytes;
  }
  if (checksum !== expected) throw new NotUnpackableError();
}
