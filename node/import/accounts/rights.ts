/**
 * Imports roles, groups and quotas into the institution's rights. Members who are not users of the old server were added
 * on this node, and stay.
 * Namespace `import.rights`: server → JSON list of the ids that were ever imported, to find rows that have disappeared.
 */
import type { GalaxyTableWithIds } from '../../../protocol/account/imported-ids.js';
import { type KeyValueStore, parseStoredJson } from '../../../protocol/runtime/store/store.js';
import type { Accounts } from '../../accounts/accounts.js';
import {
  ROLE_GROUP_QUOTA_KINDS,
  type RoleGroupOrQuota,
  type RoleGroupQuotaChange,
  type RoleGroupQuotaKind,
  type RoleGroupQuotaSnapshot,
} from '../../accounts/institution/rights.js';
import { appendIdToName } from '../../accounts/institution/rights-entries.js';
import type { GalaxyImportContext, ImportFinding } from '../context.js';
import { groupRows, listNumbers, splitIntoPages } from '../records/row-values.js';
import type { GalaxyRow } from '../source/database.js';
import { isSettingOn } from './password-sign-in.js';
import { listImportedAccounts, readGalaxyRoles } from './roles.js';
import { createFinding } from './rules.js';
import type { ImportedUserPlan } from './user-plan.js';

export interface RightsImportDeps {
  store: Pick<KeyValueStore, 'get' | 'commit'>;
  accounts: Pick<Accounts, 'rights' | 'homed'>;
  isInNetwork: boolean;
}

type Context = Pick<GalaxyImportContext, 'server' | 'settings' | 'database' | 'idOf' | 'accountOf' | 'signal'>;
type Report = (finding: ImportFinding) => void;
type Quota = RoleGroupOrQuota<'quota'>;
type Wanted<K extends RoleGroupQuotaKind = RoleGroupQuotaKind> = { kind: K; row: number; record: RoleGroupOrQuota<K> };

const NS = 'import.rights';
const TABLES = { role: 'role', group: 'galaxy_group', quota: 'quota' } satisfies Record<string, GalaxyTableWithIds>;
const RECORDS_PER_KIND_MAX = 10_000;
const TEXT_CHARS_MAX = 3000;
const ROLES_PER_PAGE = 1000;
const CHANGES_PER_APPEND = 50;

/** Returns how many of each kind the old server has. A dry run only reports. */
export async function importRights(
  deps: RightsImportDeps,
  context: Context,
  plan: ImportedUserPlan,
  { report, isDryRun }: { report: Report; isDryRun: boolean },
): Promise<Record<RoleGroupQuotaKind, number>> {
  const { store, accounts } = deps;
  const { read, wanted } = await planRights(deps, context, plan, report);
  const imported = new Set([...plan.users.values(), ...plan.closed].map(({ account }) => account));
  if (deps.isInNetwork && wanted.length > 0) report(createFinding('rights-replicated', 'role', 0));

  const earlier = parseStoredJson<string[]>(await store.get(NS, context.server)) ?? [];
  const ids = new Set([...earlier, ...wanted.map(({ record }) => record.id)]);
  const changes = listChanges(accounts.rights.own(), wanted, new Set([...ids, ...imported]), report);
  if (!isDryRun) {
    await store.commit([{ ns: NS, key: context.server, value: JSON.stringify([...ids]) }]);
    for (const page of splitIntoPages(changes, CHANGES_PER_APPEND)) {
      context.signal.throwIfAborted();
      await accounts.rights.update(() => page);
    }
  }
  return { role: read.roles.length, group: read.groups.length, quota: read.quotas.length };
}

/** Returns the old server's roles, groups and quotas as they are there, and as they should be here. */
export async function planRights(deps: RightsImportDeps, context: Context, plan: ImportedUserPlan, report: Report) {
  const read = await context.database.snapshot(() => readRights(context, report));
  const newcomers = [...plan.users.values()].flatMap(({ account, isMerged }) => (isMerged ? [] : [account]));
  const isShared = deps.isInNetwork || (await hasOtherUsers(deps, plan));
  const quotas = placeDefaultQuotas(deps.accounts.rights.own(), read, { newcomers, isShared }, report);
  const wanted = [...read.roles, ...read.groups, ...quotas, ...buildLibraryQuota(context, plan)];
  return { read, wanted };
}

