/**
 * Identifies an institution's log, and decides who may write it.
 *
 * The log is stored and exchanged as an account's, under an id that is derived from the institution's name. Each node
 * of the institution writes its own segments, under a lease of epoch 0 that encloses the node's credential.
 */
import { hash } from 'node:crypto';
import { getNodeNumberFromId } from '../wire/ids.js';
import { memberCredentialSchema } from './credential.js';
import { trustErrors } from './errors.js';
import type { HomeNodeLease } from './lease.js';
import type { NodeMembershipList } from './members.js';
import { VerifiedTokenCache } from './token-cache.js';

/**
 * Id prefixes reserved for institution logs. Account ids start with a timestamp that does not reach them until 2093.
 */
const MEMBER_PREFIX = 'ffe1';
const STANDALONE_PREFIX = 'ffe2';

const credentials = new VerifiedTokenCache('credential', memberCredentialSchema);

export function getInstitutionRoleGroupQuotaLogId(name: string): string {
  return MEMBER_PREFIX + hash('sha256', name).slice(0, 12);
}

/**
 * Returns the id of the log that holds a standalone node's roles, groups and quotas until it joins a network and learns
 * its institution's name.
 */
export function getStandaloneRoleGroupQuotaLogId(peerId: string): string {
  return STANDALONE_PREFIX + hash('sha256', peerId).slice(0, 12);
}

export function isStandaloneRoleGroupQuotaLogId(id: string): boolean {
  return id.startsWith(STANDALONE_PREFIX);
}

export function isRoleGroupQuotaLogId(id: string): boolean {
  return id.startsWith(MEMBER_PREFIX) || isStandaloneRoleGroupQuotaLogId(id);
}

/**
 * Checks that a lease for an institution's log names a node of that institution. Expired credentials are accepted,
 * because segments are kept for ever.
 * @throws `trust/wrong-signer`, and the errors of `verifySignedToken`
 */
export function assertValidInstitutionLogLease(lease: HomeNodeLease, trust: { coordinator: string | undefined }): void {
  const { account, epoch, node } = lease;
  if (epoch === 0 && account === getStandaloneRoleGroupQuotaLogId(node)) return;
  const credential =
    lease.credential === undefined
      ? undefined
      : credentials.open(lease.credential, ({ signer }) => signer === trust.coordinator);
  if (epoch === 0 && credential?.peerId === node && getInstitutionRoleGroupQuotaLogId(credential.name) === account)
    return;
  throw trustErrors('wrong-signer', { kind: "lease for an institution's log", signer: node });
}

/**
 * The name of the institution at which a user signed up; hosting never changes it. `origin` is the node that registered
 * the account, as the directory and its leases record it. Without one, the node number in the id decides.
 */
export function institutionOfAccount(
  { account, origin }: { account: string; origin?: string | undefined },
  members: Pick<NodeMembershipList, 'byNumber' | 'institutionOf'>,
): string | undefined {
  return origin === undefined ? members.byNumber(getNodeNumberFromId(account))?.name : members.institutionOf(origin);
}
