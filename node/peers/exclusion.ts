/** Decides whether this node is no longer a member. No I/O. */
import type { DomainError } from '../../protocol/runtime/errors.js';
import { formatUtcDateTime } from '../../protocol/runtime/text/amounts.js';
import { MEMBER_CREDENTIAL_GRACE_MS } from '../../protocol/trust/credential.js';
import type { NodeMembershipList } from '../../protocol/trust/members.js';
import { nodeRegistrationClientErrors } from './registration-errors.js';

/** The ways in which a coordinator rejects an expired credential. */
const EXPIRY_REFUSALS = new Set(['host/refused', 'register/credential-expired']);

interface CoordinatorContact {
  now: number;
  /** Whether the coordinator has sent anything since this process started. */
  wasHeard: boolean;
  refusal: DomainError | undefined;
}

export function findRevocation(members: NodeMembershipList, self: string): DomainError | undefined {
  const revocation = members.revocationOf(self);
  return revocation && nodeRegistrationClientErrors('revoked', { reason: revocation.reason });
}

/** One wrong clock must not lock users out, so the expiry counts only if the coordinator has not contradicted it. */
export function findExpiry(
  members: NodeMembershipList,
  self: string,
  { now, wasHeard, refusal }: CoordinatorContact,
): DomainError | undefined {
  const expiresAt = members.get(self)?.credential.expiresAt ?? Number.POSITIVE_INFINITY;
  const overdueMs = now - expiresAt;
  const isExpired =
    refusal === undefined
      ? !wasHeard && overdueMs >= MEMBER_CREDENTIAL_GRACE_MS
      : EXPIRY_REFUSALS.has(refusal.code) && overdueMs >= 0;
  return isExpired ? nodeRegistrationClientErrors('expired', { expired: formatUtcDateTime(expiresAt) }) : undefined;
}
