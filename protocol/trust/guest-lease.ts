/**
 * The guest lease: a member's word that it stands in for the home of an account while that home and the coordinator are both
 * gone. It raises no epoch. It encloses the coordinator's lease for the home, and the credential of the member that signs.
 */
import { z } from 'zod';
import { isDomainError } from '../runtime/errors.js';
import { credentialSchema } from './credential.js';
import { trustErrors } from './errors.js';
import type { Signer } from './identity.js';
import { checkLease, type Lease } from './lease.js';
import { openToken, signToken } from './signed.js';

const KIND = 'guest-lease';

const guestLeaseSchema = z.object({ lease: z.string().max(2048), credential: z.string().max(8192) });

/** What the lease in the header of a segment says. */
export interface SegmentLease {
  /** The lease of the home, and its token. */
  lease: Lease;
  token: string;
  /** PeerId of the member that wrote in place of the home; absent when the home wrote. */
  standIn?: string;
}

export function issueGuestLease(signer: Signer, enclosed: z.input<typeof guestLeaseSchema>): string {
  return signToken(signer, KIND, enclosed);
}

/** Reads a lease of either kind. Errors: those of `checkLease`. */
export function checkSegmentLease(token: string, trust: { coordinator: string | undefined }): SegmentLease {
  try {
    return { lease: checkLease(token, trust), token };
  } catch (error) {
    if (!isDomainError(error, 'trust/wrong-kind')) throw error;
  }
  const { payload, signer } = openToken(token, KIND, guestLeaseSchema);
  const lease = checkLease(payload.lease, trust);
  // A segment is read for ever, so the credential counts after it has expired.
  const credential = openToken(payload.credential, 'credential', credentialSchema);
  const isMember = credential.signer === trust.coordinator && credential.payload.peerId === signer;
  // Anybody can sign a lease of epoch 0 for himself.
  if (!isMember || lease.epoch === 0) throw trustErrors('wrong-signer', { kind: KIND, signer });
  return { lease, token: payload.lease, standIn: signer };
}
