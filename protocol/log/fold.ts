/**
 * Reduces entries to records as a pure function, for rebuilding views and for tests. The result does not depend on the
 * order or duplication of entries.
 */
import { patchesOf } from '../account/entries.js';
import { type Entry, stampOf } from '../account/entry.js';
import type { StoredRecord } from '../account/patch.js';
import { deepFreeze } from './canonical.js';
import { mergePatch } from './merge.js';

/**
 * Increase this whenever the same entries produce different records or index rows. Records stored by another version
 * are rebuilt from the entries.
 */
export const REDUCER_VERSION = 12;

export type FoldedEntry = Pick<Entry, 'time' | 'writer' | 'type' | 'payload'>;

/**
 * Applies entries to a copy of `into`. Returns the records by `kind/id`, including those whose creation entry has not
 * arrived.
 */
export function fold(
  entries: Iterable<FoldedEntry>,
  into: ReadonlyMap<string, StoredRecord> = new Map(),
): Map<string, StoredRecord> {
  const records = new Map(into);
  for (const entry of entries) foldInto(records, entry);
  return records;
}

/** Applies one entry to `records` in place, for callers that stream entries from disk. */
export function foldInto(records: Map<string, StoredRecord>, entry: FoldedEntry): void {
  const stamp = stampOf(entry);
  for (const patch of patchesOf(entry.type, deepFreeze(entry.payload))) {
    const name = `${patch.kind}/${patch.id}`;
    records.set(name, mergePatch(records.get(name), patch, stamp));
  }
}
