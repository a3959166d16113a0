/**
 * A node signs an order to erase an account, and the coordinator countersigns it to form the tombstone. A tombstone is
 * self-verifying, so a restored coordinator can accept it from any member.
 */
import { z } from 'zod';
import { entityIdSchema } from '../wire/ids.js';
import { timestampMsSchema } from './credential.js';
import { trustErrors } from './errors.js';
import type { Signer } from './identity.js';
import { signToken, verifySignedToken } from './signed.js';

const ORDER = 'erasure-order';
const TOMBSTONE = 'tombstone';
const orderSchema = z.strictObject({ account: entityIdSchema });
const tombstoneSchema = z.object({
  order: z.string(),
  orderedAt: timestampMsSchema,
  round: z.number().int().nonnegative(),
});

export interface AccountTombstone {
  account: string;
  orderedAt: number;
  /** The erasure round. The coordinator increases it to make every holder search for the account's files again. */
  round: number;
  /** The signed tombstone. Absent if a standalone node erased the account, which no other node has then seen. */
  token?: string | undefined;
}

export function signErasureOrder(node: Signer, account: string): string {
  return signToken(node, ORDER, { account });
}

/**
 * Verifies that `node` signed an erasure order, and returns its account.
 * @throws `trust/wrong-signer`, and the errors of `verifySignedToken`
 */
export function verifySignedErasureOrder(order: string, node: string): string {
  const { payload, signer } = verifySignedToken(order, ORDER, orderSchema);
  if (signer !== node) throw trustErrors('wrong-signer', { kind: ORDER, signer });
  return payload.account;
}

export function countersignErasure(coordinator: Signer, order: string, orderedAt: number): string {
  return signToken(coordinator, TOMBSTONE, { order, orderedAt, round: 0 });
}

export function signNextErasureRound(coordinator: Signer, tombstone: string): string {
  const { payload } = verifySignedToken(tombstone, TOMBSTONE, tombstoneSchema);
  return signToken(coordinator, TOMBSTONE, { ...payload, round: payload.round + 1 });
}

/**
 * Verifies the signatures of a tombstone and of the order inside it.
 * @throws `trust/wrong-signer`, and the errors of `verifySignedToken`
 */
export function verifyAccountTombstone(token: string, coordinator: string): AccountTombstone {
  const { payload, signer } = verifySignedToken(token, TOMBSTONE, tombstoneSchema);
  if (signer !== coordinator) throw trustErrors('wrong-signer', { kind: TOMBSTONE, signer });
  const { account } = verifySignedToken(payload.order, ORDER, orderSchema).payload;
  return { account, orderedAt: payload.orderedAt, round: payload.round, token };
}
