/**
 * The in-memory state of one account: its view, clock and segment positions. Memory is ahead of the disk by the pending
 * commits; if one fails, the state is discarded.
 * All entries go through `applyAccountLogEntriesInMemory`, which updates the view and returns the matching store
 * operations, so that the two cannot diverge.
 */
import { interpretLogEntry } from '../account/entries.js';
import { type AccountLogSegmentKey, formatSegmentKey, getWriteStamp, type HybridTime } from '../account/entry.js';
import type { StampedAccountRecord } from '../account/patch.js';
import type { KeyValueWriteOp } from '../runtime/store/store.js';
import { type AccountTotals, updateAccountTotals } from './account-totals.js';
import { BlobReferenceDiff } from './blob-needs.js';
import { deepFreeze } from './canonical.js';
import type { HybridClock } from './hybrid-clock.js';
import { ACCOUNT_LOG_DB_NAMESPACES, getAccountLogEntryDbKey } from './namespaces.js';
import { createIndexUpdateOps } from './record-index-rows.js';
import { ACCOUNT_LOG_REDUCER_VERSION } from './reduce.js';
import {
  type AccountLogSegmentEndRow,
  type AccountLogSegmentRow,
  type AccountLogSummaryRow,
  createJsonPutOp,
  createRecordPutOp,
} from './rows.js';
import { type HashChainedLogEntry, type HashChainTip, hashSegmentHeader, toHex } from './segment.js';
import { createSharingIndexOps } from './shareable.js';
import type { MaterialisedAccountView } from './view.js';

/**
 * Maximum bytes of entries between the signed checkpoints (heads) stored for a segment, unless one received batch was
 * larger. Entries can be served only up to such a checkpoint.
 */
export const ACCOUNT_LOG_CHECKPOINT_GAP_BYTES = 256 * 1024;
/**
 * Maximum number of log entries between stored signed checkpoints (heads). A receiver applies them all in one event
 * loop turn (short-runs.ts).
 */
const HEAD_SPACING_ENTRIES = 128;

interface HeadMark {
  seq: number;
  bytes: number;
}

export interface AccountLogSegmentState extends AccountLogSegmentRow {
  readonly key: AccountLogSegmentKey;
  readonly text: string;
  /** The end of the hash chain. An empty segment has `seq` 0 and the header's hash. */
  chain: HashChainTip;
  bytes: number;
  head?: HeadMark;
  checkpoint?: HeadMark;
  /** Resolves when the segment's latest change is on disk. */
  committed: Promise<void>;
}

export interface InMemoryAccountLogState {
  readonly account: string;
  /**
   * The account cache's generation number when this account was loaded. The in-memory state is stale once that number
   * changes.
   */
  readonly generation: number;
  readonly view: MaterialisedAccountView;
  readonly tally: AccountTotals;
  readonly clock: HybridClock;
  readonly segments: Map<string, AccountLogSegmentState>;
  /** The sequence number of the account's last record index row. */
  lastOutlines: number;
  /**
   * The number of operations using this account's in-memory state, which is not evicted while the number is above zero.
   */
  users: number;
}

export function createAccountLogSegmentState(
  key: AccountLogSegmentKey,
  row: AccountLogSegmentRow,
): AccountLogSegmentState {
  const hash = hashSegmentHeader({ key, lease: row.lease, base: row.base });
  return {
    key,
    text: formatSegmentKey(key),
    ...row,
    chain: { seq: 0, hash, time: '' },
    bytes: 0,
    committed: Promise.resolve(),
  };
}

export function restoreAccountLogSegmentState(
  key: AccountLogSegmentKey,
  row: AccountLogSegmentRow,
  position: AccountLogSegmentEndRow,
): AccountLogSegmentState {
  const segment = createAccountLogSegmentState(key, row);
  segment.chain = { seq: position.seq, hash: Buffer.from(position.hash, 'hex'), time: position.time };
  segment.bytes = position.bytes;
  segment.head = position.head;
  segment.checkpoint = position.checkpoint;
  return segment;
}

/**
 * Applies entries that continue `segment` in memory, and returns the store operations and newly referenced blobs. For
 * another node's segment, `head` is the signed head that covers the last entry. Synchronous, so that nothing can
 * interleave.
 */
