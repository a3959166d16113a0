/** A size-limited cache of computed values that evicts the oldest entry. */
export class BoundedMemoCache<T> {
  private readonly known = new Map<string, { value: T }>();

  constructor(private readonly entriesMax = 20_000) {}

  get(key: string, work: () => T): T {
    const cached = this.known.get(key);
    if (cached) return cached.value;
    const value = work();
    if (this.known.size >= this.entriesMax) this.known.delete(this.known.keys().next().value ?? '');
    this.known.set(key, { value });
    return value;
  }
}
