/**
 * How much the accounts at home here may keep: Galaxy's quotas, made by this node's administrators. Like its roles they
 * are the node's own: an account that moves is under the quotas of its next home.
 *
 * What applies to an account is the largest amount that is given to it or its groups with `=`, or else the default; and
 * to that come all of `+` and `-`. Namespace `quota`: id → JSON.
 */
import { z } from 'zod';
import type { Store } from '../../protocol/runtime/store/store.js';
import { accountErrors } from './errors.js';
import { type Roles, refuseTaken } from './roles.js';

const entityId = z.string().regex(/^[0-9a-f]{16}$/);
const quotaRow = z.object({
  id: entityId,
  name: z.string(),
  description: z.string(),
  /** Bytes; null: unlimited. */
  amount: z.number().int().nonnegative().nullable(),
  operation: z.enum(['=', '+', '-']),
  defaultFor: z.enum(['registered', 'unregistered']).nullable(),
  users: z.array(entityId),
  groups: z.array(entityId),
  deleted: z.boolean(),
});
export type Quota = Readonly<z.output<typeof quotaRow>>;

const NS = 'quota';
const UNITS = ['', 'K', 'M', 'G', 'T', 'P', 'E'];

export class Quotas {
  private readonly quotas = new Map<string, Quota>();

  constructor(private readonly deps: { store: Store; ids: { next(): string }; roles: Pick<Roles, 'groupsOf'> }) {}

  async start(): Promise<void> {
    for await (const [id, value] of this.deps.store.iterate(NS)) {
      this.quotas.set(id, quotaRow.parse(JSON.parse(Buffer.from(value).toString('utf8'))));
    }
  }

  get(id: string): Quota | undefined {
    return this.quotas.get(id);
  }

  /** In order of creation. */
  list({ deleted }: { deleted: boolean }): Quota[] {
    return [...this.quotas.values()].filter((one) => one.deleted === deleted).sort((a, b) => (a.id < b.id ? -1 : 1));
  }

  /** Bytes that an account may have; undefined: as many as there are. */
  limitOf(account: string, kind: 'registered' | 'unregistered' = 'registered'): number | undefined {
    if (this.quotas.size === 0) return undefined;
    const groups = new Set(this.deps.roles.groupsOf(account).map(({ id }) => id));
    const active = this.list({ deleted: false });
    const given = active.filter(({ users, groups: of }) => users.includes(account) || of.some((id) => groups.has(id)));
    return limitOf(
      given,
      active.find(({ defaultFor }) => defaultFor === kind),
    );
  }

  /** Errors: `accounts/quota-exists`, `accounts/too-many`. */
  async create(wish: Omit<Quota, 'id' | 'deleted'>): Promise<Quota> {
    refuseTaken('quota', this.quotas, wish.name);
    return this.put({ ...wish, id: this.deps.ids.next(), deleted: false });
  }

  /** Errors: `accounts/no-quota`, `accounts/quota-exists`. */
  async change(id: string, change: Partial<Omit<Quota, 'id'>>): Promise<Quota> {
    const before = this.quotas.get(id);
    if (before === undefined) throw accountErrors('no-quota', { id });
    if (change.name !== undefined) refuseTaken('quota', this.quotas, change.name, id);
    return this.put({ ...before, ...change });
  }

  async remove(id: string): Promise<void> {
    await this.deps.store.commit([{ ns: NS, key: id, delete: true }]);
    this.quotas.delete(id);
  }

  /** The user's own quota goes entirely, because its description holds her address. */
  async removeUser(account: string): Promise<void> {
    for (const { id, name, users } of this.quotas.values()) {
      if (name === ownQuotaName(account)) await this.remove(id);
      else if (users.includes(account)) await this.change(id, { users: users.filter((user) => user !== account) });
    }
  }

  private async put(quota: Quota): Promise<Quota> {
    // There is one default: it passes from one quota to another.
    const others = quota.defaultFor === null || quota.deleted ? [] : [...this.quotas.values()];
    const changed = [
      quota,
      ...others
        .filter(({ id, defaultFor }) => id !== quota.id && defaultFor === quota.defaultFor)
        .map((other) => ({ ...other, defaultFor: null })),
    ];
    await this.deps.store.commit(changed.map((one) => ({ ns: NS, key: one.id, value: JSON.stringify(one) })));
    for (const one of changed) this.quotas.set(one.id, one);
    return quota;
  }
}

/** The name of the quota that `galaxy-node user quota` sets. */
export function ownQuotaName(account: string): string {
  return `User ${account}`;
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
