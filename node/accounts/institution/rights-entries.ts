/** Converts between roles, groups and quotas and the entries and records of an institution's log. All functions are pure. */
import type { Draft, JsonObject } from '../../../protocol/account/entry.js';
import { MEMBER_FIELDS, type Members } from '../../../protocol/account/kinds/rights.js';
import type { AccountView, Records } from '../../../protocol/account/records.js';
import { RIGHTS_SCHEMAS, type Right, type Rights, type RightsChange, rightsFrom } from './rights.js';

export const RECORD_KINDS = { role: 'institutionRole', group: 'group', quota: 'quota' } as const;
const ENTRY_TYPES = { role: 'institution_role.saved', group: 'group.saved', quota: 'quota.saved' };
export type RightsRecordKind = (typeof RECORD_KINDS)[keyof typeof RECORD_KINDS];

type MemberFields = { [F in (typeof MEMBER_FIELDS)[number]]?: Members };

/** Keeps an entry well below its limit of 64 KiB. */
const MEMBERS_PER_ENTRY = 1000;

export function isRightsEntry(type: string): boolean {
  return Object.values(ENTRY_TYPES).includes(type);
}

/** The entries for a change. They name only what differs. */
export function draftsOf(view: Pick<AccountView, 'get'>, { kind, id, before, after }: RightsChange): Draft[] {
  const draft = (fields: JsonObject) => ({ type: ENTRY_TYPES[kind], payload: { ...fields, id } });
  if (after === undefined) return [draft({ purged: true })];
  const old = (before ?? {}) as JsonObject;
  const fields: JsonObject = before === undefined ? { isNew: true } : {};
  const members: Draft[] = [];
  for (const [field, value] of Object.entries(after)) {
    if (Array.isArray(value)) {
      const record: MemberFields | undefined = view.get(RECORD_KINDS[kind], id);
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

function memberChanges(stored: Members, before: ReadonlySet<string>, after: ReadonlySet<string>) {
  const next = Object.values(stored).reduce((end, position) => Math.max(end, position + 1), 0);
  const removed = [...before].filter((id) => !after.has(id));
  const added = [...after].filter((id) => !before.has(id));
  return [...removed.map((id) => [id, null] as const), ...added.map((id, index) => [id, next + index] as const)];
}

/** The rights that a log's records describe, as the node `self` shows them. */
export function rightsIn(list: (kind: RightsRecordKind) => Iterable<Records[RightsRecordKind]>, self: string): Rights {
  return rightsFrom((kind) => {
    const records = [...list(RECORD_KINDS[kind])].filter(({ purged }) => !purged);
    return withDistinctNames(
      records.map((record) => RIGHTS_SCHEMAS[kind].parse({ ...record, ...memberLists(record) })),
      self,
    );
  });
}

function memberLists(record: MemberFields) {
  const inOrder = (members: Members) =>
    Object.keys(members).sort((a, b) => (members[a] ?? 0) - (members[b] ?? 0) || (a < b ? -1 : 1));
  return Object.fromEntries(MEMBER_FIELDS.map((field) => [field, inOrder(record[field] ?? {})]));
}

/**
 * Two nodes of an institution can have used one name. Merging those records would widen rights, and so would a job rule that
 * matched both. The record that was imported from this node keeps the name, or else the oldest; the others show their id too.
 */
function withDistinctNames(records: Right[], self: string): Right[] {
  const isOwn = ({ importedFrom }: Right) => Number(importedFrom === self);
  const bearers = new Map<string, string>();
  for (const { id, name } of [...records].sort((a, b) => isOwn(b) - isOwn(a) || (a.id < b.id ? -1 : 1))) {
    if (!bearers.has(name)) bearers.set(name, id);
  }
  return records.map((one) =>
    bearers.get(one.name) === one.id ? one : { ...one, name: distinctName(one.name, one.id) },
  );
}

export function distinctName(name: string, id: string): string {
  return `${name} (${id})`;
}
