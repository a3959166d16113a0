/**
 * Brings one account from disk into memory: its segments and the outlines of its records; the records are read when they are asked
 * for. The first time in a process every entry is read and its chain followed, so that a store with a hole in it is refused and
 * not served, merged or copied to others: at once where that is quick, else behind the account's first answers
 * (`checkAccount`). When the records were folded by another version of the reducers, they are folded anew.
 */

import type { Entry, HybridTime, JsonValue } from '../account/entry.js';
import type { StoredRecord } from '../account/patch.js';
import type { Clock } from '../runtime/clock.js';
import { printable } from '../runtime/errors.js';
import type { Store, StoreOp } from '../runtime/store/store.js';
import { type AccountState, loadedSegment, putAccount, type SegmentState } from './account-state.js';
import { needRows, unreadBlobs } from './blob-needs.js';
import { canonicalJson } from './canonical.js';
import { foldInto, REDUCER_VERSION } from './fold.js';
import { HYBRID_TIME_ZERO, HybridClock } from './hybrid-clock.js';
import { below, entryKey, LOG_NAMESPACE, parseSegmentKey, recordKey } from './namespaces.js';
import { Outlines } from './outline.js';
import { deleteOutlines, newsOps, readOutlines } from './outline-rows.js';
import { type AccountRow, accountRow, positionRow, putRecord, type RowReader, segmentRow } from './rows.js';
import { chainHash, decodeEntry, headerHash } from './segment.js';
import { shareableOps } from './shareable.js';
import { countRecord, emptyTally, type Tally } from './tally.js';
import { FoldedView, type StoredView } from './view.js';

export interface LoaderDeps {
  store: Pick<Store, 'get' | 'getSync' | 'iterate' | 'commit'>;
  clock: Pick<Clock, 'now'>;
  rows: RowReader;
}

export interface LoadRequest {
  account: string;
  generation: number;
  /** Follow every chain. */
  check: boolean;
  /** Whether what was made anew is written; a full disk can still be read. */
  save: boolean;
  /** An apply time above all given out so far: what folding anew changes gets this one, or a higher one if stored ones are. */
  applied: number;
  /** So many records the view keeps in memory at most. */
  recordsMax?: number;
  /** Called whenever the view reads a record from the disk. */
  onRead?: () => void;
}

export interface Loaded {
  state: AccountState;
  /** How many rows a newer reducer changed. */
  refolded: number | undefined;
  applied: number;
  /** It was to be checked, and is too long for that: its segments as they are now, to be checked behind it. */
  unchecked: ReadonlyMap<string, SegmentState> | undefined;
  /** The account's row lacked its totals. This one has them, and is to be written before anything else of the account. */
  unsavedRow: StoreOp | undefined;
}

/** Following the chains of so many entries takes a tenth of a second. */
const CHECKED_AT_ONCE = 10_000;

/** Errors: `log/corrupt`, the store's. */
export async function loadAccount(deps: LoaderDeps, request: LoadRequest): Promise<Loaded> {
  const { account, generation } = request;
  const { store, rows } = deps;
  const bytes = await store.get(LOG_NAMESPACE.account, account);
  const row = bytes && rows.json(accountRow, LOG_NAMESPACE.account, account, bytes);
  const segments = await loadSegments(deps, account);
  if (segments.size === 0 && (row !== undefined || (await hasRecords(deps, account)))) {
    throw rows.corrupt(LOG_NAMESPACE.segment, account, 'the account has records and no segment');
  }
  let entries = 0;
  for (const { chain } of segments.values()) entries += chain.seq;
  const isShort = entries <= CHECKED_AT_ONCE;
  // Without its row nobody knows who folded it, or what its totals are.
  const isFolded = row?.reducer === REDUCER_VERSION;
  if (request.check && (segments.size === 0 || (isShort && isFolded))) await check(deps, account, segments);
  let opened: Opened;
  if (segments.size === 0) opened = openEmpty(deps, request);
  else if (isFolded && row?.outlines === 1) opened = await openStored(deps, request, row);
  else opened = await openAnew(deps, request, { row, segments, isFolded });
  const clock = new HybridClock(deps, opened.clockLast ?? row?.clock ?? HYBRID_TIME_ZERO, row?.applied);
  const { view, tally, lastOutlines, refolded, unsavedRow } = opened;
  view.shownTimes.substitute = row?.substitute;
  return {
    state: { account, generation, view, tally, clock, segments, lastOutlines, users: 0 },
    unsavedRow,
    refolded,
    applied: Math.max(row?.applied ?? 0, opened.applied ?? 0),
    unchecked: request.check && !isShort && isFolded ? copyOf(segments) : undefined,
  };
}

/** Errors: `log/corrupt`. What is appended meanwhile is not looked at. */
export async function checkAccount(
  deps: LoaderDeps,
  account: string,
  segments: ReadonlyMap<string, SegmentState>,
  signal: AbortSignal,
): Promise<void> {
  await walkEntries(deps, account, segments, { signal, mayGrow: true });
}

