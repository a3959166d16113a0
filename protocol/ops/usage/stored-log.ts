/**
 * Reads account logs directly from the store. Views are not used, because a full scan would evict active users' views
 * from the cache, and a view can be ahead of the disk.
 */

import { type AccountLogEntry, getStampTime } from '../../account/entry.js';
import type { StampedAccountRecord } from '../../account/patch.js';
import type { AccountRecordKind, AccountRecordsByKind } from '../../account/records.js';
import type { AccountLog } from '../../log/account-log.js';
import { createStoredEntryReader } from '../../log/entry-walk.js';
import { parseHybridTime } from '../../log/hybrid-clock.js';
import { joinLongEntries } from '../../log/long-entries.js';
import { toPlainRecord } from '../../log/merge.js';
import {
  ACCOUNT_LOG_DB_NAMESPACES,
  getAccountLogEntryDbKey,
  getAccountRecordDbKey,
  keyRangeUnder,
  parseSegmentKey,
} from '../../log/namespaces.js';
import { ACCOUNT_LOG_REDUCER_VERSION } from '../../log/reduce.js';
import {
  AccountLogRowParser,
  accountLogSegmentEndRowSchema,
  accountLogSegmentRowSchema,
  accountLogSummaryRowSchema,
} from '../../log/rows.js';
import { decodeAccountLogEntry } from '../../log/segment.js';
import { WRONG_CLOCK_SKEW_THRESHOLD_MS } from '../../runtime/cautious-clock.js';
import type { KeyValueStore } from '../../runtime/store/store.js';

export interface AccountRecordWithLastWrite<K extends AccountRecordKind> {
  record: AccountRecordsByKind[K];
  /** When the record was first written to the log. */
  writtenAt: number;
  writer: string;
  /** Whether the record was created more than once, as when two homes schedule the same workflow step. */
  isRepeated: boolean;
  /** The timestamp of the entry that set the record's `content`. */
  contentStamp: string | undefined;
}

export function hybridTimeToMs(stampOrTime: string): number {
  return parseHybridTime(getStampTime(stampOrTime))?.ms ?? 0;
}

export class StoredAccountLogReader {
  private readonly rows: AccountLogRowParser;

  constructor(
    private readonly deps: {
      store: Pick<KeyValueStore, 'get' | 'getSync' | 'iterate'>;
      log: () => Pick<AccountLog, 'vector' | 'view' | 'ownerOf'>;
    },
    options: { folder: string },
  ) {
    this.rows = new AccountLogRowParser(options);
  }

  /** A page of accounts, in the order of their ids. */
  async accounts(after: string, limit: number): Promise<string[]> {
    const found: string[] = [];
    for await (const [account] of this.deps.store.iterate(ACCOUNT_LOG_DB_NAMESPACES.account, { gt: after, limit })) {
      found.push(account);
    }
    return found;
  }

  /** Returns the last sequence number of each of the account's segments. */
  async ends(account: string): Promise<[segment: string, seq: number][]> {
    return Object.entries(await this.deps.log().vector(account)).map(([segment, { seq }]) => [segment, seq]);
  }

  /**
   * Returns the last sequence number of each segment of a page of accounts, in one scan.
   * @throws `log/corrupt`
   */
  async endsOfPage(page: readonly string[]): Promise<[segment: string, seq: number][]> {
    const ns = ACCOUNT_LOG_DB_NAMESPACES.position;
    const [first, last] = [page[0], page.at(-1)];
    if (first === undefined || last === undefined) return [];
    const ends: [string, number][] = [];
    for await (const [segment, bytes] of this.deps.store.iterate(ns, { gte: first, lt: keyRangeUnder(last).lt })) {
      ends.push([segment, this.rows.json(accountLogSegmentEndRowSchema, ns, segment, bytes).seq]);
    }
    return ends;
  }

  /** Returns the writer ids of the node's processes that have written to the account. */
  async writersAt(node: string, account: string): Promise<Set<string>> {
    const writers = new Set<string>();
    for await (const [writer, at] of this.writers(account)) if (at === node) writers.add(writer);
    return writers;
  }

  /** Returns the node to which a writer id of the account belongs. */
  async nodeOf(writer: string, account: string): Promise<string | undefined> {
    for await (const [one, node] of this.writers(account)) if (one === writer) return node;
    return undefined;
  }

  private async *writers(account: string): AsyncGenerator<[writer: string, node: string]> {
    for await (const [text, bytes] of this.deps.store.iterate(
      ACCOUNT_LOG_DB_NAMESPACES.segment,
      keyRangeUnder(account),
    )) {
      const { node } = this.rows.json(accountLogSegmentRowSchema, ACCOUNT_LOG_DB_NAMESPACES.segment, text, bytes);
      yield [text.slice(-16), node];
    }
  }

  /** Rebuilds the account's records from its entries if a different reducer version produced them. */
  async refold(account: string): Promise<void> {
    const bytes = await this.deps.store.get(ACCOUNT_LOG_DB_NAMESPACES.account, account);
    const row = bytes && this.rows.json(accountLogSummaryRowSchema, ACCOUNT_LOG_DB_NAMESPACES.account, account, bytes);
    if (row && row.reducer !== ACCOUNT_LOG_REDUCER_VERSION) await this.deps.log().view(account);
  }

  /**
   * Reads an inclusive range of a segment's entries.
   * @throws `log/corrupt`
   */
  async entries(segment: string, from: number, through: number): Promise<AccountLogEntry[]> {
    const ns = ACCOUNT_LOG_DB_NAMESPACES.entry;
    const key = parseSegmentKey(segment);
    if (key === undefined) throw this.rows.corrupt(ns, segment, 'its key is not a valid segment key');
    const entries: AccountLogEntry[] = [];
    const range = { gte: getAccountLogEntryDbKey(segment, from), lte: getAccountLogEntryDbKey(segment, through) };
    for await (const [name, row] of this.deps.store.iterate(ns, range)) {
      entries.push(decodeAccountLogEntry(key, this.rows.entry(name, row).bytes));
    }
    if (entries.length <= through - from) throw this.rows.corrupt(ns, segment, 'an entry is missing');
    return joinLongEntries(entries, createStoredEntryReader({ store: this.deps.store, rows: this.rows }, key));
  }

  /** Reads a record. Returns undefined if the entry that creates it has not arrived. */
  async record<K extends AccountRecordKind>(
    account: string,
    kind: K,
    id: string,
  ): Promise<AccountRecordWithLastWrite<K> | undefined> {
    const key = getAccountRecordDbKey(account, kind, id);
    const bytes = await this.deps.store.get(ACCOUNT_LOG_DB_NAMESPACES.record, key);
    const stored = bytes && this.rows.record(key, bytes);
    if (stored?.created === undefined) return undefined;
    return {
      record: toPlainRecord(stored) as unknown as AccountRecordsByKind[K],
      writtenAt: firstWritten(stored, hybridTimeToMs(stored.created)),
      writer: stored.created.slice(16),
      isRepeated: stored.last.createdAt?.[0] !== stored.created,
      contentStamp: stored.best.content?.stamp,
    };
  }

  ownerOf(id: string): Promise<string | undefined> {
    return this.deps.log().ownerOf(id);
  }
}

/**
 * Returns a record's creation time. If a fast clock dated its entry in the future, uses the record's own `createdAt`,
 * which all holders agree on.
 */
function firstWritten({ applied, last }: StampedAccountRecord, stampMs: number): number {
  const createdAt = last.createdAt?.[1];
  return stampMs > applied + WRONG_CLOCK_SKEW_THRESHOLD_MS && typeof createdAt === 'number' ? createdAt : stampMs;
}
