/** Tracks which entries of the record index are the items of each history, and which item numbers (hids) they use. */
import type { IndexedHistoryItemKind } from './item-index.js';
import type { AccountRecordIndexEntry } from './record-index-entry.js';

/** The items of one history, as ascending positions in the index. Sets of ids would be slow to build. */
interface Members extends Record<IndexedHistoryItemKind, number[]> {
  /** Nested collections are not items, but their hids count as seen. */
  nested: number[];
  /** The highest hid, and the number of items with each hid. Both are computed on first use. */
  hidMax: number | undefined;
  hidCounts: Map<number, number> | undefined;
}

export class HistoryMembers {
  private readonly histories = new Map<string, Members>();

  constructor(private readonly entriesOf: (kind: string) => readonly AccountRecordIndexEntry[]) {}

  /** Registers the entry that is now at `position`, in place of `before`. */
  change(
    kind: IndexedHistoryItemKind,
    position: number,
    before: AccountRecordIndexEntry | undefined,
    entry: AccountRecordIndexEntry,
  ): void {
    const former = this.membersOf(before?.history);
    const members = this.membersOf(entry.history);
    const from = before?.nested ? former?.nested : former?.[kind];
    const to = entry.nested ? members?.nested : members?.[kind];
    if (from !== to) {
      from?.splice(findInsertionIndex(from, position), 1);
      if (before === undefined) to?.push(position);
      else to?.splice(findInsertionIndex(to, position), 0, position);
    }
    if (before && former?.hidCounts) countHid(former.hidCounts, before, -1);
    if (members?.hidCounts) countHid(members.hidCounts, entry, 1);
    if (members?.hidMax !== undefined) members.hidMax = raiseHidMax(members.hidMax, entry);
  }

  positionsIn(history: string, kind: IndexedHistoryItemKind | 'nested'): readonly number[] {
    return this.histories.get(history)?.[kind] ?? [];
  }

  idsIn(history: string, kind: IndexedHistoryItemKind): string[] {
    return this.entriesIn(history, kind).map(({ id }) => id);
  }

  hidMax(history: string): number {
    const members = this.histories.get(history);
    if (members === undefined) return 0;
    members.hidMax ??= this.itemsIn(history).concat(this.entriesIn(history, 'nested')).reduce(raiseHidMax, 0);
    return members.hidMax;
  }

  /** Whether no item of the history has a number from `first` to `last`. */
  areHidsFree(history: string, first: number, last: number): boolean {
    const members = this.histories.get(history);
    if (members === undefined) return true;
    if (members.hidCounts === undefined) {
      members.hidCounts = new Map();
      for (const entry of this.itemsIn(history)) countHid(members.hidCounts, entry, 1);
    }
    const counts = members.hidCounts;
    // An entry may reserve any number of hids, so never visit more of them than the history has.
    if (last - first > counts.size)
      return [...counts].every(([hid, count]) => count === 0 || hid < first || hid > last);
    for (let offset = 0; offset <= last - first; offset++) if (counts.get(first + offset)) return false;
    return true;
  }

  /** Yields the histories in which two visible items have the same number. */
  *withCollisions(): Iterable<string> {
    for (const history of this.histories.keys()) {
      const visible = this.itemsIn(history).filter(({ hidden }) => !hidden);
      if (new Set(visible.map(({ hid }) => hid)).size < visible.length) yield history;
    }
  }

  private itemsIn(history: string): AccountRecordIndexEntry[] {
    return this.entriesIn(history, 'dataset').concat(this.entriesIn(history, 'collection'));
  }

  private entriesIn(history: string, kind: IndexedHistoryItemKind | 'nested'): AccountRecordIndexEntry[] {
    const entries = this.entriesOf(kind === 'nested' ? 'collection' : kind);
    return this.positionsIn(history, kind).map((position) => entries[position] as AccountRecordIndexEntry);
  }

  private membersOf(history: string | undefined): Members | undefined {
    if (history === undefined) return undefined;
    let members = this.histories.get(history);
    if (members === undefined) {
      members = { dataset: [], collection: [], nested: [], hidMax: undefined, hidCounts: undefined };
      this.histories.set(history, members);
    }
    return members;
  }
}

function raiseHidMax(highest: number, { hid = 0, hidMax = hid }: AccountRecordIndexEntry): number {
  return Math.max(highest, hidMax);
}

function countHid(counts: Map<number, number>, { nested, hid = 0 }: AccountRecordIndexEntry, by: 1 | -1): void {
  if (!nested) counts.set(hid, (counts.get(hid) ?? 0) + by);
}

/** Returns the index of the first number in an ascending list that is not below `value`. */
export function findInsertionIndex(sorted: readonly number[], value: number): number {
  let [low, high] = [0, sorted.length];
  while (low < high) {
    const middle = (low + high) >>> 1;
    if ((sorted[middle] as number) < value) low = middle + 1;
    else high = middle;
  }
  return low;
}
