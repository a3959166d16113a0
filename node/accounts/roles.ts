/**
 * The roles and groups that administrators create for permissions and quotas. They belong to an institution
 * (docs/design/decisions/078-institution-log.md); methods that take no account operate on this node's institution. Each
 * user also has a private role with the account's id, and creates roles by sharing (kinds/role.ts).
 */

import { LruCache } from '../../protocol/runtime/lru-cache.js';
import { accountErrors } from './errors.js';
import {
  buildUserRemovalChanges,
  listByDeletedState,
  listUserGroups,
  type RoleGroupOrQuota,
  type RoleGroupQuotaSnapshot,
  type RoleGroupQuotaStore,
} from './institution/rights.js';

export type Role = RoleGroupOrQuota<'role'>;
export type UserGroup = RoleGroupOrQuota<'group'>;

/** Maximum number of roles, of groups and of quotas, all of which are held in memory. */
export const ROLES_MAX = 10_000;

export class UserRoleAndGroupService {
  private readonly rights: RoleGroupQuotaStore;
  /** The roles of each account, cached for as long as the snapshot is current. */
  private readonly roleCache = new WeakMap<RoleGroupQuotaSnapshot, LruCache<string, ReadonlySet<string>>>();

  constructor(private readonly deps: { ids: { next(): string }; rights: RoleGroupQuotaStore }) {
    this.rights = deps.rights;
  }

  start(): Promise<void> {
    return this.rights.start();
  }

  /** Returns the user's role ids, direct or through groups, that are valid for accessing the data of `owner`. */
  of(account: string, owner = account): ReadonlySet<string> {
    const found = new Set<string>();
    for (const rights of this.getCurrentRights(account, owner)) {
      for (const id of rights ? this.getAssignedRoles(rights, account) : []) {
        if (this.rights.defining(id, owner) === rights) found.add(id);
      }
    }
    return found;
  }

  /** Whether `of` includes the role. The cost does not depend on how many roles and groups the user has. */
  has(account: string, role: string, owner = account): boolean {
    const rights = this.rights.defining(role, owner);
    if (rights === undefined || !this.getCurrentRights(account, owner).has(rights)) return false;
    return this.getAssignedRoles(rights, account).has(role);
  }

  /** Returns the user's role and group names for job routing rules. Only this institution's names are included. */
  namesOf(account: string): { roles: string[]; groups: string[] } {
    const roles = [...this.getAssignedRoles(this.rights.own(), account)].flatMap((id) => this.get(id)?.name ?? []);
    return { roles, groups: this.groupsOf(account).map(({ name }) => name) };
  }

  /** Whether this institution has given the user a role of the type `user_tool_execute`, directly or through a group. */
  hasUserToolRole(account: string): boolean {
    const roles = this.getAssignedRoles(this.rights.own(), account);
    return roles.values().some((id) => this.get(id)?.type === 'user_tool_execute');
  }

  groupsOf(account: string): UserGroup[] {
    return listUserGroups(this.rights.own(), account);
  }

  /** Returns a role of this institution or, given `owner`, the role that the id denotes in that user's permissions. */
  get(id: string, owner?: string): Role | undefined {
    return (owner === undefined ? this.rights.own() : this.rights.defining(id, owner))?.role.get(id);
  }

  group(id: string): UserGroup | undefined {
    return this.rights.own().group.get(id);
  }

  /** Returns the group with this name, which may be a deleted one. */
  groupNamed(name: string): UserGroup | undefined {
    return this.rights.own().group.find('name', name)[0];
  }

  /** Lists the active or the deleted roles in order of creation. */
  list({ deleted }: { deleted: boolean }): Role[] {
    return listByDeletedState(this.rights.own().role, deleted);
  }

  /** Lists the active roles of the user's own institution, whichever node serves the user. */
  listFor(account: string): Role[] {
    const rights = this.rights.of(account);
    return rights ? listByDeletedState(rights.role, false) : [];
  }

  listGroups({ deleted }: { deleted: boolean }): UserGroup[] {
    return listByDeletedState(this.rights.own().group, deleted);
  }

  /**
   * Creates a role.
   * @throws `accounts/name-taken`, `accounts/too-many`
   */
  async create(fields: Omit<Role, 'id' | 'deleted'>): Promise<Role> {
    const role = { ...fields, id: this.deps.ids.next(), deleted: false };
    await this.rights.update((own) => [buildCreateChange(own, 'role', role)]);
    return role;
  }

