/**
 * Sorts as many lines as fit into a flat buffer. Each line is stored as a record: its size and the size of its keys
 * (4 bytes each), the encoded keys, and the line with its line feed.
 */
import { SORT_KEY_OVERHEAD_BYTES, type SortKey, writeAbsentSortKey, writeSortKey } from './sort-keys.js';

export interface SortOrder {
  keys: readonly SortKey[];
  /** Whether lines with equal keys keep their order. Otherwise, they are ordered by all their bytes. */
  isStable: boolean;
}

export const SORT_RECORD_HEADER_BYTES = 8;
/** Spare bytes after a buffer, so that its last record can be read and copied in whole words. */
const PADDING_BYTES = 16;
/** The length from which a call into Node.js copies faster than a loop. */
const NATIVE_COPY_BYTES = 160;
const INSERTION_SORT_MAX = 24;
const RADIX_BITS_MAX = 12;
const PREFETCHED_RECORDS = 64;
/** Limits the lines of a block. Short lines then fill only part of it, which stays in the processor's cache. */
const BLOCK_BYTES_PER_LINE = 256;

/** Records whose first `depth` bytes are equal, and which still need sorting. */
type Range = [start: number, end: number, depth: number];

export class SortBuffer {
  readonly bytes: Buffer;
  readonly view: DataView;

  constructor(readonly capacity: number) {
    this.bytes = Buffer.allocUnsafeSlow(capacity + PADDING_BYTES);
    this.view = new DataView(this.bytes.buffer);
  }

  recordSize(record: number): number {
    return this.view.getInt32(record, true);
  }

  keysSize(record: number): number {
    return this.view.getInt32(record + 4, true);
  }

  /** The number of bytes after the header that decide a record's position. */
  comparedSize(record: number, isStable: boolean): number {
    return isStable ? this.keysSize(record) : this.recordSize(record) - SORT_RECORD_HEADER_BYTES - 1;
  }

  /** Copies bytes to `at`, and may overwrite up to 15 bytes after them. */
  append(at: number, source: SortBuffer, start: number, size: number): void {
    const to = this.view;
    const from = source.view;
    if (size >= NATIVE_COPY_BYTES) source.bytes.copy(this.bytes, at, start, start + size);
    else {
      for (let done = 0; done < size; done += 16) {
        to.setInt32(at + done, from.getInt32(start + done, true), true);
        to.setInt32(at + done + 4, from.getInt32(start + done + 4, true), true);
        to.setInt32(at + done + 8, from.getInt32(start + done + 8, true), true);
        to.setInt32(at + done + 12, from.getInt32(start + done + 12, true), true);
      }
    }
  }
}

/** Compares the first `sizeA` and `sizeB` bytes of two records, of which `depth` are known to be equal. */
export function compareRecords(
  left: DataView,
  a: number,
  sizeA: number,
  right: DataView,
  b: number,
  sizeB: number,
  depth: number,
): number {
  const size = Math.min(sizeA, sizeB);
  const at = findDifference(left, a, right, b, depth, size);
  if (at >= size) return sizeA - sizeB;
  return left.getUint8(a + SORT_RECORD_HEADER_BYTES + at) - right.getUint8(b + SORT_RECORD_HEADER_BYTES + at);
}

/** Returns the first position from `depth` at which two records differ, or at most `size`. */
function findDifference(left: DataView, a: number, right: DataView, b: number, depth: number, size: number): number {
  const startA = a + SORT_RECORD_HEADER_BYTES;
  const startB = b + SORT_RECORD_HEADER_BYTES;
  for (let at = depth; at < size; at += 4) {
    const bits = left.getInt32(startA + at) ^ right.getInt32(startB + at);
    if (bits !== 0) return Math.min(size, at + (Math.clz32(bits) >> 3));
  }
  return size;
}

export class SortBlock {
  private buffer: SortBuffer;
  private size = 0;
  private count = 0;
  /** The offset of each record, and four of its bytes, by which the current pass sorts. */
  private readonly records: Int32Array;
  private readonly words: Int32Array;
  private readonly spareRecords: Int32Array;
  private readonly spareWords: Int32Array;
  private readonly buckets = new Int32Array(2 ** RADIX_BITS_MAX);

