/** Decompresses a strip or tile of a TIFF file, after sections 9 and 13 of the TIFF 6.0 specification. */
import { promisify } from 'node:util';
import { inflate } from 'node:zlib';
import type { EventLoopYielder } from '../../../protocol/runtime/event-loop-yielder.js';

/** Returns at most `size` bytes. */
type TiffDecompressor = (stored: Buffer, size: number, yielder: EventLoopYielder) => Promise<Buffer> | Buffer;

/** The decoders pause after this many input bytes or codes. */
const STEP_CODES = 1024;
const LZW_CLEAR = 256;
const LZW_END = 257;
const LZW_CODES_MAX = 4096;

/** Copies the result, because a short strip would otherwise keep the whole of zlib's output buffer in memory. */
const inflateSegment: TiffDecompressor = async (stored, size) =>
  Buffer.from(await promisify(inflate)(stored, { maxOutputLength: size }));

/** The decompressors by the value of the tag `Compression`. */
export const TIFF_DECOMPRESSORS: ReadonlyMap<number, TiffDecompressor> = new Map<number, TiffDecompressor>([
  [1, (stored, size) => Buffer.from(stored.subarray(0, size))],
  [5, (stored, size, yielder) => yielder.run(decodeLzw(stored, Buffer.alloc(size)))],
  [8, inflateSegment],
  [32773, (stored, size, yielder) => yielder.run(decodePackBits(stored, Buffer.alloc(size)))],
  [32946, inflateSegment],
]);

function* decodePackBits(stored: Buffer, output: Buffer): Generator<void, Buffer> {
  let length = 0;
  for (let at = 0, runs = 1; at < stored.length && length < output.length; runs++) {
    const count = stored.readInt8(at++);
    if (count >= 0) {
      length += stored.copy(output, length, at, at + count + 1);
      at += count + 1;
    } else if (count > -128) {
      const end = Math.min(length + 1 - count, output.length);
      output.fill(stored.readUInt8(at++), length, end);
      length = end;
    }
    if (runs % STEP_CODES === 0) yield;
  }
  return output.subarray(0, length);
}

/** Every entry of the table has already been written, so the table holds only its position in the output. */
function* decodeLzw(stored: Buffer, output: Buffer): Generator<void, Buffer> {
  const [starts, lengths] = [new Uint32Array(LZW_CODES_MAX), new Uint32Array(LZW_CODES_MAX)];
  let length = 0;
  let next = LZW_END + 1;
  let previous = -1;
  for (let bit = 0, codes = 1; length < output.length; codes++) {
    if (codes % STEP_CODES === 0) yield;
    // TIFF widens its codes one entry before the table needs it.
    const width = Math.min(32 - Math.clz32(next + 1), 12);
    if (bit + width > stored.length * 8) break;
    const at = bit >>> 3;
    const bytes = ((stored[at] ?? 0) << 16) | ((stored[at + 1] ?? 0) << 8) | (stored[at + 2] ?? 0);
    const code = (bytes >>> (24 - width - (bit & 7))) & ((1 << width) - 1);
    bit += width;
    if (code === LZW_END) break;
    if (code === LZW_CLEAR) {
      next = LZW_END + 1;
      previous = -1;
      continue;
    }
    if (previous >= 0 && next < LZW_CODES_MAX) {
      starts[next] = previous;
      lengths[next++] = length - previous + 1;
    }
    if (code >= next) throw new RangeError('an LZW code is not in the table');
    previous = length;
    if (code < LZW_CLEAR) output[length++] = code;
    else {
      // The last byte of the newest entry is the first byte that this loop writes.
      const end = Math.min(length + (lengths[code] ?? 0), output.length);
      for (let from = starts[code] ?? 0; length < end;) output[length++] = output[from++] ?? 0;
    }
  }
  return output.subarray(0, length);
}
