/** The coordinator's signed statement that a network's release gate is open. Any member may pass it on. */
import { z } from 'zod';
import { networkNameSchema } from './credential.js';
import { trustErrors } from './errors.js';
import type { Signer } from './identity.js';
import { signToken, verifySignedToken } from './signed.js';

const KIND = 'release-gate';

const gateTokenSchema = z.object({ network: networkNameSchema, release: z.string().min(1).max(64) });

export function issueGateToken(signer: Signer, payload: z.output<typeof gateTokenSchema>): string {
  return signToken(signer, KIND, gateTokenSchema.parse(payload));
}

/**
 * Verifies a token, and returns the release for which it opens the gate.
 * @throws `trust/malformed`, `trust/wrong-kind`, `trust/bad-signature`, `trust/wrong-signer`, `trust/wrong-network`
 */
export function verifyGateToken(token: string, expected: { network: string; coordinator: string }): string {
  const { payload, signer } = verifySignedToken(token, KIND, gateTokenSchema);
  if (signer !== expected.coordinator) throw trustErrors('wrong-signer', { kind: KIND, signer });
  if (payload.network !== expected.network) {
    throw trustErrors('wrong-network', { kind: KIND, found: payload.network, network: expected.network });
  }
  return payload.release;
}
