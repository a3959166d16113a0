/**
 * A lazily built index over datasets and collections. It can be built in batches while items change, so adding an item
 * twice, or removing one that was never added, must be harmless.
 */
import type { AccountRecordIndexEntry } from './record-index-entry.js';

export type IndexedHistoryItemKind = 'dataset' | 'collection';

export class LazyHistoryItemIndex<T> {
  private readonly index = new Map<string, T>();
  private state: 'unwanted' | 'begun' | 'whole' = 'unwanted';

  /**
   * `rest` supplies the items that remain to be indexed. It must yield each item's current summary at the time of
   * iteration.
   */
  constructor(
    private readonly rest: Iterator<[IndexedHistoryItemKind, AccountRecordIndexEntry]>,
    private readonly place: (
      index: Map<string, T>,
      kind: IndexedHistoryItemKind,
      before: AccountRecordIndexEntry | undefined,
      now: AccountRecordIndexEntry,
    ) => void,
  ) {}

  whole(): Map<string, T> {
    this.build(Number.POSITIVE_INFINITY);
    return this.index;
  }

  /** Indexes up to `count` more items. Returns true if more may remain. */
  build(count: number): boolean {
    if (this.state === 'whole') return false;
    this.state = 'begun';
    for (let left = count; left > 0; left--) {
      const { done, value } = this.rest.next();
      if (done) {
        this.state = 'whole';
        return false;
      }
      this.place(this.index, value[0], undefined, value[1]);
    }
    return true;
  }

  change(
    kind: IndexedHistoryItemKind,
    before: AccountRecordIndexEntry | undefined,
    now: AccountRecordIndexEntry,
  ): void {
    if (this.state !== 'unwanted') this.place(this.index, kind, before, now);
  }
}
