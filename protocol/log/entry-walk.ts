/** Reads an account's stored entries, and verifies their hash chains. */
import { type AccountLogEntry, type AccountLogSegmentKey, formatSegmentKey } from '../account/entry.js';
import type { KeyValueStore } from '../runtime/store/store.js';
import type { AccountLogSegmentState } from './account-state.js';
import { ACCOUNT_LOG_DB_NAMESPACES, getAccountLogEntryDbKey, keyRangeUnder } from './namespaces.js';
import type { AccountLogRowParser } from './rows.js';
import { extendChainHash, hashSegmentHeader } from './segment.js';

export interface WalkOptions {
  /** Called with each verified entry, which it may decode. The walk waits for a returned promise. */
  visit?: (decode: () => AccountLogEntry, size: number) => Promise<void> | undefined;
  signal?: AbortSignal;
  /** Whether to tolerate entries and segments added since `segments` was read. */
  mayGrow?: boolean;
}

/**
 * Visits all entries in key order, and verifies that each segment is complete and ends with its recorded hash.
 * @throws `log/corrupt`
 */
export async function walkEntries(
  deps: { store: Pick<KeyValueStore, 'iterate'>; rows: AccountLogRowParser },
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
    await visit(() => rows.decodedEntry(segment.key, key, row).entry, bytes.byteLength);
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

/** Returns a function that reads the entries of a segment as they are stored, for joining a long entry. It throws `log/corrupt`. */
export function createStoredEntryReader(
  { store, rows }: { store: Pick<KeyValueStore, 'getSync'>; rows: AccountLogRowParser },
  key: AccountLogSegmentKey,
): (seq: number) => AccountLogEntry | undefined {
  return (seq) => {
    const name = getAccountLogEntryDbKey(formatSegmentKey(key), seq);
    const row = store.getSync(ACCOUNT_LOG_DB_NAMESPACES.entry, name);
    return row && rows.decodedEntry(key, name, row).entry;
  };
}