async function readRights(context: Context, report: Report) {
  const { database, idOf } = context;
  const members = async (table: string, owner: string, member: string) => {
    const groups = groupRows(await database.select(table, {}, ['id', owner, member]), owner);
    return (row: GalaxyRow) => listNumbers(groups(row.id), member);
  };
  const common = (kind: RoleGroupQuotaKind, row: GalaxyRow, users: readonly number[]) => {
    if (row.deleted === true && kind !== 'quota') report(createFinding('rights-deleted', TABLES[kind], row.id));
    const name = String(row.name || `Imported ${kind} ${row.id}`).slice(0, TEXT_CHARS_MAX);
    const id = idOf(TABLES[kind], row.id);
    return { id, name, users: listImportedAccounts(context, users), deleted: row.deleted === true };
  };
  const describe = (table: string, { id, description }: GalaxyRow) => {
    if (String(description).length > TEXT_CHARS_MAX) report(createFinding('rights-clipped', table, id));
    return String(description ?? '').slice(0, TEXT_CHARS_MAX);
  };

  const roles: Wanted<'role'>[] = [];
  for await (const page of database.scan('role', {}, ROLES_PER_PAGE)) {
    for (const { row, users, form } of await readGalaxyRoles(database, page)) {
      if (form !== 'institution') continue;
      const isPersonal = row.type === 'private' || row.type === 'sharing';
      if (isPersonal) report(createFinding('rights-converted', 'role', row.id));
      // Such a role is named after addresses, which erasure cannot remove from the institution's log.
      const texts = isPersonal
        ? { name: `Imported ${row.type} role ${row.id}`, description: '', type: 'admin' }
        : { description: describe('role', row), type: String(row.type ?? 'admin') };
      roles.push({ kind: 'role', row: row.id, record: { ...common('role', row, users), ...texts } });
    }
  }

  const groupUsers = await members('user_group_association', 'group_id', 'user_id');
  const groupRoles = await members('group_role_association', 'group_id', 'role_id');
  const groups = (await database.select('galaxy_group', {})).map((row): Wanted<'group'> => {
    const record = { ...common('group', row, groupUsers(row)), roles: groupRoles(row).map((id) => idOf('role', id)) };
    return { kind: 'group', row: row.id, record };
  });

  const quotaUsers = await members('user_quota_association', 'quota_id', 'user_id');
  const quotaGroups = await members('group_quota_association', 'quota_id', 'group_id');
  const defaults = groupRows(await database.select('default_quota_association', {}), 'quota_id');
  const isEnforced = isSettingOn(context.settings, 'enable_quotas');
  const quotas = (await database.select('quota', {})).flatMap((row): Wanted<'quota'>[] => {
    const operation = (['=', '+', '-'] as const).find((one) => one === row.operation);
    const bytes = Math.min(Number(row.bytes ?? Number.NaN), Number.MAX_SAFE_INTEGER);
    const isUnlimited = bytes === -1 && operation === '=';
    if (
      row.quota_source_label ||
      operation === undefined ||
      !(isUnlimited || (Number.isInteger(bytes) && bytes >= 0))
    ) {
      report(createFinding('quota-unusable', 'quota', row.id));
      return [];
    }
    if (!isEnforced) report(createFinding('quota-disabled', 'quota', row.id));
    const deleted = row.deleted === true || !isEnforced;
    const kinds = deleted ? [] : defaults(row.id).map(({ type }) => type);
    const record: Quota = {
      ...{ ...common('quota', row, quotaUsers(row)), deleted, description: describe('quota', row), operation },
      amount: isUnlimited ? null : bytes,
      defaultFor: (['registered', 'unregistered'] as const).find((kind) => kinds.includes(kind)) ?? null,
      groups: quotaGroups(row).map((id) => idOf('galaxy_group', id)),
    };
    return [{ kind: 'quota', row: row.id, record }];
  });
  return { roles, groups, quotas };
}

async function hasOtherUsers({ accounts }: RightsImportDeps, plan: ImportedUserPlan): Promise<boolean> {
  const created = [...plan.users.values(), ...plan.closed].filter(({ isMerged }) => !isMerged);
  const own = new Set([plan.libraryAccount, ...created.map(({ account }) => account)]);
  for await (const { record } of accounts.homed.users()) if (!own.has(record.id)) return true;
  return false;
}

/**
 * Keeps a default quota the default only if that changes nobody else's limit. Otherwise it is assigned to the imported
 * users to whom it applied, which are those without another quota that sets their limit.
 */
