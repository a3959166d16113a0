/**
 * Converts between roles, groups and quotas and the entries and records of an institution's log. All functions are
 * pure.
 */
import type { DraftLogEntry, JsonObject } from '../../../protocol/account/entry.js';
import {
  type ListIndexByUserRoleOrGroupId,
  USER_ROLE_GROUP_LIST_FIELDS,
} from '../../../protocol/account/kinds/rights.js';
import type { AccountRecordsByKind, AccountView } from '../../../protocol/account/records.js';
import {
  buildRoleGroupQuotaSnapshot,
  ROLE_GROUP_QUOTA_SCHEMAS,
  type RoleGroupOrQuota,
  type RoleGroupQuotaChange,
  type RoleGroupQuotaSnapshot,
} from './rights.js';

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

/** Builds the roles, groups and quotas from a log's records, with names as displayed on the node `self`. */
export function readRoleGroupQuotaRecords(
  list: (kind: RoleGroupQuotaRecordKind) => Iterable<AccountRecordsByKind[RoleGroupQuotaRecordKind]>,
  self: string,
): RoleGroupQuotaSnapshot {
  return buildRoleGroupQuotaSnapshot((kind) => {
    const records = [...list(ROLE_GROUP_QUOTA_RECORD_KINDS[kind])].filter(({ purged }) => !purged);
    return withDistinctNames(
      records.map((record) => ROLE_GROUP_QUOTA_SCHEMAS[kind].parse({ ...record, ...memberLists(record) })),
      self,
    );
  });
}

function memberLists(record: MemberFields) {
  const inOrder = (members: ListIndexByUserRoleOrGroupId) =>
    Object.keys(members).sort((a, b) => (members[a] ?? 0) - (members[b] ?? 0) || (a < b ? -1 : 1));
  return Object.fromEntries(USER_ROLE_GROUP_LIST_FIELDS.map((field) => [field, inOrder(record[field] ?? {})]));
}

/**
 * Disambiguates records that two nodes gave the same name; merging them, or matching both in a job rule, would widen
 * rights. The record imported from this node, or else the oldest, retains the name. The others get an id suffix.
 */
function withDistinctNames(records: RoleGroupOrQuota[], self: string): RoleGroupOrQuota[] {
  const isOwn = ({ importedFrom }: RoleGroupOrQuota) => Number(importedFrom === self);
  const idByName = new Map<string, string>();
  for (const { id, name } of [...records].sort((a, b) => isOwn(b) - isOwn(a) || (a.id < b.id ? -1 : 1))) {
    if (!idByName.has(name)) idByName.set(name, id);
  }
  return records.map((one) =>
    idByName.get(one.name) === one.id ? one : { ...one, name: appendIdToName(one.name, one.id) },
  );
}

export function appendIdToName(name: string, id: string): string {
  return `${name} (${id})`;
}