  constructor(bytesMax: number) {
    const linesMax = Math.ceil(bytesMax / BLOCK_BYTES_PER_LINE);
    this.buffer = new SortBuffer(bytesMax);
    this.records = new Int32Array(linesMax);
    this.words = new Int32Array(linesMax);
    this.spareRecords = new Int32Array(linesMax);
    this.spareWords = new Int32Array(linesMax);
  }

  /** Adds the line from `start` to the line feed at `end`. Returns false if it does not fit; a first line always does. */
  add(source: SortBuffer, start: number, end: number, keys: readonly SortKey[]): boolean {
    const sizeMax = SORT_RECORD_HEADER_BYTES + (keys.length + 1) * (end - start + SORT_KEY_OVERHEAD_BYTES);
    if (this.count === this.records.length || this.size + sizeMax > this.buffer.capacity) {
      if (this.count > 0) return false;
      this.buffer = new SortBuffer(sizeMax);
    }
    const { buffer, size: record } = this;
    const { bytes } = source;
    let at = record + SORT_RECORD_HEADER_BYTES;
    for (const key of keys) {
      let cell = start;
      let tabs = key.column - 1;
      while (tabs > 0 && cell < end) if (bytes[cell++] === 9) tabs -= 1;
      at = tabs > 0 ? writeAbsentSortKey(key, buffer.bytes, at) : writeSortKey(key, bytes, cell, buffer.bytes, at);
    }
    buffer.append(at, source, start, end + 1 - start);
    this.size = at + end + 1 - start;
    buffer.view.setInt32(record, this.size - record, true);
    buffer.view.setInt32(record + 4, at - record - SORT_RECORD_HEADER_BYTES, true);
    this.records[this.count++] = record;
    return true;
  }

  /** Passes the records to `write` in order, gathered in `out`, and empties the block. Returns their size. */
  drainSorted(isStable: boolean, out: SortBuffer, write: (bytes: Buffer) => void): number {
    const { size } = this;
    const ranges: Range[] = this.count > 1 ? [[0, this.count, 0]] : [];
    for (let range = ranges.pop(); range; range = ranges.pop()) this.sortRange(range, ranges, isStable);
    for (let next = 0; next < this.count;) next = this.writeRecords(next, out, write);
    this.size = 0;
    this.count = 0;
    return size;
  }

  /** Writes as many records from `first` as fit into `out`, or a single larger one. Returns the index of the next. */
  private writeRecords(first: number, out: SortBuffer, write: (bytes: Buffer) => void): number {
    const { buffer, records, count } = this;
    let used = 0;
    let at = first;
    for (; at < count; at++) {
      if (at % PREFETCHED_RECORDS === 0) this.prefetch(at, Math.min(count, at + PREFETCHED_RECORDS));
      const size = buffer.recordSize(records[at] as number);
      if (used + size > out.capacity) break;
      out.append(used, buffer, records[at] as number, size);
      used += size;
    }
    const record = records[first] as number;
    write(at > first ? out.bytes.subarray(0, used) : buffer.bytes.subarray(record, record + buffer.recordSize(record)));
    return Math.max(at, first + 1);
  }

  /** Touches scattered records in a tight loop, so that the processor waits for many cache misses at once. */
  private prefetch(start: number, end: number): void {
    const { records, spareWords } = this;
    const { bytes, capacity } = this.buffer;
    for (let at = start; at < end; at++) {
      const record = records[at] as number;
      spareWords[0] = (bytes[record] as number) + (bytes[Math.min(capacity, record + 63)] as number);
    }
  }

  /** One step of a stable radix sort: sorts by four bytes, and queues the parts in which those are equal. */
  private sortRange([start, end, knownDepth]: Range, queue: Range[], isStable: boolean): void {
    const depth = this.skipCommonPrefix(start, end, knownDepth, isStable);
    const hasBytesLeft = this.loadWords(start, end, depth, isStable);
    const bits = this.packWords(start, end);
    const passes = Math.ceil(bits / Math.min(RADIX_BITS_MAX, bitLength(end - start) + 1));
    const width = Math.ceil(bits / Math.max(1, passes));
    for (let shift = 0; shift < bits; shift += width) this.sortByBits(start, end, shift, (1 << width) - 1);
    if (hasBytesLeft) this.sortTies(start, end, depth + 4, queue, isStable);
  }

  private sortTies(start: number, end: number, depth: number, queue: Range[], isStable: boolean): void {
    const { words } = this;
    for (let first = start, next = start + 1; first < end; first = next++) {
      while (next < end && words[next] === words[first]) next += 1;
      if (next - first > INSERTION_SORT_MAX) queue.push([first, next, depth]);
      else if (next - first > 1) this.sortByInsertion(first, next, depth, isStable);
    }
  }

