/**
 * Reduces entries to records as a pure function, for rebuilding views and for tests. The result does not depend on the
 * order or duplication of entries.
 */
import { logEntryToRecordPatches } from '../account/entries.js';
import { type AccountLogEntry, getWriteStamp } from '../account/entry.js';
import type { StampedAccountRecord } from '../account/patch.js';
import { deepFreeze } from './canonical.js';
import { mergeAccountRecordPatch } from './merge.js';

/**
 * Increase this whenever the same entries produce different records or index rows. Records stored by another version
 * are rebuilt from the entries.
 */
export const ACCOUNT_LOG_REDUCER_VERSION = 21;

/** A reducer version that no release uses, which forces every release to rebuild the account. */
export const REDUCER_NEEDS_REBUILD = 0;

export type ReducibleAccountLogEntry = Pick<AccountLogEntry, 'time' | 'writer' | 'type' | 'payload'>;

/**
 * Applies entries to a copy of `into`. Returns the records by `kind/id`, including those whose creation entry has not
 * arrived.
 */
export function reduceLogEntriesToRecords(
  entries: Iterable<ReducibleAccountLogEntry>,
  into: ReadonlyMap<string, StampedAccountRecord> = new Map(),
): Map<string, StampedAccountRecord> {
  const records = new Map(into);
  for (const entry of entries) applyLogEntryToAccountRecords(records, entry);
  return records;
}

/** Applies one entry to `records` in place, for callers that stream entries from disk. */
export function applyLogEntryToAccountRecords(
  records: Map<string, StampedAccountRecord>,
  entry: ReducibleAccountLogEntry,
): void {
  const stamp = getWriteStamp(entry);
  for (const patch of logEntryToRecordPatches(entry.type, deepFreeze(entry.payload))) {
    const name = `${patch.kind}/${patch.id}`;
    records.set(name, mergeAccountRecordPatch(records.get(name), patch, stamp));
  }
}
