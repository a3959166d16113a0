/**
 * The home lease, which authorises one node to write to an account. A standalone node self-signs epoch 0; all other
 * epochs are issued by the coordinator. Leases do not expire, but are superseded by a higher epoch.
 */
import { z } from 'zod';
import { timestampMsSchema } from './credential.js';
import { trustErrors } from './errors.js';
import { peerIdSchema, type Signer } from './identity.js';
import { signToken } from './signed.js';
import { VerifiedTokenCache } from './token-cache.js';

const KIND = 'lease';

export const homeNodeLeaseSchema = z.object({
  /** The account's id. */
  account: z.string().regex(/^[0-9a-f]{16}$/),
  epoch: z.number().int().min(0).max(Number.MAX_SAFE_INTEGER),
  /** PeerId of the node that may write. */
  node: peerIdSchema,
  /** PeerId of the node that created the account. Only that node's epoch 0 leases are valid for it. */
  origin: peerIdSchema.optional(),
  /**
   * PeerId of the account's preferred node, included so that a coordinator can recover it after losing its directory.
   */
  preferred: peerIdSchema.optional(),
  /** The node's credential, in a lease for its institution's log (institution.ts). */
  credential: z.string().max(4096).optional(),
  issuedAt: timestampMsSchema,
});
export type HomeNodeLease = z.output<typeof homeNodeLeaseSchema>;

/** Cache of verified leases, since a lease accompanies every batch of log entries. */
const leases = new VerifiedTokenCache(KIND, homeNodeLeaseSchema);

export function issueLease(signer: Signer, lease: Omit<HomeNodeLease, 'issuedAt'>, now: number): string {
  if (lease.epoch === 0 && signer.peerId !== lease.node) {
    throw new Error('a lease of epoch 0 must be signed by the node that it names');
  }
  return signToken(signer, KIND, homeNodeLeaseSchema.parse({ ...lease, issuedAt: now }));
}

/**
 * Verifies a lease. If `coordinator` is undefined (a standalone node), only epoch 0 leases are valid.
 * @throws `trust/malformed`, `trust/wrong-kind`, `trust/bad-signature`, `trust/wrong-signer`
 */
export function checkLease(token: string, trust: { coordinator: string | undefined }): HomeNodeLease {
  return leases.open(token, ({ payload, signer }) => {
    const issuer = payload.epoch === 0 ? payload.node : trust.coordinator;
    if (signer !== issuer) throw trustErrors('wrong-signer', { kind: KIND, signer });
    return true;
  }) as HomeNodeLease;
}

/**
 * Verifies a lease of any epoch, and that it is for this node and account.
 * @throws `trust/other-lease`, and the errors of `checkLease`
 */
export function checkLeaseFor(
  token: string,
  expected: { account: string; node: string; coordinator: string | undefined },
): HomeNodeLease {
  const lease = checkLease(token, expected);
  if (lease.account !== expected.account || lease.node !== expected.node) {
    throw trustErrors('other-lease', { account: expected.account, node: expected.node });
  }
  return lease;
}
