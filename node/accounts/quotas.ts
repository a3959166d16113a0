/**
 * Galaxy's disk quotas. The quotas of the user's own institution apply on every node. Methods that take no account
 * operate on the quotas of this node's institution.
 * A user's limit is the largest `=` quota assigned to the user or the user's groups (or else the default), adjusted by
 * all `+` and `-` quotas.
 */
import { formatGalaxySize } from '../../protocol/runtime/text/amounts.js';
import { accountErrors } from './errors.js';
import { type DefaultQuotaUserKind, pickDefaultQuota, selectApplicableQuotas } from './institution/quota-choice.js';
import {
  buildUserRemovalChanges,
  getPersonalQuotaName,
  listByDeletedState,
  listUserGroups,
  type RoleGroupOrQuota,
  type RoleGroupQuotaChange,
  type RoleGroupQuotaSnapshot,
  type RoleGroupQuotaStore,
} from './institution/rights.js';
import { appendIdToName } from './institution/rights-entries.js';
import { assertRoleGroupQuotaNameAvailable, type UserRoleAndGroupService } from './roles.js';

export { getPersonalQuotaName, PERSONAL_QUOTA_DESCRIPTION } from './institution/rights.js';

export type Quota = RoleGroupOrQuota<'quota'>;

const UNITS = ['', 'K', 'M', 'G', 'T', 'P', 'E'];

export class Quotas {
  private readonly rights: RoleGroupQuotaStore;

  constructor(
    private readonly deps: {
      ids: { next(): string };
      roles: Pick<UserRoleAndGroupService, 'groupsOf'>;
      rights: RoleGroupQuotaStore;
    },
  ) {
    this.rights = deps.rights;
  }

  start(): Promise<void> {
    return this.rights.start();
  }

  get(id: string): Quota | undefined {
    return this.rights.own().quota.get(id);
  }

  /** Lists the active or the deleted quotas in order of creation. */
  list({ deleted }: { deleted: boolean }): Quota[] {
    return listByDeletedState(this.rights.own().quota, deleted);
  }

  /**
   * Returns the account's quota in bytes, or undefined if unlimited. This node's quotas apply if the user's institution
   * is unknown.
   */
  limitOf(account: string, kind: DefaultQuotaUserKind = 'registered'): number | undefined {
    const own = this.rights.own();
    const rights = this.rights.of(account) ?? own;
    if (rights.quota.size === 0) return undefined;
    const memberships = rights === own ? this.deps.roles.groupsOf(account) : listUserGroups(rights, account);
    const byGroups = memberships.flatMap(({ id }) => rights.quota.find('groups', id));
    const assigned = [...new Set([...rights.quota.find('users', account), ...byGroups])].filter(isActive);
    const active = rights.quota.find('defaultFor', kind).filter(isActive);
    const nodes = { origin: this.rights.nodeOf(account), self: this.rights.self };
    const { quotas, byDefault } = selectApplicableQuotas({ active, given: assigned }, kind, nodes);
    return computeQuotaLimit(quotas, byDefault);
  }

  /**
   * Returns the default quota for users who sign up at this node. An institution can have several defaults, imported
   * from its different nodes.
   */
  defaultFor(kind: DefaultQuotaUserKind): Quota | undefined {
    return pickDefaultQuota(this.rights.own().quota.find('defaultFor', kind).filter(isActive), kind, this.rights.self);
  }

  /** Whether this institution's quotas apply to the account. False for a user covered by another institution's. */
  applyTo(account: string): boolean {
    const own = this.rights.own();
    return (this.rights.of(account) ?? own) === own;
  }

  /**
   * Creates a quota.
   * @throws `accounts/quota-exists`, `accounts/too-many`
   */
  async create(fields: Omit<Quota, 'id' | 'deleted'>): Promise<Quota> {
    const after = { ...fields, id: this.deps.ids.next(), deleted: false };
    await this.rights.update((own) => {
      assertRoleGroupQuotaNameAvailable('quota', own.quota, after.name);
      return [{ kind: 'quota', id: after.id, after }, ...formerDefaults(own, after)];
    });
    return after;
  }

