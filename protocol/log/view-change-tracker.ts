/**
 * Implements change subscriptions for one view (protocol/account/changes.ts). Each set of changed ids is bounded by the
 * number of tracked records.
 */
import type {
  AccountViewChangeFeed,
  ChangedHistoryItemIds,
  HistoryItemList,
  ItemRefWithHistoryId,
} from '../account/changes.js';
import type { HistoryItemSummariesByKind } from '../account/item-summary.js';
import {
  listGroupKeys,
  listStoredGroupKeys,
  type RecordGroupIndex,
  type RecordGrouping,
  type RecordGroupKeys,
  toStoredGroupKey,
} from '../account/record-groups.js';
import type { AccountRecordKind, AccountRecordsByKind } from '../account/records.js';
import { findInsertionIndex } from './history-members.js';
import { FollowedRecordGroups } from './record-group-index.js';
import type { AccountRecordIndex } from './record-index.js';
import { type AccountRecordIndexEntry, isHistoryItemKind } from './record-index-entry.js';

export class ViewChangeTracker implements AccountViewChangeFeed {
  private readonly itemSubscribers = new Map<string, ChangedHistoryItemIds[]>();
  private readonly recordSubscribers = new Map<string, Set<string>[]>();
  private readonly groups = new Map<RecordGrouping, RecordGroupIndex>();
  private readonly listeners: ((kind: string, id: string) => void)[] = [];

  constructor(
    private readonly outlines: AccountRecordIndex,
    private readonly isSummary: (entry: AccountRecordIndexEntry) => boolean,
  ) {}

  get isFollowed(): boolean {
    return this.itemSubscribers.size > 0 || this.recordSubscribers.has('job');
  }

  listItems<K extends 'dataset' | 'collection'>(
    history: string,
    kind: K,
  ): HistoryItemList<HistoryItemSummariesByKind[K]> {
    const positions = this.outlines.histories.positionsIn(history, kind).slice();
    const entries = this.outlines.entriesOf(kind);
    const entryAt = (index: number) => entries[positions[index] as number] as HistoryItemSummariesByKind[K];
    return {
      length: positions.length,
      idAt: (index) => entryAt(index).id,
      summaryAt: (index) => (this.isSummary(entryAt(index)) ? entryAt(index) : undefined),
      indexOf: (id) => {
        const position = this.outlines.positionOf(kind, id);
        const index = findInsertionIndex(positions, position);
        return positions[index] === position ? index : undefined;
      },
    };
  }

  followItems(history: string, options?: { changesOnly: boolean }): ChangedHistoryItemIds {
    const ids = (kind: keyof ChangedHistoryItemIds) =>
      new Set(options?.changesOnly ? [] : this.outlines.histories.idsIn(history, kind));
    const changed = { dataset: ids('dataset'), collection: ids('collection') };
    this.itemSubscribers.set(history, [...(this.itemSubscribers.get(history) ?? []), changed]);
    return changed;
  }

  followJobs(options?: { changesOnly: boolean }): Set<string> {
    return this.followRecords('job', options?.changesOnly ? [] : undefined);
  }

  followRecords(kind: string, ids: Iterable<string> = this.outlines.inOrder(kind)): Set<string> {
    const changed = new Set(ids);
    this.recordSubscribers.set(kind, [...(this.recordSubscribers.get(kind) ?? []), changed]);
    return changed;
  }

  onChange(listener: (kind: string, id: string) => void): void {
    this.listeners.push(listener);
  }

  /** Returns the index of a grouping of this tracker's view. `reorder` takes sorted ids to the order of `view.list`. */
  groupsBy(
    grouping: RecordGrouping,
    read: (id: string) => AccountRecordsByKind[AccountRecordKind] | undefined,
    reorder: (ids: string[]) => string[],
  ): RecordGroupIndex {
    const known = this.groups.get(grouping);
    if (known) return known;
    const { kind, keyOfEntry, storedAs } = grouping;
    const toIndexedKey = (key: string) => toStoredGroupKey(grouping, key);
    const keyOf = (id: string): RecordGroupKeys => {
      const entry = this.outlines.get(kind, id);
      if (entry === undefined || entry.hidden) return undefined;
      if (storedAs !== undefined && entry.groupKeys !== undefined)
        return listStoredGroupKeys(entry.groupKeys, storedAs);
      const indexed = keyOfEntry ? keyOfEntry(entry) : null;
      if (indexed !== null) return indexed;
      const record = read(id);
      const keys = record && grouping.keyOf(record);
      return storedAs === undefined || keys === undefined ? keys : listGroupKeys(keys).map(toIndexedKey);
    };
    const members = keyOfEntry && this.outlines.entriesOf(kind).filter((entry) => keyOfEntry(entry) !== undefined);
    const changed = this.followRecords(
      kind,
      members?.map(({ id }) => id),
    );
    const index = new FollowedRecordGroups({ changed, keyOf, toIndexedKey, inListOrder: (ids) => reorder(ids.sort()) });
    this.groups.set(grouping, index);
    return index;
  }

  openJobIds(): Iterable<string> {
    return this.outlines.openJobIds();
  }

  collectionsMadeBy(job: string): string[] {
    const names = [...this.outlines.derivedFrom(`job/${job}`)];
    return names.filter((name) => name.startsWith('collection/')).map((name) => name.slice('collection/'.length));
  }

  itemsBehind(job: string): ItemRefWithHistoryId[] {
    const items: ItemRefWithHistoryId[] = [];
    // Iterating a `Set` also visits values added meanwhile, and deduplication stops cycles of collections.
    const names = new Set(this.outlines.derivedFrom(`job/${job}`));
    for (const name of names) {
      const [kind, id] = name.split('/') as [ItemRefWithHistoryId['kind'], string];
      const outline = this.outlines.get(kind, id);
      if (outline?.history === undefined || outline.hidden) continue;
      if (!outline.nested) items.push({ kind, id, history: outline.history });
      for (const outer of this.outlines.derivedFrom(name)) names.add(outer);
    }
    return items;
  }

  /** Reports a changed record to subscribers. `history` is the history that contains it or that it has just left. */
  note(kind: string, id: string, history: string | undefined): void {
    for (const changed of this.recordSubscribers.get(kind) ?? []) changed.add(id);
    for (const listener of this.listeners) listener(kind, id);
    const following = history === undefined ? undefined : this.itemSubscribers.get(history);
    if (following !== undefined && isHistoryItemKind(kind)) for (const changed of following) changed[kind].add(id);
  }
}
