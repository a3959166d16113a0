/**
 * Loads an account's segments and record index from disk. The records themselves are read on demand.
 * The first load in a process verifies every hash chain, so that a damaged log is not served, merged or replicated.
 * Short logs are verified immediately, and long ones in the background (`verifyAccountLog`). Records written by another
 * reducer version are rebuilt from the entries.
 */

import type { AccountLogEntry, HybridTime, JsonValue } from '../account/entry.js';
import type { StampedAccountRecord } from '../account/patch.js';
import type { Clock } from '../runtime/clock.js';
import { sanitiseForDisplay } from '../runtime/errors.js';
import type { KeyValueStore, KeyValueWriteOp } from '../runtime/store/store.js';
import {
  type AccountLogSegmentState,
  buildAccountLogSummaryPutOp,
  type InMemoryAccountLogState,
  restoreAccountLogSegmentState,
} from './account-state.js';
import { type AccountTotals, addRecordToTotals, createEmptyAccountTotals } from './account-totals.js';
import { findBlobsInUnknownFields, rebuildBlobReferenceRows } from './blob-needs.js';
import { canonicalJson } from './canonical.js';
import { HYBRID_TIME_ZERO, HybridClock } from './hybrid-clock.js';
import {
  ACCOUNT_LOG_DB_NAMESPACES,
  getAccountLogEntryDbKey,
  getAccountRecordDbKey,
  keyRangeUnder,
  parseSegmentKey,
} from './namespaces.js';
import { AccountRecordIndex } from './record-index.js';
import { createIndexUpdateOps, createRecordIndexDeletionOps, readRecordIndex } from './record-index-rows.js';
import { ACCOUNT_LOG_REDUCER_VERSION, applyLogEntryToAccountRecords } from './reduce.js';
import {
  type AccountLogRowParser,
  type AccountLogSummaryRow,
  accountLogSegmentEndRowSchema,
  accountLogSegmentRowSchema,
  accountLogSummaryRowSchema,
  createRecordPutOp,
} from './rows.js';
import { decodeAccountLogEntry, extendChainHash, hashSegmentHeader } from './segment.js';
import { createSharingIndexOps } from './shareable.js';
import { MaterialisedAccountView, type PersistedAccountViewData } from './view.js';

export interface AccountLoaderDeps {
  store: Pick<KeyValueStore, 'get' | 'getSync' | 'iterate' | 'commit'>;
  clock: Pick<Clock, 'now'>;
  rows: AccountLogRowParser;
}

export interface LoadAccountFromDiskRequest {
  account: string;
  generation: number;
  /** Whether to verify the hash chain of every segment. */
  check: boolean;
  /** Whether to return the verification of a short log as `deferredCheck`, instead of waiting for it. */
  defersCheck?: boolean;
  /** Whether to save rebuilt data. False allows reading from a full disk. */
  save: boolean;
  /**
   * A timestamp above all issued so far. Records changed by a rebuild get this one, or a higher one if stored
   * timestamps require it.
   */
  applied: number;
  /** Maximum number of records that the view caches. */
  recordsMax?: number;
  /** Called whenever the view reads a record from the disk. */
  onRead?: () => void;
}

export interface LoadAccountFromDiskResult {
  state: InMemoryAccountLogState;
  /** The number of rows written by a rebuild for another reducer version. Undefined if there was no rebuild. */
  refolded: number | undefined;
  applied: number;
  /** A snapshot of the segments to verify in the background, if the log was too long to verify while loading. */
  unchecked: ReadonlyMap<string, AccountLogSegmentState> | undefined;
  /** Verifies the log as far as it was loaded, and the records. Rejects with `log/corrupt`. */
  deferredCheck?: (() => Promise<void>) | undefined;
  /** A write that adds the missing totals to the account's row. It must precede any other write to the account. */
  unsavedRow: KeyValueWriteOp | undefined;
}

/** Maximum number of entries verified during loading, which takes about 0.1 s. */
const INLINE_VERIFY_ENTRIES_MAX = 10_000;

/**
 * Loads an account from the store, rebuilding its records if necessary.
 * @throws `log/corrupt`, or store errors
 */
