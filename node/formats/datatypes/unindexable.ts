/** The reasons why a file gets no index, in the words that its owner reads. */
import { BGZF_BLOCK_BYTES, type Block, readBgzfBlocks, UnreadableBamError } from './bgzf-reader.js';

const REASONS = {
  unsorted: 'its records are not sorted by position. Sort it, and use the result.',
  damaged: 'it is damaged, incomplete or of another datatype. Check the datatype, or get the file again.',
  'not-bgzf': 'it is not compressed in blocks (BGZF). Check the datatype, or decompress it and convert the result.',
  'beyond-header': 'it has reads beyond the sequence lengths in its header. Correct the header.',
  'beyond-tabix': 'a tabix index ends at position 536,870,912. For variants on longer sequences, use BCF.',
  'too-large': "indexing it exceeds this server's limits. Split it, for example by sequence.",
  unread: 'this server could not read it to the end. Ask the administrator to look at the log.',
};

export type UnindexableReason = keyof typeof REASONS;

export class UnindexableFileError extends Error {
  constructor(readonly reason: UnindexableReason) {
    super(`This file has no index, because ${REASONS[reason]}`);
  }
}

/** One call of zlib for so many blocks takes the main thread far less time than one for each. */
const BATCH_BLOCKS = 2 ** 20 / BGZF_BLOCK_BYTES;

/**
 * Runs `build` on a file's blocks. The compression ratio has no limit, because amplicons and the genotypes of many
 * samples come near deflate's own.
 * @throws `UnindexableFileError`
 */
export async function withIndexableBlocks<T>(
  file: AsyncIterable<Uint8Array>,
  build: (blocks: AsyncGenerator<Block, void>) => Promise<T>,
): Promise<T> {
  let magic: string | undefined;
  async function* watched() {
    for await (const chunk of file) {
      magic ??= Buffer.from(chunk.subarray(12, 14)).toString('latin1');
      yield chunk;
    }
  }
  const blocks = readBgzfBlocks(watched(), Number.POSITIVE_INFINITY, BATCH_BLOCKS);
  try {
    return await build(blocks);
  } catch (error) {
    throw error instanceof UnreadableBamError
      ? new UnindexableFileError(magic === 'BC' ? 'damaged' : 'not-bgzf')
      : error;
  } finally {
    await blocks.return();
  }
}
