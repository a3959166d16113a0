/**
 * Persists an account's record index, as pages and a short list of recent changes. Each batch writes its changed entries
 * as one numbered change row, so the cost of an append does not grow with the account. Once there are too many, the batch
 * also deletes the oldest change rows, and rewrites those of their pages that are outdated.
 * Opening an account reads the pages, and then the change rows in order. That is right even for a page that is newer than
 * a change row, because all later change rows are still there.
 */
import type { KeyValueStore, KeyValueWriteOp } from '../runtime/store/store.js';
import { ACCOUNT_LOG_DB_NAMESPACES, keyRangeUnder, toSortableKey } from './namespaces.js';
import { AccountRecordIndex } from './record-index.js';
import type { AccountRecordIndexEntry } from './record-index-entry.js';
import { packRecordIndexPage, unpackRecordIndexPage } from './record-index-page.js';
import { type AccountLogRowParser, createJsonPutOp } from './rows.js';
import type { PendingAccountRecordIndexWrites } from './view.js';

/** Limits on an account's change rows and on the entries in them, which are several times slower to load than pages. */
export const RECORD_INDEX_CHANGE_ROWS_MAX = 128;
export const RECORD_INDEX_CHANGE_ENTRIES_MAX = 2048;

/** Entries per page, in the order in which they were first indexed. A collection's entry lists all its elements. */
export function getIndexPageSize(kind: string): number {
  return kind === 'collection' ? 64 : 512;
}

interface IndexReaderDeps {
  store: Pick<KeyValueStore, 'iterate' | 'getSync'>;
  rows: AccountLogRowParser;
}

type EntriesByKind = [kind: string, entries: AccountRecordIndexEntry[]][];

export interface StoredAccountRecordIndex {
  outlines: AccountRecordIndex;
  times: Map<string, number>;
  /** The sequence number of the last change row. */
  last: number;
}

/** Converts a view's index changes to store operations. `last` is the number of the latest change row. */
export function createIndexUpdateOps(
  account: string,
  { outlines, times, index }: PendingAccountRecordIndexWrites,
  last: number,
): { ops: KeyValueWriteOp[]; last: number } {
  const changed: EntriesByKind = Array.from(outlines, ([kind, entries]) => [kind, [...entries.values()]]);
  const ops = changed.length === 0 ? [] : getChangeRows(index).write(account, ++last, changed);
  for (const [name, applied] of times) {
    ops.push({ ns: ACCOUNT_LOG_DB_NAMESPACES.changed, key: `${account}/${name}`, value: String(applied) });
  }
  return { ops, last };
}

/** Tracks the stored change rows of one index, and the pages that they outdate. */
class ChangeRows {
  private readonly rows: { number: number; size: number }[] = [];
  private size = 0;
  /** The outdated pages by key, each with the first change row that it lacks. They are in the order of those rows. */
  private readonly outdated = new Map<string, { kind: string; start: number; since: number }>();

  constructor(private readonly index: AccountRecordIndex) {}

  /** Registers a change row, whose entries must be in the index already. */
  add(number: number, changed: EntriesByKind): void {
    let size = 0;
    for (const [kind, entries] of changed) {
      size += entries.length;
      const pageSize = getIndexPageSize(kind);
      for (const page of new Set(entries.map(({ id }) => Math.floor(this.index.positionOf(kind, id) / pageSize)))) {
        const start = page * pageSize;
        const key = getPageKey(kind, start);
        if (!this.outdated.has(key)) this.outdated.set(key, { kind, start, since: number });
      }
    }
    this.rows.push({ number, size });
    this.size += size;
  }

  /** Returns the operations that store a batch's entries, and that keep the change rows within their limits. */
  write(account: string, number: number, changed: EntriesByKind): KeyValueWriteOp[] {
    const ns = ACCOUNT_LOG_DB_NAMESPACES.outline;
    const ops: KeyValueWriteOp[] = [];
    this.add(number, changed);
    let dropped = 0;
    while (this.rows.length > RECORD_INDEX_CHANGE_ROWS_MAX || this.size > RECORD_INDEX_CHANGE_ENTRIES_MAX) {
      const oldest = this.rows.shift() as { number: number; size: number };
      this.size -= oldest.size;
      dropped = oldest.number;
      if (dropped < number) ops.push({ ns, key: `${account}/${toSortableKey(dropped)}`, delete: true });
    }
    if (dropped < number)
      ops.push(createJsonPutOp(ns, `${account}/${toSortableKey(number)}`, Object.fromEntries(changed)));
    for (const [key, { kind, start, since }] of this.outdated) {
      if (since > dropped) break;
      const entries = this.index.entriesOf(kind).slice(start, start + getIndexPageSize(kind));
      ops.push(createIndexPagePutOp(account, kind, start, entries));
      this.outdated.delete(key);
    }
    return ops;
  }
}

