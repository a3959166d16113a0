/** Sums over blob records, which answer questions about all blobs in constant memory. */
import type { BlobId } from './blob.js';

export interface FileTotals {
  files: number;
  bytes: number;
}

const DIGEST_MODULUS = 2 ** 52;

/**
 * Adds an id to the digest of a set, or takes it out. The order does not matter, so an unsorted directory listing can
 * be compared with the records. An id is a hash already, and these ten letters carry 50 bits of it.
 */
export function addToDigest(digest: number, id: BlobId, sign: 1 | -1 = 1): number {
  const value = (Number.parseInt(id.slice(8, 18), 36) || 0) + 1;
  return (digest + (sign > 0 ? value : DIGEST_MODULUS - value)) % DIGEST_MODULUS;
}

/** The number and size of the blobs in each place, which is a storage folder or the quarantine. */
export class RecordTally {
  readonly totals: Map<string, FileTotals>;
  private readonly digests = new Map<string, Map<string, number>>();

  constructor(totals: Iterable<[string, FileTotals]> = []) {
    this.totals = new Map(totals);
  }

  add(id: BlobId, place: string, size: number, sign: 1 | -1): void {
    const { files, bytes } = this.totalsOf(place);
    if (files + sign <= 0) this.totals.delete(place);
    else this.totals.set(place, { files: files + sign, bytes: Math.max(0, bytes + sign * size) });
    const digests = this.digests.get(place) ?? new Map<string, number>();
    const fan = id.slice(-2);
    digests.set(fan, addToDigest(digests.get(fan) ?? 0, id, sign));
    this.digests.set(place, digests);
  }

  totalsOf(place: string): FileTotals {
    return this.totals.get(place) ?? { files: 0, bytes: 0 };
  }

  /** Returns the digest of the ids in one subfolder. Only valid for a tally that began empty. */
  digestOf(place: string, fan: string): number {
    return this.digests.get(place)?.get(fan) ?? 0;
  }
}