export function applyAccountLogEntriesInMemory(
  state: InMemoryAccountLogState,
  segment: AccountLogSegmentState,
  entries: readonly HashChainedLogEntry[],
  applied: number,
  head?: string,
): { ops: KeyValueWriteOp[]; needed: string[] } {
  const ops: KeyValueWriteOp[] = [];
  const needs = new BlobReferenceDiff(state.view);
  if (!state.segments.has(segment.text)) {
    state.segments.set(segment.text, segment);
    const row: AccountLogSegmentRow = { lease: segment.lease, node: segment.node, base: segment.base };
    ops.push(createJsonPutOp(ACCOUNT_LOG_DB_NAMESPACES.segment, segment.text, row));
  }
  const changed = new Map<string, { before: StampedAccountRecord | undefined; record: StampedAccountRecord }>();
  for (const { entry, bytes, hash } of entries) {
    ops.push({
      ns: ACCOUNT_LOG_DB_NAMESPACES.entry,
      key: getAccountLogEntryDbKey(segment.text, entry.seq),
      value: Buffer.concat([hash, bytes]),
    });
    segment.chain = { seq: entry.seq, hash, time: entry.time };
    segment.bytes += bytes.byteLength;
    const stamp = getWriteStamp(entry);
    const { known, patches } = interpretLogEntry(entry.type, deepFreeze(entry.payload));
    // Only entries from other nodes can contain blob ids in fields that this version does not know.
    if (head !== undefined) needs.read(entry, known);
    for (const patch of patches) {
      needs.willApply(patch);
      const before = state.view.storedOf(patch.kind, patch.id);
      const record = state.view.apply(patch, stamp, applied);
      if (record === undefined) continue;
      const name = `${record.kind}/${record.id}`;
      changed.set(name, { before: changed.has(name) ? changed.get(name)?.before : before, record });
    }
  }
  if (head !== undefined) ops.push(...storeHead(segment, head));
  for (const { before, record } of changed.values()) {
    ops.push(createRecordPutOp(state.account, record), ...createSharingIndexOps(state.account, before, record));
  }
  updateAccountTotals(state, changed.values(), head === undefined);
  const { ops: rows, needed } = needs.ops(applied);
  ops.push(...takeIndexUpdateOps(state));
  ops.push(...rows, putPosition(segment), buildAccountLogStatePutOp(state, applied));
  return { ops, needed };
}

/**
 * Returns the store operations for the view's pending index changes. Commit them with
 * `CachedAccountOperationRunner.commit`.
 */
export function takeIndexUpdateOps(state: InMemoryAccountLogState): KeyValueWriteOp[] {
  const { ops, last } = createIndexUpdateOps(state.account, state.view.takeNews(), state.lastOutlines);
  state.lastOutlines = last;
  return ops;
}

export function buildAccountLogStatePutOp(
  { account, clock, tally, view }: InMemoryAccountLogState,
  applied: number,
): KeyValueWriteOp {
  return buildAccountLogSummaryPutOp(account, clock.last, applied, tally, view.shownTimes.substitute);
}

export function buildAccountLogSummaryPutOp(
  account: string,
  clock: HybridTime,
  applied: number,
  tally?: AccountTotals,
  substitute?: number,
): KeyValueWriteOp {
  const row: AccountLogSummaryRow = {
    reducer: ACCOUNT_LOG_REDUCER_VERSION,
    clock,
    applied,
    outlines: 1,
    tally,
    substitute,
  };
  return createJsonPutOp(ACCOUNT_LOG_DB_NAMESPACES.account, account, row);
}

function putPosition(segment: AccountLogSegmentState): KeyValueWriteOp {
  const row: AccountLogSegmentEndRow = {
    seq: segment.chain.seq,
    hash: toHex(segment.chain.hash),
    time: segment.chain.time,
    bytes: segment.bytes,
    ...(segment.head ? { head: segment.head } : {}),
    ...(segment.checkpoint ? { checkpoint: segment.checkpoint } : {}),
  };
  return createJsonPutOp(ACCOUNT_LOG_DB_NAMESPACES.position, segment.text, row);
}

function storeHead(segment: AccountLogSegmentState, token: string): KeyValueWriteOp[] {
  const { seq } = segment.chain;
  const ops: KeyValueWriteOp[] = [
    { ns: ACCOUNT_LOG_DB_NAMESPACES.head, key: getAccountLogEntryDbKey(segment.text, seq), value: token },
  ];
  const before = segment.head;
  if (before && before.seq !== seq) {
    const kept = segment.checkpoint ?? { seq: 0, bytes: 0 };
    if (segment.bytes - kept.bytes <= ACCOUNT_LOG_CHECKPOINT_GAP_BYTES && seq - kept.seq <= HEAD_SPACING_ENTRIES) {
      ops.push({
        ns: ACCOUNT_LOG_DB_NAMESPACES.head,
        key: getAccountLogEntryDbKey(segment.text, before.seq),
        delete: true,
      });
    } else segment.checkpoint = before;
  }
  segment.head = { seq, bytes: segment.bytes };
  return ops;
}
