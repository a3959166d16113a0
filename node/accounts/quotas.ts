/**
 * Galaxy's quotas: how much a user may keep. The quotas of her own institution apply, wherever she is hosted. Methods without an
 * account work on the quotas of this node's institution.
 *
 * Her limit is the largest amount that is given to her or her groups with `=`, or else the default, plus all of `+` and `-`.
 */
import type { Store } from '../../protocol/runtime/store/store.js';
import { accountErrors } from './errors.js';
import { applicableQuotas, defaultQuota, type UserKind } from './institution/quota-choice.js';
import {
  groupsIn,
  listed,
  ownQuotaName,
  type Right,
  type Rights,
  type RightsChange,
  type RightsStore,
  withoutUser,
} from './institution/rights.js';
import { distinctName } from './institution/rights-entries.js';
import { RowRights } from './institution/row-rights.js';
import { type Roles, refuseTaken } from './roles.js';

export { OWN_QUOTA_DESCRIPTION, ownQuotaName } from './institution/rights.js';

export type Quota = Right<'quota'>;

const UNITS = ['', 'K', 'M', 'G', 'T', 'P', 'E'];

export class Quotas {
  private readonly rights: RightsStore;

  constructor(
    private readonly deps: {
      store: Store;
      ids: { next(): string };
      roles: Pick<Roles, 'groupsOf'>;
      rights?: RightsStore;
    },
  ) {
    this.rights = deps.rights ?? new RowRights(deps.store);
  }

  start(): Promise<void> {
    return this.rights.start();
  }

  get(id: string): Quota | undefined {
    return this.rights.own().quota.get(id);
  }

  /** In order of creation. */
  list({ deleted }: { deleted: boolean }): Quota[] {
    return listed(this.rights.own().quota, deleted);
  }

  /** Bytes that an account may have; undefined: as many as there are. If her institution is unknown, this node's quotas apply. */
  limitOf(account: string, kind: UserKind = 'registered'): number | undefined {
    const own = this.rights.own();
    const rights = this.rights.of(account) ?? own;
    if (rights.quota.size === 0) return undefined;
    const memberships = rights === own ? this.deps.roles.groupsOf(account) : groupsIn(rights, account);
    const groups = new Set(memberships.map(({ id }) => id));
    const active = listed(rights.quota, false);
    const given = active.filter(({ users, groups: of }) => users.includes(account) || of.some((id) => groups.has(id)));
    const nodes = { origin: this.rights.nodeOf(account), self: this.rights.self };
    const { quotas, byDefault } = applicableQuotas({ active, given }, kind, nodes);
    return limitOf(quotas, byDefault);
  }

  /** The default of the users who sign up at this node. Imports from siblings can leave an institution with several. */
  defaultFor(kind: UserKind): Quota | undefined {
    return defaultQuota(this.list({ deleted: false }), kind, this.rights.self);
  }

  /** False for a hosted user who has her own institution's quotas. */
  applyTo(account: string): boolean {
    const own = this.rights.own();
    return (this.rights.of(account) ?? own) === own;
  }

  /** Errors: `accounts/quota-exists`, `accounts/too-many`. */
  async create(fields: Omit<Quota, 'id' | 'deleted'>): Promise<Quota> {
    const after = { ...fields, id: this.deps.ids.next(), deleted: false };
    await this.rights.update((own) => {
      refuseTaken('quota', own.quota, after.name);
      return [{ kind: 'quota', id: after.id, after }, ...formerDefaults(own, after)];
    });
    return after;
  }

  /** Errors: `accounts/no-quota`, `accounts/quota-exists`. */
  async change(id: string, change: Partial<Omit<Quota, 'id'>>): Promise<Quota> {
    const before = this.get(id);
    if (before === undefined) throw accountErrors('no-quota', { id });
    // An administrator who says whom an imported quota is for says so for the whole institution.
    const isAssigned = Boolean(change.users ?? change.groups ?? change.defaultFor);
    const after = { ...before, ...change, ...(isAssigned && before.importedFrom ? { importedFrom: null } : {}) };
    await this.rights.update((own) => {
      refuseTaken('quota', own.quota, after.name, id);
      const displaced = after.importedFrom && !before.deleted ? [] : formerDefaults(own, after);
      return [{ kind: 'quota', id, before, after }, ...displaced, ...duplicatesOf(own, id)];
    });
    return after;
  }

  remove(id: string): Promise<void> {
    return this.rights.update((own) => [{ kind: 'quota', id }, ...duplicatesOf(own, id)]);
  }

  /** Removes the user from all quotas, and purges her own. */
  async removeUser(account: string): Promise<void> {
    const hers = [...this.rights.own().quota.values()].find(({ name }) => name === ownQuotaName(account));
    if (hers !== undefined) await this.remove(hers.id);
    await this.rights.update((own) => withoutUser(own, 'quota', account));
  }
}

/** A new default replaces the other defaults of its kind. */
function formerDefaults(own: Rights, quota: Quota): RightsChange[] {
  if (quota.defaultFor === null || quota.deleted) return [];
  return [...own.quota.values()]
    .filter(({ id, defaultFor }) => id !== quota.id && defaultFor === quota.defaultFor)
    .map((before) => ({ kind: 'quota', id: before.id, before, after: { ...before, defaultFor: null } }));
}

/** Two nodes may each have set a user's own quota. Changing or removing it purges the other, which would still apply. */
function duplicatesOf(own: Rights, id: string): RightsChange[] {
  const quota = own.quota.get(id);
  if (!quota?.users.some((user) => quota.name === ownQuotaName(user))) return [];
  return [...own.quota.values()]
    .filter((other) => other.name === distinctName(quota.name, other.id))
    .map((other) => ({ kind: 'quota', id: other.id }));
}

type Amount = Pick<Quota, 'amount' | 'operation'>;

/** Pure. Undefined: unlimited. */
export function limitOf(given: readonly Amount[], byDefault: Amount | undefined): number | undefined {
  const whole = given.filter(({ operation }) => operation === '=');
  const bases = whole.length > 0 ? whole : byDefault ? [byDefault] : [];
  if (bases.length === 0 || bases.some(({ amount }) => amount === null)) return undefined;
  let limit = Math.max(...bases.map(({ amount }) => amount ?? 0));
  for (const { operation, amount } of given) {
    if (operation === '+' && amount === null) return undefined;
    if (operation !== '=') limit += operation === '+' ? (amount ?? 0) : -(amount ?? 0);
  }
  return Math.max(0, limit);
}

/** '99 gb', '0.2T', '10000MB', 'unlimited' (null), or bytes; undefined when it is none of these. */
export function parseAmount(text: string): number | null | undefined {
  const clean = text.trim().toLowerCase();
  if (['unlimited', 'none', 'no limit'].includes(clean)) return null;
  const [, number, unit] = /^(\d{1,15}(?:\.\d{0,15})?|\.\d{1,15})\s*(?:([kmgtpe]?)(?:b|bytes)?)$/.exec(clean) ?? [];
  if (number === undefined) return undefined;
  const bytes = Math.trunc(Number(number) * 1024 ** UNITS.indexOf((unit ?? '').toUpperCase()));
  return Number.isSafeInteger(bytes) ? bytes : undefined;
}
