/** The roles, groups and quotas of one institution, and the interface of the store that keeps them. */
import { z } from 'zod';
import { entityId } from '../../../protocol/account/kind.js';
import { quotaFieldsSchema } from '../../../protocol/account/kinds/rights.js';
import { RoleGroupQuotaTable } from './rights-table.js';

const members = z.array(entityId);
const common = z.object({
  id: entityId,
  name: z.string(),
  users: members,
  deleted: z.boolean(),
  /**
   * PeerId of the node that stored this role, group or quota only locally, before that node was upgraded or joined the
   * network.
   */
  importedFrom: z.string().nullish(),
});

export const ROLE_GROUP_QUOTA_SCHEMAS = {
  role: common.extend({ description: z.string(), type: z.string() }),
  group: common.extend({ roles: members }),
  quota: common.extend({ ...quotaFieldsSchema.shape, groups: members }),
};

export const ROLE_GROUP_QUOTA_KINDS = ['role', 'group', 'quota'] as const;
export type RoleGroupQuotaKind = (typeof ROLE_GROUP_QUOTA_KINDS)[number];
export type RoleGroupOrQuota<K extends RoleGroupQuotaKind = RoleGroupQuotaKind> = Readonly<
  z.output<(typeof ROLE_GROUP_QUOTA_SCHEMAS)[K]>
>;

/**
 * An institution's roles, groups and quotas, by id. A change yields a new object, which may share its tables with the
 * former one, so do not keep a snapshot across an `await`.
 */
export type RoleGroupQuotaSnapshot = {
  readonly [K in RoleGroupQuotaKind]: ReadonlyMap<string, RoleGroupOrQuota<K>> &
    Pick<RoleGroupQuotaTable<RoleGroupOrQuota<K>>, 'find'>;
};
export type RoleGroupQuotaTables = { readonly [K in RoleGroupQuotaKind]: RoleGroupQuotaTable<RoleGroupOrQuota<K>> };

/** A change to a role, group or quota. Omit `before` to create the record, or `after` to purge it. */
export interface RoleGroupQuotaChange {
  kind: RoleGroupQuotaKind;
  id: string;
  before?: RoleGroupOrQuota | undefined;
  after?: RoleGroupOrQuota | undefined;
}

export interface RoleGroupQuotaStore {
  /** This node's PeerId. A store without imported records needs none. */
  readonly self?: string;
  start(): Promise<void>;
  /** Returns the roles, groups and quotas of this node's institution. */
  own(): RoleGroupQuotaSnapshot;
  /** Returns the roles, groups and quotas of an account's institution, or undefined if unknown on this node. */
  of(account: string): RoleGroupQuotaSnapshot | undefined;
  /**
   * Returns the roles, groups and quotas of the one institution that may define `role` in permissions on the data of
   * `owner`.
   */
  defining(role: string, owner: string): RoleGroupQuotaSnapshot | undefined;
  /** PeerId of the node at which a user signed up. */
  nodeOf(account: string): string | undefined;
  /** Saves the changes atomically. `decide` sees all earlier changes at this node. */
  update(decide: (own: RoleGroupQuotaSnapshot) => RoleGroupQuotaChange[]): Promise<void>;
}

export function buildRoleGroupQuotaSnapshot(
  recordsOf: (kind: RoleGroupQuotaKind) => Iterable<RoleGroupOrQuota>,
): RoleGroupQuotaTables {
  const byId = (kind: RoleGroupQuotaKind) => {
    const table = new RoleGroupQuotaTable<RoleGroupOrQuota>();
    for (const one of recordsOf(kind)) table.set(one.id, one);
    return table;
  };
  return { role: byId('role'), group: byId('group'), quota: byId('quota') } as RoleGroupQuotaTables;
}

export function listUserGroups(rights: RoleGroupQuotaSnapshot, account: string): RoleGroupOrQuota<'group'>[] {
  return rights.group.find('users', account).filter(({ deleted }) => !deleted);
}

/** Returns the active or the deleted records in order of creation. */
export function listByDeletedState<T extends RoleGroupOrQuota>(records: ReadonlyMap<string, T>, deleted: boolean): T[] {
  return [...records.values()].filter((one) => one.deleted === deleted).sort((a, b) => (a.id < b.id ? -1 : 1));
}

export function buildUserRemovalChanges(
  rights: RoleGroupQuotaSnapshot,
  kind: RoleGroupQuotaKind,
  account: string,
): RoleGroupQuotaChange[] {
  return rights[kind].find('users', account).map((before) => {
    const users = before.users.filter((user) => user !== account);
    return { kind, id: before.id, before, after: { ...before, users } };
  });
}

/** The name of the quota that `galaxy-node user quota` sets. */
export function getPersonalQuotaName(account: string): string {
  return `User ${account}`;
}

/** Description of a personal quota. It names no user, because erasure cannot remove text from the institution's log. */
export const PERSONAL_QUOTA_DESCRIPTION = 'For one user';
