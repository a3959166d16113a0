/** Reads and deletes the stored log of an erased account. It works on rows, so a damaged log can be erased too. */

import type { StampedAccountRecord } from '../account/patch.js';
import { extractBlobIds } from '../log/blob-needs.js';
import { ACCOUNT_LOG_DB_NAMESPACES, getAccountRecordDbKey, keyRangeUnder } from '../log/namespaces.js';
import { createSharingIndexOps } from '../log/shareable.js';
import { deleteRows, keyRangeForId } from '../runtime/store/delete-rows.js';
import { type KeyValueStore, type KeyValueWriteOp, parseStoredJson } from '../runtime/store/store.js';

const OPS_PER_BATCH = 1000;

/**
 * Where the account id appears in each namespace's rows, in deletion order. The compiler requires every namespace.
 * Journals are retained because their positions must be contiguous; they hold only ids and numbers.
 */
const ACCOUNT_ID_LOCATION: Record<keyof typeof ACCOUNT_LOG_DB_NAMESPACES, 'key prefix' | 'key' | 'value' | 'kept'> = {
  account: 'key prefix',
  position: 'key prefix',
  segment: 'key prefix',
  head: 'key prefix',
  entry: 'key prefix',
  outline: 'key prefix',
  changed: 'key prefix',
  blob: 'key',
  owner: 'value',
  listed: 'value',
  record: 'key prefix',
  journal: 'kept',
  writer: 'kept',
};

/** Yields every blob id in an account's log, including those of purged datasets and unknown entry types. */
export async function* listBlobIdsInAccountLog(store: KeyValueStore, account: string): AsyncIterable<string> {
  for await (const [, bytes] of store.iterate(ACCOUNT_LOG_DB_NAMESPACES.entry, keyRangeUnder(account))) {
    yield* extractBlobIds(Buffer.from(bytes).toString('latin1'));
  }
}

export async function readEmailFromLog(store: KeyValueStore, account: string): Promise<string | undefined> {
  const bytes = await store.get(ACCOUNT_LOG_DB_NAMESPACES.record, getAccountRecordDbKey(account, 'account', account));
  try {
    const email = parseStoredJson<StampedAccountRecord>(bytes)?.last.email?.[1];
    return typeof email === 'string' ? email : undefined;
  } catch {
    return undefined;
  }
}

/** Deletes the records and indexes of a log, and keeps its segments. */
export function deleteAccountRecordsAndIndexes(store: KeyValueStore, account: string): Promise<void> {
  return deleteAccountLog(store, account, ['position', 'segment', 'head', 'entry']);
}

export async function deleteAccountLog(
  store: KeyValueStore,
  account: string,
  kept: readonly string[] = [],
): Promise<void> {
  for (const [name, location] of Object.entries(ACCOUNT_ID_LOCATION)) {
    if (kept.includes(name)) continue;
    const ns = ACCOUNT_LOG_DB_NAMESPACES[name as keyof typeof ACCOUNT_LOG_DB_NAMESPACES];
    if (ns === ACCOUNT_LOG_DB_NAMESPACES.record) await indexTransferredLibraries(store, account);
    if (location === 'key prefix') await deleteRows(store, ns, keyRangeForId(account));
    else if (location === 'key') await deleteRows(store, ns, {}, (key) => key.includes(`/${account}/`));
    else if (location === 'value') await deleteRows(store, ns, {}, (_key, value) => value === account);
  }
}

/**
 * Rebuilds the index rows of libraries transferred from an erased account. A transferred library keeps its ids, so the
 * rows may have pointed to the erased account and been deleted with it.
 */
async function indexTransferredLibraries(store: KeyValueStore, erased: string): Promise<void> {
  const { account: accounts, record: records } = ACCOUNT_LOG_DB_NAMESPACES;
  const owners = new Set<string>();
  for await (const [key] of store.iterate(records, keyRangeUnder(`${erased}/library`))) {
    for await (const [account] of store.iterate(accounts)) {
      if (await store.get(records, key.replace(erased, account))) owners.add(account);
    }
  }
  // Include the logs that now hold the erased user's contributions to other libraries, which pass to the institution's
  // log.
  for await (const [, bytes] of store.iterate(records, keyRangeUnder(`${erased}/libraryLink`))) {
    const library = String(parseStoredJson<StampedAccountRecord>(bytes)?.last.library?.[1]);
    for await (const [, account] of store.iterate(
      ACCOUNT_LOG_DB_NAMESPACES.listed,
      keyRangeUnder(`${library}/libraryLink`),
    )) {
      owners.add(Buffer.from(account).toString('latin1'));
    }
  }
  owners.delete(erased);
  const ops: KeyValueWriteOp[] = [];
  for (const owner of owners) {
    for await (const [key] of store.iterate(records, keyRangeUnder(erased))) {
      const record = parseStoredJson<StampedAccountRecord>(await store.get(records, key.replace(erased, owner)));
      if (ops.push(...createSharingIndexOps(owner, undefined, record)) >= OPS_PER_BATCH)
        await store.commit(ops.splice(0));
    }
  }
  await store.commit(ops);
}
