/** Builds the index of a coordinate-sorted BAM file, after sections 4 and 5 of the SAM specification. */
import { BgzfReader, type RecordLayout } from './bgzf-reader.js';
import { BinningIndex, encodeIntegers, INDEX_ENTRIES_MAX, LINEAR_INDEX_BASES_MAX } from './binning-index.js';
import { UnindexableFileError, withIndexableBlocks } from './unindexable.js';

const BAI_MAGIC = Buffer.from('BAI\x01');
const UNMAPPED = 4;
/** A bit for each CIGAR operation that advances on the reference: M, D, N, = and X. */
const ON_REFERENCE = 0b110001101;
/** The fixed fields are followed by the name and the CIGAR operations. */
const BAM_RECORDS: RecordLayout = {
  headBytes: 36,
  readBytesMax: 36 + 0xff + 4 * 0xffff,
  measure: (data, at) => 4 + data.readUInt32LE(at),
};

/** Returns Galaxy's name of the metadata field for an index of a BAM file. */
export function getBamIndexName(index: Buffer): string {
  return index.subarray(0, BAI_MAGIC.length).equals(BAI_MAGIC) ? 'bam_index' : 'bam_csi_index';
}

/** Whether a BAM file's header has a sequence that is too long for BAI. False if the header cannot be read. */
export async function needsCsiIndex(file: AsyncIterable<Uint8Array>): Promise<boolean> {
  try {
    return (await withIndexableBlocks(file, (blocks) => readHeader(new BgzfReader(blocks)))).needsCsi;
  } catch (error) {
    if (error instanceof UnindexableFileError) return false;
    throw error;
  }
}

/**
 * Builds a BAI index, or a CSI index if a sequence is too long for that.
 * @throws `UnindexableFileError`
 */
export function buildBamIndex(file: AsyncIterable<Uint8Array>): Promise<Buffer> {
  return withIndexableBlocks(file, async (blocks) => {
    const reader = new BgzfReader(blocks);
    const { references, needsCsi } = await readHeader(reader);
    const index = new BinningIndex(needsCsi ? 'csi' : 'linear', 'beyond-header');
    let unplaced = 0;
    await reader.visitRecords(BAM_RECORDS, (data, at, from, to) => {
      const reference = data.readInt32LE(at + 4);
      const cigarAt = at + BAM_RECORDS.headBytes + data.readUInt8(at + 12);
      const cigarEnd = cigarAt + 4 * data.readUInt16LE(at + 16);
      if (reference >= references || cigarEnd > at + BAM_RECORDS.measure(data, at))
        throw new UnindexableFileError('damaged');
      if (reference < 0) {
        unplaced += 1;
        return;
      }
      if (unplaced > 0) throw new UnindexableFileError('unsorted');
      const start = Math.max(0, data.readInt32LE(at + 8));
      const isMapped = (data.readUInt16LE(at + 18) & UNMAPPED) === 0;
      const end = start + (isMapped ? sumReferenceBases(data, cigarAt, cigarEnd) : 0);
      index.add({ reference, start, end, from, to, isMapped });
    });
    if (needsCsi) return index.endCsi(references, unplaced);
    return Buffer.concat([BAI_MAGIC, encodeIntegers(references), index.end(references, unplaced)]);
  });
}

async function readHeader(reader: BgzfReader): Promise<{ references: number; needsCsi: boolean }> {
  const count = async () => (await reader.read(4)).readUInt32LE();
  if ((await reader.read(4)).toString('latin1') !== 'BAM\x01') throw new UnindexableFileError('damaged');
  await reader.skip(await count());
  const references = await count();
  if (references > INDEX_ENTRIES_MAX) throw new UnindexableFileError('too-large');
  let longest = 0;
  for (let at = 0; at < references; at += 1) {
    await reader.skip(await count());
    longest = Math.max(longest, await count());
  }
  return { references, needsCsi: longest > LINEAR_INDEX_BASES_MAX };
}

function sumReferenceBases(data: Buffer, cigarAt: number, cigarEnd: number): number {
  let length = 0;
  for (let at = cigarAt; at < cigarEnd; at += 4) {
    const operation = data.readUInt32LE(at);
    if ((ON_REFERENCE >> (operation & 15)) & 1) length += operation >>> 4;
  }
  return length;
}