export async function loadAccountFromDisk(
  deps: AccountLoaderDeps,
  request: LoadAccountFromDiskRequest,
): Promise<LoadAccountFromDiskResult> {
  const { account, generation } = request;
  const { store, rows } = deps;
  const bytes = await store.get(ACCOUNT_LOG_DB_NAMESPACES.account, account);
  const row = bytes && rows.json(accountLogSummaryRowSchema, ACCOUNT_LOG_DB_NAMESPACES.account, account, bytes);
  const segments = await loadSegments(deps, account);
  if (segments.size === 0 && (row !== undefined || (await hasRecords(deps, account)))) {
    throw rows.corrupt(ACCOUNT_LOG_DB_NAMESPACES.segment, account, 'the account has records but no segment');
  }
  let entries = 0;
  for (const { chain } of segments.values()) entries += chain.seq;
  const isShort = entries <= INLINE_VERIFY_ENTRIES_MAX;
  // Without the account row, the reducer version and totals are unknown, so the records must be rebuilt.
  const isFolded = row?.reducer === ACCOUNT_LOG_REDUCER_VERSION;
  const isDue = request.check && (segments.size === 0 || (isShort && isFolded));
  const deferred = isDue && request.defersCheck && segments.size > 0 ? snapshotSegments(segments) : undefined;
  if (isDue && !deferred) await check(deps, account, segments);
  let opened: OpenedView;
  if (segments.size === 0) opened = openEmpty(deps, request);
  else if (isFolded && row?.outlines === 1) opened = await openStored(deps, request, row);
  else opened = await rebuildView(deps, request, { row, segments, isFolded });
  const clock = new HybridClock(deps, opened.clockLast ?? row?.clock ?? HYBRID_TIME_ZERO, row?.applied);
  const { view, tally, lastOutlines, refolded, unsavedRow } = opened;
  view.shownTimes.substitute = row?.substitute;
  return {
    state: { account, generation, view, tally, clock, segments, lastOutlines, users: 0 },
    unsavedRow,
    refolded,
    applied: Math.max(row?.applied ?? 0, opened.applied ?? 0),
    deferredCheck: deferred && (() => check(deps, account, deferred, { mayGrow: true })),
    unchecked: request.check && !isShort && isFolded ? snapshotSegments(segments) : undefined,
  };
}

/**
 * Verifies the hash chains of the segments, ignoring entries appended meanwhile.
 * @throws `log/corrupt`
 */
export async function verifyAccountLog(
  deps: AccountLoaderDeps,
  account: string,
  segments: ReadonlyMap<string, AccountLogSegmentState>,
  signal: AbortSignal,
): Promise<void> {
  await walkEntries(deps, account, segments, { signal, mayGrow: true });
}

/** Snapshots the segments. A shallow copy suffices, because appends replace `chain` instead of mutating it. */
function snapshotSegments(
  segments: ReadonlyMap<string, AccountLogSegmentState>,
): ReadonlyMap<string, AccountLogSegmentState> {
  return new Map(Array.from(segments, ([text, segment]) => [text, { ...segment }]));
}

interface OpenedView {
  view: MaterialisedAccountView;
  tally: AccountTotals;
  unsavedRow?: KeyValueWriteOp;
  lastOutlines: number;
  clockLast?: HybridTime;
  applied?: number;
  refolded?: number;
}

async function check(
  deps: AccountLoaderDeps,
  account: string,
  segments: ReadonlyMap<string, AccountLogSegmentState>,
  options?: WalkOptions,
): Promise<void> {
  await walkEntries(deps, account, segments, options);
  for await (const [key, bytes] of deps.store.iterate(ACCOUNT_LOG_DB_NAMESPACES.record, keyRangeUnder(account)))
    deps.rows.record(key, bytes);
}

/** Opens a view for a new account. It is store-backed like any other, since the account may grow large. */
function openEmpty(deps: AccountLoaderDeps, request: LoadAccountFromDiskRequest): OpenedView {
  const stored = { outlines: new AccountRecordIndex(), times: new Map(), read: createRecordReader(deps, request) };
  return {
    view: MaterialisedAccountView.stored(request.account, stored, request.recordsMax),
    tally: createEmptyAccountTotals(),
    lastOutlines: 0,
  };
}

async function openStored(
  deps: AccountLoaderDeps,
  request: LoadAccountFromDiskRequest,
  row: AccountLogSummaryRow,
): Promise<OpenedView> {
  const { account } = request;
  const { outlines, times, last } = await readRecordIndex(deps, account);
  outlines.storedBytes = row.tally?.bytes;
  const view = MaterialisedAccountView.stored(
    account,
    { outlines, times, read: createRecordReader(deps, request) },
    request.recordsMax,
  );
  if (row.tally !== undefined) return { view, tally: row.tally, lastOutlines: last };
  const tally = { ...createEmptyAccountTotals(), bytes: view.usedBytes() };
  for await (const [key, bytes] of deps.store.iterate(ACCOUNT_LOG_DB_NAMESPACES.record, keyRangeUnder(account))) {
    addRecordToTotals(tally, deps.rows.record(key, bytes), 1);
  }
  return {
    view,
    tally,
    lastOutlines: last,
    unsavedRow: buildAccountLogSummaryPutOp(account, row.clock, row.applied, tally),
  };
}

