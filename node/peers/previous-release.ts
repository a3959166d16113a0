/**
 * The values that a node sends only because peers of 0.6.0 expect them. This release reads none of them, so they can go
 * once 0.6.0 is no longer supported.
 */
import type { AdminActionOnUser } from '../../protocol/calls/administration.js';

/** Part of the hello. A member of 0.6.0 turns off failover to temporary homes while any member's hello lacks it. */
export const PREVIOUS_RELEASE_HELLO_FIELDS = { readsGuests: true } as const;

/** Part of the response to `administer`. A node of 0.6.0 rejects the result of `revoke-access` without it. */
export function getPreviousReleaseActionFields({ type }: AdminActionOnUser): Record<string, boolean> {
  return type === 'revoke-access' ? { networkSessionsEnded: true } : {};
}

/** Part of the response to `choosePassword`. Without it, a node of 0.6.0 tells the user that the API keys remain. */
export function getPreviousReleasePasswordFields(revokesKeys: boolean): { areKeysRevoked: boolean } {
  return { areKeysRevoked: revokesKeys };
}
