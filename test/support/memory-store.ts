/**
 * An in-memory store. By default it responds immediately, which suits tests with a manual clock. With a simulated disk
 * it uses group commit like the real store: one batch is in flight, and later writes join the next.
 */
import {
  type KeyValueStore,
  type KeyValueWriteOp,
  keyValueStoreErrors,
  type StoreKeyRange,
} from '../../protocol/runtime/store/store.js';

interface Namespace {
  rows: Map<string, Uint8Array>;
  /** Sorted keys, computed at the first range query. */
  keys: string[] | undefined;
}

/** The persistent content of a `MemoryStore`. It outlives the store, and can be copied. */
export class MemoryStoreRows {
  private readonly namespaces = new Map<string, Namespace>();

  get(ns: string, key: string): Uint8Array | undefined {
    return this.namespaces.get(ns)?.rows.get(key);
  }

  apply(ops: readonly KeyValueWriteOp[]): void {
    for (const op of ops) {
      let ns = this.namespaces.get(op.ns);
      if (ns === undefined) {
        ns = { rows: new Map(), keys: undefined };
        this.namespaces.set(op.ns, ns);
      }
      if ('delete' in op) {
        if (ns.rows.delete(op.key)) ns.keys?.splice(position(ns.keys, op.key, false), 1);
      } else {
        if (!ns.rows.has(op.key)) ns.keys?.splice(position(ns.keys, op.key, false), 0, op.key);
        ns.rows.set(op.key, Buffer.from(op.value));
      }
    }
  }

  /** Returns a snapshot of a key range, unaffected by later writes. */
  range(name: string, range: StoreKeyRange): [string, Uint8Array][] {
    const ns = this.namespaces.get(name);
    if (ns === undefined) return [];
    ns.keys ??= [...ns.rows.keys()].sort();
    const { rows } = ns;
    return slice(ns.keys, range).map((key) => [key, rows.get(key) as Uint8Array]);
  }

  copy(): MemoryStoreRows {
    const copy = new MemoryStoreRows();
    for (const [name, { rows }] of this.namespaces) copy.namespaces.set(name, { rows: new Map(rows), keys: undefined });
    return copy;
  }
}

/** Returns the index of the first key that is at least `key`, or with `after` the first that is greater. */
function position(keys: readonly string[], key: string, after: boolean): number {
  let low = 0;
  let high = keys.length;
  while (low < high) {
    const middle = (low + high) >> 1;
    const at = keys[middle] as string;
    if (at < key || (after && at === key)) low = middle + 1;
    else high = middle;
  }
  return low;
}

interface PendingCommit {
  ops: readonly KeyValueWriteOp[];
  resolve: () => void;
  reject: (error: unknown) => void;
}

/** Returns the keys that fall within a range, sorted. */
export function filterKeysInRange(keys: readonly string[], range: StoreKeyRange = {}): string[] {
  return slice([...keys].sort(), range);
}

function slice(keys: readonly string[], { gt, gte, lt, lte, reverse, limit = -1 }: StoreKeyRange): string[] {
  const from = gt !== undefined ? position(keys, gt, true) : gte !== undefined ? position(keys, gte, false) : 0;
  const to = lt !== undefined ? position(keys, lt, false) : lte !== undefined ? position(keys, lte, true) : keys.length;
  const count = Math.max(0, limit < 0 ? to - from : Math.min(limit, to - from));
  return reverse ? keys.slice(to - count, to).reverse() : keys.slice(from, from + count);
}

export class MemoryStore implements KeyValueStore {
  /** If set, commits fail with this error. */
  failure: Error | undefined;
  commits = 0;
  private readonly listeners = new Set<() => void>();
  private waiting: PendingCommit[] = [];
  private isFlushing = false;
  private isClosed = false;

  constructor(
    private readonly rows: MemoryStoreRows = new MemoryStoreRows(),
    /** Simulated disk: calls `save` to persist a batch, and may fail before or after doing so. */
    private readonly disk?: (save: () => void) => Promise<void>,
  ) {}

  async get(ns: string, key: string): Promise<Uint8Array | undefined> {
    return this.rows.get(ns, key);
  }

  getSync(ns: string, key: string): Uint8Array | undefined {
    if (this.isClosed) throw keyValueStoreErrors('failed', { folder: 'memory', reason: 'it is closed' });
    return this.rows.get(ns, key);
  }

  async *iterate(ns: string, range: StoreKeyRange = {}): AsyncIterable<[string, Uint8Array]> {
    yield* this.rows.range(ns, range);
  }

  async commit(ops: readonly KeyValueWriteOp[]): Promise<void> {
    if (ops.length === 0) return;
    if (this.isClosed) throw keyValueStoreErrors('failed', { folder: 'memory', reason: 'it is closed' });
    if (this.disk === undefined) {
      if (this.failure !== undefined) throw this.fail(this.failure);
      this.commits += 1;
      this.rows.apply(ops);
      return;
    }
    await new Promise<void>((resolve, reject) => {
      this.waiting.push({ ops, resolve, reject });
      if (!this.isFlushing) void this.flush(this.disk as NonNullable<typeof this.disk>);
    });
  }

  onFailure(listener: () => void): () => void {
    this.listeners.add(listener);
    return () => this.listeners.delete(listener);
  }

  async close(): Promise<void> {
    this.isClosed = true;
  }

  private async flush(disk: (save: () => void) => Promise<void>): Promise<void> {
    this.isFlushing = true;
    while (this.waiting.length > 0) {
      const group = this.waiting;
      this.waiting = [];
      try {
        await disk(() => this.rows.apply(group.flatMap(({ ops }) => ops)));
        this.commits += 1;
        for (const { resolve } of group) resolve();
      } catch (error) {
        // Fail the queued commits too: they were computed from in-memory state that the failure invalidates.
        const behind = this.waiting;
        this.waiting = [];
        this.fail(error as Error);
        for (const { reject } of [...group, ...behind]) reject(error);
      }
    }
    this.isFlushing = false;
  }

  private fail(error: Error): Error {
    for (const listener of this.listeners) listener();
    return error;
  }
}