/**
 * Rebuilds an account's view: from its entries if the reducer version differs, or from its records if only the index is
 * missing.
 */
async function rebuildView(
  deps: AccountLoaderDeps,
  request: LoadAccountFromDiskRequest,
  {
    row,
    segments,
    isFolded,
  }: { row: AccountLogSummaryRow | undefined; segments: Map<string, AccountLogSegmentState>; isFolded: boolean },
): Promise<OpenedView> {
  const { account } = request;
  const existing = await loadRecords(deps, account);
  let records = existing;
  let clockLast = row?.clock ?? HYBRID_TIME_ZERO;
  let applied = Math.max(request.applied, (row?.applied ?? 0) + 1);
  let ops = await createRecordIndexDeletionOps(deps.store, account);
  let refolded: number | undefined;
  if (!isFolded) {
    const rebuilt = new Map<string, StampedAccountRecord>();
    const unread = new Set<string>();
    const visit = (entry: AccountLogEntry) => {
      for (const blob of findBlobsInUnknownFields(entry)) unread.add(blob);
      if (entry.time > clockLast) clockLast = entry.time;
      applyLogEntryToAccountRecords(rebuilt, entry);
    };
    await walkEntries(deps, account, segments, { visit });
    for (const record of existing.values()) if (record.applied >= applied) applied = record.applied + 1;
    const changed = replaceRecords(account, existing, rebuilt, applied);
    refolded = changed.length;
    const view = (all: ReadonlyMap<string, StampedAccountRecord>) => new MaterialisedAccountView(account, all.values());
    ops = ops.concat(changed, rebuildBlobReferenceRows(view(existing), view(rebuilt), unread, applied));
    records = rebuilt;
  }
  const view = new MaterialisedAccountView(account, records.values());
  const tally = { ...createEmptyAccountTotals(), bytes: view.usedBytes() };
  for (const record of records.values()) addRecordToTotals(tally, record, 1);
  const news = createIndexUpdateOps(account, view.takeNews(), 0);
  if (request.save) {
    await deps.store.commit([...ops, ...news.ops, buildAccountLogSummaryPutOp(account, clockLast, applied, tally)]);
  }
  if (request.save) view.isStored(createRecordReader(deps, request));
  view.saved();
  return { view, tally, lastOutlines: news.last, clockLast, applied, refolded };
}

function createRecordReader(
  { store, rows }: AccountLoaderDeps,
  { account, onRead }: LoadAccountFromDiskRequest,
): PersistedAccountViewData['read'] {
  return (kind, id) => {
    onRead?.();
    const key = getAccountRecordDbKey(account, kind, id);
    const bytes = store.getSync(ACCOUNT_LOG_DB_NAMESPACES.record, key);
    if (bytes === undefined) throw rows.corrupt(ACCOUNT_LOG_DB_NAMESPACES.record, key, 'it is missing');
    return rows.record(key, bytes);
  };
}

async function hasRecords({ store }: AccountLoaderDeps, account: string): Promise<boolean> {
  for await (const _ of store.iterate(ACCOUNT_LOG_DB_NAMESPACES.record, { ...keyRangeUnder(account), limit: 1 }))
    return true;
  return false;
}

async function loadSegments(deps: AccountLoaderDeps, account: string): Promise<Map<string, AccountLogSegmentState>> {
  const { store, rows } = deps;
  const headers = new Map<string, Uint8Array>();
  for await (const [text, bytes] of store.iterate(ACCOUNT_LOG_DB_NAMESPACES.segment, keyRangeUnder(account)))
    headers.set(text, bytes);
  const segments = new Map<string, AccountLogSegmentState>();
  for await (const [text, bytes] of store.iterate(ACCOUNT_LOG_DB_NAMESPACES.position, keyRangeUnder(account))) {
    const key = parseSegmentKey(text);
    if (key === undefined)
      throw rows.corrupt(ACCOUNT_LOG_DB_NAMESPACES.position, text, 'its key is not a valid segment key');
    const header = headers.get(text);
    if (header === undefined) throw rows.corrupt(ACCOUNT_LOG_DB_NAMESPACES.segment, text, 'it is missing');
    headers.delete(text);
    const position = rows.json(accountLogSegmentEndRowSchema, ACCOUNT_LOG_DB_NAMESPACES.position, text, bytes);
    const segment = rows.json(accountLogSegmentRowSchema, ACCOUNT_LOG_DB_NAMESPACES.segment, text, header);
    segments.set(text, restoreAccountLogSegmentState(key, segment, position));
  }
  for (const text of headers.keys()) throw rows.corrupt(ACCOUNT_LOG_DB_NAMESPACES.position, text, 'it is missing');
  return segments;
}

