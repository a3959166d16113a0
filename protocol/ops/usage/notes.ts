/**
 * What the reader of the logs remembers in the store: how far it has read each account, and the few facts that entries tell and
 * folded records do not. Notes are committed after the rows that they led to are on the disk. A crash in between makes it read
 * the same entries again, from the same notes, and write the same rows.
 */
import { readJson, type Store, type StoreOp } from '../../runtime/store/store.js';

export const NOTES_NAMESPACE = 'usage.note';

/** Notes that are not committed yet, over those that are. */
export class Notes {
  private readonly written = new Map<string, string>();

  constructor(private readonly below: Notes | Pick<Store, 'get'>) {}

  get size(): number {
    return this.written.size;
  }

  /** A note from another pass over the log counts as none. */
  async find<T>(pass: string, key: string): Promise<T | undefined> {
    const note = await this.stored(key);
    return note?.[0] === pass ? (note[1] as T) : undefined;
  }

  put(pass: string, key: string, value: unknown): void {
    this.written.set(key, JSON.stringify([pass, value]));
  }

  take(above: Notes): void {
    for (const [key, value] of above.written) this.written.set(key, value);
  }

  ops(): StoreOp[] {
    return Array.from(this.written, ([key, value]) => ({ ns: NOTES_NAMESPACE, key, value }));
  }

  private async stored(key: string): Promise<[pass: string, value: unknown] | undefined> {
    const text = this.written.get(key);
    if (text !== undefined) return JSON.parse(text);
    return this.below instanceof Notes ? this.below.stored(key) : readJson(await this.below.get(NOTES_NAMESPACE, key));
  }
}