/** What is appended later replaces their chains, and changes none. */
function copyOf(segments: ReadonlyMap<string, SegmentState>): ReadonlyMap<string, SegmentState> {
  return new Map(Array.from(segments, ([text, segment]) => [text, { ...segment }]));
}

interface Opened {
  view: FoldedView;
  tally: Tally;
  unsavedRow?: StoreOp;
  lastOutlines: number;
  clockLast?: HybridTime;
  applied?: number;
  refolded?: number;
}

async function check(deps: LoaderDeps, account: string, segments: ReadonlyMap<string, SegmentState>): Promise<void> {
  await walkEntries(deps, account, segments);
  for await (const [key, bytes] of deps.store.iterate(LOG_NAMESPACE.record, below(account)))
    deps.rows.record(key, bytes);
}

/** An account that is new here has nothing to save, and may grow as large as any other. */
function openEmpty(deps: LoaderDeps, request: LoadRequest): Opened {
  const stored = { outlines: new Outlines(), times: new Map(), read: recordsOf(deps, request) };
  return { view: FoldedView.stored(request.account, stored, request.recordsMax), tally: emptyTally(), lastOutlines: 0 };
}

async function openStored(deps: LoaderDeps, request: LoadRequest, row: AccountRow): Promise<Opened> {
  const { account, save } = request;
  const { outlines, times, last, joining } = await readOutlines(deps, account);
  // Nobody waits for it: whatever is written of the account comes after it, and if it fails everything here is forgotten.
  if (save && joining.length > 0) deps.store.commit(joining).catch(() => {});
  const view = FoldedView.stored(account, { outlines, times, read: recordsOf(deps, request) }, request.recordsMax);
  if (row.tally !== undefined) return { view, tally: row.tally, lastOutlines: last };
  const tally = { ...emptyTally(), bytes: view.usedBytes() };
  for await (const [key, bytes] of deps.store.iterate(LOG_NAMESPACE.record, below(account))) {
    countRecord(tally, deps.rows.record(key, bytes), 1);
  }
  return { view, tally, lastOutlines: last, unsavedRow: putAccount(account, row.clock, row.applied, tally) };
}

/** From the entries when another version folded them; from the records when they have no outlines yet. */
async function openAnew(
  deps: LoaderDeps,
  request: LoadRequest,
  { row, segments, isFolded }: { row: AccountRow | undefined; segments: Map<string, SegmentState>; isFolded: boolean },
): Promise<Opened> {
  const { account } = request;
  const held = await loadRecords(deps, account);
  let records = held;
  let clockLast = row?.clock ?? HYBRID_TIME_ZERO;
  let applied = Math.max(request.applied, (row?.applied ?? 0) + 1);
  const ops: StoreOp[] = await deleteOutlines(deps.store, account);
  let refolded: number | undefined;
  if (!isFolded) {
    const folded = new Map<string, StoredRecord>();
    const unread = new Set<string>();
    const visit = (entry: Entry) => {
      for (const blob of unreadBlobs(entry)) unread.add(blob);
      if (entry.time > clockLast) clockLast = entry.time;
      foldInto(folded, entry);
    };
    await walkEntries(deps, account, segments, { visit });
    for (const record of held.values()) if (record.applied >= applied) applied = record.applied + 1;
    const changed = replaceRecords(account, held, folded, applied);
    refolded = changed.length;
    const view = (all: ReadonlyMap<string, StoredRecord>) => new FoldedView(account, all.values());
    ops.push(...changed, ...needRows(view(held), view(folded), unread, applied));
    records = folded;
  }
  const view = new FoldedView(account, records.values());
  const tally = { ...emptyTally(), bytes: view.usedBytes() };
  for (const record of records.values()) countRecord(tally, record, 1);
  const news = newsOps(account, view.takeNews(), 0);
  if (request.save) {
    await deps.store.commit([...ops, ...news.ops, putAccount(account, clockLast, applied, tally)]);
  }
  if (request.save) view.isStored(recordsOf(deps, request));
  view.saved();
  return { view, tally, lastOutlines: news.last, clockLast, applied, refolded };
}

function recordsOf({ store, rows }: LoaderDeps, { account, onRead }: LoadRequest): StoredView['read'] {
  return (kind, id) => {
    onRead?.();
    const key = recordKey(account, kind, id);
    const bytes = store.getSync(LOG_NAMESPACE.record, key);
    if (bytes === undefined) throw rows.corrupt(LOG_NAMESPACE.record, key, 'it is missing');
    return rows.record(key, bytes);
  };
}

async function hasRecords({ store }: LoaderDeps, account: string): Promise<boolean> {
  for await (const _ of store.iterate(LOG_NAMESPACE.record, { ...below(account), limit: 1 })) return true;
  return false;
}

