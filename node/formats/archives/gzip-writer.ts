/**
 * Streams a gzip file in independent blocks, and stores the blocks that are compressed already. zlib would spend half a
 * minute on each gigabyte of those. The same content gives the same file, however it is split into chunks. RFC 1951, 1952.
 */
import { promisify } from 'node:util';
import { constants, crc32, deflateRaw, deflateRawSync } from 'node:zlib';

/** No name, no time, fastest compression, Unix. */
const HEADER = [0x1f, 0x8b, 8, 0, 0, 0, 0, 0, 4, 3];
/** An empty final block, the checksum and the size. */
const TRAILER_BYTES = 10;
const STORED_BYTES_MAX = 0xffff;
const STORED_HEADER_BYTES = 5;
const BLOCK_BYTES = 16 * STORED_BYTES_MAX;
const SAMPLE_BYTES = 2048;
const INCOMPRESSIBLE_RATIO = 0.95;
/** A sync flush ends at a byte boundary without marking the block as final, so blocks can be concatenated. */
const DEFLATE_OPTIONS = { level: 1, finishFlush: constants.Z_SYNC_FLUSH, chunkSize: 256 * 1024 };

const deflate = promisify(deflateRaw);

interface Block {
  pieces: Uint8Array[];
  size: number;
}

/** With `storesAll`, nothing is compressed, and the file has the size that `computeStoredGzipLength` returns. */
export async function* streamGzip(
  chunks: AsyncIterable<Uint8Array>,
  { storesAll }: { storesAll: boolean },
): AsyncGenerator<Uint8Array, void, undefined> {
  yield Buffer.from(HEADER);
  let [crc, size] = [0, 0];
  // One block is compressed while the next is read. More would occupy the I/O threads that commits need.
  let encoding: Promise<Buffer> | Buffer | undefined;
  for await (const block of splitIntoBlocks(chunks)) {
    for (const piece of block.pieces) crc = crc32(piece, crc);
    size += block.size;
    const encoded = await encoding;
    encoding =
      storesAll || isIncompressible(block) ? store(block) : deflate(Buffer.concat(block.pieces), DEFLATE_OPTIONS);
    if (encoded) yield encoded;
  }
  if (encoding) yield await encoding;
  const trailer = Buffer.alloc(TRAILER_BYTES);
  trailer.writeUInt16LE(3, 0);
  trailer.writeUInt32LE(crc, 2);
  trailer.writeUInt32LE(size % 2 ** 32, 6);
  yield trailer;
}

export function computeStoredGzipLength(contentBytes: number): number {
  return HEADER.length + computeStoredLength(contentBytes) + TRAILER_BYTES;
}

function computeStoredLength(bytes: number): number {
  return bytes + Math.ceil(bytes / STORED_BYTES_MAX) * STORED_HEADER_BYTES;
}

async function* splitIntoBlocks(chunks: AsyncIterable<Uint8Array>): AsyncGenerator<Block> {
  let block: Block = { pieces: [], size: 0 };
  for await (const chunk of chunks) {
    for (let at = 0; at < chunk.length;) {
      const piece = chunk.subarray(at, at + BLOCK_BYTES - block.size);
      at += piece.length;
      block.pieces.push(piece);
      block.size += piece.length;
      if (block.size < BLOCK_BYTES) continue;
      yield block;
      block = { pieces: [], size: 0 };
    }
  }
  if (block.size > 0) yield block;
}

function isIncompressible({ pieces, size }: Block): boolean {
  const sample = Buffer.concat(pieces, Math.min(size, SAMPLE_BYTES));
  return deflateRawSync(sample, { level: 1 }).length > sample.length * INCOMPRESSIBLE_RATIO;
}

function store({ pieces, size }: Block): Buffer {
  const stored = Buffer.allocUnsafe(computeStoredLength(size));
  let [at, copied] = [0, 0];
  for (const piece of pieces) {
    for (let from = 0; from < piece.length;) {
      const used = copied % STORED_BYTES_MAX;
      if (used === 0) {
        const length = Math.min(STORED_BYTES_MAX, size - copied);
        at = stored.writeUInt8(0, at);
        at = stored.writeUInt16LE(length, at);
        at = stored.writeUInt16LE(length ^ 0xffff, at);
      }
      const part = piece.subarray(from, from + STORED_BYTES_MAX - used);
      stored.set(part, at);
      [at, from, copied] = [at + part.length, from + part.length, copied + part.length];
    }
  }
  return stored;
}
