/**
 * Holds a rebuild's writes until they are committed together, and shows them to its reads meanwhile. A small account
 * is therefore rebuilt with one commit. On a full disk nothing is committed, and the account is served from the buffer.
 */
import type { KeyValueStore, KeyValueWriteOp, StoreKeyRange } from '../runtime/store/store.js';

export type RebuildStore = Pick<KeyValueStore, 'get' | 'getSync' | 'iterate' | 'commit'>;

type Row = [key: string, value: Uint8Array];

/** A commit of this size blocks the event loop for a few milliseconds. */
const ROWS_MAX = 1024;
const BYTES_MAX = 1024 ** 2;

export class RebuildWriteBuffer implements RebuildStore {
  private readonly pending = new Map<string, Map<string, KeyValueWriteOp>>();
  private rows = 0;
  private bytes = 0;

  constructor(private readonly store: RebuildStore) {}

  get isFull(): boolean {
    return this.rows >= ROWS_MAX || this.bytes >= BYTES_MAX;
  }

  add(ops: readonly KeyValueWriteOp[]): void {
    for (const op of ops) {
      const rows = this.pending.get(op.ns) ?? new Map<string, KeyValueWriteOp>();
      this.pending.set(op.ns, rows);
      this.rows += 1;
      if ('value' in op) this.bytes += op.value.length;
      const isNeverStored = 'delete' in op && rows.has(op.key) && this.store.getSync(op.ns, op.key) === undefined;
      if (isNeverStored) rows.delete(op.key);
      else rows.set(op.key, op);
    }
  }

  /** Commits the buffered writes atomically. */
  async flush(): Promise<void> {
    await this.store.commit([...this.pending.values()].flatMap((rows) => [...rows.values()]));
    this.pending.clear();
    this.rows = 0;
    this.bytes = 0;
  }

  async commit(ops: readonly KeyValueWriteOp[]): Promise<void> {
    this.add(ops);
  }

  async get(ns: string, key: string): Promise<Uint8Array | undefined> {
    return this.getSync(ns, key);
  }

  getSync(ns: string, key: string): Uint8Array | undefined {
    const op = this.pending.get(ns)?.get(key);
    return op === undefined ? this.store.getSync(ns, key) : getWrittenBytes(op);
  }

  /** Yields the rows from `gte` to `lt`. Meanwhile, the caller may change only the rows that it has been given. */
  async *iterate(ns: string, { gte = '', lt = '\uffff' }: StoreKeyRange = {}): AsyncIterable<Row> {
    const buffered = [...(this.pending.get(ns)?.values() ?? [])].filter(({ key }) => key >= gte && key < lt);
    buffered.sort((a, b) => (a.key < b.key ? 1 : -1));
    function* takeThrough(last: string): Iterable<Row> {
      for (let op = buffered.at(-1); op !== undefined && op.key <= last; op = buffered.at(-1)) {
        buffered.pop();
        const value = getWrittenBytes(op);
        if (value !== undefined) yield [op.key, value];
      }
    }
    const replaced = new Set(buffered.map(({ key }) => key));
    for await (const row of this.store.iterate(ns, { gte, lt })) {
      if (buffered.length > 0) yield* takeThrough(row[0]);
      if (!replaced.has(row[0])) yield row;
    }
    yield* takeThrough(lt);
  }
}

function getWrittenBytes(op: KeyValueWriteOp): Uint8Array | undefined {
  if ('delete' in op) return undefined;
  return typeof op.value === 'string' ? Buffer.from(op.value) : op.value;
}
