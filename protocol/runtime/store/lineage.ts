/**
 * Detects a data folder that was restored from a backup or copied, which has the same key but lacks recent history.
 * Each process start generates a nonce, and a counter (the mark) advances on disk while data is written. Peers remember
 * the last nonce and mark that they saw. At its next start the folder lists its earlier starts with their final marks.
 * If the remembered start is missing or has a lower mark, the folder was restored or copied.
 * Marks accompany ordinary commits, plus one afterwards, so an idle process writes nothing. `note` does not advance the
 * mark, or two processes that record each other's marks would never become idle.
 */
import { z } from 'zod';
import type { Cancel, Clock } from '../clock.js';
import { type KeyValueStore, type KeyValueWriteOp, parseStoredJson } from './store.js';

const NS = 'lineage';
const NOTE = 'note/';
export const STORE_WRITE_COUNTER_SAVE_INTERVAL_MS = 5000;
const STARTS_MAX = 1000;
/** Key of the stored nonce that identifies the process start that peers have on record. */
const KEPT = 'kept';

export interface DataFolderStartHistoryEntry {
  nonce: string;
  /** The last persisted value of the write counter for this process start. */
  mark: number;
}

const start = z.object({ nonce: z.string(), mark: z.number().int().nonnegative() });

/**
 * Whether a data folder's history of process starts includes the start and write counter that a peer last saw. If not,
 * the folder was restored or copied.
 */
export function startHistoryIncludes(
  last: DataFolderStartHistoryEntry,
  starts: readonly DataFolderStartHistoryEntry[],
): boolean {
  return starts.some(({ nonce, mark }) => nonce === last.nonce && mark >= last.mark);
}

/**
 * Returns the newest `max` process starts, oldest first, always including those in `kept`. `max` must exceed the length
 * of `kept`.
 */
function newest(
  starts: readonly DataFolderStartHistoryEntry[],
  max: number,
  kept: readonly (string | undefined)[],
): DataFolderStartHistoryEntry[] {
  if (starts.length <= max) return [...starts];
  const isKept = ({ nonce }: DataFolderStartHistoryEntry) => kept.includes(nonce);
  const remaining = max - starts.filter(isKept).length;
  const others = new Set(starts.filter((one) => !isKept(one)).slice(-remaining));
  return starts.filter((one) => isKept(one) || others.has(one));
}

export class DataFolderStartHistory {
  /**
   * A wrapper around the store whose commits advance the write counter used to detect restores. Use it for ordinary
   * writes.
   */
  readonly store: KeyValueStore;
  /**
   * Store access that does not advance the write counter. For periodic writes and for recording peers' counters, which
   * would otherwise advance each other for ever.
   */
  readonly uncounted: Pick<KeyValueStore, 'get' | 'commit'>;
  private readonly notes = new Map<string, string>();
  private earlier: DataFolderStartHistoryEntry[] = [];
  private announced: Promise<void> | undefined;
  private counted = 0;
  private onDisk = 0;
  private urgentMark = 0;
  private markedAt = Number.NEGATIVE_INFINITY;
  private due: Cancel | undefined;

  private constructor(
    private readonly inner: KeyValueStore,
    private readonly clock: Pick<Clock, 'monotonic' | 'after'>,
    readonly nonce: string,
    private readonly isUrgent: (op: KeyValueWriteOp) => boolean,
  ) {
    this.uncounted = { get: (ns, key) => inner.get(ns, key), commit: (ops) => inner.commit(ops) };
    this.store = {
      get: (ns, key) => inner.get(ns, key),
      getSync: (ns, key) => inner.getSync(ns, key),
      iterate: (ns, range) => inner.iterate(ns, range),
      commit: (ops) => this.commit(ops),
      onFailure: (listener) => inner.onFailure(listener),
      ...(inner.snapshot && { snapshot: inner.snapshot.bind(inner) }),
      ...(inner.prepareForBackup && { prepareForBackup: inner.prepareForBackup.bind(inner) }),
      ...(inner.compact && { compact: inner.compact.bind(inner) }),
      ...(inner.share && { share: inner.share.bind(inner) }),
      close: () => inner.close(),
    };
  }

