/**
 * Converts between roles, groups and quotas and the entries and records of an institution's log. No I/O.
 */
import type { DraftLogEntry, JsonObject } from '../../../protocol/account/entry.js';
import {
  type ListIndexByUserRoleOrGroupId,
  USER_ROLE_GROUP_LIST_FIELDS,
} from '../../../protocol/account/kinds/rights.js';
import { IdsByKey } from '../../../protocol/account/record-groups.js';
import type { AccountRecordsByKind, AccountView } from '../../../protocol/account/records.js';
import {
  buildRoleGroupQuotaSnapshot,
  ROLE_GROUP_QUOTA_KINDS,
  ROLE_GROUP_QUOTA_SCHEMAS,
  type RoleGroupOrQuota,
  type RoleGroupQuotaChange,
  type RoleGroupQuotaKind,
  type RoleGroupQuotaSnapshot,
} from './rights.js';
import type { RoleGroupQuotaTable } from './rights-table.js';

export const ROLE_GROUP_QUOTA_RECORD_KINDS = { role: 'institutionRole', group: 'group', quota: 'quota' } as const;
const ENTRY_TYPES = { role: 'institution_role.saved', group: 'group.saved', quota: 'quota.saved' };
export type RoleGroupQuotaRecordKind =
  (typeof ROLE_GROUP_QUOTA_RECORD_KINDS)[keyof typeof ROLE_GROUP_QUOTA_RECORD_KINDS];

type MemberFields = { [F in (typeof USER_ROLE_GROUP_LIST_FIELDS)[number]]?: ListIndexByUserRoleOrGroupId };

/** Maximum number of member changes per log entry, which keeps an entry well below its limit of 64 KiB. */
const MEMBERS_PER_ENTRY = 1000;

export function isRoleGroupQuotaEntry(type: string): boolean {
  return Object.values(ENTRY_TYPES).includes(type);
}

/** Builds the log entries for a change to a role, group or quota. They contain only the changed fields. */
export function buildRoleGroupQuotaEntries(
  view: Pick<AccountView, 'get'>,
  { kind, id, before, after }: RoleGroupQuotaChange,
): DraftLogEntry[] {
  const draft = (fields: JsonObject) => ({ type: ENTRY_TYPES[kind], payload: { ...fields, id } });
  if (after === undefined) return [draft({ purged: true })];
  const old = (before ?? {}) as JsonObject;
  const fields: JsonObject = before === undefined ? { isNew: true } : {};
  const members: DraftLogEntry[] = [];
  for (const [field, value] of Object.entries(after)) {
    if (Array.isArray(value)) {
      const record: MemberFields | undefined = view.get(ROLE_GROUP_QUOTA_RECORD_KINDS[kind], id);
      const stored = record?.[field as keyof MemberFields] ?? {};
      const changes = memberChanges(stored, new Set(old[field] as string[] | undefined), new Set(value));
      while (changes.length > 0)
        members.push(draft({ [field]: Object.fromEntries(changes.splice(0, MEMBERS_PER_ENTRY)) }));
    } else if (value !== undefined && value !== old[field]) {
      fields[field] = value;
    }
  }
  return Object.keys(fields).length > 0 ? [draft(fields), ...members] : members;
}

function memberChanges(stored: ListIndexByUserRoleOrGroupId, before: ReadonlySet<string>, after: ReadonlySet<string>) {
  const next = Object.values(stored).reduce((end, position) => Math.max(end, position + 1), 0);
  const removed = [...before].filter((id) => !after.has(id));
  const added = [...after].filter((id) => !before.has(id));
  return [...removed.map((id) => [id, null] as const), ...added.map((id, index) => [id, next + index] as const)];
}

type StoredRecord = AccountRecordsByKind[RoleGroupQuotaRecordKind];

/** Builds the roles, groups and quotas from a log's records, with names as displayed on the node `self`. */
export function readRoleGroupQuotaRecords(
  list: (kind: RoleGroupQuotaRecordKind) => Iterable<StoredRecord>,
  self: string,
): RoleGroupQuotaSnapshot {
  const reader = new RoleGroupQuotaRecordReader(self);
  for (const kind of ROLE_GROUP_QUOTA_KINDS) {
    for (const record of list(ROLE_GROUP_QUOTA_RECORD_KINDS[kind])) reader.put(kind, record.id, record);
  }
  return reader.tables;
}

/** Keeps tables of roles, groups and quotas in step with a log's records, at a cost that follows the changed record. */
export class RoleGroupQuotaRecordReader {
  readonly tables = buildRoleGroupQuotaSnapshot(() => []);
  /** The stored names, and the ids that have each. Ids and names are prefixed with the kind. */
  private readonly names = new Map<string, string>();
  private readonly namesakes = new IdsByKey();

  constructor(private readonly self: string) {}

  put(kind: RoleGroupQuotaKind, id: string, record: StoredRecord | undefined): void {
    const table = this.tables[kind] as RoleGroupQuotaTable<RoleGroupOrQuota>;
    const after =
      record && !record.purged
        ? ROLE_GROUP_QUOTA_SCHEMAS[kind].parse({ ...record, ...memberLists(record) })
        : undefined;
    const formerName = this.names.get(kind + id);
    if (formerName !== undefined) this.namesakes.delete(kind + formerName, id);
    if (after === undefined) {
      table.delete(id);
      this.names.delete(kind + id);
    } else {
      table.set(id, after);
      this.names.set(kind + id, after.name);
      this.namesakes.add(kind + after.name, id);
    }
    for (const name of new Set([formerName, after?.name])) {
      if (name !== undefined) this.distinguish(table, name, this.namesakes.get(kind + name));
    }
  }

  /**
   * Disambiguates records that two nodes gave the same name; merging them, or matching both in a job rule, would widen
   * rights. The record imported from this node, or else the oldest, retains the name. The others get an id suffix.
   */
  private distinguish(table: RoleGroupQuotaTable<RoleGroupOrQuota>, name: string, ids: Iterable<string>): void {
    const isOwn = ({ importedFrom }: RoleGroupOrQuota) => Number(importedFrom === this.self);
    const records = Array.from(ids, (id) => table.get(id) as RoleGroupOrQuota);
    records.sort((a, b) => isOwn(b) - isOwn(a) || (a.id < b.id ? -1 : 1));
    for (const [rank, one] of records.entries()) {
      const shown = rank === 0 ? name : appendIdToName(name, one.id);
      if (one.name !== shown) table.set(one.id, { ...one, name: shown });
    }
  }
}

function memberLists(record: MemberFields) {
  const inOrder = (members: ListIndexByUserRoleOrGroupId) =>
    Object.keys(members).sort((a, b) => (members[a] ?? 0) - (members[b] ?? 0) || (a < b ? -1 : 1));
  return Object.fromEntries(USER_ROLE_GROUP_LIST_FIELDS.map((field) => [field, inOrder(record[field] ?? {})]));
}

export function appendIdToName(name: string, id: string): string {
  return `${name} (${id})`;
}
