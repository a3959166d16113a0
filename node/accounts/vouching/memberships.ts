/** Decides which roles and groups a vouched user joins and leaves. Pure. */
import { VOUCHED_USER_GRANTS_MAX } from '../../../protocol/account/kinds/vouched-user.js';
import type { RoleGroupOrQuota, RoleGroupQuotaChange, RoleGroupQuotaSnapshot } from '../institution/rights.js';
import { ROLES_MAX } from '../roles.js';

/** The names of a user's groups at the source, and what each becomes. Missing roles and groups are created. */
export interface GroupMapping {
  names: readonly string[];
  /** `role-of-group` gives the role to the group, and not to its members directly. */
  become: 'role' | 'group' | 'both' | 'role-of-group';
}

export const NO_GROUPS: GroupMapping = { names: [], become: 'role' };

/** Half of the record's limit is left for the grants that are being withdrawn, and a name can give two. */
const NAMES_MAX = VOUCHED_USER_GRANTS_MAX / 4;
const NAME_CHARS_MAX = 1000;

export interface MembershipRequest {
  account: string;
  /** What earlier mappings granted. Nothing else is withdrawn. */
  granted: readonly string[];
  groups: GroupMapping;
  /** Returns the id for a new role or group, and the same one for the same key. */
  idFor(key: string): string;
}

export function planMemberships(
  rights: RoleGroupQuotaSnapshot,
  { account, granted: before, groups: { names, become }, idFor }: MembershipRequest,
): { changes: RoleGroupQuotaChange[]; granted: string[] } {
  const changes: RoleGroupQuotaChange[] = [];
  const granted = new Set<string>();
  const earlier = new Set(before);
  // A search of a large group's members for each of them would make a check quadratic.
  const joined = new Set(
    [...rights.role.find('users', account), ...rights.group.find('users', account)].map(({ id }) => id),
  );
  const join = (kind: 'role' | 'group', name: string, isMember: boolean, role?: string) => {
    const known: RoleGroupOrQuota<'role' | 'group'> | undefined = rights[kind].find('name', name)[0];
    // An administrator who has deleted a role does not want it back.
    if (known ? known.deleted : rights[kind].size + changes.length >= ROLES_MAX) return undefined;
    const fields =
      kind === 'role' ? { description: "Follows a group of the institution's login", type: 'admin' } : { roles: [] };
    let after = known ?? { id: idFor(`${kind} ${name}`), name, users: [] as string[], deleted: false, ...fields };
    const isJoining = isMember && !joined.has(after.id);
    if (isJoining) after = { ...after, users: [...after.users, account] };
    if (isJoining || (isMember && earlier.has(after.id))) granted.add(after.id);
    if (role !== undefined && 'roles' in after && !after.roles.includes(role))
      after = { ...after, roles: [...after.roles, role] };
    if (after !== known) changes.push({ kind, id: after.id, before: known, after });
    return after.id;
  };
  const usable = [...new Set(names)].filter((name) => name !== '' && name.length <= NAME_CHARS_MAX);
  for (const name of usable.sort().slice(0, NAMES_MAX)) {
    const role = become === 'group' ? undefined : join('role', name, become !== 'role-of-group');
    if (become !== 'role') join('group', name, true, become === 'role-of-group' ? role : undefined);
  }
  for (const id of before.filter((one) => !granted.has(one))) {
    const kind = rights.role.has(id) ? 'role' : 'group';
    const known = rights[kind].get(id);
    if (!known?.users.includes(account)) continue;
    const after = { ...known, users: known.users.filter((user) => user !== account) };
    changes.push({ kind, id, before: known, after });
  }
  return { changes, granted: [...granted].sort() };
}
