/**
 * Reads the log for peers, from disk or from a cache of committed entries. An account's state may hold uncommitted
 * entries, and one that was sent to a peer but then lost in a failed write would fork the segment.
 */

import {
  type AccountLogEntry,
  type AccountLogSegmentKey,
  type AccountLogWriterProcessId,
  formatSegmentKey,
} from '../account/entry.js';
import type { KeyValueStore, StoreKeyRange } from '../runtime/store/store.js';
import type { AccountLogJournalItem } from './account-log.js';
import { createStoredEntryReader } from './entry-walk.js';
import type { JournalTailCache } from './journal-tail.js';
import { joinLongEntry } from './long-entries.js';
import { ACCOUNT_LOG_DB_NAMESPACES, getAccountLogEntryDbKey, keyRangeUnder, toSortableKey } from './namespaces.js';
import {
  type AccountLogRowParser,
  type AccountLogSegmentEndRow,
  accountLogJournalRowSchema,
  accountLogSegmentEndRowSchema,
  accountLogSegmentRowSchema,
  logJournalLastPositionSchema,
} from './rows.js';
import {
  ACCOUNT_LOG_BATCH_BYTES_MAX,
  type AccountLogSegmentHead,
  extendChainHash,
  hashSegmentHeader,
  type LogSegmentEntryBatch,
  toHex,
  type VersionVector,
} from './segment.js';
import type { AccountLogSegmentAuthenticator } from './trust.js';

export const ACCOUNT_LOG_JOURNAL_READ_ITEMS_MAX = 10_000;
const HEADS_MAX = 1000;

interface JournalEnd {
  writer: AccountLogWriterProcessId;
  last: number;
}

export interface AccountLogReplicationReaderDeps {
  store: Pick<KeyValueStore, 'get' | 'getSync' | 'iterate'>;
  rows: AccountLogRowParser;
  trust: Pick<AccountLogSegmentAuthenticator, 'self' | 'signHead'>;
  /** Returns the cache of this process's latest entries, unless the disk may have entries that it lacks. */
  tail: () => JournalTailCache | undefined;
  isErased: (account: string) => boolean;
}

export class AccountLogReplicationReader {
  /** The journals as last read from disk. Only that of the writer `current` can have grown since. */
  private listed: { current: AccountLogWriterProcessId; writers: JournalEnd[] } | undefined;

  constructor(private readonly deps: AccountLogReplicationReaderDeps) {}

  async *accounts(after = ''): AsyncIterable<string> {
    for await (const [account] of this.deps.store.iterate(ACCOUNT_LOG_DB_NAMESPACES.account, { gt: after })) {
      if (!this.deps.isErased(account)) yield account;
    }
  }

  async vector(account: string): Promise<VersionVector> {
    const vector: VersionVector = {};
    if (this.deps.isErased(account)) return vector;
    for await (const [text, bytes] of this.deps.store.iterate(
      ACCOUNT_LOG_DB_NAMESPACES.position,
      keyRangeUnder(account),
    )) {
      const { seq, hash } = this.deps.rows.json(
        accountLogSegmentEndRowSchema,
        ACCOUNT_LOG_DB_NAMESPACES.position,
        text,
        bytes,
      );
      vector[text] = { seq, hash };
    }
    return vector;
  }

  async position(text: string): Promise<AccountLogSegmentEndRow | undefined> {
    const bytes = await this.deps.store.get(ACCOUNT_LOG_DB_NAMESPACES.position, text);
    return bytes && this.deps.rows.json(accountLogSegmentEndRowSchema, ACCOUNT_LOG_DB_NAMESPACES.position, text, bytes);
  }

  async entry(key: AccountLogSegmentKey, seq: number): Promise<AccountLogEntry | undefined> {
    const cached = this.deps.tail()?.entry(key, seq);
    if (cached !== undefined) return cached;
    const entry = (await this.chained(key, seq))?.entry;
    return entry && joinLongEntry(entry, createStoredEntryReader(this.deps, key));
  }