function placeDefaultQuotas(
  own: RoleGroupQuotaSnapshot,
  { groups, quotas }: { groups: Wanted<'group'>[]; quotas: Wanted<'quota'>[] },
  { newcomers, isShared }: { newcomers: readonly string[]; isShared: boolean },
  report: Report,
): Wanted<'quota'>[] {
  const ids = new Set(quotas.map(({ record }) => record.id));
  const hasOtherDefault = (kind: string) =>
    own.quota.find('defaultFor', kind).some((one) => !one.deleted && !ids.has(one.id));
  if (hasOtherDefault('registered') && !quotas.some(({ record }) => record.defaultFor === 'registered'))
    report(createFinding('quota-node-default', 'quota', 0));
  const usersOf = new Map(groups.map(({ record }) => [record.id, record.deleted ? [] : record.users]));
  const limited = new Set(
    quotas.flatMap(({ record: { deleted, operation, users, groups: assigned } }) =>
      deleted || operation !== '=' ? [] : users.concat(assigned.flatMap((id) => usersOf.get(id) ?? [])),
    ),
  );
  return quotas.map((quota) => {
    const { id, defaultFor: kind, users } = quota.record;
    if (kind === null || own.quota.get(id)?.defaultFor === kind || !(isShared || hasOtherDefault(kind))) return quota;
    report(createFinding('quota-default', 'quota', quota.row));
    const added = kind === 'registered' ? newcomers.filter((account) => !limited.has(account)) : [];
    return { ...quota, record: { ...quota.record, defaultFor: null, users: users.concat(added) } };
  });
}

/** Library data counts against the account that holds it, whereas Galaxy counts it against nobody. */
function buildLibraryQuota({ idOf }: Context, { libraryAccount }: ImportedUserPlan): Wanted<'quota'>[] {
  if (libraryAccount === undefined) return [];
  const record: Quota = {
    ...{ id: idOf('quota', 0), name: 'Imported libraries', description: 'For the account that holds the libraries' },
    ...{ amount: null, operation: '=', defaultFor: null, deleted: false, users: [libraryAccount], groups: [] },
  };
  return [{ kind: 'quota', row: 0, record }];
}

/** `imported` has the ids of all accounts, roles, groups and quotas that came from the server. */
function listChanges(
  own: RoleGroupQuotaSnapshot,
  wanted: readonly Wanted[],
  imported: ReadonlySet<string>,
  report: Report,
): RoleGroupQuotaChange[] {
  const changes: RoleGroupQuotaChange[] = [];
  for (const kind of ROLE_GROUP_QUOTA_KINDS) {
    const table = own[kind];
    const vanished = new Set([...table.keys()].filter((id) => imported.has(id)));
    const names = new Set<string>();
    let count = table.size;
    for (const { row, record } of wanted.filter((one) => one.kind === kind)) {
      const { id } = record;
      const before = table.get(id);
      vanished.delete(id);
      if (before === undefined && ++count > RECORDS_PER_KIND_MAX) {
        report(createFinding('rights-too-many', TABLES[kind], row));
        continue;
      }
      // Job rules match names, so an existing record must keep its own.
      const isTaken = names.has(record.name) || table.find('name', record.name).some((one) => one.id !== id);
      names.add(record.name);
      if (isTaken) report(createFinding('rights-renamed', TABLES[kind], row, record.name));
      const name = isTaken ? appendIdToName(record.name, id) : record.name;
      const after = withOwnMembers({ ...record, name }, before, imported);
      if (before === undefined || !isSameRecord(before, after)) changes.push({ kind, id, before, after });
    }
    for (const id of vanished) {
      const before = table.get(id) as RoleGroupOrQuota;
      if (!before.deleted) changes.push({ kind, id, before, after: { ...before, deleted: true } });
    }
  }
  return changes;
}

function withOwnMembers(
  record: RoleGroupOrQuota,
  before: RoleGroupOrQuota | undefined,
  imported: ReadonlySet<string>,
): RoleGroupOrQuota {
  const lists = Object.entries(before ?? {}).flatMap(([field, members]) => {
    if (!Array.isArray(members)) return [];
    const stated = (record as Record<string, unknown>)[field] as string[];
    return [[field, [...new Set([...stated, ...members.filter((id) => !imported.has(id))])]]];
  });
  return { ...record, ...Object.fromEntries(lists) };
}

function isSameRecord(before: RoleGroupOrQuota, after: RoleGroupOrQuota): boolean {
  const text = (value: unknown) => JSON.stringify(Array.isArray(value) ? value.toSorted() : value);
  return Object.entries(after).every(
    ([field, value]) => text(value) === text((before as Record<string, unknown>)[field]),
  );
}
