/**
 * Detects the sort order of a BAM file. Galaxy tries to index the file, which requires contiguous chromosomes,
 * ascending positions and unplaced reads last. The same conditions are checked here on the first reads.
 * https://samtools.github.io/hts-specs/SAMv1.pdf, section 4.2
 */
import type { SniffedFileSample } from './sample.js';

type Order = 'position' | 'name' | 'other';

export const createBamSortOrderSniffer =
  (order: Order) =>
  (sample: SniffedFileSample): boolean =>
    sample.has(0, 'BAM\x01') && orderOf(sample) === order;

function orderOf({ bytes, truncated }: SniffedFileSample): Order {
  const headerEnd = bytes.length >= 8 ? 8 + bytes.readUInt32LE(4) : 8;
  const header = bytes.subarray(8, Math.min(headerEnd, bytes.length)).toString('latin1');
  const declared = /^@HD\t[^\n]*\bSO:(\w+)/.exec(header)?.[1];
  const isSorted = isByPosition(bytes, headerEnd);
  if (declared === 'queryname' && (truncated || !isSorted)) return 'name';
  return isSorted ? 'position' : 'other';
}

function isByPosition(bytes: Buffer, headerEnd: number): boolean {
  const seen = new Set<number>();
  let chromosome: number | undefined;
  let position = -1;
  for (let at = readsStart(bytes, headerEnd); at + 12 <= bytes.length; at += 4 + Math.max(bytes.readUInt32LE(at), 32)) {
    const [where, place] = [bytes.readInt32LE(at + 4), bytes.readInt32LE(at + 8)];
    if (where !== chromosome) {
      if (seen.has(where) || chromosome === -1) return false;
      seen.add(where);
      chromosome = where;
    } else if (where >= 0 && place < position) return false;
    position = place;
  }
  return true;
}

function readsStart(bytes: Buffer, headerEnd: number): number {
  if (headerEnd + 4 > bytes.length) return bytes.length;
  let at = headerEnd + 4;
  for (let left = bytes.readUInt32LE(headerEnd); left > 0 && at + 4 <= bytes.length; left--) {
    at += 8 + bytes.readUInt32LE(at);
  }
  return at;
}
