/** The roles, groups and quotas of one institution, and the interface of the store that keeps them. */
import { z } from 'zod';
import { entityId } from '../../../protocol/account/kind.js';
import { quotaTerms } from '../../../protocol/account/kinds/rights.js';

const members = z.array(entityId);
const common = z.object({
  id: entityId,
  name: z.string(),
  users: members,
  deleted: z.boolean(),
  /** PeerId of the node that had the record to itself, before it was upgraded or joined. */
  importedFrom: z.string().nullish(),
});

export const RIGHTS_SCHEMAS = {
  role: common.extend({ description: z.string(), type: z.string() }),
  group: common.extend({ roles: members }),
  quota: common.extend({ ...quotaTerms.shape, groups: members }),
};

export const RIGHTS_KINDS = ['role', 'group', 'quota'] as const;
export type RightsKind = (typeof RIGHTS_KINDS)[number];
export type Right<K extends RightsKind = RightsKind> = Readonly<z.output<(typeof RIGHTS_SCHEMAS)[K]>>;

/** A snapshot: each change produces a new object. */
export type Rights = { readonly [K in RightsKind]: ReadonlyMap<string, Right<K>> };

/** Without `before` the record is created, and without `after` it is purged. */
export interface RightsChange {
  kind: RightsKind;
  id: string;
  before?: Right | undefined;
  after?: Right | undefined;
}

export interface RightsStore {
  /** This node's PeerId. A store without imported records needs none. */
  readonly self?: string;
  start(): Promise<void>;
  /** The rights of this node's institution. */
  own(): Rights;
  /** The rights of the institution of a user, or of the owner of some data. Undefined if they are not known here. */
  of(account: string): Rights | undefined;
  /** The only rights that may define a role which `owner`'s data asks for. */
  defining(role: string, owner: string): Rights | undefined;
  /** PeerId of the node at which a user signed up. */
  nodeOf(account: string): string | undefined;
  /** Saves the changes atomically. `decide` sees all earlier changes at this node. */
  update(decide: (own: Rights) => RightsChange[]): Promise<void>;
}

export function rightsFrom(recordsOf: (kind: RightsKind) => Iterable<Right>): Rights {
  const byId = <K extends RightsKind>(kind: K) => new Map([...recordsOf(kind)].map((one) => [one.id, one as Right<K>]));
  return { role: byId('role'), group: byId('group'), quota: byId('quota') };
}

export function groupsIn(rights: Rights, account: string): Right<'group'>[] {
  return [...rights.group.values()].filter(({ deleted, users }) => !deleted && users.includes(account));
}

/** In order of creation. */
export function listed<T extends Right>(records: ReadonlyMap<string, T>, deleted: boolean): T[] {
  return [...records.values()].filter((one) => one.deleted === deleted).sort((a, b) => (a.id < b.id ? -1 : 1));
}

export function withoutUser(rights: Rights, kind: RightsKind, account: string): RightsChange[] {
  return [...rights[kind].values()]
    .filter(({ users }) => users.includes(account))
    .map((before) => {
      const users = before.users.filter((user) => user !== account);
      return { kind, id: before.id, before, after: { ...before, users } };
    });
}

/** The name of the quota that `galaxy-node user quota` sets. */
export function ownQuotaName(account: string): string {
  return `User ${account}`;
}

/** The description names nobody, because an erasure cannot remove an address from the institution's log. */
export const OWN_QUOTA_DESCRIPTION = 'For one user';
