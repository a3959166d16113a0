/**
 * A ticket signs a user's browser in at one node of the network. It is single-use and valid for a minute. The receiving
 * node enforces single use by persisting the id before it sets a cookie; this file does all other checks.
 */
import { createHash } from 'node:crypto';
import { z } from 'zod';
import { REGISTRATION_CLOCK_SKEW_MS_MAX } from '../wire/limits.js';
import { timestampMsSchema } from './credential.js';
import { trustErrors } from './errors.js';
import { peerIdSchema, type Signer } from './identity.js';
import { signToken, verifySignedToken } from './signed.js';

const KIND = 'ticket';
export const SIGN_IN_TICKET_LIFETIME_MS = 60_000;
const hex = (chars: number) => z.string().regex(new RegExp(`^[0-9a-f]{${chars}}$`));

export const signInTicketSchema = z.object({
  /** A random ticket id of 32 hex digits. */
  id: hex(32),
  account: hex(16),
  /** PeerId of the node at which the ticket is valid. */
  node: peerIdSchema,
  /** SHA-256 of the nonce cookie that the browser has at the target; null on a first visit, where it has none yet. */
  nonceHash: hex(64).nullable(),
  /** The user signed in with a password. */
  byPassword: z.boolean().optional(),
  issuedAt: timestampMsSchema,
  expiresAt: timestampMsSchema,
  /** The last acknowledged position of each segment (segment key → seq), for read-your-writes consistency. */
  vector: z
    .record(z.string().max(80), z.number().int().nonnegative())
    .refine((vector) => Object.keys(vector).length <= 256, 'too many segments')
    .optional(),
});
export type SignInTicket = z.output<typeof signInTicketSchema>;

export function issueSignInTicket(
  signer: Signer,
  ticket: Omit<SignInTicket, 'issuedAt' | 'expiresAt'>,
  now: number,
): string {
  return signToken(
    signer,
    KIND,
    signInTicketSchema.parse({ ...ticket, issuedAt: now, expiresAt: now + SIGN_IN_TICKET_LIFETIME_MS }),
  );
}

export interface SignInTicketCheckOptions {
  /** Whether the signer may issue tickets: the coordinator, and possibly members. */
  issuedBy: (signer: string) => boolean;
  node: string;
  /** The browser's nonce cookie, when it has one. */
  nonce: string | undefined;
  now: number;
}

/**
 * Verifies a sign-in ticket, allowing for `REGISTRATION_CLOCK_SKEW_MS_MAX` of clock skew.
 * @throws `trust/ticket-refused`
 */
export function verifySignInTicket(token: string, expected: SignInTicketCheckOptions): SignInTicket {
  const refused = (reason: string, cause?: unknown) => trustErrors('ticket-refused', { reason }, { cause });
  let opened: { payload: SignInTicket; signer: string };
  try {
    opened = verifySignedToken(token, KIND, signInTicketSchema);
  } catch (cause) {
    throw refused('it was changed or is incomplete', cause);
  }
  const { payload: ticket, signer } = opened;
  if (!expected.issuedBy(signer)) throw refused('its issuer is not trusted');
  if (ticket.node !== expected.node) throw refused('it is for another node');
  if (ticket.expiresAt - ticket.issuedAt > SIGN_IN_TICKET_LIFETIME_MS) throw refused('its lifetime is too long');
  if (ticket.issuedAt > expected.now + REGISTRATION_CLOCK_SKEW_MS_MAX) throw refused('its issue time is in the future');
  if (expected.now >= ticket.expiresAt + REGISTRATION_CLOCK_SKEW_MS_MAX) throw refused('it has expired');
  if (ticket.nonceHash !== null) {
    if (expected.nonce === undefined || hashSignInTicketNonce(expected.nonce) !== ticket.nonceHash) {
      throw refused('it was issued for another browser');
    }
  }
  return ticket;
}

export function hashSignInTicketNonce(nonce: string): string {
  return createHash('sha256').update(nonce).digest('hex');
}
