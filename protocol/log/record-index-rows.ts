/**
 * Persists an account's record index. Each batch writes its changed record summaries as one numbered row, so the cost
 * of an append does not grow with the account. Later rows override earlier ones. Opening an account reads only these
 * rows, and compacts small ones if there are many.
 */
import { EventLoopYielder } from '../runtime/event-loop-yielder.js';
import type { KeyValueStore, KeyValueWriteOp } from '../runtime/store/store.js';
import { ACCOUNT_LOG_DB_NAMESPACES, keyRangeUnder, toSortableKey } from './namespaces.js';
import { AccountRecordIndex, type AccountRecordIndexEntry, addRecordIndexEntries } from './record-index.js';
import { type AccountLogRowParser, createJsonPutOp } from './rows.js';
import type { PendingAccountRecordIndexWrites } from './view.js';

/** Loading an account compacts its partly filled record index rows if there are more than this many. */
const SMALL_ROWS_MAX = 64;
/** Maximum number of record summaries per row of an account's record index. Full rows are not compacted again. */
const OUTLINES_PER_ROW = 10_000;
/**
 * Number of record summaries merged during index compaction that count as one unit of work when deciding to yield to
 * the event loop.
 */
const OUTLINES_PER_STEP = 50;

type OutlinesByKind = PendingAccountRecordIndexWrites['outlines'];

interface SmallRow {
  key: string;
  found: [kind: string, AccountRecordIndexEntry[]][];
}

export interface StoredAccountRecordIndex {
  outlines: AccountRecordIndex;
  times: Map<string, number>;
  /** The sequence number of the last index row. */
  last: number;
  /**
   * Store operations that compact the record index's small rows. Committing them is optional, but must precede any
   * other write to the account.
   */
  joining: KeyValueWriteOp[];
}

/** Converts a view's index changes to store operations. `last` is the number of the latest existing row. */
export function createIndexUpdateOps(
  account: string,
  { outlines, times }: PendingAccountRecordIndexWrites,
  last: number,
): { ops: KeyValueWriteOp[]; last: number } {
  const ops: KeyValueWriteOp[] = [];
  for (const batch of splitIntoRows(outlines))
    ops.push(createJsonPutOp(ACCOUNT_LOG_DB_NAMESPACES.outline, rowKey(account, ++last), batch));
  for (const [name, applied] of times) {
    ops.push({ ns: ACCOUNT_LOG_DB_NAMESPACES.changed, key: `${account}/${name}`, value: String(applied) });
  }
  return { ops, last };
}

export async function readRecordIndex(
  { store, rows }: { store: Pick<KeyValueStore, 'iterate'>; rows: AccountLogRowParser },
  account: string,
): Promise<StoredAccountRecordIndex> {
  const outlines = new AccountRecordIndex();
  const times = new Map<string, number>();
  let last = 0;
  let small: SmallRow[] = [];
  for await (const [key, bytes] of store.iterate(ACCOUNT_LOG_DB_NAMESPACES.outline, keyRangeUnder(account))) {
    const all = rows.outlines(key, bytes);
    for (const [kind, batch] of all) outlines.load(kind, batch);
    last = Number(key.slice(account.length + 1));
    if (all.reduce((size, [, batch]) => size + batch.length, 0) >= OUTLINES_PER_ROW) small = [];
    else small.push({ key, found: all });
  }
  const ns = ACCOUNT_LOG_DB_NAMESPACES.changed;
  for await (const [key, bytes] of store.iterate(ns, keyRangeUnder(account))) {
    const applied = Number(Buffer.from(bytes).toString('latin1'));
    if (!Number.isSafeInteger(applied)) throw rows.corrupt(ns, key, 'it is not a timestamp');
    times.set(key.slice(account.length + 1), applied);
  }
  if (small.length <= SMALL_ROWS_MAX) return { outlines, times, last, joining: [] };
  return { outlines, times, ...(await compactRows(account, small, last)) };
}

/**
 * Compacts the small rows of an account's record index. There may be thousands, so it yields to the event loop
 * regularly.
 */
async function compactRows(
  account: string,
  small: readonly SmallRow[],
  last: number,
): Promise<Pick<StoredAccountRecordIndex, 'last' | 'joining'>> {
  const ns = ACCOUNT_LOG_DB_NAMESPACES.outline;
  const slices = new EventLoopYielder('opening an account');
  const joined: OutlinesByKind = new Map();
  const joining: KeyValueWriteOp[] = [];
  for (const { key, found } of small) {
    joining.push({ ns, key, delete: true });
    for (const [kind, batch] of found) {
      addRecordIndexEntries(joined, kind, batch);
      if (slices.isDue(batch.length / OUTLINES_PER_STEP)) await slices.pause();
    }
  }
  for (const batch of splitIntoRows(joined)) {
    // Encode now, because the store would otherwise encode all strings of the batch without yielding.
    joining.push({ ns, key: rowKey(account, ++last), value: Buffer.from(JSON.stringify(batch)) });
    await slices.pause();
  }
  return { last, joining };
}

/** Returns the operations that delete an account's record index, before a rebuild. */
export async function createRecordIndexDeletionOps(
  store: Pick<KeyValueStore, 'iterate'>,
  account: string,
): Promise<KeyValueWriteOp[]> {
  const ops: KeyValueWriteOp[] = [];
  for (const ns of [ACCOUNT_LOG_DB_NAMESPACES.outline, ACCOUNT_LOG_DB_NAMESPACES.changed]) {
    for await (const [key] of store.iterate(ns, keyRangeUnder(account))) ops.push({ ns, key, delete: true });
  }
  return ops;
}

function* splitIntoRows(outlines: OutlinesByKind): Generator<{ [kind: string]: AccountRecordIndexEntry[] }> {
  let piece: { [kind: string]: AccountRecordIndexEntry[] } = {};
  let size = 0;
  for (const [kind, ofKind] of outlines) {
    for (const one of ofKind.values()) {
      piece[kind] ??= [];
      piece[kind].push(one);
      if (++size < OUTLINES_PER_ROW) continue;
      yield piece;
      piece = {};
      size = 0;
    }
  }
  if (size > 0) yield piece;
}

function rowKey(account: string, number: number): string {
  return `${account}/${toSortableKey(number)}`;
}
