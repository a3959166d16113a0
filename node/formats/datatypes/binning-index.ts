/** The bins that BAI, tabix and CSI indexes share (SAM specification, section 5, and the CSI specification). */
import { BGZF_BLOCK_BYTES, compressBgzfFile } from './bgzf-reader.js';
import { UnindexableFileError, type UnindexableReason } from './unindexable.js';

/** Limit on the memory spent indexing one file. */
export const INDEX_ENTRIES_MAX = 4_000_000;
const INDEX_WINDOW_BITS = 14;
/** The levels below the top bin. Five address positions up to 2^29, and six up to 2^32. */
const INDEX_DEPTHS = { linear: 5, csi: 6 };
const WINDOW_BASES = 2 ** INDEX_WINDOW_BITS;
/** The longest sequence that gets a linear index, as in Galaxy. */
export const LINEAR_INDEX_BASES_MAX = 2 ** 29 - 1;
/** Enough for 260 gigabases, which is more than any known genome. */
const WINDOWS_MAX = 4 * INDEX_ENTRIES_MAX;

export interface IndexedRecord {
  reference: number;
  /** The record's zero-based, half-open interval. An empty one counts as one base. */
  start: number;
  end: number;
  /** The virtual file offsets of the record and of the next one. */
  from: number;
  to: number;
  isMapped?: boolean;
}

export function encodeIntegers(...values: number[]): Buffer {
  const bytes = Buffer.alloc(4 * values.length);
  for (const [index, value] of values.entries()) bytes.writeInt32LE(value, 4 * index);
  return bytes;
}

const firstBinOf = (level: number) => ((1 << (3 * level)) - 1) / 7;

/**
 * Collects records, and encodes the part of an index that follows its header. The records of a reference must be
 * adjacent and sorted, but the references may come in any order.
 */
export class BinningIndex {
  private readonly out = new IndexWriter();
  private readonly depth: number;
  /** Reference → where its part starts in `out`. The parts are there in this order. */
  private readonly starts = new Map<number, number>();
  private windowsWritten = 0;
  private current = createReference(-1);

  /**
   * @param layout BAI and tabix store a `linear` index of each reference, and `csi` stores an offset with each bin instead
   * @param beyond The reason to give for a position that the layout cannot address
   */
  constructor(
    private readonly layout: keyof typeof INDEX_DEPTHS,
    private readonly beyond: UnindexableReason,
  ) {
    this.depth = INDEX_DEPTHS[layout];
  }

  /** @throws `UnindexableFileError` */
  add({ reference, start, end, from, to, isMapped = true }: IndexedRecord): void {
    if (reference !== this.current.reference) {
      this.writeCurrent();
      if (this.starts.has(reference)) throw new UnindexableFileError('unsorted');
      this.current = createReference(reference);
    }
    const { current } = this;
    const first = Math.floor(start / WINDOW_BASES);
    const last = Math.floor(Math.max(start, end - 1) / WINDOW_BASES);
    if (start < current.lastStart) throw new UnindexableFileError('unsorted');
    if (last >= 1 << (3 * this.depth)) throw new UnindexableFileError(this.beyond);
    if (current.chunks > INDEX_ENTRIES_MAX) throw new UnindexableFileError('too-large');
    current.lastStart = start;
    // The record goes into the smallest bin that contains it. Each level has eight times the bins of the one above.
    let above = 0;
    while (first >> (3 * above) !== last >> (3 * above)) above += 1;
    const bin = firstBinOf(this.depth - above) + (first >> (3 * above));
    const chunks = current.bins.get(bin) ?? [];
    if (chunks.length === 0) current.bins.set(bin, chunks);
    // Readers inflate whole blocks, so chunks that meet in one block are merged.
    if (Math.floor((chunks.at(-1) ?? -1) / BGZF_BLOCK_BYTES) === Math.floor(from / BGZF_BLOCK_BYTES)) {
      chunks[chunks.length - 1] = to;
    } else {
      chunks.push(from, to);
      current.chunks += 1;
    }
    while (current.windows.length <= last) current.windows.push(from);
    current.to = to;
    if (isMapped) current.mapped += 1;
    else current.unmapped += 1;
  }

  /** Returns the parts of all references in the order of their numbers, and the count of records without a position. */
  end(references: number, unplaced = 0): Buffer {
    this.writeCurrent();
    const written = this.out.bytes();
    const bounds = [...this.starts.values(), written.length];
    const places = new Map(Array.from(this.starts.keys(), (reference, place) => [reference, place]));
    // A reference without records has counts of zero.
    const emptyBytes = this.layout === 'csi' ? 4 : 8;
    const bytes = Buffer.alloc(written.length + emptyBytes * (references - places.size) + 8);
    for (let reference = 0, at = 0; reference < references; reference += 1) {
      const place = places.get(reference);
      at += place === undefined ? emptyBytes : written.copy(bytes, at, bounds[place], bounds[place + 1]);
    }
    bytes.writeBigUInt64LE(BigInt(unplaced), bytes.length - 8);
    return bytes;
  }

  /** Returns a whole CSI file. */
  endCsi(references: number, unplaced = 0): Promise<Buffer> {
    const header = encodeIntegers(INDEX_WINDOW_BITS, this.depth, 0, references);
    return compressBgzfFile([Buffer.from('CSI\x01'), header, this.end(references, unplaced)]);
  }

  private writeCurrent(): void {
    const { out, depth } = this;
    const { reference, bins, windows, to, mapped, unmapped } = this.current;
    if (reference < 0) return;
    this.starts.set(reference, out.length);
    this.windowsWritten += windows.length;
    if (this.windowsWritten > WINDOWS_MAX) throw new UnindexableFileError('too-large');
    const summaryBin = firstBinOf(depth + 1) + 1;
    if (windows[0] !== undefined) bins.set(summaryBin, [windows[0], to, mapped, unmapped]);
    out.count(bins.size);
    for (const [bin, chunks] of bins) {
      out.count(bin);
      if (this.layout === 'csi') out.offset(bin === summaryBin ? 0 : (windows[this.firstWindowOf(bin)] ?? 0));
      out.count(chunks.length / 2);
      for (const offset of chunks) out.offset(offset);
    }
    if (this.layout === 'csi') return;
    out.count(windows.length);
    for (const offset of windows) out.offset(offset);
  }

  private firstWindowOf(bin: number): number {
    let level = this.depth;
    while (firstBinOf(level) > bin) level -= 1;
    return (bin - firstBinOf(level)) * 8 ** (this.depth - level);
  }
}

function createReference(reference: number) {
  /** Bin → the start and end offset of each chunk. */
  const bins = new Map<number, number[]>();
  const windows: number[] = [];
  return { reference, bins, windows, to: 0, mapped: 0, unmapped: 0, lastStart: 0, chunks: 0 };
}

class IndexWriter {
  private buffer = Buffer.alloc(64);
  length = 0;

  count(value: number): void {
    if (this.length >= 64 * INDEX_ENTRIES_MAX) throw new UnindexableFileError('too-large');
    if (this.length === this.buffer.length) this.buffer = Buffer.concat([this.buffer], 2 * this.length);
    this.length = this.buffer.writeUInt32LE(value, this.length);
  }

  offset(value: number): void {
    if (!Number.isSafeInteger(value)) throw new UnindexableFileError('too-large');
    this.count(value % 2 ** 32);
    this.count(Math.floor(value / 2 ** 32));
  }

  bytes(): Buffer {
    return this.buffer.subarray(0, this.length);
  }
}
