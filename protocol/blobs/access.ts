/** Interfaces for authorising blob transfers and for reporting peers that send corrupt data. */
import type { BlobId, BlobRef } from './blob.js';

export type BlobAccessDecision = { allowed: true } | { allowed: false; reason: string };

export interface PeerBlobTransferPolicy {
  /** Whether the peer may read the blob or learn that this node has it. */
  mayServe(peer: string, id: BlobId): BlobAccessDecision | Promise<BlobAccessDecision>;
  /** Returns the reason for withholding a blob's content from a peer that passed `mayServe`, if there is one. */
  whyNotGiven: (peer: string, id: BlobId) => Promise<string | undefined>;
  /** Whether the peer may store the blob on this node. */
  mayHold(peer: string, ref: BlobRef): BlobAccessDecision | Promise<BlobAccessDecision>;
}

export interface CorruptBlobFromPeerReport {
  peer: string;
  id: BlobId;
  /** Index of the corrupt chunk, or undefined if the manifest was invalid. */
  chunk: number | undefined;
}
