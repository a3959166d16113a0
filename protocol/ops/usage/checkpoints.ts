/**
 * The usage collector's checkpoints: its read position in each account log, and the few details that entries contain
 * but records do not. They are committed after the resulting rows are on disk, so a crash in between only rewrites the
 * same rows.
 */
import { type KeyValueStore, type KeyValueWriteOp, parseStoredJson } from '../../runtime/store/store.js';

export const USAGE_CHECKPOINT_NAMESPACE = 'usage.note';

/** An overlay of uncommitted checkpoints on top of the committed ones. */
export class UsageCollectorCheckpoints {
  constructor(
    private readonly below: UsageCollectorCheckpoints | Pick<KeyValueStore, 'get'>,
    readonly written = new Map<string, string>(),
  ) {}

  get size(): number {
    return this.written.size;
  }

  /**
   * Reads a checkpoint of the usage collector. `pass` identifies one read-through of an account log; values saved by
   * another are ignored.
   */
  async find<T>(pass: string, key: string): Promise<T | undefined> {
    const note = await this.stored(key);
    return note?.[0] === pass ? (note[1] as T) : undefined;
  }

  put(pass: string, key: string, value: unknown): void {
    this.written.set(key, JSON.stringify([pass, value]));
  }

  /** Returns the uncommitted checkpoints of one account. It has none unless its read position is among them. */
  writtenFor(account: string): Map<string, string> {
    return new Map(this.written.has(account) ? [...this.written].filter(([key]) => key.startsWith(account)) : []);
  }

  take(above: Pick<UsageCollectorCheckpoints, 'written'>): void {
    for (const [key, value] of above.written) this.written.set(key, value);
  }

  ops(): KeyValueWriteOp[] {
    return Array.from(this.written, ([key, value]) => ({ ns: USAGE_CHECKPOINT_NAMESPACE, key, value }));
  }

  private async stored(key: string): Promise<[pass: string, value: unknown] | undefined> {
    const text = this.written.get(key);
    if (text !== undefined) return JSON.parse(text);
    return this.below instanceof UsageCollectorCheckpoints
      ? this.below.stored(key)
      : parseStoredJson(await this.below.get(USAGE_CHECKPOINT_NAMESPACE, key));
  }
}
