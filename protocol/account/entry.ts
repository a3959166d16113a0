/**
 * Basic types of the account log. See docs/design/protocol/log.md.
 * A *segment* is written by exactly one process of one node under one lease. Its entries are numbered from 1 and
 * hash-chained. Entries of different segments can be applied in any order with the same result.
 */

export type JsonValue = string | number | boolean | null | JsonValue[] | { [key: string]: JsonValue };
export type JsonObject = { [key: string]: JsonValue };

/**
 * A hybrid logical timestamp as 16 lower-case hex digits: 48 bits of Unix milliseconds and a 16-bit counter. Sorts as a
 * string.
 */
export type HybridTime = string;

/** Identifies a process that writes to logs: 16 random lower-case hex digits, generated at each start. */
export type AccountLogWriterProcessId = string;

/**
 * The sequence number of an account's lease: `term * 2 ** 32 + n`. The coordinator's term ensures that a restored
 * coordinator never reuses a number. A standalone node uses 0.
 */
export type LeaseEpoch = number;

export interface AccountLogSegmentKey {
  account: string;
  epoch: LeaseEpoch;
  writer: AccountLogWriterProcessId;
}

export interface AccountLogEntry extends AccountLogSegmentKey {
  /** Position in the segment, starting at 1, without gaps. */
  seq: number;
  time: HybridTime;
  type: string;
  /** Version of the payload's schema. */
  version: number;
  /** The entry's data, at most 64 KiB as JSON unless it was joined from parts (log/long-entries.ts). */
  payload: JsonObject;
}

/** An entry that has not been appended yet, so it has no segment, sequence number or timestamp. */
export interface DraftLogEntry {
  type: string;
  payload: JsonObject;
}

/**
 * Orders writes to a field: a hybrid timestamp followed by the writer id. It has 32 hex digits and is unique within an
 * account.
 */
export type HybridTimeWriterStamp = string;

export function getWriteStamp(entry: Pick<AccountLogEntry, 'time' | 'writer'>): HybridTimeWriterStamp {
  return entry.time + entry.writer;
}

export function getStampTime(stamp: HybridTimeWriterStamp): HybridTime {
  return stamp.slice(0, 16);
}

export function formatSegmentKey(key: AccountLogSegmentKey): string {
  return `${key.account}/${String(key.epoch).padStart(16, '0')}/${key.writer}`;
}
