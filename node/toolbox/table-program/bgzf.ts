/** Writes BGZF (SAM specification, section 4.1): gzip in independent blocks, which samtools and tabix can index. */
import { closeSync, openSync, readSync } from 'node:fs';
import { BGZF_BLOCK_INPUT_BYTES, compressBgzfBlock } from '../../formats/datatypes/bgzf-reader.js';
import type { LineWriter } from './lines.js';

export function bgzip(input: string, out: LineWriter): string {
  const file = openSync(input, 'r');
  const buffer = Buffer.allocUnsafe(BGZF_BLOCK_INPUT_BYTES);
  try {
    // The last read gives an empty block, which is the format's end-of-file marker.
    for (let size = -1; size !== 0;) {
      size = readSync(file, buffer);
      out.write(compressBgzfBlock(buffer.subarray(0, size)).toString('latin1'), '');
    }
  } finally {
    closeSync(file);
  }
  return '';
}
