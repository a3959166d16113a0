/** Sums over blob records, which answer questions about all blobs in constant memory. */
import type { BlobId } from './blob.js';

export interface FileTotals {
  files: number;
  bytes: number;
}

const DIGEST_MODULUS = 2 ** 52;

/** An id is a hash already, and these ten letters carry 50 bits of it. */
export function getIdFingerprint(id: BlobId): number {
  return (Number.parseInt(id.slice(8, 18), 36) || 0) + 1;
}

/** The order does not matter, so an unsorted directory listing can be compared with the records. */
function addToDigest(digest: number, fingerprint: number, sign: 1 | -1 = 1): number {
  return (digest + (sign > 0 ? fingerprint : DIGEST_MODULUS - fingerprint)) % DIGEST_MODULUS;
}

/**
 * Returns the digest of a listing's fingerprints. A listing may or may not show the files that came or went while it
 * ran, so `changed` says for each of them whether it is there now.
 */
export function digestListing(listing: readonly number[], changed: ReadonlyMap<number, boolean> = new Map()): number {
  let digest = 0;
  for (const fingerprint of listing) if (!changed.has(fingerprint)) digest = addToDigest(digest, fingerprint);
  for (const [fingerprint, isPresent] of changed) if (isPresent) digest = addToDigest(digest, fingerprint);
  return digest;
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
    digests.set(fan, addToDigest(digests.get(fan) ?? 0, getIdFingerprint(id), sign));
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
