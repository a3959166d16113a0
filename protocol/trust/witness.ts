/**
 * The coordinator's signed word on how far it has come. Members keep the newest one and show it when they register, so that a
 * coordinator that was put back from a backup learns from any of them that it was, and what it must not use again. Signed, because
 * numbers that anybody could name would let one member use them up.
 */
import { z } from 'zod';
import { NODE_NUMBER_MAX, networkSchema } from './credential.js';
import { TERM_MAX } from './epoch.js';
import { trustErrors } from './errors.js';
import type { Signer } from './identity.js';
import { openToken, signToken } from './signed.js';

const KIND = 'witness';

const witnessSchema = z.object({
  network: networkSchema,
  /** The term of its epochs and revocations. */
  term: z.number().int().min(1).max(TERM_MAX),
  /** Its present start, and how far that has come; see protocol/runtime/store/lineage.ts. */
  nonce: z.string().regex(/^[0-9a-f]{32}$/),
  mark: z.number().int().nonnegative(),
  /** The highest that it has given. */
  nodeNumber: z.number().int().min(0).max(NODE_NUMBER_MAX),
  /** The network's key, sealed for the coordinator alone: for one of which nothing is left but its own key. */
  networkKey: z.string().max(200).optional(),
});
export type Witness = z.output<typeof witnessSchema>;

export function issueWitness(signer: Signer, witness: Witness): string {
  return signToken(signer, KIND, witnessSchema.parse(witness));
}

/** Errors: `trust/malformed`, `trust/wrong-kind`, `trust/bad-signature`, `trust/wrong-signer`, `trust/wrong-network`. */
export function checkWitness(token: string, expected: { network: string; coordinator: string }): Witness {
  const { payload, signer } = openToken(token, KIND, witnessSchema);
  if (signer !== expected.coordinator) throw trustErrors('wrong-signer', { kind: KIND, signer });
  if (payload.network !== expected.network) {
    throw trustErrors('wrong-network', { kind: KIND, found: payload.network, network: expected.network });
  }
  return payload;
}