  /**
   * Loads the history of process starts. `nonce` identifies this start. `isUrgent` selects the writes that advance the
   * write counter immediately.
   */
  static async open(
    inner: KeyValueStore,
    clock: Pick<Clock, 'monotonic' | 'after'>,
    nonce: string,
    isWeighty: (op: KeyValueWriteOp) => boolean = () => false,
  ): Promise<DataFolderStartHistory> {
    const lineage = new DataFolderStartHistory(inner, clock, nonce, isWeighty);
    const known = z.array(start).parse(parseStoredJson(await inner.get(NS, 'starts')) ?? []);
    const last = start.optional().parse(parseStoredJson(await inner.get(NS, 'mark')));
    lineage.earlier = known.map((one) => (one.nonce === last?.nonce ? last : one));
    // Save the previous process's final write counter before this process overwrites its row.
    if (last !== undefined) await inner.commit([starts(lineage.earlier)]);
    for await (const [key, value] of inner.iterate(NS, { gte: NOTE, lt: 'note0' })) {
      lineage.notes.set(key.slice(NOTE.length), Buffer.from(value).toString('utf8'));
    }
    return lineage;
  }

  /** Cancels the pending update of the write counter. Call before closing the store. */
  async stop(): Promise<void> {
    this.due?.();
  }

  /** All earlier process starts that were announced to peers, oldest first, followed by the current one. */
  get starts(): readonly DataFolderStartHistoryEntry[] {
    return [...this.earlier, this.now];
  }

  /**
   * Returns up to `max` earlier process starts, for a size-limited message. The start with the requested nonce is
   * always included.
   */
  earlierStarts(max: number, requestedNonce?: string): readonly DataFolderStartHistoryEntry[] {
    return newest(this.earlier, max, [this.noted(KEPT), requestedNonce]);
  }

  get now(): DataFolderStartHistoryEntry {
    return { nonce: this.nonce, mark: this.onDisk };
  }

  /** The write counter's value at the last write that `isUrgent` selected, or 0 if there was none. */
  get weightyMark(): number {
    return this.urgentMark;
  }

  /**
   * Adds this process start to the stored history. Call just before first sending its nonce to a peer, so that starts
   * that no peer saw do not displace known ones.
   */
  announce(): Promise<void> {
    this.announced ??= this.inner
      .commit([starts(newest([...this.earlier, { nonce: this.nonce, mark: 0 }], STARTS_MAX, [this.noted(KEPT)]))])
      .catch((error: unknown) => {
        this.announced = undefined;
        throw error;
      });
    return this.announced;
  }

  /**
   * Pins this process start as the one that peers have on record, so that later starts that they reject cannot push it
   * out of the history.
   */
  keep(): Promise<void> {
    return this.note(KEPT, this.nonce);
  }

  noted(name: string): string | undefined {
    return this.notes.get(name);
  }

  async note(name: string, text: string): Promise<void> {
    if (this.notes.get(name) === text) return;
    this.notes.set(name, text);
    await this.inner.commit([{ ns: NS, key: NOTE + name, value: text }]);
  }

  private async commit(ops: readonly KeyValueWriteOp[]): Promise<void> {
    if (ops.length === 0) return;
    if (ops.every((op) => 'isDerived' in op)) return this.inner.commit(ops);
    if (ops.some(this.isUrgent)) {
      this.urgentMark = Math.max(this.urgentMark, await this.mark(ops));
      return;
    }
    const sinceMs = this.clock.monotonic() - this.markedAt;
    if (sinceMs < STORE_WRITE_COUNTER_SAVE_INTERVAL_MS) {
      this.due ??= this.clock.after(STORE_WRITE_COUNTER_SAVE_INTERVAL_MS - sinceMs, () => {
        this.due = undefined;
        // Ignore a failure to save the write counter: ordinary writes will report the disk failure themselves.
        this.mark([]).catch(() => {});
      });
      return this.inner.commit(ops);
    }
    await this.mark(ops);
  }

  private async mark(ops: readonly KeyValueWriteOp[]): Promise<number> {
    this.markedAt = this.clock.monotonic();
    this.counted += 1;
    const mark = this.counted;
    const value = JSON.stringify({ nonce: this.nonce, mark } satisfies DataFolderStartHistoryEntry);
    await this.inner.commit([...ops, { ns: NS, key: 'mark', value }]);
    this.onDisk = Math.max(this.onDisk, mark);
    return mark;
  }
}

function starts(all: readonly DataFolderStartHistoryEntry[]): KeyValueWriteOp {
  return { ns: NS, key: 'starts', value: JSON.stringify(all) };
}
