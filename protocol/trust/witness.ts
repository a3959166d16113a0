/**
 * The progress token (`witness` on the wire): the coordinator's signed record of how far its state has advanced.
 * Members store the newest and present it when they register, so that a restored coordinator detects the restore and
 * avoids reusing numbers. It is signed so that a member cannot exhaust the numbers with false claims.
 */
import { z } from 'zod';
import { ASSIGNED_NODE_NUMBER_MAX, networkNameSchema } from './credential.js';
import { COORDINATOR_TERM_MAX } from './epoch.js';
import { trustErrors } from './errors.js';
import type { Signer } from './identity.js';
import { signToken, verifySignedToken } from './signed.js';

const KIND = 'witness';

const witnessSchema = z.object({
  network: networkNameSchema,
  /** The coordinator's term. */
  term: z.number().int().min(1).max(COORDINATOR_TERM_MAX),
  /**
   * Identifies the coordinator's current process start; `mark` is its write counter. Together they reveal a restore
   * from a backup (protocol/runtime/store/lineage.ts).
   */
  nonce: z.string().regex(/^[0-9a-f]{32}$/),
  mark: z.number().int().nonnegative(),
  /** The highest node number issued so far. */
  nodeNumber: z.number().int().min(0).max(ASSIGNED_NODE_NUMBER_MAX),
  /**
   * The network key, encrypted for the coordinator, so that it can be recovered with only the coordinator's private
   * key.
   */
  networkKey: z.string().max(200).optional(),
});
export type CoordinatorStateWatermark = z.output<typeof witnessSchema>;

export function issueCoordinatorStateWatermark(signer: Signer, witness: CoordinatorStateWatermark): string {
  return signToken(signer, KIND, witnessSchema.parse(witness));
}

/**
 * Verifies and parses a coordinator progress token.
 * @throws `trust/malformed`, `trust/wrong-kind`, `trust/bad-signature`, `trust/wrong-signer`, `trust/wrong-network`
 */
export function verifyCoordinatorStateWatermark(
  token: string,
  expected: { network: string; coordinator: string },
): CoordinatorStateWatermark {
  const { payload, signer } = verifySignedToken(token, KIND, witnessSchema);
  if (signer !== expected.coordinator) throw trustErrors('wrong-signer', { kind: KIND, signer });
  if (payload.network !== expected.network) {
    throw trustErrors('wrong-network', { kind: KIND, found: payload.network, network: expected.network });
  }
  return payload;
}
