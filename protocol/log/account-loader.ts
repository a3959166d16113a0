/**
 * Loads an account's segments and record index from disk. The records themselves are read on demand.
 * The first load in a process verifies every hash chain, so that a damaged log is not served, merged or replicated.
 * Short logs are verified immediately, and long ones in the background (`verifyAccountLog`). Records written by another
 * reducer version are rebuilt from the entries (view-rebuild.ts).
 */

import type { HybridTime } from '../account/entry.js';
import type { Clock } from '../runtime/clock.js';
import type { KeyValueStore, KeyValueWriteOp } from '../runtime/store/store.js';
import {
  type AccountLogSegmentState,
  buildAccountLogSummaryPutOp,
  type InMemoryAccountLogState,
  restoreAccountLogSegmentState,
} from './account-state.js';
import { type AccountTotals, addRecordToTotals, createEmptyAccountTotals } from './account-totals.js';
import { type WalkOptions, walkEntries } from './entry-walk.js';
import { HYBRID_TIME_ZERO, HybridClock } from './hybrid-clock.js';
import { ACCOUNT_LOG_DB_NAMESPACES, getAccountRecordDbKey, keyRangeUnder, parseSegmentKey } from './namespaces.js';
import { AccountRecordIndex } from './record-index.js';
import { readRecordIndex } from './record-index-rows.js';
import { ACCOUNT_LOG_REDUCER_VERSION } from './reduce.js';
import {
  type AccountLogRowParser,
  type AccountLogSummaryRow,
  accountLogSegmentEndRowSchema,
  accountLogSegmentRowSchema,
  accountLogSummaryRowSchema,
} from './rows.js';
import { MaterialisedAccountView, type PersistedAccountViewData } from './view.js';
import { type RebuildSupervisor, rebuildView, type ViewRebuildRequest } from './view-rebuild.js';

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
  /** Runs the rebuild, if one is needed, with a supervisor that shows its progress and may interrupt it. */
  supervise?: <T>(rebuild: (supervisor: RebuildSupervisor) => Promise<T>) => Promise<T>;
}

export interface LoadAccountFromDiskResult {
  state: InMemoryAccountLogState;
  /** The number of records that a rebuild changed or removed. Undefined if there was no rebuild. */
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

const UNSUPERVISED: RebuildSupervisor = { assertWanted: () => {}, onProgress: () => {} };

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
  else opened = await openRebuilt(deps, request, { row, segments });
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

/** Rebuilds an account's records and indexes from its entries, and opens the result like any stored account. */
async function openRebuilt(
  deps: AccountLoaderDeps,
  request: LoadAccountFromDiskRequest,
  stored: Pick<ViewRebuildRequest, 'row' | 'segments'>,
): Promise<OpenedView> {
  const { account, applied, save, supervise = (rebuild) => rebuild(UNSUPERVISED) } = request;
  const { row, changes, store } = await supervise((supervisor) =>
    rebuildView(deps, { ...stored, account, applied, save, supervisor }),
  );
  const opened = await openStored({ ...deps, store }, request, row);
  return { ...opened, clockLast: row.clock, applied: row.applied, refolded: changes };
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
