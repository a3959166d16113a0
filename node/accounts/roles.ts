/**
 * Roles and groups that administrators of this node make: who belongs to what, for permissions and quotas. They are the
 * node's own, as its administrators are, and stand in no log: docs/decisions/022-roles-are-the-nodes.md. Everybody has a role of her own
 * besides, called as her account, and users make roles by sharing (kinds/role.ts).
 *
 * | namespace | key | value                                                                  |
 * |-----------|-----|------------------------------------------------------------------------|
 * | role      | id  | JSON: Role                                                             |
 * | group     | id  | JSON: Group                                                            |
 */
import { z } from 'zod';
import type { Store } from '../../protocol/runtime/store/store.js';
import { accountErrors } from './errors.js';

const entityId = z.string().regex(/^[0-9a-f]{16}$/);
const members = z.array(entityId);

const roleRow = z.object({
  id: entityId,
  name: z.string(),
  description: z.string(),
  type: z.string(),
  users: members,
  deleted: z.boolean(),
});
const groupRow = z.object({
  id: entityId,
  name: z.string(),
  users: members,
  roles: members,
  deleted: z.boolean(),
});
export type Role = Readonly<z.output<typeof roleRow>>;
export type Group = Readonly<z.output<typeof groupRow>>;

const NS = { role: 'role', group: 'group' } as const;
/** There may be so many of each: they are held in memory. */
const ENTRIES_MAX = 10_000;

export class Roles {
  private readonly roles = new Map<string, Role>();
  private readonly groups = new Map<string, Group>();
  /** Account → its roles; made anew when something changes. */
  private given = new Map<string, ReadonlySet<string>>();

  constructor(private readonly deps: { store: Store; ids: { next(): string } }) {}

  async start(): Promise<void> {
    const { store } = this.deps;
    for await (const [id, value] of store.iterate(NS.role)) this.roles.set(id, read(roleRow, value));
    for await (const [id, value] of store.iterate(NS.group)) this.groups.set(id, read(groupRow, value));
  }

  /** What an account has of this node's roles, itself or by its groups. */
  of(account: string): ReadonlySet<string> {
    const known = this.given.get(account);
    if (known) return known;
    const ids = [...this.roles.values()].filter(({ users }) => users.includes(account)).map(({ id }) => id);
    const byGroups = this.groupsOf(account).flatMap(({ roles }) => roles);
    const found = new Set([...ids, ...byGroups].filter((id) => this.roles.get(id)?.deleted === false));
    if (this.given.size >= ENTRIES_MAX) this.given.clear();
    this.given.set(account, found);
    return found;
  }

  /** As rules for jobs name them. */
  namesOf(account: string): { roles: string[]; groups: string[] } {
    const roles = [...this.of(account)].flatMap((id) => this.roles.get(id)?.name ?? []);
    return { roles, groups: this.groupsOf(account).map(({ name }) => name) };
  }

  groupsOf(account: string): Group[] {
    return [...this.groups.values()].filter(({ deleted, users }) => !deleted && users.includes(account));
  }

  get(id: string): Role | undefined {
    return this.roles.get(id);
  }

  group(id: string): Group | undefined {
    return this.groups.get(id);
  }

  /** In order of creation. */
  list({ deleted }: { deleted: boolean }): Role[] {
    return [...this.roles.values()].filter((role) => role.deleted === deleted).sort(byId);
  }

  listGroups({ deleted }: { deleted: boolean }): Group[] {
    return [...this.groups.values()].filter((group) => group.deleted === deleted).sort(byId);
  }

  /** Errors: `accounts/name-taken`, `accounts/too-many`. */
  async create(wish: Omit<Role, 'id' | 'deleted'>): Promise<Role> {
    refuseTaken('role', this.roles, wish.name);
    return this.putRole({ ...wish, id: this.deps.ids.next(), deleted: false });
  }

  /** `ownRole`: with a role of its name. Both are made or none. */
  async createGroup(wish: Omit<Group, 'id' | 'deleted'>, { ownRole = false } = {}): Promise<Group> {
    const { name } = wish;
    refuseTaken('group', this.groups, name);
    const role = { name, description: `Role for group ${name}`, type: 'admin', users: [] };
    const roles = ownRole ? [...wish.roles, (await this.create(role)).id] : wish.roles;
    return this.putGroup({ ...wish, roles, id: this.deps.ids.next(), deleted: false });
  }

  async change(id: string, change: Partial<Omit<Role, 'id'>>): Promise<Role> {
    const before = this.roles.get(id);
    if (before === undefined) throw accountErrors('no-role', { id });
    if (change.name !== undefined) refuseTaken('role', this.roles, change.name, id);
    return this.putRole({ ...before, ...change });
  }

  async changeGroup(id: string, change: Partial<Omit<Group, 'id'>>): Promise<Group> {
    const before = this.groups.get(id);
    if (before === undefined) throw accountErrors('no-group', { id });
    if (change.name !== undefined) refuseTaken('group', this.groups, change.name, id);
    return this.putGroup({ ...before, ...change });
  }

  /** For good. What asks for the role is open to its owner alone. */
  async remove(id: string): Promise<void> {
    await this.deps.store.commit([{ ns: NS.role, key: id, delete: true }]);
    this.roles.delete(id);
    this.given = new Map();
  }

  async removeUser(account: string): Promise<void> {
    const without = <T extends Role | Group>(one: T) => ({ ...one, users: one.users.filter((id) => id !== account) });
    for (const role of this.roles.values()) if (role.users.includes(account)) await this.putRole(without(role));
    for (const group of this.groups.values()) if (group.users.includes(account)) await this.putGroup(without(group));
  }

  async removeGroup(id: string): Promise<void> {
    await this.deps.store.commit([{ ns: NS.group, key: id, delete: true }]);
    this.groups.delete(id);
    this.given = new Map();
  }

  private async putRole(role: Role): Promise<Role> {
    await this.put(NS.role, role);
    this.roles.set(role.id, role);
    this.given = new Map();
    return role;
  }

  private async putGroup(group: Group): Promise<Group> {
    await this.put(NS.group, group);
    this.groups.set(group.id, group);
    this.given = new Map();
    return group;
  }

  private put(ns: string, value: Role | Group): Promise<void> {
    return this.deps.store.commit([{ ns, key: value.id, value: JSON.stringify(value) }]);
  }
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

function read<S extends z.ZodType>(schema: S, value: Uint8Array): z.output<S> {
  return schema.parse(JSON.parse(Buffer.from(value).toString('utf8')));
}

function byId(a: { id: string }, b: { id: string }): number {
  return a.id < b.id ? -1 : 1;
}
