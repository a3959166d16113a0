/** The interface through which the log verifies leases and signs or verifies segment heads. See segment-trust.ts. */
import type { AccountLogSegmentKey } from '../account/entry.js';
import type { AccountLogSegmentHead } from './segment.js';

export interface AccountLogSegmentAuthenticator {
  /** PeerId of this node, which signs the heads of its own segments. */
  readonly self: string;
  signHead(head: AccountLogSegmentHead): string;
  /** Verifies a head token's signature and shape, and returns its content. Throws if it is invalid. */
  openHead(token: string): { payload: AccountLogSegmentHead; signer: string };
  /** Verifies that the lease permits writing this segment, and returns the writing node. Throws otherwise. */
  checkLease(token: string, key: AccountLogSegmentKey): { node: string; isGuest?: boolean };
}
