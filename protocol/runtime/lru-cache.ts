/** A least-recently-used cache with a maximum number of entries, or a maximum sum of their weights. */
export class LruCache<K, V> {
  private readonly entries = new Map<K, V>();
  /**
   * Is shared by consecutive evictions, because a new iterator first walks over the slots of all earlier ones. Any other
   * removal drops it, since an iterator that stands still retains every table that the map has replaced.
   */
  private oldestKeys: Iterator<K> | undefined;

  private weight = 0;

  constructor(
    private readonly max: number,
    private readonly weigh: (value: V) => number = () => 1,
  ) {}

  get size(): number {
    return this.entries.size;
  }

  get(key: K): V | undefined {
    const value = this.entries.get(key);
    if (value !== undefined) this.set(key, value);
    return value;
  }

  set(key: K, value: V): void {
    this.delete(key);
    this.entries.set(key, value);
    this.weight += this.weigh(value);
    while (this.weight > this.max) {
      this.oldestKeys ??= this.entries.keys();
      this.remove(this.oldestKeys.next().value);
    }
  }

  delete(key: K): void {
    if (!this.entries.has(key)) return;
    this.remove(key);
    this.oldestKeys = undefined;
  }

  clear(): void {
    this.entries.clear();
    this.weight = 0;
    this.oldestKeys = undefined;
  }

  /** Returns the cached value, or creates and caches it. Nothing is cached if the factory throws. */
  getOrMake(key: K, create: () => V): V {
    const value = this.entries.get(key) ?? create();
    this.set(key, value);
    return value;
  }

  private remove(key: K): void {
    this.weight -= this.weigh(this.entries.get(key) as V);
    this.entries.delete(key);
  }
}
