/** Writes BGZF (SAM specification, section 4.1): gzip in independent blocks, which samtools and tabix can index. */
import { closeSync, openSync, readSync } from 'node:fs';
import { gzipSync } from 'node:zlib';
import type { LineWriter } from './lines.js';

/** Uncompressed bytes per BGZF block. Even incompressible data of this size fits the 64 KiB limit. */
const BLOCK_INPUT_BYTES = 0xff00;
const GZIP_HEADER_BYTES = 10;
/** A gzip header with the extra field `BC`. Its last two bytes are for the block's size. */
const BLOCK_HEADER = Buffer.from('1f8b08040000000000ff0600424302000000', 'hex');

export function bgzip(input: string, out: LineWriter): string {
  const file = openSync(input, 'r');
  const buffer = Buffer.allocUnsafe(BLOCK_INPUT_BYTES);
  try {
    // The last read gives an empty block, which is the format's end-of-file marker.
    for (let size = -1; size !== 0; ) {
      size = readSync(file, buffer);
      const block = Buffer.concat([BLOCK_HEADER, gzipSync(buffer.subarray(0, size)).subarray(GZIP_HEADER_BYTES)]);
      block.writeUInt16LE(block.length - 1, BLOCK_HEADER.length - 2);
      out.write(block.toString('latin1'), '');
    }
  } finally {
    closeSync(file);
  }
  return '';
}
