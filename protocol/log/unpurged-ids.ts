/** Finds the records of one kind that the record index does not show as purged, without visiting the others again. */
import type { AccountRecordIndexEntry } from './record-index-entry.js';

export interface IndexEntriesOfKind {
  all(): readonly AccountRecordIndexEntry[];
  get(id: string): AccountRecordIndexEntry | undefined;
}

/** A purge is final, so an entry that was once seen to be purged needs no tracking. */
export class UnpurgedIds {
  private ids: string[] = [];
  private scanned = 0;

  constructor(private readonly entries: IndexEntriesOfKind) {}

  /** Examines up to `count` new entries. Returns true while work remains. */
  scan(count: number): boolean {
    const all = this.entries.all();
    for (const end = Math.min(all.length, this.scanned + count); this.scanned < end; this.scanned++) {
      const entry = all[this.scanned] as AccountRecordIndexEntry;
      if (!isShownAsPurged(entry)) this.ids.push(entry.id);
    }
    return this.scanned < all.length;
  }

  /** Returns the ids in creation order, including those of hidden records. */
  list(): string[] {
    this.scan(Number.POSITIVE_INFINITY);
    this.ids = this.ids.filter((id) => !isShownAsPurged(this.entries.get(id) as AccountRecordIndexEntry)).sort();
    return this.ids.slice();
  }
}

function isShownAsPurged(entry: AccountRecordIndexEntry): boolean {
  return entry.purged ?? entry.traits?.purged ?? false;
}
