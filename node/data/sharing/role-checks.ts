/** Decides whether a reader has the roles that an item asks for. All functions are pure. */
import { isStranger } from '../../../protocol/account/address-proof.js';
import {
  type AccountView,
  type DatasetRecord,
  isAnonymousAccount,
  type SharingFields,
} from '../../../protocol/account/records.js';
import { remoteAccountReadErrors } from './errors.js';
import { getRequiredRoles } from './restrictions.js';

export interface RoleSettings {
  /**
   * Returns the roles that administrators gave an account, directly or through groups, that apply to `owner`'s data.
   */
  rolesOf(account: string, owner?: string): Pick<ReadonlySet<string>, 'has'>;
  /** Whether the role is that of an imported server, which all of its institution's users have. */
  isInstitutionRole(role: string): boolean;
  /** Whether this node's copy of the role's membership is too old to rely on. */
  isUnconfirmed(role: string, owner: string): boolean;
}

interface Reader {
  view: AccountView | undefined;
}

/** Returns the account id of a signed-in reader. Undefined for an anonymous user, even one with a temporary account. */
export function getSignedInAccount({ view }: Reader): string | undefined {
  const record = view?.get('account', view.account);
  return record && isAnonymousAccount(record) ? undefined : view?.account;
}

/** Whether the reader is among those for whom an item is published or accessible by link, if it is. */
export function isInAudience(
  reader: Reader,
  owner: string,
  { audience }: Pick<SharingFields, 'audience'>,
  policy: Omit<RoleSettings, 'isUnconfirmed'>,
): boolean {
  return !audience || isGivenRole(reader, owner, audience, policy);
}

function isGivenRole(
  reader: Reader,
  owner: string,
  role: string,
  policy: Omit<RoleSettings, 'isUnconfirmed'>,
): boolean {
  const account = getSignedInAccount(reader);
  if (account === undefined || (policy.isInstitutionRole(role) && isStranger(reader.view))) return false;
  return policy.rolesOf(account, owner).has(role);
}

/** Whether a reader other than the owner has all the roles of a dataset's restriction. */
export function hasAllRequiredRoles(
  reader: Reader,
  view: AccountView,
  record: Pick<DatasetRecord, 'access' | 'copiedFrom'>,
  policy: RoleSettings,
): boolean {
  return getRequiredRoles(view, record).every((role) => hasRole(reader, view, role, policy));
}

/** Whether the reader may change a dataset's permissions. */
export function mayManagePermissions(
  reader: Reader & { admin: boolean },
  view: AccountView,
  { manage }: Pick<DatasetRecord, 'manage'>,
  policy: RoleSettings,
): boolean {
  const account = reader.view?.account;
  if (reader.admin || account === view.account) return true;
  return account !== undefined && (manage ?? []).some((role) => hasRole(reader, view, role, policy));
}

/**
 * Whether the reader has a role. A private role has the account's id, and a sharing role is in the owner's log.
 * @throws `sharing/rights-unconfirmed` if the membership is stale; returning false would silently omit data from copies
 * and exports
 */
export function hasRole(reader: Reader, view: AccountView, role: string, policy: RoleSettings): boolean {
  const account = getSignedInAccount(reader);
  if (account === undefined) return false;
  if (role === account || view.get('role', role)?.users.includes(account)) return true;
  if (!isGivenRole(reader, view.account, role, policy)) return false;
  if (policy.isUnconfirmed(role, view.account)) throw remoteAccountReadErrors('rights-unconfirmed');
  return true;
}
