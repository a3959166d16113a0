/**
 * Outlines on the disk. Each batch that changes some writes them as one row, so appending costs the same however large the account
 * is; opening an account reads these rows alone, and joins small ones when there are many. Rows are numbered, and what a
 * later one says of a record takes the place of what an earlier one says.
 */
import { Slices } from '../runtime/slices.js';
import type { Store, StoreOp } from '../runtime/store/store.js';
import { below, LOG_NAMESPACE, numberKey } from './namespaces.js';
import { addOutlines, type Outline, Outlines } from './outline.js';
import { putJson, type RowReader } from './rows.js';
import type { ViewNews } from './view.js';

/** What loading leaves in rows of a batch each. */
const SMALL_ROWS_MAX = 64;
/** A row of so many outlines is not joined with others any more. */
const OUTLINES_PER_ROW = 10_000;
/** Placing this many outlines counts as one step of a slice. */
const OUTLINES_PER_STEP = 50;

type OutlinesByKind = ViewNews['outlines'];

interface SmallRow {
  key: string;
  found: [kind: string, Outline[]][];
}

export interface StoredOutlines {
  outlines: Outlines;
  times: Map<string, number>;
  /** The number of the last row. */
  last: number;
  /** Joins small rows; to be written whenever, before anything else of the account. */
  joining: StoreOp[];
}

/** What a view has to tell, as rows; `last` is the number of the last row before. */
export function newsOps(
  account: string,
  { outlines, times }: ViewNews,
  last: number,
): { ops: StoreOp[]; last: number } {
  const ops: StoreOp[] = [];
  for (const some of inPieces(outlines)) ops.push(putJson(LOG_NAMESPACE.outline, rowKey(account, ++last), some));
  for (const [name, applied] of times) {
    ops.push({ ns: LOG_NAMESPACE.changed, key: `${account}/${name}`, value: String(applied) });
  }
  return { ops, last };
}

export async function readOutlines(
  { store, rows }: { store: Pick<Store, 'iterate'>; rows: RowReader },
  account: string,
): Promise<StoredOutlines> {
  const outlines = new Outlines();
  const times = new Map<string, number>();
  let last = 0;
  let small: SmallRow[] = [];
  for await (const [key, bytes] of store.iterate(LOG_NAMESPACE.outline, below(account))) {
    const all = rows.outlines(key, bytes);
    for (const [kind, some] of all) outlines.load(kind, some);
    last = Number(key.slice(account.length + 1));
    if (all.reduce((size, [, some]) => size + some.length, 0) >= OUTLINES_PER_ROW) small = [];
    else small.push({ key, found: all });
  }
  const ns = LOG_NAMESPACE.changed;
  for await (const [key, bytes] of store.iterate(ns, below(account))) {
    const applied = Number(Buffer.from(bytes).toString('latin1'));
    if (!Number.isSafeInteger(applied)) throw rows.corrupt(ns, key, 'it is not a time');
    times.set(key.slice(account.length + 1), applied);
  }
  if (small.length <= SMALL_ROWS_MAX) return { outlines, times, last, joining: [] };
  return { outlines, times, ...(await join(account, small, last)) };
}

/** A long history leaves thousands of small rows, and other users must not wait while they are joined. */
async function join(
  account: string,
  small: readonly SmallRow[],
  last: number,
): Promise<Pick<StoredOutlines, 'last' | 'joining'>> {
  const ns = LOG_NAMESPACE.outline;
  const slices = new Slices('opening an account');
  const joined: OutlinesByKind = new Map();
  const joining: StoreOp[] = [];
  for (const { key, found } of small) {
    joining.push({ ns, key, delete: true });
    for (const [kind, some] of found) {
      addOutlines(joined, kind, some);
      if (slices.isDue(some.length / OUTLINES_PER_STEP)) await slices.pause();
    }
  }
  for (const some of inPieces(joined)) {
    // As bytes, because the store would encode all the texts of the batch in one turn.
    joining.push({ ns, key: rowKey(account, ++last), value: Buffer.from(JSON.stringify(some)) });
    await slices.pause();
  }
  return { last, joining };
}

/** Of an account whose records are folded or looked through anew. */
export async function deleteOutlines(store: Pick<Store, 'iterate'>, account: string): Promise<StoreOp[]> {
  const ops: StoreOp[] = [];
  for (const ns of [LOG_NAMESPACE.outline, LOG_NAMESPACE.changed]) {
    for await (const [key] of store.iterate(ns, below(account))) ops.push({ ns, key, delete: true });
  }
  return ops;
}

function* inPieces(outlines: OutlinesByKind): Generator<{ [kind: string]: Outline[] }> {
  let piece: { [kind: string]: Outline[] } = {};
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
  return `${account}/${numberKey(number)}`;
}
