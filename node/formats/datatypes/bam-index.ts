/**
 * Builds the BAI index of a coordinate-sorted BAM file, after sections 4 and 5 of the SAM specification. Jobs run
 * samtools for this, but an import runs no job, and a program must not read a user's file outside a job's sandbox.
 */
import { BGZF_BLOCK_BYTES, BgzfReader, readBgzfBlocks, UnreadableBamError } from './bgzf-reader.js';

/** A BAI index cannot address positions beyond this one. */
const POSITION_MAX = 2 ** 29;
const WINDOW_BITS = 14;
const SUMMARY_BIN = 37_450;
const UNMAPPED = 4;
/** The CIGAR operations M, D, N, = and X advance on the reference. */
const ON_REFERENCE = new Set([0, 2, 3, 7, 8]);
/** Limit on the memory spent indexing one file. */
const ENTRIES_MAX = 4_000_000;

/** Builds a BAI index. Returns undefined if the file is corrupt, is not sorted by coordinate, or exceeds a limit. */
export async function buildBamIndex(file: AsyncIterable<Uint8Array>): Promise<Buffer | undefined> {
  const source = readBgzfBlocks(file);
  try {
    return await indexOf(new BgzfReader(source));
  } catch (error) {
    if (error instanceof UnreadableBamError) return undefined;
    throw error;
  } finally {
    await source.return();
  }
}

async function indexOf(reader: BgzfReader): Promise<Buffer> {
  const count = async () => (await reader.read(4)).readUInt32LE();
  if ((await reader.read(4)).toString('latin1') !== 'BAM\x01') throw new UnreadableBamError();
  await reader.skip(await count());
  const references = await count();
  if (references > ENTRIES_MAX) throw new UnreadableBamError();
  for (let index = 0; index < references; index += 1) await reader.skip((await count()) + 4);
  const out = new IndexWriter();
  out.count(references);
  let current = new ReferenceIndex();
  let written = 0;
  let unplaced = 0;
  const advanceTo = (reference: number) => {
    for (; written < reference; written += 1) {
      current.writeTo(out);
      current = new ReferenceIndex();
    }
  };
  while (await reader.hasMore()) {
    const from = reader.offset;
    const fixed = await reader.read(36);
    const reference = fixed.readInt32LE(4);
    const start = Math.max(0, fixed.readInt32LE(8));
    const nameBytes = fixed.readUInt8(12);
    const isMapped = (fixed.readUInt16LE(18) & UNMAPPED) === 0;
    const nameAndCigar = await reader.read(nameBytes + 4 * fixed.readUInt16LE(16));
    await reader.skip(fixed.readUInt32LE(0) - 32 - nameAndCigar.length);
    if (reference < 0) {
      unplaced += 1;
      continue;
    }
    if (unplaced > 0 || reference < written || reference >= references) throw new UnreadableBamError();
    advanceTo(reference);
    const length = isMapped ? referenceLength(nameAndCigar.subarray(nameBytes)) : 0;
    current.add(start, start + (length || 1), from, reader.offset, isMapped);
  }
  advanceTo(references);
  out.offset(unplaced);
  return out.bytes();
}

function referenceLength(cigar: Buffer): number {
  let length = 0;
  for (let at = 0; at < cigar.length; at += 4) {
    const operation = cigar.readUInt32LE(at);
    if (ON_REFERENCE.has(operation & 15)) length += operation >>> 4;
  }
  return length;
}

/** The smallest bin that contains the interval. Each level has eight times as many bins as the one above. */
function binOf(start: number, end: number): number {
  for (let level = 5, bits = WINDOW_BITS; level > 0; level -= 1, bits += 3) {
    if (start >> bits === (end - 1) >> bits) return (8 ** level - 1) / 7 + (start >> bits);
  }
  return 0;
}

class ReferenceIndex {
  /** Bin → the start and end offset of each chunk. */
  private readonly bins = new Map<number, number[]>();
  private readonly windows: number[] = [];
  private readonly summary = { to: 0, mapped: 0, unmapped: 0 };
  private lastStart = 0;
  private chunks = 0;

  add(start: number, end: number, from: number, to: number, isMapped: boolean): void {
    if (start < this.lastStart || end > POSITION_MAX || this.chunks > ENTRIES_MAX) throw new UnreadableBamError();
    this.lastStart = start;
    const bin = binOf(start, end);
    const chunks = this.bins.get(bin) ?? [];
    this.bins.set(bin, chunks);
    // Readers inflate whole blocks, so chunks that meet in one block are merged.
    if (Math.floor((chunks.at(-1) ?? -1) / BGZF_BLOCK_BYTES) === Math.floor(from / BGZF_BLOCK_BYTES)) {
      chunks[chunks.length - 1] = to;
    } else {
      chunks.push(from, to);
      this.chunks += 1;
    }
    while (this.windows.length <= (end - 1) >> WINDOW_BITS) this.windows.push(from);
    this.summary.to = to;
    this.summary[isMapped ? 'mapped' : 'unmapped'] += 1;
  }

  writeTo(out: IndexWriter): void {
    const { bins, windows, summary } = this;
    if (windows[0] !== undefined) bins.set(SUMMARY_BIN, [windows[0], summary.to, summary.mapped, summary.unmapped]);
    out.count(bins.size);
    for (const [bin, chunks] of bins) {
      out.count(bin);
      out.count(chunks.length / 2);
      for (const offset of chunks) out.offset(offset);
    }
    out.count(windows.length);
    for (const offset of windows) out.offset(offset);
  }
}

class IndexWriter {
  private buffer = Buffer.from('BAI\x01', 'latin1');
  private length = 4;

  count(value: number): void {
    if (this.length >= 16 * ENTRIES_MAX) throw new UnreadableBamError();
    if (this.length === this.buffer.length) this.buffer = Buffer.concat([this.buffer], 2 * this.length);
    this.length = this.buffer.writeUInt32LE(value, this.length);
  }

  offset(value: number): void {
    if (!Number.isSafeInteger(value)) throw new UnreadableBamError();
    this.count(value % 2 ** 32);
    this.count(Math.floor(value / 2 ** 32));
  }

  bytes(): Buffer {
    return this.buffer.subarray(0, this.length);
  }
}
