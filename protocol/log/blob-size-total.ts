/** Adds up the sizes of files, counting a blob once however many datasets share it. */

/** Length of the blob id suffix in summaries. About 60 bits suffice to distinguish the blobs of one account. */
const BLOB_SUFFIX_LENGTH = 12;

export type BlobSuffixAndSize = readonly [blob: string, size: number];

export function toBlobSuffix(blob: string): string {
  return blob.slice(-BLOB_SUFFIX_LENGTH);
}

/** Returns the id suffix and size of each distinct non-empty blob. */
export function toBlobSuffixesAndSizes(
  files: readonly { blob: string; size?: number | undefined }[],
): BlobSuffixAndSize[] {
  const pairs: BlobSuffixAndSize[] = [];
  for (const { blob, size } of files) if (size) pairs.push([toBlobSuffix(blob), size]);
  return pairs.length > 1 ? [...new Map(pairs)] : pairs;
}

/** A slot has the two halves of a blob's suffix, and its number of references plus one. An unused slot has zeros. */
const SLOT_LENGTH = 3;

/**
 * Counts the references to blobs in a hash table with linear probing. Filling a `Map` with the blobs of a long history
 * takes several times as long, and the first page waits for it.
 */
export class BlobSizeTotal {
  bytes = 0;
  private slots: Int32Array;
  /** The size that was added to `bytes` for each slot. */
  private sizes: Float64Array;
  private used = 0;

  constructor(expectedBlobs = 0) {
    this.sizes = new Float64Array(2 ** Math.ceil(Math.log2(2 * expectedBlobs + 4)));
    this.slots = new Int32Array(this.sizes.length * SLOT_LENGTH);
  }

  /** Adds a dataset's files, or subtracts files that were added before. */
  count(files: readonly BlobSuffixAndSize[] | undefined, by: 1 | -1): void {
    if (files === undefined) return;
    for (const file of files) {
      const slot = this.findSlot(file[0]);
      const references = this.slots[slot * SLOT_LENGTH + 2]! - 1;
      this.slots[slot * SLOT_LENGTH + 2] = references + by + 1;
      if (references === 0) this.sizes[slot] = file[1];
      if (references === 0 || references + by === 0) this.bytes += by * this.sizes[slot]!;
    }
  }

  countReferences(suffix: string): number {
    const slot = this.findSlot(suffix);
    return this.slots[slot * SLOT_LENGTH + 2]! - 1;
  }

  private findSlot(suffix: string): number {
    if (this.used * 2 > this.sizes.length) this.grow();
    return this.claim(readBase32(suffix, 0), readBase32(suffix, BLOB_SUFFIX_LENGTH / 2));
  }

  /** Returns a blob's slot, adding one without references if there is none. */
  private claim(high: number, low: number): number {
    const { slots } = this;
    const mask = this.sizes.length - 1;
    for (let slot = Math.imul(high ^ low, 0x9e3779b1) >>> Math.clz32(mask); ; slot = (slot + 1) & mask) {
      const at = slot * SLOT_LENGTH;
      if (slots[at + 2] === 0) {
        slots[at] = high;
        slots[at + 1] = low;
        slots[at + 2] = 1;
        this.used++;
      }
      if (slots[at] === high && slots[at + 1] === low) return slot;
    }
  }

  private grow(): void {
    const { slots, sizes } = this;
    this.slots = new Int32Array(2 * slots.length);
    this.sizes = new Float64Array(2 * sizes.length);
    this.used = 0;
    for (let old = 0, at = 0; old < sizes.length; old++, at += SLOT_LENGTH) {
      if (slots[at + 2]! <= 1) continue;
      const slot = this.claim(slots[at]!, slots[at + 1]!);
      this.slots[slot * SLOT_LENGTH + 2] = slots[at + 2]!;
      this.sizes[slot] = sizes[old]!;
    }
  }
}

/** Decodes half of a blob id suffix. The digits of base32 are `a` to `z`, then `2` to `7`. */
function readBase32(suffix: string, start: number): number {
  let value = 0;
  for (let at = start; at < start + BLOB_SUFFIX_LENGTH / 2; at++) {
    const code = suffix.charCodeAt(at);
    value = (value << 5) | ((code >= 0x61 ? code - 0x61 : code - 0x32 + 26) & 31);
  }
  return value;
}