const changeRowsByIndex = new WeakMap<AccountRecordIndex, ChangeRows>();

function getChangeRows(index: AccountRecordIndex): ChangeRows {
  const rows = changeRowsByIndex.get(index) ?? new ChangeRows(index);
  changeRowsByIndex.set(index, rows);
  return rows;
}

/** Returns the operation that stores the page whose first entry has the position `start`. */
export function createIndexPagePutOp(
  account: string,
  kind: string,
  start: number,
  entries: readonly AccountRecordIndexEntry[],
): KeyValueWriteOp {
  const key = `${account}/${getPageKey(kind, start)}`;
  return { ns: ACCOUNT_LOG_DB_NAMESPACES.outline, key, value: packRecordIndexPage(entries) };
}

function getPageKey(kind: string, start: number): string {
  return `${kind}/${toSortableKey(start)}`;
}

/**
 * Loads an account's record index.
 * @throws `log/corrupt`
 */
export async function readRecordIndex(
  { store, rows }: IndexReaderDeps,
  account: string,
): Promise<StoredAccountRecordIndex> {
  const outlines = new AccountRecordIndex();
  const changes: { number: number; changed: EntriesByKind }[] = [];
  const ns = ACCOUNT_LOG_DB_NAMESPACES.outline;
  for await (const [key, bytes] of store.iterate(ns, keyRangeUnder(account))) {
    const [, kindOrNumber = '', start] = key.split('/');
    if (start === undefined) {
      changes.push({ number: Number(kindOrNumber), changed: rows.outlines(key, bytes) });
      continue;
    }
    const entries = unpackRecordIndexPage(bytes);
    if (entries === undefined) throw rows.corrupt(ns, key, 'its checksum does not match');
    if (Number(start) !== outlines.entriesOf(kindOrNumber).length)
      throw rows.corrupt(ns, key, 'the page before it is missing');
    outlines.load(kindOrNumber, entries, true);
  }
  for (const { number, changed } of changes) {
    for (const [kind, entries] of changed) outlines.load(kind, entries);
    getChangeRows(outlines).add(number, changed);
  }
  const times = new StoredChangeTimes({ store, rows }, account, outlines);
  await readHistoryChangeTimes({ store, rows }, account, times);
  return { outlines, times, last: changes.at(-1)?.number ?? 0 };
}

/** Adds the change time of each of the account's histories to `times`. */
export async function readHistoryChangeTimes(
  { store, rows }: IndexReaderDeps,
  account: string,
  times: Map<string, number>,
): Promise<void> {
  for await (const [key, bytes] of store.iterate(
    ACCOUNT_LOG_DB_NAMESPACES.changed,
    keyRangeUnder(`${account}/history`),
  )) {
    times.set(key.slice(account.length + 1), parseChangeTime(rows, key, bytes));
  }
}

/** Change times by `kind/id`. Those of collections are read on demand, because most are nested and never listed. */
class StoredChangeTimes extends Map<string, number> {
  private readonly storedCollections: number;

  constructor(
    private readonly deps: IndexReaderDeps,
    private readonly account: string,
    private readonly index: AccountRecordIndex,
  ) {
    super();
    this.storedCollections = index.entriesOf('collection').length;
  }

  override get(name: string): number | undefined {
    const known = super.get(name);
    if (known !== undefined || !name.startsWith('collection/')) return known;
    if (this.index.positionOf('collection', name.slice('collection/'.length)) >= this.storedCollections)
      return undefined;
    const key = `${this.account}/${name}`;
    const bytes = this.deps.store.getSync(ACCOUNT_LOG_DB_NAMESPACES.changed, key);
    const time = bytes === undefined ? 0 : parseChangeTime(this.deps.rows, key, bytes);
    this.set(name, time);
    return time;
  }
}

function parseChangeTime(rows: AccountLogRowParser, key: string, bytes: Uint8Array): number {
  const time = Number(Buffer.from(bytes).toString('latin1'));
  if (!Number.isSafeInteger(time)) throw rows.corrupt(ACCOUNT_LOG_DB_NAMESPACES.changed, key, 'it is not a timestamp');
  return time;
}
