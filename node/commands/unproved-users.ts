/** Lists the institution's users whose address nobody is known to have proved, for `doctor` and `user unproved`. */

import { getRecordedProof } from '../../protocol/account/address-proof.js';
import { listImportedServers } from '../../protocol/account/read-only.js';
import type { Accounts } from '../accounts/accounts.js';
import { wasEmailVerified } from '../accounts/admission/admission.js';
import type { AuditLog } from '../accounts/audit-log.js';
import { listLinkedIdentities } from '../accounts/auth/identities.js';

export interface UnprovedUser {
  id: string;
  email: string;
  /** Whether the account is older than the records of proof, and therefore has all the access of a proved one. */
  keepsAccess: boolean;
}

export interface UnprovedUsersReport {
  users: UnprovedUser[];
  isReachable: boolean;
}

export interface UnprovedUserCommands {
  'user-unproved'(): Promise<UnprovedUsersReport>;
}

export interface UnprovedUsersDeps {
  reachability: { readonly isReachable: boolean };
  accounts: Pick<Accounts, 'homed' | 'remote' | 'vouched'>;
  audit: Pick<AuditLog, 'find'>;
  isOwnUser(account: string): boolean;
}

export function createUnprovedUserCommands(deps: UnprovedUsersDeps): UnprovedUserCommands {
  return {
    'user-unproved': async () => ({ users: await listUnprovedUsers(deps), isReachable: deps.reachability.isReachable }),
  };
}

async function listUnprovedUsers({ accounts, audit, isOwnUser }: UnprovedUsersDeps): Promise<UnprovedUser[]> {
  const signUps = await audit.find({ types: ['sign-up'], limit: Infinity });
  const created = new Set(signUps.filter(({ details }) => details?.by === 'admin').map(({ owner }) => owner));
  const hasOtherProof = async (id: string) => {
    if (created.has(id) || accounts.vouched.get(id)?.state === 'active') return true;
    const view = await accounts.homed.view(id);
    return listLinkedIdentities(view).length > 0 || listImportedServers(view).length > 0;
  };
  const users: UnprovedUser[] = [];
  for await (const { record } of accounts.homed.users(await accounts.remote.fetchAll())) {
    const { id, email, deleted } = record;
    const proof = getRecordedProof(record);
    if (deleted || proof === 'address' || !isOwnUser(id)) continue;
    if (proof === undefined && (wasEmailVerified(record) || (await hasOtherProof(id)))) continue;
    users.push({ id, email, keepsAccess: proof === undefined });
  }
  return users;
}