  /**
   * Returns the chain hash and timestamp of an entry that must exist.
   * @throws `log/corrupt`
   */
  async needed(key: AccountLogSegmentKey, seq: number): Promise<{ hash: Uint8Array; time: string }> {
    const found = await this.chained(key, seq);
    if (!found)
      throw this.deps.rows.corrupt(
        ACCOUNT_LOG_DB_NAMESPACES.entry,
        getAccountLogEntryDbKey(formatSegmentKey(key), seq),
        'it is missing',
      );
    return { hash: found.hash, time: found.entry.time };
  }

  async chained(
    key: AccountLogSegmentKey,
    seq: number,
  ): Promise<{ hash: Uint8Array; entry: AccountLogEntry } | undefined> {
    const name = getAccountLogEntryDbKey(formatSegmentKey(key), seq);
    const row = await this.deps.store.get(ACCOUNT_LOG_DB_NAMESPACES.entry, name);
    return row && this.deps.rows.decodedEntry(key, name, row);
  }

  /** Reads a signed batch of a segment's entries. See `AccountLog.read`. */
  async run(
    key: AccountLogSegmentKey,
    from: number,
    maxBytes: number,
    through = Number.POSITIVE_INFINITY,
  ): Promise<LogSegmentEntryBatch | undefined> {
    const { store, rows, trust } = this.deps;
    const limit = Math.min(maxBytes, ACCOUNT_LOG_BATCH_BYTES_MAX);
    const cached = this.deps.tail()?.run(key, from, through, limit);
    if (cached !== undefined && !this.deps.isErased(key.account)) return cached;
    const text = formatSegmentKey(key);
    const headerBytes = await store.get(ACCOUNT_LOG_DB_NAMESPACES.segment, text);
    if (headerBytes === undefined || this.deps.isErased(key.account)) return undefined;
    const { node, lease, base } = rows.json(
      accountLogSegmentRowSchema,
      ACCOUNT_LOG_DB_NAMESPACES.segment,
      text,
      headerBytes,
    );
    // For another node's segment, take its length from the stored signed heads. A separately read length could disagree
    // with them after a concurrent write.
    const heads = node === trust.self ? undefined : await this.heads(text, Math.max(1, Math.floor(from)), through);
    const last = heads ? Math.max(0, ...heads.keys()) : (await this.position(text))?.seq;
    if (last === undefined) throw rows.corrupt(ACCOUNT_LOG_DB_NAMESPACES.position, text, 'it is missing');
    // This node wrote the segment with a key that it no longer has, so no head can be signed.
    if (last === 0) return undefined;
    const first = Math.min(Math.max(1, Math.floor(from)), last + 1);
    const start = first === 1 ? hashSegmentHeader({ key, lease, base }) : (await this.needed(key, first - 1)).hash;
    const entries: Uint8Array[] = [];
    // The last valid end of the batch: any entry in this node's own segment, otherwise a signed head.
    let end = { length: 0, hash: start };
    let hash = start;
    let bytesRead = 0;
    // A batch from this node's own segment may end at any entry, not only at a signed head, so do not read past
    // `through`.
    const until = heads ? last : Math.min(last, Math.max(first, through));
    const range = {
      gte: getAccountLogEntryDbKey(text, first),
      lte: getAccountLogEntryDbKey(text, until),
      limit: until - first + 1,
    };
    for await (const [name, row] of first > last ? [] : store.iterate(ACCOUNT_LOG_DB_NAMESPACES.entry, range)) {
      const stored = rows.entry(name, row);
      const seq = first + entries.length;
      if (name !== getAccountLogEntryDbKey(text, seq))
        throw rows.corrupt(ACCOUNT_LOG_DB_NAMESPACES.entry, getAccountLogEntryDbKey(text, seq), 'it is missing');
      bytesRead += stored.bytes.byteLength;
      // Apply the limits only after reaching an entry at which a batch may end, so that a reader with a small limit
      // still makes progress.
      if ((bytesRead > limit || seq > through) && end.length > 0) break;
      hash = extendChainHash(hash, stored.bytes);
      if (Buffer.compare(hash, stored.hash) !== 0)
        throw rows.corrupt(ACCOUNT_LOG_DB_NAMESPACES.entry, name, 'its hash does not match');
      entries.push(stored.bytes);
      if (heads === undefined || heads.has(seq)) end = { length: entries.length, hash };
    }
    if (end.length === 0 && first <= last) {
      throw rows.corrupt(
        ACCOUNT_LOG_DB_NAMESPACES.entry,
        getAccountLogEntryDbKey(text, first + entries.length),
        'it is missing',
      );
    }
    const head: AccountLogSegmentHead = { ...key, seq: first + end.length - 1, hash: toHex(end.hash) };
    return {
      key,
      lease,
      base,
      from: first,
      entries: entries.slice(0, end.length),
      head: heads?.get(head.seq) ?? trust.signHead(head),
    };
  }

