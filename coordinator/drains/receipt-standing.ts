/**
 * Whether a receipt still stands. A signature proves only that the node was drained once. The coordinator signs its
 * response with the caller's nonce, so that neither a proxy nor an earlier response can confirm a void receipt.
 */
import { z } from 'zod';
import { drainAndReceiptErrors } from '../../protocol/calls/handover-errors.js';
import type { MemberDeparture } from '../../protocol/trust/credential.js';
import { peerIdSchema, type Signer } from '../../protocol/trust/identity.js';
import { signToken, verifySignedToken } from '../../protocol/trust/signed.js';
import type { PeerRecord } from '../members/peer.js';

export const RECEIPT_STANDING_PATH = '/api/network/receipt-standing';
const TOKEN_KIND = 'receipt-standing';

export const receiptStandingQuerySchema = z.object({
  node: peerIdSchema,
  number: z.coerce.number().int().positive(),
  boot: z.coerce.number().int().nonnegative(),
  nonce: z.string().regex(/^[0-9a-f]{32}$/),
});
export type ReceiptStandingQuery = z.output<typeof receiptStandingQuerySchema>;
export type ReceiptIdentity = Omit<ReceiptStandingQuery, 'nonce'>;

const standingSchema = z.object({
  state: z.enum(['valid', 'void', 'unconfirmed']),
  /** A clause that gives the cause. Empty for a valid receipt. */
  reason: z.string().max(1000),
});
export type ReceiptStanding = z.output<typeof standingSchema>;

export interface ReceiptEvidence {
  record: Pick<PeerRecord, 'state' | 'last' | 'receipt' | 'receiptBoot' | 'voidReceipt'> | undefined;
  /** The departure in the node's credential, which survives the loss of the coordinator's records. */
  departure: MemberDeparture | undefined;
  /** The highest boot number that the node is known to have announced to other members. */
  announcedBoot: number;
  /** Why the coordinator's records may be outdated, as a clause. */
  doubt: string | undefined;
}

export function judgeReceipt(
  { number, boot }: ReceiptIdentity,
  { record, departure, announcedBoot, doubt }: ReceiptEvidence,
): ReceiptStanding {
  const unconfirmed = (reason: string): ReceiptStanding => ({ state: 'unconfirmed', reason });
  if (Math.max(record?.last?.boot ?? 0, record?.receiptBoot ?? 0, departure?.boot ?? 0, announcedBoot) > boot)
    return { state: 'void', reason: 'the node has been started again since' };
  const isInCredential = departure?.boot === boot && departure.receipt === number;
  const isReplaced = departure?.boot === boot && departure.receipt > number;
  if (record?.voidReceipt === String(number) || isReplaced || (isInCredential && departure.isVoid))
    return { state: 'void', reason: 'the node, or a copy of its folder, has been running since' };
  if (record?.state === 'revoked')
    return unconfirmed('the node has been revoked, so the network would not have noticed another start');
  if (doubt !== undefined) return unconfirmed(doubt);
  if (record?.state === 'drained' && record.receipt === String(number)) return { state: 'valid', reason: '' };
  return unconfirmed('the coordinator does not list the node as drained with this receipt');
}

export function signReceiptStanding(signer: Signer, query: ReceiptStandingQuery, standing: ReceiptStanding): string {
  return signToken(signer, TOKEN_KIND, { ...query, ...standing });
}

/**
 * Reads a response, which must be for this query and from the receipt's signer.
 * @throws `handover/receipt-invalid`, `trust/*`
 */
export function readReceiptStanding(token: string, query: ReceiptStandingQuery, coordinator: string): ReceiptStanding {
  const schema = receiptStandingQuerySchema.extend(standingSchema.shape);
  const { payload, signer } = verifySignedToken(token, TOKEN_KIND, schema);
  if (signer !== coordinator)
    throw drainAndReceiptErrors('receipt-invalid', { reason: 'it is signed by another coordinator' });
  const { state, reason, ...asked } = payload;
  const isForQuery = Object.entries(asked).every(([key, value]) => query[key as keyof typeof asked] === value);
  return isForQuery ? { state, reason } : { state: 'unconfirmed', reason: 'the response was for another request' };
}
