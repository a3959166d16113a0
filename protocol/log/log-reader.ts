/**
 * Reads the log for peers, always from disk. Memory may hold uncommitted entries, and an entry that was sent to a peer
 * but then lost in a failed write would fork the segment.
 */

import { type AccountLogEntry, formatSegmentKey, type LogWriterId, type SegmentKey } from '../account/entry.js';
import { sanitiseForDisplay } from '../runtime/errors.js';
import type { Store, StoreKeyRange } from '../runtime/store/store.js';
import type { JournalItem } from './account-log.js';
import { getEntryStoreKey, keyRangeUnder, LOG_NAMESPACE, toSortableKey } from './namespaces.js';
import {
  journalEndRowSchema,
  journalRowSchema,
  type LogRowReader,
  type SegmentPositionRow,
  segmentPositionRowSchema,
  segmentRowSchema,
} from './rows.js';
import {
  decodeEntry,
  ENTRY_BATCH_BYTES_MAX,
  extendChainHash,
  hashSegmentHeader,
  type SegmentEntryBatch,
  type SegmentHead,
  toHex,
  type VersionVector,
} from './segment.js';
import type { SegmentAuthenticator } from './trust.js';

export const JOURNAL_ITEMS_PER_READ_MAX = 10_000;
const HEADS_MAX = 1000;

export interface ReplicationLogReaderDeps {
  store: Pick<Store, 'get' | 'iterate'>;
  rows: LogRowReader;
  trust: Pick<SegmentAuthenticator, 'self' | 'signHead'>;
  isErased?: ((account: string) => boolean) | undefined;
}

export class ReplicationLogReader {
  constructor(private readonly deps: ReplicationLogReaderDeps) {}

  async *accounts(after = ''): AsyncIterable<string> {
    for await (const [account] of this.deps.store.iterate(LOG_NAMESPACE.account, { gt: after })) {
      if (!this.deps.isErased?.(account)) yield account;
    }
  }

  async vector(account: string): Promise<VersionVector> {
    const vector: VersionVector = {};
    if (this.deps.isErased?.(account)) return vector;
    for await (const [text, bytes] of this.deps.store.iterate(LOG_NAMESPACE.position, keyRangeUnder(account))) {
      const { seq, hash } = this.deps.rows.json(segmentPositionRowSchema, LOG_NAMESPACE.position, text, bytes);
      vector[text] = { seq, hash };
    }
    return vector;
  }

  async position(text: string): Promise<SegmentPositionRow | undefined> {
    const bytes = await this.deps.store.get(LOG_NAMESPACE.position, text);
    return bytes && this.deps.rows.json(segmentPositionRowSchema, LOG_NAMESPACE.position, text, bytes);
  }

  async entry(key: SegmentKey, seq: number): Promise<AccountLogEntry | undefined> {
    return (await this.chained(key, seq))?.entry;
  }

  /**
   * Returns the chain hash and timestamp of an entry that must exist.
   * @throws `log/corrupt`
   */
  async needed(key: SegmentKey, seq: number): Promise<{ hash: Uint8Array; time: string }> {
    const found = await this.chained(key, seq);
    if (!found)
      throw this.deps.rows.corrupt(LOG_NAMESPACE.entry, getEntryStoreKey(formatSegmentKey(key), seq), 'it is missing');
    return { hash: found.hash, time: found.entry.time };
  }

  private async chained(
    key: SegmentKey,
    seq: number,
  ): Promise<{ hash: Uint8Array; entry: AccountLogEntry } | undefined> {
    const name = getEntryStoreKey(formatSegmentKey(key), seq);
    const row = await this.deps.store.get(LOG_NAMESPACE.entry, name);
    if (row === undefined) return undefined;
    const { hash, bytes } = this.deps.rows.entry(name, row);
    try {
      return { hash, entry: decodeEntry(key, bytes) };
    } catch (error) {
      throw this.deps.rows.corrupt(LOG_NAMESPACE.entry, name, sanitiseForDisplay((error as Error).message), error);
    }
  }

