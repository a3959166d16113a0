/**
 * Finds an account's records by a key, such as the folders of one parent, at a cost that does not depend on how many
 * other records exist. A stored view indexes a grouping on first use; other views are scanned.
 */
import type { AccountRecordKind, AccountRecordsByKind } from './kinds.js';

/** A way to group the records of a kind. Declare it once, as a constant, because its identity names the index. */
export interface RecordGrouping<K extends AccountRecordKind = AccountRecordKind> {
  readonly kind: K;
  /** Returns the key of the record's group, or undefined if it is in none. May read only the record. */
  keyOf(record: AccountRecordsByKind[K]): string | undefined;
}

/** The indexed groups of one grouping. */
export interface RecordGroupIndex {
  /** Returns the ids of a group's records, in the order of `AccountView.list`. */
  idsOf(key: string): string[];
  countOf(key: string): number;
  /** Indexes one more new or changed record. Returns false if there was none. Queries do this for all of them. */
  indexNext(): boolean;
}

interface GroupedView {
  get<K extends AccountRecordKind>(kind: K, id: string): AccountRecordsByKind[K] | undefined;
  list<K extends AccountRecordKind>(kind: K): Iterable<AccountRecordsByKind[K]>;
  groupsBy?(grouping: RecordGrouping): RecordGroupIndex;
}

export function listRecordGroup<K extends AccountRecordKind>(
  view: GroupedView,
  grouping: RecordGrouping<K>,
  key: string,
): AccountRecordsByKind[K][] {
  const ids = view.groupsBy?.(grouping).idsOf(key);
  const records = ids?.flatMap((id) => view.get(grouping.kind, id) ?? []) ?? [...view.list(grouping.kind)];
  return (records as AccountRecordsByKind[K][]).filter((record) => grouping.keyOf(record) === key);
}

export function countRecordGroup(view: GroupedView, grouping: RecordGrouping, key: string): number {
  return view.groupsBy?.(grouping).countOf(key) ?? listRecordGroup(view, grouping, key).length;
}

/** Sets of ids by key. A key without ids takes no memory. */
export class IdsByKey {
  private readonly sets = new Map<string, Set<string>>();

  get(key: string): ReadonlySet<string> {
    return this.sets.get(key) ?? NO_IDS;
  }

  add(key: string, id: string): void {
    this.sets.set(key, (this.sets.get(key) ?? new Set<string>()).add(id));
  }

  delete(key: string, id: string): void {
    const ids = this.sets.get(key);
    if (ids?.delete(id) && ids.size === 0) this.sets.delete(key);
  }
}

const NO_IDS: ReadonlySet<string> = new Set();
