/**
 * Finds a collection's element by its id, which is a hash. The ids follow from the record index, so no record is read.
 * They are derived on demand, from the latest collection backwards and only until the id is found, so that work on a
 * new study costs neither time nor memory for the earlier ones.
 */
import { deriveElementId, type ElementPosition } from '../account/element-ids.js';
import type { AccountRecordIndexEntry } from './record-index-entry.js';

/** Deriving this many ids takes about as long as reading a record. */
const ELEMENTS_PER_STEP = 32;
/** Packs a collection's position and an element's index into one number. No collection has this many elements. */
const POSITION_FACTOR = 2 ** 24;

export class CollectionElementIndex {
  /**
   * Packed positions by the first digits of the id, since whole ids and objects would take three times the memory. An
   * id whose key is taken has the next free one. An id always names the same position, so nothing is ever removed.
   */
  private readonly slots = new Map<number, number>();
  /** The number of indexed elements, by the collection's position. */
  private readonly counts = new Map<number, number>();
  /** The positions of the collections that may have further elements. The last is indexed first. */
  private readonly pending: number[];

  constructor(private readonly collections: () => readonly AccountRecordIndexEntry[]) {
    this.pending = Array.from(collections().keys());
  }

  /** The number of indexed elements. */
  get size(): number {
    return this.slots.size;
  }

  /** Registers a collection that is new or has other elements. */
  note(position: number): void {
    if (this.pending.at(-1) !== position) this.pending.push(position);
  }

  /** See `AccountView.searchElement`. Several searches may be in progress at once. */
  *search(id: string): Generator<void, ElementPosition | undefined> {
    if (!/^[0-9a-f]{16}$/.test(id)) return undefined;
    for (;;) {
      const found = this.find(id);
      if (found !== undefined || !this.indexNext()) return found;
      yield;
    }
  }

  private find(id: string): ElementPosition | undefined {
    for (let key = toFirstKey(id); this.slots.has(key); key++) {
      const packed = this.slots.get(key) as number;
      const { id: collection } = this.entryAt(Math.floor(packed / POSITION_FACTOR));
      const index = packed % POSITION_FACTOR;
      if (deriveElementId(collection, index) === id) return { collection, index };
    }
    return undefined;
  }

  /** Indexes some elements of the latest pending collection. Returns false if there was none. */
  private indexNext(): boolean {
    const position = this.pending.at(-1);
    if (position === undefined) return false;
    const { id, from = [] } = this.entryAt(position);
    const total = from.length - (from[0]?.startsWith('job/') ? 1 : 0);
    let index = this.counts.get(position) ?? 0;
    for (const end = Math.min(total, index + ELEMENTS_PER_STEP); index < end; index++) {
      let key = toFirstKey(deriveElementId(id, index));
      while (this.slots.has(key)) key++;
      this.slots.set(key, position * POSITION_FACTOR + index);
    }
    this.counts.set(position, index);
    if (index >= total) this.pending.pop();
    return true;
  }

  private entryAt(position: number): AccountRecordIndexEntry {
    return this.collections()[position] as AccountRecordIndexEntry;
  }
}

/** Seven digits are a small integer in V8, which needs no allocation. */
function toFirstKey(id: string): number {
  return Number.parseInt(id.slice(0, 7), 16);
}
