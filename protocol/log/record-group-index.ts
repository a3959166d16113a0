/** Keeps one grouping of a view's records up to date, by reading only the records that changed since the last query. */
import { IdsByKey, listGroupKeys, type RecordGroupIndex, type RecordGroupKeys } from '../account/record-groups.js';

export interface FollowedRecordGroupsDeps {
  /** The ids of the new and changed records. The view adds to this set, and the index empties it. */
  changed: Set<string>;
  keyOf(id: string): RecordGroupKeys;
  /** Returns a queried key in the form in which `keyOf` gives it. */
  toIndexedKey(key: string): string;
  inListOrder(ids: string[]): string[];
}

export class FollowedRecordGroups implements RecordGroupIndex {
  private readonly groups = new IdsByKey();
  private readonly keys = new Map<string, RecordGroupKeys>();
  /** The position in `changed`. Starting over for each record would pass all the entries that were removed before. */
  private pending: Iterator<string> | undefined;

  constructor(private readonly deps: FollowedRecordGroupsDeps) {}

  idsOf(key: string): string[] {
    return this.deps.inListOrder([...this.current().get(this.deps.toIndexedKey(key))]);
  }

  countOf(key: string): number {
    return this.current().get(this.deps.toIndexedKey(key)).size;
  }

  indexNext(): boolean {
    const pending = this.pending ?? this.deps.changed.values();
    // If reading the record fails, the next call starts over and meets it again.
    this.pending = undefined;
    const next = pending.next();
    if (next.done) return false;
    const id = next.value;
    const keys = this.deps.keyOf(id);
    for (const key of listGroupKeys(this.keys.get(id))) this.groups.delete(key, id);
    for (const key of listGroupKeys(keys)) this.groups.add(key, id);
    if (keys === undefined) this.keys.delete(id);
    else this.keys.set(id, keys);
    this.deps.changed.delete(id);
    this.pending = pending;
    return true;
  }

  private current(): IdsByKey {
    while (this.indexNext());
    return this.groups;
  }
}