async function loadRecords(deps: AccountLoaderDeps, account: string): Promise<Map<string, StampedAccountRecord>> {
  const records = new Map<string, StampedAccountRecord>();
  for await (const [key, bytes] of deps.store.iterate(ACCOUNT_LOG_DB_NAMESPACES.record, keyRangeUnder(account))) {
    const record = deps.rows.record(key, bytes);
    records.set(`${record.kind}/${record.id}`, record);
  }
  return records;
}

interface WalkOptions {
  /** Called with each entry. Entries are decoded only if this is set. */
  visit?: (entry: AccountLogEntry) => void;
  signal?: AbortSignal;
  /** Whether to tolerate entries and segments added since `segments` was read. */
  mayGrow?: boolean;
}

/** Visits all entries in key order, and verifies that each segment is complete and ends with its recorded hash. */
async function walkEntries(
  deps: AccountLoaderDeps,
  account: string,
  segments: ReadonlyMap<string, AccountLogSegmentState>,
  { visit, signal, mayGrow = false }: WalkOptions = {},
): Promise<void> {
  const { rows } = deps;
  const ns = ACCOUNT_LOG_DB_NAMESPACES.entry;
  const reached = new Map<string, { seq: number; hash: Uint8Array }>();
  for (const segment of segments.values()) reached.set(segment.text, { seq: 0, hash: hashSegmentHeader(segment) });
  for await (const [key, row] of deps.store.iterate(ns, keyRangeUnder(account))) {
    signal?.throwIfAborted();
    const text = key.slice(0, key.lastIndexOf('/'));
    const segment = segments.get(text);
    const at = reached.get(text);
    if (segment === undefined || at === undefined) {
      if (mayGrow) continue;
      throw rows.corrupt(ACCOUNT_LOG_DB_NAMESPACES.segment, text, 'it is missing');
    }
    if (mayGrow && at.seq === segment.chain.seq) continue;
    const expected = getAccountLogEntryDbKey(text, at.seq + 1);
    if (key !== expected) throw rows.corrupt(ns, expected, 'it is missing');
    if (at.seq >= segment.chain.seq) throw rows.corrupt(ns, key, 'it is past the end of its segment');
    const { hash, bytes } = rows.entry(key, row);
    if (Buffer.compare(hash, extendChainHash(at.hash, bytes)) !== 0)
      throw rows.corrupt(ns, key, 'its hash does not match');
    at.seq++;
    at.hash = hash;
    if (visit === undefined) continue;
    try {
      visit(decodeAccountLogEntry(segment.key, bytes));
    } catch (error) {
      throw rows.corrupt(ns, key, sanitiseForDisplay((error as Error).message), error);
    }
  }
  for (const segment of segments.values()) {
    const at = reached.get(segment.text) as { seq: number; hash: Uint8Array };
    if (at.seq < segment.chain.seq)
      throw rows.corrupt(ns, getAccountLogEntryDbKey(segment.text, at.seq + 1), 'it is missing');
    if (Buffer.compare(at.hash, segment.chain.hash) !== 0) {
      throw rows.corrupt(ACCOUNT_LOG_DB_NAMESPACES.position, segment.text, 'its hash does not match the entries');
    }
  }
}

/**
 * Returns the operations that replace the stored records with the rebuilt ones. Updates `applied` only in records that
 * changed.
 */
function replaceRecords(
  account: string,
  existing: ReadonlyMap<string, StampedAccountRecord>,
  rebuilt: Map<string, StampedAccountRecord>,
  applied: number,
): KeyValueWriteOp[] {
  const ops: KeyValueWriteOp[] = [];
  for (const [name, record] of rebuilt) {
    const before = existing.get(name);
    // Index unchanged records too, because older versions had no sharing indexes.
    ops.push(...createSharingIndexOps(account, undefined, record));
    if (before && sameContent(before, record)) rebuilt.set(name, before);
    else {
      const changed = { ...record, applied };
      rebuilt.set(name, changed);
      ops.push(createRecordPutOp(account, changed));
    }
  }
  for (const [name, record] of existing) {
    if (rebuilt.has(name)) continue;
    ops.push({
      ns: ACCOUNT_LOG_DB_NAMESPACES.record,
      key: getAccountRecordDbKey(account, record.kind, record.id),
      delete: true,
    });
    ops.push(...createSharingIndexOps(account, record, undefined));
  }
  return ops;
}

function sameContent(a: StampedAccountRecord, b: StampedAccountRecord): boolean {
  const text = (record: StampedAccountRecord) => canonicalJson({ ...record, applied: 0 } as unknown as JsonValue);
  return text(a) === text(b);
}