  /** Reads a signed batch of a segment's entries. See `AccountLog.read`. */
  async run(
    key: SegmentKey,
    from: number,
    maxBytes: number,
    through = Number.POSITIVE_INFINITY,
  ): Promise<SegmentEntryBatch | undefined> {
    const { store, rows, trust } = this.deps;
    const text = formatSegmentKey(key);
    const headerBytes = await store.get(LOG_NAMESPACE.segment, text);
    if (headerBytes === undefined || this.deps.isErased?.(key.account)) return undefined;
    const { node, lease, base } = rows.json(segmentRowSchema, LOG_NAMESPACE.segment, text, headerBytes);
    // For another node's segment, take its length from the stored signed heads. A separately read length could disagree
    // with them after a concurrent write.
    const heads = node === trust.self ? undefined : await this.heads(text, Math.max(1, Math.floor(from) - 1));
    const last = heads ? Math.max(0, ...heads.keys()) : (await this.position(text))?.seq;
    if (last === undefined) throw rows.corrupt(LOG_NAMESPACE.position, text, 'it is missing');
    // This node wrote the segment with a key that it no longer has, so no head can be signed.
    if (last === 0) return undefined;
    const first = Math.min(Math.max(1, Math.floor(from)), last + 1);
    const start = first === 1 ? hashSegmentHeader({ key, lease, base }) : (await this.needed(key, first - 1)).hash;
    const entries: Uint8Array[] = [];
    // The last valid end of the batch: any entry in this node's own segment, otherwise a signed head.
    let end = { length: 0, hash: start };
    let hash = start;
    let bytesRead = 0;
    const limit = Math.min(maxBytes, ENTRY_BATCH_BYTES_MAX);
    // This node's own segment can be cut at any entry, so do not read past `through`.
    const until = heads ? last : Math.min(last, Math.max(first, through));
    const range = { gte: getEntryStoreKey(text, first), lte: getEntryStoreKey(text, until), limit: until - first + 1 };
    for await (const [name, row] of first > last ? [] : store.iterate(LOG_NAMESPACE.entry, range)) {
      const stored = rows.entry(name, row);
      const seq = first + entries.length;
      if (name !== getEntryStoreKey(text, seq))
        throw rows.corrupt(LOG_NAMESPACE.entry, getEntryStoreKey(text, seq), 'it is missing');
      bytesRead += stored.bytes.byteLength;
      // Always read up to the first valid end, so that a reader with a small limit still makes progress.
      if ((bytesRead > limit || seq > through) && end.length > 0) break;
      hash = extendChainHash(hash, stored.bytes);
      if (Buffer.compare(hash, stored.hash) !== 0)
        throw rows.corrupt(LOG_NAMESPACE.entry, name, 'its hash does not match');
      entries.push(stored.bytes);
      if (heads === undefined || heads.has(seq)) end = { length: entries.length, hash };
    }
    if (end.length === 0 && first <= last) {
      throw rows.corrupt(LOG_NAMESPACE.entry, getEntryStoreKey(text, first + entries.length), 'it is missing');
    }
    const head: SegmentHead = { ...key, seq: first + end.length - 1, hash: toHex(end.hash) };
    return {
      key,
      lease,
      base,
      from: first,
      entries: entries.slice(0, end.length),
      head: heads?.get(head.seq) ?? trust.signHead(head),
    };
  }

  async journal(writer: LogWriterId, position: number, limit: number): Promise<JournalItem[]> {
    const { store, rows } = this.deps;
    const first = Math.max(1, Math.floor(position));
    const items: JournalItem[] = [];
    const range = {
      gte: `${writer}/${toSortableKey(first)}`,
      lt: keyRangeUnder(writer).lt,
      limit: Math.min(Math.max(0, limit), JOURNAL_ITEMS_PER_READ_MAX),
    };
    for await (const [name, bytes] of store.iterate(LOG_NAMESPACE.journal, range)) {
      const expected = `${writer}/${toSortableKey(first + items.length)}`;
      if (name !== expected) throw rows.corrupt(LOG_NAMESPACE.journal, expected, 'it is missing');
      const { account, epoch, seq } = rows.json(journalRowSchema, LOG_NAMESPACE.journal, name, bytes);
      const item = { position: first + items.length, key: { account, epoch, writer }, seq };
      items.push(this.deps.isErased?.(account) ? { ...item, isErased: true } : item);
    }
    return items;
  }

  async writers(): Promise<{ writer: LogWriterId; last: number }[]> {
    const writers: { writer: LogWriterId; last: number }[] = [];
    for await (const [writer, bytes] of this.deps.store.iterate(LOG_NAMESPACE.writer)) {
      const { last } = this.deps.rows.json(journalEndRowSchema, LOG_NAMESPACE.writer, writer, bytes);
      if (last > 0) writers.push({ writer, last });
    }
    return writers;
  }

  /** Returns up to `HEADS_MAX` signed heads starting at `from`, or the last head if there are none after it. */
  private async heads(text: string, from: number): Promise<Map<number, string>> {
    const heads = new Map<number, string>();
    const collect = async (range: StoreKeyRange) => {
      for await (const [name, token] of this.deps.store.iterate(LOG_NAMESPACE.head, range)) {
        heads.set(Number(name.slice(text.length + 1)), Buffer.from(token).toString('utf8'));
      }
    };
    await collect({ gte: getEntryStoreKey(text, from), lt: keyRangeUnder(text).lt, limit: HEADS_MAX });
    if (heads.size === 0) await collect({ ...keyRangeUnder(text), reverse: true, limit: 1 });
    return heads;
  }
}
