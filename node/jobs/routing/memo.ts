/** Answers that were worked out before. Beyond the bound the oldest goes. */
export class Memo<T> {
  private readonly known = new Map<string, { value: T }>();

  constructor(private readonly entriesMax = 20_000) {}

  get(key: string, work: () => T): T {
    const held = this.known.get(key);
    if (held) return held.value;
    const value = work();
    if (this.known.size >= this.entriesMax) this.known.delete(this.known.keys().next().value ?? '');
    this.known.set(key, { value });
    return value;
  }
}
