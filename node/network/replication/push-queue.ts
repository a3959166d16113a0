/** A queue of blobs for one holder. Those with the fewest copies go first; otherwise it is first in, first out. */
import type { BlobId } from '../../../protocol/blobs/blob.js';

export interface BlobPushBatchSizeLimits {
  blobsMax: number;
  /** Maximum total size of one push. A larger blob is sent in a push of its own. */
  bytesMax: number;
}

export class BlobPushQueue {
  private readonly begun = new Set<BlobId>();
  private readonly first = new Set<BlobId>();
  private readonly later = new Set<BlobId>();
  /** Whether a blob has been added that must not wait for others to share its push. */
  isUrgent = false;

  get size(): number {
    return this.begun.size + this.first.size + this.later.size;
  }

  add(blob: BlobId, isFirst: boolean): void {
    this.delete(blob);
    (isFirst ? this.first : this.later).add(blob);
  }

  /** Adds a blob of which the holder has a part, so that it is finished before another one is begun. */
  putBack(blob: BlobId): void {
    this.begun.add(blob);
    this.isUrgent = true;
  }

  delete(blob: BlobId): boolean {
    return this.begun.delete(blob) || this.first.delete(blob) || this.later.delete(blob);
  }

  clear(): void {
    this.begun.clear();
    this.first.clear();
    this.later.clear();
  }

  *[Symbol.iterator](): Iterator<BlobId> {
    yield* this.begun;
    yield* this.first;
    yield* this.later;
  }

  /** Removes and returns the blobs for the next push. Blobs for which `sizeOf` returns undefined are dropped. */
  take(
    limits: BlobPushBatchSizeLimits,
    sizeOf: (blob: BlobId) => number | undefined,
  ): { blobs: BlobId[]; bytes: number } {
    const blobs: BlobId[] = [];
    let bytes = 0;
    for (const blob of this) {
      const size = sizeOf(blob);
      if (
        size !== undefined &&
        (blobs.length >= limits.blobsMax || (blobs.length > 0 && bytes + size > limits.bytesMax))
      )
        break;
      this.delete(blob);
      if (size === undefined) continue;
      blobs.push(blob);
      bytes += size;
    }
    return { blobs, bytes };
  }
}
