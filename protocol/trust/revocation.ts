/**
 * The coordinator's signed statement that a PeerId is no longer a member. It is permanent: rejoining needs a new key
 * and node number. Revocations are numbered (see epoch.ts), so that a node can report the latest that it knows.
 */
import { z } from 'zod';
import { networkNameSchema, nodeOrInstitutionNameSchema, timestampMsSchema } from './credential.js';
import { trustErrors } from './errors.js';
import { peerIdSchema, type Signer } from './identity.js';
import { signToken, verifySignedToken } from './signed.js';

const KIND = 'revocation';

export const memberRevocationSchema = z.object({
  network: networkNameSchema,
  /** The revocation's number, encoded as `term * 2 ** 32 + n`. */
  number: z.number().int().min(1).max(Number.MAX_SAFE_INTEGER),
  peerId: peerIdSchema,
  /** The revoked member's name, for display. */
  name: nodeOrInstitutionNameSchema,
  reason: z.string().max(500),
  issuedAt: timestampMsSchema,
});
export type MemberRevocation = z.output<typeof memberRevocationSchema>;

export function issueRevocation(signer: Signer, revocation: Omit<MemberRevocation, 'issuedAt'>, now: number): string {
  return signToken(signer, KIND, memberRevocationSchema.parse({ ...revocation, issuedAt: now }));
}

/**
 * Verifies and parses a signed revocation.
 * @throws `trust/malformed`, `trust/wrong-kind`, `trust/bad-signature`, `trust/wrong-signer`, `trust/wrong-network`
 */
export function verifyMemberRevocation(
  token: string,
  expected: { network: string; coordinator: string },
): MemberRevocation {
  const { payload, signer } = verifySignedToken(token, KIND, memberRevocationSchema);
  if (signer !== expected.coordinator) throw trustErrors('wrong-signer', { kind: KIND, signer });
  if (payload.network !== expected.network) {
    throw trustErrors('wrong-network', { kind: KIND, found: payload.network, network: expected.network });
  }
  return payload;
}
