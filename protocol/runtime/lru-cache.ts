/** A least-recently-used cache with a maximum number of entries. */
export class LruCache<K, V> {
  private readonly entries = new Map<K, V>();

  constructor(private readonly max: number) {}

  get size(): number {
    return this.entries.size;
  }

  get(key: K): V | undefined {
    const value = this.entries.get(key);
    if (value !== undefined) this.set(key, value);
    return value;
  }

  set(key: K, value: V): void {
    this.entries.delete(key);
    this.entries.set(key, value);
    for (const oldest of this.entries.keys()) {
      if (this.entries.size <= this.max) break;
      this.entries.delete(oldest);
    }
  }

  delete(key: K): void {
    this.entries.delete(key);
  }

  /** Returns the cached value, or creates and caches it. Nothing is cached if the factory throws. */
  getOrMake(key: K, create: () => V): V {
    const value = this.entries.get(key) ?? create();
    this.set(key, value);
    return value;
  }
}