async function loadSegments(deps: LoaderDeps, account: string): Promise<Map<string, SegmentState>> {
  const { store, rows } = deps;
  const headers = new Map<string, Uint8Array>();
  for await (const [text, bytes] of store.iterate(LOG_NAMESPACE.segment, below(account))) headers.set(text, bytes);
  const segments = new Map<string, SegmentState>();
  for await (const [text, bytes] of store.iterate(LOG_NAMESPACE.position, below(account))) {
    const key = parseSegmentKey(text);
    if (key === undefined) throw rows.corrupt(LOG_NAMESPACE.position, text, 'its key is not that of a segment');
    const header = headers.get(text);
    if (header === undefined) throw rows.corrupt(LOG_NAMESPACE.segment, text, 'it is missing');
    headers.delete(text);
    const position = rows.json(positionRow, LOG_NAMESPACE.position, text, bytes);
    const segment = rows.json(segmentRow, LOG_NAMESPACE.segment, text, header);
    segments.set(text, loadedSegment(key, segment, position));
  }
  for (const text of headers.keys()) throw rows.corrupt(LOG_NAMESPACE.position, text, 'it is missing');
  return segments;
}

async function loadRecords(deps: LoaderDeps, account: string): Promise<Map<string, StoredRecord>> {
  const records = new Map<string, StoredRecord>();
  for await (const [key, bytes] of deps.store.iterate(LOG_NAMESPACE.record, below(account))) {
    const record = deps.rows.record(key, bytes);
    records.set(`${record.kind}/${record.id}`, record);
  }
  return records;
}

interface Walk {
  /** Entries are decoded for it. */
  visit?: (entry: Entry) => void;
  signal?: AbortSignal;
  /** Entries and segments may have come since `segments` were read. */
  mayGrow?: boolean;
}

/** Visits every entry in the order of keys, and checks that each segment is whole and leads to the hash noted for it. */
async function walkEntries(
  deps: LoaderDeps,
  account: string,
  segments: ReadonlyMap<string, SegmentState>,
  { visit, signal, mayGrow = false }: Walk = {},
): Promise<void> {
  const { rows } = deps;
  const ns = LOG_NAMESPACE.entry;
  const reached = new Map<string, { seq: number; hash: Uint8Array }>();
  for (const segment of segments.values()) reached.set(segment.text, { seq: 0, hash: headerHash(segment) });
  for await (const [key, row] of deps.store.iterate(ns, below(account))) {
    signal?.throwIfAborted();
    const text = key.slice(0, key.lastIndexOf('/'));
    const segment = segments.get(text);
    const at = reached.get(text);
    if (segment === undefined || at === undefined) {
      if (mayGrow) continue;
      throw rows.corrupt(LOG_NAMESPACE.segment, text, 'it is missing');
    }
    if (mayGrow && at.seq === segment.chain.seq) continue;
    const expected = entryKey(text, at.seq + 1);
    if (key !== expected) throw rows.corrupt(ns, expected, 'it is missing');
    if (at.seq >= segment.chain.seq) throw rows.corrupt(ns, key, 'it lies past the end of its segment');
    const { hash, bytes } = rows.entry(key, row);
    if (Buffer.compare(hash, chainHash(at.hash, bytes)) !== 0) throw rows.corrupt(ns, key, 'its hash does not fit');
    at.seq++;
    at.hash = hash;
    if (visit === undefined) continue;
    try {
      visit(decodeEntry(segment.key, bytes));
    } catch (error) {
      throw rows.corrupt(ns, key, printable((error as Error).message), error);
    }
  }
  for (const segment of segments.values()) {
    const at = reached.get(segment.text) as { seq: number; hash: Uint8Array };
    if (at.seq < segment.chain.seq) throw rows.corrupt(ns, entryKey(segment.text, at.seq + 1), 'it is missing');
    if (Buffer.compare(at.hash, segment.chain.hash) !== 0) {
      throw rows.corrupt(LOG_NAMESPACE.position, segment.text, 'its hash does not fit the entries');
    }
  }
}

/** What to write so that `folded` is what is stored; sets `applied` in `folded`: kept where nothing changed. */
function replaceRecords(
  account: string,
  held: ReadonlyMap<string, StoredRecord>,
  folded: Map<string, StoredRecord>,
  applied: number,
): StoreOp[] {
  const ops: StoreOp[] = [];
  for (const [name, record] of folded) {
    const before = held.get(name);
    // All of them: an older version kept no such lists.
    ops.push(...shareableOps(account, undefined, record));
    if (before && sameContent(before, record)) folded.set(name, before);
    else {
      const changed = { ...record, applied };
      folded.set(name, changed);
      ops.push(putRecord(account, changed));
    }
  }
  for (const [name, record] of held) {
    if (folded.has(name)) continue;
    ops.push({ ns: LOG_NAMESPACE.record, key: recordKey(account, record.kind, record.id), delete: true });
    ops.push(...shareableOps(account, record, undefined));
  }
  return ops;
}

function sameContent(a: StoredRecord, b: StoredRecord): boolean {
  const text = (record: StoredRecord) => canonicalJson({ ...record, applied: 0 } as unknown as JsonValue);
  return text(a) === text(b);
}
