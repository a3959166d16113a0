/** Remembers the blobs that each holder has rejected, with the reasons, so that they are not offered again at once. */
import type { BlobId } from '../../../protocol/blobs/blob.js';

export class BlobRejections {
  private readonly reasons = new Map<string, Map<BlobId, string>>();

  /** A holder with `perHolderMax` rejections counts as rejecting every blob. */
  constructor(private readonly perHolderMax: number) {}

  add(peer: string, blob: BlobId, reason: string): void {
    const blobs = this.reasons.get(peer) ?? new Map<BlobId, string>();
    if (!this.rejectsAll(peer)) blobs.set(blob, reason);
    this.reasons.set(peer, blobs);
  }

  has(peer: string, blob: BlobId): boolean {
    return this.rejectsAll(peer) || (this.reasons.get(peer)?.has(blob) ?? false);
  }

  hasAny(peer: string): boolean {
    return this.reasons.has(peer);
  }

  rejectsAll(peer: string): boolean {
    return (this.reasons.get(peer)?.size ?? 0) >= this.perHolderMax;
  }

  list(): { peer: string; blob: BlobId; reason: string }[] {
    return [...this.reasons].flatMap(([peer, blobs]) => [...blobs].map(([blob, reason]) => ({ peer, blob, reason })));
  }

  clear(): void {
    this.reasons.clear();
  }
}
