/** The blobs that a drain waits for. Only a window of them is in memory, and the others are counted. */
import type { BlobId, BlobRef } from '../../../protocol/blobs/blob.js';

const WINDOW_BLOBS_MAX = 1_000_000;
/** Each lookup may read the disk synchronously. */
const LOOKUPS_PER_CHECK = 5000;

export class CopyBacklog {
  /** The size of each blob in the window. */
  readonly window = new Map<BlobId, number>();
  private readonly later = { objects: 0, bytes: 0 };
  private bytesTotal = 0;
  private unchecked: Iterator<BlobId> | undefined;

  constructor(private readonly windowMax = WINDOW_BLOBS_MAX) {}

  get progress(): { objects: number; bytes: number; bytesDone: number; bytesTotal: number } {
    const { window, later, bytesTotal } = this;
    let { bytes } = later;
    for (const size of window.values()) bytes += size;
    return { objects: window.size + later.objects, bytes, bytesDone: Math.max(0, bytesTotal - bytes), bytesTotal };
  }

  /**
   * Calls `emptyWindow` until no blob lacks copies. The first listing runs to its end before any wait, so that the
   * replicator knows every blob and can send last copies first. A second one is needed only if they did not all fit.
   */
  async workOff(listLacking: () => AsyncIterable<BlobRef>, emptyWindow: () => Promise<void>): Promise<void> {
    const { window, later } = this;
    for await (const { blob, size } of listLacking()) {
      this.bytesTotal += size;
      if (window.size < this.windowMax) window.set(blob, size);
      else this.countLater(1, size);
    }
    await emptyWindow();
    if (later.objects === 0) return;
    for await (const { blob, size } of listLacking()) {
      window.set(blob, size);
      this.countLater(-1, -size);
      if (window.size >= this.windowMax) await emptyWindow();
    }
    // The remainder was copied before the second listing reached it.
    this.countLater(-later.objects, -later.bytes);
    await emptyWindow();
  }

  /** Drops the blobs that this node can no longer send. A large window takes several calls. */
  dropAbsent(isPresent: (blob: BlobId) => boolean): void {
    this.unchecked ??= this.window.keys();
    for (let count = 0; count < LOOKUPS_PER_CHECK; count++) {
      const next = this.unchecked.next();
      if (next.done) {
        this.unchecked = undefined;
        return;
      }
      if (!isPresent(next.value)) this.window.delete(next.value);
    }
  }

  private countLater(objects: number, bytes: number): void {
    this.later.objects = Math.max(0, this.later.objects + objects);
    this.later.bytes = Math.max(0, this.later.bytes + bytes);
  }
}
