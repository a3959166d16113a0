import { LruCache } from '../../../protocol/runtime/lru-cache.js';

/** A size-limited cache of computed values, which may be undefined. */
export class BoundedMemoCache<T> {
  private readonly known: LruCache<string, { value: T }>;

  constructor(entriesMax = 20_000) {
    this.known = new LruCache(entriesMax);
  }

  get(key: string, work: () => T): T {
    return this.known.getOrMake(key, () => ({ value: work() })).value;
  }
}