  async journal(writer: AccountLogWriterProcessId, position: number, limit: number): Promise<AccountLogJournalItem[]> {
    const { store, rows } = this.deps;
    const first = Math.max(1, Math.floor(position));
    const items: AccountLogJournalItem[] = [];
    const range = {
      gte: `${writer}/${toSortableKey(first)}`,
      lt: keyRangeUnder(writer).lt,
      limit: Math.min(Math.max(0, limit), ACCOUNT_LOG_JOURNAL_READ_ITEMS_MAX),
    };
    const markErased = (item: AccountLogJournalItem): AccountLogJournalItem =>
      this.deps.isErased(item.key.account) ? { ...item, isErased: true } : item;
    const cached = this.deps.tail()?.journal(writer, first, range.limit);
    if (cached !== undefined) return cached.map(markErased);
    for await (const [name, bytes] of store.iterate(ACCOUNT_LOG_DB_NAMESPACES.journal, range)) {
      const expected = `${writer}/${toSortableKey(first + items.length)}`;
      if (name !== expected) throw rows.corrupt(ACCOUNT_LOG_DB_NAMESPACES.journal, expected, 'it is missing');
      const { account, epoch, seq } = rows.json(
        accountLogJournalRowSchema,
        ACCOUNT_LOG_DB_NAMESPACES.journal,
        name,
        bytes,
      );
      items.push(markErased({ position: first + items.length, key: { account, epoch, writer }, seq }));
    }
    return items;
  }

  async writers(): Promise<JournalEnd[]> {
    const end = this.deps.tail()?.end;
    if (end === undefined) return this.readWriters();
    if (this.listed?.current !== end.writer) this.listed = { current: end.writer, writers: await this.readWriters() };
    return this.listed.writers.map(({ writer, last }) => ({
      writer,
      last: writer === end.writer ? Math.max(last, end.position) : last,
    }));
  }

  private async readWriters(): Promise<JournalEnd[]> {
    const writers: JournalEnd[] = [];
    for await (const [writer, bytes] of this.deps.store.iterate(ACCOUNT_LOG_DB_NAMESPACES.writer)) {
      const { last } = this.deps.rows.json(
        logJournalLastPositionSchema,
        ACCOUNT_LOG_DB_NAMESPACES.writer,
        writer,
        bytes,
      );
      if (last > 0) writers.push({ writer, last });
    }
    return writers;
  }

  /** Returns up to `HEADS_MAX` signed heads from `from` to `through`, or else the next head, or else the last one. */
  private async heads(text: string, from: number, through: number): Promise<Map<number, string>> {
    const heads = new Map<number, string>();
    const collect = async (range: StoreKeyRange) => {
      for await (const [name, token] of this.deps.store.iterate(ACCOUNT_LOG_DB_NAMESPACES.head, range)) {
        heads.set(Number(name.slice(text.length + 1)), Buffer.from(token).toString('utf8'));
      }
    };
    const gte = getAccountLogEntryDbKey(text, from);
    const lte = getAccountLogEntryDbKey(text, Math.min(through, Number.MAX_SAFE_INTEGER));
    await collect({ gte, lte, limit: HEADS_MAX });
    if (heads.size === 0) await collect({ gte, lt: keyRangeUnder(text).lt, limit: 1 });
    if (heads.size === 0) await collect({ ...keyRangeUnder(text), reverse: true, limit: 1 });
    return heads;
  }
}
