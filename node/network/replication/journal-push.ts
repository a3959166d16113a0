/**
 * Builds the next push of a journal from the segments that its entries belong to. Segments are read in parallel: each
 * read takes several event loop iterations, which are slow under load, so sequential reads would let replication fall
 * far behind on a busy node.
 */

import { type AccountLogSegmentKey, formatSegmentKey } from '../../../protocol/account/entry.js';
import type { AccountLog, AccountLogJournalItem } from '../../../protocol/log/account-log.js';
import type { LogSegmentEntryBatch } from '../../../protocol/log/segment.js';
import { ACCOUNT_LOG_BATCHES_PER_MESSAGE_MAX, getBatchOverheadBytes } from '../../../protocol/log/short-runs.js';
import { LruCache } from '../../../protocol/runtime/lru-cache.js';
import { LIBP2P_PROTOCOL_LIMITS } from '../../../protocol/wire/limits.js';
import type { AccountLogPushBatch } from './holders.js';

const ITEMS_PER_PUSH = 2048;
/** Maximum size of a push's entries and headers. Half the message limit, because base64 adds a third. */
const BYTES_PER_PUSH = LIBP2P_PROTOCOL_LIMITS.log.messageBytesMax / 2;
/**
 * The first read from each segment is limited to this multiple of the segment's proportional share of the push size.
 * Above 1, because entries vary in size.
 */
const SHARES_READ = 4;
const READ_BYTES_MIN = 128 * 1024;

interface SegmentRange {
  key: AccountLogSegmentKey;
  from: number;
  through: number;
}

/**
 * Builds the push that follows journal position `after`. `width`, in (0, 1], scales its maximum size for slow
 * connections.
 */
export async function buildNextAccountLogPush(
  log: Pick<AccountLog, 'journal' | 'read'>,
  writer: string,
  after: number,
  width = 1,
): Promise<AccountLogPushBatch | undefined> {
  const bytesMax = Math.ceil(width * BYTES_PER_PUSH);
  const items = await log.journal(writer, after + 1, Math.ceil(width * ITEMS_PER_PUSH));
  const read = async (some: readonly AccountLogJournalItem[], bytesFor: (entries: number) => number) => {
    const reads = groupBySegment(some).map(({ key, from, through }) =>
      log.read(key, from, bytesFor(through - from + 1), through),
    );
    return (await Promise.all(reads)).filter((run) => run !== undefined);
  };
  const shareOf = (entries: number) => Math.min(bytesMax, Math.ceil((SHARES_READ * bytesMax * entries) / items.length));
  let runs = await read(items, (entries) => Math.max(READ_BYTES_MIN, shareOf(entries)));
  let sent = takeFittingPrefix(items, runs, bytesMax);
  if (sent.length < items.length) {
    // Each range of entries is signed at its last entry, so it cannot simply be truncated. Read the shorter ranges
    // again.
    runs = await read(sent, () => BYTES_PER_PUSH);
    sent = takeFittingPrefix(sent, runs, bytesMax);
  }
  const last = sent.at(-1);
  const erased = sent.filter(({ isErased }) => isErased).length;
  return last && { writer, after, through: last.position, runs, ...(erased > 0 && { erased }) };
}

/** Groups journal items into one range per segment, in order of first appearance, up to the limit of one push. */
function groupBySegment(items: readonly AccountLogJournalItem[]): SegmentRange[] {
  const ranges = new Map<string, SegmentRange>();
  for (const { key, seq, isErased } of items) {
    if (isErased) continue;
    const name = formatSegmentKey(key);
    const before = ranges.get(name);
    if (before !== undefined) before.through = seq;
    else if (ranges.size < ACCOUNT_LOG_BATCHES_PER_MESSAGE_MAX) ranges.set(name, { key, from: seq, through: seq });
    else break;
  }
  return [...ranges.values()];
}

/**
 * Returns the leading journal items whose entries are in `runs` and together fit in `bytesMax`. The first item is
 * exempt from the limit, since it always fits in a message.
 */
function takeFittingPrefix(
  items: readonly AccountLogJournalItem[],
  runs: readonly LogSegmentEntryBatch[],
  bytesMax: number,
): readonly AccountLogJournalItem[] {
  const bySegment = new Map(runs.map((run) => [formatSegmentKey(run.key), run]));
  let bytes = 0;
  for (const [index, { key, seq, isErased }] of items.entries()) {
    if (isErased) continue;
    const run = bySegment.get(formatSegmentKey(key));
    const entry = run?.entries[seq - run.from];
    if (run === undefined || entry === undefined) return items.slice(0, index);
    bytes += entry.byteLength + (seq === run.from ? getBatchOverheadBytes(run) : 0);
    if (index > 0 && bytes > bytesMax) return items.slice(0, index);
  }
  return items;
}

/**
 * Minimum number of log entries for a push to be cached. Shorter pushes are cheap to rebuild, and rebuilding one for
 * the next log partner also picks up newer entries.
 */
const SHARED_ITEMS_MIN = 64;
const SHARED_PUSHES_MAX = 4;

/**
 * Caches journal pushes, so that partners at the same position share one. Reading and signing a push costs about as
 * much as accepting its changes did.
 */
export class AccountLogPushCache {
  private readonly cache = new LruCache<string, { push: Promise<AccountLogPushBatch | undefined>; takers: number }>(
    SHARED_PUSHES_MAX,
  );

  constructor(private readonly deps: { log: Pick<AccountLog, 'journal' | 'read'>; partners: () => number }) {}

  /** Returns the next push after journal position `after`. A cached push may not include the newest entries. */
  next(writer: string, after: number, width: number): Promise<AccountLogPushBatch | undefined> {
    if (width < 1) return buildNextAccountLogPush(this.deps.log, writer, after, width);
    const name = `${writer}/${after}`;
    const shared = this.cache.get(name) ?? this.build(name, writer, after);
    shared.takers += 1;
    if (shared.takers >= this.deps.partners()) this.cache.delete(name);
    return shared.push;
  }

  private build(name: string, writer: string, after: number) {
    const shared = { push: buildNextAccountLogPush(this.deps.log, writer, after), takers: 0 };
    const drop = () => this.cache.get(name) === shared && this.cache.delete(name);
    shared.push.then((push) => (push?.through ?? after) - after < SHARED_ITEMS_MIN && drop(), drop);
    this.cache.set(name, shared);
    return shared;
  }
}
