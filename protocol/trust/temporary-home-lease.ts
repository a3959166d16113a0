/**
 * The temporary home lease: a member's signed statement that it serves an account while both its home and the
 * coordinator are down. It keeps the epoch, and embeds the home's lease and the signer's credential.
 */
import { z } from 'zod';
import { isDomainError } from '../runtime/errors.js';
import { memberCredentialSchema } from './credential.js';
import { trustErrors } from './errors.js';
import type { Signer } from './identity.js';
import { checkLease, type HomeNodeLease } from './lease.js';
import { signToken, verifySignedToken } from './signed.js';

const KIND = 'guest-lease';

const temporaryHomeLeaseSchema = z.object({ lease: z.string().max(2048), credential: z.string().max(8192) });

/** The verified lease from a segment's header. */
export interface VerifiedLogSegmentLease {
  /** The home node's lease. */
  lease: HomeNodeLease;
  token: string;
  /** PeerId of the temporary home that wrote the segment. Absent if the home node wrote it. */
  standIn?: string;
}

export function issueTemporaryHomeLease(signer: Signer, enclosed: z.input<typeof temporaryHomeLeaseSchema>): string {
  return signToken(signer, KIND, enclosed);
}

/**
 * Verifies a home lease or a temporary home lease.
 * @throws The errors of `checkLease`.
 */
export function verifyLogSegmentLease(
  token: string,
  trust: { coordinator: string | undefined },
): VerifiedLogSegmentLease {
  try {
    return { lease: checkLease(token, trust), token };
  } catch (error) {
    if (!isDomainError(error, 'trust/wrong-kind')) throw error;
  }
  const { payload, signer } = verifySignedToken(token, KIND, temporaryHomeLeaseSchema);
  const lease = checkLease(payload.lease, trust);
  // Do not check the credential's expiry, because segments must stay readable for ever.
  const credential = verifySignedToken(payload.credential, 'credential', memberCredentialSchema);
  const isMember = credential.signer === trust.coordinator && credential.payload.peerId === signer;
  // Reject epoch 0, because any node can self-sign such a lease.
  if (!isMember || lease.epoch === 0) throw trustErrors('wrong-signer', { kind: KIND, signer });
  return { lease, token: payload.lease, standIn: signer };
}
