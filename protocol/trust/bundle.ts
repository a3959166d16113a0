/**
 * A node's signature on a bundle of tools or reference data. The node's credential travels with the signature, so a
 * member can verify it with the coordinator's key alone, even after the publisher has left and its credential has
 * expired.
 */
import { z } from 'zod';
import { hasControlCharacters } from '../runtime/text/text.js';
import { TOOL_OR_DATA_MANIFEST_BYTES_MAX } from '../wire/limits.js';
import { verifyMemberCredential } from './credential.js';
import { trustErrors } from './errors.js';
import type { Signer } from './identity.js';
import { signToken, verifySignedToken } from './signed.js';

const KIND = 'bundle';

/** The blob id of the bundle's manifest. */
export const toolOrDataBundleIdSchema = z.string().regex(/^bafkr4i[a-z2-7]{52}$/);

export const toolOrDataBundleSummarySchema = z.object({
  id: toolOrDataBundleIdSchema,
  name: z
    .string()
    .max(700)
    .regex(/^(?:tool|repository|data):/)
    .refine((name) => !hasControlCharacters(name), 'must have no control characters'),
  manifestBytes: z.number().int().positive().max(TOOL_OR_DATA_MANIFEST_BYTES_MAX),
  /** Disk space that the bundle's files use when installed. */
  bytes: z.number().int().nonnegative(),
  isCode: z.boolean(),
});
export type ToolOrDataBundleSummary = z.output<typeof toolOrDataBundleSummarySchema>;

export const signedToolOrDataBundleSchema = z.object({
  statement: z.string().max(4096),
  credential: z.string().max(4096),
});
export type SignedToolOrDataBundle = z.output<typeof signedToolOrDataBundleSchema>;

export interface PublishedToolOrDataBundle extends ToolOrDataBundleSummary {
  institution: string;
  /** The PeerId of the node that signed. */
  publisher: string;
  signed: SignedToolOrDataBundle;
}

export function signToolOrDataBundle(
  signer: Signer,
  credential: string,
  summary: ToolOrDataBundleSummary,
): SignedToolOrDataBundle {
  return { statement: signToken(signer, KIND, toolOrDataBundleSummarySchema.parse(summary)), credential };
}

/**
 * Verifies a bundle's signature. The caller must check whether the publisher was revoked.
 * @throws The errors of `verifyMemberCredential`.
 */
export function verifyBundleSignature(
  signed: SignedToolOrDataBundle,
  expected: { network: string; coordinator: string },
): PublishedToolOrDataBundle {
  const { name: institution, peerId } = verifyMemberCredential(signed.credential, expected);
  const { payload, signer } = verifySignedToken(signed.statement, KIND, toolOrDataBundleSummarySchema);
  if (signer !== peerId) throw trustErrors('wrong-signer', { kind: KIND, signer });
  return { ...payload, institution, publisher: signer, signed };
}