  private skipCommonPrefix(start: number, end: number, depth: number, isStable: boolean): number {
    const { buffer, records } = this;
    const first = records[start] as number;
    let common = Math.max(depth, buffer.comparedSize(first, isStable));
    for (let at = start + 1; at < end && common > depth; at++) {
      const record = records[at] as number;
      const size = Math.min(common, Math.max(depth, buffer.comparedSize(record, isStable)));
      common = findDifference(buffer.view, first, buffer.view, record, depth, size);
    }
    return common;
  }

  /**
   * Loads each record's four bytes at `depth`, padded with zeros. If all records have ended, it loads their sizes, which
   * tell real zero bytes from padding, and returns false.
   */
  private loadWords(start: number, end: number, depth: number, isStable: boolean): boolean {
    const { buffer, records, words } = this;
    let hasBytesLeft = false;
    for (let at = start; at < end; at++) {
      const record = records[at] as number;
      const left = buffer.comparedSize(record, isStable) - depth;
      const word = left > 0 ? buffer.view.getInt32(record + SORT_RECORD_HEADER_BYTES + depth) : 0;
      words[at] = left < 4 ? word & ~(-1 >>> (8 * left)) : word;
      hasBytesLeft ||= left > 0;
    }
    if (hasBytesLeft) return true;
    for (let at = start; at < end; at++) words[at] = buffer.comparedSize(records[at] as number, isStable);
    return false;
  }

  /** Drops each byte's high bits if they are equal in all words, which saves passes. Returns the number of bits left. */
  private packWords(start: number, end: number): number {
    const { words } = this;
    const differing = findDifferingBits(words, start, end);
    const second = bitLength(differing & 0xff);
    const third = second + bitLength((differing >>> 8) & 0xff);
    const fourth = third + bitLength((differing >>> 16) & 0xff);
    const bits = fourth + bitLength(differing >>> 24);
    for (let at = start; at < end; at++) {
      const word = (words[at] as number) & differing;
      words[at] =
        (word & 0xff) |
        (((word >>> 8) & 0xff) << second) |
        (((word >>> 16) & 0xff) << third) |
        ((word >>> 24) << fourth);
    }
    return bits;
  }

  /** A counting sort by the bits `(word >>> shift) & mask`. */
  private sortByBits(start: number, end: number, shift: number, mask: number): void {
    const { buckets, records, words, spareRecords, spareWords } = this;
    buckets.fill(0, 0, mask + 1);
    for (let at = start; at < end; at++) {
      const word = words[at] as number;
      spareWords[at - start] = word;
      spareRecords[at - start] = records[at] as number;
      (buckets[(word >>> shift) & mask] as number)++;
    }
    for (let bucket = 0, next = start; bucket <= mask; bucket++) {
      const size = buckets[bucket] as number;
      buckets[bucket] = next;
      next += size;
    }
    for (let at = 0; at < end - start; at++) {
      const word = spareWords[at] as number;
      const to = (buckets[(word >>> shift) & mask] as number)++;
      words[to] = word;
      records[to] = spareRecords[at] as number;
    }
  }

  private sortByInsertion(start: number, end: number, depth: number, isStable: boolean): void {
    const { buffer, records, words } = this;
    const { view } = buffer;
    this.loadWords(start, end, depth, isStable);
    for (let next = start + 1; next < end; next++) {
      const record = records[next] as number;
      const word = (words[next] as number) >>> 0;
      let at = next;
      for (; at > start; at--) {
        const other = records[at - 1] as number;
        const otherWord = (words[at - 1] as number) >>> 0;
        if (otherWord < word) break;
        if (otherWord === word) {
          const size = buffer.comparedSize(record, isStable);
          if (compareRecords(view, other, buffer.comparedSize(other, isStable), view, record, size, depth) <= 0) break;
        }
        records[at] = other;
        words[at] = otherWord;
      }
      records[at] = record;
      words[at] = word;
    }
  }
}

function findDifferingBits(words: Int32Array, start: number, end: number): number {
  const first = words[start] as number;
  let bits = 0;
  for (let at = start; at < end; at++) bits |= (words[at] as number) ^ first;
  return bits;
}

function bitLength(value: number): number {
  return 32 - Math.clz32(value);
}
