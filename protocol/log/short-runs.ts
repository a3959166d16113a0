/**
 * A batch of entries must be verified and applied without yielding, because only its end is signed and a holder could
 * not forward part of it. Senders therefore split entries into short batches, each with its own signed head.
 */
import type { AccountLogSegmentKey } from '../account/entry.js';
import { LIBP2P_PROTOCOL_LIMITS } from '../wire/limits.js';
import type { AccountLog } from './account-log.js';
import type { LogSegmentEntryBatch } from './segment.js';

/** Maximum number of log entries per batch after splitting. Verifying and applying that many takes about 20 ms. */
const SHORT_ENTRIES = 128;
const SHORT_BYTES = 64 * 1024;
export const ACCOUNT_LOG_BATCHES_PER_MESSAGE_MAX = 512;
/** The space in a message for the segment headers (lease and parent segments), which each batch of entries repeats. */
const REPEATED_BYTES_MAX = LIBP2P_PROTOCOL_LIMITS.log.messageBytesMax / 8;

/** Estimates a batch's encoded size excluding its entries. */
export function getBatchOverheadBytes({ lease, base, head }: LogSegmentEntryBatch): number {
  return lease.length + head.length + JSON.stringify(base).length + 200;
}

/**
 * Splits batches into shorter ones, preserving order. Another node's segment can be split only at a stored signed head.
 */
export async function splitEntryBatches(
  log: Pick<AccountLog, 'read'>,
  runs: readonly LogSegmentEntryBatch[],
): Promise<LogSegmentEntryBatch[]> {
  const short: LogSegmentEntryBatch[] = [];
  let cutsLeft = ACCOUNT_LOG_BATCHES_PER_MESSAGE_MAX - runs.length;
  let bytesLeft = REPEATED_BYTES_MAX;
  for (const whole of runs) {
    let rest = whole;
    while (!isShort(rest) && cutsLeft > 0 && bytesLeft >= getBatchOverheadBytes(rest)) {
      const part = await log.read(rest.key, rest.from, SHORT_BYTES, rest.from + SHORT_ENTRIES - 1);
      const length = part?.entries.length ?? 0;
      if (part === undefined || length === 0 || length >= rest.entries.length) break;
      short.push(part);
      cutsLeft -= 1;
      bytesLeft -= getBatchOverheadBytes(part);
      rest = { ...rest, from: rest.from + length, entries: rest.entries.slice(length) };
    }
    short.push(rest);
  }
  return short;
}

/**
 * Reads consecutive short batches of a segment, up to `maxBytes` including their headers. The first batch is returned
 * whatever its size, and none if the segment ends before `from`.
 */
export async function collectShortBatches(
  log: Pick<AccountLog, 'read'>,
  key: AccountLogSegmentKey,
  from: number,
  maxBytes: number,
): Promise<LogSegmentEntryBatch[]> {
  const runs: LogSegmentEntryBatch[] = [];
  let next = from;
  let bytes = 0;
  do {
    const run = await log.read(key, next, SHORT_BYTES, next + SHORT_ENTRIES - 1);
    if (run === undefined || run.entries.length === 0) break;
    bytes += run.entries.reduce((sum, one) => sum + one.byteLength, getBatchOverheadBytes(run));
    if (bytes > maxBytes && runs.length > 0) break;
    runs.push(run);
    next += run.entries.length;
    // Stop when another batch of average size would not fit, so that it is not read twice.
  } while (bytes + bytes / runs.length <= maxBytes && runs.length < ACCOUNT_LOG_BATCHES_PER_MESSAGE_MAX);
  return runs;
}

function isShort({ entries }: LogSegmentEntryBatch): boolean {
  return entries.length <= SHORT_ENTRIES && entries.reduce((sum, one) => sum + one.byteLength, 0) <= SHORT_BYTES;
}
