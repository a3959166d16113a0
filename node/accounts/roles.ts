/**
 * The roles and groups that administrators create, for permissions and quotas. They belong to an institution
 * (docs/decisions/078-institution-log.md), and methods without an account work on those of this node's institution. Each user
 * also has a private role with her account's id, and creates roles by sharing (kinds/role.ts).
 */
import type { Store } from '../../protocol/runtime/store/store.js';
import { accountErrors } from './errors.js';
import { groupsIn, listed, type Right, type Rights, type RightsStore, withoutUser } from './institution/rights.js';
import { RowRights } from './institution/row-rights.js';

export type Role = Right<'role'>;
export type Group = Right<'group'>;

/** There may be so many of each: they are held in memory. */
const ENTRIES_MAX = 10_000;

export class Roles {
  private readonly rights: RightsStore;
  /** The roles of each account, cached for as long as the snapshot is current. */
  private readonly given = new WeakMap<Rights, Map<string, string[]>>();

  constructor(private readonly deps: { store: Store; ids: { next(): string }; rights?: RightsStore }) {
    this.rights = deps.rights ?? new RowRights(deps.store);
  }

  start(): Promise<void> {
    return this.rights.start();
  }

  /** The roles that a user has, directly or through groups, as they count for the data of `owner`. */
  of(account: string, owner = account): ReadonlySet<string> {
    const found = new Set<string>();
    // Only these logs are refreshed for a request. An old copy of another could still list a removed member.
    for (const rights of new Set([this.rights.own(), this.rights.of(account), this.rights.of(owner)])) {
      for (const id of rights ? this.givenIn(rights, account) : []) {
        if (this.rights.defining(id, owner) === rights) found.add(id);
      }
    }
    return found;
  }

  /** The names for this node's job rules. Another institution's role of the same name must not match them. */
  namesOf(account: string): { roles: string[]; groups: string[] } {
    const roles = this.givenIn(this.rights.own(), account).flatMap((id) => this.get(id)?.name ?? []);
    return { roles, groups: this.groupsOf(account).map(({ name }) => name) };
  }

  groupsOf(account: string): Group[] {
    return groupsIn(this.rights.own(), account);
  }

  /** With `owner`, this returns the role that the id means in the permissions of her data. */
  get(id: string, owner?: string): Role | undefined {
    return (owner === undefined ? this.rights.own() : this.rights.defining(id, owner))?.role.get(id);
  }

  group(id: string): Group | undefined {
    return this.rights.own().group.get(id);
  }

  /** In order of creation. */
  list({ deleted }: { deleted: boolean }): Role[] {
    return listed(this.rights.own().role, deleted);
  }

  /** The active roles of a user's own institution, wherever she is hosted. */
  listFor(account: string): Role[] {
    const rights = this.rights.of(account);
    return rights ? listed(rights.role, false) : [];
  }

  listGroups({ deleted }: { deleted: boolean }): Group[] {
    return listed(this.rights.own().group, deleted);
  }

  /** Errors: `accounts/name-taken`, `accounts/too-many`. */
  async create(fields: Omit<Role, 'id' | 'deleted'>): Promise<Role> {
    const role = { ...fields, id: this.deps.ids.next(), deleted: false };
    await this.rights.update((own) => [creation(own, 'role', role)]);
    return role;
  }

  /** `ownRole` also creates a role of the group's name. Both are created, or neither. */
  async createGroup(fields: Omit<Group, 'id' | 'deleted'>, { ownRole = false } = {}): Promise<Group> {
    const { name } = fields;
    const role = { name, description: `Role for group ${name}`, type: 'admin', users: [], deleted: false };
    const created = ownRole ? [{ ...role, id: this.deps.ids.next() }] : [];
    const roles = [...fields.roles, ...created.map(({ id }) => id)];
    const group = { ...fields, roles, id: this.deps.ids.next(), deleted: false };
    await this.rights.update((own) => [
      creation(own, 'group', group),
      ...created.map((one) => creation(own, 'role', one)),
    ]);
    return group;
  }

  change(id: string, change: Partial<Omit<Role, 'id'>>): Promise<Role> {
    return this.edit('role', id, change);
  }

  changeGroup(id: string, change: Partial<Omit<Group, 'id'>>): Promise<Group> {
    return this.edit('group', id, change);
  }

  /** Purges the role. Data that asks for it is then open to its owner alone. */
  remove(id: string): Promise<void> {
    return this.rights.update(() => [{ kind: 'role', id }]);
  }

  removeGroup(id: string): Promise<void> {
    return this.rights.update(() => [{ kind: 'group', id }]);
  }

  removeUser(account: string): Promise<void> {
    return this.rights.update((own) => [...withoutUser(own, 'role', account), ...withoutUser(own, 'group', account)]);
  }

  /** The change is compared with the record as the caller saw it, so concurrent changes of its members are all kept. */
  private async edit<K extends 'role' | 'group'>(kind: K, id: string, change: Partial<Right<K>>): Promise<Right<K>> {
    const before = this.rights.own()[kind].get(id) as (Right<K> & Right) | undefined;
    if (before === undefined) throw accountErrors(kind === 'role' ? 'no-role' : 'no-group', { id });
    const after = { ...before, ...change };
    await this.rights.update((own) => {
      refuseTaken(kind, own[kind], after.name, id);
      return [{ kind, id, before, after }];
    });
    return after;
  }

  private givenIn(rights: Rights, account: string): string[] {
    const cache = this.given.get(rights) ?? new Map<string, string[]>();
    const known = cache.get(account);
    if (known) return known;
    const direct = [...rights.role.values()].filter(({ users }) => users.includes(account)).map(({ id }) => id);
    const byGroups = groupsIn(rights, account).flatMap(({ roles }) => roles);
    const found = [...new Set([...direct, ...byGroups])].filter((id) => rights.role.get(id)?.deleted === false);
    if (cache.size >= ENTRIES_MAX) cache.clear();
    this.given.set(rights, cache.set(account, found));
    return found;
  }
}

function creation(own: Rights, kind: 'role' | 'group', after: Right) {
  refuseTaken(kind, own[kind], after.name);
  return { kind, id: after.id, after };
}

/** Errors: `accounts/name-taken`, `accounts/quota-exists`, `accounts/too-many`. */
export function refuseTaken(
  kind: string,
  known: ReadonlyMap<string, { id: string; name: string }>,
  name: string,
  except?: string,
): void {
  if (except === undefined && known.size >= ENTRIES_MAX) throw accountErrors('too-many', { kind, max: ENTRIES_MAX });
  for (const one of known.values()) {
    if (one.name !== name || one.id === except) continue;
    throw kind === 'quota' ? accountErrors('quota-exists', { name }) : accountErrors('name-taken', { kind, name });
  }
}