  /** Creates a group. With `ownRole`, atomically creates a role of the same name too. */
  async createGroup(fields: Omit<UserGroup, 'id' | 'deleted'>, { ownRole = false } = {}): Promise<UserGroup> {
    const { name } = fields;
    const role = { name, description: `Role for group ${name}`, type: 'admin', users: [], deleted: false };
    const created = ownRole ? [{ ...role, id: this.deps.ids.next() }] : [];
    const roles = [...fields.roles, ...created.map(({ id }) => id)];
    const group = { ...fields, roles, id: this.deps.ids.next(), deleted: false };
    await this.rights.update((own) => [
      buildCreateChange(own, 'group', group),
      ...created.map((one) => buildCreateChange(own, 'role', one)),
    ]);
    return group;
  }

  change(id: string, change: Partial<Omit<Role, 'id'>>): Promise<Role> {
    return this.edit('role', id, change);
  }

  changeGroup(id: string, change: Partial<Omit<UserGroup, 'id'>>): Promise<UserGroup> {
    return this.edit('group', id, change);
  }

  /** Purges the role. Data that requires the role is then accessible only to its owner. */
  remove(id: string): Promise<void> {
    return this.rights.update(() => [{ kind: 'role', id }]);
  }

  removeGroup(id: string): Promise<void> {
    return this.rights.update(() => [{ kind: 'group', id }]);
  }

  removeUser(account: string): Promise<void> {
    return this.rights.update((own) => [
      ...buildUserRemovalChanges(own, 'role', account),
      ...buildUserRemovalChanges(own, 'group', account),
    ]);
  }

  /** Updates a role or group by diffing against the record that the caller saw, so concurrent member changes merge. */
  private async edit<K extends 'role' | 'group'>(
    kind: K,
    id: string,
    change: Partial<RoleGroupOrQuota<K>>,
  ): Promise<RoleGroupOrQuota<K>> {
    const before = this.rights.own()[kind].get(id) as (RoleGroupOrQuota<K> & RoleGroupOrQuota) | undefined;
    if (before === undefined) throw accountErrors(kind === 'role' ? 'no-role' : 'no-group', { id });
    const after = { ...before, ...change };
    await this.rights.update((own) => {
      assertRoleGroupQuotaNameAvailable(kind, own[kind], after.name, id);
      return [{ kind, id, before, after }];
    });
    return after;
  }

  /**
   * Returns the rights of this node's, the user's and the owner's institutions, which each request refreshes. Any other
   * log could be stale and still list a user who was removed from a role.
   */
  private getCurrentRights(account: string, owner: string): Set<RoleGroupQuotaSnapshot | undefined> {
    return new Set([this.rights.own(), this.rights.of(account), this.rights.of(owner)]);
  }

  private getAssignedRoles(rights: RoleGroupQuotaSnapshot, account: string): ReadonlySet<string> {
    const cache = this.roleCache.get(rights) ?? new LruCache<string, ReadonlySet<string>>(ROLES_MAX);
    const known = cache.get(account);
    if (known) return known;
    const direct = rights.role.find('users', account).map(({ id }) => id);
    const byGroups = listUserGroups(rights, account).flatMap(({ roles }) => roles);
    const found = new Set([...direct, ...byGroups].filter((id) => rights.role.get(id)?.deleted === false));
    cache.set(account, found);
    this.roleCache.set(rights, cache);
    return found;
  }
}

function buildCreateChange(own: RoleGroupQuotaSnapshot, kind: 'role' | 'group', after: RoleGroupOrQuota) {
  assertRoleGroupQuotaNameAvailable(kind, own[kind], after.name);
  return { kind, id: after.id, after };
}

type Named = { id: string; name: string };

/**
 * Checks that a role, group or quota name is unused, and that a new record does not exceed the count limit.
 * @throws `accounts/name-taken`, `accounts/quota-exists`, `accounts/too-many`
 */
export function assertRoleGroupQuotaNameAvailable(
  kind: string,
  known: ReadonlyMap<string, Named> & { find?(field: 'name', name: string): Named[] },
  name: string,
  except?: string,
): void {
  if (except === undefined && known.size >= ROLES_MAX) throw accountErrors('too-many', { kind, max: ROLES_MAX });
  for (const one of known.find?.('name', name) ?? known.values()) {
    if (one.name !== name || one.id === except) continue;
    throw kind === 'quota' ? accountErrors('quota-exists', { name }) : accountErrors('name-taken', { kind, name });
  }
}
