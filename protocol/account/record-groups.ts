/**
 * Finds an account's records by a key, such as the folders of one parent, at a cost that does not depend on how many
 * other records exist. A stored view indexes a grouping on first use; other views are scanned.
 */
import { hash } from 'node:crypto';
import type { EventLoopYielder } from '../runtime/event-loop-yielder.js';
import type { HistoryItemTraits } from './item-summary.js';
import type { AccountRecordKind, AccountRecordsByKind } from './kinds.js';

/** A way to group the records of a kind. Declare it once, as a constant, because its identity names the index. */
export interface RecordGrouping<K extends AccountRecordKind = AccountRecordKind> {
  readonly kind: K;
  /** May read only the record. */
  keyOf(record: AccountRecordsByKind[K]): RecordGroupKeys;
  /** Returns the same keys from the record's entry in the index, or null if the record must be read. */
  keyOfEntry?(entry: GroupedIndexEntry): RecordGroupKeys | null;
  /** The letter under which the index stores the keys of finished jobs. See job-groupings.ts. */
  readonly storedAs?: string;
}

/** The fields of an entry of the record index by which it can be grouped. */
export interface GroupedIndexEntry {
  open?: true | undefined;
  purged?: true | undefined;
  history?: string | undefined;
  traits?: HistoryItemTraits | undefined;
  copiedFrom?: string | undefined;
}

/** A letter and 48 bits of a hash. `listRecordGroup` and `loadRecordGroup` compare the whole key too. */
const STORED_KEY_CHARS = 9;

/** Returns the form of a key that the index uses. */
export function toStoredGroupKey({ storedAs }: Pick<RecordGrouping, 'storedAs'>, key: string): string {
  return storedAs === undefined ? key : `${storedAs}${hash('sha256', key, 'base64url')}`.slice(0, STORED_KEY_CHARS);
}

/** Picks one grouping's keys from the concatenated stored keys of a record. */
export function listStoredGroupKeys(packed: string, storedAs: string): RecordGroupKeys {
  const keys: string[] = [];
  for (let at = 0; at < packed.length; at += STORED_KEY_CHARS)
    if (packed[at] === storedAs) keys.push(packed.slice(at, at + STORED_KEY_CHARS));
  return keys.length > 1 ? keys : keys[0];
}

/** The key of a record's group, the keys of several, or undefined if it is in none. */
export type RecordGroupKeys = string | readonly string[] | undefined;

export function listGroupKeys(keys: RecordGroupKeys): readonly string[] {
  return typeof keys === 'string' ? [keys] : (keys ?? []);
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
  return (records as AccountRecordsByKind[K][]).filter((record) => listGroupKeys(grouping.keyOf(record)).includes(key));
}

/** Returns the index of a grouping after updating it in batches. A query would do so without yielding. */
export async function refreshRecordGroups(
  view: GroupedView,
  grouping: RecordGrouping,
  slices: EventLoopYielder,
): Promise<RecordGroupIndex | undefined> {
  const index = view.groupsBy?.(grouping);
  while (index?.indexNext()) if (slices.isDue()) await slices.pause();
  return index;
}

/** Does what `listRecordGroup` does in batches, for kinds of which an account can have very many records. */
export async function loadRecordGroup<K extends AccountRecordKind>(
  view: GroupedView,
  grouping: RecordGrouping<K>,
  key: string,
  slices: EventLoopYielder,
): Promise<AccountRecordsByKind[K][]> {
  const index = await refreshRecordGroups(view, grouping, slices);
  if (index === undefined) return listRecordGroup(view, grouping, key);
  const records: AccountRecordsByKind[K][] = [];
  await slices.each(index.idsOf(key), (id) => {
    const record = view.get(grouping.kind, id);
    if (record !== undefined && listGroupKeys(grouping.keyOf(record)).includes(key)) records.push(record);
  });
  return records;
}

export function countRecordGroup(view: GroupedView, grouping: RecordGrouping, key: string): number {
  return view.groupsBy?.(grouping).countOf(key) ?? listRecordGroup(view, grouping, key).length;
}

/** Sets of ids by key. A key without ids takes no memory, and a single id needs no `Set`. */
export class IdsByKey {
  private readonly sets = new Map<string, string | Set<string>>();

  /** The number of keys. */
  get size(): number {
    return this.sets.size;
  }

  get(key: string): ReadonlySet<string> {
    const ids = this.sets.get(key) ?? NO_IDS;
    return typeof ids === 'string' ? new Set([ids]) : ids;
  }

  add(key: string, id: string): void {
    const ids = this.sets.get(key);
    if (typeof ids === 'object') ids.add(id);
    else this.sets.set(key, ids === undefined || ids === id ? id : new Set([ids, id]));
  }

  delete(key: string, id: string): void {
    const ids = this.sets.get(key);
    if (typeof ids === 'object' ? ids.delete(id) && ids.size === 0 : ids === id) this.sets.delete(key);
  }
}

const NO_IDS: ReadonlySet<string> = new Set();
