/** The interface through which the log verifies leases and signs or verifies segment heads. See segment-trust.ts. */
import type { SegmentKey } from '../account/entry.js';
import type { SegmentHead } from './segment.js';

export interface SegmentAuthenticator {
  /** PeerId of this node, which signs the heads of its own segments. */
  readonly self: string;
  signHead(head: SegmentHead): string;
  /** Verifies a head token's signature and shape, and returns its content. Throws if it is invalid. */
  openHead(token: string): { payload: SegmentHead; signer: string };
  /** Verifies that the lease permits writing this segment, and returns the writing node. Throws otherwise. */
  checkLease(token: string, key: SegmentKey): { node: string; isGuest?: boolean };
}
