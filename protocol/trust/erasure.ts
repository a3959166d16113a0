/**
 * A node signs an order to erase an account, and the coordinator countersigns it. The countersigned token is the
 * tombstone. It proves itself, so a restored coordinator can accept it from any member.
 */
import { z } from 'zod';
import { entityIdSchema } from '../wire/ids.js';
import { timeSchema } from './credential.js';
import { trustErrors } from './errors.js';
import type { Signer } from './identity.js';
import { openToken, signToken } from './signed.js';

const ORDER = 'erasure-order';
const TOMBSTONE = 'tombstone';
const orderSchema = z.strictObject({ account: entityIdSchema });
const tombstoneSchema = z.object({ order: z.string(), orderedAt: timeSchema, round: z.number().int().nonnegative() });

export interface Tombstone {
  account: string;
  orderedAt: number;
  /** The coordinator raises it when every holder has to look for the account's files again. */
  round: number;
  /** Absent if a stand-alone node erased the account, which no other node has then seen. */
  token?: string | undefined;
}

export function signErasureOrder(node: Signer, account: string): string {
  return signToken(node, ORDER, { account });
}

/** Returns the account. Errors: `trust/wrong-signer`, and those of `openToken`. */
export function checkErasureOrder(order: string, node: string): string {
  const { payload, signer } = openToken(order, ORDER, orderSchema);
  if (signer !== node) throw trustErrors('wrong-signer', { kind: ORDER, signer });
  return payload.account;
}

export function countersignErasure(coordinator: Signer, order: string, orderedAt: number): string {
  return signToken(coordinator, TOMBSTONE, { order, orderedAt, round: 0 });
}

export function nextRoundOf(coordinator: Signer, tombstone: string): string {
  const { payload } = openToken(tombstone, TOMBSTONE, tombstoneSchema);
  return signToken(coordinator, TOMBSTONE, { ...payload, round: payload.round + 1 });
}

/** Checks both signatures. Errors: `trust/wrong-signer`, and those of `openToken`. */
export function checkTombstone(token: string, coordinator: string): Tombstone {
  const { payload, signer } = openToken(token, TOMBSTONE, tombstoneSchema);
  if (signer !== coordinator) throw trustErrors('wrong-signer', { kind: TOMBSTONE, signer });
  const { account } = openToken(payload.order, ORDER, orderSchema).payload;
  return { account, orderedAt: payload.orderedAt, round: payload.round, token };
}
