/**
 * A signed return URL, to which the gateway redirects a browser during sign-in after setting its state cookie. The node
 * signs it because the coordinator may not know that URL, and an unsigned parameter would be an open redirect. It does
 * not identify the user and is not secret.
 */
import { z } from 'zod';
import { REGISTRATION_CLOCK_SKEW_MS_MAX } from '../wire/limits.js';
import { trustErrors } from './errors.js';
import type { Signer } from './identity.js';
import { signToken, verifySignedToken } from './signed.js';

const KIND = 'way-back';
const LIFETIME_MS = 60_000;

const returnUrlSchema = z.object({
  /** The node's URL as this browser reaches it, without a trailing slash. */
  url: z.url({ protocol: /^https?$/ }).max(512),
  expiresAt: z.number(),
});

/** The page of the node that the browser is sent back to. */
export const SIGN_IN_RETURN_TO_NODE_PATH = '/galaxy-node/hand-off';

export function issueReturnUrlToken(signer: Signer, url: string, now: number): string {
  return signToken(signer, KIND, { url, expiresAt: now + LIFETIME_MS });
}

/**
 * Verifies a signed return URL. The caller must check that the signer is a member.
 * @throws The errors of `verifySignedToken`, including `trust/malformed` if it has expired.
 */
export function verifyReturnUrlToken(token: string, now: number): { url: string; node: string } {
  const { payload, signer } = verifySignedToken(token, KIND, returnUrlSchema);
  const isInTime =
    now < payload.expiresAt + REGISTRATION_CLOCK_SKEW_MS_MAX &&
    payload.expiresAt <= now + LIFETIME_MS + REGISTRATION_CLOCK_SKEW_MS_MAX;
  if (!isInTime) throw trustErrors('malformed', { kind: KIND, reason: 'it has expired or is not valid yet' });
  return { url: payload.url.replace(/\/$/, ''), node: signer };
}