  /**
   * Updates a quota.
   * @throws `accounts/no-quota`, `accounts/quota-exists`
   */
  async change(id: string, change: Partial<Omit<Quota, 'id'>>): Promise<Quota> {
    const before = this.get(id);
    if (before === undefined) throw accountErrors('no-quota', { id });
    // A quota imported from one node's local settings applies to the whole institution once its users, groups or
    // default status are set again.
    const isAssigned = Boolean(change.users ?? change.groups ?? change.defaultFor);
    const after = { ...before, ...change, ...(isAssigned && before.importedFrom ? { importedFrom: null } : {}) };
    await this.rights.update((own) => {
      assertRoleGroupQuotaNameAvailable('quota', own.quota, after.name, id);
      const displaced = after.importedFrom && !before.deleted ? [] : formerDefaults(own, after);
      return [{ kind: 'quota', id, before, after }, ...displaced, ...duplicatesOf(own, id)];
    });
    return after;
  }

  remove(id: string): Promise<void> {
    return this.rights.update((own) => [{ kind: 'quota', id }, ...duplicatesOf(own, id)]);
  }

  /** Removes the user from all quotas and purges the user's personal quota. */
  async removeUser(account: string): Promise<void> {
    const [personal] = this.rights.own().quota.find('name', getPersonalQuotaName(account));
    if (personal !== undefined) await this.remove(personal.id);
    await this.rights.update((own) => buildUserRemovalChanges(own, 'quota', account));
  }
}

function isActive({ deleted }: Quota): boolean {
  return !deleted;
}

/** Returns the changes that unset the previous defaults when `quota` becomes the default for a kind of user. */
function formerDefaults(own: RoleGroupQuotaSnapshot, quota: Quota): RoleGroupQuotaChange[] {
  if (quota.defaultFor === null || quota.deleted) return [];
  return own.quota
    .find('defaultFor', quota.defaultFor)
    .filter(({ id }) => id !== quota.id)
    .map((before) => ({ kind: 'quota', id: before.id, before, after: { ...before, defaultFor: null } }));
}

/**
 * Returns changes that purge duplicates of a personal quota. Two nodes may each have created one for the same user, and
 * the duplicate would otherwise still apply.
 */
function duplicatesOf(own: RoleGroupQuotaSnapshot, id: string): RoleGroupQuotaChange[] {
  const quota = own.quota.get(id);
  if (!quota?.users.some((user) => quota.name === getPersonalQuotaName(user))) return [];
  return [...own.quota.values()]
    .filter((other) => other.name === appendIdToName(quota.name, other.id))
    .map((other) => ({ kind: 'quota', id: other.id }));
}

type Amount = Pick<Quota, 'amount' | 'operation'>;

/** Combines the assigned quotas and the default into a limit in bytes. Returns undefined if unlimited. */
export function computeQuotaLimit(assigned: readonly Amount[], byDefault: Amount | undefined): number | undefined {
  const whole = assigned.filter(({ operation }) => operation === '=');
  const bases = whole.length > 0 ? whole : byDefault ? [byDefault] : [];
  if (bases.length === 0 || bases.some(({ amount }) => amount === null)) return undefined;
  let limit = Math.max(...bases.map(({ amount }) => amount ?? 0));
  for (const { operation, amount } of assigned) {
    if (operation === '+' && amount === null) return undefined;
    if (operation !== '=') limit += operation === '+' ? (amount ?? 0) : -(amount ?? 0);
  }
  return Math.max(0, limit);
}

/** Parses a size such as '99 gb', '0.2T' or '1000' into bytes. Returns null for 'unlimited', undefined if invalid. */
export function parseQuotaAmount(text: string): number | null | undefined {
  const clean = text.trim().toLowerCase();
  if (['unlimited', 'none', 'no limit'].includes(clean)) return null;
  const [, number, unit] = /^(\d{1,15}(?:\.\d{0,15})?|\.\d{1,15})\s*(?:([kmgtpe]?)(?:b|bytes)?)$/.exec(clean) ?? [];
  if (number === undefined) return undefined;
  const bytes = Math.trunc(Number(number) * 1024 ** UNITS.indexOf((unit ?? '').toUpperCase()));
  return Number.isSafeInteger(bytes) ? bytes : undefined;
}

/** Formats an amount for a form, so that `parseQuotaAmount` reads exactly the same number back. */
export function formatQuotaAmount(bytes: number | null): string {
  if (bytes === null) return 'unlimited';
  if (parseQuotaAmount(formatGalaxySize(bytes)) === bytes) return formatGalaxySize(bytes);
  const candidates = UNITS.map(
    (unit, power) => `${Number((bytes / 1024 ** power).toFixed(3))} ${unit ? `${unit}B` : 'bytes'}`,
  );
  return (
    candidates.findLast((text) => Number.parseFloat(text) >= 1 && parseQuotaAmount(text) === bytes) ?? `${bytes} bytes`
  );
}
